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

// Causes of a loss that all executors share. A stateful process has changes of a working copy that
// it has not encoded yet. The caller appends the error to StatefulProcessFailed.
const (
	StatefulProcessEnded    = "the process with the rounds since the last store has ended"
	StatefulProcessOutgrown = "the rounds since the last store have outgrown the memory of their process"
	StatefulProcessFailed   = "the variables cannot be stored: "
)

// KilledInLoop returns the error for an attempt whose process was killed, or nil if the task must
// fail with f. A loop with store intervals survives kills in its ordinary rounds too. But the task
// can cause them, for example by exhausting the machine, so they are doubtful faults and have a
// limit.
func (a *Attempt) KilledInLoop(f *outcome.Failure) error {
	switch {
	case a.InStoreInterval():
		return WorkingCopyLost("the process of the task was killed")
	case a.Assign.Step.GetMayRepeat(): // an ordinary round of a loop with store intervals
		return classifiedError{error: TaskError{f}, class: doubtful}
	}
	return nil
}

// Encoded gives the agent the changes that the stateful process of the attempt's working copy has
// encoded in place of running the attempt. The attempt then waits for a slot again, as after
// Unstart. An attempt that was discarded meanwhile just ends.
func (a *Attempt) Encoded(process attempts.Process, changes attempts.ItemDelta) {
	a.base.Budget.Release(a.Reserved) // the cache of namespaces counts the items from now on
	a.Reserved = 0
	if a.State != attempts.Running {
		a.End(attempts.Report{})
		return
	}
	a.unregister()
	a.base.Agent.Encoded(a.Attempt, process, changes)
}
