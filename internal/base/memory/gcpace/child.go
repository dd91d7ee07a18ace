package gcpace

import "runtime/metrics"

// HeapGoal returns the size below which the garbage collector tries to keep a child process, given
// the memory limit of that process.
func HeapGoal(memory int64) int64 { return memory / 10 * 9 }

// AllocationCounter counts the bytes that a child allocates.
type AllocationCounter struct {
	sample [1]metrics.Sample
	before uint64
}

// Take returns the bytes since its last call.
func (c *AllocationCounter) Take() int64 {
	c.sample[0].Name = "/gc/heap/allocs:bytes"
	metrics.Read(c.sample[:])
	total := c.sample[0].Value.Uint64()
	n := total - c.before
	c.before = total
	return int64(n)
}
