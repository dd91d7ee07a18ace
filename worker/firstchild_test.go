package worker

import (
	"testing"
	"time"
)

// A worker starts one child at first, and its stop does not wait until that child is ready.
func TestChildThatIsNotReady(t *testing.T) {
	l := start(t, func(c *Setup) { c.Command, c.Limits.StartTimeout = []string{"/bin/sleep", "3600"}, time.Hour })
	cells, starting := l.w.cells, 0
	l.awaitStats("the start of a child", func(Stats) bool {
		cells.Agent.Lock()
		defer cells.Agent.Unlock()
		starting = cells.starting
		return starting > 0 && len(cells.startTokens) == 0
	})
	if starting != 1 {
		t.Errorf("%d children start at once", starting)
	}
	l.end()
}
