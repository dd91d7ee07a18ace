package fsm

import (
	"bytes"
	"fmt"
	"strings"

	"go.etcd.io/bbolt"
)

// This file reads records from the state file. The scheduler's reads cannot return an error, so
// damage stops the machine and ends the read with a panic.

// storeReader is a read transaction. Only one goroutine at a time uses it.
type storeReader struct {
	tx      *bbolt.Tx
	records checkedCursor // one for all searches, because a new one allocates for each level of the tree
}

// acquire returns a reader of the newest commit. The caller must give it back with release.
func (s *store) acquire() *storeReader {
	s.mu.Lock()
	if n := len(s.idle); n > 0 {
		r := s.idle[n-1]
		s.idle = s.idle[:n-1]
		s.mu.Unlock()
		return r
	}
	s.mu.Unlock()
	tx, err := s.db.Begin(false)
	if err != nil {
		s.reportAndPanic(fmt.Errorf("fsm: read state: %w", err))
	}
	return &storeReader{tx: tx, records: checkedCursor{Cursor: tx.Bucket(recordsBucket).Cursor(), store: s}}
}

func (s *store) release(r *storeReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = append(s.idle, r)
}

// closeReaders closes the readers of older commits. No reader may be in use.
func (s *store) closeReaders() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.idle {
		r.tx.Rollback()
	}
	s.idle = s.idle[:0]
	clear(s.lastKeys)
}

// report passes an error to the machine, which then stops. It does nothing for a store that is
// still being opened or built.
func (s *store) report(err error) {
	if s.live.Load() {
		s.fail(err)
	}
}

// reportAndPanic reports an error and panics. Reads that cannot return an error use it.
func (s *store) reportAndPanic(err error) {
	s.report(err)
	panic(fileFaultError{err})
}

// get returns a copy of the value of a record, or nil if the record does not exist.
func (s *store) get(key string) []byte {
	if key > s.lastWithPrefix(prefixOf(key)) {
		return nil // the usual case: new IDs are greater than all existing ones
	}
	r := s.acquire()
	defer s.release(r)
	k, v := s.seek(r.records, []byte(key))
	if string(k) != key {
		return nil
	}
	return append([]byte{}, v...)
}

// checkedCursor verifies the records that a cursor finds.
type checkedCursor struct {
	*bbolt.Cursor
	store *store
}

// verify checks the checksum of the record at which the cursor stands, and returns its key and
// value. Its arguments are the results of a move of the cursor.
func (c checkedCursor) verify(key, stored []byte) (k, value []byte) {
	if key == nil {
		return nil, nil
	}
	value, err := unseal(key, sealedValue(c.Cursor, key, stored))
	if err != nil {
		c.store.reportAndPanic(err)
	}
	return key, value
}

// seek moves a cursor to the first record whose key is not less than key, and returns it, or nil.
// A damaged key can mislead the search, so a record counts as absent only between two intact ones.
func (s *store) seek(c checkedCursor, key []byte) (k, value []byte) {
	k, value = c.verify(c.Seek(key))
	if !bytes.Equal(k, key) {
		// keyBefore only checks the previous record here, and Seek then returns the cursor to its
		// place.
		s.keyBefore(c, key, k)
		c.Seek(key)
	}
	return k, value
}

// keyBefore moves a cursor back after a search for key has found next. It returns the greatest key
// that is less than key, or nil.
func (s *store) keyBefore(c checkedCursor, key, next []byte) (previous []byte) {
	if next == nil {
		previous, _ = c.verify(c.Last())
	} else {
		previous, _ = c.verify(c.Prev())
	}
	previousIsTooHigh := previous != nil && bytes.Compare(previous, key) >= 0
	nextIsTooLow := next != nil && bytes.Compare(next, key) < 0
	if previousIsTooHigh || nextIsTooLow {
		s.reportAndPanic(fmt.Errorf("%w: the search for record %q ends between %q and %q", ErrCorrupt, key, previous, next))
	}
	return previous
}

// prefixOf returns the key up to and including its first slash, or "" if it has none.
func prefixOf(key string) string {
	return key[:strings.IndexByte(key, '/')+1]
}

// lastWithPrefix returns the last key that begins with prefix, or "" if there is none. It searches
// the file only once after each commit.
func (s *store) lastWithPrefix(prefix string) string {
	s.mu.Lock()
	last, known := s.lastKeys[prefix]
	s.mu.Unlock()
	if known {
		return last
	}
	r := s.acquire()
	defer s.release(r)
	last = s.findLastKey(r.records, prefix)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastKeys[strings.Clone(prefix)] = last
	return last
}

func (s *store) findLastKey(c checkedCursor, prefix string) string {
	var k []byte
	if n := len(prefix); n == 0 {
		k, _ = c.verify(c.Last())
	} else {
		end := append([]byte(prefix[:n-1]), prefix[n-1]+1) // greater than all keys with the prefix
		next, _ := c.verify(c.Seek(end))
		k = s.keyBefore(c, end, next)
	}
	if !bytes.HasPrefix(k, []byte(prefix)) {
		return ""
	}
	return string(k)
}

// scan calls fn for the records that begin with prefix and are not less than from, in ascending
// order, until fn returns false. It reports whether fn always returned true. value returns a copy
// of the record's value.
func (s *store) scan(prefix, from string, fn func(key string, value func() []byte) bool) bool {
	if kind := prefixOf(prefix); kind != "" && prefix > s.lastWithPrefix(kind) {
		return true // all keys of this kind are less than the prefix
	}
	r := s.acquire()
	defer s.release(r)
	c := r.records
	start := []byte(max(prefix, from))
	for k, v := s.seek(c, start); k != nil && bytes.HasPrefix(k, []byte(prefix)); k, v = c.verify(c.Next()) {
		if !fn(string(k), func() []byte { return append([]byte{}, v...) }) {
			return false
		}
	}
	return true
}

// storedRecords is a store as the base of an overlay.
type storedRecords struct{ store *store }

// Get implements overlay.Base.
func (r storedRecords) Get(key string) []byte {
	defer func() { r.store.repanicAsFileFault(recover()) }()
	return r.store.get(key)
}

// Scan implements overlay.Base.
func (r storedRecords) Scan(prefix, from string, fn func(key string, value func() []byte) bool) bool {
	inCaller := false // a panic of fn is no fault of the file
	defer func() {
		if !inCaller {
			r.store.repanicAsFileFault(recover())
		}
	}()
	return r.store.scan(prefix, from, func(key string, value func() []byte) bool {
		inCaller = true
		more := fn(key, value)
		inCaller = false
		return more
	})
}
