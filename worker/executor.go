package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"farm/internal/agent"
	"farm/internal/work/kinds"
	"farm/worker/internal/outcome"
	"farm/worker/internal/subprocess"
)

// cellExecutor is the agent's executor for cells. It runs them in a pool of child processes.
type cellExecutor struct {
	agent *agent.Agent
	cfg   Setup
	log   *slog.Logger

	startTokens    chan struct{} // contains a token for each child process to start
	childLoops     sync.WaitGroup
	responseMemory *outcome.Budget
	runContext     context.Context // ends after the agent has drained

	// The agent's lock guards the fields below and everything that they refer to.
	children  []*child
	starting  int       // children that are starting
	isolation string    // level of the children's confinement; empty before the first child started
	retryAt   time.Time // no child starts earlier, because the last start failed
	lastUse   uint64
	closing   bool  // Run ends, and no more children start
	stats     Stats // only the counters are used

	withMemory int           // running attempts that have asked for memory
	usedCPU    time.Duration // processor time of attempts since usedSince
	usedSince  time.Time
}

func newCellExecutor(g *agent.Agent, cfg Setup, log *slog.Logger) *cellExecutor {
	return &cellExecutor{agent: g, cfg: cfg, log: log, startTokens: make(chan struct{}, cfg.MaxChildren),
		responseMemory: outcome.NewBudget(cfg.Limits.UnsettledBytes)}
}

// Kind implements agent.Executor.
func (e *cellExecutor) Kind() kinds.Name { return kinds.Cell }

// Capabilities implements agent.Executor. Cells need none.
func (e *cellExecutor) Capabilities() []string { return nil }

// Run implements agent.Service. It keeps children ready until ctx ends, and then kills them.
func (e *cellExecutor) Run(ctx context.Context) {
	e.runContext = ctx
	var starter sync.WaitGroup
	starter.Go(func() { e.startChildren(ctx) })
	e.agent.Lock()
	e.startSpares()
	e.agent.Unlock()
	<-ctx.Done()
	e.killChildren()
	starter.Wait()
}

// Tick implements agent.Service. It measures the busy children, and sends their new output.
func (e *cellExecutor) Tick(now time.Time) {
	var outputs []*subprocess.Output
	e.agent.Lock()
	e.sampleUse(now)
	for _, c := range e.children {
		if c.busy {
			outputs = append(outputs, c.process.output)
		}
	}
	e.agent.Unlock()
	for _, r := range outputs {
		r.SendPending()
	}
}
