package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// orderedJob creates an ordered job. Each task has count inputs, and its ID contains the first
// one.
func (s *scene) orderedJob(tasks int, count uint64) (ids []string) {
	s.do(&record.RaiseLevel{Level: since.OrderedFolds})
	s.do(&record.OpenJob{ID: "j", Fold: "f", Ordered: true})
	for i := range tasks {
		first := uint64(i) * count
		ids = append(ids, fmt.Sprint("t", first))
		s.do(&record.Submit{ID: ids[i], Job: "j", Kind: record.Run, Inputs: count, Options: &record.TaskOptions{Span: record.Span{First: first, Count: count}}})
	}
	s.do(&record.SealJob{ID: "j", Total: uint64(tasks)})
	return ids
}

// runFolds completes all fold tasks, and returns the IDs of the tasks whose results they
// folded.
func (s *scene) runFolds() (order []string) {
	s.t.Helper()
	for n := s.state.namespaces.Get("f"); n != nil && len(n.Tasks) > 0; {
		t := n.Tasks[0]
		s.end(t.ID, record.Success)
		order = append(order, t.FoldOf)
	}
	return order
}

// Tasks finish in a random order, some without results, and the folds still follow the order of
// inputs.
func TestFoldsFollowTheInputs(t *testing.T) {
	for seed := range seeds.Range(3, 20) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		s := newScene(t, record.MaxSlots)
		ids := s.orderedJob(300, 2)
		var want, got []string
		failed := map[string]bool{}
		for _, id := range ids {
			failed[id] = rnd.IntN(10) == 0
			if !failed[id] {
				want = append(want, id)
			}
		}
		for i, at := range rnd.Perm(len(ids)) {
			s.end(ids[at], map[bool]record.Status{false: record.Success, true: record.Permanent}[failed[ids[at]]])
			if i%7 == 0 {
				got = append(got, s.runFolds()...)
			}
			if i%50 == 0 {
				s.reload()
			}
		}
		got = append(got, s.runFolds()...)
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: folded in the order %v", seed, got)
		}
		if j := s.state.Job("j"); j.Finished == 0 || j.Folded != uint64(len(want)) || j.Waiting != 0 {
			t.Fatalf("seed %d: %+v", seed, j)
		}
		if err := checkOrdered(s.state); err != nil {
			t.Fatal(err)
		}
	}
}

// Many results wait for one input. They are then folded a few at a time, also on a replica that
// loads its state in between.
func TestManyFoldsWaitForOne(t *testing.T) {
	s := newScene(t, record.MaxSlots)
	ids := s.orderedJob(2000, 1)
	for i, id := range ids[1:] { // most tasks fail, so that foldNext must skip more than one log entry allows
		s.end(id, map[bool]record.Status{false: record.Success, true: record.Permanent}[i < 1500])
	}
	if folds := s.runFolds(); len(folds) > 0 {
		t.Fatalf("folded before its turn: %v", folds)
	}
	s.end(ids[0], record.Success)
	var got []string
	for entries := 0; s.state.Job("j").Finished == 0; entries++ {
		n := s.state.namespaces.Get("f")
		isTooFarAhead := n != nil && len(n.Tasks) > MaxFoldsAhead
		if isTooFarAhead || entries > 2000 {
			t.Fatalf("after %d entries: %+v", entries, n)
		}
		s.reload()
		got = append(got, s.runFolds()...)
		if at := s.state.NextDeadline(); len(s.state.jobsToContinue) > 0 && at > s.state.Clock {
			t.Fatalf("nobody goes on before %d", at)
		}
		s.wait(1)
	}
	if want := append(ids[:1:1], ids[1501:]...); !slices.Equal(got, want) {
		t.Errorf("folded in the order %v", got)
	}
}

// Results of retried tasks are folded after all others.
func TestRetriedInputsAreFoldedLast(t *testing.T) {
	s := newScene(t, record.MaxSlots)
	ids := s.orderedJob(4, 1)
	s.end(ids[1], record.Permanent)
	s.end(ids[3], record.Success)
	s.do(&record.Replace{Job: "j", Round: 1, Task: ids[1], Items: []record.Replacement{{ID: ids[1] + "/r1"}}, Last: true})
	s.end(ids[1]+"/r1", record.Success)
	s.end(ids[2], record.Success)
	s.reload()
	s.end(ids[0], record.Success)
	if got, want := s.runFolds(), []string{ids[0], ids[2], ids[3], ids[1] + "/r1"}; !slices.Equal(got, want) {
		t.Errorf("folded in the order %v, not %v", got, want)
	}
	if j := s.state.Job("j"); j.Finished == 0 || j.Failed != 0 {
		t.Errorf("%+v", j)
	}
}

// A retry of a cancelled job folds the results that were waiting.
func TestCancelledJobOwesWhatWaited(t *testing.T) {
	s := newScene(t, record.MaxSlots)
	ids := s.orderedJob(4, 1)
	s.end(ids[2], record.Success)
	s.end(ids[1], record.Success)
	s.do(&record.CancelJob{ID: "j"})
	s.end(ids[0], record.Stopped)
	s.end(ids[3], record.Stopped)
	if err := checkOrdered(s.state); err != nil || s.state.Job("j").Finished == 0 {
		t.Fatalf("%v, %+v", err, s.state.Job("j"))
	}
	s.reload()
	for _, u := range s.state.Unfinished("j", 0, 10) {
		c := &record.Replace{Job: "j", Round: 1, Task: u.Task, Last: true}
		if !u.Owed {
			c.Items = []record.Replacement{{ID: u.Task + "/r1"}}
		}
		s.do(c)
	}
	s.end(ids[3]+"/r1", record.Success)
	s.end(ids[0]+"/r1", record.Success)
	got := s.runFolds()
	slices.Sort(got)
	if want := []string{ids[0] + "/r1", ids[1], ids[2], ids[3] + "/r1"}; !slices.Equal(got, want) {
		t.Errorf("folded %v, not %v", got, want)
	}
}

// A result that waits to be folded does not expire.
func TestWaitingResultsDoNotExpire(t *testing.T) {
	s := newScene(t, record.MaxSlots)
	ids := s.orderedJob(3, 1)
	s.end(ids[2], record.Success)
	s.refused(&record.RemoveTask{ID: ids[2]}, record.Conflict, "")
	for range 3 {
		s.wait(record.Retention / 2)
		s.submit(fmt.Sprint("next", s.now), "", record.Timing{}) // retention is checked when a task ends
		s.end(fmt.Sprint("next", s.now), record.Success)
		s.reload()
	}
	s.end(ids[1], record.Success)
	s.end(ids[0], record.Success)
	if got := s.runFolds(); !slices.Equal(got, ids) {
		t.Errorf("folded %v", got)
	}
	s.wait(2 * retention.NeededExtension)
	if s.state.Task(ids[2]) != nil {
		t.Error("a result that was folded long ago is still kept")
	}
	if err := checkRetained(s.state); err != nil {
		t.Error(err)
	}
}

// checkOrdered compares the waiting results of ordered jobs with their records.
func checkOrdered(s *State) (err error) {
	return s.jobs.CheckWaitingResults(s.tasks)
}
