package worker

import (
	"context"
	"fmt"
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

// The worker of a node announces these levels, because tasks have needs such as level:6. If it runs
// programs or commands, it also announces the levels of their bundles.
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
	log, l := cfg.Logger.With("worker", cfg.ID), cfg.Limits
	c := agent.Config{ID: cfg.ID, Node: cfg.Node, Incarnation: cfg.Incarnation, Slots: cfg.Slots, Log: log, Dial: cfg.Dial,
		// Only a worker outside the nodes has Fatal, and only such a worker asks for answers to its
		// heartbeats.
		Echo: cfg.Fatal != nil, Fatal: cfg.Fatal,
		ReturnAfter: l.ReturnAfter, DrainTimeout: l.DrainTimeout, ItemBytes: uint64(l.DeltaBytes), CacheBytes: l.CacheBytes}
	c.Patience, c.Offers, c.Host = l.Patience, cfg.offer(), hostHash()
	c.WorkingCopies = cfg.workingCopyLimits()
	c.Has = slices.Sorted(slices.Values(slices.Concat(cfg.Has, allowed.capabilities())))
	if cfg.Node != "" && cfg.Parts != nil { // the leader adds the levels only for worker machines
		for level := uint64(firstAnnouncedLevel); level <= lastAnnouncedLevel; level++ {
			c.Has = kinds.WithLevel(c.Has, level)
		}
		c.Has = kinds.WithLevel(c.Has, kinds.ProductsLevel)
	}
	if cfg.Parts != nil {
		c.Chunks = crashableParts{cfg.Parts}
	}
	if cfg.Allow.OneAttempt { // the steps of a fold have a namespace, and need no allocation of their own
		c.IsLast = func(a *api.Assign) bool { return a.Job == cfg.Allow.SlurmJob && a.Namespace == "" }
	}
	w := &Worker{agent: agent.New(c)}
	stored := outcome.Limits{OutputBytes: l.OutputBytes, Chunks: cfg.Parts != nil}
	shared := runner.Shared{Agent: w.agent, Worker: cfg.ID, Log: log, Stored: stored, Budget: outcome.NewBudget(l.UnsettledBytes), SlowSender: l.slowSender}
	shared.OneAttempt = cfg.Allow.OneAttempt
	w.cells = newCellExecutor(shared, cfg)
	w.agent.Add(w.cells)
	if err := w.addAllowed(cfg, allowed, log); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return w, nil
}

// Run receives and runs attempts until ctx ends. Then it returns the attempts that have not
// started, waits up to Limits.DrainTimeout for the running ones and the stores of loops, returns
// the rest, kills the children and returns nil. It ends earlier with an error that Setup.Fatal
// reports. Call it only once.
func (w *Worker) Run(ctx context.Context) error {
	defer w.closeAllowed()
	return w.agent.Run(ctx)
}

// Stats returns the current metrics. It is safe for concurrent use.
func (w *Worker) Stats() Stats {
	w.agent.Lock()
	defer w.agent.Unlock()
	s, g := w.cells.stats, w.agent.Stats()
	s.Connected, s.Running, s.Waiting, s.Unsettled, s.Returned = g.Connected, g.Running, g.Waiting, g.Unsettled, g.Returned
	s.Namespaces, s.NamespaceBytes, s.HasWorkingCopies = g.Namespaces, g.NamespaceBytes, g.HasWorkingCopies
	s.Isolation = w.cells.isolation
	s.Children = len(w.cells.children)
	for _, c := range w.cells.children {
		if !c.busy {
			s.IdleChildren++
		}
	}
	return s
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
