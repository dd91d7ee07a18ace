package worker

import "time"

// EndBy sets the time at which a draining worker returns its running attempts, even if
// Limits.DrainTimeout is not over. The worker starts no task whose stated duration reaches beyond
// that time. It drains only when the context of Run ends, and needs up to four more seconds to tell
// the leader.
//
// Call EndBy before Run, so that the farm knows the time and gives longer tasks to other workers. A
// later call can shorten the draining. It is safe for concurrent use.
func (w *Worker) EndBy(t time.Time) { w.agent.EndBy(t) }

// MoveEnd adds d to the time of EndBy, and tells the farm. If the worker is draining, its running
// attempts gain or lose that time too. It is safe for concurrent use.
func (w *Worker) MoveEnd(d time.Duration) { w.agent.MoveEnd(d) }
