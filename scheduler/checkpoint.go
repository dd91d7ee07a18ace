package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A checkpoint is the progress that an attempt saves for the later attempts of its task.
// [blobs.Checkpoints] stores them and applies their limits. The rules here decide whether an
// attempt may use checkpoints, and compute its basis: a hash of everything that the attempt has
// read from the farm. An attempt gets only a checkpoint with its own basis.

// HasCheckpoint reports whether a task has a checkpoint.
func (s *State) HasCheckpoint(task string) bool { return s.checkpoints.Has(task) }

// CheckpointsOf returns the size of all checkpoints of a task in bytes, and the log time of the
// newest one. Both are 0 if it has none.
func (s *State) CheckpointsOf(task string) (size uint64, saved int64) {
	return s.checkpoints.Summary(task)
}

// LoadCheckpoint returns a checkpoint for an attempt, or nil if there is none with its basis. The
// codes are those of SaveCheckpoint. The caller must not change the data.
func (s *State) LoadCheckpoint(a *record.CheckpointAccess) ([]byte, record.Result) {
	basis, r := s.checkpointBasis(a)
	if r.Code != record.OK {
		return nil, r
	}
	return s.checkpoints.Data(a.Task, a.Input, basis), r
}

// FilesOfCheckpoint returns the bundle in the checkpoint of an input, or nil. The caller must not
// change it.
func (s *State) FilesOfCheckpoint(task string, input uint32) *chunk.Manifest {
	return s.checkpoints.FilesOfInput(task, input)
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
	// InAdvance marks a transaction that was assigned behind earlier ones with the same namespaces.
	// Together they form a series.
	case t.InAdvance() && s.namespaces.FollowsInSlot(t):
		return basis, record.Refuse(record.Conflict, "earlier transactions with the namespaces of task %s have not ended", a.Task)
	case t.InAdvance() && !t.ContinuesSeries(a.BaseVersion):
		return basis, record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", a.Attempt, a.Task)
	case t.InAdvance():
		b = wire.AppendBytes(nil, s.namespaces.CompleteBasis(t, a.Basis))
	case n == nil: // a task without a home namespace has no further basis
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
	return s.checkpoints.SaveAllowed(c, s.tasks.Live(c.Task), s.full, max(now, s.Clock), s.Level)
}

func (s *State) saveCheckpoint(c *record.SaveCheckpoint) record.Result {
	r := s.CheckpointAllowed(c, s.Clock)
	if r.Code == record.OK {
		basis, _ := s.checkpointBasis(&c.CheckpointAccess) // CheckpointAllowed has checked the result
		s.checkpoints.Save(c, s.tasks.Live(c.Task), basis, s.Clock)
	}
	return r
}
