package replica

import (
	"time"

	"farm/replica/internal/background"
	"farm/replica/internal/store"
)

// A loop commits its rounds only from time to time, and such a commit is called a store. A store
// needs a majority of the nodes, and a node that stops cannot know whether the others stop too. So
// the node asks all loops to store, and to commit each further round, until it has gone
// (requestStores).

const (
	storePollInterval = 20 * time.Millisecond
	// answerTime is the time in which the answer to a report reaches its worker.
	answerTime = 200 * time.Millisecond
	// leaderTimeout is the time for which the requests can fail before the node assumes that the
	// majority has gone.
	leaderTimeout = 3 * time.Second
)

// requestStores repeats the request for stores until the node has stopped. It calls endWait,
// perhaps several times, when the stop can go on: the loops have stored, or no leader answers.
func (n *Node) requestStores(endWait func()) {
	defer endWait()
	lastAnswer := time.Now()
	var pause time.Duration
	for background.Sleep(n.group.Ctx, pause) {
		awaitedLoop, err := n.askToStoreLoops()
		pause = storePollInterval
		switch {
		case err != nil:
			if time.Since(lastAnswer) >= leaderTimeout {
				endWait()
			}
		case awaitedLoop != "":
			lastAnswer = time.Now()
		default: // no loop has anything left to store
			n.awaitAnswersToWorkers()
			endWait()
			lastAnswer = time.Now()
			pause = store.StoreRequestEvery // often enough to keep the request in force
		}
	}
}

// askToStoreLoops sends one request to the leader, and returns the ID of a loop that has yet to
// store, or "".
func (n *Node) askToStoreLoops() (awaitedLoop string, err error) {
	if !n.hasLoopsToStore() {
		return "", nil
	}
	return n.members.AskToStoreLoops(n.group.Ctx)
}

// awaitAnswersToWorkers delays the stop until the workers of loops know that their stores are
// accepted.
func (n *Node) awaitAnswersToWorkers() {
	if n.hasLoopsToStore() {
		background.Sleep(n.group.Ctx, answerTime)
	}
}

// hasLoopsToStore reports whether the farm has loops that must store before a node stops.
func (n *Node) hasLoopsToStore() bool {
	return len(n.store.StoresBefore(nil).Loops) > 0 // the nil command stands for the stop of a node
}
