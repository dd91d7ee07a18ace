package compat

import (
	"time"

	"farm/tasks"
)

// checkDuplicateSubtasks checks that a task records a subtask whose unique key is held only when all nodes know that rule.
func (m *mixed) checkDuplicateSubtasks(recorded bool) {
	m.t.Helper()
	key := tasks.NewID()
	owner, err := m.Run(m.ctx, tasks.Task{Source: "1", Unique: tasks.Unique{Key: key, For: time.Hour}})
	m.must(err)
	parent, err := m.Run(m.ctx, tasks.Task{Source: `import "farm"; farm.Submit(farm.Task{Source: "2", Unique: farm.Unique{Key: "` + key + `"}})`})
	m.must(err)
	if got := parent.DuplicateSubtasks; (got[parent.ID+"/1"] == owner.ID) != recorded {
		m.t.Fatalf("the duplicates are %v; recorded should be %v", got, recorded)
	}
}
