package scheduler

import (
	"fmt"

	"farm/scheduler/record"
)

func checkJobs(s *State) error { return checkJobsAfter(s, nil) }

// checkJobs also knows which jobs the traffic has cancelled by the rule of a released level.
func (g *traffic) checkJobs(s *State) error { return checkJobsAfter(s, g.oldCancels) }

// checkJobsAfter checks the jobs of a state. oldCancels has those that were cancelled below
// SpanlessFailures.
func checkJobsAfter(s *State, oldCancels map[string]bool) error {
	for _, j := range s.OpenJobs() {
		id := j.ID
		live, folds := uint64(0), uint64(0)
		for _, t := range liveTasks(s) {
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
		if j.Sealed && live+folds == 0 && !j.Resuming && j.Begin != record.BeginLive && !j.DropsResults(s.Level) { // a later entry ends such a job
			return fmt.Errorf("job %s is over and open", id)
		}
		if err := checkFailures(s, j, oldCancels[j.ID]); err != nil {
			return err
		}
	}
	for _, j := range s.Jobs("", 1000) {
		if err := checkFailures(s, j, oldCancels[j.ID]); err != nil {
			return err
		}
	}
	return nil
}

// checkFailures checks that the records of unfinished tasks contain each failed task of a job once.
// An old cancellation of an ordered job can note a batch without a span wrongly, which no retry
// corrects.
func checkFailures(s *State, j *record.Job, hadOldCancel bool) error {
	failed, folds := uint64(0), uint64(0)
	for _, u := range s.Unfinished(j.ID, 0, 1000) {
		t := s.UnfinishedTask(u)
		if t == nil { // the task expired
			return nil
		}
		switch {
		case !t.State.Final() || (t.State == record.Succeeded && !u.Owed):
			return fmt.Errorf("job %s: %+v is noted as failed, and is %v", j.ID, u, t.State)
		case t.State == record.Succeeded:
		case s.OnlyUnfolded(t): // others have replaced it, and a cancellation has left its results unfolded
		case t.FoldOf != "":
			folds++
		default:
			failed++
		}
	}
	if j.Ordered && hadOldCancel {
		failed = j.Failed
	}
	tooMany := failed > j.Failed || folds > j.FoldFailed
	tooFew := failed < j.Failed || folds < j.FoldFailed
	hasAllRecords := j.Spawned == 0 // tasks that failed before the job counted its inputs have none
	if j.Counted() && (tooMany || (hasAllRecords && tooFew)) {
		return fmt.Errorf("job %s: %d tasks and %d folds are noted as failed, counted %d and %d", j.ID, failed, folds, j.Failed, j.FoldFailed)
	}
	if j.Counted() && j.Round == 0 && j.Done > j.Inputs { // in these tests, tasks of a retry can have more inputs than the replaced task
		return fmt.Errorf("job %s: %d of %d inputs done", j.ID, j.Done, j.Inputs)
	}
	return nil
}
