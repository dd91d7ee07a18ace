package compat

import (
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A retry leaves the worker of its namespace only after the last upgrade.
func TestRetriesMoveAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level3)
	m.lead(newNode)
	moves := func() bool {
		m.awaitWorkers()
		before, err := m.Run(m.ctx, tasks.Task{Namespace: "n", Source: `n := 1`})
		m.must(err)
		after, err := m.Run(m.ctx, tasks.Task{Namespace: "n", Retries: 1, Source: `import "farm"; if farm.Attempt() == 1 { panic("not here") }`})
		m.must(err)
		return before.Worker != after.Worker
	}
	// A lost worker moves a namespace at any level, so one run proves nothing.
	m.until("retries move at level 3", func() bool { return !moves() })
	m.upgradeAll()
	m.until("retries do not move at the newest level", moves)
	m.compare()
	m.replay()
}
