package worker

import "farm/internal/agent"

// A child is a process in the agent's memory budget. An unused child counts with nothing, because
// it belongs to the reserve.

// Private implements agent.Process.
func (c *child) Private() int64 { return c.process.meter.Private() }

// Worth implements agent.Process.
func (c *child) Worth() agent.Worth {
	switch {
	case c.isAbandoned():
		return agent.Useless
	case c.busy, c.keeps:
		return agent.Irreplaceable
	case c.namespace == nil || c.namespace.Items == nil:
		return agent.Useless
	case c.servesStoreIntervals():
		return agent.AwaitsWorkingCopy
	}
	return agent.Warm
}

// Evict implements agent.Process.
func (c *child) Evict() {
	c.recordLossForMemory()
	c.Abort()
	c.executor.retire(c)
	c.executor.startSpares()
}

// Abort implements agent.Process.
func (c *child) Abort() { _ = c.process.cmd.Process.Kill() } // it fails only if the child has ended

// followRefusal replaces the result of an attempt that the budget has refused, and may have
// killed.
func (c *child) followRefusal(cr *childRequest, res result) result {
	err := c.process.entry.Refusal()
	if err == nil || res.shortage != nil {
		return res
	}
	if res.response != nil {
		c.executor.Budget.Release(res.response.reservedBytes)
	}
	return c.process.lackMemory(err, cr.hasStored)
}
