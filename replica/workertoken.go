package replica

import (
	"context"

	"farm/scheduler"
)

// workerToken returns the token that limits the worker on a stream, or "" if nothing limits it.
func (n *guard) workerToken(ctx context.Context) (string, error) {
	who, err := n.callerOf(ctx)
	if err != nil || who.node { // a node may run everything
		return "", err
	}
	return who.by, nil
}

// checkWorker returns an error unless a token permits a worker with its name and capabilities.
func (n *guard) checkWorker(token string, up *scheduler.WorkerUp) (denied error) {
	n.store.FSM.View(func(s *scheduler.State) { denied = deniedError(s.Permits(token, up)) })
	return denied
}
