package compat

import (
	"context"
	"errors"
	"strings"
	"time"

	"farm/tasks"
)

const askingCell = `import "farm"; farm.SubmitWith(farm.Task{Source: "1"}, farm.Needs{CPUs: 1})`

// checkNoResources checks that each way to ask for resources fails clearly in a farm with a node of a release,
// which would ignore the request.
func (m *mixed) checkNoResources() {
	m.t.Helper()
	errs := map[string]error{}
	_, errs["a task"] = m.Submit(m.ctx, tasks.Task{Source: "1", CPUs: 1})
	_, errs["a schedule"] = m.Schedule(m.ctx, tasks.Schedule{Name: "asking", Spec: "@yearly", Task: tasks.Task{Source: "1", Duration: time.Minute}})
	_, errs["a map"] = m.Map(tasks.Map{ID: "asking", Source: "func F(n int) int { return n }", Call: "F", Memory: 1 << 30}, tasks.Values([]int{1})).Submit(m.ctx)
	_, errs["a retry"] = m.RetryJobWith(m.ctx, "any", tasks.RetryOptions{Memory: 1 << 30})
	m.on(newNode, func() { _, errs["a cell"] = m.Run(m.ctx, tasks.Task{Source: askingCell}) })

	mux, name := tasks.NewMux(), "h-"+tasks.NewID()
	tasks.Handle(mux, name, func(ctx context.Context, _ int) (string, error) {
		return tasks.FromContext(ctx).Submit(tasks.Task{Source: "1", Resources: map[string]int{"gpu": 1}})
	})
	ctx, stop := context.WithCancel(m.ctx)
	served := make(chan error, 1)
	go func() { served <- m.Serve(ctx, mux, tasks.WorkerOptions{CPUs: 2}) }()
	_, errs["a handler"] = tasks.Call[string](m.ctx, m.Client, name, 1, tasks.Task{})
	stop()
	m.must(<-served)

	for what, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "feature level 3") {
			m.t.Fatalf("%s that asks for resources: %v", what, err)
		}
	}
	if _, err := m.Job(m.ctx, "asking"); !errors.Is(err, tasks.ErrNotFound) {
		m.t.Fatalf("the job of the refused map: %v", err)
	}
}

// checkResources checks that the farm learns the offers of workers that have connected at a lower level.
func (m *mixed) checkResources() {
	m.t.Helper()
	parent, err := m.Run(m.ctx, tasks.Task{Source: askingCell})
	m.must(err)
	_, err = m.Wait(m.ctx, parent.ID+"/1")
	m.must(err)
}
