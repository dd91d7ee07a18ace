package agent

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// echo is a complete executor: the result of an attempt is its input.
type echo struct{ *Agent }

func (echo) Kind() kinds.Name                      { return "echo" }
func (echo) Capabilities() []string                { return []string{"kind:echo"} }
func (e echo) Prepare(*attempts.Attempt) Execution { return e }
func (echo) Cancel()                               {}
func (echo) Discard()                              {}

func (e echo) Start(a *attempts.Attempt) {
	go func() {
		c := &api.Complete{Task: a.Task, Attempt: a.Number, Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{Value: a.Work.Input}}
		e.Lock()
		defer e.Unlock()
		e.Finish(a, attempts.Report{Complete: c})
		e.Dispatch()
	}()
}

func withWork(t *testing.T, i *api.Instruction, w *api.Work) *api.Instruction {
	t.Helper()
	var err error
	if i.GetAssign().Work, err = proto.Marshal(w); err != nil {
		t.Fatal(err)
	}
	return i
}

// TestExecutorsShareOneAgent checks that the agent announces all capabilities, passes each attempt
// to the executor of its kind, and counts the slots for all of them together.
func TestExecutorsShareOneAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Slots, c.Has = 2, []string{"label:a=b"} })
		s := r.run(r.manual(kinds.Handler), echo{r.Agent}, r.manual(kinds.Cell))
		s.say(assign("a", ""), withWork(t, assign("b", ""), &api.Work{Handler: "h"}), withWork(t, assign("c", "echo"), &api.Work{Input: []byte("7")}))
		r.expect("start a as cell", "start b as handler")
		r.awaitStats("c to wait", func(s Stats) bool { return s.Running == 2 && s.Waiting == 1 })
		r.finish("b")
		if c := s.awaitReports("b", "c")[1]; string(c.Outcome.Value) != "7" {
			t.Errorf("%v", c)
		}
		want := []string{"kind:cell", "kind:echo", "kind:handler", "label:a=b", "shared"}
		if h := s.await("the Hello", func(*api.FromWorker) bool { return true }).Hello; !slices.Equal(h.Has, want) || h.Slots != 2 {
			t.Errorf("%v", h)
		}
		s.say(settle("b"), settle("c"))
	})
}

// TestAttemptWithoutExecutorFails checks that such an attempt never runs as a cell, and needs no
// slot afterwards.
func TestAttemptWithoutExecutorFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		s := r.run(r.manual(kinds.Cell))
		damaged := assign("c", "")
		damaged.GetAssign().Work = []byte{0xff}
		s.say(assign("a", "command"), withWork(t, assign("b", ""), &api.Work{Handler: "h", Source: "1"}), damaged, assign("d", ""))
		r.expect("start d as cell")
		reports := s.awaitReports("a", "b", "c")
		for i, want := range []string{`tasks of the kind "command"`, `tasks of the kind "handler"`, "cannot decode the task"} {
			if c := reports[i]; c.Ending != api.Ending_PERMANENT || !strings.Contains(c.Outcome.Error.Message, want) || !strings.Contains(c.Cause, want) {
				t.Errorf("%v, want %s", c, want)
			}
		}
		s.say(settle("a"), settle("b"), settle("c"))
	})
}

// TestUnreadyExecutor checks that its attempts keep their order and do not delay other kinds.
func TestUnreadyExecutor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Slots = 3 })
		slow := r.manual("slow")
		slow.unready = true
		s := r.run(slow, r.manual("fast"))
		s.say(assign("a", "slow"), assign("b", "slow"), assign("c", "fast"), assign("d", "slow"))
		r.expect("start c as fast")
		r.expectNothing()
		r.do(func() { slow.unready = false })
		r.expect("start a as slow", "start b as slow")
		r.do(func() { r.Unstart(r.started["b"]) })
		r.expect("start b as slow")
		r.finish("a")
		r.expect("start d as slow")
		s.say(settle("a"))
	})
}

// TestCancelAndDiscard checks that both keep the slot until the executor has ended the attempt, and
// that only a cancelled attempt is reported.
func TestCancelAndDiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		s := r.run(r.manual("x"))
		s.say(assign("a", "x"), assign("b", "x"), assign("c", "x"))
		s.say(void("a"), stop("c"))
		r.expect("start a as x", "discard a")
		r.expectNothing()
		r.do(func() { r.Return(r.started["a"]) })
		s.say(stop("b"))
		r.expect("start b as x", "cancel b")
		r.finish("b")
		s.awaitReports("b")
		s.awaitReturns("c")
		s.say(settle("b"))
	})
}

// TestNewStreamRepeatsState checks what the next leader learns.
func TestNewStreamRepeatsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Slots = 2 })
		first := r.run(r.manual("x"))
		first.say(assign("a", "x"), assign("b", "x"), assign("c", "x"))
		r.expect("start a as x", "start b as x")
		r.do(func() {
			r.Finish(r.started["a"], success("a"))
			r.Withhold(1)
			r.SetIsolation("full")
		})
		r.expectNothing()
		first.broken <- io.EOF
		second, hello := r.accept()
		if !slices.Equal(tasksOf(hello.Holds), []string{"b", "c", "a"}) || !slices.Equal(tasksOf(hello.Began), []string{"b", "a"}) {
			t.Errorf("%v", hello)
		}
		second.say(welcome())
		second.awaitReports("a")
		second.await("the state", func(m *api.FromWorker) bool {
			return m.Resize.GetSlots() == 1 && m.Isolation == "full" && slices.Equal(tasksOf(m.Began), []string{"b"})
		})
		r.do(func() { r.Withhold(-1) })
		r.expect("start c as x")
		second.await("all slots", func(m *api.FromWorker) bool { return m.Resize.GetSlots() == 2 })
		second.say(settle("a"))
	})
}

// TestReturnDuringHello checks that the leader learns of an attempt that the agent returns between
// its Hello and the leader's answer.
func TestReturnDuringHello(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		first := r.run(r.manual("x"))
		first.say(assign("a", "x"), assign("b", "x"))
		r.expect("start a as x")
		first.broken <- io.EOF
		second, hello := r.accept()
		if !slices.Equal(tasksOf(hello.Holds), []string{"a", "b"}) {
			t.Errorf("%v", hello)
		}
		r.tick(time.Now().Add(2 * r.cfg.ReturnAfter)) // so b has waited too long for a slot
		second.say(welcome())
		second.awaitReturns("b")
	})
}

// TestAgentLimitsAttempts checks that an agent returns attempts whose names would not fit into the
// first message of a stream.
func TestAgentLimitsAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Slots = 2 })
		s := r.run(r.manual("x"))
		long := strings.Repeat("a", attempts.MaxNameBytes-20) // stands for tens of thousands of attempts
		s.say(assign(long, "x"), assign("b", "x"))
		s.awaitReturns("b")
		s.say(void(long), assign("c", "x"))
		r.expect("start "+long+" as x", "discard "+long, "start c as x")
	})
}

// TestLeaderAway checks when an agent without a leader gives up its attempts.
func TestLeaderAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, leases := range []int{0, 2} {
			r := newRig(t, func(c *Config) { c.AwayLeases, c.ReturnAfter = leases, 1000*lease })
			first := r.run(yielding{r.manual("x")})
			first.say(assign("a", "x"), assign("b", "x"))
			r.expect("start a as x")
			r.tick(time.Now().Add(100 * lease)) // it has a leader
			first.broken <- io.EOF
			second, _ := r.accept()
			var end time.Time
			r.do(func() { end = r.awaySince.Add(2 * lease) })
			r.tick(end)
			r.expectNothing()
			r.tick(end.Add(1))
			second.say(welcome())
			if leases == 0 {
				r.expectNothing()
				continue
			}
			r.expect("leader lost")
			r.do(func() { r.Return(r.started["a"]) })
			second.awaitReturns("b", "a")
		}
	})
}

// TestDrain checks that a draining agent at once returns attempts that have not started, and those
// that arrive later. It waits for the running ones, and tells each leader that it drains.
func TestDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.DrainTimeout = testTimeout })
		s := r.run(yielding{r.manual("x")})
		s.say(assign("a", "x"), assign("b", "x"))
		r.expect("start a as x")
		r.cancel()
		s.awaitReturns("b")
		s.say(assign("c", "x"))
		s.awaitReturns("b", "c")
		draining := func(m *api.FromWorker) bool { return m.Draining }
		s.await("the message that it drains", draining)
		s.broken <- io.EOF
		s, _ = r.accept()
		s.say(welcome())
		s.await("the repeated message", draining)
		r.finish("a")
		s.awaitReports("a")
		s.say(settle("a"))
		if err := soon(t, r.ended); err != nil {
			t.Error(err)
		}
		r.expectNothing()
	})
}

// TestDrainTimeout checks that the agent interrupts the executors that allow it, and discards the
// attempts that run after that.
func TestDrainTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.DrainTimeout = time.Millisecond })
		s := r.run(yielding{r.manual("x")}, r.manual("y"))
		s.say(assign("a", "y"))
		r.expect("start a as y")
		r.cancel()
		r.expect("drain over", "discard a")
	})
}

// TestEarlyEnd checks that Quit and a fatal error do not wait for DrainTimeout, but for Grace.
func TestEarlyEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		denied := errors.New("denied")
		for event, want := range map[string]error{"drain over": nil, "leader lost": denied} {
			quit := make(chan struct{})
			r := newRig(t, func(c *Config) {
				c.DrainTimeout, c.Grace, c.Quit, c.Fatal = 2*testTimeout, testTimeout, quit, func(err error) bool { return errors.Is(err, denied) }
			})
			s := r.run(yielding{r.manual("x")})
			s.say(assign("a", "x"))
			r.expect("start a as x")
			if want == nil {
				close(quit)
			} else {
				s.broken <- want
			}
			r.expect(event)
			r.do(func() { r.Return(r.started["a"]) })
			if err := soon(t, r.ended); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
			r.expectNothing()
		}
	})
}

// serving is like manual, but has resources.
type serving struct {
	*manual
	firstTick sync.Once
}

func (e *serving) Tick(time.Time) { e.firstTick.Do(func() { e.events <- "tick" }) }

func (e *serving) Run(ctx context.Context) {
	<-ctx.Done()
	e.events <- "released"
}

// TestServiceEndsLast checks that a service keeps its resources as long as attempts run.
func TestServiceEndsLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		s := r.run(&serving{manual: r.manual("x")})
		r.expect("tick")
		s.say(assign("a", "x"))
		r.expect("start a as x")
		r.cancel()
		r.expect("discard a", "released")
	})
}

// slowStore is a ChunkStore whose uploads end as the test says.
type slowStore struct {
	ChunkStore
	results chan error
}

func (s slowStore) Put(ctx context.Context, _ string, _ []chunk.Chunk) error {
	select {
	case err := <-s.results:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TestReportFollowsChunks checks that a report waits for its chunks without a slot, also after a
// failed upload and while the agent drains.
func TestReportFollowsChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := slowStore{results: make(chan error, 2)}
		r := newRig(t, func(c *Config) { c.Chunks, c.DrainTimeout = store, testTimeout })
		s := r.run(r.manual("x"))
		s.say(assign("large", "x"), assign("small", "x"))
		r.expect("start large as x")
		report := success("large")
		_, report.Chunks = chunk.Split([]byte("value"))
		r.do(func() { r.Finish(r.started["large"], report) })
		r.expect("start small as x")
		store.results <- io.ErrUnexpectedEOF
		r.finish("small")
		r.cancel()
		s.await("the message that it drains", func(m *api.FromWorker) bool { return m.Draining })
		s.awaitReports("small")
		store.results <- nil
		s.awaitReports("small", "large")
		s.say(settle("small"), settle("large"))
	})
}
