package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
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

// HasCheckpoint reports whether a task has a checkpoint.
func (s *State) HasCheckpoint(task string) bool { return s.checkpoints.Has(task) }

// CheckpointsOf returns the size of all checkpoints of a task in bytes, and the log time of the
// newest one. Both are 0 if it has none.
func (s *State) CheckpointsOf(task string) (size uint64, saved int64) {
	for _, x := range s.checkpoints.ByTask[task] {
		size, saved = size+x.Size, max(saved, x.Saved)
	}
	return size, saved
}

// LoadCheckpoint returns a checkpoint for an attempt, or nil if there is none with its basis. The
// codes are those of SaveCheckpoint. The caller must not change the data.
func (s *State) LoadCheckpoint(a *record.CheckpointAccess) ([]byte, record.Result) {
	basis, r := s.checkpointBasis(a)
	if x := s.checkpoints.Get(a.Task, a.Input); r.Code == record.OK && x != nil && x.Basis == basis {
		return s.rec.Get(x.Key(blobs.CheckpointDataPrefix))[1:], r
	}
	return nil, r
}

// FilesOfCheckpoint returns the bundle in the checkpoint of an input, or nil. The caller must not
// change it.
func (s *State) FilesOfCheckpoint(task string, input uint32) *chunk.Manifest {
	if x := s.checkpoints.Get(task, input); x != nil {
		return x.Files
	}
	return nil
}

// FilesOfCheckpoints returns the bundles in all checkpoints of a task.
func (s *State) FilesOfCheckpoints(task string) (list []*chunk.Manifest) {
	return s.checkpoints.FilesOf(task)
}

// checkpointBasis checks that an attempt may use checkpoints, and returns its basis.
func (s *State) checkpointBasis(a *record.CheckpointAccess) (basis chunk.Hash, r record.Result) {
	t := s.tasks.Live(a.Task)
	switch {
	case s.Level < since.Checkpoints:
		return basis, record.Refuse(record.Invalid, "checkpoints need feature level %d", since.Checkpoints)
	case len(a.Basis) > chunk.HashBytes:
		return basis, record.Refuse(record.Invalid, "the basis of a checkpoint has %d bytes; the limit is %d", len(a.Basis), chunk.HashBytes)
	case !t.LiveAttempt(a.Attempt).RunsOn(a.Worker, a.Incarnation):
		return basis, record.Refuse(record.Stale, "attempt %d of task %.200s is not the current one", a.Attempt, a.Task)
	}
	b := wire.AppendBytes(nil, a.Basis)
	switch n := s.namespaces.Get(t.Home()); {
	case t.InAdvance() && s.namespaces.FollowsInSlot(t):
		return basis, record.Refuse(record.Conflict, "earlier transactions with the namespaces of task %s have not ended", a.Task)
	case t.InAdvance() && !t.ContinuesSeries(a.BaseVersion):
		return basis, record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", a.Attempt, a.Task)
	case t.InAdvance():
		b = wire.AppendBytes(nil, s.namespaces.CompleteBasis(t, a.Basis))
	case n == nil:
	case n.Tasks[0] != t: // the attempt builds on changes that the farm can still refuse
		return basis, record.Refuse(record.Conflict, "earlier tasks of namespace %s have not ended", n.Name)
	case n.Epoch != a.Epoch || n.Version != a.BaseVersion:
		return basis, record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current version of namespace %s", a.Attempt, a.Task, n.Name)
	default:
		own := s.ContentVersion(n.Name)
		b = wire.AppendInt(wire.AppendUint(b, own.Version), own.Changed)
	}
	return chunk.HashOf(b), record.Result{Code: record.OK}
}

// CheckpointAllowed returns the result that a command would have at the log time now. With it the
// leader keeps refused checkpoints out of the log.
func (s *State) CheckpointAllowed(c *record.SaveCheckpoint, now int64) record.Result {
	if _, r := s.checkpointBasis(&c.CheckpointAccess); r.Code != record.OK {
		return r
	}
	l, size := &s.checkpoints, uint64(len(c.Data))
	old, others := l.Get(c.Task, c.Input), l.Bytes
	if old != nil {
		others -= old.Size
	}
	const remedy = `failed and cancelled tasks keep their checkpoints, see "farm task list --state failed"`
	switch last, own := old.LastSaveOf(c.Attempt); {
	case own && c.Number <= last.Number:
		return record.Result{Code: record.Duplicate}
	case size == 0:
		return record.Refuse(record.Invalid, "the checkpoint is empty")
	case size > MaxCheckpointBytes:
		return record.Refuse(record.Limit, "the checkpoint has %d bytes; the limit is %d", size, MaxCheckpointBytes)
	case s.full != "":
		return record.Refuse(record.Limit, "the farm takes no checkpoints: %s", s.full)
	case own && last.PaidUntil-max(now, s.Clock) > (CheckpointBurst-1)*CheckpointInterval:
		return record.Refuse(record.Limit, "the attempt saves too often: after %d checkpoints, the limit is one in each second", CheckpointBurst)
	case old == nil && l.Count >= MaxCheckpoints:
		return record.Refuse(record.Limit, "the farm has %d checkpoints, which is the limit: %s", l.Count, remedy)
	case others+size > MaxTotalCheckpointBytes:
		return record.Refuse(record.Limit, "the checkpoints in the farm would have %d bytes, and the limit is %d: %s", others+size, MaxTotalCheckpointBytes, remedy)
	case c.Files != nil && s.Level < since.CheckpointFiles:
		return record.Refuse(record.Invalid, "a checkpoint with files needs feature level %d", since.CheckpointFiles)
	case c.Files != nil && !s.tasks.Live(c.Task).Options.WorkKind().Has(kinds.KeptFiles):
		return record.Refuse(record.Invalid, "a task of this kind cannot save files")
	}
	return s.blobs.Files.Admit(c.Files, record.MaxAttachedBytes, "the files of the checkpoint", &blobs.NewFiles{})
}

func (s *State) saveCheckpoint(c *record.SaveCheckpoint) record.Result {
	if r := s.CheckpointAllowed(c, s.Clock); r.Code != record.OK {
		return r
	}
	old := s.checkpoints.Get(c.Task, c.Input)
	last, _ := old.LastSaveOf(c.Attempt)
	now := blobs.LastSave{Attempt: c.Attempt, Number: c.Number, PaidUntil: max(last.PaidUntil, s.Clock) + CheckpointInterval}
	if lead := old.LeadOver(c.Attempt); lead > 0 {
		old.Competitor, old.Lead = now, lead-1
		s.checkpoints.Describe(old)
		return record.Result{Code: record.OK}
	}
	x := &blobs.Checkpoint{Task: c.Task, Input: c.Input, LastSave: now, Saved: s.Clock, Size: uint64(len(c.Data)), Files: c.Files}
	x.Basis, _ = s.checkpointBasis(&c.CheckpointAccess)
	if other := s.tasks.Live(c.Task).OtherAttempt(c.Attempt); other != nil {
		x.Competitor, _ = old.LastSaveOf(other.Attempt)
		x.Lead = old.LeadOver(other.Attempt) + 1
	}
	s.checkpoints.Put(x, c.Data)
	return record.Result{Code: record.OK}
}
