package security

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// WorkerToken returns the token that limits the worker on a stream, or "" if nothing limits it.
func (g *Guard) WorkerToken(ctx context.Context) (string, error) {
	caller, err := g.CallerOf(ctx)
	if err != nil || caller.isNode { // a node may run everything
		return "", err
	}
	return caller.By, nil
}

// CheckWorker returns an error unless a token permits a worker with its name and capabilities.
func (g *Guard) CheckWorker(ctx context.Context, token string, up *record.WorkerUp) error {
	return g.store.Check(ctx, func() (denied error) {
		g.store.FSM.View(func(state *scheduler.State) { denied = DeniedError(state.Permits(token, up)) })
		return denied
	})
}

// ChunkWorker checks a call that transfers chunks. A token with the role "worker" may do that only
// for a worker of its own that has work, and only with the leader, which has the newest
// assignments. ChunkWorker returns the ID of that worker, whose tasks then limit the chunks. It
// returns "" for callers with other roles.
func (g *Guard) ChunkWorker(ctx context.Context) (name string, err error) {
	token, err := g.WorkerToken(ctx)
	if err != nil || token == "" {
		return "", err
	}
	err = g.store.Check(ctx, func() (denied error) {
		name, denied = g.chunkWorkerInState(token, metadata.ValueFromIncomingContext(ctx, api.WorkerKey))
		return denied
	})
	return name, err
}

// chunkWorkerInState is ChunkWorker for the present state of this node, which may be behind.
// workerIDs comes from the metadata of the call, and must have exactly one ID.
func (g *Guard) chunkWorkerInState(by string, workerIDs []string) (name string, err error) {
	err = errUndecided // stays if the node is stopping
	g.store.FSM.View(func(state *scheduler.State) {
		token, result := state.ValidToken(by)
		if err = DeniedError(result); err != nil || token.Role != record.RoleWorker {
			return
		}
		var worker *record.Worker
		if len(workerIDs) == 1 {
			worker = state.Worker(workerIDs[0])
		}
		switch {
		case !g.store.Leads():
			err = status.Errorf(codes.Unavailable, "node %s is not the leader", g.store.ID)
		case worker == nil || worker.By != by || !g.hasWork(state, worker):
			err = status.Errorf(codes.PermissionDenied, "token %s can transfer chunks only for a worker of its own that has a task", by)
		default:
			name = worker.ID
		}
	})
	return name, err
}

// hasWork reports whether a worker has a task, a read, or a member of a fast-path run.
func (g *Guard) hasWork(state *scheduler.State, w *record.Worker) bool {
	if w.Assigned() > 0 {
		return true
	}
	namespaces, _ := g.store.InputsWithoutTasks(state, w.ID)
	return len(namespaces) > 0
}
