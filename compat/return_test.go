package compat

import (
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A leader of a release takes back the running cell of a new node that stops, and all nodes store the same about it.
func TestOldLeaderTakesBackARunningCell(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level2)
	m.lead(oldNode)
	m.on(newNode, func() {
		_, err := m.Submit(m.ctx, tasks.Task{ID: "long", Namespace: "n",
			Source: `import ("farm"; "fmt"; "time"); if farm.Attempt() == 1 { fmt.Println("begun"); time.Sleep(time.Hour) }; 42`})
		m.must(err)
		m.until("the task does not begin", func() bool {
			out, _ := m.command(current, "logs", "long") // an error has no such output
			return strings.Contains(out, "begun")
		})
	})
	m.must(m.nodes.Terminate(newNode))
	i, err := m.Wait(m.ctx, "long")
	m.must(err)
	if string(i.Value) != "42" || i.Attempt != 2 || len(i.Causes) > 0 {
		t.Errorf("the task has the value %s, %d attempts and the causes %q", i.Value, i.Attempt, i.Causes)
	}
	m.must(m.nodes.Restart(m.ctx, newNode))
	m.compare()
}
