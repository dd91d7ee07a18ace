package compat

import (
	"fmt"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A submission names its predecessor in the log only when all nodes can read that.
func TestListKeepsItsOrderAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level7)
	play := func(namespace string) {
		list := []tasks.Task{{Namespace: namespace, Source: "n := 0"}}
		for digit := 1; digit <= 9; digit++ {
			list = append(list, tasks.Task{Namespace: namespace, Source: fmt.Sprint("n = 10*n + ", digit)},
				tasks.Task{Source: "1"})
		}
		_, err := m.SubmitMany(m.ctx, list)
		m.must(err)
		m.expect(namespace, "n", "123456789")
		m.compare()
	}
	m.lead(oldNode)
	play("old")
	m.lead(newNode)
	play("mixed")
	m.upgradeAll()
	play("new")
	m.replay()
}
