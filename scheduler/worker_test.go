package scheduler

import (
	"fmt"
	"testing"
)

// A slot has as many tasks as fit into the lookahead. Only commands have the longer one, and only when all nodes know it.
func TestTasksInAdvance(t *testing.T) {
	const millisecond = second / 1000
	cell := func(id, job string) *Submit { return &Submit{ID: id, Job: job, Kind: Run} }
	for _, c := range []struct {
		name  string
		level uint64
		task  func(id, job string) *Submit
		took  int64
		want  int
	}{
		{name: "cells", level: earlierCommands, task: cell, took: 15 * millisecond, want: 3},
		{name: "commands", level: earlierCommands, task: commandTask, took: 15 * millisecond, want: 5},
		{name: "long commands", level: earlierCommands, task: commandTask, took: 45 * millisecond, want: 1},
		{name: "commands with old nodes", level: earlierCommands - 1, task: commandTask, took: 15 * millisecond, want: 3},
	} {
		s := newSecuredState(t)
		s.want(OK, "", &RaiseLevel{Level: c.level})
		s.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: commandTask("", "").Options.Needs})
		for i := range 200 {
			s.want(OK, s.admin, c.task(fmt.Sprint("t", i), ""))
		}
		for range 100 {
			task := s.state.Worker("w").assigned()[0]
			s.want(OK, "", &Complete{Task: task.ID, Attempt: task.Attempt, Worker: "w", Incarnation: 1, Status: Success, Duration: c.took})
		}
		if got := len(s.state.Assigned("w")); got != c.want {
			t.Errorf("%s: the worker has %d tasks, want %d", c.name, got, c.want)
		}
	}
}
