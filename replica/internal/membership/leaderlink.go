package membership

import (
	"context"
	"sync"
	"time"

	"farm/replica/internal/background"
	"farm/replica/internal/peers"
)

// A follower that cannot call its leader serves no client and runs no task. The leader does not
// notice that, because its own connections to the follower may work. So each follower tries once a
// second, and its description says whether it is cut off.

const (
	// cutOffAfter is the time without a successful try after which a node is cut off. An election,
	// or the first contact after a restart, takes a few seconds at most.
	cutOffAfter = 10 * time.Second
	// leaderSignTime is the time for which a question of a leader proves that the farm has one.
	leaderSignTime = 3 * checkClocksEvery
)

// leaderLink is a node's memory of its tries to reach the leader.
type leaderLink struct {
	mu           sync.Mutex
	asked        time.Time // when a leader has last asked for the clock of this node
	failingSince time.Time // zero if the last try has succeeded, or if the farm had no leader
	tried        string    // ID of the leader at the last try; empty if the node knew none
}

// recordQuestion records that a leader has called this node.
func (l *leaderLink) recordQuestion() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked = time.Now()
}

// recordTry records the result of a try. A node that knows no leader has failed only if a leader
// has called it recently.
func (l *leaderLink) recordTry(leader string, reached bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tried = leader
	leaderless := leader == "" && time.Since(l.asked) > leaderSignTime
	if reached || leaderless {
		l.failingSince = time.Time{}
	} else if l.failingSince.IsZero() {
		l.failingSince = time.Now()
	}
}

// isCutOff reports whether the tries have failed for cutOffAfter. A new leader first gets a try.
func (l *leaderLink) isCutOff(leader string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return leader == l.tried && !l.failingSince.IsZero() && time.Since(l.failingSince) >= cutOffAfter
}

// watchLeader tries to reach the leader, on the connection that also carries forwarded calls, until
// ctx ends.
func (n *Members) watchLeader(ctx context.Context) {
	failing := background.NewReminder(n.log, "this node cannot reach its leader")
	for background.Sleep(ctx, contactEvery) {
		leader := peers.Leader(&n.store.Store)
		var err error
		if leader.ID != n.store.ID {
			_, err = n.peers.Info(ctx, leader)
		}
		n.leaderLink.recordTry(leader.ID, err == nil)
		if leader.ID != "" && n.leaderLink.isCutOff(leader.ID) { // keepContact explains an unknown leader
			failing.Say(err)
		}
	}
}
