package slurm

import (
	"context"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

// This file adds loops to the demand for workers. The rounds of a loop with a store interval can
// run on the fast path, without tasks, so no task waits although the loop has more namespaces than
// slots. Its demand is the number of namespaces for which the farm has no slot.
//
// Unlike a waiting task, such a loop need not use a new worker before its next store. For example,
// 80 namespaces take two turns on 48 slots, and also on 64, so the loop leaves a fourth worker with
// 16 slots idle. That is no fault of the worker's machine, so the policy only pauses further
// allocations for loops.

// partsSearched is the number of a namespace's newest tasks among which addLoops expects a part of
// its loop.
const partsSearched = 10

// addLoops counts the loops whose rounds run without tasks.
func (d *Demand) addLoops(ctx context.Context, farm *tasks.Client, shape *Shape) error {
	loops, err := farm.Loops(ctx)
	loops = slices.DeleteFunc(loops, func(l *tasks.Loop) bool { return !runsWithoutTasks(l) })
	if err != nil || len(loops) == 0 {
		return err
	}
	const stale = false
	status, err := farm.PeekStatus(ctx, stale)
	if err != nil {
		return err
	}
	free := newFreeSlots(status.Workers, time.Now())
	for _, l := range loops {
		part, err := partOf(ctx, farm, l)
		if err != nil {
			return err
		}
		if part == nil {
			continue
		}
		withoutSlot := free.take(part, len(l.Namespaces))
		if shape.unmetNeed(part) == "" {
			d.ForLoops += shape.workersFor(part, withoutSlot)
		}
	}
	return nil
}

func runsWithoutTasks(l *tasks.Loop) bool {
	isRunning := l.State == tasks.Running && !l.Stopping && l.Problem == ""
	hasTasks := l.Cells+l.Messages != 0
	return isRunning && l.StoreEvery > 0 && !hasTasks && len(l.Namespaces) > 0
}

// partOf returns a finished part of a loop, or nil. A part is the task of one round in one
// namespace, so it shows the resources that the rounds need.
func partOf(ctx context.Context, farm *tasks.Client, l *tasks.Loop) (*tasks.Info, error) {
	list, err := farm.List(ctx, tasks.Filter{Namespace: l.Namespaces[0], Limit: partsSearched})
	// The ID of a part begins with the ID of its loop and a slash.
	i := slices.IndexFunc(list, func(t *tasks.Info) bool { return strings.HasPrefix(t.ID, l.ID+"/") })
	if err != nil || i < 0 {
		return nil, err
	}
	return farm.Get(ctx, list[i].ID) // List omits the options, which have the resources
}

// freeSlots has one Shape for each ready worker of the farm that has no handlers. Its Slots are
// those that no loop has taken yet.
type freeSlots []Shape

func newFreeSlots(workers []tasks.WorkerStatus, now time.Time) freeSlots {
	var r freeSlots
	for _, w := range workers {
		if w.State == "ready" && len(w.Handlers) == 0 {
			var shape Shape
			shape.Learn(w, now)
			r = append(r, shape)
		}
	}
	return r
}

// take gives slots to some copies of a task, and returns the number of copies without one.
func (r freeSlots) take(t *tasks.Info, copies int) (rest int) {
	for i := range r {
		if w := &r[i]; w.unmetNeed(t) == "" {
			taken := min(copies, w.capacityFor(t))
			w.Slots -= taken
			copies -= taken
		}
	}
	return copies
}
