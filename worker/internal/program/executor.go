package program

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/worker/internal/outcome"
	"farm/worker/internal/subprocess"
	"farm/worker/internal/workdir"
)

// Config configures an Executor. All fields but Grants and FileBytes are required.
type Config struct {
	Log       *slog.Logger
	Slots     int // of the worker
	Dir       *workdir.Dir
	Grants    sandbox.Grants // all that the worker offers
	FileBytes int64          // greatest size of a file that a program writes; 0: no limit
	Stored    outcome.Limits
	Budget    *outcome.Budget // memory for large responses, shared with the other executors
	Limits    Limits
}

// Limits has the limits of worker.Limits that apply to programs.
type Limits struct {
	MemoryBytes  int64         // for a task that does not ask for memory
	StackBytes   int           // of one goroutine
	RecycleBytes int64         // a process that has grown by more is not used again
	Timeout      time.Duration // for a task without its own
	StartTimeout time.Duration // for the init functions, unless the task's timeout is longer
}

// Executor is the agent's executor for programs. It is an agent.Service.
type Executor struct {
	agent *agent.Agent
	cfg   Config
	busy  sync.WaitGroup // goroutines that run attempts or end processes

	// The agent's lock guards the fields below.
	running    map[*execution]struct{}
	idle       []*process // the one that has waited longest comes first
	closing    bool
	withMemory int           // running attempts that have asked for memory
	usedCPU    time.Duration // processor time of attempts since usedSince
	usedSince  time.Time
}

// New returns an executor. The caller must add it to the agent.
func New(g *agent.Agent, cfg Config) *Executor {
	return &Executor{agent: g, cfg: cfg, running: map[*execution]struct{}{}}
}

// Kind implements agent.Executor.
func (e *Executor) Kind() kinds.Name { return kinds.Program }

// Capabilities implements agent.Executor.
func (e *Executor) Capabilities() []string {
	return []string{kinds.ArchCapability(runtime.GOARCH), kinds.Of(string(kinds.Program), "").Capability("")}
}

// Prepare implements agent.Executor.
func (e *Executor) Prepare(*attempts.Attempt) agent.Execution {
	if e.closing {
		return nil
	}
	return &execution{Executor: e}
}

// Run implements agent.Service. When ctx ends, it ends all processes.
func (e *Executor) Run(ctx context.Context) {
	<-ctx.Done()
	e.agent.Lock()
	e.closing = true
	for x := range e.running {
		x.Discard()
	}
	e.dropIdle(func(*process) bool { return true })
	e.agent.Unlock()
	e.busy.Wait()
}

// Tick implements agent.Service. It ends processes that have waited too long or do not rest, measures the busy ones, and sends their
// new output.
func (e *Executor) Tick(now time.Time) {
	var outputs []*subprocess.Output
	var memory int64
	e.agent.Lock()
	e.dropIdle(func(p *process) bool { return now.Sub(p.idleSince) > IdleTime || p.meter.CPU()-p.cpu > idleCPU })
	for x := range e.running {
		if p := x.process; p != nil {
			used := p.child.Usage()
			memory += used.Memory
			e.countCPU(p, used.CPU)
			outputs = append(outputs, p.output)
		}
	}
	if passed := now.Sub(e.usedSince); passed >= subprocess.UseInterval {
		e.agent.SetUseOf(kinds.Program, uint32(1000*e.usedCPU/passed), memory)
		e.usedCPU, e.usedSince = 0, now
	}
	e.agent.Unlock()
	for _, o := range outputs {
		o.SendPending()
	}
}

// countCPU adds the processor time of a process up to the given total to the use of the worker. The caller must hold
// the lock.
func (e *Executor) countCPU(p *process, total time.Duration) {
	e.usedCPU += max(total-p.countedCPU, 0)
	p.countedCPU = max(total, p.countedCPU)
}
