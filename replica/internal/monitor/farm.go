package monitor

import (
	"math"

	"farm/scheduler"
	"farm/scheduler/record"
)

// ViewFunc calls a function with the locked state, like fsm.Machine.View.
type ViewFunc func(func(*scheduler.State))

// farmFigures has the figures that a scrape copies from the state. A scrape can block, so it must
// not add its metrics while the state is locked.
type farmFigures struct {
	queues          []record.QueueInfo
	limits          []record.LimitUsage
	retention       *record.RealRetention // can be nil
	isFull          bool                  // the memory or the disks are full
	isPaused        bool
	newestOrder     uint64                   // State.Order
	backupAge       float64                  // in seconds
	loops           map[record.TaskState]int // number of loops in each state
	cells, handlers capacity                 // of the workers without and with handlers
	quarantines     map[quarantine]int
}

// capacity counts workers, and their busy, free and draining slots.
type capacity struct{ workers, busy, free, draining int }

// quarantine names a worker that gets no more of some work, and the kind of error that is the
// reason.
type quarantine struct{ worker, cause string }

// read copies the figures from the state. now is the log time.
func (f *farmFigures) read(state *scheduler.State, now int64) {
	f.queues = state.QueueCounts()
	f.limits = state.LimitUsages()
	f.newestOrder = state.Order
	f.isPaused = state.Paused()
	memory := state.Memory()
	memoryIsFull := memory.Max > 0 && memory.Used >= memory.Max
	disksAreFull := state.Full() != ""
	f.isFull = disksAreFull || memoryIsFull
	f.retention = state.RealRetention(now)
	if takenAt := state.LastBackup(); takenAt != 0 {
		calendarTime := now + state.Shift
		f.backupAge = seconds(calendarTime - takenAt)
	}
	for _, loop := range state.Loops(nil) {
		f.loops[loop.State]++
	}
	for _, worker := range state.Workers() {
		for _, work := range state.QuarantinedFor(worker) {
			f.quarantines[quarantine{worker: worker.ID, cause: causeKind(work.Cause)}]++
		}
		if worker.ServesHandlers() {
			f.handlers.add(worker)
		} else {
			f.cells.add(worker)
		}
	}
}

func (c *capacity) add(worker *record.Worker) {
	c.workers++
	c.busy += worker.Busy()
	unused := int(worker.Slots) - worker.Busy()
	if worker.Drain {
		c.draining += unused
	} else {
		c.free += unused
	}
}

// Farm adds the metrics of the whole farm. now is the log time.
func (s Scrape) Farm(view ViewFunc, now int64) {
	figures := farmFigures{backupAge: math.Inf(1), loops: map[record.TaskState]int{}, quarantines: map[quarantine]int{}}
	view(func(state *scheduler.State) { figures.read(state, now) })
	s.Limits(figures.limits...)
	if retention := figures.retention; retention != nil {
		for class, stay := range map[string]int64{"tasks": retention.Tasks, "jobs": retention.Jobs, "failed": retention.Failed} {
			s.Gauge("farm_retention_seconds", "Time for which finished tasks of the class tasks, jobs or failed really stay by default.", seconds(stay), "class", class)
		}
	}
	s.Gauge("farm_backup_age_seconds", "Age of the last complete backup, or +Inf if there is none.", figures.backupAge)
	s.Flag("farm_refusing_work", "1 if the farm takes no new work, because its memory or too many disks are full.", figures.isFull)
	for kind, c := range map[string]capacity{"cell": figures.cells, "handler": figures.handlers} {
		s.Gauge("farm_workers", "Workers of the kind cell or handler.", float64(c.workers), "kind", kind)
		for state, n := range map[string]int{"busy": c.busy, "free": c.free, "draining": c.draining} {
			s.Gauge("farm_slots", "Slots of workers: busy, free or draining.", float64(n), "kind", kind, "state", state)
		}
	}
	for _, state := range []record.TaskState{record.Running, record.Failed, record.Cancelled} {
		s.Gauge("farm_loops", "Loops that are running, failed or cancelled.", float64(figures.loops[state]), "state", state.String())
	}
	for q, n := range figures.quarantines {
		s.Gauge("farm_worker_set_aside", "Jobs, handlers and kinds of work for which a worker is set aside.", float64(n), "worker", q.worker, "cause", q.cause)
	}
	waits := longestWaits(view, figures.queues, figures.newestOrder, now)
	for _, queue := range figures.queues {
		for state, n := range map[string]int{"waiting": queue.Waiting, "delayed": queue.Delayed, "running": queue.Running, "parked": queue.Parked} {
			s.Gauge("farm_tasks", "Tasks that are waiting, delayed, running or parked.", float64(n), "queue", queue.Name, "state", state)
		}
		s.Flag("farm_queue_paused", "1 if the queue or the whole farm is paused.", queue.Paused || figures.isPaused, "queue", queue.Name)
		s.Gauge("farm_queue_oldest_waiting_seconds", "Time for which the oldest waiting task has been waiting, or 0.", seconds(waits[queue.Name]), "queue", queue.Name)
	}
}

// tasksPerView is the number of tasks that a scrape reads before it unlocks the state.
const tasksPerView = 2048

// longestWaits returns the longest wait of a task in each queue, in nanoseconds. The search ends at
// about the given Order, so that new tasks cannot keep it busy.
//
// A task gets its Order, a rising number, when it begins to wait for its first attempt. So once the
// search has found a task that waits for its first attempt, no later task of that queue has waited
// for longer. The search usually ends after a few tasks.
func longestWaits(view ViewFunc, queues []record.QueueInfo, newestOrder uint64, now int64) map[string]int64 {
	waits := map[string]int64{}
	unseen := map[string]int{} // number of waiting tasks that are not found yet, for each queue that is not done
	for _, queue := range queues {
		if queue.Waiting > 0 {
			unseen[queue.Name] = queue.Waiting
		}
	}
	visit := func(state *scheduler.State, task *record.Task) {
		name := queueOf(task)
		if !state.Waiting(task) || unseen[name] == 0 {
			return
		}
		waits[name] = max(waits[name], now-task.WaitingSince())
		unseen[name]--
		if awaitsFirstAttempt := task.Attempt == 0; awaitsFirstAttempt || unseen[name] == 0 {
			delete(unseen, name)
		}
	}
	order, hasMore := uint64(0), true
	for hasMore && order < newestOrder && len(unseen) > 0 {
		hasMore = false // stays false if the node is stopping, because view then calls nothing
		view(func(state *scheduler.State) {
			order, hasMore = state.LiveFrom(order, tasksPerView, func(task *record.Task) bool {
				visit(state, task)
				return len(unseen) > 0
			})
		})
	}
	return waits
}
