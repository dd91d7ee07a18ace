package fsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"go.etcd.io/bbolt"

	"farm/fsm/overlay"
)

// The state file shrinks when its free pages have at least shrinkBytes, and shrinkFactor times the
// size of the used ones. So a copy writes at most half of the bytes that it frees.
const (
	shrinkBytes  = 32 << 20
	shrinkFactor = 2
)

// Shrink replaces the state file by a copy without free pages, if most of the file is free and the
// copy needs at most maxBytes. bbolt itself never makes a file smaller. Shrink returns the number
// of bytes by which the file became smaller. It does nothing while a snapshot or backup is open.
//
// Entries are applied and flushed during the copy. Flushes wait only while Shrink copies the
// records that have changed meanwhile. A crash leaves one of the two files, which have the same
// content.
func (m *Machine) Shrink(ctx context.Context, maxBytes uint64) (freed uint64, err error) {
	from, err := m.beginCopy(maxBytes)
	if err != nil || from == nil { // without a stream, the file should not shrink
		return 0, err
	}
	old := from.store
	// endCopy must run even if the copy fails, so it gets the error.
	shrunk, buildErr := m.buildStore(contextReader{ctx: ctx, r: from}, nil)
	_ = from.Close() // always nil
	m.hook("shrink: copied")
	freed, renamed, err := m.endCopy(old, shrunk, buildErr)
	switch {
	case renamed && err == nil:
		return freed, old.close() // deletes the file, which can take long
	case !renamed && shrunk != nil:
		err = errors.Join(err, shrunk.discard())
	}
	return 0, err
}

// beginCopy returns a stream of the state on disk, and lets flushes record their keys. The stream
// is nil if the file should not shrink.
func (m *Machine) beginCopy(maxBytes uint64) (*snapshotStream, error) {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil, ErrClosed
	}
	free := uint64(m.store.db.Stats().FreeAlloc)
	used := m.store.pageBytes() - free
	isShrinking := m.rewritten != nil
	isWorthwhile := free >= max(m.shrinkBytes, shrinkFactor*used)
	if isShrinking || !isWorthwhile || used > maxBytes || m.store.hasStreams() {
		return nil, nil
	}
	if freeAddressSpace()/2 < uint64(m.store.maxBytes) { // the copy could not grow as far as the file
		return nil, nil
	}
	from, err := m.store.openStream()
	if err == nil {
		m.rewritten = map[string]struct{}{}
	}
	return from, err
}

// recordRewritten records the keys of a flushed generation for Shrink. The caller must hold the
// lock m.writing.
func (m *Machine) recordRewritten(g *overlay.Generation) {
	if m.rewritten == nil {
		return
	}
	for _, r := range g.Records {
		m.rewritten[r.Key] = struct{}{}
	}
}

// endCopy brings the shrunk copy of the old store up to date, and makes it the state file. buildErr
// is the error of the copy. The result renamed reports whether the copy has the name of the state
// file. endCopy gives up if a snapshot has replaced the old store, or if a stream has begun to read
// it.
func (m *Machine) endCopy(old, shrunk *store, buildErr error) (freed uint64, renamed bool, err error) {
	m.writing.Lock()
	defer m.writing.Unlock()
	keys := m.rewritten
	m.rewritten = nil
	m.mu.RLock()
	outdated := m.closed || m.store != old || m.failed() != nil
	m.mu.RUnlock()
	if outdated {
		return 0, false, nil
	}
	if buildErr != nil {
		return 0, false, buildErr
	}
	if err := m.copyRecords(shrunk, old, slices.Sorted(maps.Keys(keys))); err != nil {
		return 0, false, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if old.hasStreams() {
		return 0, false, nil
	}
	// The rename syncs the folder, so it gets the same watch for a hanging disk as a commit.
	stopWatching := m.watchCommit(0 /* records */, 0 /* bytes */)
	defer stopWatching()
	if renamed, err := m.renameToState(shrunk); err != nil {
		return 0, renamed, err
	}
	shrunk.live.Store(true)
	m.store, m.overlay.Base = shrunk, storedRecords{shrunk}
	freed = old.pageBytes() - min(old.pageBytes(), shrunk.pageBytes())
	return freed, true, nil
}

// copyRecords copies the records with the given keys, and the position, from one store to the
// other. Afterwards both must have the same totals. The caller must hold the lock m.writing.
func (m *Machine) copyRecords(to, from *store, keys []string) error {
	want := from.durable.Load()
	// At least one commit is needed, because the position can have changed without any record.
	for more := true; more; more = len(keys) > 0 {
		g, pageBytes := m.readPortion(to, from, keys)
		keys = keys[len(g.Records):]
		if err := m.commit(to, want.position, g, pageBytes); err != nil {
			return err
		}
	}
	if to.durable.Load().totals != want.totals {
		return fmt.Errorf("%w: the copy of %s has other records", ErrCorrupt, from.path)
	}
	return nil
}

// pageBytes returns the size of all pages of the file, both used and free.
func (s *store) pageBytes() (bytes uint64) {
	_ = s.db.View(func(tx *bbolt.Tx) error { // fails only if the store is closed
		bytes = uint64(tx.Size())
		return nil
	})
	return bytes
}

func (s *store) hasStreams() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.streams) > 0
}

// contextReader fails when its context ends.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// readPortion reads the records of the first keys from the store from, as many as one commit may
// write. It also returns the size of the pages that they touch in the target store. The keys must
// be distinct.
func (m *Machine) readPortion(to, from *store, keys []string) (g *overlay.Generation, pageBytes int) {
	r := to.acquire()
	defer r.tx.Rollback() // the commit outdates the reader
	var pages touchedPages
	g = overlay.NewGeneration(nil)
	for _, key := range keys {
		g.Put(key, from.get(key))
		pages.touch(r.records.Cursor, "", key)
		if g.Bytes >= flushBytes || costOfRecords(g)+pages.bytes >= m.costLimit {
			break
		}
	}
	return g, pages.bytes
}
