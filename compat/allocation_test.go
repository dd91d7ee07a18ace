package compat

import (
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A worker with the options of a job in Slurm meets the label of that job only when all nodes know that rule.
func TestSharedAllocationWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level6)
	m.lead(newNode)
	startWorker(t, m.prepare(m.old, "worker", "--join", strings.Join(m.nodes.Addrs(), ","), "--name", "shared", "--label", "slurm-options=a"))
	s, err := m.Submit(m.ctx, tasks.Task{Source: "6 * 7", Labels: map[string]string{"slurm-options": "a.job-1"}})
	m.must(err)
	m.compare()
	i, err := s.Get(m.ctx)
	m.must(err)
	if i.State != tasks.Queued {
		t.Errorf("before the upgrade, the task is %s", i.State)
	}

	m.upgradeAll()
	i, err = s.Wait(m.ctx)
	m.must(err)
	if i.Worker != "shared" {
		t.Errorf("the task has run on %q", i.Worker)
	}
	m.compare()
	m.replay()
}
