package fsm

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"farm/fsm/overlay"
	"farm/internal/base/failpoint"
	"farm/scheduler"
)

const (
	restoreBatchBytes = 32 << 20 // bytes of records in one transaction of a restore
	restoreFill       = 0.95     // fill level of pages: records arrive in order, and few will be inserted later
)

// Restore implements raft.FSM. It replaces the state by a snapshot. It builds and loads the new
// state beside the old one and then renames the new file. So an invalid snapshot changes nothing,
// and after a crash the folder contains one complete state, the old or the new one.
//
// If the snapshot is not ahead of the state, Restore verifies and ignores it: the state never goes
// back. The error can be ErrCorrupt, ErrNewerFormat, ErrClosed or an error of the file system.
func (m *Machine) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	st, err := m.storeOf(rc)
	if err != nil {
		return err
	}
	ov, state, err := loadState(st)
	replaced := false
	if err == nil {
		m.hook("restore: built")
		failpoint.Here("restore.built")
		replaced, err = m.replace(st, ov, state)
	}
	if !replaced {
		err = errors.Join(err, st.discard())
	}
	return err
}

// storeOf returns a state file with the content of a snapshot. A snapshot that another replica
// sent has its file already.
func (m *Machine) storeOf(rc io.ReadCloser) (*store, error) {
	switch r := rc.(type) {
	case *receivedStream:
		return r.take()
	case raft.ReadCloserWrapper:
		return m.storeOf(r.WrappedReadCloser())
	}
	return m.buildStore(rc, nil)
}

// buildStore creates a complete, synced state file from a snapshot. c is the position that raft
// assigns to the snapshot, or nil.
func (m *Machine) buildStore(r io.Reader, c *claim) (*store, error) {
	f, err := os.CreateTemp(m.opts.Dir, restorePrefix)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("fsm: restore: %w", err)
	}
	st, err := openStore(f.Name(), checkAtOnceBytes, m.fail)
	if err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	if err := st.fill(newSnapshotReader(r), c); err != nil {
		return nil, errors.Join(err, st.discard())
	}
	return st, nil
}

// discard closes and deletes a store that has not become the state.
func (s *store) discard() error { return errors.Join(s.close(), os.Remove(s.path)) }

// fill writes a snapshot into a new store.
func (s *store) fill(r *snapshotReader, c *claim) error {
	header, err := r.header()
	if err != nil {
		return err
	}
	s.db.NoSync = true // the last transaction syncs all of them
	var copied totals
	lastKey := ""
	for copied.Count < header.Count {
		err := s.db.Update(func(tx *bbolt.Tx) error {
			return fillBatch(tx.Bucket(recordsBucket), r, &copied, header, &lastKey)
		})
		if err != nil {
			return fmt.Errorf("fsm: restore: %w", err)
		}
	}
	if err := r.verifyEnd(); err != nil {
		return err
	}
	if copied != header.totals {
		return badSnapshot("its records do not match its header")
	}
	if c != nil {
		header.applyClaim(c)
	}
	s.db.NoSync = false
	if err := s.db.Update(func(tx *bbolt.Tx) error { return putMeta(tx, header) }); err != nil {
		return fmt.Errorf("fsm: restore: %w", err)
	}
	s.durable.Store(header)
	return nil
}

// fillBatch copies the next records of a snapshot, about restoreBatchBytes, into one transaction.
// It updates the totals of the copied records, and lastKey, with which it checks their order.
func fillBatch(records *bbolt.Bucket, r *snapshotReader, copied *totals, header *meta, lastKey *string) error {
	records.FillPercent = restoreFill
	for limit := copied.Bytes + restoreBatchBytes; copied.Count < header.Count && copied.Bytes < limit; {
		key, value, err := r.record()
		if err != nil {
			return err
		}
		if key <= *lastKey {
			return badSnapshot("record %q is not in order", key)
		}
		*lastKey = key
		copied.add(key, value)
		if err := putRecord(records, []byte(key), seal(key, value), header.Level); err != nil {
			return err
		}
	}
	return nil
}

// replace makes the store st, which must be complete, the state of the machine. It reports whether
// it did: it does nothing if st is not ahead of the current state.
func (m *Machine) replace(st *store, ov *overlay.Overlay, state *scheduler.State) (replaced bool, err error) {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false, ErrClosed
	}
	if err := m.failed(); err != nil {
		return false, err
	}
	if index, _ := st.durable.Load().completeUpTo(); index <= m.reached.Load() {
		m.opts.Logger.Info("ignored a snapshot that is not newer than the state", "snapshot", index, "state", m.reached.Load())
		return false, nil
	}
	if renamed, err := m.renameToState(st); err != nil {
		return renamed, err
	}
	old := m.store
	m.useStore(st, ov, state)
	m.generation++
	// The snapshot includes all earlier changes, so their waits for a flush are over.
	m.flushes.reach(m.generation - 1)
	if err := old.close(); err != nil {
		m.opts.Logger.Warn("could not close the replaced state file", "error", err)
	}
	return true, nil
}

// renameToState gives the file of a complete store the name of the state file, durably. It reports
// whether the file has that name. The caller must hold writing and mu.
func (m *Machine) renameToState(st *store) (renamed bool, err error) {
	path := filepath.Join(m.opts.Dir, stateFile)
	if err := os.Rename(st.path, path); err != nil {
		return false, fmt.Errorf("fsm: replace the state file: %w", err)
	}
	st.path = path
	m.hook("restore: renamed")
	failpoint.Here("restore.renamed")
	if err := syncFolder(m.opts.Dir); err != nil {
		m.fail(err) // a crash could now leave either of the two files
		return true, err
	}
	return true, nil
}
