package store

import (
	"context"

	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Machine has the methods of fsm.Machine that a node needs to serve clients and workers.
type Machine interface {
	// BeginView locks the state for reading until EndView, and returns it with its log index.
	BeginView() (s *scheduler.State, index uint64)
	EndView()
	Applied() uint64
	WaitApplied(ctx context.Context, index uint64) error
	// Pin keeps the namespaces of the present log index readable for a while, and returns that
	// index. Hold does so until Release for a scan, which is a long read of many namespaces and has
	// a random number as its ID.
	Pin() uint64
	Hold(scan uint64) uint64
	Release(scan, index uint64)

	// These methods work only inside a view.
	Pinned(index uint64, names []string) *scheduler.State // the namespaces at a pinned index
	Moment(index uint64) *record.ScanMoment               // what a scan needs besides the namespaces
	Part(chunk.Hash) []byte                               // the bytes of a chunk that is not in a file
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
