package record

import (
	"bytes"
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Append appends the record of the task. Rare parts stand before the format byte, each behind a
// mark of its own, so a task without them needs no bytes for them.
func (t *Task) Append(b []byte) []byte {
	// The innermost call writes first, so the order is Separate, History, Facts, Handling.
	b = t.Handling.append(t.Facts.append(t.History.append(t.Separate.append(b))))
	b = AppendOwner(t.MemoryWait.append(b), t.By)
	used := t.hasUsage()
	if used {
		b = t.Usage.Append(append(b, usedVersion))
	}
	large := t.LargeResult != nil
	// Each format includes the fields of the lower ones, so each flag implies the next.
	earlier := len(t.Earlier) > 0 || large
	child, with := t.Parent != "" || t.Depth > 0 || earlier, !t.Options.None()
	switch {
	case large:
		b = append(b, LargeVersion)
	case earlier:
		b = append(b, earlierVersion)
	case child:
		b = append(b, childVersion)
	case with:
		b = append(b, OptionsVersion)
	default:
		b = append(b, RecordVersion)
	}
	b = wire.AppendString(b, t.ID)
	b = wire.AppendString(b, t.Namespace)
	b = wire.AppendString(b, t.Job)
	b = wire.AppendString(b, t.FoldOf)
	b = append(b, byte(t.Kind), byte(t.State))
	b = wire.AppendBytes(b, t.Body)
	b = wire.AppendInt(b, t.Timeout)
	b = wire.AppendUint(b, uint64(t.Retries))
	b = wire.AppendInt(b, int64(t.Priority))
	b = wire.AppendInt(b, t.NotBefore)
	b = wire.AppendUint(b, t.Order)
	b = wire.AppendInt(b, t.Submitted)
	b = wire.AppendUint(b, uint64(t.Attempt))
	b = wire.AppendUint(b, uint64(t.Failures))
	b = wire.AppendUint(b, uint64(t.Losses))
	b = wire.AppendString(b, t.Worker)
	b = wire.AppendUint(b, t.Incarnation)
	b = wire.AppendUint(b, t.Epoch)
	b = wire.AppendUint(b, t.Seq)
	b = wire.AppendInt(b, t.Started)
	b = wire.AppendInt(b, t.Finished)
	b = wire.AppendBool(b, t.Cancelling)
	b = wire.AppendUint(b, uint64(len(t.Causes)))
	for _, c := range t.Causes {
		b = wire.AppendString(b, c)
	}
	b = wire.AppendBytes(b, t.Outcome)
	switch {
	case with:
		b = t.Options.Append(b)
	case child:
		b = (&TaskOptions{}).Append(b) // this format has options, even if they are empty
	}
	if child {
		b = wire.AppendUint(wire.AppendString(b, t.Parent), uint64(t.Depth))
	}
	if earlier {
		b = appendEarlier(b, t.Earlier, used)
	}
	if large {
		b = t.LargeResult.AppendTo(b)
	}
	return b
}

// Formats of a task's record beyond RecordVersion. OptionsVersion has options; the record of a
// worker with labels or handlers has this format too. childVersion adds the parent of a task
// that another task submitted. earlierVersion adds the outcomes of earlier attempts. The
// options can be empty in the later formats, and so can the parent.
const (
	OptionsVersion = 2
	childVersion   = 3
	earlierVersion = 4
	// LargeVersion adds the manifest of a large result. The earlier outcomes can be empty.
	LargeVersion = 5
)

// DecodeTask decodes the result of [Task.Append]. The byte slices of the task refer to the record.
// Errors: wire.ErrCorrupt, *VersionError.
func DecodeTask(b []byte) (*Task, error) {
	r := wire.NewReader(b)
	separate := readSeparateBody(r)
	history := readTaskHistory(r)
	facts, err := readTaskFacts(r)
	if err != nil {
		return nil, err
	}
	handling, err := readHandling(r)
	if err != nil {
		return nil, err
	}
	wait := readMemoryWait(r)
	by, usage, used, v := ReadRecordHead(r)
	if v < RecordVersion || v > LargeVersion {
		return nil, &VersionError{What: "task record", Got: v, Want: LargeVersion}
	}
	t := &Task{By: by, Usage: usage, Separate: separate, History: history, Facts: facts, Handling: handling, MemoryWait: wait}
	t.ID, t.Namespace, t.Job, t.FoldOf = r.String(), r.String(), r.String(), r.String()
	t.Kind, t.State = Kind(r.Byte()), TaskState(r.Byte())
	t.Body = r.Bytes()
	t.Timeout = r.Int()
	t.Retries = uint32(r.Uint())
	t.Priority = int32(r.Int())
	t.NotBefore = r.Int()
	t.Order = r.Uint()
	t.Submitted = r.Int()
	t.Attempt, t.Failures, t.Losses = uint32(r.Uint()), uint32(r.Uint()), uint32(r.Uint())
	t.Worker = r.String()
	t.Incarnation, t.Epoch, t.Seq = r.Uint(), r.Uint(), r.Uint()
	t.Started, t.Finished = r.Int(), r.Int()
	t.Cancelling = r.Bool()
	for range r.Count() {
		t.Causes = append(t.Causes, r.String())
	}
	t.Outcome = r.Bytes()
	if v != RecordVersion {
		o, err := ReadOptions(r)
		if err != nil {
			return nil, err
		}
		if !o.None() {
			t.Options = o
		}
	}
	if v >= childVersion {
		t.Parent, t.Depth = r.String(), uint32(r.Uint())
	}
	if v >= earlierVersion {
		t.Earlier = readEarlier(r, used)
	}
	if v == LargeVersion {
		m := chunk.ReadManifest(r)
		t.LargeResult = &m
	}
	return t, r.Done()
}

// MustTask decodes the record of a finished task. It panics on an error, because the cause is a
// bug or a damaged disk and the node must not continue.
func MustTask(rec []byte) *Task {
	t, err := DecodeTask(rec)
	if err != nil {
		panic("scheduler: finished task: " + err.Error())
	}
	return t
}

// LeaveRecord copies the bytes of a decoded task that becomes live. They would keep its whole
// record in memory, and often the records beside it.
func (t *Task) LeaveRecord() {
	t.Body = bytes.Clone(t.Body)
	for i := range t.Earlier {
		t.Earlier[i].Outcome = bytes.Clone(t.Earlier[i].Outcome)
	}
}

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
	// separateBodyVersion is the mark before the record of a task with such a body.
	separateBodyVersion = 98
)

// SeparateBody refers to the record of a body.
type SeparateBody struct {
	Number, Size uint64
	Rec          Records // from which the body is read; Task.In sets it
	method       []byte  // name of the method that the body calls; not stored
}

// Key returns the key of the body's record.
func (x *SeparateBody) Key() string {
	return string(binary.BigEndian.AppendUint64([]byte(BodyPrefix), x.Number))
}

// append encodes the beginning of a task's record. x can be nil.
func (x *SeparateBody) append(b []byte) []byte {
	if x == nil {
		return b
	}
	return wire.AppendUint(wire.AppendUint(append(b, separateBodyVersion), x.Number), x.Size)
}

// readSeparateBody returns nil if the record of a task does not begin with the mark.
func readSeparateBody(r *wire.Reader) *SeparateBody {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != separateBodyVersion {
		return nil
	}
	r.Byte()
	return &SeparateBody{Number: r.Uint(), Size: r.Uint()}
}

// Bytes returns the size of the body. x can be nil.
func (x *SeparateBody) Bytes() uint64 {
	if x == nil {
		return 0
	}
	return x.Size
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
