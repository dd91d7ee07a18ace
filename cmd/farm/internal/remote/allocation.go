package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os/exec"
	"sync/atomic"
	"time"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/cmd/farm/internal/remote/tunnel"
)

// allocation is a job of Slurm with its one worker.
type allocation struct {
	*slurm.Allocation
	submitted time.Time
	excludes  bool               // its submission has excluded some machines
	withdraw  context.CancelFunc // takes a pending allocation out of Slurm's queue
	ready     atomic.Bool        // its worker has connected
	overdue   atomic.Bool        // its worker was not ready in time

	// Only the allocator uses these fields.
	joined    bool      // the farm lists its worker
	dismissed bool      // farm has ended it, because its machine is or may be broken
	drained   bool      // its worker gets no new attempts, for the same reason
	counted   bool      // with OneAttempt: judgeMachines has counted the outcome of its attempt
	ends      time.Time // of the lifetime of its worker; zero without one

	// serve sets these fields.
	err     error
	limits  slurm.Limits
	length  time.Duration // from the grant to the time limit; valid once ready is set
	readyAt time.Time
	yield   slurm.Yield // the work that its worker has done
	revoked bool        // a preemption or a cancellation has ended it
}

// worker returns the name of the worker of a granted allocation.
func (a *allocation) worker() string { return a.Node() + "-" + a.ID() }

// serve waits for the grant until ctx ends, runs the worker until that ends, and releases the
// allocation.
func (f *Fleet) serve(ctx context.Context, a *allocation) {
	defer func() {
		warn := func(err error) { f.notify(Notice{Level: slog.LevelWarn, Text: err.Error()}) }
		if err := a.Release(f.draining, warn); err != nil {
			warn(err)
		}
	}()
	a.err = a.Await(ctx)
	if a.err == nil && f.isShunned(a.Node()) {
		a.err = errShunned
	}
	if a.err != nil {
		return
	}
	h := &host{Fleet: f, name: a.Node(), settle: func() {}, overdue: func() bool { return false }, allocation: a}
	h.hello = tunnel.Hello{Key: rand.Text(), Token: f.token.text, Args: f.workerArgs(a.worker()), Allocation: a.ID()}
	limits, err := a.Limits(f.draining)
	if err != nil && f.draining.Err() == nil {
		h.tell(slog.LevelWarn, "its worker may not know the end and the memory of allocation %s: %v", a.ID(), err)
	}
	a.limits = limits
	if !limits.End.IsZero() {
		a.length = time.Until(limits.End)
	}
	warning, _ := f.cfg.Slurm.Options.Warning() // the signal of --signal before the time limit
	h.process = func(ctx context.Context) *exec.Cmd { return a.Step(ctx, limits, warning, f.binary.command()) }
	ended, yield := make(chan struct{}), make(chan slurm.Yield)
	go func() { yield <- slurm.Watch(f.draining, f.nodes.client, a.worker(), ended) }()
	last, err := h.session()
	h.overdue() // stops the timer of readyTimeout
	close(ended)
	a.err, a.yield = err, <-yield
	a.revoked = a.Revoked()
	if last.Kind == tunnel.Failed {
		a.err = errors.New(cmp.Or(last.Text, "its worker has failed"))
	}
}
