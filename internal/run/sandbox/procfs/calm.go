package procfs

import "time"

// maxSkips is the number of measurements in a row that a Rest saves. Some systems count processor time only in large steps.
const maxSkips = 10

// Rest saves regular measurements of a child that has not run since the last one. Reading its processor time costs a
// tenth of such a measurement, and a worker can have hundreds of children that sleep. It is not safe for concurrent use.
type Rest struct {
	cpu   time.Duration
	skips int
}

// Lasts reports whether the caller can skip a measurement, given the present result of Reader.CPU.
func (r *Rest) Lasts(cpu time.Duration) bool {
	if cpu == 0 || cpu != r.cpu || r.skips == maxSkips {
		*r = Rest{cpu: cpu}
		return false
	}
	r.skips++
	return true
}
