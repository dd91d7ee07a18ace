package compat

import "farm/tasks"

// checkUsage checks whether the farm records what a cell on a node of this version has used.
func (m *mixed) checkUsage(recorded bool) {
	m.t.Helper()
	m.on(newNode, func() {
		i, err := m.Run(m.ctx, tasks.Task{Source: "n := 0\nfor i := range 3_000_000 {\n\tn += i\n}\nn"})
		m.must(err)
		if (i.Usage != tasks.Usage{}) != recorded {
			m.t.Fatalf("the usage is %+v; it should be recorded: %v", i.Usage, recorded)
		}
	})
}
