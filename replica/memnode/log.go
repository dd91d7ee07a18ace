package memnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/replica/consensus"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/store"
)

// term is the only term of the log.
const term = 1

// memoryLog is the store.Log of a node that always leads. It applies each command, and keeps none.
type memoryLog struct {
	store    *store.Store
	proposed chan struct{} // holds a token while commands wait
	index    uint64        // of the last entry; only run uses it

	mu      sync.Mutex
	waiting []proposal
	closed  bool
}

type proposal struct {
	entry []byte
	done  func(consensus.Result, error)
}

// ProposeAsync implements store.Log.
func (l *memoryLog) ProposeAsync(cmd []byte, done func(consensus.Result, error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return errs.ErrStopping
	case len(cmd) > store.MaxEntry:
		return consensus.ErrTooLarge
	}
	l.waiting = append(l.waiting, proposal{fsm.NewEntry(l.store.Clock.LogTime(), 1, cmd), done})
	background.Signal(l.proposed)
	return nil
}

// run applies the commands in their order, until ctx ends. It answers each command that the log has accepted.
func (l *memoryLog) run(ctx context.Context) {
	for closed := false; !closed; {
		select {
		case <-ctx.Done():
			closed = true
		case <-l.proposed:
		}
		l.mu.Lock()
		next := l.waiting
		l.waiting, l.closed = nil, closed
		l.mu.Unlock()
		for _, p := range next {
			l.index++
			response := l.store.FSM.Apply(&raft.Log{Index: l.index, Term: term, Type: raft.LogCommand, Data: p.entry})
			p.done(&response.(*fsm.Response).Results[0], nil)
		}
	}
}

// ReadBarrier implements store.Log. The state has each command before its answer.
func (*memoryLog) ReadBarrier(context.Context) error { return nil }

// Leader implements store.Log.
func (l *memoryLog) Leader() (string, string, uint64) { return nodeID, l.address(), term }

// IsLeader implements store.Log.
func (*memoryLog) IsLeader() (uint64, bool) { return term, true }

// Leadership implements store.Log.
func (*memoryLog) Leadership() <-chan consensus.LeadershipChange { return nil }

// LeaderChanged implements store.Log.
func (*memoryLog) LeaderChanged() <-chan struct{} { return nil }

// Servers implements store.Log.
func (l *memoryLog) Servers() []consensus.Server {
	return []consensus.Server{{ID: nodeID, Address: l.address(), Voter: true}}
}

// LastContact implements store.Log.
func (*memoryLog) LastContact() time.Time { return time.Now() }

// LastAnswer implements store.Log.
func (*memoryLog) LastAnswer(string) time.Time { return time.Now() }

func (l *memoryLog) address() string { return consensus.JoinAddress("", l.store.APIAddr, "") }
