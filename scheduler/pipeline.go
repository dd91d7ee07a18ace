package scheduler

import (
	"bytes"

	"farm/internal/work/source"
	"farm/scheduler/record"
)

// A stage is a job whose inputs need the results of earlier jobs. Its tasks have no fixed
// dependencies, because those jobs can divide and retry their batches. Instead, a task looks at the
// earlier jobs each time that it would be queued. It is then skipped, waits for one event, reuses a
// result, or goes on to a worker. [active.Pipelines.Look] has the rules.

// awaitsEarlier lets a queued task of a stage look at its earlier jobs. It returns false if the
// task can go on to a worker, as all other tasks can.
func (s *State) awaitsEarlier(t *record.Task) bool {
	j := s.pipelines.StageOf(t)
	if j == nil {
		return false
	}
	t.ForgetProducts()          // the results of the earlier jobs that an earlier look has found
	s.dependencies.Await(t, "") // drops the event for which it has waited
	s.touch(t)
	found := s.pipelines.Look(j, t)
	s.entry.Spent[record.Informing] += found.Cost
	if j.WantsDigest() { // the job needs a hash of the earlier jobs
		s.folding[j.ID] = true // foldMore computes it in the next log entries
	}
	switch {
	case found.Skip != "":
		s.fail(t, source.Skipped, found.Skip)
		return true
	case found.Awaits != "":
		s.dependencies.Await(t, found.Awaits)
		s.startWaiting(t)
		return true
	}
	t.TakeProducts(&found)
	if t.Options.Fingerprint == nil { // the task cannot reuse a result
		return false
	}
	earlier := s.reusableFor(&record.Submit{Job: t.Job, Options: t.Options})
	if earlier == nil {
		s.jobs.ApplyFingerprint(t, s.Level)
		return false
	}
	// The task succeeds with the result of the earlier one.
	s.blobs.KeepOutputFiles(t, earlier.OutputFiles(), !t.Options.Fingerprint.KeepsFiles, s.Clock)
	s.jobs.PassResult(earlier, t, s.Level)
	s.finish(t, record.Succeeded, bytes.Clone(earlier.Outcome))
	return true
}
