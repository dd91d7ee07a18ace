package compat

import (
	"errors"
	"strings"

	"farm/tasks"
)

// submitLimited submits a map with a limit.
func (m *mixed) submitLimited(id string, limit int) (*tasks.Job, error) {
	return m.Map(tasks.Map{ID: id, Source: "func F(n int) int { return n }", Call: "F", Concurrency: limit}, tasks.Values([]int{1, 2, 3})).Submit(m.ctx)
}

// checkNoJobLimits checks that the limit of a job fails clearly in a farm with a node of a release, and that NoLimit works.
func (m *mixed) checkNoJobLimits() {
	m.t.Helper()
	if _, err := m.submitLimited("limited", 1); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "feature level 4") {
		m.t.Fatalf("a map with a limit: %v", err)
	}
	if _, err := m.Job(m.ctx, "limited"); !errors.Is(err, tasks.ErrNotFound) {
		m.t.Fatalf("the job of the refused map: %v", err)
	}
	_, err := m.submitLimited("unlimited", tasks.NoLimit)
	m.must(err)
}

// checkJobLimits checks that a new job and one from before the upgrade can have a limit.
func (m *mixed) checkJobLimits() {
	m.t.Helper()
	for _, id := range []string{"limited", "unlimited"} {
		_, err := m.submitLimited(id, 1)
		m.must(err)
		if j, err := m.WaitJob(m.ctx, id); err != nil || j.State != "succeeded" || j.Concurrency != 1 {
			m.t.Fatalf("job %s: %+v, %v", id, j, err)
		}
	}
}
