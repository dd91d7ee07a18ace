package slurm

import (
	"context"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

// The rounds of a loop with StoreEvery can run without tasks, so no task waits although the loop
// has more namespaces than slots. Its demand is the number of namespaces for which the farm has no
// slot.
//
// Unlike a waiting task, such a loop need not use a new worker before its next store. For example,
// 80 namespaces take two turns on 48 slots, and also on 64, so the loop leaves a fourth worker with
// 16 slots idle. That is no fault of the worker's machine, so the policy only pauses further
// allocations for loops.

// partsSearched is the number of a namespace's newest tasks among which addLoops expects a part of
// its loop.
const partsSearched = 10

// addLoops counts the loops whose rounds run without tasks.
func (d *Demand) addLoops(ctx context.Context, farm *tasks.Client, s *Shape) error {
	loops, err := farm.Loops(ctx)
	loops = slices.DeleteFunc(loops, func(l *tasks.Loop) bool { return !runsWithoutTasks(l) })
	if err != nil || len(loops) == 0 {
		return err
	}
	status, err := farm.PeekStatus(ctx, false)
	if err != nil {
		return err
	}
	room := newRoom(status.Workers, time.Now())
	for _, l := range loops {
		part, err := partOf(ctx, farm, l)
		if err != nil {
			return err
		}
		if part == nil {
			continue
		}
		rest := room.take(part, len(l.Namespaces))
		if s.lacks(part) == "" {
			d.ForLoops += s.workersFor(part, rest)
		}
	}
	return nil
}

func runsWithoutTasks(l *tasks.Loop) bool {
	isStretched := l.State == tasks.Running && l.StoreEvery > 0 && !l.Stopping
	return isStretched && l.Cells+l.Messages == 0 && l.Problem == "" && len(l.Namespaces) > 0
}

// partOf returns a finished part of a loop, or nil. A part is the task of one round in one
// namespace, so it shows the resources that the rounds need.
func partOf(ctx context.Context, farm *tasks.Client, l *tasks.Loop) (*tasks.Info, error) {
	list, err := farm.List(ctx, tasks.Filter{Namespace: l.Namespaces[0], Limit: partsSearched})
	// The IDs of parts begin so.
	i := slices.IndexFunc(list, func(t *tasks.Info) bool { return strings.HasPrefix(t.ID, l.ID+"/") })
	if err != nil || i < 0 {
		return nil, err
	}
	return farm.Get(ctx, list[i].ID) // List omits the options, which have the resources
}

// room has the workers of a farm. Their Slots are those that no loop has taken yet.
type room []Shape

func newRoom(workers []tasks.WorkerStatus, now time.Time) room {
	var r room
	for _, w := range workers {
		if w.State == "ready" && len(w.Handlers) == 0 {
			var s Shape
			s.Learn(w, now)
			r = append(r, s)
		}
	}
	return r
}

// take gives slots to some copies of a task, and returns the number of copies without one.
func (r room) take(t *tasks.Info, copies int) (rest int) {
	for i := range r {
		if w := &r[i]; w.lacks(t) == "" {
			taken := min(copies, w.capacityFor(t))
			w.Slots -= taken
			copies -= taken
		}
	}
	return copies
}
