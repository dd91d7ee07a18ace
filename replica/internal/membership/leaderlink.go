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
	// leaderCallWindow is the time for which a call from a leader proves that the farm has one.
	leaderCallWindow = 3 * checkClocksEvery
)

// leaderLink is a node's memory of its tries to reach the leader.
type leaderLink struct {
	mu           sync.Mutex
	calledAt     time.Time // when a leader has last asked for the clock of this node
	failingSince time.Time // zero if the last try has succeeded, or if the farm had no leader
	triedLeader  string    // ID of the leader at the last try; empty if the node knew none
}

// recordLeaderCall records that a leader has called this node.
func (l *leaderLink) recordLeaderCall() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calledAt = time.Now()
}

// recordTry records the result of a try. A node that knows no leader has failed only if a leader
// has called it recently.
func (l *leaderLink) recordTry(leader string, reached bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.triedLeader = leader
	leaderless := leader == "" && time.Since(l.calledAt) > leaderCallWindow
	if reached || leaderless {
		l.failingSince = time.Time{}
	} else if l.failingSince.IsZero() {
		l.failingSince = time.Now()
	}
}

// isCutOff reports whether the tries have failed for cutOffAfter. It reports false for a new
// leader, which the node has not tried yet.
func (l *leaderLink) isCutOff(leader string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return leader == l.triedLeader && !l.failingSince.IsZero() && time.Since(l.failingSince) >= cutOffAfter
}

// watchLeader tries to reach the leader, on the connection that also carries forwarded calls, until
// ctx ends.
func (m *Members) watchLeader(ctx context.Context) {
	failing := background.NewReminder(m.log, "this node cannot reach its leader")
	for background.Sleep(ctx, contactEvery) {
		leader := peers.Leader(&m.store.Store)
		var err error
		if leader.ID != m.store.ID {
			_, err = m.peers.Info(ctx, leader)
		}
		m.leaderLink.recordTry(leader.ID, err == nil)
		if leader.ID != "" && m.leaderLink.isCutOff(leader.ID) { // keepContact explains an unknown leader
			failing.LogIfDue(err)
		}
	}
}
