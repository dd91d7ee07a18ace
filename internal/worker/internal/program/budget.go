package program

import (
	"farm/internal/agent"
	"farm/internal/work/warning"
)

// budgetedProcess is a process for methods in the agent's memory budget. The memory of a process
// for functions belongs to its tasks, and does not count.
type budgetedProcess struct {
	executor *Executor
	*process
}

// claimBudgetEntry claims the entry of a method's process in the memory budget for the attempt. A
// new process first gets an entry. The caller must hold the lock.
func (x *execution) claimBudgetEntry(p *process) {
	if x.method == nil {
		return
	}
	if p.budgetEntry == nil {
		p.budgetEntry = x.Agent.Open(budgetedProcess{executor: x.Executor, process: p})
		p.link.Admit = func(bytes int64) error { return p.budgetEntry.Receive(0 /* kept */, bytes) }
	}
	p.budgetEntry.Claim(x.attempt.Attempt, p.heldBytes)
}

// Private implements agent.Process.
func (b budgetedProcess) Private() int64 { return b.meter.Private() }

// Worth implements agent.Process. It tells the budget what the eviction of the process would cost.
func (b budgetedProcess) Worth() agent.Worth {
	switch {
	case !b.isIdle:
		return agent.Irreplaceable
	case b.receiver == nil: // a shared process of a deployment
		return agent.Warm
	// The working copy or the namespace of the process is gone.
	case b.isAbandoned(), b.receiver.namespace.Items == nil:
		return agent.Useless
	case b.isStateful: // it has a working copy
		return agent.Irreplaceable
	case b.servesStoreIntervals():
		return agent.AwaitsWorkingCopy
	}
	return agent.Warm
}

// Evict implements agent.Process.
func (b budgetedProcess) Evict() {
	if b.receiver != nil {
		b.receiver.namespace.Unload(warning.SlowMemory)
	}
	if b.hasSmallContext() {
		b.executor.contexts.recordDisplaced(b.key.namespace)
	}
	b.executor.dropIdle(func(p *process) bool { return p == b.process })
	b.budgetEntry.Close()
}

// Abort implements agent.Process.
func (b budgetedProcess) Abort() { b.child.Kill() }
