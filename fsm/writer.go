package fsm

import (
	"bytes"

	"go.etcd.io/bbolt"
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
	records *bbolt.Bucket
	cursor  *bbolt.Cursor // of records; only for Seek, because a write makes its position invalid
	totals  *totals
	level   uint64 // feature level of the state
	read    int    // bytes of previous values since the caller has reset it

	key    []byte // key of the current record; bbolt copies it
	sealed []byte // memory for stored values
	// next is the first key in the file that is not less than the key of the last search, or nil
	// if there is none. The file has no keys between the two, so most new records need no search.
	next      []byte
	nextKnown bool // next is valid
}

func newWriter(records *bbolt.Bucket, t *totals, level uint64) *writer {
	records.FillPercent = flushFill
	return &writer{records: records, cursor: records.Cursor(), totals: t, level: level}
}

// write stores a record, or deletes it if value is nil. The error is ErrCorrupt if the previous
// value is damaged, or an error of bbolt.
func (w *writer) write(key string, value []byte) error {
	w.key = append(w.key[:0], key...)
	if old, apart := w.stored(); old != nil {
		w.read += len(old)
		v, err := unseal(w.key, old)
		if err != nil {
			return err
		}
		if value != nil && bytes.Equal(v, value) {
			return nil
		}
		w.totals.remove(key, v)
		switch {
		case apart:
			err = w.records.DeleteBucket(w.key)
		case value == nil || len(value)+crcBytes >= apartBytes: // the new value may be stored apart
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
	return putRecord(w.records, w.key, w.seal(value), w.level)
}

// stored returns the stored value of the current key, or nil if the file does not contain the key.
// apart reports whether the value is stored apart.
func (w *writer) stored() (sealed []byte, apart bool) {
	if w.nextKnown && (w.next == nil || bytes.Compare(w.key, w.next) < 0) {
		return nil, false
	}
	k, v := w.cursor.Seek(w.key)
	w.next, w.nextKnown = k, true
	if !bytes.Equal(k, w.key) {
		return nil, false
	}
	return sealedValue(w.cursor, k, v), v == nil
}

// seal returns the stored form of a value of the current key.
func (w *writer) seal(value []byte) []byte {
	n := len(value) + crcBytes
	if n > cap(w.sealed)-len(w.sealed) {
		w.sealed = make([]byte, 0, max(n, sealAllocation))
	}
	at := len(w.sealed)
	w.sealed = appendSealed(w.sealed, w.key, value)
	return w.sealed[at:len(w.sealed):len(w.sealed)]
}
