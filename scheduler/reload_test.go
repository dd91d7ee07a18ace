package scheduler

import (
	"slices"
	"testing"

	"farm/scheduler/record"
)

// A state that is loaded again must start the same task when several become due together.
func TestTurnsAfterLoad(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.Step(&record.Submit{ID: "runs", Kind: record.Run, Options: &record.TaskOptions{Key: "a"}})
	s.Step(&record.Submit{ID: "stuck", Kind: record.Run, Options: &record.TaskOptions{Key: "a", Needs: []string{"label:gpu=1"}}})
	s.Step(&record.Submit{ID: "plain", Kind: record.Run, Delay: record.Second})
	s.Step(&record.Submit{ID: "keyed", Kind: record.Run, Delay: record.Second, Options: &record.TaskOptions{Key: "b"}})
	s.Effects()
	other := mustLoad(s.settled())
	s.Advance(record.Second)
	other.Advance(record.Second)
	if a, b := s.take(), other.take(); !slices.Equal(a, b) {
		t.Errorf("effects %q, after loading %q", a, b)
	}
}

// A worker whose suspect is revoked gets tasks again, also if its namespace keeps running.
func TestCapacityAfterSuspect(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(&record.Submit{ID: "old", Namespace: "n", Kind: record.Run})
	s.Step(&record.Submit{ID: "suspect", Namespace: "n", Kind: record.Run})
	s.tasks.Live("suspect").Losses = record.SuspectLosses
	s.tasks.Live("suspect").EnsureOptions().Deadline = record.Second
	s.deadlines.Add(s.tasks.Live("suspect"))
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2})
	s.Step(&record.Submit{ID: "next", Kind: record.Run})
	s.Effects()
	other := mustLoad(s.settled())
	s.Advance(record.Second)
	other.Advance(record.Second)
	if a, b := s.take(), other.take(); !slices.Equal(a, b) {
		t.Errorf("effects %q, after loading %q", a, b)
	}
}
