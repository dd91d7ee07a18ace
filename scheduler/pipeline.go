package scheduler

import (
	"bytes"

	"farm/internal/work/source"
	"farm/scheduler/record"
)

// A pipeline is a chain of jobs. A stage is a job whose inputs need the results of earlier jobs.
// Its tasks have no fixed dependencies, because those jobs can divide and retry their batches.
// Instead, a task looks at the earlier jobs each time that it would be queued. It is then skipped,
// waits for one event, reuses a result, or goes on to a worker. [active.Pipelines.Look] has the
// rules.

// awaitsEarlier lets a queued task of a stage look at its earlier jobs. It returns true if the task
// now waits for these jobs, or has ended because of them. It returns false if the task can go on to
// a worker, as every task outside a stage can.
func (s *State) awaitsEarlier(task *record.Task) bool {
	job := s.pipelines.StageOf(task)
	if job == nil {
		return false
	}
	// Drop what the last look has found, and the event for which the task has waited.
	task.ForgetProducts()
	s.dependencies.Await(task, "")
	s.touch(task)
	lookup := s.pipelines.Look(job, task)
	s.entryWork.Spent[record.Informing] += lookup.Cost
	if job.WantsDigest() { // the job needs a hash of the earlier jobs
		s.jobsToContinue[job.ID] = true // continueJobs computes it in the next log entries
	}
	switch {
	case lookup.Skip != "":
		s.fail(task, source.Skipped, lookup.Skip)
		return true
	case lookup.Refusal != "":
		s.fail(task, source.Dependency, lookup.Refusal)
		return true
	case lookup.Awaits != "":
		s.dependencies.Await(task, lookup.Awaits)
		s.startWaiting(task)
		return true
	}
	// The earlier jobs have the products that the task needs: its input results and files. With
	// them its fingerprint is complete, so a finished task may have done the same work.
	task.TakeProducts(&lookup)
	if task.Options.Fingerprint == nil { // the task cannot reuse a result
		return false
	}
	earlier := s.reusableFor(&record.Submit{Job: task.Job, Options: task.Options})
	if earlier == nil {
		s.retention.ApplyFingerprint(task, s.Level)
		return false
	}
	// The task succeeds with the result of the earlier one.
	byDefault := !task.Options.Fingerprint.KeepsFiles // its client has not asked for the files
	s.blobs.KeepOutputFiles(task, earlier.OutputFiles(), byDefault, s.Clock)
	s.blobs.HoldPassed(task, earlier.Passed(), byDefault)
	s.jobs.ReuseResult(earlier, task, s.Level)
	s.finish(task, record.Succeeded, bytes.Clone(earlier.Outcome))
	return true
}
