package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent"
	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// fakeLeader is the leader's end of a worker's stream.
type fakeLeader struct {
	r    *runner
	down chan *api.ToWorker

	mu    sync.Mutex
	heard []*api.FromWorker
}

func (l *fakeLeader) Send(m *api.FromWorker) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard = append(l.heard, m)
	return nil
}

func (l *fakeLeader) Recv() (*api.ToWorker, error) {
	m, ok := <-l.down
	if !ok {
		return nil, io.EOF
	}
	return m, nil
}

func (l *fakeLeader) CloseSend() error { return nil }

// leadRunner starts a worker whose stream ends at the returned fakeLeader.
func leadRunner(t *testing.T, mux *Mux, o WorkerOptions) *fakeLeader {
	t.Helper()
	l := &fakeLeader{down: make(chan *api.ToWorker, 100)}
	l.r = serveStream(t, mux, o, l, func() { close(l.down) })
	l.say(welcome())
	return l
}

// serveStream runs a worker on the stream s. At the end of the test, it calls hangUp, which must
// end the stream.
func serveStream(t testing.TB, mux *Mux, o WorkerOptions, s leaderstream.Stream, hangUp func()) *runner {
	t.Helper()
	dial := func(context.Context) (leaderstream.Stream, error) { return s, nil }
	r, _ := runRunner(t, mux, o, agent.Config{Dial: dial, Fatal: func(error) bool { return true }})
	t.Cleanup(hangUp)
	return r
}

// runRunner runs a worker until stop is called or the test ends. stop waits for its end.
func runRunner(t testing.TB, mux *Mux, o WorkerOptions, link agent.Config) (r *runner, stop func()) {
	t.Helper()
	if err := o.fillAndCheck(); err != nil {
		t.Fatal(err)
	}
	r = newRunner(context.Background(), mux, o, link)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = r.agent.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return r, stop
}

func welcome() *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Welcome{Welcome: &api.Welcome{Lease: int64(time.Hour), Beat: int64(time.Hour)}}}
}

func (l *fakeLeader) say(i ...*api.Instruction) { l.down <- &api.ToWorker{Instructions: i} }

func (l *fakeLeader) assign(task, handler string) { l.assignFor(task, handler, 0) }

func (l *fakeLeader) assignFor(task, handler string, timeout time.Duration) {
	l.say(assigned(task, handler, timeout))
}

func assigned(task, handler string, timeout time.Duration) *api.Instruction {
	work, err := proto.Marshal(&api.Work{Handler: handler})
	if err != nil {
		panic(err)
	}
	return &api.Instruction{Do: &api.Instruction_Assign{Assign: &api.Assign{Task: task, Attempt: 1, Work: work, Timeout: int64(timeout)}}}
}

func voided(task string) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: task, Attempt: 1}}}
}

// returnedAndReported returns the tasks that the worker has returned, and the tasks whose end it
// has reported.
func (l *fakeLeader) returnedAndReported() (returned, reported []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.heard {
		for _, a := range m.Returns {
			returned = append(returned, a.Task)
		}
		for _, c := range m.Completes {
			reported = append(reported, c.Task)
		}
	}
	return returned, reported
}

// handleWait registers a handler that waits until its context ends, and returns the cause.
func handleWait(mux *Mux) (began chan string, causes chan error) {
	began, causes = make(chan string, 10), make(chan error, 10)
	Declare[int, int]("wait", Task{}).Handle(mux, func(ctx context.Context, _ int) (int, error) {
		began <- FromContext(ctx).Task
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return 0, context.Cause(ctx)
	})
	return began, causes
}

func soon[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(10 * time.Second):
		t.Fatal("not in time")
	}
	return v
}

// TestRevokedAttemptEnds checks that an attempt ends when the leader revokes it, and that the
// worker sends no report.
func TestRevokedAttemptEnds(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		mux := NewMux()
		began, causes := handleWait(mux)
		Declare[int, int]("quick", Task{}).Handle(mux, func(context.Context, int) (int, error) { return 1, nil })
		l := leadRunner(t, mux, WorkerOptions{Slots: 1})
		l.assign("a", "wait")
		soon(t, began)
		l.say(voided("a"))
		if cause := soon(t, causes); !errors.Is(cause, ErrLost) {
			t.Errorf("the cause is %v", cause)
		}
		l.assign("b", "quick") // the slot is free again
		fake.Eventually(t, "the next one is reported", func() bool { _, reported := l.returnedAndReported(); return slices.Contains(reported, "b") })
		if returned, reported := l.returnedAndReported(); len(returned) != 0 || slices.Contains(reported, "a") {
			t.Errorf("given back %v, reported %v", returned, reported)
		}
	})
}

// TestLostLease checks that a worker without a leader for two leases ends its attempts, and does
// not report them to the next leader.
func TestLostLease(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		mux := NewMux()
		began, causes := handleWait(mux)
		first, second := &fakeLeader{down: make(chan *api.ToWorker, 100)}, &fakeLeader{down: make(chan *api.ToWorker, 100)}
		leaders := []*fakeLeader{first, second}
		r, _ := runRunner(t, mux, WorkerOptions{Slots: 1}, agent.Config{Dial: func(context.Context) (leaderstream.Stream, error) {
			if len(leaders) == 0 {
				return nil, io.EOF
			}
			l := leaders[0]
			leaders = leaders[1:]
			return l, nil
		}})
		defer close(second.down)
		short := welcome()
		short.GetWelcome().Lease = int64(time.Millisecond)
		first.say(short)
		first.assign("a", "wait")
		soon(t, began)
		close(first.down)
		if cause := soon(t, causes); !errors.Is(cause, ErrLost) {
			t.Errorf("the cause is %v", cause)
		}
		fake.Eventually(t, "the slot is free", func() bool {
			r.agent.Lock()
			defer r.agent.Unlock()
			return r.agent.Stats().Running == 0
		})
		second.say(welcome())
		second.assign("b", "unknown")
		fake.Eventually(t, "the next one is reported", func() bool { _, reported := second.returnedAndReported(); return slices.Contains(reported, "b") })
		if _, reported := second.returnedAndReported(); len(reported) != 1 {
			t.Errorf("reported %v", reported)
		}
	})
}

// TestDrainTimeoutReturnsAttempts checks that a worker ends the handlers that still run after
// DrainTimeout, and returns their attempts.
func TestDrainTimeoutReturnsAttempts(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		mux := NewMux()
		began, causes := handleWait(mux)
		l := &fakeLeader{down: make(chan *api.ToWorker, 100)}
		_, stop := runRunner(t, mux, WorkerOptions{DrainTimeout: time.Millisecond}, agent.Config{Dial: func(context.Context) (leaderstream.Stream, error) { return l, nil }})
		defer close(l.down)
		l.say(welcome())
		l.assign("a", "wait")
		soon(t, began)
		go stop()
		if cause := soon(t, causes); !errors.Is(cause, ErrDraining) {
			t.Errorf("the cause is %v", cause)
		}
		fake.Eventually(t, "it is given back", func() bool { returned, _ := l.returnedAndReported(); return slices.Equal(returned, []string{"a"}) })
	})
}

// TestRoutinesAreLimited checks that a worker uses at most one goroutine for each slot, and none
// when it is idle.
func TestRoutinesAreLimited(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const slots, attempts = 3, 200
		mux := NewMux()
		Declare[int, int]("quick", Task{}).Handle(mux, func(context.Context, int) (int, error) { return 1, nil })
		l := leadRunner(t, mux, WorkerOptions{Slots: slots})
		for i := range attempts {
			l.assign(fmt.Sprint(i), "quick")
			l.r.agent.Lock()
			if n := len(l.r.routines); n > slots {
				t.Errorf("%d hands for %d slots", n, slots)
			}
			l.r.agent.Unlock()
		}
		fake.Eventually(t, "all come to an end", func() bool {
			returned, reported := l.returnedAndReported()
			return len(returned)+len(reported) == attempts
		})
		l.r.Tick(time.Now().Add(2 * routineIdleTime))
		l.r.agent.Lock()
		defer l.r.agent.Unlock()
		if len(l.r.routines) != 0 || len(l.r.idleRoutines) != 0 {
			t.Errorf("%d hands are kept, %d idle", len(l.r.routines), len(l.r.idleRoutines))
		}
	})
}

// TestHandlerEndsItsGoroutine checks that an attempt fails if its handler ends the goroutine, as
// FailNow in package testing does, and that the slot is free afterwards.
func TestHandlerEndsItsGoroutine(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		mux := NewMux()
		Declare[int, int]("exit", Task{}).Handle(mux, func(context.Context, int) (int, error) { runtime.Goexit(); return 0, nil })
		Declare[int, int]("quick", Task{}).Handle(mux, func(context.Context, int) (int, error) { return 1, nil })
		l := leadRunner(t, mux, WorkerOptions{Slots: 1})
		for _, task := range []string{"a", "c", "e"} {
			l.assign(task, "exit")
			l.assign(task+"-next", "quick")
		}
		fake.Eventually(t, "all are reported", func() bool { _, reported := l.returnedAndReported(); return len(reported) == 6 })
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, m := range l.heard {
			for _, c := range m.Completes {
				if failed := c.Ending == api.Ending_FAILURE && c.Outcome.Error.GetKind() == "panic"; failed == strings.HasSuffix(c.Task, "-next") {
					t.Errorf("%s ended with %v, %v", c.Task, c.Ending, c.Outcome.Error)
				}
			}
		}
	})
}

// TestTimeoutsOfOneRoutine checks that the timeout of an attempt does not affect the next one on
// the same goroutine.
func TestTimeoutsOfOneRoutine(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		mux := NewMux()
		began, causes := handleWait(mux)
		Declare[int, int]("quick", Task{}).Handle(mux, func(context.Context, int) (int, error) { return 1, nil })
		l := leadRunner(t, mux, WorkerOptions{Slots: 1, Timeout: time.Hour})
		l.assignFor("a", "quick", time.Millisecond)
		l.assignFor("b", "wait", 0)
		soon(t, began)
		select {
		case cause := <-causes:
			t.Fatalf("b ended with the time of a: %v", cause)
		case <-time.After(20 * time.Millisecond):
		}
		l.say(voided("b"))
		soon(t, causes)
		l.assignFor("c", "wait", time.Millisecond)
		soon(t, began)
		if cause := soon(t, causes); !errors.Is(cause, ErrTimeout) {
			t.Errorf("the cause is %v", cause)
		}
	})
}
