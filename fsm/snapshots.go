package fsm

import (
	"context"
	"io"

	"github.com/hashicorp/raft"

	"farm/internal/base/failpoint"
)

// Raft expects snapshots to be copies of the state. Here the state file itself is the only
// snapshot. So to take a snapshot, the machine only flushes, and records the index that raft has
// chosen (a claim). To send one, it streams the file. receive.go has the snapshots that arrive from
// other replicas.

// Snapshot implements raft.FSM.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	return &snapshot{m: m, generation: m.requestFlush()}, nil
}

// snapshot represents the state at the moment of its creation. It contains no data.
type snapshot struct {
	m          *Machine
	generation uint64 // number of the flush that completes the snapshot
}

// Persist implements raft.FSMSnapshot. It waits until the state on disk has reached the snapshot.
// If the sink belongs to Snapshots, Persist copies nothing, because the state file is the
// snapshot. It writes the snapshot as a stream to any other sink.
func (s *snapshot) Persist(to raft.SnapshotSink) error {
	if err := s.m.flushes.wait(context.Background(), s.generation); err != nil {
		return err
	}
	failpoint.Here("snapshot.write")
	if own, ok := to.(*sink); ok {
		own.local = true
		return own.Close()
	}
	_, from, err := s.m.openStream()
	if err != nil {
		return err
	}
	defer from.Close()
	if _, err := io.Copy(to, from); err != nil {
		return err
	}
	return to.Close()
}

// Release implements raft.FSMSnapshot.
func (s *snapshot) Release() {}

// openStream opens a stream of the state on disk.
func (m *Machine) openStream() (*meta, *snapshotStream, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil, nil, ErrClosed
	}
	stream, err := m.store.openStream()
	if err != nil {
		return nil, nil, err
	}
	return stream.meta, stream, nil
}

// Snapshots returns the machine's raft.SnapshotStore. Its only snapshot is the state file, which
// is always the newest one. A snapshot from another replica becomes a second state file while it
// arrives. The state on disk is never behind a snapshot, so raft must run with
// NoSnapshotRestoreOnStart.
func (m *Machine) Snapshots() raft.SnapshotStore { return &snapshots{m: m} }

type snapshots struct{ m *Machine }

// stateID is the ID of the snapshot that is the state file.
const stateID = "state"

func (m *meta) raftMeta() *raft.SnapshotMeta {
	index, term := m.completeUpTo()
	return &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, ID: stateID, Index: index, Term: term,
		Configuration: m.Configuration.Clone(), ConfigurationIndex: m.ConfigurationIndex, Size: m.streamBytes()}
}

// List implements raft.SnapshotStore.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.m.mu.RLock()
	defer s.m.mu.RUnlock()
	durable := s.m.store.durable.Load()
	if index, _ := durable.completeUpTo(); index == 0 {
		return nil, nil
	}
	return []*raft.SnapshotMeta{durable.raftMeta()}, nil
}

// Installed reports whether a snapshot was taken or installed and no entry was applied since. Only
// then can the log end before the state does.
func (s *snapshots) Installed() bool {
	s.m.mu.RLock()
	defer s.m.mu.RUnlock()
	durable := s.m.store.durable.Load()
	// CoverIndex is the index of the last snapshot that raft has taken or installed.
	return durable.CoverIndex > 0 && durable.CoverIndex >= durable.Applied
}

// Open implements raft.SnapshotStore. For the state it returns the current content of the file,
// which can be newer than the snapshot that List returned.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id != stateID {
		return s.m.openReceived(id)
	}
	durable, stream, err := s.m.openStream()
	if err != nil {
		return nil, nil, err
	}
	return durable.raftMeta(), stream, nil
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(_ raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	claimed := claim{index: index, term: term, configuration: c.Clone(), configurationIndex: configurationIndex}
	return &sink{m: s.m, id: stateID, claim: claimed}, nil
}

// claim is the position that raft assigns to a snapshot. Its index can be greater than the index
// of the last entry that the state machine received.
type claim struct {
	index, term        uint64
	configuration      raft.Configuration
	configurationIndex uint64
}

// sink receives a snapshot, either from Persist, which writes no data, or from another replica.
// Only one goroutine uses it.
type sink struct {
	m        *Machine
	id       string
	claim    claim
	local    bool              // the snapshot is from Persist, and has no data
	incoming *incomingSnapshot // nil until data arrives
	done     bool              // closed or cancelled
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.id }

// Write implements io.Writer.
func (s *sink) Write(p []byte) (int, error) {
	if s.incoming == nil {
		s.incoming = s.m.beginIncoming(&s.claim)
	}
	failpoint.Here("snapshot.receive")
	return s.incoming.data.Write(p)
}

// Close implements raft.SnapshotSink. Further calls do nothing.
func (s *sink) Close() error {
	switch {
	case s.done:
		return nil
	case s.local:
		s.done = true
		return s.m.recordClaim(s.claim)
	case s.incoming == nil:
		return badSnapshot("no data was received")
	}
	s.done = true
	st, err := s.incoming.end()
	if err == nil {
		s.id = s.m.received.add(st)
	}
	return err
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.done || s.incoming == nil {
		s.done = true
		return nil
	}
	s.done = true
	if st, _ := s.incoming.end(); st != nil { // an incomplete snapshot has removed its file already
		return st.discard()
	}
	return nil
}

// recordClaim records, durably, that the state is complete up to a claim. After a restart raft
// continues after the claim's index, and it may have deleted the log up to there.
func (m *Machine) recordClaim(c claim) error {
	m.mu.Lock()
	if reached, _ := m.pos.completeUpTo(); c.index >= reached {
		m.pos.applyClaim(&c)
		m.dirty = true
		m.publishReached()
	}
	m.mu.Unlock()
	return m.flush(context.Background())
}

func (p *position) applyClaim(c *claim) {
	p.CoverIndex, p.CoverTerm = c.index, c.term
	p.Configuration, p.ConfigurationIndex = c.configuration, c.configurationIndex
}
