package compat

import (
	"errors"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// Old and new nodes store the same messages. A step can include them, or be undone, only after the last upgrade.
func TestStepsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level7)
	m.lead(newNode)
	v := m.View("step0", "step1")
	play := func(id string, want error) {
		_, err := v.Exec(m.ctx, `import "farm"; n := 0; func Add() { n++ }; farm.Send("elsewhere", "Missing")`)
		m.must(err)
		if _, err := v.WithMessages().Run(m.ctx, tasks.Task{ID: id, Source: `farm.Send("step0", "Add")`}); !errors.Is(err, want) {
			t.Errorf("the step gets the error %v, want %v", err, want)
		}
		if _, err := v.Undo(m.ctx, id); !errors.Is(err, want) {
			t.Errorf("undoing it gets the error %v, want %v", err, want)
		}
		m.expect("step0", "n", "0")
		m.expect("elsewhere", "1", "1")
		m.compare()
	}
	play("before", tasks.ErrInvalid)
	m.upgradeAll()
	play("after", nil)
	m.replay()
}
