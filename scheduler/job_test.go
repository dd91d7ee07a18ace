package scheduler

import (
	"fmt"
)

func checkJobs(s *State) error {
	for id, j := range s.jobs {
		live, folds := uint64(0), uint64(0)
		for _, t := range s.tasks {
			if t.Job == id && t.FoldOf == "" {
				live++
			} else if t.Job == id {
				folds++
			}
		}
		if j.Succeeded+j.Failed+live != j.Total || j.Folded+j.FoldFailed+j.Waiting+folds != j.Folds {
			return fmt.Errorf("job %s: %d and %d live, counted as %+v", id, live, folds, *j)
		}
		if j.CancelledTasks > j.Failed || j.CancelledFolds > j.FoldFailed {
			return fmt.Errorf("job %s counts too many cancelled tasks: %+v", id, *j)
		}
		if j.Sealed && live+folds == 0 && !j.Resuming && j.Begin != BeginLive && !j.dropsResults(s.Level) { // a later entry ends such a job
			return fmt.Errorf("job %s is over and open", id)
		}
		if err := checkFailures(s, j); err != nil {
			return err
		}
	}
	for _, j := range s.Jobs("", 1000) {
		if err := checkFailures(s, j); err != nil {
			return err
		}
	}
	return nil
}

// checkFailures checks that the records of unfinished tasks contain each failed task of a job
// once.
func checkFailures(s *State, j *Job) error {
	var failed, folds, doubtful uint64
	for _, u := range s.Unfinished(j.ID, 0, 1000) {
		t := s.UnfinishedTask(u)
		if t == nil { // the task expired
			return nil
		}
		// Below spanlessFailures, a cancellation notes a failed batch without a span as replaced. The state
		// does not keep the level of the cancellation, so after a retry such a record can be true or false.
		mayBeMisnoted := t.FoldOf == "" && t.span().Count == 0 && s.OnlyUnfolded(t)
		switch {
		case !t.State.Final() || t.State == Succeeded && !u.Owed:
			return fmt.Errorf("job %s: %+v is noted as failed, and is %v", j.ID, u, t.State)
		case t.State == Succeeded:
		case mayBeMisnoted && j.Round == 0:
			failed++
		case mayBeMisnoted:
			doubtful++
		case s.OnlyUnfolded(t): // others have replaced it, and a cancellation has left its results unfolded
		case t.FoldOf != "":
			folds++
		default:
			failed++
		}
	}
	tooMany := failed > j.Failed || folds > j.FoldFailed
	tooFew := failed+doubtful < j.Failed || folds < j.FoldFailed
	if j.counted() && (tooMany || j.Spawned == 0 && tooFew) { // tasks that failed before the job counted its inputs have no record
		return fmt.Errorf("job %s: %d tasks and %d folds are noted as failed, counted %d and %d", j.ID, failed, folds, j.Failed, j.FoldFailed)
	}
	if j.counted() && j.Round == 0 && j.Done > j.Inputs { // in these tests, tasks of a retry can have more inputs than the replaced task
		return fmt.Errorf("job %s: %d of %d inputs done", j.ID, j.Done, j.Inputs)
	}
	return nil
}
