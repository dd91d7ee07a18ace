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

// allocation is a job of Slurm with its one worker. The allocator decides about it, and a goroutine
// of its own runs it in runAllocation.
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
	counted   bool      // with SlurmConfig.OneAttempt: judgeMachines has counted the outcome of its attempt
	ends      time.Time // of the lifetime of its worker; zero without one

	// runAllocation sets these fields.
	err     error // why the allocation was not granted, or its worker has failed
	limits  slurm.Limits
	length  time.Duration // from the grant to the time limit; valid once ready is set
	readyAt time.Time
	yield   slurm.Yield // the work that its worker has done
	revoked bool        // a preemption or a cancellation has ended it
}

// worker returns the name of the worker of a granted allocation.
func (a *allocation) worker() string { return a.Node() + "-" + a.ID() }

// runAllocation waits for the grant until ctx ends, runs the worker until that ends, and releases
// the allocation.
func (f *Fleet) runAllocation(ctx context.Context, alloc *allocation) {
	defer func() {
		warn := func(err error) { f.notify(Notice{Level: slog.LevelWarn, Text: err.Error()}) }
		if err := alloc.Release(f.draining, warn); err != nil {
			warn(err)
		}
	}()
	alloc.err = alloc.Await(ctx)
	if alloc.err == nil && f.isShunned(alloc.Node()) {
		alloc.err = errShunned
	}
	if alloc.err != nil {
		return
	}

	// From here on, the machine is treated like a host of --ssh, with srun in place of ssh.
	h := &host{
		Fleet: f, name: alloc.Node(), allocation: alloc,
		markSettled: func() {}, stopReadyTimer: func() bool { return false },
	}
	h.hello = tunnel.Hello{Key: rand.Text(), Token: f.token.text, Args: f.workerArgs(alloc.worker()), Allocation: alloc.ID()}
	limits, err := alloc.Limits(f.draining)
	if err != nil && f.draining.Err() == nil {
		h.notifyf(slog.LevelWarn, "its worker may not know the end and the memory of allocation %s: %v", alloc.ID(), err)
	}
	alloc.limits = limits
	if !limits.End.IsZero() {
		alloc.length = time.Until(limits.End)
	}
	warning, _ := f.cfg.Slurm.Options.Warning() // the signal of --signal before the time limit
	h.process = func(ctx context.Context) *exec.Cmd { return alloc.Step(ctx, limits, warning, f.binary.command()) }

	// Run the worker, and meanwhile watch whether it does useful work.
	ended := make(chan struct{})
	yield := make(chan slurm.Yield)
	go func() { yield <- slurm.Watch(f.draining, f.nodes.client, alloc.worker(), ended) }()
	last, err := h.session()
	h.stopReadyTimer()
	close(ended)
	alloc.yield = <-yield
	alloc.err = err
	alloc.revoked = alloc.Revoked()
	if last.Kind == tunnel.Failed {
		alloc.err = errors.New(cmp.Or(last.Text, "its worker has failed"))
	}
}
