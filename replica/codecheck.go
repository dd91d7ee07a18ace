package replica

import (
	"context"
	"sync"

	"farm/internal/api"
	"farm/internal/worker"
	"farm/replica/internal/errs"
	"farm/replica/internal/service"
)

// newChecker creates a worker that only checks code. It is a variable, so that tests on a fake
// clock can replace it, because they cannot have child processes.
var newChecker = worker.NewChecker

// codeChecker returns the function with which the service finds mistakes in the code of a job
// before the job starts. The node's own worker does that in a child process. A node without a
// worker starts one for this purpose at the first request.
func (n *Node) codeChecker() service.CodeChecker {
	getWorker := sync.OnceValues(func() (*worker.Worker, error) {
		if n.worker != nil {
			return n.worker, nil
		}
		w, err := newChecker()
		if err == nil {
			// Run can fail only in its connection to a leader, and this worker has none.
			n.group.Go(func() { _ = w.Run(n.group.Ctx) })
		}
		return w, err
	})
	return func(ctx context.Context, req *api.CheckCode) (*api.Findings, error) {
		if !n.serving.Load() {
			return nil, errs.ErrStopping
		}
		w, err := getWorker()
		if err != nil {
			return nil, err
		}
		findings, err := w.CheckCode(ctx, req)
		if err != nil && !n.serving.Load() { // the stop has interrupted the check
			return nil, errs.ErrStopping
		}
		return findings, err
	}
}
