package scheduler

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// A checkpoint is the progress that an attempt saves for the later attempts of its task. A task has one
// for each of its inputs, so that the fate of an input does not depend on the others.
//
// A checkpoint outlives the attempt, but the changes of that attempt do not. It therefore has a basis,
// which identifies everything that the attempt has read from the farm. Attempts with another basis do not
// get it.
//
// Two attempts of a task share its checkpoint. The state cannot read their progress, so it counts their saves. An attempt
// that has saved less often than the other replaces the checkpoint only when it has overtaken it, also after the other has ended.
//
// The checkpoint of a program can hold a bundle of files, which counts for MaxFileBytes.
//
// The checkpoints of a task are removed when it succeeds, is divided, is replaced by a retry of its job,
// is removed or expires. A Retry keeps them, and a Replace can first hand them over to its tasks.

// Limits of checkpoints.
const (
	MaxCheckpointBytes      = 1 << 20 // size of one checkpoint
	MaxCheckpoints          = 100_000 // checkpoints in the farm
	MaxTotalCheckpointBytes = 1 << 30 // their size together
	// An attempt can save a checkpoint CheckpointBurst times at once, and once more after each
	// CheckpointInterval, which is in nanoseconds.
	CheckpointBurst    = 10
	CheckpointInterval = second
)

// CheckpointAccess names a checkpoint, and the attempt that saves or loads it. The fields up to
// BaseVersion must match as in a Complete.
type CheckpointAccess struct {
	Task        string
	Attempt     uint32
	Worker      string
	Incarnation uint64
	Epoch       uint64
	BaseVersion uint64
	Input       uint32 // index of the input in the task
	Basis       []byte // empty, or a hash of what the attempt has received besides its body and its own namespace
}

// SaveCheckpoint replaces a checkpoint. It needs the level Checkpoints. The code is Stale if the attempt is
// not the current one, and Conflict while earlier tasks of its namespace have not ended.
type SaveCheckpoint struct {
	CheckpointAccess
	// Number orders the commands of an attempt. If the attempt has saved the checkpoint with this number or a
	// higher one, the code is Duplicate.
	Number uint64
	Data   []byte
	// Files is the bundle that a program saves with Data, or nil. It needs the level CheckpointFiles. The code is
	// Missing if the state lacks one of its chunks.
	Files *chunk.Manifest
}

// AppendTo implements Command.
func (c *SaveCheckpoint) AppendTo(b []byte) []byte {
	t := byte(cmdSaveCheckpoint)
	if c.Files != nil {
		t = cmdSaveWithFiles
	}
	b = wire.AppendUint(wire.AppendString(append(b, t), c.Task), uint64(c.Attempt))
	b = wire.AppendUint(wire.AppendString(b, c.Worker), c.Incarnation)
	b = wire.AppendUint(wire.AppendUint(b, c.Epoch), c.BaseVersion)
	b = wire.AppendBytes(wire.AppendUint(b, uint64(c.Input)), c.Basis)
	b = wire.AppendBytes(wire.AppendUint(b, c.Number), c.Data)
	if c.Files != nil {
		b = c.Files.AppendTo(b)
	}
	return b
}

func readSaveCheckpoint(r *wire.Reader, t byte) *SaveCheckpoint {
	a := CheckpointAccess{r.String(), uint32(r.Uint()), r.String(), r.Uint(), r.Uint(), r.Uint(), uint32(r.Uint()), r.Bytes()}
	c := &SaveCheckpoint{CheckpointAccess: a, Number: r.Uint(), Data: r.Bytes()}
	if t == cmdSaveWithFiles {
		c.Files = new(chunk.ReadManifest(r))
	}
	return c
}

// HasCheckpoint reports whether a task has a checkpoint.
func (s *State) HasCheckpoint(task string) bool { return s.checkpoints.has(task) }

func (l *checkpointList) has(task string) bool { return len(l.byTask[task]) > 0 }

// CheckpointsOf returns the size of all checkpoints of a task in bytes, and the log time of the newest one.
// Both are 0 if it has none.
func (s *State) CheckpointsOf(task string) (size uint64, saved int64) {
	for _, x := range s.checkpoints.byTask[task] {
		size, saved = size+x.size, max(saved, x.saved)
	}
	return size, saved
}

// LoadCheckpoint returns a checkpoint for an attempt, or nil if there is none with its basis. The codes are
// those of SaveCheckpoint. The caller must not change the data.
func (s *State) LoadCheckpoint(a *CheckpointAccess) ([]byte, Result) {
	basis, r := s.checkpointBasis(a)
	if x := s.checkpoints.get(a.Task, a.Input); r.Code == OK && x != nil && x.basis == basis {
		return s.rec.Get(x.key(checkpointDataPrefix))[1:], r
	}
	return nil, r
}

// FilesOfCheckpoint returns the bundle in the checkpoint of an input, or nil. The caller must not change it.
func (s *State) FilesOfCheckpoint(task string, input uint32) *chunk.Manifest {
	if x := s.checkpoints.get(task, input); x != nil {
		return x.files
	}
	return nil
}

// FilesOfCheckpoints returns the bundles in all checkpoints of a task.
func (s *State) FilesOfCheckpoints(task string) (list []*chunk.Manifest) {
	return s.checkpoints.filesOf(task)
}

func (l *checkpointList) filesOf(task string) (list []*chunk.Manifest) {
	for _, x := range l.byTask[task] {
		if x.files != nil {
			list = append(list, x.files)
		}
	}
	return list
}

// checkpointBasis checks that an attempt may use checkpoints, and returns its basis.
func (s *State) checkpointBasis(a *CheckpointAccess) (basis chunk.Hash, r Result) {
	t := s.tasks.byID[a.Task]
	switch {
	case s.Level < Checkpoints:
		return basis, refuse(Invalid, "checkpoints need feature level %d", Checkpoints)
	case len(a.Basis) > chunk.HashBytes:
		return basis, refuse(Invalid, "the basis of a checkpoint has %d bytes; the limit is %d", len(a.Basis), chunk.HashBytes)
	case !t.LiveAttempt(a.Attempt).runsOn(a.Worker, a.Incarnation):
		return basis, refuse(Stale, "attempt %d of task %.200s is not the current one", a.Attempt, a.Task)
	}
	b := wire.AppendBytes(nil, a.Basis)
	switch n := s.namespaces.get(t.Home()); {
	case t.InAdvance() && s.namespaces.follows(t):
		return basis, refuse(Conflict, "earlier transactions with the namespaces of task %s have not ended", a.Task)
	case t.InAdvance() && !t.continuesSeries(a.BaseVersion):
		return basis, refuse(Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", a.Attempt, a.Task)
	case t.InAdvance():
		b = wire.AppendBytes(nil, s.namespaces.completeBasis(t, a.Basis))
	case n == nil:
	case n.tasks[0] != t: // the attempt builds on changes that the farm can still refuse
		return basis, refuse(Conflict, "earlier tasks of namespace %s have not ended", n.Name)
	case n.Epoch != a.Epoch || n.Version != a.BaseVersion:
		return basis, refuse(Stale, "attempt %d of task %s did not begin from the current version of namespace %s", a.Attempt, a.Task, n.Name)
	default:
		own := s.Stamp(n.Name)
		b = wire.AppendInt(wire.AppendUint(b, own.Version), own.Changed)
	}
	return chunk.HashOf(b), Result{Code: OK}
}

// CheckpointAllowed returns the result that a command would have at the log time now. With it the leader
// keeps refused checkpoints out of the log.
func (s *State) CheckpointAllowed(c *SaveCheckpoint, now int64) Result {
	if _, r := s.checkpointBasis(&c.CheckpointAccess); r.Code != OK {
		return r
	}
	l, size := &s.checkpoints, uint64(len(c.Data))
	old, others := l.get(c.Task, c.Input), l.bytes
	if old != nil {
		others -= old.size
	}
	const remedy = `failed and cancelled tasks keep their checkpoints, see "farm task list --state failed"`
	switch last, own := old.lastSaveOf(c.Attempt); {
	case own && c.Number <= last.number:
		return Result{Code: Duplicate}
	case size == 0:
		return refuse(Invalid, "the checkpoint is empty")
	case size > MaxCheckpointBytes:
		return refuse(Limit, "the checkpoint has %d bytes; the limit is %d", size, MaxCheckpointBytes)
	case s.full != "":
		return refuse(Limit, "the farm takes no checkpoints: %s", s.full)
	case own && last.paidUntil-max(now, s.Clock) > (CheckpointBurst-1)*CheckpointInterval:
		return refuse(Limit, "the attempt saves too often: after %d checkpoints, the limit is one in each second", CheckpointBurst)
	case old == nil && l.count >= MaxCheckpoints:
		return refuse(Limit, "the farm has %d checkpoints, which is the limit: %s", l.count, remedy)
	case others+size > MaxTotalCheckpointBytes:
		return refuse(Limit, "the checkpoints in the farm would have %d bytes, and the limit is %d: %s", others+size, MaxTotalCheckpointBytes, remedy)
	case c.Files != nil && s.Level < CheckpointFiles:
		return refuse(Invalid, "a checkpoint with files needs feature level %d", CheckpointFiles)
	case c.Files != nil && !s.tasks.byID[c.Task].Options.workKind().Has(kinds.KeptFiles):
		return refuse(Invalid, "a task of this kind cannot save files")
	}
	return s.blobs.files.admit(c.Files, MaxAttachedBytes, "the files of the checkpoint", &newFiles{})
}

func (s *State) saveCheckpoint(c *SaveCheckpoint) Result {
	if r := s.CheckpointAllowed(c, s.Clock); r.Code != OK {
		return r
	}
	old := s.checkpoints.get(c.Task, c.Input)
	last, _ := old.lastSaveOf(c.Attempt)
	now := lastSave{attempt: c.Attempt, number: c.Number, paidUntil: max(last.paidUntil, s.Clock) + CheckpointInterval}
	if lead := old.leadOver(c.Attempt); lead > 0 {
		old.rival, old.lead = now, lead-1
		s.checkpoints.describe(old)
		return Result{Code: OK}
	}
	x := &checkpoint{task: c.Task, input: c.Input, lastSave: now, saved: s.Clock, size: uint64(len(c.Data)), files: c.Files}
	x.basis, _ = s.checkpointBasis(&c.CheckpointAccess)
	if other := s.tasks.byID[c.Task].otherAttempt(c.Attempt); other != nil {
		x.rival, _ = old.lastSaveOf(other.Attempt)
		x.lead = old.leadOver(other.Attempt) + 1
	}
	s.checkpoints.put(x, c.Data)
	return Result{Code: OK}
}

// The data of a checkpoint has a record of its own, so that Load need not read it.
const (
	checkpointPrefix     = "C/"
	checkpointDataPrefix = "d/"
)

// contestedCheckpointVersion is the format of the record of a checkpoint with a rival.
const contestedCheckpointVersion = 86

// checkpoint describes a stored checkpoint.
type checkpoint struct {
	task     string
	input    uint32
	lastSave       // the command that has stored it
	saved    int64 // log time
	size     uint64
	basis    chunk.Hash
	files    *chunk.Manifest // can be nil

	rival lastSave // of the attempt that ran beside that command; zero if there was none
	lead  uint64   // number of saves that the rival needs to catch up
}

// lastSave is the newest accepted SaveCheckpoint of an attempt for one input.
type lastSave struct {
	attempt   uint32
	number    uint64 // SaveCheckpoint.Number
	paidUntil int64  // log time from which the attempt has its whole CheckpointBurst again
}

// lastSaveOf returns what the checkpoint, which can be nil, knows about an attempt.
func (x *checkpoint) lastSaveOf(attempt uint32) (last lastSave, known bool) {
	switch {
	case x == nil:
	case x.attempt == attempt:
		return x.lastSave, true
	case x.rival.attempt == attempt:
		return x.rival, x.rival.paidUntil != 0
	}
	return lastSave{attempt: attempt}, false
}

// leadOver returns the number of saves by which the checkpoint, which can be nil, is ahead of an attempt.
func (x *checkpoint) leadOver(attempt uint32) uint64 {
	if x == nil || x.rival.attempt != attempt {
		return 0
	}
	return x.lead
}

// key returns the key of one of its records. The input has a fixed length, so no two checkpoints share a key.
func (x *checkpoint) key(prefix string) string {
	return prefix + x.task + "/" + string(binary.BigEndian.AppendUint64(nil, uint64(x.input)))
}

// checkpointList has the checkpoints of all tasks.
type checkpointList struct {
	rec    Records
	files  *fileStore
	byTask map[string][]*checkpoint // sorted by input
	count  int
	bytes  uint64
}

func (l *checkpointList) find(task string, input uint32) (int, bool) {
	return slices.BinarySearchFunc(l.byTask[task], input, func(x *checkpoint, input uint32) int { return cmp.Compare(x.input, input) })
}

// get returns a checkpoint, or nil.
func (l *checkpointList) get(task string, input uint32) *checkpoint {
	if i, found := l.find(task, input); found {
		return l.byTask[task][i]
	}
	return nil
}

// add adds or replaces a checkpoint in memory.
func (l *checkpointList) add(x *checkpoint) {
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

// put stores a checkpoint.
func (l *checkpointList) put(x *checkpoint, data []byte) {
	l.files.hold(x.files)
	if old := l.get(x.task, x.input); old != nil {
		l.files.release(old.files, 0)
	}
	l.add(x)
	l.describe(x)
	l.rec.Put(x.key(checkpointDataPrefix), slices.Concat([]byte{recordVersion}, data))
}

// describe writes the record that describes a checkpoint.
func (l *checkpointList) describe(x *checkpoint) {
	version := byte(recordVersion)
	if x.rival.attempt != 0 {
		version = contestedCheckpointVersion
	}
	b := wire.AppendUint(wire.AppendString([]byte{version}, x.task), uint64(x.input))
	b = wire.AppendUint(wire.AppendUint(b, uint64(x.attempt)), x.number)
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, x.saved), x.paidUntil), x.size)
	b = append(b, x.basis[:]...)
	if version == contestedCheckpointVersion {
		b = wire.AppendUint(wire.AppendUint(b, uint64(x.rival.attempt)), x.rival.number)
		b = wire.AppendUint(wire.AppendInt(b, x.rival.paidUntil), x.lead)
	}
	if x.files != nil {
		b = x.files.AppendTo(b)
	}
	l.rec.Put(x.key(checkpointPrefix), b)
}

func (l *checkpointList) load(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != recordVersion && version != contestedCheckpointVersion {
		return &VersionError{"checkpoint record", version, recordVersion}
	}
	x := &checkpoint{task: r.String(), input: uint32(r.Uint())}
	x.attempt, x.number, x.saved, x.paidUntil, x.size = uint32(r.Uint()), r.Uint(), r.Int(), r.Int(), r.Uint()
	copy(x.basis[:], r.Fixed(chunk.HashBytes))
	if version == contestedCheckpointVersion {
		x.rival, x.lead = lastSave{uint32(r.Uint()), r.Uint(), r.Int()}, r.Uint()
	}
	if len(r.Rest()) > 0 {
		x.files = new(chunk.ReadManifest(r))
	}
	l.add(x)
	return r.Done()
}

// checkData returns an error unless the data that a record describes is complete.
func (l *checkpointList) checkData(key string, b []byte) error {
	r := wire.NewReader(b)
	r.Byte()
	x := l.get(r.String(), uint32(r.Uint()))
	if x == nil || key != x.key(checkpointPrefix) || uint64(len(l.rec.Get(x.key(checkpointDataPrefix)))) != 1+x.size {
		return errors.New("the data of the checkpoint is incomplete")
	}
	return nil
}

// remove removes the checkpoints of a task.
func (l *checkpointList) remove(task string) {
	if l.count == 0 {
		return
	}
	for _, x := range l.byTask[task] {
		l.delete(x)
	}
	delete(l.byTask, task)
}

// delete removes the records of a checkpoint. The caller must remove it from byTask.
func (l *checkpointList) delete(x *checkpoint) {
	l.rec.Delete(x.key(checkpointPrefix))
	l.rec.Delete(x.key(checkpointDataPrefix))
	l.files.release(x.files, 0)
	l.count, l.bytes = l.count-1, l.bytes-x.size
}
