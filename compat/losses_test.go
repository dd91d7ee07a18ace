package compat

import (
	"errors"
	"strings"

	"farm/tasks"
)

// checkNoLossLimits checks that a loss limit fails clearly in a farm with a node of a release, which would ignore it.
func (m *mixed) checkNoLossLimits() {
	m.t.Helper()
	const cell = `import "farm"; farm.SubmitWithOptions(farm.Task{Source: "1"}, farm.Needs{}, farm.Options{FailAfterLosses: 1})`
	task, errs := tasks.Task{Source: "1", FailAfterLosses: 1}, map[string]error{}
	_, errs["a task"] = m.Submit(m.ctx, task)
	_, errs["a batch"] = m.SubmitMany(m.ctx, []tasks.Task{task})
	_, errs["a schedule"] = m.Schedule(m.ctx, tasks.Schedule{Name: "losing", Spec: "@yearly", Task: task})
	_, errs["a map"] = m.Map(tasks.Map{ID: "losing", Source: "func F(n int) int { return n }", Call: "F", FailAfterLosses: tasks.NeverFail},
		tasks.Values([]int{1})).Submit(m.ctx)
	m.on(newNode, func() { _, errs["a cell"] = m.Run(m.ctx, tasks.Task{Source: cell}) })
	for what, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "feature level 4") {
			m.t.Fatalf("%s with a loss limit: %v", what, err)
		}
	}
	if _, err := m.Job(m.ctx, "losing"); !errors.Is(err, tasks.ErrNotFound) {
		m.t.Fatalf("the job of the refused map: %v", err)
	}
}
