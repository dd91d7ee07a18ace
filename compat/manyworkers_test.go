package compat

import (
	"context"
	"strings"
	"sync"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A farm has more than 1,000 workers only when all nodes permit that.
func TestMoreWorkersWaitForTheUpgrade(t *testing.T) {
	const limit = 1000
	m := startMixed(t, released.Level2)
	m.lead(newNode)
	m.awaitWorkers()
	mux := tasks.NewMux()
	tasks.Handle(mux, "nothing", func(context.Context, int) (int, error) { return 0, nil })
	ctx, cancel := context.WithCancel(m.ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	workers := len(m.builds)
	growTo := func(n int) {
		for ; workers < n; workers++ {
			serving.Go(func() {
				if err := m.Serve(ctx, mux, tasks.WorkerOptions{Slots: 1}); err != nil {
					m.fail(err)
				}
			})
		}
		m.until("workers are missing", func() bool {
			s, err := m.Status(m.ctx)
			m.must(err)
			return len(s.Workers) == n
		})
	}
	growTo(limit)
	if err := m.Serve(ctx, mux, tasks.WorkerOptions{}); err == nil || !strings.Contains(err.Error(), "1000 workers, which is the limit") {
		t.Fatalf("a further worker: %v", err)
	}
	m.upgradeAll()
	growTo(limit + 1)
	m.compare()
}
