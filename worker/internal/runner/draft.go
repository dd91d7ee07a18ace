package runner

import "farm/internal/run/agent/attempts"

// draftLostError is the reason why the draft of a namespace cannot continue. Neither the task nor
// the worker is to blame, so ReportError ends the attempt as DRAFT_LOST.
type draftLostError string

func (e draftLostError) Error() string { return string(e) }

// DraftLost returns the error for an attempt in a stretch whose loop must repeat its rounds.
func DraftLost(cause string) error { return draftLostError(cause) }

// Causes of a loss that all executors share.
const (
	KeeperEnded    = "the process with the rounds since the last store has ended"
	KeeperKilled   = "the process of the task was killed"
	KeeperOutgrown = "the rounds since the last store have outgrown the memory of their process"
	KeeperEvicted  = "the worker has needed the memory of the process with the rounds since the last store"
	KeeperFailed   = "the variables cannot be stored: "
)

// Encoded is like Unstart, after the keeper of the attempt's draft has encoded its changes in place
// of running the attempt. It also accepts an attempt that was discarded meanwhile.
func (r *Attempt) Encoded(keeper attempts.Process, changes attempts.ItemDelta) {
	r.base.Budget.Release(r.Reserved) // the cache of namespaces counts the items from now on
	r.Reserved = 0
	if r.State != attempts.Running {
		r.End(attempts.Report{})
		return
	}
	r.leave()
	r.base.Agent.Encoded(r.Attempt, keeper, changes)
}
