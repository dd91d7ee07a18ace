package program

import (
	"context"
	"runtime"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/base/process/openfiles"
	"farm/internal/namespace"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

// Config configures an Executor. All fields but Grants, FileBytes and Plain are required.
type Config struct {
	Slots     int // of the worker
	Dir       *workdir.Dir
	Grants    sandbox.Grants // all that the worker offers
	FileBytes int64          // greatest size of a file that a program writes; 0: no limit
	Limits    Limits
	Plain     *runner.Plain // nil if programs run in the sandbox
	// CheckSource checks the source of a subtask in another process, until ctx ends. It returns a
	// runner.TaskError if the source is to blame.
	CheckSource func(ctx context.Context, subtask *namespace.Submission) error
	Namespaces  Namespaces
}

// Limits has the limits of worker.Limits that apply to programs.
type Limits struct {
	MemoryBytes   int64         // for a task that does not ask for memory
	StackBytes    int           // of one goroutine, unless the memory of the task permits more
	RecycleBytes  int64         // a process that has grown by more is not used again
	OverheadBytes int64         // greatest memory for the namespace of a process
	CacheBytes    int64         // of the agent's namespaces; also sets the separate limit of the objects in shared processes
	ValueBytes    int           // of one variable
	DeltaBytes    int64         // that one call can change in its namespace
	Timeout       time.Duration // for a task without its own
	StartTimeout  time.Duration // for the init functions, and again for checks of source, unless the task's timeout is longer
}

// Executor is the agent's executor for programs. It is an agent.Service.
type Executor struct {
	*runner.Base
	cfg            Config
	receiverPlaces int        // room in idle for processes with a namespace, beyond IdlePerSlot
	idle           []*process // the one that has waited longest comes first; the agent's lock guards it
	objects        objects    // the agent's lock guards them
	bindings       bindingCache
	contexts       contexts // the agent's lock guards them

	// These fields serve the deployments with slots of their own. The agent's lock guards them.
	deploymentSlots  map[string]*deploymentSlots // by the name of their pool
	probes           probes
	maxSlotProcesses int // greatest number of their processes
}

// New returns an executor. The caller must add it to the agent.
func New(shared runner.Shared, cfg Config) *Executor {
	e := &Executor{Base: runner.New(kinds.Program, shared), cfg: cfg, receiverPlaces: openfiles.Current().Receivers()}
	e.contexts.extraPlaces = contextPlaces()
	e.deploymentSlots = map[string]*deploymentSlots{}
	e.maxSlotProcesses = max(openfiles.Current().SlotProcesses(), cfg.Slots)
	cfg.Dir.OnFull(e.closeIdle)
	return e
}

// closeIdle ends all waiting processes, and returns when they have released their files. The caller
// must not hold the lock.
func (e *Executor) closeIdle() {
	e.Agent.Lock()
	idle := e.idle
	e.idle = nil
	for _, p := range idle {
		e.objects.evictAll(p)
		p.budgetEntry.Close()
	}
	e.Agent.Unlock()
	for _, p := range idle {
		p.close()
	}
}

// Capabilities implements agent.Executor.
func (e *Executor) Capabilities() []string {
	return []string{kinds.ArchCapability(runtime.GOARCH), kinds.Of(string(kinds.Program), "").Capability("")}
}

// Prepare implements agent.Executor.
func (e *Executor) Prepare(a *attempts.Attempt) agent.Execution {
	if e.Closing() {
		return nil
	}
	if a.Pooled {
		return e.prepareInSlots(a)
	}
	return &execution{Executor: e}
}

// Run implements agent.Service. When ctx ends, it ends all processes.
func (e *Executor) Run(ctx context.Context) {
	<-ctx.Done()
	e.Close(func() { e.dropIdle(func(*process) bool { return true }) })
}

// Tick implements agent.Service. It also ends processes that have waited too long or keep
// computing while they wait.
func (e *Executor) Tick(now time.Time) {
	e.Base.Tick(now)
	e.Agent.Lock()
	defer e.Agent.Unlock()
	e.dropIdle(func(p *process) bool { return e.hasExpired(p, now) })
	e.reviewSlots(now)
}
