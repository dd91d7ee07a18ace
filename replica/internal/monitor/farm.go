package monitor

import (
	"math"

	"farm/scheduler"
	"farm/scheduler/record"
)

// ViewFunc calls a function with the locked state, like fsm.Machine.View.
type ViewFunc func(func(*scheduler.State))

// Farm adds the metrics of the whole farm. now is the log time.
func (s Scrape) Farm(view ViewFunc, now int64) {
	type capacity struct{ workers, busy, free, draining int }
	type quarantinedWorker struct{ id, cause string }
	var (
		queues          []record.QueueInfo
		limits          []record.LimitUsage
		cells, handlers capacity
		retention       *record.RealRetention
		full, paused    bool
		newest          uint64
		aside           = map[quarantinedWorker]int{}
		backupAge       = math.Inf(1)
		loops           = map[record.TaskState]int{}
	)
	view(func(state *scheduler.State) {
		queues, limits, full, newest = state.QueueCounts(), state.LimitUsages(), state.Full() != "", state.Order
		paused = state.Paused()
		memory := state.Memory()
		memoryIsFull := memory.Max > 0 && memory.Used >= memory.Max
		full = full || memoryIsFull
		retention = state.RealRetention(now)
		if taken := state.LastBackup(); taken != 0 {
			backupAge = seconds(now + state.Shift - taken) // now+Shift is the calendar time
		}
		for _, l := range state.Loops(nil) {
			loops[l.State]++
		}
		for _, w := range state.Workers() {
			for _, a := range state.QuarantinedFor(w) {
				aside[quarantinedWorker{w.ID, causeKind(a.Cause)}]++
			}
			c := &cells
			if w.ServesHandlers() {
				c = &handlers
			}
			c.workers++
			c.busy += w.Busy()
			if unused := int(w.Slots) - w.Busy(); w.Drain {
				c.draining += unused
			} else {
				c.free += unused
			}
		}
	})
	s.Limits(limits...)
	if retention != nil {
		for class, stay := range map[string]int64{"tasks": retention.Tasks, "jobs": retention.Jobs, "failed": retention.Failed} {
			s.Gauge("farm_retention_seconds", "Time for which finished tasks of the class tasks, jobs or failed really stay by default.", seconds(stay), "class", class)
		}
	}
	s.Gauge("farm_backup_age_seconds", "Age of the last complete backup, or +Inf if there is none.", backupAge)
	s.Flag("farm_refusing_work", "1 if the farm takes no new work, because its memory or too many disks are full.", full)
	for kind, c := range map[string]capacity{"cell": cells, "handler": handlers} {
		s.Gauge("farm_workers", "Workers of the kind cell or handler.", float64(c.workers), "kind", kind)
		for state, n := range map[string]int{"busy": c.busy, "free": c.free, "draining": c.draining} {
			s.Gauge("farm_slots", "Slots of workers: busy, free or draining.", float64(n), "kind", kind, "state", state)
		}
	}
	for _, state := range []record.TaskState{record.Running, record.Failed, record.Cancelled} {
		s.Gauge("farm_loops", "Loops that are running, failed or cancelled.", float64(loops[state]), "state", state.String())
	}
	for a, n := range aside {
		s.Gauge("farm_worker_set_aside", "Jobs, handlers and kinds of work for which a worker is set aside.", float64(n), "worker", a.id, "cause", a.cause)
	}
	ages := longestWaits(view, queues, newest, now)
	for _, q := range queues {
		for state, n := range map[string]int{"waiting": q.Waiting, "delayed": q.Delayed, "running": q.Running, "parked": q.Parked} {
			s.Gauge("farm_tasks", "Tasks that are waiting, delayed, running or parked.", float64(n), "queue", q.Name, "state", state)
		}
		s.Flag("farm_queue_paused", "1 if the queue or the whole farm is paused.", q.Paused || paused, "queue", q.Name)
		s.Gauge("farm_queue_oldest_waiting_seconds", "Time for which the oldest waiting task has been waiting, or 0.", seconds(ages[q.Name]), "queue", q.Name)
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
func longestWaits(view ViewFunc, queues []record.QueueInfo, newest uint64, now int64) map[string]int64 {
	// unseen counts the waiting tasks of each queue that are not found yet.
	ages, unseen := map[string]int64{}, map[string]int{}
	for _, q := range queues {
		if q.Waiting > 0 {
			unseen[q.Name] = q.Waiting
		}
	}
	for at, more := uint64(0), true; more && at < newest && len(unseen) > 0; {
		more = false // stays if the node is stopping
		view(func(s *scheduler.State) {
			at, more = s.LiveFrom(at, tasksPerView, func(t *record.Task) bool {
				if name := queueOf(t); s.Waiting(t) && unseen[name] > 0 {
					ages[name] = max(ages[name], now-t.WaitingSince())
					unseen[name]--
					if t.Attempt == 0 || unseen[name] == 0 {
						delete(unseen, name)
					}
				}
				return len(unseen) > 0
			})
		})
	}
	return ages
}
