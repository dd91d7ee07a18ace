package compat

import (
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// awaitTask waits until a task fulfils a condition, and returns it.
func (m *mixed) awaitTask(id, failure string, ok func(*tasks.Info) bool) (i *tasks.Info) {
	m.t.Helper()
	m.until("task "+id+" "+failure, func() bool {
		var err error
		i, err = m.Get(m.ctx, id)
		return err == nil && ok(i)
	})
	return i
}

// A new leader waits for the long task of a frozen node only after the last upgrade, and never for one
// of a killed node.
func TestPatienceWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level2)
	m.lead(newNode)
	for node, id := range []string{oldNode: "early", newNode: "late"} {
		if id != "" {
			m.on(node, func() {
				_, err := m.Submit(m.ctx, tasks.Task{ID: id, Source: `import "time"; time.Sleep(time.Hour)`})
				m.must(err)
			})
		}
	}
	olderThan := func(age time.Duration) func(*tasks.Info) bool {
		return func(i *tasks.Info) bool { return time.Since(i.Started) > age }
	}
	silent := func(i *tasks.Info) bool { return strings.Contains(i.Waiting, "silent") }
	lost := func(i *tasks.Info) bool { return len(i.Causes) > 0 }

	m.awaitTask("early", "does not age", olderThan(5*time.Second))
	m.must(m.nodes.Pause(oldNode))
	if i := m.awaitTask("early", "stays on the frozen node", lost); !strings.Contains(i.Causes[0], "it was silent for 1.5s") && !strings.Contains(i.Causes[0], "it was silent for 3s") {
		t.Errorf("at level 2 the causes are %q", i.Causes)
	}
	m.must(m.nodes.Resume(oldNode))
	_, err := m.Cancel(m.ctx, "early")
	m.must(err)
	m.upgradeAll()

	m.awaitTask("late", "does not age", olderThan(12*time.Second))
	m.must(m.nodes.Pause(newNode))
	m.awaitTask("late", "is not awaited", silent)
	m.must(m.nodes.Resume(newNode))
	if i := m.awaitTask("late", "is still awaited", func(i *tasks.Info) bool { return !silent(i) }); i.Attempt != 1 || lost(i) {
		t.Fatalf("after the pause the task is %+v", i)
	}
	m.compare()
	m.must(m.nodes.Kill(newNode))
	if i := m.awaitTask("late", "stays on the killed node", lost); strings.Contains(i.Causes[0], "too long") {
		t.Errorf("the farm has waited for a killed node: %q", i.Causes)
	}
	_, err = m.Cancel(m.ctx, "late")
	m.must(err)
	m.awaitTask("late", "does not end", func(i *tasks.Info) bool { return i.State.Final() })
	m.replay()
}
