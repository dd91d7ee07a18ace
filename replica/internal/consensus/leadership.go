package consensus

import (
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"farm/replica/internal/logtypes"
)

// A node that has won an election is not ready to lead at once, because its state machine can lack
// entries of earlier leaders. So it first proposes a barrier: an entry without commands, which raft
// answers when all earlier entries are applied. Only then does the node report that it leads.

// barrierRetry is the wait before another barrier if Config.Prepare has failed, or if raft has
// refused the barrier although this node still leads. raft does that during a leadership transfer
// that then fails.
const barrierRetry = 50 * time.Millisecond

// readiness describes a leader whose barrier has succeeded. It is zero if this node does not lead
// or is not ready.
type readiness struct {
	term  uint64
	index uint64 // of the barrier entry; all earlier entries are applied
}

// barrierResult is the result of a barrier entry.
type barrierResult struct {
	readiness
	err error
}

// watchLeadership follows changes of leadership in raft. It proposes a barrier entry in each term
// that this node wins, and announces the leadership when that entry has been applied and
// Config.Prepare has succeeded.
func (r *Raft) watchLeadership() {
	var barrierDone chan barrierResult // result of the newest barrier
	var retry <-chan time.Time
	for {
		select {
		case leads := <-r.raft.LeaderCh():
			// raft keeps only the newest event. So any event means that the previous leadership is
			// over.
			r.leadershipLost()
			barrierDone, retry = nil, nil
			if leads {
				barrierDone = r.proposeBarrier()
			}
		case result := <-barrierDone:
			barrierDone = nil
			if term, ok := r.leaderTerm(); !ok || term != result.term {
				continue // the leadership is over, and LeaderCh will report it
			}
			if result.err != nil {
				retry = time.After(barrierRetry)
				continue
			}
			r.ready.Store(&result.readiness)
			r.reads.recheck()
			r.announce(logtypes.LeadershipChange{Leader: true, Term: result.term})
		case <-retry:
			retry = nil
			barrierDone = r.proposeBarrier()
		case <-r.stopping:
			r.leadershipLost()
			return
		}
	}
}

// leadershipLost clears the readiness, and announces the end of the leadership if its beginning was
// announced.
func (r *Raft) leadershipLost() {
	previous := r.ready.Swap(&readiness{})
	r.reads.recheck() // also if the node was not ready: a read round may wait for the barrier
	if previous.term != 0 {
		r.announce(logtypes.LeadershipChange{Leader: false, Term: previous.term})
	}
}

// announce sends a change to the channel of Leadership, in place of a change that has not been read
// yet. Only watchLeadership calls it, so the send never blocks.
func (r *Raft) announce(change logtypes.LeadershipChange) {
	select {
	case <-r.leadershipChanges:
	default:
	}
	r.leadershipChanges <- change
}

// proposeBarrier proposes a barrier entry, and then runs Config.Prepare, both in the background. It
// returns the channel for the result, or nil if this node does not lead or stops.
//
// The result has the term from before the proposal. If the node still leads in that term when the
// result comes, the entry belongs to that term.
func (r *Raft) proposeBarrier() chan barrierResult {
	term, ok := r.leaderTerm()
	if !ok {
		return nil
	}
	done := make(chan barrierResult, 1)
	err := r.goAwaitFuture(func() {
		future := r.raft.Barrier(noTimeout)
		err := future.Error()
		if err == nil && r.config.Prepare != nil {
			err = r.config.Prepare(r)
		}
		result := barrierResult{readiness: readiness{term: term}, err: err}
		// The future of a barrier has an index, although its declared type does not.
		if indexed, ok := future.(raft.IndexFuture); ok {
			result.index = indexed.Index()
		}
		done <- result
	})
	if err != nil {
		return nil
	}
	return done
}

// leaderTerm returns the term in which raft leads, and whether it leads. The node need not be
// ready. raft cannot return the role and the term at once. But a term never decreases, so if two
// reads of the term are equal, the role that was read between them belongs to that term.
func (r *Raft) leaderTerm() (term uint64, ok bool) {
	for {
		term = r.raft.CurrentTerm()
		if r.raft.State() != raft.Leader {
			return 0, false
		}
		if r.raft.CurrentTerm() == term {
			return term, true
		}
	}
}

// Leader returns the leader that this node knows, its address in the configuration, and this
// node's term. The ID is empty if the leader is unknown.
func (r *Raft) Leader() (id, address string, term uint64) {
	leaderAddress, leaderID := r.raft.LeaderWithID()
	return string(leaderID), string(leaderAddress), r.raft.CurrentTerm()
}

// IsLeader reports whether this node leads and has applied an entry of its term, and returns that
// term. Another node can have become the leader meanwhile; only ReadBarrier excludes that.
func (r *Raft) IsLeader() (term uint64, ok bool) {
	term, ok = r.leaderTerm()
	if !ok || r.ready.Load().term != term {
		return 0, false
	}
	return term, true
}

// Leadership returns the channel that reports changes of this node's leadership. It contains only
// the newest change. So if Leader is true for term 5 and then for term 9, the node lost its
// leadership of term 5 in between. Shutdown also reports the end of leadership. The channel is
// never closed. All calls return the same channel, so only one goroutine should read it.
func (r *Raft) Leadership() <-chan logtypes.LeadershipChange { return r.leadershipChanges }

// LeaderChanged returns a channel that receives a value when this node learns of another leader, or
// that there is none. The channel holds one value. Call Leader to get the new leader. Only one
// goroutine should read the channel.
func (r *Raft) LeaderChanged() <-chan struct{} { return r.leaderChanged }

// observeLeaders makes raft signal the channel of LeaderChanged. The observer's filter does that
// and drops each observation, so the observer needs no channel and no goroutine.
func (r *Raft) observeLeaders() {
	filter := func(o *raft.Observation) (keep bool) {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			select {
			case r.leaderChanged <- struct{}{}:
			default:
			}
		}
		return false
	}
	const blocking = false
	r.raft.RegisterObserver(raft.NewObserver(nil, blocking, filter))
}

// Role returns the role of this node in its current term: "follower", "candidate", "leader" or
// "shutdown". Another node can be the leader of a newer term.
func (r *Raft) Role() string { return strings.ToLower(r.raft.State().String()) }

// LastContact returns the time at which this node last heard from a leader. For the leader itself,
// it is the current time.
func (r *Raft) LastContact() time.Time {
	if _, ok := r.leaderTerm(); ok {
		return time.Now()
	}
	return r.raft.LastContact()
}
