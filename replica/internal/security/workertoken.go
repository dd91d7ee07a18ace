package security

import (
	"context"

	"farm/scheduler"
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
func (n *Guard) CheckWorker(token string, up *scheduler.WorkerUp) (denied error) {
	n.store.FSM.View(func(s *scheduler.State) { denied = DeniedError(s.Permits(token, up)) })
	return denied
}
