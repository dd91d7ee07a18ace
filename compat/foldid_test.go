package compat

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// Three jobs fold the result of a task with one ID. Before the upgrade, old and new nodes overwrite the earlier fold
// task alike. No job gets the value of another one.
func TestFoldsWithOneIDAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level8)
	const source = "func Same(n int) int { return n }"
	fold := func(job string) (*tasks.Info, error) { return m.Map(tasks.Map{ID: job}, nil).Fold(m.ctx) }
	play := func(number string) {
		_, err := m.OpenJob(m.ctx, tasks.JobSpec{ID: number, Source: source, Call: "Same", FoldNamespace: "sums", FoldCall: "Same"})
		m.must(err)
		_, err = m.Submit(m.ctx, tasks.Task{ID: "a", Job: number, Inputs: []json.RawMessage{[]byte(number)}, Keep: time.Second})
		m.must(err)
		_, err = m.SealJob(m.ctx, number, 1)
		m.must(err)
		last, err := fold(number)
		m.must(err)
		if string(last.Value) != number {
			t.Errorf("job %s has folded %s", number, last.Value)
		}
		m.awaitExpiry("a")
		m.compare()
	}
	play("1")
	play("2")
	m.upgradeAll()
	play("3")
	if last, err := fold("1"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("the first job has the fold %+v, %v", last, err)
	}
	m.replay()
}
