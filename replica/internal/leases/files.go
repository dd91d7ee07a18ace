package leases

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// permitDefaultFiles lets an attempt keep the files that it creates although its task has not named
// them. The assignment tells the worker how much space they may take, so that it never fills the
// disks with an upload that the farm would refuse.
func (s *Session) permitDefaultFiles(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	if state.Level < since.DefaultFiles || !kinds.Of(assignment.Kind, "").Has(kinds.KeptFiles) {
		return
	}
	// The room is at least 1, because 0 means that no files are kept by default.
	assignment.DefaultFileRoom = max(state.FileSpace().DefaultRoom(s.defaultSpace.Load()), 1)
	// A worker that belongs to no node can be of an older release, which does not know this
	// default. The work must then ask for the files explicitly.
	if worker := state.Worker(s.worker); worker != nil && worker.Node == "" && !slices.Contains(worker.Has, knowsDefaultFiles) {
		assignment.Work = apiconv.AskForDefaultFiles(state, task, assignment.Work)
	}
}

// knowsDefaultFiles is the capability of a worker that keeps files by default.
var knowsDefaultFiles = kinds.LevelCapability(since.DefaultFiles)
