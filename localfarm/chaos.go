package localfarm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/tasks"
)

// ChaosOptions configure [Cluster.Chaos].
type ChaosOptions struct {
	// Rounds is the number of nodes to kill, one after the other. 0: until the context ends.
	Rounds int
	// Every is the least time before the first round, and between the kills of two nodes.
	// 0: each round begins as soon as the farm has recovered.
	Every time.Duration
	// Worker, if set, is a program with its arguments that serves tasks until Chaos returns. It
	// gets the environment of this process, with FARM_ADDR and FARM_TOKEN for [tasks.Connect]. Each
	// round kills it while it has a task, and starts it again. It needs Load.
	Worker []string
	// Load, if set, does one piece of work, waits for it, and checks the outcome. Eight goroutines
	// call it again and again, each time with a new n from 0 on. The context of a call ends after
	// two minutes.
	Load func(ctx context.Context, n int) error
	// Logf, if set, gets a line for each kill and each restart of a node.
	Logf func(format string, args ...any)
}

// minChaosNodes is the size of the smallest farm that keeps a majority without one of its nodes.
const minChaosNodes = 3

// chaosRun is the state of one call of Chaos.
type chaosRun struct {
	ChaosOptions
	cluster *Cluster
	client  *tasks.Client
	worker  *workerProcess // nil without Worker
	load    *load          // nil without Load
}

// Chaos kills one node in each round with SIGKILL, and starts it again two seconds later. The first
// round kills the leader, the second a follower, and so on. A round waits until all nodes run and
// have caught up, so it never takes the majority away. ClusterOptions.OnExit is not called for
// these kills.
//
// Chaos returns nil when all rounds and all calls of Load have succeeded. Otherwise it returns the
// first error or the cause of ctx, and can leave one node down. The error is ErrNodes if the farm
// has fewer than three nodes.
func (c *Cluster) Chaos(ctx context.Context, opts ChaosOptions) error {
	if err := opts.check(len(c.nodes)); err != nil {
		return err
	}
	if opts.Logf == nil {
		opts.Logf = func(string, ...any) {}
	}
	client, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	run := &chaosRun{ChaosOptions: opts, cluster: c, client: client}
	if len(opts.Worker) > 0 {
		run.worker = &workerProcess{cluster: c, args: opts.Worker, fail: fail}
		if err := run.worker.start(ctx); err != nil {
			return err
		}
		defer run.worker.kill()
	}
	if opts.Load != nil {
		run.load = startLoad(ctx, opts.Load, fail)
	}
	if err := run.runRounds(ctx); err != nil {
		fail(err)
	}
	run.load.finish()
	return context.Cause(ctx)
}

func (o ChaosOptions) check(nodes int) error {
	switch {
	case nodes < minChaosNodes:
		return fmt.Errorf("%w: a farm needs %d nodes to survive a kill, and this one has %d", ErrNodes, minChaosNodes, nodes)
	case o.Rounds < 0 || o.Every < 0:
		return errors.New("the options Rounds and Every cannot be negative")
	case len(o.Worker) > 0 && o.Load == nil:
		return errors.New("the option Worker needs a Load that gives it tasks")
	}
	return nil
}

// runRounds runs the rounds of Chaos. Each round crashes the worker, waits until the load makes
// progress, kills a node, and restarts that node.
func (r *chaosRun) runRounds(ctx context.Context) error {
	lastKill := time.Now()
	for round := 0; r.Rounds == 0 || round < r.Rounds; round++ {
		if err := sleep(ctx, r.Every-time.Since(lastKill)); err != nil {
			return err
		}
		if err := r.crashWorker(ctx); err != nil {
			return err
		}
		if err := r.load.awaitProgress(ctx); err != nil {
			return err
		}
		wantsLeader := round%2 == 0
		victim, err := r.killNode(ctx, wantsLeader)
		if err != nil {
			return err
		}
		lastKill = time.Now()
		if err := r.restartNode(ctx, victim); err != nil {
			return err
		}
	}
	return nil
}
