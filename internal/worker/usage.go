package worker

import (
	"time"

	"farm/internal/api"
)

// measure returns the usage of the attempt that has just ended in the child, and records whether it
// has exceeded its memory limit.
func (p *process) measure(cr *childRequest) *api.Usage {
	return p.meter.Measure(p.death, cr.cpuBefore, cr.heldBytes, cr.highestLimit)
}

// Sample implements runner.Process. It kills a busy child that exceeds its memory.
func (c *child) Sample() (cpu time.Duration, memory int64) {
	cpu = c.process.meter.CPU()
	limit := c.process.limit.Load()
	if limit == nil { // the limits of the request are not set yet
		return cpu, c.process.meter.Size().Resident
	}
	size, exceeded := c.process.meter.Sample(*limit)
	if exceeded {
		_ = c.process.cmd.Process.Kill() // it fails only if the child has ended
	}
	return cpu, size.Resident
}
