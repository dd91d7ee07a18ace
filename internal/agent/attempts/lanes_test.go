package attempts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
)

// laneScene is a worker with four slots.
type laneScene struct {
	t       *testing.T
	tracker *Tracker
	out     *outbox
	now     time.Time
	running []*Attempt
}

func newLaneScene(t *testing.T) *laneScene {
	out := &outbox{}
	return &laneScene{t: t, tracker: New(out, 4), out: out, now: time.Unix(1000, 0)}
}

// nonLoopTasks assigns private tasks that may use two slots.
func (s *laneScene) nonLoopTasks(names ...string) {
	for _, name := range names {
		s.tracker.Handle(assign(&api.Assign{Task: name, GuestSlots: 2, StretchSlots: 1}), s.now)
	}
}

// storeInterval assigns the parts of a store interval, whose names consist of a letter for the
// interval and a position.
func (s *laneScene) storeInterval(letter byte, members int) {
	for i := range members {
		name := fmt.Sprintf("%c%d", letter, i)
		place := &api.StepPlace{Round: 2, Stretch: uint64(letter)}
		s.tracker.Handle(assign(&api.Assign{Task: name, Namespace: name, Load: &api.Load{Version: 1}, Step: place}), s.now)
	}
}

func (s *laneScene) finish(name string) {
	i := slices.IndexFunc(s.running, func(a *Attempt) bool { return a.Task == name })
	s.tracker.Finish(s.running[i], Report{Complete: &api.Complete{Task: name, Attempt: 1, Ending: api.Ending_SUCCESS}}, s.now)
	s.running = slices.Delete(s.running, i, i+1)
}

// wantRunning fills the free slots, and checks who has them.
func (s *laneScene) wantRunning(want string) {
	s.t.Helper()
	for len(s.running) < 4 {
		a := s.tracker.Next()
		if a == nil {
			break
		}
		s.tracker.Start(a, nil, s.now)
		s.running = append(s.running, a)
	}
	var names []string
	for _, a := range s.running {
		names = append(names, a.Task)
	}
	slices.Sort(names)
	if got := strings.Join(names, " "); got != want {
		s.t.Fatalf("%q run, want %q", got, want)
	}
}

func TestNonLoopTasksInAdvanceLeaveTheKeptSlots(t *testing.T) {
	s := newLaneScene(t)
	s.nonLoopTasks("g0", "g1", "g2", "g3")
	s.wantRunning("g0 g1")
	s.storeInterval('a', 4)
	s.wantRunning("a0 a1 g0 g1")
	s.finish("a0")
	s.finish("g0")
	s.wantRunning("a1 a2 g1 g2")
}

func TestNonLoopTaskHoldsItsSlotUntilTheAnswer(t *testing.T) {
	s := newLaneScene(t)
	s.storeInterval('a', 8)
	s.wantRunning("a0 a1 a2 a3")
	s.nonLoopTasks("g0")
	s.finish("a0")
	s.wantRunning("a1 a2 a3 g0")
	s.finish("g0")
	s.wantRunning("a1 a2 a3")
	s.tracker.Handle(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: "g0", Attempt: 1}}}, s.now)
	s.wantRunning("a1 a2 a3 a4")
}

func TestNonLoopTasksWaitForTheSlotsThatAStoreIntervalHasBorrowed(t *testing.T) {
	s := newLaneScene(t)
	s.storeInterval('a', 4)
	s.wantRunning("a0 a1 a2 a3")
	s.nonLoopTasks("g0", "g1", "g2")
	*s.out = nil
	s.tracker.ReturnWaiting(s.now.Add(time.Second))
	s.out.expect(t, "return g2.1")
	s.tracker.ReturnWaiting(s.now.Add(time.Second + laneWait))
	s.out.expect(t, "return g0.1", "return g1.1")
}

func TestSmallStoreIntervalPassesALargeOne(t *testing.T) {
	s := newLaneScene(t)
	s.storeInterval('a', 8)
	s.wantRunning("a0 a1 a2 a3")
	s.storeInterval('b', 1)
	s.finish("a0")
	s.wantRunning("a1 a2 a3 b0")
}

func TestOrdinaryRoundLeavesTheSlotOfAStoreInterval(t *testing.T) {
	s := newLaneScene(t)
	for i := range 4 {
		s.tracker.Handle(assign(&api.Assign{Task: fmt.Sprint("p", i), StretchSlots: 1, Step: &api.StepPlace{Round: 1}}), s.now)
	}
	s.wantRunning("p0 p1 p2")
}
