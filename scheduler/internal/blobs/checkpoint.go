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
// A slow task can get a second attempt, and the two attempts share its checkpoint. The state cannot
// read their progress, so it counts their saves. The attempt that has saved less often is the
// competitor. It replaces the checkpoint only when it has caught up, even if the other attempt has
// ended by then.
//
// The checkpoint of a program can hold a bundle of files, which counts for MaxFileBytes.
//
// The checkpoints of a task are removed when it succeeds, is divided, is removed or expires. A
// retry of the task keeps them. A retry of its job replaces the task by new ones and removes its
// checkpoints, but can first hand them over to the new tasks.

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
	input    uint32 // index among the inputs of the task
	lastSave        // of the attempt that has stored it
	savedAt  int64  // log time
	size     uint64
	basis    chunk.Hash
	files    *chunk.Manifest // can be nil

	competitor lastSave // of the task's other attempt; zero if there was none
	lead       uint64   // number of saves that the competitor needs to catch up
}

// lastSave is the newest accepted SaveCheckpoint of an attempt for one input.
type lastSave struct {
	attempt uint32
	number  uint64 // SaveCheckpoint.Number
	// refilledAt limits the rate of saves, as in a token bucket. It is the log time from which the
	// attempt has its whole CheckpointBurst again, and each save moves it by one
	// CheckpointInterval. It is 0 if the attempt has never saved.
	refilledAt int64
}

// NewCheckpoints returns a table without checkpoints. It holds their bundles in the given
// FileStore.
func NewCheckpoints(rec record.Records, files *FileStore) Checkpoints {
	return Checkpoints{rec: rec, files: files, byTask: map[string][]*checkpoint{}}
}

// SaveAllowed checks the limits for a checkpoint of a current attempt of the task. fullReason tells
// why the disks count as full, and is empty if they do not.
func (c *Checkpoints) SaveAllowed(cmd *record.SaveCheckpoint, task *record.Task, fullReason string, now int64, level uint64) record.Result {
	size := uint64(len(cmd.Data))
	old := c.get(cmd.Task, cmd.Input)
	otherBytes := c.bytes // without the checkpoint that the command replaces
	if old != nil {
		otherBytes -= old.size
	}
	const remedy = `failed and cancelled tasks keep their checkpoints, see "farm task list --state failed"`
	last, hasSaved := old.lastSaveOf(cmd.Attempt)
	hasUsedUpBurst := hasSaved && last.refilledAt-now > (CheckpointBurst-1)*CheckpointInterval
	switch {
	case hasSaved && cmd.Number <= last.number:
		return record.Result{Code: record.Duplicate}
	case size == 0:
		return record.Refuse(record.Invalid, "the checkpoint is empty")
	case size > MaxCheckpointBytes:
		return record.Refuse(record.Limit, "the checkpoint has %d bytes; the limit is %d", size, MaxCheckpointBytes)
	case fullReason != "":
		return record.Refuse(record.Limit, "the farm takes no checkpoints: %s", fullReason)
	case hasUsedUpBurst:
		return record.Refuse(record.Limit, "the attempt saves too often: after %d checkpoints, the limit is one in each second", CheckpointBurst)
	case old == nil && c.count >= MaxCheckpoints:
		return record.Refuse(record.Limit, "the farm has %d checkpoints, which is the limit: %s", c.count, remedy)
	case otherBytes+size > MaxTotalCheckpointBytes:
		return record.Refuse(record.Limit, "the checkpoints in the farm would have %d bytes, and the limit is %d: %s", otherBytes+size, MaxTotalCheckpointBytes, remedy)
	case cmd.Files != nil && level < since.CheckpointFiles:
		return record.Refuse(record.Invalid, "a checkpoint with files needs feature level %d", since.CheckpointFiles)
	case cmd.Files != nil && !task.Options.WorkKind().Has(kinds.KeptFiles):
		return record.Refuse(record.Invalid, "a task of this kind cannot save files")
	}
	return c.files.admit(cmd.Files, record.MaxAttachedBytes, "the files of the checkpoint", &NewFiles{})
}

// Save applies a command that SaveAllowed has accepted. If the other attempt of the task has saved
// more often, it only counts the command.
func (c *Checkpoints) Save(cmd *record.SaveCheckpoint, task *record.Task, basis chunk.Hash, now int64) {
	old := c.get(cmd.Task, cmd.Input)
	last, _ := old.lastSaveOf(cmd.Attempt)
	save := lastSave{attempt: cmd.Attempt, number: cmd.Number, refilledAt: max(last.refilledAt, now) + CheckpointInterval}
	if isBehind := old.leadOver(cmd.Attempt) > 0; isBehind {
		old.competitor = save
		old.lead--
		c.putDescription(old)
		return
	}
	cp := &checkpoint{task: cmd.Task, input: cmd.Input, lastSave: save, savedAt: now, size: uint64(len(cmd.Data)), basis: basis, files: cmd.Files}
	if other := task.OtherAttempt(cmd.Attempt); other != nil {
		cp.competitor, _ = old.lastSaveOf(other.Attempt)
		cp.lead = old.leadOver(other.Attempt) + 1
	}
	c.put(cp, cmd.Data)
}

// lastSaveOf returns the last save of an attempt, as far as the checkpoint knows it. The checkpoint
// can be nil.
func (cp *checkpoint) lastSaveOf(attempt uint32) (last lastSave, hasSaved bool) {
	if cp != nil && cp.attempt == attempt {
		return cp.lastSave, true
	}
	if cp != nil && cp.competitor.attempt == attempt {
		return cp.competitor, cp.competitor.refilledAt != 0
	}
	return lastSave{attempt: attempt}, false
}

// leadOver returns the number of saves by which the checkpoint, which can be nil, is ahead of an
// attempt.
func (cp *checkpoint) leadOver(attempt uint32) uint64 {
	if cp == nil || cp.competitor.attempt != attempt {
		return 0
	}
	return cp.lead
}

// Data returns the checkpoint of an input, or nil if it has none with that basis. The caller must
// not change it.
func (c *Checkpoints) Data(taskID string, input uint32, basis chunk.Hash) []byte {
	if cp := c.get(taskID, input); cp != nil && cp.basis == basis {
		return c.dataOf(cp)
	}
	return nil
}

// dataOf returns the record with the data of a checkpoint, without its first byte, the format.
func (c *Checkpoints) dataOf(cp *checkpoint) []byte {
	return c.rec.Get(cp.key(CheckpointDataPrefix))[1:]
}

// Has reports whether a task has a checkpoint.
func (c *Checkpoints) Has(taskID string) bool { return len(c.byTask[taskID]) > 0 }

// Summary returns the size of all checkpoints of a task in bytes, and the log time of the newest
// one. Both are 0 if it has none.
func (c *Checkpoints) Summary(taskID string) (size uint64, saved int64) {
	for _, cp := range c.byTask[taskID] {
		size += cp.size
		saved = max(saved, cp.savedAt)
	}
	return size, saved
}

// FilesOfInput returns the bundle in the checkpoint of an input, or nil.
func (c *Checkpoints) FilesOfInput(taskID string, input uint32) *chunk.Manifest {
	if cp := c.get(taskID, input); cp != nil {
		return cp.files
	}
	return nil
}

// FilesOf returns the bundles in all checkpoints of a task.
func (c *Checkpoints) FilesOf(taskID string) (list []*chunk.Manifest) {
	for _, cp := range c.byTask[taskID] {
		if cp.files != nil {
			list = append(list, cp.files)
		}
	}
	return list
}

// AllFiles returns the bundles in all checkpoints, in the order of their tasks' IDs.
func (c *Checkpoints) AllFiles() (list []*chunk.Manifest) {
	var taskIDs []string
	for taskID := range c.byTask { // sorted below
		taskIDs = append(taskIDs, taskID)
	}
	slices.Sort(taskIDs)
	for _, taskID := range taskIDs {
		list = append(list, c.FilesOf(taskID)...)
	}
	return list
}

// Usages returns the usage of MaxCheckpoints and of MaxTotalCheckpointBytes.
func (c *Checkpoints) Usages() (count, bytes record.LimitUsage) {
	return record.Usage("checkpoints", c.count, MaxCheckpoints), record.Usage("checkpoint_bytes", c.bytes, MaxTotalCheckpointBytes)
}

// CountCutShort counts the current attempt of a task as one that its worker has cut short, for
// example by stopping. The counters reveal a task that no worker keeps for long enough to finish.
// InVain counts such attempts since the last one that has saved a checkpoint.
func (c *Checkpoints) CountCutShort(task *record.Task) {
	const maxCount = record.CirclingAtAll // no rule looks at higher counts
	cutShort := &task.EnsureOptions().CutShort
	cutShort.All = min(cutShort.All+1, maxCount)
	cutShort.InVain = min(cutShort.InVain+1, maxCount)
	for _, cp := range c.byTask[task.ID] {
		if cp.attempt == task.Attempt {
			cutShort.InVain = 0
		}
	}
}

// HandOver moves the checkpoint of an input, if it has one, to a new task that has only this input.
func (c *Checkpoints) HandOver(from string, input uint32, to string) {
	i, found := c.search(from, input)
	if !found {
		return
	}
	old := c.byTask[from][i]
	data := slices.Clone(c.dataOf(old))
	// It belongs to no attempt of the new task, whose numbers begin again.
	c.put(&checkpoint{task: to, savedAt: old.savedAt, size: old.size, basis: old.basis, files: old.files}, data)
	c.delete(old)
	c.byTask[from] = slices.Delete(c.byTask[from], i, i+1)
	if len(c.byTask[from]) == 0 {
		delete(c.byTask, from)
	}
}

// Remove removes the checkpoints of a task.
func (c *Checkpoints) Remove(taskID string) {
	if c.count == 0 {
		return
	}
	for _, cp := range c.byTask[taskID] {
		c.delete(cp)
	}
	delete(c.byTask, taskID)
}

// delete removes the records of a checkpoint. The caller must remove it from byTask.
func (c *Checkpoints) delete(cp *checkpoint) {
	c.rec.Delete(cp.key(CheckpointPrefix))
	c.rec.Delete(cp.key(CheckpointDataPrefix))
	c.files.Release(cp.files, noSpare)
	c.count--
	c.bytes -= cp.size
}

// get returns a checkpoint, or nil.
func (c *Checkpoints) get(taskID string, input uint32) *checkpoint {
	if i, found := c.search(taskID, input); found {
		return c.byTask[taskID][i]
	}
	return nil
}

func (c *Checkpoints) search(taskID string, input uint32) (int, bool) {
	return slices.BinarySearchFunc(c.byTask[taskID], input, func(cp *checkpoint, input uint32) int { return cmp.Compare(cp.input, input) })
}

// put stores a checkpoint, in place of the earlier one of its input.
func (c *Checkpoints) put(cp *checkpoint, data []byte) {
	c.files.hold(cp.files) // before the release, because the old checkpoint can have the same files
	if old := c.get(cp.task, cp.input); old != nil {
		c.files.Release(old.files, noSpare)
	}
	c.add(cp)
	c.putDescription(cp)
	c.rec.Put(cp.key(CheckpointDataPrefix), slices.Concat([]byte{record.RecordVersion}, data))
}

// add adds or replaces a checkpoint in memory.
func (c *Checkpoints) add(cp *checkpoint) {
	c.bytes += cp.size
	list := c.byTask[cp.task]
	i, found := c.search(cp.task, cp.input)
	if found {
		c.bytes -= list[i].size
		list[i] = cp
		return
	}
	c.byTask[cp.task] = slices.Insert(list, i, cp)
	c.count++
}

// The beginnings of the keys of a checkpoint's records.
const (
	CheckpointPrefix     = "C/"
	CheckpointDataPrefix = "d/"
)

// contestedCheckpointVersion is the format of the record of a checkpoint that two attempts share.
const contestedCheckpointVersion = 86

// key returns the key of one of the checkpoint's two records. The input has a fixed length, so no
// two checkpoints share a key.
func (cp *checkpoint) key(prefix string) string {
	return prefix + cp.task + "/" + string(binary.BigEndian.AppendUint64(nil, uint64(cp.input)))
}

// putDescription writes the record that describes a checkpoint.
func (c *Checkpoints) putDescription(cp *checkpoint) {
	version := byte(record.RecordVersion)
	if cp.competitor.attempt != 0 {
		version = contestedCheckpointVersion
	}
	b := wire.AppendUint(wire.AppendString([]byte{version}, cp.task), uint64(cp.input))
	b = wire.AppendUint(wire.AppendUint(b, uint64(cp.attempt)), cp.number)
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, cp.savedAt), cp.refilledAt), cp.size)
	b = append(b, cp.basis[:]...)
	if version == contestedCheckpointVersion {
		b = wire.AppendUint(wire.AppendUint(b, uint64(cp.competitor.attempt)), cp.competitor.number)
		b = wire.AppendUint(wire.AppendInt(b, cp.competitor.refilledAt), cp.lead)
	}
	if cp.files != nil {
		b = cp.files.AppendTo(b)
	}
	c.rec.Put(cp.key(CheckpointPrefix), b)
}

// Load reads the descriptions of all checkpoints, but not their data.
func (c *Checkpoints) Load() error { return record.LoadEach(c.rec, CheckpointPrefix, c.load) }

func (c *Checkpoints) load(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != contestedCheckpointVersion {
		return &record.VersionError{What: "checkpoint record", Got: version, Want: record.RecordVersion}
	}
	cp := &checkpoint{task: r.String(), input: uint32(r.Uint())}
	cp.attempt, cp.number = uint32(r.Uint()), r.Uint()
	cp.savedAt, cp.refilledAt, cp.size = r.Int(), r.Int(), r.Uint()
	copy(cp.basis[:], r.Fixed(chunk.HashBytes))
	if version == contestedCheckpointVersion {
		cp.competitor = lastSave{attempt: uint32(r.Uint()), number: r.Uint(), refilledAt: r.Int()}
		cp.lead = r.Uint()
	}
	if len(r.Rest()) > 0 {
		cp.files = new(chunk.ReadManifest(r))
	}
	c.add(cp)
	return r.Done()
}

// CheckData returns an error unless the checkpoint whose description is in a record has all its
// data.
func (c *Checkpoints) CheckData(key string, b []byte) error {
	r := wire.NewReader(b)
	r.Byte() // the format
	taskID, input := r.String(), uint32(r.Uint())
	cp := c.get(taskID, input)
	isKnown := cp != nil && key == cp.key(CheckpointPrefix)
	// The record of the data has one more byte, its format.
	if !isKnown || uint64(len(c.rec.Get(cp.key(CheckpointDataPrefix)))) != 1+cp.size {
		return errors.New("the data of the checkpoint is incomplete")
	}
	return nil
}
