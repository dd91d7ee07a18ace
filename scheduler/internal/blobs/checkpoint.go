package blobs

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A checkpoint is the progress that an attempt saves for the later attempts of its task. A task has
// one for each of its inputs, so that the fate of an input does not depend on the others.
//
// A checkpoint outlives the attempt, but the changes of that attempt do not. It therefore has a
// basis, which identifies everything that the attempt has read from the farm. Attempts with another
// basis do not get it.
//
// Two attempts of a task share its checkpoint. The state cannot read their progress, so it counts
// their saves. An attempt that has saved less often than the other replaces the checkpoint only
// when it has overtaken it, also after the other has ended.
//
// The checkpoint of a program can hold a bundle of files, which counts for MaxFileBytes.
//
// The checkpoints of a task are removed when it succeeds, is divided, is replaced by a retry of its
// job, is removed or expires. A Retry keeps them, and a Replace can first hand them over to its
// tasks.

// Limits of checkpoints.
const (
	MaxCheckpointBytes      = 1 << 20 // size of one checkpoint
	MaxCheckpoints          = 100_000 // checkpoints in the farm
	MaxTotalCheckpointBytes = 1 << 30 // their size together
	// An attempt can save a checkpoint CheckpointBurst times at once, and once more after each
	// CheckpointInterval, which is in nanoseconds.
	CheckpointBurst    = 10
	CheckpointInterval = record.Second
)

// Checkpoints has the checkpoints of all tasks.
//
//	C/<task>/<input>   the description of a checkpoint
//	d/<task>/<input>   its data, which Load need not read
type Checkpoints struct {
	rec    record.Records
	files  *FileStore
	byTask map[string][]*checkpoint // sorted by input
	count  int
	bytes  uint64
}

// checkpoint describes a stored checkpoint.
type checkpoint struct {
	task     string
	input    uint32
	lastSave       // the command that has stored it
	saved    int64 // log time
	size     uint64
	basis    chunk.Hash
	files    *chunk.Manifest // can be nil

	competitor lastSave // of the task's other attempt at that time; zero if there was none
	lead       uint64   // number of saves that the other attempt needs to catch up
}

// lastSave is the newest accepted SaveCheckpoint of an attempt for one input.
type lastSave struct {
	attempt   uint32
	number    uint64 // SaveCheckpoint.Number
	paidUntil int64  // log time from which the attempt has its whole CheckpointBurst again
}

// NewCheckpoints returns a list without checkpoints, which holds their bundles in files.
func NewCheckpoints(rec record.Records, files *FileStore) Checkpoints {
	return Checkpoints{rec: rec, files: files, byTask: map[string][]*checkpoint{}}
}

// SaveAllowed checks the limits for a checkpoint of a current attempt of t. full is the reason why
// the disks count as full, or empty.
func (l *Checkpoints) SaveAllowed(c *record.SaveCheckpoint, t *record.Task, full string, now int64, level uint64) record.Result {
	size := uint64(len(c.Data))
	old, others := l.get(c.Task, c.Input), l.bytes
	if old != nil {
		others -= old.size
	}
	const remedy = `failed and cancelled tasks keep their checkpoints, see "farm task list --state failed"`
	switch last, own := old.lastSaveOf(c.Attempt); {
	case own && c.Number <= last.number:
		return record.Result{Code: record.Duplicate}
	case size == 0:
		return record.Refuse(record.Invalid, "the checkpoint is empty")
	case size > MaxCheckpointBytes:
		return record.Refuse(record.Limit, "the checkpoint has %d bytes; the limit is %d", size, MaxCheckpointBytes)
	case full != "":
		return record.Refuse(record.Limit, "the farm takes no checkpoints: %s", full)
	// Each save moves paidUntil ahead by one CheckpointInterval, as in a token bucket.
	case own && last.paidUntil-now > (CheckpointBurst-1)*CheckpointInterval:
		return record.Refuse(record.Limit, "the attempt saves too often: after %d checkpoints, the limit is one in each second", CheckpointBurst)
	case old == nil && l.count >= MaxCheckpoints:
		return record.Refuse(record.Limit, "the farm has %d checkpoints, which is the limit: %s", l.count, remedy)
	case others+size > MaxTotalCheckpointBytes:
		return record.Refuse(record.Limit, "the checkpoints in the farm would have %d bytes, and the limit is %d: %s", others+size, MaxTotalCheckpointBytes, remedy)
	case c.Files != nil && level < since.CheckpointFiles:
		return record.Refuse(record.Invalid, "a checkpoint with files needs feature level %d", since.CheckpointFiles)
	case c.Files != nil && !t.Options.WorkKind().Has(kinds.KeptFiles):
		return record.Refuse(record.Invalid, "a task of this kind cannot save files")
	}
	return l.files.admit(c.Files, record.MaxAttachedBytes, "the files of the checkpoint", &NewFiles{})
}

// Save applies a command that SaveAllowed has accepted. If the other attempt of the task has saved
// more often, it only counts the command.
func (l *Checkpoints) Save(c *record.SaveCheckpoint, t *record.Task, basis chunk.Hash, now int64) {
	old := l.get(c.Task, c.Input)
	last, _ := old.lastSaveOf(c.Attempt)
	save := lastSave{attempt: c.Attempt, number: c.Number, paidUntil: max(last.paidUntil, now) + CheckpointInterval}
	if lead := old.leadOver(c.Attempt); lead > 0 {
		old.competitor, old.lead = save, lead-1
		l.describe(old)
		return
	}
	x := &checkpoint{task: c.Task, input: c.Input, lastSave: save, saved: now, size: uint64(len(c.Data)), basis: basis, files: c.Files}
	if other := t.OtherAttempt(c.Attempt); other != nil {
		x.competitor, _ = old.lastSaveOf(other.Attempt)
		x.lead = old.leadOver(other.Attempt) + 1
	}
	l.put(x, c.Data)
}

// lastSaveOf returns what the checkpoint, which can be nil, knows about an attempt.
func (x *checkpoint) lastSaveOf(attempt uint32) (last lastSave, known bool) {
	switch {
	case x == nil:
	case x.attempt == attempt:
		return x.lastSave, true
	case x.competitor.attempt == attempt:
		// paidUntil is 0 if the other attempt has never saved.
		return x.competitor, x.competitor.paidUntil != 0
	}
	return lastSave{attempt: attempt}, false
}

// leadOver returns the number of saves by which the checkpoint, which can be nil, is ahead of an
// attempt.
func (x *checkpoint) leadOver(attempt uint32) uint64 {
	if x == nil || x.competitor.attempt != attempt {
		return 0
	}
	return x.lead
}

// Data returns the checkpoint of an input, or nil if it has none with that basis. The caller must
// not change it.
func (l *Checkpoints) Data(task string, input uint32, basis chunk.Hash) []byte {
	if x := l.get(task, input); x != nil && x.basis == basis {
		// The first byte is the format.
		return l.rec.Get(x.key(CheckpointDataPrefix))[1:]
	}
	return nil
}

// Has reports whether a task has a checkpoint.
func (l *Checkpoints) Has(task string) bool { return len(l.byTask[task]) > 0 }

// Summary returns the size of all checkpoints of a task in bytes, and the log time of the newest
// one. Both are 0 if it has none.
func (l *Checkpoints) Summary(task string) (size uint64, saved int64) {
	for _, x := range l.byTask[task] {
		size, saved = size+x.size, max(saved, x.saved)
	}
	return size, saved
}

// FilesOfInput returns the bundle in the checkpoint of an input, or nil.
func (l *Checkpoints) FilesOfInput(task string, input uint32) *chunk.Manifest {
	if x := l.get(task, input); x != nil {
		return x.files
	}
	return nil
}

// FilesOf returns the bundles in all checkpoints of a task.
func (l *Checkpoints) FilesOf(task string) (list []*chunk.Manifest) {
	for _, x := range l.byTask[task] {
		if x.files != nil {
			list = append(list, x.files)
		}
	}
	return list
}

// AllFiles returns the bundles in all checkpoints, in the order of their tasks' IDs.
func (l *Checkpoints) AllFiles() (list []*chunk.Manifest) {
	var tasks []string
	for task := range l.byTask { // sorted below
		tasks = append(tasks, task)
	}
	slices.Sort(tasks)
	for _, task := range tasks {
		list = append(list, l.FilesOf(task)...)
	}
	return list
}

// Usages returns the usage of MaxCheckpoints and of MaxTotalCheckpointBytes.
func (l *Checkpoints) Usages() (count, bytes record.LimitUsage) {
	return record.Usage("checkpoints", l.count, MaxCheckpoints), record.Usage("checkpoint_bytes", l.bytes, MaxTotalCheckpointBytes)
}

// CountCutShort counts the current attempt of a task as one that its worker has cut short. InVain
// counts such attempts since the last one that has saved a checkpoint.
func (l *Checkpoints) CountCutShort(t *record.Task) {
	c := &t.EnsureOptions().CutShort
	c.All, c.InVain = min(c.All+1, record.CirclingAtAll), min(c.InVain+1, record.CirclingAtAll)
	for _, x := range l.byTask[t.ID] {
		if x.attempt == t.Attempt {
			c.InVain = 0
		}
	}
}

// HandOver moves the checkpoint of an input, if it has one, to a new task that has only this input.
func (l *Checkpoints) HandOver(from string, input uint32, to string) {
	i, found := l.find(from, input)
	if !found {
		return
	}
	old := l.byTask[from][i]
	data := slices.Clone(l.rec.Get(old.key(CheckpointDataPrefix))[1:])
	// It belongs to no attempt of the new task, whose numbers begin again.
	l.put(&checkpoint{task: to, saved: old.saved, size: old.size, basis: old.basis, files: old.files}, data)
	l.delete(old)
	l.byTask[from] = slices.Delete(l.byTask[from], i, i+1)
	if len(l.byTask[from]) == 0 {
		delete(l.byTask, from)
	}
}

// Remove removes the checkpoints of a task.
func (l *Checkpoints) Remove(task string) {
	if l.count == 0 {
		return
	}
	for _, x := range l.byTask[task] {
		l.delete(x)
	}
	delete(l.byTask, task)
}

// delete removes the records of a checkpoint. The caller must remove it from byTask.
func (l *Checkpoints) delete(x *checkpoint) {
	l.rec.Delete(x.key(CheckpointPrefix))
	l.rec.Delete(x.key(CheckpointDataPrefix))
	l.files.Release(x.files, 0)
	l.count, l.bytes = l.count-1, l.bytes-x.size
}

// get returns a checkpoint, or nil.
func (l *Checkpoints) get(task string, input uint32) *checkpoint {
	if i, found := l.find(task, input); found {
		return l.byTask[task][i]
	}
	return nil
}

func (l *Checkpoints) find(task string, input uint32) (int, bool) {
	return slices.BinarySearchFunc(l.byTask[task], input, func(x *checkpoint, input uint32) int { return cmp.Compare(x.input, input) })
}

// put stores a checkpoint.
func (l *Checkpoints) put(x *checkpoint, data []byte) {
	l.files.hold(x.files)
	if old := l.get(x.task, x.input); old != nil {
		l.files.Release(old.files, 0)
	}
	l.add(x)
	l.describe(x)
	l.rec.Put(x.key(CheckpointDataPrefix), slices.Concat([]byte{record.RecordVersion}, data))
}

// add adds or replaces a checkpoint in memory.
func (l *Checkpoints) add(x *checkpoint) {
	l.bytes += x.size
	list := l.byTask[x.task]
	i, found := l.find(x.task, x.input)
	if found {
		l.bytes -= list[i].size
		list[i] = x
		return
	}
	l.byTask[x.task] = slices.Insert(list, i, x)
	l.count++
}

// The beginnings of the keys of a checkpoint's records.
const (
	CheckpointPrefix     = "C/"
	CheckpointDataPrefix = "d/"
)

// contestedCheckpointVersion is the format of the record of a checkpoint that two attempts share.
const contestedCheckpointVersion = 86

// key returns the key of one of its records. The input has a fixed length, so no two checkpoints
// share a key.
func (x *checkpoint) key(prefix string) string {
	return prefix + x.task + "/" + string(binary.BigEndian.AppendUint64(nil, uint64(x.input)))
}

// describe writes the record that describes a checkpoint.
func (l *Checkpoints) describe(x *checkpoint) {
	version := byte(record.RecordVersion)
	if x.competitor.attempt != 0 {
		version = contestedCheckpointVersion
	}
	b := wire.AppendUint(wire.AppendString([]byte{version}, x.task), uint64(x.input))
	b = wire.AppendUint(wire.AppendUint(b, uint64(x.attempt)), x.number)
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, x.saved), x.paidUntil), x.size)
	b = append(b, x.basis[:]...)
	if version == contestedCheckpointVersion {
		b = wire.AppendUint(wire.AppendUint(b, uint64(x.competitor.attempt)), x.competitor.number)
		b = wire.AppendUint(wire.AppendInt(b, x.competitor.paidUntil), x.lead)
	}
	if x.files != nil {
		b = x.files.AppendTo(b)
	}
	l.rec.Put(x.key(CheckpointPrefix), b)
}

// Load reads the descriptions of all checkpoints, but not their data.
func (l *Checkpoints) Load() error { return record.LoadEach(l.rec, CheckpointPrefix, l.load) }

func (l *Checkpoints) load(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != contestedCheckpointVersion {
		return &record.VersionError{What: "checkpoint record", Got: version, Want: record.RecordVersion}
	}
	x := &checkpoint{task: r.String(), input: uint32(r.Uint())}
	x.attempt, x.number, x.saved, x.paidUntil, x.size = uint32(r.Uint()), r.Uint(), r.Int(), r.Int(), r.Uint()
	copy(x.basis[:], r.Fixed(chunk.HashBytes))
	if version == contestedCheckpointVersion {
		x.competitor, x.lead = lastSave{uint32(r.Uint()), r.Uint(), r.Int()}, r.Uint()
	}
	if len(r.Rest()) > 0 {
		x.files = new(chunk.ReadManifest(r))
	}
	l.add(x)
	return r.Done()
}

// CheckData returns an error unless the data that a record describes is complete.
func (l *Checkpoints) CheckData(key string, b []byte) error {
	r := wire.NewReader(b)
	r.Byte()
	x := l.get(r.String(), uint32(r.Uint()))
	if x == nil || key != x.key(CheckpointPrefix) || uint64(len(l.rec.Get(x.key(CheckpointDataPrefix)))) != 1+x.size {
		return errors.New("the data of the checkpoint is incomplete")
	}
	return nil
}
