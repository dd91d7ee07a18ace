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
func (x *Session) permitDefaultFiles(s *scheduler.State, t *record.Task, a *api.Assign) {
	if s.Level < since.DefaultFiles || !kinds.Of(a.Kind, "").Has(kinds.KeptFiles) {
		return
	}
	// The room is at least 1, because 0 means that no files are kept by default.
	a.DefaultFileRoom = max(s.FileSpace().DefaultRoom(x.defaultSpace.Load()), 1)
	// An older worker machine does not know this default, so the work must ask for it.
	if w := s.Worker(x.worker); w != nil && w.Node == "" && !slices.Contains(w.Has, knowsDefaultFiles) {
		a.Work = apiconv.AskForDefaultFiles(s, t, a.Work)
	}
}

var knowsDefaultFiles = kinds.LevelCapability(since.DefaultFiles)
