package outcome

import (
	"time"

	"farm/internal/base/memory/headroom"
)

// LargeResponse is the size in bytes from which a response needs memory of the Budget.
const LargeResponse = 1 << 20

// Budget limits the memory for large responses until the leader has answered their
// reports. The worker reserves memory before it reads a response. So a child with a large
// response waits, and other children do not.
type Budget struct {
	limit int64
	free  chan int64 // contains the number of free bytes; receiving that number locks the budget
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget {
	b := &Budget{limit: limit, free: make(chan int64, 1)}
	b.free <- limit
	return b
}

// Reserve waits until n bytes are free and reserves them. If n exceeds the limit, it
// reserves the whole limit. It returns the number of reserved bytes, or 0 if stop returned
// true first.
func (b *Budget) Reserve(n int64, stop func() bool) int64 {
	n = min(n, b.limit)
	for {
		free := <-b.free
		if free >= n {
			b.free <- free - n
			return n
		}
		b.free <- free
		if stop() {
			return 0
		}
		time.Sleep(budgetPollInterval)
	}
}

// budgetPollInterval is the time between two attempts to reserve memory.
const budgetPollInterval = 5 * time.Millisecond

// Free returns the bytes that are not reserved.
func (b *Budget) Free() int64 {
	free := <-b.free
	b.free <- free
	return free
}

// Release gives back what Reserve has returned.
func (b *Budget) Release(n int64) {
	if n > 0 {
		free := <-b.free
		b.free <- free + n
	}
}

// Allocate returns n bytes, or a *headroom.Error if the process has no memory for them.
func Allocate(n int) (b []byte, err error) {
	err = headroom.Use(int64(n), func() { b = make([]byte, n) })
	return b, err
}
