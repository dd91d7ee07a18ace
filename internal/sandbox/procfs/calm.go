package procfs

import "time"

const (
	// calmCPU is the processor time below which a child cannot have allocated or written more than
	// some tens of MB.
	calmCPU = 10 * time.Millisecond
	// maxSkips is the number of measurements in a row that a Calm skips at most, so that a small
	// excess is noticed too.
	maxSkips = 40
)

// Calm decides whether a periodic measurement of a child can be skipped, because the child has
// hardly run since the last measurement. Reading its processor time costs a tenth of such a
// measurement, and a worker can have hundreds of children that wait. It is not safe for concurrent
// use.
type Calm struct {
	cpu   time.Duration // at the last measurement; 0 if unknown
	skips int
}

// Lasts reports whether the caller can skip a measurement, given the present result of Reader.CPU.
func (c *Calm) Lasts(cpu time.Duration) bool {
	isUnknown := cpu == 0 || c.cpu == 0
	if isUnknown || cpu-c.cpu >= calmCPU || c.skips == maxSkips {
		*c = Calm{cpu: cpu}
		return false
	}
	c.skips++
	return true
}

var firstTick = time.Now()

// UntilTick returns the time until the next tick of an interval. All callers get the same ticks, so
// that hundreds of children wake their worker once in each interval, and not once each.
func UntilTick(interval time.Duration) time.Duration {
	return interval - time.Since(firstTick).Abs()%interval
}
