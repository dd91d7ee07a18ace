package compat

import (
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A namespace of 400 KiB leaves its busy holder at once while the release has a node, and waits for it after the upgrade.
// The comparison of the states shows that all nodes have placed it alike.
func TestSmallerNamespacesStayAfterAnUpgrade(t *testing.T) {
	m := startMixed(t, released.Level6)
	m.runBesideBusyHolder("before")
	m.upgradeAll()
	if info := m.runBesideBusyHolder("after"); info.Attempt == 1 {
		t.Errorf("the task has run on %s without waiting for its holder", info.Worker)
	}
	m.compare()
	m.replay()
}

// runBesideBusyHolder creates a namespace, occupies all slots of its holder, and returns the next task of that namespace.
func (m *mixed) runBesideBusyHolder(namespace string) *tasks.Info {
	const slots = 4
	var sleepers []string
	m.on(newNode, func() {
		m.expect(namespace, "x := make([]byte, 400<<10); len(x)", "409600")
		for range slots {
			sleeper, err := m.Submit(m.ctx, tasks.Task{Source: "import \"time\"\ntime.Sleep(time.Hour)"})
			m.must(err)
			sleepers = append(sleepers, sleeper.ID)
		}
	})
	info, err := m.Run(m.ctx, tasks.Task{Namespace: namespace, Source: "x[0]++"})
	m.must(err)
	for _, id := range sleepers {
		_, err := m.Cancel(m.ctx, id)
		m.must(err)
	}
	for _, id := range sleepers {
		m.until("a cancelled task did not end", func() bool {
			sleeper, err := m.Get(m.ctx, id)
			m.must(err)
			return sleeper.State.Final()
		})
	}
	return info
}
