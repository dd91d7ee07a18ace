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
func (s *State) LoadCheckpoint(request *record.CheckpointAccess) ([]byte, record.Result) {
	basis, r := s.checkpointBasis(request)
	if r.Code != record.OK {
		return nil, r
	}
	return s.checkpoints.Data(request.Task, request.Input, basis), r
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

// checkpointBasis checks that an attempt may use checkpoints, and returns its basis. request.Basis
// has the part of the basis that only the worker knows.
func (s *State) checkpointBasis(request *record.CheckpointAccess) (basis chunk.Hash, r record.Result) {
	task := s.tasks.Live(request.Task)
	switch {
	case s.Level < since.Checkpoints:
		return basis, record.Refuse(record.Invalid, "checkpoints need feature level %d", since.Checkpoints)
	case len(request.Basis) > chunk.HashBytes:
		return basis, record.Refuse(record.Invalid, "the basis of a checkpoint has %d bytes; the limit is %d", len(request.Basis), chunk.HashBytes)
	case !task.LiveAttempt(request.Attempt).RunsOn(request.Worker, request.Incarnation):
		return basis, record.Refuse(record.Stale, "attempt %d of task %.200s is not the current one", request.Attempt, request.Task)
	}
	if task.InAdvance() {
		// The transaction was assigned behind earlier ones with the same namespaces, which form a
		// series.
		if s.namespaces.FollowsInSlot(task) {
			return basis, record.Refuse(record.Conflict, "earlier transactions with the namespaces of task %s have not ended", request.Task)
		}
		if !task.ContinuesSeries(request.BaseVersion) {
			return basis, record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", request.Attempt, request.Task)
		}
		b := wire.AppendBytes(nil, s.namespaces.CompleteBasis(task, request.Basis))
		return chunk.HashOf(b), record.Result{Code: record.OK}
	}

	b := wire.AppendBytes(nil, request.Basis)
	ns := s.namespaces.Get(task.Home())
	if ns == nil {
		return chunk.HashOf(b), record.Result{Code: record.OK}
	}
	// The content of the task's home namespace belongs to the basis too.
	switch {
	case ns.Tasks[0] != task: // the attempt builds on changes that the farm can still refuse
		return basis, record.Refuse(record.Conflict, "earlier tasks of namespace %s have not ended", ns.Name)
	case ns.Epoch != request.Epoch || ns.Version != request.BaseVersion:
		return basis, record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current version of namespace %s", request.Attempt, request.Task, ns.Name)
	}
	content := s.ContentVersion(ns.Name)
	b = wire.AppendUint(b, content.Version)
	b = wire.AppendInt(b, content.Changed)
	return chunk.HashOf(b), record.Result{Code: record.OK}
}

// CheckpointAllowed returns the result that a command would have at the log time now. With it the
// leader keeps refused checkpoints out of the log.
func (s *State) CheckpointAllowed(cmd *record.SaveCheckpoint, now int64) record.Result {
	if _, r := s.checkpointBasis(&cmd.CheckpointAccess); r.Code != record.OK {
		return r
	}
	return s.checkpoints.SaveAllowed(cmd, s.tasks.Live(cmd.Task), s.fullReason, max(now, s.Clock), s.Level)
}

// saveCheckpoint applies a SaveCheckpoint.
func (s *State) saveCheckpoint(cmd *record.SaveCheckpoint) record.Result {
	r := s.CheckpointAllowed(cmd, s.Clock)
	if r.Code == record.OK {
		basis, _ := s.checkpointBasis(&cmd.CheckpointAccess) // CheckpointAllowed has checked the result
		s.checkpoints.Save(cmd, s.tasks.Live(cmd.Task), basis, s.Clock)
	}
	return r
}
