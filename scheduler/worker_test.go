package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A slot has as many tasks as fit into the lookahead. Only commands have the longer one, and only
// when all nodes know it.
func TestTasksInAdvance(t *testing.T) {
	const millisecond = record.Second / 1000
	cell := func(id, job string) *record.Submit { return &record.Submit{ID: id, Job: job, Kind: record.Run} }
	for _, c := range []struct {
		name  string
		level uint64
		task  func(id, job string) *record.Submit
		took  int64
		want  int
	}{
		{name: "cells", level: since.EarlierCommands, task: cell, took: 15 * millisecond, want: 3},
		{name: "commands", level: since.EarlierCommands, task: commandTask, took: 15 * millisecond, want: 5},
		{name: "long commands", level: since.EarlierCommands, task: commandTask, took: 45 * millisecond, want: 1},
		{name: "commands with old nodes", level: since.EarlierCommands - 1, task: commandTask, took: 15 * millisecond, want: 3},
	} {
		s := newSecuredState(t)
		s.want(record.OK, "", &record.RaiseLevel{Level: c.level})
		s.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: commandTask("", "").Options.Needs})
		for i := range 200 {
			s.want(record.OK, s.admin, c.task(fmt.Sprint("t", i), ""))
		}
		for range 100 {
			task := s.state.Worker("w").AssignedTasks()[0]
			s.want(record.OK, "", &record.Complete{Task: task.ID, Attempt: task.Attempt, Worker: "w", Incarnation: 1, Status: record.Success, Duration: c.took})
		}
		if got := len(s.state.Assigned("w")); got != c.want {
			t.Errorf("%s: the worker has %d tasks, want %d", c.name, got, c.want)
		}
	}
}
