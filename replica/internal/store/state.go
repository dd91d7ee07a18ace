package store

import (
	"context"

	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Machine has the methods of fsm.Machine that a node needs to serve clients and workers.
type Machine interface {
	BeginView() (s *scheduler.State, index uint64)
	EndView()
	Applied() uint64
	WaitApplied(ctx context.Context, index uint64) error
	// Pin and Hold keep the content of the present log index, and return that index. Hold does so
	// for a scan, a long read of many namespaces, until Release.
	Pin() uint64
	Hold(scan uint64) uint64
	Release(scan, index uint64)

	// These methods work only inside a view.
	Pinned(index uint64, names []string) *scheduler.State
	Moment(index uint64) *record.ScanMoment
	Part(chunk.Hash) []byte
	InChunkFile(chunk.Hash) bool
}

// State is the state machine of a node. View and ViewAt are not in the interface Machine, because a
// closure that is passed to an interface method costs an allocation.
type State struct{ Machine }

// View calls fn with the current state, like fsm.Machine.View.
func (m State) View(fn func(*scheduler.State)) {
	m.ViewAt(func(s *scheduler.State, _ uint64) { fn(s) })
}

// ViewAt is View that also passes the log index of the state.
func (m State) ViewAt(fn func(s *scheduler.State, index uint64)) {
	s, index := m.BeginView()
	defer m.EndView()
	if s != nil { // nil after the machine has been closed
		fn(s, index)
	}
}

// Applied describes an applied log entry. It has the fields of fsm.Applied.
type Applied struct {
	Index, Term uint64
	State       *scheduler.State
	Commands    []record.Command
	Results     []record.Result
	Effects     []record.Effect // valid only during the call that receives them
}
