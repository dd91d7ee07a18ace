package worker

import "farm/internal/agent"

// This file makes each child an agent.Process, so that the agent's memory budget can measure and
// evict it. A child that has never run an attempt counts as zero, because attempts.ReserveBytes
// covers it.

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

// followRefusal returns a lack of memory in place of the result if the budget has refused the
// attempt. The budget may have killed the child, and that death is not the task's fault.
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
