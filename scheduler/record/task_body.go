package record

import (
	"encoding/binary"

	"farm/internal/base/wire"
)

// All live tasks are in memory, and each change of a task writes its whole record. So from the
// level SeparateBodies on, a large body of the kind Run has a record of its own, which Load leaves
// on disk:
//
//	z/<number>   the body
//
// The number is the first Order of the task, so new bodies go to the end of the records. The record
// stays while the task waits, runs, ends and is retried, and goes when the finished task is
// removed. Cancelling a job touches none of its bodies.

// The records of large bodies.
const (
	BodyPrefix = "z/"
	// SeparateBodyBytes is the least size of such a body. A smaller one needs about as much memory
	// as the rest of its task.
	SeparateBodyBytes = 1 << 10
	// prefixSeparateBody is the prefix of a SeparateBody in the record of its task.
	prefixSeparateBody = 98
)

// SeparateBody refers to the record of a body.
type SeparateBody struct {
	Number, Size uint64
	Rec          Records // from which the body is read; Task.In sets it
	method       []byte  // name of the method that the body calls; not stored
}

// Key returns the key of the body's record.
func (s *SeparateBody) Key() string {
	return string(binary.BigEndian.AppendUint64([]byte(BodyPrefix), s.Number))
}

// append encodes the reference behind its prefix, or nothing if s is nil.
func (s *SeparateBody) append(b []byte) []byte {
	if s == nil {
		return b
	}
	b = append(b, prefixSeparateBody)
	b = wire.AppendUint(b, s.Number)
	return wire.AppendUint(b, s.Size)
}

// readSeparateBody returns nil if the record of a task does not begin with the prefix.
func readSeparateBody(r *wire.Reader) *SeparateBody {
	if !skipPrefix(r, prefixSeparateBody) {
		return nil
	}
	return &SeparateBody{Number: r.Uint(), Size: r.Uint()}
}

// Bytes returns the size of the body. s can be nil.
func (s *SeparateBody) Bytes() uint64 {
	if s == nil {
		return 0
	}
	return s.Size
}

// ReadBody returns the body of a task, from its own record if it is large. It is a read of the
// state, and needs the same lock. The large body of a task that the state has removed is nil.
func (t *Task) ReadBody() []byte {
	if t.Separate == nil {
		return t.Body
	}
	b := t.Separate.Rec.Get(t.Separate.Key())
	if b == nil {
		return nil
	}
	return b[1:] // the first byte is the format
}

// BodyBytes returns the size of the task's body without reading it.
func (t *Task) BodyBytes() int { return len(t.Body) + int(t.Separate.Bytes()) }

// In lets a decoded task read its body and history from the records, and returns the task.
func (t *Task) In(rec Records) *Task {
	if t.Separate != nil {
		t.Separate.Rec = rec
		t.KeepMethod()
	}
	if t.History != nil {
		t.History.rec = rec
	}
	return t
}

// HasFurtherRecords reports whether the body or the history of a task has records of its own.
func (t *Task) HasFurtherRecords() bool { return t.Separate != nil || t.History != nil }

// DeleteFurtherRecords removes the records of a task's body and history.
func (t *Task) DeleteFurtherRecords(rec Records) {
	if t.Separate != nil {
		rec.Delete(t.Separate.Key())
	}
	for _, key := range t.HistoryKeys() {
		rec.Delete(key)
	}
}
