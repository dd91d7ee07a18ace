package compat

import (
	"context"
	"errors"
	"strings"

	"farm/tasks"
)

// resumingCell fails in its first attempt, and returns the checkpoint of that attempt in the second.
const resumingCell = `import "farm"
func Resume() (n int) {
	if found, _ := farm.LoadCheckpoint(&n); !found && farm.SaveCheckpoint(42) == nil {
		panic("saved")
	}
	return n
}
Resume()`

// checkNoCheckpoints checks that a farm with a node of a release refuses checkpoints and the functions for
// resources, and keeps no code that this node could not load.
func (m *mixed) checkNoCheckpoints() {
	m.t.Helper()
	m.on(newNode, func() {
		_, err := m.Run(m.ctx, tasks.Task{Namespace: "resuming", Source: resumingCell})
		if err == nil || !strings.Contains(err.Error(), "checkpoints need feature level 3") {
			m.t.Fatalf("a cell with checkpoints: %v", err)
		}
		_, err = m.Run(m.ctx, tasks.Task{Namespace: "resuming", Source: "import \"farm\"\nfunc Threads() int { return farm.CPUs() }"})
		if err == nil || !strings.Contains(err.Error(), "farm.Resource need feature level 3") {
			m.t.Fatalf("a cell that reads its resources: %v", err)
		}
	})
	mux, name := tasks.NewMux(), "h-"+tasks.NewID()
	tasks.Handle(mux, name, func(ctx context.Context, n int) (bool, error) {
		a := tasks.FromContext(ctx)
		found, err := a.LoadCheckpoint(ctx, &n)
		return !found && errors.Is(a.SaveCheckpoint(ctx, n), tasks.ErrInvalid), err
	})
	ctx, stop := context.WithCancel(m.ctx)
	served := make(chan error, 1)
	go func() { served <- m.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	refused, err := tasks.Call[bool](m.ctx, m.Client, name, 1, tasks.Task{})
	stop()
	m.must(errors.Join(err, <-served))
	if !refused {
		m.t.Fatal("a handler has a checkpoint")
	}
}

func (m *mixed) checkCheckpoints() {
	m.t.Helper()
	i, err := m.Run(m.ctx, tasks.Task{Namespace: "resuming", Source: resumingCell, Retries: 1, Backoff: -1})
	m.must(err)
	if string(i.Value) != "42" {
		m.t.Fatalf("the cell continues with %s", i.Value)
	}
}
