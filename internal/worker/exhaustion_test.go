package worker

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/outcome"
)

// TestExhaustedMemory checks the cause with real processes. Chance decides which thread of the
// runtime is the first without memory.
func TestExhaustedMemory(t *testing.T) {
	if tier.IsRace {
		t.Skip("the race detector needs more memory than a child can have")
	}
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Limits.MemoryBytes = 256 << 20
	})
	l.onReport = settleReport
	random := rand.New(rand.NewPCG(3, 4))
	for i := range 20 {
		name, size := fmt.Sprint("a", i), 100+random.IntN(1500)
		l.send(l.inPrivate(name, fmt.Sprintf("var all [][]byte\nfor {\n\tall = append(all, make([]byte, %d<<20))\n}", size)))
		if e := l.report(name, 1).Outcome.Error; e.GetKind() != outcome.Memory {
			t.Errorf("pieces of %d MiB: %v", size, e)
		}
	}
}

// The runtime would print the stacks of all these goroutines before it ends the process.
func TestTooManyGoroutines(t *testing.T) {
	if tier.IsRace {
		t.Skip("the race detector needs more memory than a child can have")
	}
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Limits.MemoryBytes = 256 << 20
	})
	l.onReport = settleReport
	l.send(l.inPrivate("a", "import \"sync\"\n{ var wg sync.WaitGroup; for { wg.Go(func() { select {} }) } }"))
	if e := l.report("a", 1).Outcome.Error; e.GetKind() != outcome.Memory {
		t.Error(e)
	}
}
