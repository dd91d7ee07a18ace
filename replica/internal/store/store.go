package store

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"slices"
	"sync/atomic"
	"time"

	"farm/replica/internal/logtypes"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Store is this node's copy of the log and the state.
type Store struct {
	ReadInputs ReadInputs // set by the dispatcher

	ID       string
	Instance string // random number of the data folder
	InMemory bool   // the node has no data folder, see package memnode
	Clock    Clock

	// The node sets these fields while it starts, before it serves calls.
	FSM     State
	APIAddr string
	Log     Log

	// deposed is nil unless this node leads. The channel is closed when the node ceases to lead.
	deposed atomic.Pointer[chan struct{}]

	sentBytes      atomic.Int64 // of the unanswered commands of all senders
	queuedBytes    atomic.Int64 // of the commands in the queues of all senders
	singleCommands atomic.Int64 // unanswered commands without a Sender
}

// Log has the methods of consensus.Raft that a node needs to serve clients and workers.
type Log interface {
	ProposeWeighted(cmd []byte, weight int, done func(logtypes.Result, error)) error
	ReadBarrier(context.Context) error
	Leader() (id, address string, term uint64)
	IsLeader() (term uint64, ok bool)
	Leadership() <-chan logtypes.LeadershipChange
	LeaderChanged() <-chan struct{}
	Servers() []logtypes.Server
	LastContact() time.Time
	LastAnswer(id string) time.Time
}

// MaxEntry is the largest size of a log entry in bytes. The largest command must fit: the end
// of a task with the largest change, outcome and submissions.
const MaxEntry = record.MaxSubmitBytes + record.MaxChangeBytes + record.MaxOutcome + 128<<10

// Leads reports whether this node leads. The state of a leader has reached record.FloorLevel, the
// lowest feature level at which a node serves.
func (s *Store) Leads() bool { return s.deposed.Load() != nil }

// Deposed returns a channel that is closed as soon as this node does not lead.
func (s *Store) Deposed() <-chan struct{} {
	if deposed := s.deposed.Load(); deposed != nil {
		return *deposed
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// SetLeading records whether this node leads. Only the dispatcher calls it, when it is ready.
func (s *Store) SetLeading(leads bool) {
	if leads {
		s.deposed.CompareAndSwap(nil, new(make(chan struct{})))
		return
	}
	if deposed := s.deposed.Swap(nil); deposed != nil {
		close(*deposed)
	}
}

// LeaderAPI returns the API address of the leader, or "" if the leader is unknown.
func (s *Store) LeaderAPI() string {
	_, addr, _ := s.Log.Leader()
	_, apiAddr, _ := logtypes.SplitAddress(addr)
	return apiAddr
}

// Cluster returns the ID of the cluster, or "" if this node does not know it yet.
func (s *Store) Cluster() (id string) {
	s.FSM.View(func(state *scheduler.State) { id = state.Cluster() })
	return id
}

// NewClusterID returns a random ID for a cluster.
func NewClusterID() string {
	var b [8]byte
	rand.Read(b[:])
	return "c-" + hex.EncodeToString(b[:])
}

// Level returns the farm's feature level.
func (s *Store) Level() (level uint64) {
	s.FSM.View(func(state *scheduler.State) { level = state.Level })
	return level
}

// ReachedFloor reports whether the state has a feature level at which a node serves.
func (s *Store) ReachedFloor() bool { return s.Level() >= record.FloorLevel }

// Trust returns the security settings in the state.
func (s *Store) Trust() *record.Trust {
	t := &record.Trust{}
	s.FSM.View(func(state *scheduler.State) { t = state.Trust() })
	return t
}

// IsRemoved reports whether the configuration that this node knows no longer contains it.
func (s *Store) IsRemoved() bool {
	servers := s.Log.Servers()
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(server logtypes.Server) bool { return server.ID == s.ID })
}
