package worker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"farm/internal/agent"
	"farm/internal/api"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

// Worker runs the attempts that the leader assigns to it. Create it with New.
type Worker struct {
	agent *agent.Agent
	cells *cellExecutor

	// These are nil unless Setup.Allow needs them.
	dir         *workdir.Dir
	commands    *sandbox.Commands
	ownCommands *sandbox.Commands // for commands of the owner without the sandbox; can be nil
}

// The worker of a node announces these feature levels as capabilities, because tasks have needs
// such as level:6. If it runs programs or commands, parsedAllowance.capabilities adds two lower
// levels.
const (
	firstAnnouncedLevel = 6
	lastAnnouncedLevel  = 10
)

// New checks the configuration and returns a worker that runs nothing before Run. If it allows
// programs or commands, it holds a folder until Run returns. Errors wrap ErrConfig.
func New(cfg Setup) (*Worker, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	allowed, err := cfg.Allow.parse()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	log := cfg.Logger.With("worker", cfg.ID)
	w := &Worker{agent: agent.New(agentConfig(cfg, allowed, log))}
	shared := runner.Shared{
		Agent: w.agent, Worker: cfg.ID, Log: log,
		Stored:     outcome.Limits{OutputBytes: cfg.Limits.OutputBytes, Chunks: cfg.Parts != nil},
		Budget:     outcome.NewBudget(cfg.Limits.UnsettledBytes),
		SlowSender: cfg.Limits.slowSender,
		OneAttempt: cfg.Allow.OneAttempt,
	}
	w.cells = newCellExecutor(shared, cfg)
	w.agent.Add(w.cells)
	if err := w.addAllowedExecutors(cfg, allowed, log); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return w, nil
}

// agentConfig returns the configuration for the agent of a worker.
func agentConfig(cfg Setup, allowed parsedAllowance, log *slog.Logger) agent.Config {
	limits := cfg.Limits
	c := agent.Config{
		ID: cfg.ID, Node: cfg.Node, Incarnation: cfg.Incarnation, Slots: cfg.Slots, Log: log, Dial: cfg.Dial,
		// Only a worker outside the nodes has Fatal, and only such a worker asks for answers to its
		// heartbeats.
		Echo: cfg.Fatal != nil, Fatal: cfg.Fatal,
		ReturnAfter: limits.ReturnAfter, DrainTimeout: limits.DrainTimeout, Patience: limits.Patience,
		ItemBytes: uint64(limits.DeltaBytes), CacheBytes: limits.CacheBytes,
		Offers: cfg.offer(), Host: hostHash(), WorkingCopies: cfg.workingCopyLimits(),
		Has: slices.Sorted(slices.Values(slices.Concat(cfg.Has, allowed.capabilities()))),
	}
	// Without Parts, a worker cannot transfer large values, and announces none of these levels.
	if cfg.Node != "" && cfg.Parts != nil { // the leader adds the levels only for workers outside the nodes
		for level := uint64(firstAnnouncedLevel); level <= lastAnnouncedLevel; level++ {
			c.Has = kinds.WithLevel(c.Has, level)
		}
		c.Has = kinds.WithLevel(kinds.WithLevel(c.Has, kinds.ProductsLevel), kinds.BlocksLevel)
	}
	if cfg.Parts != nil {
		c.Chunks = crashableParts{cfg.Parts}
	}
	if cfg.Allow.OneAttempt {
		// The worker ends after one input of its job. The tasks of the job's fold, which have a
		// namespace, do not use up the allocation.
		c.IsLast = func(a *api.Assign) bool { return a.Job == cfg.Allow.SlurmJob && a.Namespace == "" }
	}
	return c
}

// Run receives and runs attempts until ctx ends. Then it returns the attempts that have not
// started, waits up to Limits.DrainTimeout for the running ones and the stores of loops, returns
// the rest, kills the children and returns nil. It ends earlier with an error that Setup.Fatal
// reports. Call it only once.
func (w *Worker) Run(ctx context.Context) error {
	defer w.closeAllowedExecutors()
	return w.agent.Run(ctx)
}

// Stats returns the current metrics. It is safe for concurrent use.
func (w *Worker) Stats() Stats {
	w.agent.Lock()
	defer w.agent.Unlock()
	stats, ofAgent := w.cells.stats, w.agent.Stats()
	stats.Connected = ofAgent.Connected
	stats.Running, stats.Waiting = ofAgent.Running, ofAgent.Waiting
	stats.Unsettled, stats.Returned = ofAgent.Unsettled, ofAgent.Returned
	stats.Namespaces, stats.NamespaceBytes = ofAgent.Namespaces, ofAgent.NamespaceBytes
	stats.HasWorkingCopies = ofAgent.HasWorkingCopies
	stats.Isolation = w.cells.isolation
	stats.Children = len(w.cells.children)
	for _, c := range w.cells.children {
		if !c.busy {
			stats.IdleChildren++
		}
	}
	return stats
}

// ChildMemory returns the resident memory of all child processes in bytes, or 0 if the system does
// not show it. Pages that children share count for each of them.
func (w *Worker) ChildMemory() (bytes int64) {
	w.agent.Lock() // the files of a child stay open while it is in the pool
	defer w.agent.Unlock()
	for _, c := range w.cells.children {
		bytes += c.process.meter.Size().Resident
	}
	return bytes
}
