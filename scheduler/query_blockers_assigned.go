package scheduler

import (
	"slices"

	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A task can be assigned to the worker that holds its namespace, and wait there. The state calls
// such a task running, because workers report no starts. But a worker starts its tasks in the order
// of their assignment, so the state can work out the occupants: the assigned tasks that have a slot
// and their resources. If a worker with two slots gets the tasks a, b and c, then a and b are the
// occupants, and are in the way of c.

// workerSlots is the ordinary slots of a worker, or those of a pool: the separate slots that the
// calls of a deployment have on each worker.
type workerSlots struct {
	worker *record.Worker
	pool   placement.Pool
}

// inTheWayOnWorker returns the occupants that leave an assigned task no slot or resources. It
// returns nil if the task is not assigned, needs no slot, has a silent worker, or is an occupant
// itself.
func (b *blockers) inTheWayOnWorker(task *record.Task) []*record.Task {
	if task.State != record.Running || !b.needsOwnSlot(task) || b.isSilent(task) {
		return nil
	}
	running := b.occupantsOf(workerSlots{b.state.workers.Get(task.Worker), task.Placing.Pool()})
	if slices.Contains(running, task) {
		return nil
	}
	return running
}

// needsOwnSlot reports whether an assigned task needs a slot. It does not if it follows an earlier
// task of its namespace, or an earlier transaction, in the slot of that task.
func (b *blockers) needsOwnSlot(task *record.Task) bool {
	return task.Predecessor() == nil && (task.Home() == "" || b.state.Head(task.Home()) == task)
}

// isSilent reports whether the farm waits for the silent worker of an assigned task. That is the
// only case in which WaitsFor has a text for a running task.
func (b *blockers) isSilent(task *record.Task) bool { return b.state.WaitsFor(task) != "" }

// occupantsOf returns the occupants of some slots, the oldest first.
func (b *blockers) occupantsOf(slots workerSlots) []*record.Task {
	if running, known := b.occupants[slots]; known {
		return running
	}
	var running []*record.Task
	var used resources.Sum
	worker := slots.worker
	for _, task := range worker.AssignedTasks() {
		if task.Placing.Pool() != slots.pool || !b.needsOwnSlot(task) {
			continue
		}
		// The worker starts its tasks in this order, as far as slots and resources are left.
		// Resources count only in the ordinary slots, and never hold back the first task.
		asked := task.Requirement().Amounts
		hasResources := len(running) == 0 || !slots.pool.IsOrdinary() || used.Fits(worker.Offer.Amounts, int(worker.Slots), asked)
		if len(running) < worker.Place.SlotsIn(slots.pool) && hasResources {
			running = append(running, task)
			used.Add(asked)
		}
	}
	b.occupants[slots] = running
	return running
}
