package dispatch

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

// maxWorkerLevel limits the feature level that a worker can state, and with it the number of its
// capabilities.
const maxWorkerLevel = 255

// acceptMachine checks the handshake of a worker machine, and adds the feature levels that it
// understands to its capabilities. It does nothing for the workers of nodes and for those with
// handlers.
func (d *Dispatcher) acceptMachine(h *api.Hello, token string) error {
	// A hosted worker has handlers. The worker of a node states no level and has no token.
	if kinds.Hosted(h.Has) || h.Level == 0 && token == "" {
		return nil
	}
	if h.Level == 0 || h.Level > maxWorkerLevel {
		return status.Errorf(codes.PermissionDenied, `a worker for cells must support a feature level from %d to %d, but this one states %d: start it with "farm worker"`,
			record.FloorLevel, maxWorkerLevel, h.Level)
	}
	if h.Level < record.FloorLevel { // each release has the number of its level
		return status.Errorf(codes.PermissionDenied, "worker %s runs release 0.%d, but this farm needs 0.%d or later: upgrade farm on that machine",
			h.Worker, h.Level, record.FloorLevel)
	}
	if slices.ContainsFunc(d.store.Log.Servers(), func(s logtypes.Server) bool { return s.ID == h.Worker }) { // the state of an open farm has no members
		return status.Errorf(codes.PermissionDenied, "the name %s belongs to a node: choose another name", h.Worker)
	}
	for level := uint64(kinds.FirstNeededLevel); level <= h.Level; level++ { // stored tasks can need each of them
		h.Has = append(h.Has, kinds.LevelCapability(level))
	}
	slices.Sort(h.Has)
	h.Has = slices.Compact(h.Has)
	return nil
}
