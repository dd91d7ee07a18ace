package program_test

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/program/gobuild"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// step calls a method in n namespaces without a deployment. It adds their processes to a set.
func (m *machine) step(n int, areNew bool, processes map[string]bool) (stderr string) {
	for i := range n {
		m.adjust = func(a *api.Assign) {
			a.Namespace, a.Epoch = fmt.Sprint("c", i), 1
			if areNew {
				a.Load = &api.Load{}
			}
		}
		m.assign("t"+tasks.NewID(), &api.Work{Call: "Box.Compute"})
		o := m.success()
		processes[string(o.Value)] = true
		stderr += string(o.Stderr)
	}
	return stderr
}

func TestContextsKeepTheirOwnProcesses(t *testing.T) {
	tier.Nightly(t)
	const namespaces = 6
	for name, c := range map[string]struct {
		places   int
		memory   int64
		warnings int
	}{
		"enough of both":    {places: 3, memory: 1 << 30},
		"too few files":     {places: 2, memory: 1 << 30, warnings: 1},
		"too little memory": {places: 3, memory: 1 << 20, warnings: 1},
	} {
		t.Run(name, func(t *testing.T) {
			m := startBoxes(t, (*gobuild.Package).Build)
			m.executor.SetPlaces(1, c.places, c.memory)
			processes := map[string]bool{}
			stderr := m.step(namespaces, true, processes) + m.step(namespaces, false, processes)
			keepsAll := len(processes) == namespaces
			if keepsAll != (c.warnings == 0) || strings.Count(stderr, `"farm deploy"`) != c.warnings {
				t.Errorf("%d processes have printed %q", len(processes), stderr)
			}
		})
	}
}
