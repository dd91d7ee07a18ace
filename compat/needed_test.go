package compat

import (
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A task that an allocation has returned asks for more time, and the first failure of a job pauses, only after the last upgrade.
func TestAllocationsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level6)
	m.lead(newNode)
	labels := map[string]string{"slurm-options": "a"}
	check := func(id string, upgraded bool) {
		t.Helper()
		stop := startWorker(t, m.prepare(current, "worker", "--join", strings.Join(m.nodes.Addrs(), ","), "--label", "slurm-options=a",
			"--lifetime", "1h", "--drain-timeout", "1s"))
		job := tasks.Map{ID: id + "-job", Source: `func F(int) int { panic("no mount") }`, Call: "F", Labels: labels, Retries: 1, Backoff: 1}
		_, err := m.Map(job, tasks.Values([]int{1})).Submit(m.ctx)
		m.must(err)
		failed := m.awaitTask(job.ID+".0", "does not fail", func(i *tasks.Info) bool { return i.State == tasks.Failed })
		if took := failed.Finished.Sub(failed.Submitted); upgraded && took < 5*time.Second {
			t.Errorf("both attempts of %s were over after %v", failed.ID, took)
		}

		_, err = m.Submit(m.ctx, tasks.Task{ID: id, Source: `import "time"; time.Sleep(time.Hour)`, Labels: labels})
		m.must(err)
		m.awaitTask(id, "does not run", func(i *tasks.Info) bool { return i.State == tasks.Running })
		m.compare()
		stop()
		m.awaitTask(id, "is not returned", func(i *tasks.Info) bool { return i.State == tasks.Queued && len(i.Causes) > 0 })
		m.compare()
		_, err = m.Cancel(m.ctx, id)
		m.must(err)
	}
	check("early", false)
	m.upgradeAll()
	check("late", true)
	m.replay()
}
