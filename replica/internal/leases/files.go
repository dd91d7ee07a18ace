package leases

import (
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler"
)

// permitDefaultFiles lets an attempt keep the files that it creates although its task has not named
// them. The assignment tells the worker how much space they may take, so that it never fills the
// disks with an upload that the farm would refuse.
func (s *Session) permitDefaultFiles(state *scheduler.State, assignment *api.Assign) {
	if !kinds.Of(assignment.Kind, "").Has(kinds.KeptFiles) {
		return
	}
	// The room is at least 1, because 0 means that no files are kept by default.
	assignment.DefaultFileRoom = max(state.FileSpace().DefaultRoom(s.defaultSpace.Load()), 1)
}
