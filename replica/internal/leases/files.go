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
	space := s.defaultSpace.Load()
	room := state.FileSpace().DefaultRoom(space)
	if room < space && state.Cache.HasCachedFiles() { // the scheduler makes room when it gets the report
		room = space
	}
	assignment.DefaultFileRoom = max(room, 1) // 0 would mean that no files are kept by default
}
