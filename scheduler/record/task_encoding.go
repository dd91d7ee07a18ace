package record

import (
	"bytes"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// The record of a task has three sections:
//
//   - The rare fields, each behind a prefix of one byte, in a fixed order.
//   - The format, and the fields that all tasks have.
//   - The further fields of that format. Each format has all fields of the lower ones.

// The formats of a task's record beyond RecordVersion. The fields of the lower formats can be
// empty.
const (
	OptionsVersion = 2 // adds the options; a worker with labels or handlers has this format too
	formatChild    = 3 // adds Parent and Depth
	formatEarlier  = 4 // adds the outcomes of earlier attempts
	LargeVersion   = 5 // adds the manifest of a large result
)

// Append appends the record of the task.
func (t *Task) Append(b []byte) []byte {
	// Each of these calls writes its own prefix, and nothing if its field is not set.
	b = t.Separate.append(b)
	b = t.History.append(b)
	b = t.Facts.append(b)
	b = t.Handling.append(b)
	b = t.MemoryWait.append(b)
	b = AppendOwner(b, t.By)
	hasUsage := t.hasUsage()
	if hasUsage {
		b = t.Usage.Append(append(b, prefixUsage))
	}
	hasOptions := !t.Options.None()
	format := t.format(hasOptions)
	b = append(b, format)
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
	for _, cause := range t.Causes {
		b = wire.AppendString(b, cause)
	}
	b = wire.AppendBytes(b, t.Outcome)
	switch {
	case hasOptions:
		b = t.Options.Append(b)
	case format >= OptionsVersion:
		b = (&TaskOptions{}).Append(b) // this format has options, even if they are empty
	}
	if format >= formatChild {
		b = wire.AppendUint(wire.AppendString(b, t.Parent), uint64(t.Depth))
	}
	if format >= formatEarlier {
		b = appendEarlier(b, t.Earlier, hasUsage)
	}
	if format == LargeVersion {
		b = t.LargeResult.AppendTo(b)
	}
	return b
}

// format returns the lowest format that holds the task.
func (t *Task) format(hasOptions bool) byte {
	switch {
	case t.LargeResult != nil:
		return LargeVersion
	case len(t.Earlier) > 0:
		return formatEarlier
	case t.isSubtask() || t.Depth > 0:
		return formatChild
	case hasOptions:
		return OptionsVersion
	}
	return RecordVersion
}

// hasUsage reports whether the usage of any attempt is known.
func (t *Task) hasUsage() bool {
	for i := range t.Earlier {
		if t.Earlier[i].Usage.Known() {
			return true
		}
	}
	return t.Usage.Known()
}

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
	by, usage, hasUsage, format := ReadRecordHead(r)
	if format < RecordVersion || format > LargeVersion {
		return nil, &VersionError{What: "task record", Got: format, Want: LargeVersion}
	}
	task := &Task{By: by, Usage: usage, Separate: separate, History: history, Facts: facts, Handling: handling, MemoryWait: wait}
	task.ID, task.Namespace, task.Job, task.FoldOf = r.String(), r.String(), r.String(), r.String()
	task.Kind, task.State = Kind(r.Byte()), TaskState(r.Byte())
	task.Body = r.Bytes()
	task.Timeout = r.Int()
	task.Retries = uint32(r.Uint())
	task.Priority = int32(r.Int())
	task.NotBefore = r.Int()
	task.Order = r.Uint()
	task.Submitted = r.Int()
	task.Attempt, task.Failures, task.Losses = uint32(r.Uint()), uint32(r.Uint()), uint32(r.Uint())
	task.Worker = r.String()
	task.Incarnation, task.Epoch, task.Seq = r.Uint(), r.Uint(), r.Uint()
	task.Started, task.Finished = r.Int(), r.Int()
	task.Cancelling = r.Bool()
	for range r.Count() {
		task.Causes = append(task.Causes, r.String())
	}
	task.Outcome = r.Bytes()
	if format >= OptionsVersion {
		options, err := ReadOptions(r)
		if err != nil {
			return nil, err
		}
		if !options.None() {
			task.Options = options
		}
	}
	if format >= formatChild {
		task.Parent, task.Depth = r.String(), uint32(r.Uint())
	}
	if format >= formatEarlier {
		task.Earlier = readEarlier(r, hasUsage)
	}
	if format == LargeVersion {
		task.LargeResult = new(chunk.ReadManifest(r))
	}
	return task, r.Done()
}

// MustDecodeTask decodes the record of a finished task. It panics on an error, because the cause is a
// bug or a damaged disk and the node must not continue.
func MustDecodeTask(rec []byte) *Task {
	task, err := DecodeTask(rec)
	if err != nil {
		panic("scheduler: finished task: " + err.Error())
	}
	return task
}

// CloneBuffers gives a decoded task that becomes live its own copies of its byte slices. These would
// otherwise keep its whole record in memory, and often the records beside it.
func (t *Task) CloneBuffers() {
	t.Body = bytes.Clone(t.Body)
	for i := range t.Earlier {
		t.Earlier[i].Outcome = bytes.Clone(t.Earlier[i].Outcome)
	}
}
