package worker

import (
	"time"

	"farm/api"
	"farm/internal/work/kinds"
	"farm/worker/internal/subprocess"
)

// measure returns the usage of the attempt that has just ended in the child, and notes whether it has exceeded its limit.
func (p *process) measure(cr *childRequest) *api.Usage {
	var held int64
	if cr.request.mode != loadAll {
		held = 2 * cr.namespaceBytes // the child already has the items and their values
	}
	return p.meter.Measure(p.death, cr.cpuBefore, held, cr.limit)
}

// countCPU adds the processor time of a busy child up to the given total to the use of the worker. The caller must
// hold the lock.
func (c *child) countCPU(total time.Duration) {
	c.executor.usedCPU += max(total-c.countedCPU, 0)
	c.countedCPU = max(total, c.countedCPU)
}

// sampleUse measures the busy children, and kills those that exceed their memory. It passes their use to the agent
// once in each subprocess.UseInterval. The caller must hold the lock.
func (e *cellExecutor) sampleUse(now time.Time) {
	var memory int64
	for _, c := range e.children {
		if c.busy {
			size, exceeded := c.process.meter.Sample(c.limit)
			memory += size.Resident
			c.countCPU(c.process.meter.CPU())
			if exceeded {
				_ = c.process.cmd.Process.Kill() // it fails only if the child has ended
			}
		}
	}
	if passed := now.Sub(e.usedSince); passed >= subprocess.UseInterval {
		e.agent.SetUseOf(kinds.Cell, uint32(1000*e.usedCPU/passed), memory)
		e.usedCPU, e.usedSince = 0, now
	}
}
