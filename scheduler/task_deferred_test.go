package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func newSceneOfLevel(t *testing.T, level uint64) *scene {
	s := newStepScene(t)
	s.state.Step(&record.RaiseLevel{Level: level})
	return s
}

// call submits a task outside all steps, with its ID as its body.
func (s *scene) call(id, namespace string) {
	s.t.Helper()
	s.do(&record.Submit{ID: id, Namespace: namespace, Kind: record.Run, Body: []byte(id)})
}

// runAll finishes all tasks that can run without a further command, each after a restart.
func (s *scene) runAll() {
	for {
		s.reload()
		s.wait(1)
		s.runHeads()
		if s.state.NextDeadline() != s.now {
			return
		}
	}
}

func TestLaterTasksFollowABufferedMessage(t *testing.T) {
	for level, want := range map[uint64]string{since.RecordedSteps: "> bc0 read a ac0", since.OrderedMessages: "> a ac0 bc0 read"} {
		s := newSceneOfLevel(t, level)
		s.do(&record.OpenStep{ID: "a", Group: trio})
		s.part("a", 0)
		s.do(s.logReport("a-0", "c1"))
		s.call("b", "c0")
		s.do(s.logReport("b", "c1"))
		s.call("read", "c1")
		s.runAll()
		s.part("a", 1)
		s.runAll()
		s.wantLog("c1", want)
	}
}

func TestBufferedMessageDelaysNoOtherSender(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	s.do(&record.OpenStep{ID: "a", Group: trio})
	s.part("a", 0)
	s.do(s.logReport("a-0", "c1"))
	s.call("b", "c2")
	s.do(s.logReport("b", "c1"))
	s.call("read", "c1")
	s.runAll()
	s.wantLog("c1", "> bc2 read")
}

// Each step has a part behind a message for which the other step's client has submitted no part.
func TestStepsOfDeadClientsDoNotWaitForEachOther(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	for step, receiver := range []string{"c1", "c2"} {
		id := fmt.Sprint("s", step)
		s.do(&record.OpenStep{ID: id, Group: trio})
		s.part(id, 0)
		s.do(s.logReport(id+"-0", receiver))
	}
	s.call("b", "c0")
	s.do(s.logReport("b", "c1", "c2"))
	s.part("s0", 2)
	s.part("s1", 1)
	s.runAll()
	s.wantLog("c1", ">")
	for range 2 { // the end of the first wait lets the part of the second step run
		s.wait(record.ClientGracePeriod)
		s.runAll()
	}
	s.wantLog("c1", "> s0c0 bc0 s1")
	s.wantLog("c2", "> s1c0 bc0 s0")
}

// The messages enter their namespace queue in portions, long after the step has ended.
func TestNextTaskFollowsThePortionsOfAStep(t *testing.T) {
	const messages = 100
	nexts := map[string]func(*scene){
		"a cell": func(s *scene) { s.call("b", "c1") },
		"a timer": func(s *scene) {
			s.do(&record.Submit{ID: "b", Namespace: "c1", Kind: record.Run, Body: []byte("b"), Delay: 1})
		},
		"the next step": func(s *scene) {
			s.do(&record.OpenStep{ID: "b", Group: trio})
			s.part("b", 1)
		},
	}
	for name, next := range nexts {
		for _, raisesLate := range []bool{false, true} {
			t.Run(fmt.Sprint(name, raisesLate), func(t *testing.T) {
				s := newStepScene(t)
				if !raisesLate {
					s.do(&record.RaiseLevel{Level: since.OrderedMessages})
				}
				s.smallWorkBudget()
				s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
				s.part("a", 0)
				s.do(s.logReport("a-0", slices.Repeat([]string{"c1"}, messages)...))
				s.part("a", 1)
				s.do(s.logReport("a-1"))
				s.state.Step(&record.RaiseLevel{Level: since.OrderedMessages})
				next(s)
				s.runAll()
				s.wantLog("c1", "> a"+strings.Repeat(" ac0", messages)+" b")
			})
		}
	}
}

func TestSetFollowsTheMessagesBehindATransaction(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
	s.part("a", 0)
	s.do(&record.Submit{ID: "a-1", Namespace: "c1", Kind: record.Run, Step: "a", Options: &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "c2"}}}}})
	s.do(s.logReport("a-0", "c1"))
	s.setLog("reset", "c1")
	s.end("a-1", record.Permanent)
	s.wantState("reset", record.Queued)
	s.runAll()
	s.wantState("a-0/0", record.Succeeded)
	s.wantLog("c1", ">")
}

func TestMessageBehindAFailedLoopLeavesItsReceiverFree(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	s.do(loopOf(1, false))
	parts := s.heads()
	s.do(s.logReport(parts[0].ID, "c1"))
	s.end(parts[1].ID, record.Permanent)
	s.call("b", "c0")
	s.do(s.logReport("b", "c1"))
	s.call("repair", "c1")
	s.runAll()
	s.wantLog("c1", "> repair")
	if got, want := s.state.WaitsFor(s.state.Task("b/0")), parts[0].ID+"/0"; !strings.Contains(got, want) {
		t.Errorf("the later message waits for %q, want %s", got, want)
	}
	s.do(loopOf(1, true))
	s.runAll()
	s.wantLog("c1", "> repair x xc0 bc0")
}

// Steps whose parts come late, a loop and single tasks send numbered messages. Each route must keep
// their order, all work must end, and a restarted replica must agree after each command.
func TestRoutesKeepTheirOrder(t *testing.T) {
	for seed := range uint64(12) {
		s, rnd := newSceneOfLevel(t, since.OrderedMessages), rand.New(rand.NewPCG(seed, 1))
		s.do(&record.SetMemory{Bytes: 400_000 << (seed % 2 * 10), Node: "n"})
		h := routeHistory{scene: s, rnd: rnd, received: map[record.Route]int{}}
		for i := 0; i < 80 || s.state.tasks.Len()+len(h.parts) > 0; i++ {
			if i == 3000 {
				t.Fatalf("seed %d: %d tasks never end", seed, s.state.tasks.Len())
			}
			restarted := s.state.twin()
			s.wait(1)
			restarted.state.Advance(s.now)
			c := h.next(i, i < 80)
			s.state.Step(c)
			restarted.state.Step(c)
			for _, err := range []error{h.err, restarted.same(s.state), checkTasks(s.state), checkLive(s.state)} {
				if err != nil {
					t.Fatalf("seed %d, after %+v: %v", seed, c, err)
				}
			}
		}
		if !s.state.deferredTasks.IsEmpty() {
			t.Fatalf("seed %d: the idle farm has %+v", seed, s.state.deferredTasks)
		}
	}
}

type routeHistory struct {
	*scene
	rnd      *rand.Rand
	parts    []*record.Submit // that their clients have yet to submit
	sent     int
	received map[record.Route]int // the highest number
	err      error
}

func (h *routeHistory) next(i int, addsWork bool) record.Command {
	id, heads := fmt.Sprint("t", i), h.heads()
	switch n := h.rnd.IntN(20); {
	case addsWork && i == 20:
		return loopOf(3, false)
	case addsWork && n < 2:
		for position, name := range trio {
			h.parts = append(h.parts, &record.Submit{ID: fmt.Sprint(id, "-", position), Namespace: name, Kind: record.Run, Step: id})
		}
		return &record.OpenStep{ID: id, Group: trio}
	case addsWork && n < 4:
		return &record.Submit{ID: id, Namespace: trio[h.rnd.IntN(3)], Kind: record.Run}
	case len(h.parts) > 0 && n < 8:
		at := h.rnd.IntN(len(h.parts))
		c := h.parts[at]
		h.parts = slices.Delete(h.parts, at, at+1)
		return c
	case len(heads) > 0:
		return h.finish(heads[h.rnd.IntN(len(heads))])
	}
	return &record.Tick{}
}

// finish checks the number of a message, and returns a report with further messages.
func (h *routeHistory) finish(t *record.Task) *record.Complete {
	var number int
	r := record.Route{To: t.Namespace}
	if n, _ := fmt.Sscan(string(t.Body), &number, &r.From); n == 2 {
		if number < h.received[r] {
			h.err = fmt.Errorf("message %d arrives after %d on %v", number, h.received[r], r)
		}
		h.received[r] = number
	}
	c := h.logReport(t.ID)
	c.Delta = record.Delta{}
	for i := range h.rnd.IntN(max(4-2*int(t.Depth), 1)) {
		h.sent++
		body := fmt.Append(nil, h.sent, " ", t.Namespace)
		c.Submits = append(c.Submits, &record.Submit{ID: fmt.Sprint(t.ID, "/", i), Namespace: trio[h.rnd.IntN(3)], Kind: record.Run, Body: body})
	}
	return c
}

// A retried message keeps its old number in its step. With that number as its place, it would stand
// before a part whose message it must follow.
func TestRetriedMessageStaysBehindThePartOfAnotherStep(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	for _, step := range []string{"a", "b"} {
		s.do(&record.OpenStep{ID: step, Group: trio[:2]})
		s.part(step, 0)
		s.do(s.logReport(step+"-0", "c1"))
	}
	s.do(&record.Cancel{ID: "a-0/0"})
	s.do(&record.Retry{ID: "a-0/0"})
	s.part("a", 1)
	s.part("b", 1)
	s.runAll()
	s.wantLog("c1", "> a b bc0 ac0")
}

func TestRetriedMessageDoesNotWaitForItself(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
	s.part("a", 0)
	s.do(s.logReport("a-0", "c1"))
	s.do(&record.Cancel{ID: "a-0/0"})
	s.do(&record.Retry{ID: "a-0/0"})
	s.part("a", 1)
	s.runAll()
	s.wantLog("c1", "> a ac0")
}

// deferredTaskScene has the deferred task b/0 in c1, whose namespace queue is empty.
func deferredTaskScene(t *testing.T) *scene {
	s := newSceneOfLevel(t, since.OrderedMessages)
	s.do(&record.OpenStep{ID: "a", Group: trio})
	s.part("a", 0)
	s.do(s.logReport("a-0", "c1"))
	s.call("b", "c0")
	s.do(s.logReport("b", "c1"))
	return s
}

// The nodes ask for a prefix to refuse a second change with the same ID and other content.
func TestPrefixFindsADeferredTask(t *testing.T) {
	s := deferredTaskScene(t)
	s.setLog("request-1", "c1")
	if s.state.TaskWithPrefix("c1", "request") == nil {
		t.Error("the waiting change is not found")
	}
}

func TestDeferredTasksCannotOverfillTheMemory(t *testing.T) {
	for _, kind := range []record.Kind{record.Run, record.Patch} {
		s := deferredTaskScene(t)
		const limit = 400_000
		s.do(&record.SetMemory{Bytes: limit, Node: "n"})
		d := record.Delta{Put: []record.Item{{Key: "v/new", Value: []byte("1")}}}
		for i := 0; s.state.Step(&record.Submit{ID: fmt.Sprint("t", i), Namespace: "c1", Kind: kind, Body: d.Encode()}).Code == record.OK; i++ {
			if used := s.state.memoryUsed(); used > limit*4/3 {
				t.Fatalf("tasks of kind %v take %d of %d bytes", kind, used, limit)
			}
		}
		s.part("a", 1) // it must still fit, because it frees the others
	}
}

// The later message would run as soon as the undo has begun, and then prevent the restore of c1.
func TestUndoNoticesAMessageThatWaitsForTheLoop(t *testing.T) {
	s := newSceneOfLevel(t, since.OrderedMessages)
	s.do(&record.OpenStep{ID: "l", Group: trio[:2], Rounds: 1, Task: &record.Submit{Kind: record.Run}})
	parts := s.heads()
	s.do(s.logReport(parts[0].ID, "bank", "other"))
	s.do(s.logReport(parts[1].ID))
	s.do(s.logReport(parts[0].ID+"/0", "c1"))
	s.end(parts[0].ID+"/1", record.Permanent)
	s.call("b", "bank")
	s.do(s.logReport("b", "c1"))
	s.refused(&record.ChangeStep{ID: "l", Change: record.UndoStep}, record.Conflict, "c1: it has unfinished tasks")
}
