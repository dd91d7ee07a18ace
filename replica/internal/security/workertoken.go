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
func (n *Guard) WorkerToken(ctx context.Context) (string, error) {
	who, err := n.CallerOf(ctx)
	if err != nil || who.node { // a node may run everything
		return "", err
	}
	return who.By, nil
}

// CheckWorker returns an error unless a token permits a worker with its name and capabilities.
func (n *Guard) CheckWorker(ctx context.Context, token string, up *record.WorkerUp) error {
	return n.store.Check(ctx, func() (denied error) {
		n.store.FSM.View(func(s *scheduler.State) { denied = DeniedError(s.Permits(token, up)) })
		return denied
	})
}

// ChunkWorker returns the worker whose tasks limit the chunks of a call, or "" if the caller's
// token does not have the role worker. Such a token can transfer chunks only with the leader, which
// has the newest assignments, and only for a worker of its own that has work.
func (n *Guard) ChunkWorker(ctx context.Context) (name string, err error) {
	token, err := n.WorkerToken(ctx)
	if err != nil || token == "" {
		return "", err
	}
	err = n.store.Check(ctx, func() (denied error) {
		name, denied = n.busyWorker(token, metadata.ValueFromIncomingContext(ctx, api.WorkerKey))
		return denied
	})
	return name, err
}

// busyWorker is ChunkWorker for the present state of this node. The argument named has the worker
// IDs in the metadata of the call.
func (n *Guard) busyWorker(token string, named []string) (name string, err error) {
	err = errUndecided // stays if the node is stopping
	n.store.FSM.View(func(s *scheduler.State) {
		t, r := s.ValidToken(token)
		if err = DeniedError(r); err != nil || t.Role != record.RoleWorker {
			return
		}
		var w *record.Worker
		if len(named) == 1 {
			w = s.Worker(named[0])
		}
		switch {
		case !n.store.Leads():
			err = status.Errorf(codes.Unavailable, "node %s is not the leader", n.store.ID)
		case w == nil || w.By != token || !n.hasWork(s, w):
			err = status.Errorf(codes.PermissionDenied, "token %s can transfer chunks only for a worker of its own that has a task", token)
		default:
			name = w.ID
		}
	})
	return name, err
}

// hasWork reports whether a worker has a task, a read, or a member of a fast-path run.
func (n *Guard) hasWork(s *scheduler.State, w *record.Worker) bool {
	if w.Assigned() > 0 {
		return true
	}
	namespaces, _ := n.store.InputsWithoutTasks(s, w.ID)
	return len(namespaces) > 0
}
