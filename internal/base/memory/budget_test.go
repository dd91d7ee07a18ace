package memory

import (
	"context"
	"errors"
	"testing"
)

func TestEachCallerGetsHalf(t *testing.T) {
	b := NewBudget[string](10)
	first, second := b.TryTake("a", 1000), b.TryTake("b", 5)
	if first == nil || second == nil || b.TryTake("a", 1) != nil || b.TryTake("c", 1) != nil {
		t.Fatal("two callers do not fill the budget exactly")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := b.Take(ctx, "a", 1); !errors.Is(err, ErrShareUsed) {
		t.Errorf("beyond the share: %v", err)
	}
	first()
	first() // has no further effect
	second()
	if len(b.shares) > 0 || !b.total.TryAcquire(10) {
		t.Errorf("the budget is not whole again: %v", b.shares)
	}
}
