package worker

import (
	"context"
	"sync"
	"time"

	"farm/internal/base/process/openfiles"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/runner"
)

// cellExecutor is the agent's executor for cells. It runs them in a pool of child processes.
type cellExecutor struct {
	*runner.Base     // has the agent, the log and the budget for responses
	cfg              Setup
	maxExtraChildren int // children beyond MaxChildren that large working copies may have

	startTokens chan struct{}   // contains a token for each child process to start
	childLoops  sync.WaitGroup  // the goroutines of serveChild
	runContext  context.Context // ends after the agent has drained

	// The agent's lock guards the fields below and everything that they refer to.
	children   []*child
	starting   int       // children that are starting
	isolation  string    // level of the children's confinement; empty before the first child started
	retryAt    time.Time // no child starts earlier, because the last start failed
	startErr   error     // nil unless starts keep failing
	lastUse    uint64    // counts the attempts and checks; see child.lastUse
	mostCached int64     // greatest size of the agent's namespaces since returnCacheMemory has freed them
	stats      Stats     // only the counters are used
}

func newCellExecutor(shared runner.Shared, cfg Setup) *cellExecutor {
	e := &cellExecutor{Base: runner.New(kinds.Cell, shared), cfg: cfg, startTokens: make(chan struct{}, cfg.MaxChildren)}
	// The limit of open files allows as many extra children as idle processes of programs.
	e.maxExtraChildren = openfiles.Current().Receivers()
	return e
}

// Capabilities implements agent.Executor. Cells need none.
func (e *cellExecutor) Capabilities() []string { return nil }

// Run implements agent.Service. It keeps children ready until ctx ends, and then kills them.
func (e *cellExecutor) Run(ctx context.Context) {
	e.runContext = ctx
	var starter sync.WaitGroup
	starter.Go(func() { e.startChildren(ctx) })
	e.Agent.Lock()
	e.startSpares()
	e.Agent.Unlock()
	<-ctx.Done()
	e.Close(e.retireAll)
	starter.Wait()
}

// Tick implements agent.Service. It ends the children that are no longer needed.
func (e *cellExecutor) Tick(now time.Time) {
	e.Agent.Lock()
	for _, c := range e.children {
		if c.checking {
			c.Sample() // enforces the memory limit, as Base.Tick does for attempts
		}
	}
	e.retireAbandoned()
	e.retireVacated()
	e.retireSurplus()
	e.returnCacheMemory()
	e.Agent.Unlock()
	e.Base.Tick(now)
}
