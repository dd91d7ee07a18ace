package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// This file checks deadlines, backoff, dependencies and schedules.

// timing contains the times and dependencies of a task, and their expected state.
type timing struct {
	deadline int64
	within   int64 // time from the submission to the deadline
	backoff  int64 // wait after the first failure; the maximum is four times that
	failures int
	when     record.When                 // how many dependencies must succeed
	after    map[string]record.TaskState // final state of each dependency, or 0
}

// timingOf returns the times and dependencies of a submit event.
func (e *Event) timingOf() (options record.Timing) {
	options.Backoff, options.BackoffMax = int64(e.Backoff), 4*int64(e.Backoff)
	options.Within = int64(e.Within)
	if e.After != "" {
		options.After = strings.Split(e.After, ",")
		options.AfterWhen = record.When(1 + e.N%3) // AllSucceeded, AnySucceeded or AllFinished
	}
	return options
}

// addTiming adds a backoff, a deadline or dependencies to some tasks.
func (p *planner) addTiming(e *Event) {
	switch p.intN(10) {
	case 0:
		e.Backoff = time.Duration(1+p.intN(2000)) * time.Millisecond
	case 1:
		e.Within = time.Duration(1+p.intN(4000)) * time.Millisecond
	case 2, 3: // dependencies on some of the last tasks
		var ids []string
		for range 1 + p.intN(3) {
			if id := fmt.Sprint("t", max(1, p.taskCount-1-p.intN(6))); id != e.ID && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
		e.After = strings.Join(ids, ",")
	}
}

// addTiming records the times and dependencies of a new task, and reports whether its
// dependencies already permit it to start.
func (c *checker) addTiming(task *expectedTask, submit *record.Submit) (ready bool) {
	if submit.Options == nil {
		return true
	}
	options := &submit.Options.Timing
	task.timing = timing{backoff: options.Backoff, when: options.AfterWhen, after: map[string]record.TaskState{}}
	if options.Within > 0 {
		task.deadline, task.within = c.clock+options.Within, options.Within
	}
	for _, id := range options.After {
		task.after[id] = c.tasks[id].finalState
	}
	return task.mayStart()
}

// countDependencies returns the numbers of the dependencies that are unfinished, have succeeded,
// and have not.
func (t *timing) countDependencies() (live, succeeded, failed int) {
	for _, end := range t.after { // the order does not matter
		switch end {
		case 0:
			live++
		case record.Succeeded:
			succeeded++
		default:
			failed++
		}
	}
	return live, succeeded, failed
}

// mayStart reports whether the dependencies permit the task to start.
func (t *timing) mayStart() bool {
	live, succeeded, failed := t.countDependencies()
	switch t.when {
	case record.AllSucceeded:
		return live+failed == 0
	case record.AnySucceeded:
		return succeeded > 0
	}
	return live == 0
}

// cannotStart reports whether the dependencies can no longer permit the task to start.
func (t *timing) cannotStart() bool {
	live, succeeded, failed := t.countDependencies()
	return (t.when == record.AllSucceeded && failed > 0) || (t.when == record.AnySucceeded && succeeded+live == 0)
}

// checkStart checks the dependencies and the deadline of a task that starts.
func (c *checker) checkStart(task *expectedTask) {
	switch {
	case !task.mayStart():
		c.world.fail("after", "task %s starts before its dependencies permit it: %v", task.id, task.after)
	case task.deadline > 0 && c.clock >= task.deadline:
		c.world.fail("deadline", "task %s starts %d ns after its deadline", task.id, c.clock-task.deadline)
	}
}

// addFailure computes the earliest start of the next attempt after a failure. The backoff doubles
// with the second and the third failure, and farm may shorten it by a quarter.
func (c *checker) addFailure(task *expectedTask) {
	task.failures++
	if task.backoff > 0 && task.hasImports() { // a transaction leaves its namespace queues meanwhile
		task.backedOff = true
	}
	backoff := task.backoff
	for n := 1; n < task.failures && n < 3; n++ {
		backoff *= 2
	}
	task.notBefore = max(task.notBefore, c.clock+backoff*3/4)
}

// endedByScheduler checks a task that the scheduler ended itself because of its deadline or
// dependencies. It returns true for such a task.
func (c *checker) endedByScheduler(task *expectedTask, actual *record.Task) bool {
	kind, _ := actual.Verdict()
	switch {
	case kind == "dependency" && c.missesPart(task):
		task.missedPartIn = task.step.openings
	case kind == "expired" && (task.deadline == 0 || c.clock < task.deadline):
		c.world.fail("deadline", "task %s expired, but its deadline is %d and the log time is %d", task.id, task.deadline, c.clock)
	case kind == "dependency" && !task.cannotStart() && !task.hasUndoneReceiver:
		c.world.fail("after", "task %s failed because of its dependencies, which may still permit it: %v", task.id, task.after)
	}
	return kind != ""
}

// releaseDependents passes the end of a task to the tasks that depend on it. Tasks that may
// start now get their positions in the order of submission.
func (c *checker) releaseDependents(ended *expectedTask) {
	if ended.isParkedRequest() { // the reply of a parked request waits for an operator
		return
	}
	var released []*expectedTask
	for _, task := range c.tasks { // sorted below
		if end, waits := task.after[ended.id]; waits && end == 0 && task.isLive() {
			wasReady := task.mayStart()
			task.after[ended.id] = ended.finalState
			if !wasReady && task.mayStart() {
				released = append(released, task)
			}
		}
	}
	slices.SortFunc(released, func(a, b *expectedTask) int { return a.submitOrder - b.submitOrder })
	for _, task := range released {
		task.joinsLate = c.hasPendingChanges() // a work budget may postpone its release
		if task.notBefore <= c.clock {
			c.enqueue(task)
		}
	}
}

// checkOverdue checks that no unfinished task is past its deadline, and that no task waits for
// dependencies that are already decided.
func (c *checker) checkOverdue() {
	// A work budget can leave these tasks to a later entry.
	if c.hasPendingChanges() {
		return
	}
	var live []string
	for id, task := range c.tasks {
		if task.isLive() {
			live = append(live, id)
		}
	}
	slices.Sort(live)
	for _, id := range live {
		task := c.tasks[id]
		if task.deadline > 0 && c.clock >= task.deadline {
			c.world.fail("deadline", "task %s is unfinished %d ns after its deadline", id, c.clock-task.deadline)
		}
		if task.work.op == opEffect { // the checker has no model of its dependencies
			continue
		}
		if waits := len(c.state.Task(id).Awaits()) > 0; waits && (task.mayStart() || task.cannotStart()) {
			c.world.fail("after", "task %s still waits, although its dependencies are decided: %v", id, task.after)
		}
	}
}

// ---- schedules ----

// schedulePeriod is the period of schedules in nanoseconds. It is short enough for several times
// in a history, and long enough that a clock that jumps by a day does not cause too many.
const schedulePeriod = int64(2 * time.Second)

// nextScheduleTime returns the first time after t at which the simulated schedules fire.
func nextScheduleTime(t int64) int64 { return (t/schedulePeriod + 1) * schedulePeriod }

// fireSchedules proposes a FireSchedule for each due schedule, with the newest time that has come.
func (n *node) fireSchedules(due []record.Schedule) {
	for i := range due {
		schedule := &due[i]
		last := n.calendarTime() / schedulePeriod * schedulePeriod
		c := &record.FireSchedule{Name: schedule.Name, Revision: schedule.Revision, From: schedule.Next, Times: []int64{last}, Next: last + schedulePeriod}
		n.fireSchedule(c)
	}
}

func (n *node) fireSchedule(c *record.FireSchedule) {
	n.pendingFirings++
	n.propose(c, func(record.Result, error) { n.pendingFirings-- })
}

// dueSchedules returns the schedules whose time has come.
func (n *node) dueSchedules(s *scheduler.State) (out []record.Schedule) {
	for _, schedule := range s.Schedules() {
		if !schedule.Paused && schedule.Next <= n.calendarTime() {
			out = append(out, *schedule)
		}
	}
	return out
}

// addScheduled checks the times for which a schedule submitted tasks, and adds these tasks.
func (c *checker) addScheduled(cmd *record.FireSchedule) {
	for _, at := range cmd.Times {
		switch last := c.lastTicks[cmd.Name]; {
		case at <= last:
			c.world.fail("tick", "schedule %s submitted a task for time %d after one for %d", cmd.Name, at, last)
		case at > c.state.Today():
			c.world.fail("tick", "schedule %s submitted a task %d ns too early", cmd.Name, at-c.state.Today())
		}
		c.lastTicks[cmd.Name] = at
		submit := *c.state.Schedule(cmd.Name).Task
		submit.ID = record.TickID(cmd.Name, at)
		c.addSubmitted(&submit)
	}
}

// pauseSchedules pauses all schedules. Otherwise the history would never end.
func (c *checker) pauseSchedules() {
	for _, schedule := range c.state.Schedules() {
		if !schedule.Paused {
			c.world.callFarm("pause "+schedule.Name, func() record.Command {
				return &record.ChangeSchedule{Name: schedule.Name, Change: record.Pause}
			})
		}
	}
}

// hasActiveSchedule reports whether a schedule is active.
func (c *checker) hasActiveSchedule() bool {
	return slices.ContainsFunc(c.state.Schedules(), func(schedule *record.Schedule) bool { return !schedule.Paused })
}
