package consensus

import (
	"context"
	"sync"
	"sync/atomic"
)

// reads processes read barriers in rounds. All readers that arrive during a round share the next
// one, so the number of readers hardly affects the cost.
//
// A round ends when a majority of the voters has accepted a message that this leader sent in its
// current term after the round began. When they accepted it, these voters had not voted in a later
// term. So no later leader had committed anything before the round began. Everything that this
// leader and its predecessors had committed is at or below the commit index that the round records
// at its start, because this leader has applied an entry of its own term.
//
// VerifyLeader only triggers the heartbeats. Its result is ignored, because it also counts answers
// to messages that were sent before the call. A leader that was paused and replaced can find such
// answers in its sockets. One call is enough to send each peer a heartbeat after the call: if a
// heartbeat to a peer is still on its way, raft sends another one afterwards.
type reads struct {
	leads          func() (term uint64, ok bool)
	ready          func() readiness // the term and index at which this leader became ready
	commitIndex    func() uint64
	applied        func() uint64
	sendHeartbeats func() // sends a heartbeat to every peer
	beginRound     func() uint64
	majority       func(term, round uint64) bool

	changed chan struct{} // receives a value when a condition of a round may have become true
	wake    chan struct{} // receives a value when the next round has its first reader
	stop    chan struct{}
	rounds  atomic.Uint64

	mu   sync.Mutex
	next *readers // readers of the next round; nil if there are none
}

// readers represents all readers of one round.
type readers struct {
	done chan struct{}
	err  error // valid once done is closed
}

// recheck makes a waiting round check its condition again. It never blocks.
func (r *reads) recheck() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

func (r *reads) run() {
	for {
		select {
		case <-r.wake:
		case <-r.stop:
			return
		}
		r.mu.Lock()
		batch := r.next
		r.next = nil
		r.mu.Unlock()
		batch.err = r.runRound()
		close(batch.done)
	}
}

// joinNextRound adds the caller to the next round.
func (r *reads) joinNextRound() *readers {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &readers{done: make(chan struct{})}
		r.wake <- struct{}{} // never blocks, because run empties the channel before it resets next
	}
	return r.next
}

func (r *reads) runRound() error {
	term, ok := r.leads()
	if !ok {
		return ErrNotLeader
	}
	r.rounds.Add(1)
	if err := r.await(term, func() bool { return r.ready().term == term }); err != nil {
		return err
	}
	index := r.commitIndex()
	round := r.beginRound()
	if !r.majority(term, round) { // already true if this node is the only voter
		r.sendHeartbeats()
	}
	if err := r.await(term, func() bool { return r.majority(term, round) }); err != nil {
		return err
	}
	// The barrier entry of this term never reaches the state machine, so applied does not count it.
	floor := r.ready().index
	return r.await(term, func() bool { return max(floor, r.applied()) >= index })
}

// await waits until the condition is true. It returns ErrNotLeader if this node no longer leads in
// the term. All code that can make the condition true or end the term must call recheck afterwards.
func (r *reads) await(term uint64, condition func() bool) error {
	for {
		met := condition() // first, so that the term is known to have lasted until then
		if now, ok := r.leads(); !ok || now != term {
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
	if _, ok := r.leads(); !ok {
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
