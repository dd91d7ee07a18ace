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
	when     record.When
	after    map[string]record.TaskState // final state of each dependency, or 0
}

// timingOf returns the times and dependencies of a submit event.
func (e *Event) timingOf() (o record.Timing) {
	o.Backoff, o.BackoffMax, o.Within = int64(e.Backoff), 4*int64(e.Backoff), int64(e.Within)
	if e.After != "" {
		o.After = strings.Split(e.After, ",")
		o.AfterWhen = record.When(1 + e.N%3) // AllSucceeded, AnySucceeded or AllFinished
	}
	return o
}

// addTiming adds a backoff, a deadline or dependencies to some tasks.
func (d *planner) addTiming(e *Event) {
	switch d.below(10) {
	case 0:
		e.Backoff = time.Duration(1+d.below(2000)) * time.Millisecond
	case 1:
		e.Within = time.Duration(1+d.below(4000)) * time.Millisecond
	case 2, 3:
		var ids []string
		for range 1 + d.below(3) {
			if id := fmt.Sprint("t", max(1, d.ids-1-d.below(6))); id != e.ID && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
		e.After = strings.Join(ids, ",")
	}
}

// addTiming records the times and dependencies of a new task, and reports whether its
// dependencies already permit it to start.
func (c *checker) addTiming(k *expectedTask, x *record.Submit) (ready bool) {
	if x.Options == nil {
		return true
	}
	o := &x.Options.Timing
	k.timing = timing{backoff: o.Backoff, when: o.AfterWhen, after: map[string]record.TaskState{}}
	if o.Within > 0 {
		k.deadline, k.within = c.clock+o.Within, o.Within
	}
	for _, id := range o.After {
		k.after[id] = c.tasks[id].final
	}
	return k.mayStart()
}

// count returns the numbers of the dependencies that are unfinished, have succeeded, and have not.
func (t *timing) count() (live, good, bad int) {
	for _, end := range t.after { // the order does not matter
		switch end {
		case 0:
			live++
		case record.Succeeded:
			good++
		default:
			bad++
		}
	}
	return live, good, bad
}

// mayStart reports whether the dependencies permit the task to start.
func (t *timing) mayStart() bool {
	live, good, bad := t.count()
	switch t.when {
	case record.AllSucceeded:
		return live+bad == 0
	case record.AnySucceeded:
		return good > 0
	}
	return live == 0
}

// cannotStart reports whether the dependencies can no longer permit the task to start.
func (t *timing) cannotStart() bool {
	live, good, bad := t.count()
	return (t.when == record.AllSucceeded && bad > 0) || (t.when == record.AnySucceeded && good+live == 0)
}

// checkStart checks the dependencies and the deadline of a task that starts.
func (c *checker) checkStart(k *expectedTask) {
	switch {
	case !k.mayStart():
		c.w.fail("after", "task %s starts before its dependencies permit it: %v", k.id, k.after)
	case k.deadline > 0 && c.clock >= k.deadline:
		c.w.fail("deadline", "task %s starts %d ns after its deadline", k.id, c.clock-k.deadline)
	}
}

// addFailure computes the earliest start of the next attempt after a failure. The backoff doubles
// with the second and the third failure, and farm may shorten it by a quarter.
func (c *checker) addFailure(k *expectedTask) {
	k.failures++
	// A transaction leaves its namespace queues meanwhile.
	k.backedOff = k.backedOff || k.backoff > 0 && len(k.imports) > 0
	d := k.backoff
	for n := 1; n < k.failures && n < 3; n++ {
		d *= 2
	}
	k.due = max(k.due, c.clock+d*3/4)
}

// endedByScheduler checks a task that the scheduler ended itself because of its deadline or
// dependencies. It returns true for such a task.
func (c *checker) endedByScheduler(k *expectedTask, t *record.Task) bool {
	kind, _ := t.Verdict()
	switch {
	case kind == "expired" && (k.deadline == 0 || c.clock < k.deadline):
		c.w.fail("deadline", "task %s expired, but its deadline is %d and the log time is %d", k.id, k.deadline, c.clock)
	case kind == "dependency" && !k.cannotStart() && !k.lostReceiver:
		c.w.fail("after", "task %s failed because of its dependencies, which may still permit it: %v", k.id, k.after)
	}
	return kind != ""
}

// releaseDependents passes the end of a task to the tasks that depend on it. Tasks that may
// start now get their positions in the order of submission.
func (c *checker) releaseDependents(x *expectedTask) {
	if x.needsRepair() { // the reply of a parked request waits for an operator
		return
	}
	var free []*expectedTask
	for _, k := range c.tasks { // sorted below
		if end, waits := k.after[x.id]; waits && end == 0 && k.final == 0 {
			ready := k.mayStart()
			k.after[x.id] = x.final
			if !ready && k.mayStart() {
				free = append(free, k)
			}
		}
	}
	slices.SortFunc(free, func(a, b *expectedTask) int { return a.number - b.number })
	for _, k := range free {
		k.joinsLate = c.hasPendingChanges() // a work budget may postpone its release
		if k.due <= c.clock {
			c.lastPosition++
			k.position = c.lastPosition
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
	for id, k := range c.tasks {
		if k.final == 0 {
			live = append(live, id)
		}
	}
	slices.Sort(live)
	for _, id := range live {
		k := c.tasks[id]
		if k.deadline > 0 && c.clock >= k.deadline {
			c.w.fail("deadline", "task %s is unfinished %d ns after its deadline", id, c.clock-k.deadline)
		}
		if k.work.op == opEffect { // the checker has no model of its dependencies
			continue
		}
		if waits := len(c.state.Task(id).Awaits()) > 0; waits && (k.mayStart() || k.cannotStart()) {
			c.w.fail("after", "task %s still waits, although its dependencies are decided: %v", id, k.after)
		}
	}
}

// ---- schedules ----

// everyTick is the period of schedules in nanoseconds. It is short enough for several times
// in a history, and long enough that a clock that jumps by a day does not cause too many.
const everyTick = int64(2 * time.Second)

// fireSchedules proposes a FireSchedule for each due schedule, with the newest time that has come.
func (n *node) fireSchedules(due []record.Schedule) {
	for i := range due {
		x := &due[i]
		last := n.today() / everyTick * everyTick
		c := &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Times: []int64{last}, Next: last + everyTick}
		n.fireSchedule(c)
	}
}

func (n *node) fireSchedule(c *record.FireSchedule) {
	n.firing++
	n.propose(c, func(record.Result, error) { n.firing-- })
}

// dueSchedules returns the schedules whose time has come.
func (n *node) dueSchedules(s *scheduler.State) (out []record.Schedule) {
	for _, x := range s.Schedules() {
		if !x.Paused && x.Next <= n.today() {
			out = append(out, *x)
		}
	}
	return out
}

// addScheduled checks the times for which a schedule submitted tasks, and adds these tasks.
func (c *checker) addScheduled(x *record.FireSchedule) {
	for _, at := range x.Times {
		switch last := c.lastTicks[x.Name]; {
		case at <= last:
			c.w.fail("tick", "schedule %s submitted a task for time %d after one for %d", x.Name, at, last)
		case at > c.state.Today():
			c.w.fail("tick", "schedule %s submitted a task %d ns too early", x.Name, at-c.state.Today())
		}
		c.lastTicks[x.Name] = at
		t := *c.state.Schedule(x.Name).Task
		t.ID = record.TickID(x.Name, at)
		c.addSubmitted(&t)
	}
}

// pauseSchedules pauses all schedules. Otherwise the history would never end.
func (c *checker) pauseSchedules() {
	for _, x := range c.state.Schedules() {
		if !x.Paused {
			c.w.callFarm("pause "+x.Name, func() record.Command {
				return &record.ChangeSchedule{Name: x.Name, Change: record.Pause}
			})
		}
	}
}

// hasActiveSchedule reports whether a schedule is active.
func (c *checker) hasActiveSchedule() bool {
	return slices.ContainsFunc(c.state.Schedules(), func(x *record.Schedule) bool { return !x.Paused })
}
