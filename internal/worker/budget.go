package worker

import "farm/internal/agent"

// This file makes each child an agent.Process, so that the agent's memory budget can measure and
// evict it. A child that has never run an attempt counts as zero, because attempts.ReserveBytes
// covers it.

// Private implements agent.Process. It returns the memory that the child shares with no process.
func (c *child) Private() int64 { return c.process.meter.Private() }

// Worth implements agent.Process. It tells what an eviction of the child would lose.
func (c *child) Worth() agent.Worth {
	switch {
	case c.isAbandoned():
		return agent.Useless
	case c.busy, c.keepsChanges:
		return agent.Irreplaceable
	case c.namespace == nil || c.namespace.Items == nil: // no namespace, or a removed one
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

// applyBudgetRefusal replaces the result with a failure for lack of memory if the budget has
// refused the attempt. The budget may have killed the child, and that death is not the task's
// fault.
func (c *child) applyBudgetRefusal(cr *childRequest, res result) result {
	err := c.process.budgetEntry.Refusal()
	if err == nil || res.memoryErr != nil {
		return res
	}
	if res.response != nil {
		c.executor.Budget.Release(res.response.reservedBytes)
	}
	hasRun := cr.hasStored // a child stores only after the code
	return c.process.failForMemory(err, hasRun)
}
