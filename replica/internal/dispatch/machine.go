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

// acceptMachine checks the Hello of a worker machine, which runs "farm worker" and can have another
// release of farm than the nodes. It adds a capability to the Hello for each feature level that the
// machine supports. It does nothing for the workers of nodes, and for workers with handlers.
func (d *Dispatcher) acceptMachine(hello *api.Hello, token string) error {
	hasHandlers := kinds.HasHandlers(hello.Has)
	belongsToNode := hello.Level == 0 && token == ""
	if hasHandlers || belongsToNode {
		return nil
	}
	if hello.Level == 0 || hello.Level > maxWorkerLevel {
		return status.Errorf(codes.PermissionDenied, `a worker for cells must support a feature level from %d to %d, but this one states %d: start it with "farm worker"`,
			record.FloorLevel, maxWorkerLevel, hello.Level)
	}
	if hello.Level < record.FloorLevel { // release 0.N has feature level N
		return status.Errorf(codes.PermissionDenied, "worker %s runs release 0.%d, but this farm needs 0.%d or later: upgrade farm on that machine",
			hello.Worker, hello.Level, record.FloorLevel)
	}
	// Ask the log for the nodes, because the state of a farm that is not secured does not list
	// them.
	if slices.ContainsFunc(d.store.Log.Servers(), func(s logtypes.Server) bool { return s.ID == hello.Worker }) {
		return status.Errorf(codes.PermissionDenied, "the name %s belongs to a node: choose another name", hello.Worker)
	}
	// Add the lower levels too, because stored tasks can need any of them.
	for level := uint64(kinds.FirstNeededLevel); level <= hello.Level; level++ {
		hello.Has = append(hello.Has, kinds.LevelCapability(level))
	}
	slices.Sort(hello.Has)
	hello.Has = slices.Compact(hello.Has)
	return nil
}
