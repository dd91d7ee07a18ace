package memory

import (
	"runtime/debug"
	"testing"
)

func TestLoanRaisesTheLimitButNoBudget(t *testing.T) {
	const limit, bytes = 4 << 30, 1 << 30
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	Borrow(bytes)
	if got := debug.SetMemoryLimit(-1); got != limit+bytes || Borrowed() != bytes || PartOfLimit(2) != limit/2 {
		t.Errorf("the limit is %d, the loan %d, and half of the memory %d", got, Borrowed(), PartOfLimit(2))
	}
	Borrow(-bytes)
	if got := debug.SetMemoryLimit(-1); got != limit {
		t.Errorf("after the loan, the limit is %d", got)
	}
}
