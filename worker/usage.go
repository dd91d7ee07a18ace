package worker

import (
	"time"

	"farm/api"
)

// measure returns the usage of the attempt that has just ended in the child, and notes whether it has exceeded its limit.
func (p *process) measure(cr *childRequest) *api.Usage {
	var held int64
	if cr.request.mode != loadAll {
		held = 2 * cr.namespaceBytes // the child already has the items and their values
	}
	return p.meter.Measure(p.death, cr.cpuBefore, held, cr.limit)
}

// Sample implements runner.Process. It kills a busy child that exceeds its memory.
func (c *child) Sample() (cpu time.Duration, memory int64) {
	size, exceeded := c.process.meter.Sample(c.limit)
	cpu = c.process.meter.CPU()
	if exceeded {
		_ = c.process.cmd.Process.Kill() // it fails only if the child has ended
	}
	return cpu, size.Resident
}
