package memory

import (
	"runtime/debug"
	"sync"
)

// minLimit keeps budgets usable under a tiny GOMEMLIMIT.
const minLimit = 64 << 20

// loan is the amount by which Borrow has raised the memory limit of the Go runtime.
var loan struct {
	sync.Mutex
	bytes int64
}

// PartOfLimit returns the memory limit of the Go runtime in bytes, divided by parts. The result is
// huge if the process has no limit. Borrowed memory does not count.
func PartOfLimit(parts int64) int64 {
	loan.Lock()
	defer loan.Unlock()
	// SetMemoryLimit(-1) only reads the limit.
	return max(debug.SetMemoryLimit(-1)-loan.bytes, minLimit) / parts
}

// Borrow raises the memory limit of the Go runtime by a number of bytes. The process must have a
// limit. A negative number gives borrowed memory back.
func Borrow(bytes int64) {
	loan.Lock()
	defer loan.Unlock()
	loan.bytes += bytes
	debug.SetMemoryLimit(debug.SetMemoryLimit(-1) + bytes)
}

// Borrowed returns the bytes that the process has borrowed and not returned.
func Borrowed() int64 {
	loan.Lock()
	defer loan.Unlock()
	return loan.bytes
}
