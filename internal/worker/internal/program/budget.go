package program

import (
	"farm/internal/agent"
	"farm/internal/work/warning"
)

// resident is a process for methods in the agent's memory budget. The memory of a process for
// functions belongs to its tasks, and does not count.
type resident struct {
	executor *Executor
	*process
}

// openEntry gives the process of a method to the budget, and then to the attempt. The caller must
// hold the lock.
func (x *execution) openEntry(p *process) {
	if x.method == nil {
		return
	}
	if p.entry == nil {
		p.entry = x.Agent.Open(resident{executor: x.Executor, process: p})
		p.link.Admit = func(bytes int64) error { return p.entry.Receive(0, bytes) }
	}
	p.entry.Claim(x.attempt.Attempt, p.heldBytes)
}

// Private implements agent.Process.
func (r resident) Private() int64 { return r.meter.Private() }

// Worth implements agent.Process.
func (r resident) Worth() agent.Worth {
	switch {
	case !r.isIdle:
		return agent.Irreplaceable
	case r.receiver == nil: // a shared process of a deployment
		return agent.Warm
	// The working copy or the namespace of the process is gone.
	case r.isAbandoned(), r.receiver.namespace.Items == nil:
		return agent.Useless
	case r.keeps: // it has a working copy
		return agent.Irreplaceable
	case r.servesStoreIntervals():
		return agent.AwaitsWorkingCopy
	}
	return agent.Warm
}

// Evict implements agent.Process.
func (r resident) Evict() {
	if r.receiver != nil {
		r.receiver.namespace.Unload(warning.SlowMemory)
	}
	if r.hasSmallContext() {
		r.executor.contexts.displace(r.identity.namespace)
	}
	r.executor.dropIdle(func(p *process) bool { return p == r.process })
	r.entry.Close()
}

// Abort implements agent.Process.
func (r resident) Abort() { r.child.Kill() }
