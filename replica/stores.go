package replica

import (
	"context"
	"time"

	"farm/replica/internal/background"
	"farm/scheduler"
	"farm/worker"
)

// When all nodes stop together, the loops on their workers need a majority for their last store. So a
// node whose own worker has ended stays a member until the other stopping nodes have stored too.

const (
	// peerSignalTime is the time within which the stops of several nodes count as one event.
	peerSignalTime = 500 * time.Millisecond
	storePoll      = 20 * time.Millisecond
)

// awaitStoresOfPeers waits for those stores, but no longer than the node could have waited for its own
// worker. The stop has begun at the given time.
func (n *Node) awaitStoresOfPeers(ctx context.Context, began time.Time) {
	for ctx.Err() == nil && time.Since(began) < n.peerPatience() {
		background.Sleep(ctx, storePoll)
	}
}

// peerPatience returns the time for which the drafts of other nodes can delay the stop of this one.
func (n *Node) peerPatience() (patience time.Duration) {
	n.store.FSM.View(func(s *scheduler.State) {
		for _, w := range s.Workers() {
			if w.Node == "" || w.Node == n.store.ID || s.UnstoredDrafts(w) == 0 {
				continue
			}
			patience = max(patience, peerSignalTime)
			if w.Drain {
				patience = worker.DefaultDrainTimeout
			}
		}
	})
	return patience
}
