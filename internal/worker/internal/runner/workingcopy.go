package runner

import (
	"farm/internal/agent/attempts"
	"farm/internal/worker/internal/outcome"
)

// workingCopyLostError is the reason why the working copy of a namespace cannot continue. Neither
// the task nor the worker is to blame, so ReportError ends the attempt as DRAFT_LOST.
type workingCopyLostError string

func (e workingCopyLostError) Error() string { return string(e) }

// WorkingCopyLost returns the error for an attempt in a store interval whose loop must repeat its
// rounds.
func WorkingCopyLost(cause string) error { return workingCopyLostError(cause) }

// Causes of a loss that all executors share.
const (
	StatefulProcessEnded    = "the process with the rounds since the last store has ended"
	StatefulProcessOutgrown = "the rounds since the last store have outgrown the memory of their process"
	StatefulProcessFailed   = "the variables cannot be stored: "
)

// KilledInLoop returns the error for an attempt whose process was killed, or nil if the task must
// fail with f. A loop with store intervals survives kills in its ordinary rounds too. But the task
// can cause them, for example by exhausting the machine, so they are doubtful faults and have a
// limit.
func (r *Attempt) KilledInLoop(f *outcome.Failure) error {
	switch {
	case r.InStoreInterval():
		return WorkingCopyLost("the process of the task was killed")
	case r.Assign.Step.GetMayRepeat():
		return courseError{TaskError{f}, doubtful}
	}
	return nil
}

// Encoded is like Unstart, after the process of the attempt's working copy has encoded its changes
// in place of running the attempt. It also accepts an attempt that was discarded meanwhile.
func (r *Attempt) Encoded(process attempts.Process, changes attempts.ItemDelta) {
	r.base.Budget.Release(r.Reserved) // the cache of namespaces counts the items from now on
	r.Reserved = 0
	if r.State != attempts.Running {
		r.End(attempts.Report{})
		return
	}
	r.leave()
	r.base.Agent.Encoded(r.Attempt, process, changes)
}
