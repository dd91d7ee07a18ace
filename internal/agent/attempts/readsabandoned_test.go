package attempts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
)

// callers drives the reads of one deployment on a worker with four slots for reads, and two spare
// ones.
type callers struct {
	*reader
	padding int
	program string
	gpus    int // of the worker; unless it is 0, each read needs one
	runs    []*readRun
}

type readRun struct {
	noExecution
	*Attempt
	isDiscarded bool
}

func (x *readRun) Discard() { x.isDiscarded = true }

func newCallers(t *testing.T, padding int) *callers {
	return &callers{reader: &reader{Tracker: New(&outbox{}, 4), t: t, clock: time.Now()}, padding: padding}
}

// ask sends a read such as "a Find atlas", and returns its number. They count from 1.
func (c *callers) ask(request string) uint64 {
	words := strings.Fields(request)
	work, _ := proto.Marshal(&api.Work{Call: words[1], Inputs: [][]byte{[]byte(request)}})
	c.last++
	in := &api.Assign{Read: c.last, Namespace: words[0], Deployment: "*", Work: work, Load: firstVersion(c.padding)}
	in.Attached = &api.Attachments{Program: []*api.Executable{{Arch: c.program}}}
	c.Handle(&api.Instruction{Do: &api.Instruction_Assign{Assign: in}}, c.clock)
	c.pass(SlowRead)
	return c.last
}

func (c *callers) leave(number uint64) {
	c.Handle(&api.Instruction{Do: &api.Instruction_EndRead{EndRead: number}}, c.clock)
	c.pass(0)
}

// pass moves the clock, lets the discarded reads end, and starts others.
func (c *callers) pass(d time.Duration) {
	c.clock = c.clock.Add(d)
	for {
		c.StartReads(c.clock, c.start)
		i := slices.IndexFunc(c.runs, func(x *readRun) bool { return x.isDiscarded })
		if i < 0 {
			return
		}
		c.finish(c.runs[i].Assign.Read)
	}
}

func (c *callers) start(a *Attempt) Execution {
	a.HoldsUnits = c.gpus > 0
	if a.HoldsUnits && len(c.runs) == c.gpus {
		return nil
	}
	x := &readRun{Attempt: a}
	c.runs = append(c.runs, x)
	return x
}

func (c *callers) finish(number uint64) {
	i := slices.IndexFunc(c.runs, func(x *readRun) bool { return x.Assign.Read == number })
	c.FinishRead(c.runs[i].Attempt, Report{})
	c.runs = slices.Delete(c.runs, i, i+1)
}

func (c *callers) expectRunning(want ...uint64) {
	c.t.Helper()
	c.pass(0)
	var got []uint64
	for _, x := range c.runs {
		got = append(got, x.Assign.Read)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("the reads %v run, want %v", got, want)
	}
}

func TestAbandonedReadsEndWhenTheirObjectLacksASlot(t *testing.T) {
	c := newCallers(t, 0)
	for range 3 {
		c.leave(c.ask("a Find atlas"))
	}
	c.pass(time.Minute)
	c.expectRunning(1, 2, 3)
	c.ask("a Find atlas")
	c.expectRunning(1, 4)
	c.ask("a Count")
	c.expectRunning(1, 4, 5)

	c.leave(4)
	c.finish(1) // frees the spare slot
	c.leave(5)
	c.leave(c.ask("a Count"))
	c.ask("a Count")
	c.expectRunning(4, 7)
}

func TestEndlessReadsLoseTheirSpareSlots(t *testing.T) {
	c := newCallers(t, 0)
	crowd := func(request string) {
		c.leave(c.ask(request))
		quick := strings.Fields(request)[0] + " Size"
		first, second := c.ask(quick), c.ask(quick)
		c.finish(first)
		c.finish(second)
	}
	c.leave(c.ask("a Hang"))
	c.leave(c.ask("b Hang"))
	c.pass(10 * time.Second)
	crowd("c Find")
	c.expectRunning(2, 3)
	crowd("b Find")
	c.expectRunning(3, 6)

	c.pass(10 * time.Second)
	crowd("a Hang") // has a grace period of 20 seconds by now
	c.expectRunning(6, 9)
	c.pass(15 * time.Second)
	crowd("a Find")
	c.expectRunning(6, 9)
	c.pass(taskopts.ReadTimeout)
	crowd("a Find")
	c.expectRunning(6, 15)
}

func TestAbandonedReadsEndWhenOtherObjectsLackASlot(t *testing.T) {
	c := newCallers(t, 0)
	for i := range 6 {
		c.leave(c.ask(fmt.Sprint("a", i, " Find")))
	}
	c.expectRunning(1, 2, 3, 4, 5, 6)
	for i := range 5 {
		c.ask(fmt.Sprint("b", i, " Find"))
	}
	c.expectRunning(1, 2, 7, 8, 9, 10)
}

// exclusiveReads runs a test for both reasons why the reads of an object run one at a time.
func exclusiveReads(t *testing.T, test func(*callers)) {
	t.Run("large", func(t *testing.T) { test(newCallers(t, kinds.SmallObjectBytes)) })
	t.Run("gpu", func(t *testing.T) {
		c := newCallers(t, 0)
		c.gpus = 1
		test(c)
	})
}

func TestEachTryOfAnExclusiveReadGetsTwiceTheTime(t *testing.T) {
	exclusiveReads(t, func(c *callers) {
		c.leave(c.ask("a Find atlas"))
		c.pass(3 * time.Second)
		c.expectRunning(1)
		c.leave(c.ask("a Find bible"))
		c.ask("a Find codex")
		c.pass(5 * time.Second)
		c.expectRunning(2)
		c.pass(2 * time.Second)
		c.expectRunning(3)

		c.leave(3)
		c.ask("a Find diary")
		c.pass(13 * time.Second)
		c.expectRunning(3)
		c.finish(3) // ends the grace period
		c.pass(0)
		c.leave(4)
		c.ask("a Find epic")
		c.expectRunning(5)
	})
}

func TestOnlySlowMethodsWaitForALeeway(t *testing.T) {
	exclusiveReads(t, func(c *callers) {
		c.leave(c.ask("a Find"))
		c.leave(c.ask("a Find"))
		c.leave(c.ask("a Count"))
		c.leave(c.ask("a Find"))
		c.ask("a Count") // both methods need the same cache
		c.expectRunning(4)
		c.ask("a Size")
		c.expectRunning(5)
	})
}

func TestLeewayIsLimitedForOtherArguments(t *testing.T) {
	exclusiveReads(t, func(c *callers) {
		c.leave(c.ask("a Do hang"))
		c.pass(taskopts.ReadTimeout)
		c.leave(c.ask("a Do hang"))
		c.pass(taskopts.ReadTimeout)
		c.ask("a Do hang")
		c.expectRunning(2)
		c.ask("a Do nothing")
		c.expectRunning(3)
	})
}

func TestAbandonedReadEndsForOtherWork(t *testing.T) {
	for name, need := range map[string]func(*callers){
		"call": func(c *callers) {
			c.Handle(assign(&api.Assign{Task: "call", Attempt: 1, Namespace: "a", Load: firstVersion(c.padding)}), c.clock)
		},
		"gpu for a read": func(c *callers) { c.ask("b Find") },
		"gpu for a task": func(c *callers) { c.ReleaseUnitsOfReads() },
		"drain":          func(c *callers) { c.Draining = true },
		"lost stream":    func(c *callers) { c.EndReads() },
		"new program": func(c *callers) {
			c.program, c.gpus = "new", 2
			c.ask("b Find")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCallers(t, kinds.SmallObjectBytes)
			c.gpus = 1
			c.leave(c.ask("a Find"))
			c.leave(c.ask("a Find"))
			c.expectRunning(2)
			inLeeway := c.runs[0]
			need(c)
			c.pass(0)
			if !inLeeway.isDiscarded {
				t.Error("the read runs on")
			}
		})
	}
}

func TestCallOfASmallObjectRunsBesideAnAbandonedRead(t *testing.T) {
	c := newCallers(t, 0)
	c.leave(c.ask("a Find"))
	c.Handle(assign(&api.Assign{Task: "call", Attempt: 1, Namespace: "a", Load: firstVersion(0)}), c.clock)
	c.ReleaseUnitsOfReads()
	c.expectRunning(1)
	if c.Next() == nil {
		t.Error("the call waits")
	}
}
