package blobs

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
)

func (l *CheckpointList) Has(task string) bool { return len(l.ByTask[task]) > 0 }

func (l *CheckpointList) FilesOf(task string) (list []*chunk.Manifest) {
	for _, x := range l.ByTask[task] {
		if x.Files != nil {
			list = append(list, x.Files)
		}
	}
	return list
}

// The data of a checkpoint has a record of its own, so that Load need not read it.
const (
	CheckpointPrefix     = "C/"
	CheckpointDataPrefix = "d/"
)

// contestedCheckpointVersion is the format of the record of a checkpoint with a competitor.
const contestedCheckpointVersion = 86

// Checkpoint describes a stored checkpoint.
type Checkpoint struct {
	Task     string
	Input    uint32
	LastSave       // the command that has stored it
	Saved    int64 // log time
	Size     uint64
	Basis    chunk.Hash
	Files    *chunk.Manifest // can be nil

	Competitor LastSave // of the attempt that ran beside that command; zero if there was none
	Lead       uint64   // number of saves that the competitor needs to catch up
}

// LastSave is the newest accepted SaveCheckpoint of an attempt for one input.
type LastSave struct {
	Attempt   uint32
	Number    uint64 // SaveCheckpoint.Number
	PaidUntil int64  // log time from which the attempt has its whole CheckpointBurst again
}

// LastSaveOf returns what the checkpoint, which can be nil, knows about an attempt.
func (x *Checkpoint) LastSaveOf(attempt uint32) (last LastSave, known bool) {
	switch {
	case x == nil:
	case x.Attempt == attempt:
		return x.LastSave, true
	case x.Competitor.Attempt == attempt:
		return x.Competitor, x.Competitor.PaidUntil != 0
	}
	return LastSave{Attempt: attempt}, false
}

// LeadOver returns the number of saves by which the checkpoint, which can be nil, is ahead of an
// attempt.
func (x *Checkpoint) LeadOver(attempt uint32) uint64 {
	if x == nil || x.Competitor.Attempt != attempt {
		return 0
	}
	return x.Lead
}

// Key returns the key of one of its records. The input has a fixed length, so no two checkpoints
// share a key.
func (x *Checkpoint) Key(prefix string) string {
	return prefix + x.Task + "/" + string(binary.BigEndian.AppendUint64(nil, uint64(x.Input)))
}

// CheckpointList has the checkpoints of all tasks.
type CheckpointList struct {
	Rec    record.Records
	Files  *FileStore
	ByTask map[string][]*Checkpoint // sorted by input
	Count  int
	Bytes  uint64
}

func (l *CheckpointList) find(task string, input uint32) (int, bool) {
	return slices.BinarySearchFunc(l.ByTask[task], input, func(x *Checkpoint, input uint32) int { return cmp.Compare(x.Input, input) })
}

// Get returns a checkpoint, or nil.
func (l *CheckpointList) Get(task string, input uint32) *Checkpoint {
	if i, found := l.find(task, input); found {
		return l.ByTask[task][i]
	}
	return nil
}

// add adds or replaces a checkpoint in memory.
func (l *CheckpointList) add(x *Checkpoint) {
	l.Bytes += x.Size
	list := l.ByTask[x.Task]
	i, found := l.find(x.Task, x.Input)
	if found {
		l.Bytes -= list[i].Size
		list[i] = x
		return
	}
	l.ByTask[x.Task] = slices.Insert(list, i, x)
	l.Count++
}

// Put stores a checkpoint.
func (l *CheckpointList) Put(x *Checkpoint, data []byte) {
	l.Files.hold(x.Files)
	if old := l.Get(x.Task, x.Input); old != nil {
		l.Files.Release(old.Files, 0)
	}
	l.add(x)
	l.Describe(x)
	l.Rec.Put(x.Key(CheckpointDataPrefix), slices.Concat([]byte{record.RecordVersion}, data))
}

// Describe writes the record that describes a checkpoint.
func (l *CheckpointList) Describe(x *Checkpoint) {
	version := byte(record.RecordVersion)
	if x.Competitor.Attempt != 0 {
		version = contestedCheckpointVersion
	}
	b := wire.AppendUint(wire.AppendString([]byte{version}, x.Task), uint64(x.Input))
	b = wire.AppendUint(wire.AppendUint(b, uint64(x.Attempt)), x.Number)
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, x.Saved), x.PaidUntil), x.Size)
	b = append(b, x.Basis[:]...)
	if version == contestedCheckpointVersion {
		b = wire.AppendUint(wire.AppendUint(b, uint64(x.Competitor.Attempt)), x.Competitor.Number)
		b = wire.AppendUint(wire.AppendInt(b, x.Competitor.PaidUntil), x.Lead)
	}
	if x.Files != nil {
		b = x.Files.AppendTo(b)
	}
	l.Rec.Put(x.Key(CheckpointPrefix), b)
}

func (l *CheckpointList) Load(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != contestedCheckpointVersion {
		return &record.VersionError{What: "checkpoint record", Got: version, Want: record.RecordVersion}
	}
	x := &Checkpoint{Task: r.String(), Input: uint32(r.Uint())}
	x.Attempt, x.Number, x.Saved, x.PaidUntil, x.Size = uint32(r.Uint()), r.Uint(), r.Int(), r.Int(), r.Uint()
	copy(x.Basis[:], r.Fixed(chunk.HashBytes))
	if version == contestedCheckpointVersion {
		x.Competitor, x.Lead = LastSave{uint32(r.Uint()), r.Uint(), r.Int()}, r.Uint()
	}
	if len(r.Rest()) > 0 {
		x.Files = new(chunk.ReadManifest(r))
	}
	l.add(x)
	return r.Done()
}

// CheckData returns an error unless the data that a record describes is complete.
func (l *CheckpointList) CheckData(key string, b []byte) error {
	r := wire.NewReader(b)
	r.Byte()
	x := l.Get(r.String(), uint32(r.Uint()))
	if x == nil || key != x.Key(CheckpointPrefix) || uint64(len(l.Rec.Get(x.Key(CheckpointDataPrefix)))) != 1+x.Size {
		return errors.New("the data of the checkpoint is incomplete")
	}
	return nil
}

// Remove removes the checkpoints of a task.
func (l *CheckpointList) Remove(task string) {
	if l.Count == 0 {
		return
	}
	for _, x := range l.ByTask[task] {
		l.delete(x)
	}
	delete(l.ByTask, task)
}

// delete removes the records of a checkpoint. The caller must remove it from ByTask.
func (l *CheckpointList) delete(x *Checkpoint) {
	l.Rec.Delete(x.Key(CheckpointPrefix))
	l.Rec.Delete(x.Key(CheckpointDataPrefix))
	l.Files.Release(x.Files, 0)
	l.Count, l.Bytes = l.Count-1, l.Bytes-x.Size
}
