package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestStoreIntervalsRefuse(t *testing.T) {
	s := newStepScene(t)
	s.refused(intervalLoop(3, false), record.Invalid, "feature level 10")
	s.do(&record.RaiseLevel{Level: since.StoredIntervals})
	for text, change := range map[string]func(*record.OpenStep){
		"needs --rounds":   func(c *record.OpenStep) { c.Rounds, c.Task = 0, nil },
		"must be positive": func(c *record.OpenStep) { c.StoreEvery = -1 },
		"at most 24 hours": func(c *record.OpenStep) { c.StoreEvery = record.MaxStoreEvery + 1 },
		"for the network":  func(c *record.OpenStep) { c.Task.Options = &record.TaskOptions{Needs: []string{"grant:network"}} },
		"for writing":      func(c *record.OpenStep) { c.Task.Options = &record.TaskOptions{Needs: []string{"grant:write:out"}} },
		"have no limit":    func(c *record.OpenStep) { c.Task.Options = &record.TaskOptions{FailAfterLosses: 1} },
		"cannot import": func(c *record.OpenStep) {
			c.Task.Options = &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "a"}}}}
		},
	} {
		c := intervalLoop(3, false)
		change(c)
		s.refused(c, record.Invalid, text)
	}
}

// wantFailure applies a report, and checks that its task fails for a cause.
func (s *storeIntervalScene) wantFailure(c *record.Complete, cause string) {
	s.t.Helper()
	s.do(c)
	if got := s.wantState(c.Task, record.Failed).NewestCause(); !strings.Contains(got, cause) {
		s.t.Errorf("the cause is %q, want %q", got, cause)
	}
}

// inBothKindsOfRounds runs a test in an ordinary round and in a store interval, at the levels at
// which early effects fail.
func inBothKindsOfRounds(t *testing.T, test func(s *storeIntervalScene, round uint64)) {
	for _, round := range []uint64{1, 4} {
		beforeTheDefault(t, func(_ *testing.T, s *storeIntervalScene) { test(s, round) })
	}
}

func TestEarlyEffectsFailInEachRound(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*record.Complete)
		cause  string
	}{
		"a wait":           {func(c *record.Complete) { c.Status = record.Blocked }, "cannot wait in farm.Wait"},
		"a missing import": {func(c *record.Complete) { c.Status = record.Incomplete }, "cannot import namespaces"},
		"an import":        {func(c *record.Complete) { c.Access = &record.Access{} }, "cannot import namespaces"},
		"a delay":          {func(c *record.Complete) { c.Submits[0].Delay = record.Second }, "cannot set or cancel timers"},
		"a named timer":    {func(c *record.Complete) { c.Timers = []record.TimerChange{{Name: "t"}} }, "cannot set or cancel timers"},
		"a chosen ID":      {func(c *record.Complete) { c.Submits[0].ID = "mine" }, "cannot choose the IDs"},
		"a unique key": {func(c *record.Complete) {
			c.Submits[0].Options = &record.TaskOptions{Unique: &record.UniqueKey{Key: "k"}}
		}, "cannot use unique keys"},
		"a request":       {func(c *record.Complete) { c.Replies = []string{c.Submits[0].ID} }, "cannot send requests"},
		"a task of a job": {func(c *record.Complete) { c.Submits[0].Job = "j" }, "cannot add tasks to jobs"},
	} {
		t.Run(name, func(t *testing.T) {
			inBothKindsOfRounds(t, func(s *storeIntervalScene, round uint64) {
				s.beginInRound(round)
				c := s.reportIn("c0")
				x.change(c)
				s.wantFailure(c, x.cause)
			})
		})
	}
}

func TestMemberCannotRemoveItsNamespace(t *testing.T) {
	inBothKindsOfRounds(t, func(s *storeIntervalScene, round uint64) {
		s.do(s.loopOfMethods(9))
		s.runToRound(round)
		c := s.reportIn("c0")
		c.Removes, c.Delta = true, record.Delta{}
		s.wantFailure(c, "cannot remove its namespaces")
		s.wantLog("c0", logAfter(s.loop().Done))
	})
}

func TestFailureKeepsItsCauseDespiteEarlyEffects(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(4)
		c := asFailure(s.reportIn("c0"))
		c.Submits[0].Delay = record.Second
		s.wantFailure(c, "panic: x")
	})
}

func TestEarlyEffectsAreAllowedAfterTheLastStoreInterval(t *testing.T) {
	beforeTheDefault(t, func(_ *testing.T, s *storeIntervalScene) {
		withChosenID := func() *record.Complete {
			c := s.reportIn("c0")
			c.Submits[0].ID = "mine"
			return c
		}
		s.beginInRound(4)
		s.do(loopOf(9, false)) // the store interval stays open until the end of the round
		s.wantFailure(withChosenID(), "cannot choose the IDs")
		s.do(loopOf(9, true))
		s.do(withChosenID())
		s.wantSuccess()
	})
}

func TestEarlyEffectsAreAllowedOutsideTheGroup(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(4)
		s.sendsTo = "outside"
		s.runUntil(func(*record.StepInfo) bool { return s.state.Head("outside") != nil })
		c := s.reportIn("outside")
		c.Submits = []*record.Submit{{ID: "mine", Namespace: "other", Kind: record.Run}}
		s.do(c)
		s.wantState("mine", record.Queued)
		s.wantSuccess()
	})
}

// The state would drop these variables in silence.
func TestVariablesBetweenTwoStoresAreRefused(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(4)
		c := s.reportIn("c0")
		c.Delta = logDelta("early")
		s.wantFailure(c, "reported variables between two stores")
		s.wantFailureIn(4)
	})
}
