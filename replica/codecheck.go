package replica

import (
	"context"
	"sync"

	"farm/internal/api"
	"farm/internal/worker"
	"farm/replica/internal/errs"
	"farm/replica/internal/service"
)

// newChecker is a variable, because tests on a fake clock cannot have child processes.
var newChecker = worker.NewChecker

// codeChecker returns the function with which the service checks the code of jobs. The node's own
// worker does that. A node without one starts a worker that does nothing else, when it first needs
// it.
func (n *Node) codeChecker() service.CodeChecker {
	checker := sync.OnceValues(func() (*worker.Worker, error) {
		if n.worker != nil {
			return n.worker, nil
		}
		w, err := newChecker()
		if err == nil {
			n.life.Go(func() { _ = w.Run(n.life.Ctx) }) // only a connection to a leader could fail
		}
		return w, err
	})
	return func(ctx context.Context, q *api.CheckCode) (*api.Findings, error) {
		if !n.serving.Load() {
			return nil, errs.ErrStopping
		}
		w, err := checker()
		if err != nil {
			return nil, err
		}
		findings, err := w.CheckCode(ctx, q)
		if err != nil && !n.serving.Load() {
			return nil, errs.ErrStopping
		}
		return findings, err
	}
}
