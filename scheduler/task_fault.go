package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
)

// A fault of a worker is not the task's. An attempt that ends as Unfit or Disturbed uses no retry, and the task runs
// elsewhere. Only when every suitable worker is unfit does the last report count as a failure.
//
// After a failure or a fault, a task prefers the other workers. If only workers with marks (see worker_health.go) have
// capacity, the task is held: it waits for a better worker while there is one. Tasks are not held earlier, because each
// combination of avoided workers costs the placement a group.

const (
	// maxUnfit is the number of unfit workers at which an attempt fails although further workers are suitable.
	maxUnfit = 100
	// maxAvoidingSets limits placement.AvoidingSets. Beyond half of it, a held task avoids only the marks of its work,
	// as all tasks of that work can do in one set.
	maxAvoidingSets = 128
	// refaultPause is the wait of a task after a worker has been unfit for it a second time.
	refaultPause = second
)

// faulted reports whether a status blames the worker.
func (s Status) faulted() bool { return s == Unfit || s == Disturbed }

// followReport updates the health of the workers for the accepted report of a running task, before the attempt ends. It
// returns the report that counts.
func (s *State) followReport(t *TaskRecord, c *Complete) *Complete {
	if s.Level < SickWorkers {
		return c
	}
	s.followStreak(t, c)
	switch {
	case c.Status == Success && len(s.health.byWorker) > 0:
		s.followSuccess(t)
	case c.Status == Failure && t.Source().Answers() && decodeFailure(c.Cause).kind == source.Returned:
	case c.Status == Failure && t.Failures >= t.Retries:
		s.followLastFailure(t, c.Cause)
	case c.Status == Failure:
		w := s.workers.get(t.Worker)
		s.health.failed(w, t, c.Cause, false, s.Clock)
		t.addSetback(failedOn{worker: t.Worker, at: s.Clock, host: s.health.machines.hostOf(w)})
	case c.Status == Disturbed:
		s.health.failed(s.workers.get(t.Worker), t, c.Cause, false, s.Clock)
		t.addSetback(failedOn{worker: t.Worker, at: s.Clock})
	case c.Status == Unfit:
		return s.followUnfit(t, c)
	}
	return c
}

func (s *State) followSuccess(t *TaskRecord) {
	work, list := t.work(), t.setbacks().list
	s.health.succeeded(s.workers.list, s.workers.get(t.Worker), work, s.Clock)
	differs := !slices.ContainsFunc(list, func(f failedOn) bool { return f.worker == t.Worker && f.at != 0 })
	for _, f := range list {
		s.health.confirm(s.workers.get(f.worker), work, f, differs, s.Clock)
	}
}

// followLastFailure takes the task for a bad one. Its failure counts only against a worker that has just been set aside.
func (s *State) followLastFailure(t *TaskRecord, cause string) {
	work, w := t.work(), s.workers.get(t.Worker)
	for _, f := range t.setbacks().list {
		s.health.acquit(s.workers.get(f.worker), work, f)
	}
	if d := s.health.get(w, work); d != nil && d.pause > 0 {
		s.health.failed(w, t, cause, false, s.Clock)
	}
}

// followUnfit returns a failure instead of the report if no worker is left for the task.
func (s *State) followUnfit(t *TaskRecord, c *Complete) *Complete {
	again := t.setbacks().wasUnfit(t.Worker)
	s.health.failed(s.workers.get(t.Worker), t, c.Cause, true, s.Clock)
	t.addSetback(failedOn{worker: t.Worker, at: s.Clock, unfit: true})
	if !t.Cancelling && !s.hasFitWorker(t) {
		t.setbacks().beginRound()
		return &Complete{Status: Failure, Cause: c.Cause, Outcome: c.Outcome, Duration: c.Duration}
	}
	if again && !t.IsTransaction() { // a transaction would lose its place in its lines
		t.NotBefore = s.Clock + refaultPause
	}
	return c
}

// hasFitWorker reports whether a task should try a further worker after unfit ones. In a large farm it tries only some
// of those that were unfit for other tasks of its work, so that a wrong name of a program fails each task soon.
func (s *State) hasFitWorker(t *TaskRecord) bool {
	x, work := t.setbacks(), t.work()
	return x.unfit < maxUnfit && s.placement.HasWorker(&t.placing, func(w *placement.Worker) bool {
		d := s.health.get(w.Owner.(*Worker), work)
		return !x.wasUnfit(w.ID) && (x.unfit < maxSetbacks || d == nil || !d.unfit)
	})
}

// returnFaulted queues a running task again after a fault of its worker.
func (s *State) returnFaulted(t *TaskRecord, c *Complete) {
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	cause := c.Cause // that of Unfit names the worker
	if c.Status == Disturbed {
		cause += " on worker " + t.Worker
		s.checkpoints.countCutShort(t)
	}
	t.addCause("returned: " + cause)
	t.ready = s.Clock
	w := s.workers.get(t.Worker)
	s.requeueWithSuccessors(t)
	if c.Status == Disturbed {
		t.recordNeededTime(w, s.placement, s.moment())
	}
}

// avoided returns the rules with which a live task avoids workers.
func (h *workerHealth) avoided(t *TaskRecord) []placement.Avoid {
	return h.rules(t, t.setbacks().hold)
}

// rules returns the rules of a task for a hold, the most important first.
//
// A transaction without a worker would lose its place in its lines. So it does not wait for a silent worker, and with
// a duration it avoids none, because the others may end too soon.
func (h *workerHealth) rules(t *TaskRecord, hold hold) (rules []placement.Avoid) {
	nothingToAvoid := hold == notHeld && len(h.asideWorks) == 0
	if nothingToAvoid || (t.IsTransaction() && t.Requirements().forPlacement().Duration > 0) {
		return nil
	}
	work := t.work()
	own := func(unfit bool, grade uint64) {
		first := len(rules)
		for _, f := range slices.Backward(t.setbacks().list) {
			if hold == heldByTask && f.unfit == unfit {
				rules = append(rules, placement.Avoid{Worker: f.worker, Mark: work.mark(grade)})
			}
		}
		// The last failure comes first, so a task that has failed everywhere changes its worker. The others are
		// sorted, so that more tasks share a set.
		slices.SortFunc(rules[min(first+1, len(rules)):], func(a, b placement.Avoid) int { return strings.Compare(a.Worker, b.Worker) })
	}
	own(true, unfitMark)
	if h.hasAside(work) {
		rules = append(rules, placement.Avoid{Mark: work.mark(asideMark)})
	}
	switch hosts := t.setbacks().hosts(); {
	case hold == notHeld:
	case len(hosts) == 0:
		rules = append(rules, placement.Avoid{Mark: work.mark(suspectMark)}, placement.Avoid{Mark: work.mark(pendingMark)})
		own(false, failedMark)
	default: // a further worker of a broken machine has no failures yet, so the task's own come first
		rules = append(rules, placement.Avoid{Mark: work.mark(suspectMark)})
		own(false, failedMark)
		for _, host := range hosts {
			if hold == heldByTask {
				rules = append(rules, placement.Avoid{Mark: work.hostMark(host)})
			}
		}
		rules = append(rules, placement.Avoid{Mark: work.mark(pendingMark)}, placement.Avoid{Mark: work.mark(nearMark)})
	}
	if h.hasAside(work) { // last, because a cooldown has the least evidence
		rules = append(rules, placement.Avoid{Mark: work.mark(cooldownMark)})
	}
	for i := range rules {
		rules[i].Impatient = t.IsTransaction()
	}
	return rules
}

// hold makes a task that is no candidate wait for a better worker than w. It reports whether there is one.
func (h *workerHealth) hold(t *TaskRecord, w *placement.Worker) bool {
	x := t.setbacks()
	if len(x.list) == 0 || x.hold != notHeld || h.placement.AvoidingSets() >= maxAvoidingSets {
		return false
	}
	hold := heldByTask
	if h.placement.AvoidingSets() >= maxAvoidingSets/2 {
		hold = heldByWork
	}
	rules := h.rules(t, hold)
	if !h.placement.WouldAvoid(&t.placing, rules, w) {
		return false
	}
	x.hold = hold
	h.placement.SetAvoided(&t.placing, rules)
	return true
}

// release ends the hold of a task that starts.
func (h *workerHealth) release(t *TaskRecord) {
	if x := t.setbacks(); x.hold != notHeld {
		x.hold = notHeld
		h.placement.SetAvoided(&t.placing, h.avoided(t))
	}
}

// followHealth applies the changes of the workers' health to the tasks.
func (s *State) followHealth() {
	h := &s.health
	if !h.marksChanged && !h.worksChanged {
		return
	}
	s.placement.UpdateServed() // no transaction gains or loses its last worker by that
	if h.worksChanged {
		tasks := make([]*placement.Task, 0, len(s.tasks.byID))
		for _, e := range s.live.entries {
			if e.task != nil && e.task.placing.Joined() {
				tasks = append(tasks, &e.task.placing)
			}
		}
		s.placement.SetAllAvoided(tasks, func(t *placement.Task) []placement.Avoid { return h.avoided(t.Owner.(*TaskRecord)) })
	}
	h.marksChanged, h.worksChanged = false, false
}
