package scheduler

import (
	"testing"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newDefaultScene returns a scene at the level from which each new loop has store intervals.
func newDefaultScene(t *testing.T) *storeIntervalScene {
	s := newStoreIntervalSceneOfLevel(t, since.DefaultStoreIntervals)
	t.Cleanup(func() {
		if err := CheckInvariants(s.state); err != nil {
			t.Error(err)
		}
	})
	return s
}

// reportAlso applies the report of a namespace's first task with a further subtask, and loads the
// state again.
func (s *storeIntervalScene) reportAlso(namespace string, subtask *record.Submit) {
	s.t.Helper()
	c := s.reportIn(namespace)
	c.Submits = append(c.Submits, subtask)
	s.do(c)
	s.reload()
}

func (s *storeIntervalScene) wantNoTask(id string) {
	s.t.Helper()
	if s.state.Task(id) != nil {
		s.t.Fatalf("task %s exists, and the loop is %+v", id, s.loop())
	}
}

func TestEffectsBeginWithTheStoreOfTheirRound(t *testing.T) {
	for name, subtask := range map[string]record.Submit{
		"a timer":      {ID: "mine", Namespace: "c1", Kind: record.Run, Delay: 3600 * record.Second},
		"a chosen ID":  {ID: "mine", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"label:none=1"}}, Delay: record.Second},
		"a unique key": {ID: "mine", Kind: record.Run, Delay: record.Second, Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileQueued}}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDefaultScene(t)
			s.do(loopOf(9, false))
			s.runToRound(5)
			s.reportAlso("c1", &subtask)
			s.runIn("c0", "c2")
			s.runIn("c0", "c1") // two thirds of the store
			s.wantNoTask("mine")
			s.wantLog("c1", logAfter(1))
			s.runIn("c2")
			s.wantState("mine", record.Queued)
			s.wantLog("c1", logAfter(4)+" 5")
			s.runToRound(8)
			s.wantRounds(record.Running, 5)
			s.wantSuccess()
			s.wantLosses(0, "")
		})
	}
}

func TestLossTakesBufferedEffectsBack(t *testing.T) {
	s := newDefaultScene(t)
	s.do(loopOf(9, false))
	s.runToRound(5)
	s.reportAlso("c1", &record.Submit{ID: "mine", Kind: record.Run, Delay: record.Second})
	s.loseWorkingCopy()
	s.wantSuccess()
	s.wantNoTask("mine")
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		t.Error(err)
	}
	s.state.rec.Scan(loops.EffectsPrefix, "", func(key string, _ []byte) bool {
		t.Errorf("the record %q stays", key)
		return true
	})
}

func TestBufferedMessagesKeepTheirOrder(t *testing.T) {
	s := newDefaultScene(t)
	s.do(loopOf(5, false))
	s.runToRound(5)
	s.reportAlso("c2", messageOf(s.state.Head("c2"), "c1", "third"))
	s.reportAlso("c1", &record.Submit{ID: "mine", Namespace: "c1", Kind: record.Run, Body: []byte("second")})
	s.runToEnd()
	s.wantLog("c1", logAfter(5)+" second third")
}

// In an ordinary round, the report would have failed. So the round must not commit.
func TestEffectThatOtherWorkHasMadeImpossibleFailsItsRound(t *testing.T) {
	s := newDefaultScene(t)
	s.do(loopOf(9, false))
	s.runToRound(5)
	timer := &record.Submit{ID: "mine", Kind: record.Run, Body: []byte("a"), Delay: record.Second}
	s.reportAlso("c1", timer)
	s.do(&record.Submit{ID: "mine", Kind: record.Run, Body: []byte("b"), Delay: record.Second})
	s.runUntil(func(x *record.StepInfo) bool { return x.Done == 4 })
	s.wantRounds(record.Running, 4)
	c := s.reportIn("c1")
	c.Submits = append(c.Submits, timer)
	s.wantFailure(c, "task mine exists")
}

func TestRemovalCommitsWithItsRound(t *testing.T) {
	s := newDefaultScene(t)
	s.do(s.loopOfMethods(5))
	s.runToRound(5)
	c := s.reportIn("c0")
	c.Removes = true
	s.do(c)
	s.reload()
	s.runIn("c1", "c2")
	s.wantLog("c0", logAfter(1))
	store := s.reportIn("c0")
	store.Delta = record.Delta{}
	s.do(store)
	s.runIn("c1", "c2")
	if n := s.state.Namespace("c0"); n != nil && n.Exists() {
		t.Errorf("the namespace stays: %+v", n)
	}
	s.runToEnd()
	s.wantLog("c0", " m5")
	s.wantLog("c1", logAfter(5))
}

func TestSubtaskDependsOnACallOfAFastPath(t *testing.T) {
	x := &loops.Step{ID: "l"}
	after := func(id string) *record.Submit {
		return &record.Submit{ID: "l/r1-0-p/2", Options: &record.TaskOptions{Timing: record.Timing{After: []string{id}}}}
	}
	for id, want := range map[string]bool{"l/r1-0-p": true, "l/r1-0-p/1": false, "outside": false} {
		if got := x.DependsOnCall([]*record.Submit{{ID: "l/r1-0-p/1"}, after(id)}); got != want {
			t.Errorf("%s is a call: %t", id, got)
		}
	}
}

func TestRoundThatNoStoreIntervalCanKeepIsAnOrdinaryOne(t *testing.T) {
	for name, change := range map[string]func(*record.Complete){
		"a wait":                        func(c *record.Complete) { c.Status = record.Blocked },
		"code that the worker refuses":  func(c *record.Complete) { c.Status, c.Undraftable = record.WorkingCopyLost, true },
		"a removal before own messages": func(c *record.Complete) { c.Removes, c.Undraftable = true, true },
	} {
		t.Run(name, func(t *testing.T) {
			s := newDefaultScene(t)
			s.do(s.loopOfMethods(9))
			s.runToRound(5)
			c := s.reportIn("c0")
			change(c)
			s.refused(c, record.Stale, "is lost")
			for round := uint64(5); round <= 9; round++ {
				s.runToRound(round)
				s.wantRounds(record.Running, round-1)
			}
			s.wantLosses(0, "")
		})
	}
}
