// Package headroom refuses large allocations that would end a node.
//
// Go ends a process that runs out of memory. Budgets limit how many values a node holds at a time,
// but the memory for converting one value depends on its structure, and can be a hundred times its
// size. So the code that loads and converts values makes its large allocations through this
// package, which asks the node first.
//
// The outcome depends on the node and the moment. The state machine must not use this package, and
// callers must pass on an *Error instead of choosing another result.
package headroom

import (
	"errors"
	"sync"
)

// LargeBytes is the size from which an allocation is checked.
const LargeBytes = 2 << 20

var (
	mu    sync.Mutex // makes a check and its allocation one step
	check func(size int64) *Error
)

// SetCheck sets the function that decides about the large allocations of this process. With the
// default nil, nothing is refused.
func SetCheck(f func(size int64) *Error) {
	mu.Lock()
	defer mu.Unlock()
	check = f
}

// Error is the refusal of an allocation.
type Error struct {
	Reason  string
	Missing int64 // the bytes that the process must free to permit it
}

func (e *Error) Error() string {
	return "the node has too little memory for this value: " + e.Reason + "; divide the value, or give the nodes more memory"
}

// IsRefusal reports whether err is or wraps an *Error.
func IsRefusal(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// Use calls allocate, which takes about size bytes, or returns an *Error. Other large allocations
// of a node wait meanwhile, so allocate must neither block nor call this package.
func Use(size int64, allocate func()) error {
	if size < LargeBytes {
		allocate()
		return nil
	}
	mu.Lock()
	if check == nil { // clients and workers allocate in parallel
		mu.Unlock()
		allocate()
		return nil
	}
	defer mu.Unlock()
	if err := check(size); err != nil {
		return err
	}
	allocate()
	return nil
}

// Check is Use for memory that the caller takes afterwards.
func Check(size int64) error { return Use(size, func() {}) }
