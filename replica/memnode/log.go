package memnode

import (
	"context"
	"slices"
	"sync"
	"time"

	"farm/internal/base/wire"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/store"
	"farm/scheduler/record"
)

// term is the only term of the log.
const term = 1

// memoryLog is the store.Log of a node that always leads. It applies each command, and keeps none.
type memoryLog struct {
	store    *store.Store
	machine  *machine
	proposed chan struct{} // signalled when commands wait

	mu      sync.Mutex
	waiting []proposal
	closed  bool
}

type proposal struct {
	time    int64
	command record.Command
	done    func(logtypes.Result, error)
}

// ProposeWeighted implements store.Log. Each command has an entry of its own.
func (l *memoryLog) ProposeWeighted(cmd []byte, _ int, done func(logtypes.Result, error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return errs.ErrStopping
	case len(cmd) > store.MaxEntry:
		return logtypes.ErrTooLarge
	}
	// The command shares memory with its encoding, which the caller may use again.
	decoded, err := record.DecodeCommand(wire.NewReader(slices.Clone(cmd)))
	if err != nil {
		return err
	}
	l.waiting = append(l.waiting, proposal{time: l.store.Clock.LogTime(), command: decoded, done: done})
	background.Signal(l.proposed)
	return nil
}

// run applies the commands in their order, until ctx ends. It answers each command that the log has
// accepted.
func (l *memoryLog) run(ctx context.Context) {
	for closed := false; !closed; {
		select {
		case <-ctx.Done():
			closed = true
		case <-l.proposed:
		}
		l.mu.Lock()
		batch := l.waiting
		l.waiting, l.closed = nil, closed
		l.mu.Unlock()
		for _, p := range batch {
			p.done(l.machine.apply(p.time, p.command), nil)
		}
	}
}

// ReadBarrier implements store.Log. It need not wait, because each command is applied before it is
// answered.
func (*memoryLog) ReadBarrier(context.Context) error { return nil }

// Leader implements store.Log.
func (l *memoryLog) Leader() (id, address string, _ uint64) { return nodeID, l.address(), term }

// IsLeader implements store.Log.
func (*memoryLog) IsLeader() (uint64, bool) { return term, true }

// Leadership implements store.Log.
func (*memoryLog) Leadership() <-chan logtypes.LeadershipChange { return nil }

// LeaderChanged implements store.Log.
func (*memoryLog) LeaderChanged() <-chan struct{} { return nil }

// Servers implements store.Log.
func (l *memoryLog) Servers() []logtypes.Server {
	return []logtypes.Server{{ID: nodeID, Address: l.address(), Voter: true}}
}

// LastContact implements store.Log.
func (*memoryLog) LastContact() time.Time { return time.Now() }

// LastAnswer implements store.Log.
func (*memoryLog) LastAnswer(string) time.Time { return time.Now() }

func (l *memoryLog) address() string { return logtypes.JoinAddress("", l.store.APIAddr, "") }
