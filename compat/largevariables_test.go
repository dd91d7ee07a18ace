package compat

import (
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// The workers of the release cannot load a variable of more than 64 MiB. Its nodes also place large namespaces by
// other rules, so the states would differ if the new rules applied too early.
func TestLargeVariablesWaitForTheUpgrade(t *testing.T) {
	needConfinement(t)
	const create = "x := make([]byte, 65<<20); len(x)"
	m := startMixed(t, released.Level5)
	m.secure()
	m.lead(newNode)
	large := m.Namespace("large")
	crowd := m.View("c1", "c2", "c3", "c4", "c5", "c6")
	m.on(newNode, func() {
		if _, err := large.Exec(m.ctx, create); err == nil || !strings.Contains(err.Error(), "feature level 6") {
			t.Errorf("a large variable before the upgrade: %v", err)
		}
		_, err := crowd.Exec(m.ctx, "import \"time\"\nx := make([]byte, 2<<20)")
		m.must(err)
	})
	if err := large.Set(m.ctx, "y", make([]float64, 65<<17)); err == nil {
		t.Error("Set stores a large variable before the upgrade")
	}
	_, err := crowd.Exec(m.ctx, "time.Sleep(50 * time.Millisecond)")
	m.must(err)
	m.upgradeAll()

	m.expect("large", create, "68157440")
	m.writeWorkFiles()
	m.join(side{"old", m.old, oldNode})
	onOld := tasks.Task{Namespace: "c1", Source: "len(x)", Labels: map[string]string{"side": "old"}}
	_, err = m.Run(m.ctx, onOld)
	m.must(err)
	onOld.ID, onOld.Namespace = "waits", "large"
	_, err = m.Submit(m.ctx, onOld)
	m.must(err)
	shown := m.output(side{"new", current, newNode}, "task", "show", "waits")
	if !strings.Contains(shown, "queued") || !strings.Contains(shown, "level") {
		t.Errorf("the task does not wait for a newer worker:\n%s", shown)
	}
	m.compare()
}
