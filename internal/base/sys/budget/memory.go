package budget

import "runtime/debug"

// leastMemory keeps budgets usable under a tiny GOMEMLIMIT.
const leastMemory = 64 << 20

// PartOfMemory returns the memory limit of the Go runtime in bytes, divided by parts. The result is huge if the process has no limit.
func PartOfMemory(parts int64) int64 {
	return max(debug.SetMemoryLimit(-1), leastMemory) / parts
}
