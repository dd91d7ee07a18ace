package replica

import (
	"context"
	"time"

	"farm/internal/worker"
	"farm/replica/internal/background"
	"farm/replica/internal/store"
	"farm/scheduler"
)

// A loop commits its rounds only from time to time, and such a commit is called a store. A store
// needs a majority of the nodes, and a node that stops cannot know whether the others stop too. So
// it asks all loops to store, and to commit each further round, until it has gone.
//
// A farm with a node of release 0.11 takes no such request. There, a node whose own worker has
// ended only stays a member until the workers of the other stopping nodes have stored too.

const (
	// peerSignalTime is the time within which the stops of several nodes count as one event.
	peerSignalTime = 500 * time.Millisecond
	storePoll      = 20 * time.Millisecond
	// answerTime is the time in which the answer to a report reaches its worker.
	answerTime = 200 * time.Millisecond
	// leaderTimeout is the time for which the requests can fail before the node assumes that the
	// majority has gone.
	leaderTimeout = 3 * time.Second
)

// holdLoops repeats the request for stores until the node has stopped. It calls release, perhaps
// several times, when the loops need this node no more.
func (n *Node) holdLoops(release func()) {
	defer release()
	answered := time.Now()
	for pause := time.Duration(0); background.Sleep(n.life.Ctx, pause); {
		awaited, err := n.askToStoreLoops()
		pause = storePoll
		switch {
		case err == nil && awaited == "": // no loop has anything left to store
			n.letWorkersHear()
			release()
			answered, pause = time.Now(), store.StoreRequestEvery
		case err == nil:
			answered = time.Now()
		case time.Since(answered) >= leaderTimeout:
			release()
		}
	}
}

// letWorkersHear delays the stop until the workers of loops know that their stores are accepted.
func (n *Node) letWorkersHear() {
	if len(n.store.StoresBefore(nil).Loops) > 0 { // nil stands for the stop of a node
		background.Sleep(n.life.Ctx, answerTime)
	}
}

// askToStoreLoops returns a loop that has yet to store, or "". A farm without loops gets no
// request.
func (n *Node) askToStoreLoops() (awaited string, err error) {
	if len(n.store.StoresBefore(nil).Loops) == 0 { // nil stands for the stop of a node
		return "", nil
	}
	return n.members.AskToStoreLoops(n.life.Ctx)
}

// awaitStoresOfPeers waits until other nodes have stored their working copies (the uncommitted
// changes of loops), but no longer than the node could have waited for its own worker. The stop has
// begun at the given time.
func (n *Node) awaitStoresOfPeers(ctx context.Context, began time.Time) {
	for ctx.Err() == nil && time.Since(began) < n.peerPatience() {
		background.Sleep(ctx, storePoll)
	}
}

// peerPatience returns the time for which the working copies of other nodes can delay the stop of
// this one.
func (n *Node) peerPatience() (patience time.Duration) {
	n.store.FSM.View(func(s *scheduler.State) {
		for _, w := range s.Workers() {
			if w.Node == "" || w.Node == n.store.ID || s.UnstoredWorkingCopies(w) == 0 {
				continue
			}
			patience = max(patience, peerSignalTime)
			if w.Drain { // that node is stopping too, or is being drained
				patience = worker.DefaultDrainTimeout
			}
		}
	})
	return patience
}
