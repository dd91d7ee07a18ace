package consensus

import (
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"farm/replica/internal/logtypes"
)

// barrierRetry is the wait before another barrier, if Config.Prepare has failed, or if raft refused
// one although this node still leads. That happens during a leadership transfer that fails.
const barrierRetry = 50 * time.Millisecond

// readiness describes a leader that has applied an entry of its own term. All entries up to index
// were applied by then. It is zero if this node does not lead or is not ready.
type readiness struct{ term, index uint64 }

// barrier is the result of a barrier entry.
type barrier struct {
	readiness
	err error
}

// watch follows changes of leadership in raft. It proposes a barrier entry in each term that this
// node wins, and announces the leadership when that entry has been applied and Config.Prepare has
// succeeded.
func (r *Raft) watch() {
	var answer chan barrier // result of the newest barrier
	var retry <-chan time.Time
	for {
		select {
		case leads := <-r.raft.LeaderCh():
			// raft keeps only the newest event. So any event means that the previous leadership is
			// over.
			r.leadershipLost()
			answer, retry = nil, nil
			if leads {
				answer = r.barrier()
			}
		case b := <-answer:
			answer = nil
			if term, ok := r.leads(); !ok || term != b.term {
				continue // the leadership is over, and LeaderCh will report it
			}
			if b.err != nil {
				retry = time.After(barrierRetry)
				continue
			}
			r.ready.Store(&b.readiness)
			r.reads.recheck()
			r.announce(logtypes.LeadershipChange{Leader: true, Term: b.term})
		case <-retry:
			retry = nil
			answer = r.barrier()
		case <-r.stopping:
			r.leadershipLost()
			return
		}
	}
}

func (r *Raft) leadershipLost() {
	was := r.ready.Swap(&readiness{})
	r.reads.recheck() // also if the node was not ready: a read round may wait for the barrier
	if was.term != 0 {
		r.announce(logtypes.LeadershipChange{Leader: false, Term: was.term})
	}
}

// announce replaces a change that has not been read yet. Only watch calls it.
func (r *Raft) announce(c logtypes.LeadershipChange) {
	select {
	case <-r.changes:
	default:
	}
	r.changes <- c
}

// barrier proposes a barrier entry, which is answered when all entries before it are applied. It
// remembers the current term. If the node still leads in that term when the answer comes, the
// entry belongs to that term.
func (r *Raft) barrier() chan barrier {
	term, ok := r.leads()
	if !ok {
		return nil
	}
	answer := make(chan barrier, 1)
	err := r.startWait(func() {
		f := r.raft.Barrier(0)
		err := f.Error()
		if err == nil && r.config.Prepare != nil {
			err = r.config.Prepare(r)
		}
		b := barrier{readiness{term: term}, err}
		if f, ok := f.(raft.IndexFuture); ok {
			b.index = f.Index() // the future of a barrier has an index, although its interface does not
		}
		answer <- b
	})
	if err != nil {
		return nil
	}
	return answer
}

// leads returns the term in which this node leads, and whether it leads. A term never decreases.
// So if two reads of the term are equal, the state that was read between them belongs to that
// term.
func (r *Raft) leads() (term uint64, ok bool) {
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
	a, i := r.raft.LeaderWithID()
	return string(i), string(a), r.raft.CurrentTerm()
}

// IsLeader reports whether this node leads and has applied an entry of its term, and returns that
// term. Another node can have become the leader meanwhile; only ReadBarrier excludes that.
func (r *Raft) IsLeader() (term uint64, ok bool) {
	term, ok = r.leads()
	if !ok || r.ready.Load().term != term {
		return 0, false
	}
	return term, true
}

// Leadership returns the channel that reports changes of this node's leadership. It contains only
// the newest change. So if Leader is true for term 5 and then for term 9, the node lost its
// leadership of term 5 in between. Shutdown also reports the end of leadership. The channel is
// never closed. All calls return the same channel, so only one goroutine should read it.
func (r *Raft) Leadership() <-chan logtypes.LeadershipChange { return r.changes }

// LeaderChanged returns a channel that receives a value when this node learns of another leader, or
// that there is none. The channel holds one value. Call Leader to get the new leader. Only one
// goroutine should read the channel.
func (r *Raft) LeaderChanged() <-chan struct{} { return r.leaderMoved }

// observeLeaders sends to LeaderChanged. The observer's filter function does that, so raft needs no
// channel for observations.
func (r *Raft) observeLeaders() {
	r.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			select {
			case r.leaderMoved <- struct{}{}:
			default:
			}
		}
		return false // drop the observation
	}))
}

// Role returns the role of this node in its current term: "follower", "candidate", "leader" or
// "shutdown". Another node can be the leader of a newer term.
func (r *Raft) Role() string { return strings.ToLower(r.raft.State().String()) }

// LastContact returns the time at which this node last heard from a leader. For the leader itself,
// it is the current time.
func (r *Raft) LastContact() time.Time {
	if _, ok := r.leads(); ok {
		return time.Now()
	}
	return r.raft.LastContact()
}
