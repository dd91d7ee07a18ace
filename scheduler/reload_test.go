package scheduler

import (
	"slices"
	"testing"
)

// A state that is loaded again must start the same task when several become due together.
func TestTurnsAfterLoad(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: NewestLevel})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.Step(&Submit{ID: "runs", Kind: Run, Options: &TaskOptions{Key: "a"}})
	s.Step(&Submit{ID: "stuck", Kind: Run, Options: &TaskOptions{Key: "a", Needs: []string{"label:gpu=1"}}})
	s.Step(&Submit{ID: "plain", Kind: Run, Delay: second})
	s.Step(&Submit{ID: "keyed", Kind: Run, Delay: second, Options: &TaskOptions{Key: "b"}})
	s.Effects()
	other := mustLoad(s.settled())
	s.Advance(second)
	other.Advance(second)
	if a, b := s.take(), other.take(); !slices.Equal(a, b) {
		t.Errorf("effects %q, after loading %q", a, b)
	}
}

// A worker whose suspect is revoked gets tasks again, also if its namespace keeps running.
func TestCapacityAfterSuspect(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: NewestLevel})
	s.Step(&Submit{ID: "old", Namespace: "n", Kind: Run})
	s.Step(&Submit{ID: "suspect", Namespace: "n", Kind: Run})
	s.tasks.byID["suspect"].Losses = SuspectLosses
	s.tasks.byID["suspect"].options().Deadline = second
	s.deadlines.add(s.tasks.byID["suspect"])
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 2})
	s.Step(&Submit{ID: "next", Kind: Run})
	s.Effects()
	other := mustLoad(s.settled())
	s.Advance(second)
	other.Advance(second)
	if a, b := s.take(), other.take(); !slices.Equal(a, b) {
		t.Errorf("effects %q, after loading %q", a, b)
	}
}
