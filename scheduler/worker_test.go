package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/workers"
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

func TestOrdersAreBounded(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.ReturningWorkers})
	for i := range workers.MaxOrders + 1 {
		name := fmt.Sprint("w", i)
		s.Advance(int64(i))
		s.Step(&record.WorkerUp{Worker: name, Incarnation: 1, Slots: 1})
		s.Step(&record.OrderWorker{Worker: name, Order: record.OrderDrain})
		if i > 0 {
			s.Step(&record.WorkerLost{Worker: name, Incarnation: 1})
		}
	}
	s = mustLoad(s.settled())
	orders := 0
	s.rec.Scan("O/", "", func(string, []byte) bool {
		orders++
		return true
	})
	s.Step(&record.WorkerUp{Worker: "w1", Incarnation: 2, Slots: 1})
	present, oldest := s.Worker("w0").Order, s.Worker("w1").Order
	if orders != workers.MaxOrders || !present.Drained || oldest.Drained {
		t.Errorf("there are %d orders; the present worker has %+v, and the oldest absent one %+v", orders, present, oldest)
	}
}

func TestWorkerOfNodeCannotBeStopped(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.ReturningWorkers})
	s.Step(&record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 1})
	if r := s.Step(&record.OrderWorker{Worker: "n1", Order: record.OrderStop}); r.Code != record.Conflict || s.Worker("n1") == nil {
		t.Errorf("%+v", r)
	}
}

// The drain of a node outlasts the loss of its worker, but not a restart. That of another worker
// outlasts both.
func TestRestartOfANodeEndsItsDrain(t *testing.T) {
	for node, want := range map[string]bool{"n1": false, "": true} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		up := &record.WorkerUp{Worker: "w", Incarnation: 1, Node: node, Slots: 1}
		s.Step(up)
		s.Step(&record.OrderWorker{Worker: "w", Order: record.OrderDrain})
		s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1})
		s = mustLoad(s.settled())
		s.Step(up)
		if !s.Worker("w").Drain {
			t.Errorf("node %q: the drain has ended with the loss", node)
		}
		up.Incarnation++
		s.Step(up)
		if got := s.Worker("w").Drain; got != want {
			t.Errorf("node %q: after a restart, the drain is %v", node, got)
		}
	}
}

// A stop moves even a task that no loss may repeat, unless its worker is silent and may go on with
// it.
func TestStopUnderTheStrictestLossLimit(t *testing.T) {
	for silent, want := range map[bool]record.TaskState{false: record.Queued, true: record.Failed} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&record.Submit{ID: "a", Kind: record.Run, Options: &record.TaskOptions{FailAfterLosses: 1}})
		if silent {
			s.Step(&record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: "w", Incarnation: 1}, Awaited: []record.AwaitedAttempt{{AttemptRef: record.AttemptRef{Task: "a", Number: 1}, Left: record.Second}}})
		}
		s.Step(&record.OrderWorker{Worker: "w", Order: record.OrderStop})
		if got := s.Task("a").State; got != want {
			t.Errorf("silent %v: the task is %v", silent, got)
		}
	}
}

func TestTaskNamesItsLostWorker(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.Step(&record.Submit{ID: "a", Kind: record.Run})
	s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1, Guess: true})
	if got, want := s.WaitsFor(s.Task("a")), "a worker, there is none; its attempt continues if the lost worker w returns first"; got != want {
		t.Errorf("the task waits for %q", got)
	}
}

func TestOnlySharedAllocationsServeAnotherJob(t *testing.T) {
	s := newReuseScene(t, since.OwnAllocations-1)
	for name, value := range map[string]string{"of-another-job": kinds.AllocationOfJob("a", "2"), "other-options": "b", "shared": "a"} {
		s.want(record.OK, "", &record.WorkerUp{Worker: name, Incarnation: 1, Slots: 4, Has: []string{record.AllocationNeed + value}})
	}
	var ids []string
	submit := func(id string) {
		ids = append(ids, id)
		s.want(record.OK, s.alice, &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Needs: []string{record.AllocationNeed + kinds.AllocationOfJob("a", "1")}}})
	}
	wantWorker := func(want string) {
		t.Helper()
		for _, id := range ids {
			if got := s.state.Task(id).Worker; got != want {
				t.Errorf("at level %d, task %s has the worker %q, want %q", s.state.Level, id, got, want)
			}
		}
	}
	submit("x")
	submit("y")
	wantWorker("")
	s.want(record.OK, "", &record.RaiseLevel{Level: since.OwnAllocations})
	submit("z") // in a state that was loaded at the new level
	wantWorker("shared")
}
