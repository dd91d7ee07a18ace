package consensus

import (
	"context"
	"sync"
	"sync/atomic"
)

// ReadBarrier makes the next read of the state machine linearizable. When it returns nil, this
// node was the leader at some moment after the call began, and its state machine contains
// everything that was committed before the call. It costs one round of heartbeats, which all
// callers share, and no write.
//
// The error is ErrNotLeader or the context's error. ReadBarrier is safe for concurrent use.
func (r *Raft) ReadBarrier(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	if _, ok := r.leaderTerm(); !ok {
		return ErrNotLeader
	}
	batch := r.reads.joinNextRound()
	select {
	case <-batch.done:
		return batch.err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.stopping:
		return ErrStopped
	}
}

// readRounds carries out the calls of Raft.ReadBarrier, in rounds of heartbeats. All readers that
// arrive during a round share the next round, so the number of readers hardly affects the cost.
//
// A round records the commit index, and then waits until a majority of the voters has accepted a
// message that this leader sent in its current term after the round began. When they accepted it,
// these voters had not voted in a later term. So no later leader had committed anything before the
// round began. Everything that this leader and its predecessors had committed is at or below the
// recorded index, because this leader has applied an entry of its own term. The round ends when the
// state machine has reached that index.
//
// raft's VerifyLeader only triggers the heartbeats. Its result is ignored, because it also counts
// answers to messages that were sent before the call. A leader that was paused and replaced can
// find such answers in its sockets. One call is enough to send each peer a heartbeat after the
// call: if a heartbeat to a peer is still on its way, raft sends another one afterwards.
type readRounds struct {
	// These functions connect the rounds to the node (see Raft.newReads).
	leads          func() (term uint64, ok bool)
	ready          func() readiness // the term and index at which this leader became ready
	commitIndex    func() uint64
	applied        func() uint64                 // the last index that the state machine has applied
	sendHeartbeats func()                        // sends a heartbeat to every peer
	beginRound     func() uint64                 // returns the number of a new round
	hasMajority    func(term, round uint64) bool // a majority has accepted a message of the round

	changed chan struct{} // receives a value when a condition of a round may have become true
	wake    chan struct{} // receives a value when the next round has its first reader
	stop    chan struct{}
	rounds  atomic.Uint64 // number of rounds so far, for Stats

	mu        sync.Mutex
	nextBatch *readBatch // readers of the next round; nil if there are none
}

// readBatch represents all readers of one round.
type readBatch struct {
	done chan struct{}
	err  error // valid once done is closed
}

// recheck makes a waiting round check its condition again. It never blocks.
func (r *readRounds) recheck() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// run runs one round after the other while there are readers, until the node stops.
func (r *readRounds) run() {
	for {
		select {
		case <-r.wake:
		case <-r.stop:
			return
		}
		r.mu.Lock()
		batch := r.nextBatch
		r.nextBatch = nil
		r.mu.Unlock()
		batch.err = r.runRound()
		close(batch.done)
	}
}

// joinNextRound adds the caller to the next round.
func (r *readRounds) joinNextRound() *readBatch {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nextBatch == nil {
		r.nextBatch = &readBatch{done: make(chan struct{})}
		r.wake <- struct{}{} // never blocks, because run empties the channel before it resets nextBatch
	}
	return r.nextBatch
}

// runRound waits until this leader is ready, until a majority has confirmed its term, and until the
// state machine has applied all that was committed before that confirmation began.
func (r *readRounds) runRound() error {
	term, ok := r.leads()
	if !ok {
		return ErrNotLeader
	}
	r.rounds.Add(1)
	if err := r.awaitInTerm(term, func() bool { return r.ready().term == term }); err != nil {
		return err
	}
	commitIndex := r.commitIndex()
	round := r.beginRound()
	if !r.hasMajority(term, round) { // already true if this node is the only voter
		r.sendHeartbeats()
	}
	if err := r.awaitInTerm(term, func() bool { return r.hasMajority(term, round) }); err != nil {
		return err
	}
	// The entry by which this leader became ready (see leadership.go) never reaches the state
	// machine, so applied does not count it.
	barrierIndex := r.ready().index
	return r.awaitInTerm(term, func() bool { return max(barrierIndex, r.applied()) >= commitIndex })
}

// awaitInTerm waits until the condition is true. It returns ErrNotLeader if this node no longer
// leads in the term. All code that can make the condition true or end the term must call recheck
// afterwards.
func (r *readRounds) awaitInTerm(term uint64, condition func() bool) error {
	for {
		met := condition() // before the term is checked, so that the condition held within the term
		if currentTerm, ok := r.leads(); !ok || currentTerm != term {
			return ErrNotLeader
		}
		if met {
			return nil
		}
		select {
		case <-r.changed:
		case <-r.stop:
			return ErrStopped
		}
	}
}
