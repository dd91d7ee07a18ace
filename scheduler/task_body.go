package scheduler

import (
	"bytes"
	"encoding/binary"
	"errors"

	"farm/internal/base/wire"
)

// All live tasks are in memory, and each change of a task writes its whole record. So from the level separateBodies on, a
// large body of the kind Run has a record of its own, which Load leaves on disk:
//
//	z/<number>   the body
//
// The number is the first Order of the task, so new bodies go to the end of the records. The record stays while the task
// waits, runs, ends and is retried, and goes when the finished task is removed. Cancelling a job touches none of its bodies.
const (
	bodyPrefix = "z/"
	// separateBodyBytes is the least size of such a body. A smaller one needs about as much memory as the rest of its task.
	separateBodyBytes = 1 << 10
	// separateBodyVersion is the mark before the record of a task with such a body.
	separateBodyVersion = 98
)

// separateBody refers to the record of a body.
type separateBody struct {
	number, size uint64
	rec          Records
	method       []byte // see keepMethod; not stored
}

func (x *separateBody) key() string {
	return string(binary.BigEndian.AppendUint64([]byte(bodyPrefix), x.number))
}

// append encodes the beginning of a task's record. x can be nil.
func (x *separateBody) append(b []byte) []byte {
	if x == nil {
		return b
	}
	return wire.AppendUint(wire.AppendUint(append(b, separateBodyVersion), x.number), x.size)
}

// readSeparateBody returns nil if the record of a task does not begin with the mark.
func readSeparateBody(r *wire.Reader) *separateBody {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != separateBodyVersion {
		return nil
	}
	r.Byte()
	return &separateBody{number: r.Uint(), size: r.Uint()}
}

// bytes returns the size of the body. x can be nil.
func (x *separateBody) bytes() uint64 {
	if x == nil {
		return 0
	}
	return x.size
}

// ReadBody returns the body of a task, from its own record if it is large. It is a read of the state, and needs the same lock. The
// large body of a task that the state has removed is nil.
func (t *TaskRecord) ReadBody() []byte {
	if t.separate == nil {
		return t.Body
	}
	b := t.separate.rec.Get(t.separate.key())
	if b == nil {
		return nil
	}
	return b[1:] // the first byte is the format
}

// BodyBytes returns the size of the task's body without reading it.
func (t *TaskRecord) BodyBytes() int { return len(t.Body) + int(t.separate.bytes()) }

// in lets a decoded task read its body and history from the records, and returns the task.
func (t *TaskRecord) in(rec Records) *TaskRecord {
	if t.separate != nil {
		t.separate.rec = rec
		t.keepMethod()
	}
	if t.history != nil {
		t.history.rec = rec
	}
	return t
}

// setBody stores a copy of the body of a task. A task that is new must become live next.
func (s *State) setBody(t *TaskRecord, body []byte) {
	x := separateBody{number: s.Order + 1, size: uint64(len(body)), rec: s.rec}
	isNew := t.Order == 0
	switch {
	case t.separate != nil:
		x.number = t.separate.number
	case !isNew || len(body) < separateBodyBytes || t.Kind != Run || s.Level < separateBodies:
		t.Body = bytes.Clone(body)
		return
	}
	t.Body, t.separate = nil, new(x)
	s.rec.Put(x.key(), append([]byte{recordVersion}, body...))
	t.keepMethod()
}

// hasFurtherRecords reports whether the body or the history of a task has records of its own.
func (t *TaskRecord) hasFurtherRecords() bool { return t.separate != nil || t.history != nil }

// deleteFurtherRecords removes the records of a task's body and history.
func (t *TaskRecord) deleteFurtherRecords(rec Records) {
	if t.separate != nil {
		rec.Delete(t.separate.key())
	}
	for _, key := range t.historyKeys() {
		rec.Delete(key)
	}
}

// bodySizes has the sizes of the bodies that tasks refer to, by the keys of their records.
type bodySizes map[string]uint64

func (l bodySizes) add(t *TaskRecord) {
	if t.separate != nil {
		l[t.separate.key()] = t.separate.size
	}
}

// check compares the record of a body with its task, and takes it off the list.
func (l bodySizes) check(key string, b []byte) error {
	size, known := l[key]
	delete(l, key)
	if !known || uint64(len(b)) != size+1 {
		return errors.New("no task has this body")
	}
	return nil
}
