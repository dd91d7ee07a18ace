package fsm

import (
	"fmt"

	"go.etcd.io/bbolt"

	"farm/internal/base/failpoint"
	"farm/internal/base/wire"
)

// A flush writes a generation, the records that have changed since the last flush, to the state
// file. The machine skips periodic flushes while many chunks or items of namespaces change. Their
// keys are scattered, so each flush would write most of their pages again. Besides, the chunks of
// many input files are removed after a few seconds, and then never reach the file. The log protects
// the changes meanwhile, and the limits of a generation still apply. Changes of tasks are no reason
// to skip: their keys are neighbours, so a later flush would save nothing and take longer.
//
// At its start, a node notices that its log has lost its last entries if the state file knows a
// later entry. So that this still works, the machine writes the index of the last applied entry in
// place of a skipped flush.
const (
	delayLevel = 4 // feature level from which flushes are skipped; earlier releases ignore that index
	busyChunks = 8 // a period with so many changes of chunks skips its flush
	// A period also skips its flush if it has changed so many further records, and the generation
	// has at least as many items of namespaces.
	busyRecords       = 500
	maxSkippedFlushes = 9 // in a row
)

var loggedKey = []byte("logged") // in the meta bucket

// flushDelay describes the periods of MachineOptions.FlushEvery since the last flush.
type flushDelay struct {
	periods int
	chunks  int // changes of chunks in them
	records int // changed records in them
}

// skipsFlush ends a period, and reports whether its flush should be skipped.
func (m *Machine) skipsFlush(delay *flushDelay) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	changed := m.overlay.Current
	newChunks := changed.Chunks - delay.chunks
	newRecords := len(changed.Records) - delay.records
	busy := newChunks >= busyChunks || (changed.Items >= busyRecords && newRecords >= busyRecords)
	*delay = flushDelay{periods: delay.periods + 1, chunks: changed.Chunks, records: len(changed.Records)}
	return busy && delay.periods <= maxSkippedFlushes && m.pos.Level >= delayLevel
}

// writeLogged stores the index of the last applied entry in a synced transaction.
func (m *Machine) writeLogged() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	index := m.Applied()
	if m.failed() != nil || index <= m.store.logged.Load() {
		return nil
	}
	stopWatching := m.watchCommit(1, 0) // one record of negligible size
	defer stopWatching()
	err := failpoint.Err("state.before-commit")
	if err == nil {
		err = m.store.db.Update(func(tx *bbolt.Tx) error {
			return tx.Bucket(metaBucket).Put(loggedKey, appendSealed(nil, loggedKey, wire.AppendUint(nil, index)))
		})
	}
	if err != nil {
		return fmt.Errorf("fsm: write state: %w", err)
	}
	m.store.logged.Store(index)
	return nil
}

// readLogged reads the index of writeLogged, if the meta bucket has one.
func (s *store) readLogged(info *bbolt.Bucket) error {
	sealed := info.Get(loggedKey)
	if sealed == nil {
		return nil
	}
	b, err := unseal(loggedKey, sealed)
	if err == nil {
		s.logged.Store(wire.NewReader(b).Uint())
	}
	return err
}

// Logged returns the index of an entry that this node has applied, or 0. Unless the state on disk
// contains that entry, the log must have it.
func (s *snapshots) Logged() uint64 {
	s.m.mu.RLock()
	defer s.m.mu.RUnlock()
	return s.m.store.logged.Load()
}
