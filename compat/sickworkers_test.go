package compat

import (
	"fmt"
	"testing"
	"time"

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

// Old and new nodes store the same failures, although both know the machines of the workers.
func TestFailuresOnMachinesAcrossUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level5)
	m.lead(newNode)
	job, err := m.OpenJob(m.ctx, tasks.JobSpec{ID: "sweep"})
	m.must(err)
	var waiting []string
	failAndCompare := func() {
		m.awaitWorkers()
		for range 4 {
			id := fmt.Sprint("t", len(waiting))
			_, err := m.Submit(m.ctx, tasks.Task{ID: id, Job: job, Retries: 1, Backoff: time.Hour, BackoffMax: time.Hour,
				Source: `import ("farm"; "time"); if farm.Attempt() == 1 { time.Sleep(time.Second); panic("not here") }`})
			m.must(err)
			waiting = append(waiting, id)
		}
		for _, id := range waiting {
			m.until("task "+id+" does not fail", func() bool {
				i, err := m.Get(m.ctx, id)
				return err == nil && len(i.Causes) > 0
			})
		}
		m.compare()
	}
	failAndCompare()
	m.upgradeAll()
	failAndCompare()
	m.replay()
}
