package agent

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
)

// inStoreInterval returns the assignment of the task of a store interval that follows so many
// others.
func inStoreInterval(task string, workingCopy uint64, stores bool) *api.Instruction {
	i := inNamespace(assign(task, "x"), workingCopy+1)
	i.GetAssign().Step = &api.StepPlace{Stretch: 7, Draft: workingCopy, Stores: stores}
	return i
}

// drainWithWorkingCopy returns an agent that has a working copy and no attempt, and has begun to
// drain.
func drainWithWorkingCopy(t *testing.T) (*rig, *stream) {
	return drainAfter(t, inStoreInterval("part", 0, false))
}

// drainAfter is drainWithWorkingCopy for a given assignment of the task "part".
func drainAfter(t *testing.T, part *api.Instruction) (*rig, *stream) {
	r := newRig(t, func(c *Config) { c.DrainTimeout, c.CacheBytes = time.Hour, 1<<20 })
	s := r.run(r.manual("x"))
	s.say(part)
	r.expect("start part as x")
	r.finish("part")
	s.awaitReports("part")
	s.say(settle("part"))
	r.cancel()
	<-r.Stopping()
	return r, s
}

// wantRunning checks that the agent outlasts all its short waits.
func (r *rig) wantRunning(why string) {
	r.t.Helper()
	time.Sleep(2 * HandOverTime)
	if len(r.ended) > 0 {
		r.t.Fatalf("the agent has ended, although %s", why)
	}
}

func TestDrainRunsTheTasksOfAWorkingCopyUntilItsStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := drainWithWorkingCopy(t)
		r.wantRunning("it has a draft")
		s.say(assign("new", "x"), inStoreInterval("first", 1, false), inStoreInterval("second", 2, false))
		s.awaitReturns("new")
		r.expect("start first as x")
		r.tick(time.Now().Add(2 * time.Hour))
		r.finish("first")
		r.expect("start second as x")
		r.finish("second")
		s.say(settle("first"), settle("second"), inStoreInterval("store", 3, true))
		s.awaitReports("part", "first", "second", "store")

		s.broken <- io.EOF
		s, _ = r.accept()
		r.wantRunning("no leader has accepted its store")
		s.say(welcome(), settle("store"))
		if err := soon(t, r.ended); err != nil {
			t.Error(err)
		}
	})
}

func TestDrainEndsWithADroppedWorkingCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := drainWithWorkingCopy(t)
		s.say(&api.Instruction{Do: &api.Instruction_Forget{Forget: "n"}})
		if err := soon(t, r.ended); err != nil {
			t.Error(err)
		}
	})
}

func TestWorkingCopyDoesNotProlongADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := drainWithWorkingCopy(t)
		r.do(func() { r.Withhold(1) })
		s.say(inStoreInterval("waiting", 1, false))
		time.Sleep(time.Hour)
		s.awaitReturns("waiting")
		if err := soon(t, r.ended); err != nil {
			t.Error(err)
		}
	})
}
