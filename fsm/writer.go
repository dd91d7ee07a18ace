package fsm

import (
	"bytes"
	"encoding/binary"

	"go.etcd.io/bbolt"

	"farm/internal/base/memory"
)

const (
	// flushFill is the fill level at which bbolt splits a page during a flush. Most records are
	// new, have ascending keys and never change. With bbolt's default of half-full pages, farm
	// would write twice as many bytes.
	flushFill = 0.9
	// sealAllocation is the number of bytes of stored values that are allocated at once.
	sealAllocation = 64 << 10
)

// writer changes records in one transaction, in ascending order of their keys, and updates the
// totals. The memory that it passes to bbolt must stay unchanged until the transaction ends.
type writer struct {
	records      *bbolt.Bucket
	cursor       *bbolt.Cursor // of records; only for Seek, because a write makes its position invalid
	totals       *totals
	level        uint64 // feature level of the state
	oldBytesRead int    // bytes of previous values since the caller has reset it

	key   []byte          // key of the current record; bbolt copies it
	small []byte          // unused memory for small stored values
	large *memory.Scratch // memory for large ones
	// next is the first key in the file that is not less than the key of the last search, or nil
	// if there is none. The file has no keys between the two, so most new records need no search.
	next      []byte
	nextKnown bool // next is valid
}

func newWriter(records *bbolt.Bucket, t *totals, level uint64, large *memory.Scratch) *writer {
	records.FillPercent = flushFill
	return &writer{records: records, cursor: records.Cursor(), totals: t, level: level, large: large}
}

// write stores a record, or deletes it if value is nil. The stored value is head followed by value;
// head is usually empty. The error is ErrCorrupt if the previous value is damaged, or an error of
// bbolt.
func (w *writer) write(key string, head, value []byte) error {
	w.key = append(w.key[:0], key...)
	var sealed []byte
	if value != nil {
		sealed = w.seal(head, value)
		value = sealed[:len(sealed)-crcBytes] // now includes the head
	}
	// The totals must lose the previous value, so it is read and verified first.
	if oldSealed, apart := w.stored(); oldSealed != nil {
		w.oldBytesRead += len(oldSealed)
		oldValue, err := unseal(w.key, oldSealed)
		if err != nil {
			return err
		}
		if value != nil && bytes.Equal(oldValue, value) {
			return nil
		}
		w.totals.remove(key, oldValue)
		// Remove the previous value, unless a plain Put will overwrite it.
		switch {
		case apart:
			err = w.records.DeleteBucket(w.key)
		case value == nil || len(sealed) >= ownBucketBytes: // the new value may get its own bucket
			err = w.records.Delete(w.key)
		}
		if err != nil {
			return err
		}
	}
	if value == nil {
		return nil
	}
	w.totals.add(key, value)
	return putRecord(w.records, w.key, sealed, w.level)
}

// stored returns the stored value of the current key, or nil if the file does not contain the key.
// apart reports whether the value is in a bucket of its own, as large chunks are.
func (w *writer) stored() (sealed []byte, apart bool) {
	if w.nextKnown && (w.next == nil || bytes.Compare(w.key, w.next) < 0) {
		return nil, false
	}
	k, v := w.cursor.Seek(w.key)
	w.next, w.nextKnown = k, true
	if !bytes.Equal(k, w.key) {
		return nil, false
	}
	return sealedValue(w.cursor, k, v), v == nil // bbolt gives nil for a bucket
}

// seal returns the stored form of a value of the current key: the value, which consists of head and
// rest, and its checksum.
func (w *writer) seal(head, rest []byte) []byte {
	value := append(append(w.allocate(len(head)+len(rest)+crcBytes), head...), rest...)
	return binary.LittleEndian.AppendUint32(value, recordCRC(w.key, value))
}

// allocate returns an empty slice with capacity n.
func (w *writer) allocate(n int) []byte {
	if n >= memory.MinScratchBytes {
		return w.large.Take(n)
	}
	if n > len(w.small) {
		w.small = make([]byte, sealAllocation)
	}
	taken := w.small[:0:n]
	w.small = w.small[n:]
	return taken
}
