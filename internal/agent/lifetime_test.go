package agent

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
)

func lasting(i *api.Instruction, d time.Duration) *api.Instruction {
	i.GetAssign().Duration = int64(d)
	return i
}

func inNamespace(i *api.Instruction, order uint64) *api.Instruction {
	a := i.GetAssign()
	a.Namespace, a.Order, a.Load = "n", order, &api.Load{}
	return i
}

// TestEachHelloHasTheLifetime also checks that a lifetime that is over does not read as no limit.
func TestEachHelloHasTheLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			ends        time.Time
			least, most time.Duration
		}{{time.Time{}, 0, 0}, {time.Now().Add(2 * time.Hour), time.Hour, 2 * time.Hour}, {time.Now(), 1, 1}} {
			r := newRig(t, func(c *Config) { c.Ends = time.Now().Add(5 * time.Hour) })
			s := r.run(r.manual("x"))
			r.EndBy(c.ends)
			s.broken <- io.EOF
			if _, hello := r.accept(); hello.Lifetime < int64(c.least) || hello.Lifetime > int64(c.most) {
				t.Errorf("the lifetime is %v, want %v to %v", time.Duration(hello.Lifetime), c.least, c.most)
			}
		}
	})
}

// TestLongAttemptIsReturned checks that an attempt must fit when it starts, and not only when it
// arrives.
func TestLongAttemptIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Ends = time.Now().Add(3*time.Hour - 1) })
		s := r.run(r.manual("x"))
		s.say(lasting(assign("long", "x"), 3*time.Hour), inNamespace(lasting(assign("head", "x"), 3*time.Hour), 1), inNamespace(assign("next", "x"), 2),
			lasting(assign("fits", "x"), 2*time.Hour), lasting(assign("late", "x"), 2*time.Hour), assign("unknown", "x"))
		r.expect("start fits as x")
		s.awaitReturns("long", "head", "next")
		r.EndBy(time.Now().Add(time.Hour))
		r.finish("fits")
		r.expect("start unknown as x")
		s.awaitReturns("long", "head", "next", "late")
		s.say(settle("fits"))
	})
}

// TestDrainReturnsRunningAttempts checks that the attempts of an Interrupter are not returned while
// they run.
func TestDrainReturnsRunningAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Slots, c.DrainTimeout = 3, time.Hour })
		s := r.run(yielding{r.manual("x")}, r.manual("y"))
		s.say(assign("stubborn", "x"), assign("private", "y"), inNamespace(assign("head", "y"), 1), inNamespace(assign("next", "y"), 2))
		r.expect("start stubborn as x", "start private as y", "start head as y")
		r.cancel()
		s.awaitReturns("next")
		r.expectNothing()
		r.EndBy(time.Now())
		r.expect("drain over", "discard private", "discard head", "discard stubborn")
		if err := soon(t, r.ended); err != nil {
			t.Error(err)
		}
		s.awaitReturns("next", "private", "head")
	})
}

func TestMovedEndProlongsADrainAndReachesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Ends, c.DrainTimeout = time.Now().Add(time.Minute), time.Minute })
		s := r.run(r.manual("x"))
		s.say(assign("solver", "x"))
		r.expect("start solver as x")
		r.cancel()
		<-r.Stopping()
		r.MoveEnd(time.Hour)
		s.say()
		s, hello := r.accept()
		if got := time.Duration(hello.Lifetime); got < time.Hour {
			t.Errorf("the lifetime is %v", got)
		}
		time.Sleep(time.Hour)
		r.expectNothing()
		time.Sleep(time.Minute)
		r.expect("discard solver")
		s.awaitReturns("solver")
	})
}

func TestDrainWaitsForHeldAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Slots = 3 })
		s := r.run(r.manual("x"))
		s.say(assign("held", "x"), assign("stuck", "x"), assign("running", "x"))
		r.expect("start held as x", "start stuck as x", "start running as x")
		r.do(func() { r.Hold(2) })
		r.cancel()
		<-r.Stopping()
		time.Sleep(leaderTimeout / 2)
		r.do(func() {
			r.Hold(-1)
			r.Finish(r.started["held"], success("held"))
		})
		s.awaitReports("held")
		s.awaitReturns("stuck", "running")
	})
}

// TestDrainReturnsUnsentReport checks that an upload that takes too long costs no loss.
func TestDrainReturnsUnsentReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Chunks, c.DrainTimeout = slowStore{}, time.Millisecond })
		s := r.run(r.manual("x"))
		s.say(assign("large", "x"))
		r.expect("start large as x")
		report := success("large")
		_, report.Chunks = chunk.Split([]byte("value"))
		r.do(func() { r.Finish(r.started["large"], report) })
		r.cancel()
		s.awaitReturns("large")
	})
}

// TestHandOverNeedsALeader checks when a draining agent waits for an election.
func TestHandOverNeedsALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		s := r.run(r.manual("x"))
		s.say(assign("a", "x"))
		r.expect("start a as x")
		want := func(what string, can bool) {
			t.Helper()
			eventually(t, what, func() bool { return r.waitUntil(0, r.canHandOver) == can })
		}
		want("a leader", true)
		s.broken <- io.EOF
		s, hello := r.accept()
		want("a running attempt without a Welcome", false)
		if !slices.Equal(tasksOf(hello.Holds), []string{"a"}) {
			t.Errorf("%v", hello)
		}
		r.finish("a")
		want("a report without a Welcome", false)
		s.say(welcome())
		want("the next leader", true)
		s.say(settle("a"))
	})
}
