package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/scheduler/record"
)

// This file checks that the advice in "farm status" is safe to follow. A failure is heard if a
// client or the sender of the task may know of it. Farm must not advise a retry of such a task,
// because its client may have repeated the work already. Each unheard failure, in contrast, must
// show in the status. Besides, a retry must not let a timer fire early.

// likeScheduled is a part of the IDs that schedules give to their tasks. Clients use it too.
const likeScheduled = ".run-"

// expectedHearing records whether a client has waited for a task.
type expectedHearing struct {
	isRelied bool // another task has sent it and relies on it, so a client's wait leaves it unheard
	awaited  bool // farm knows that a client has waited
	replaced bool // a retry of its job has replaced the task
}

// hasCaller reports whether a client, and not an object, has made the call, and without a delay.
func (k *expectedTask) hasCaller() bool {
	return k.call.sender == "" && !k.call.isTimer
}

// isHeard reports whether a client or a sender may know that a task has failed or is cancelled.
func (k *expectedTask) isHeard() bool {
	if k.call == nil {
		return k.awaited
	}
	// A request is a call whose sender gets a reply. It is declined if its method has returned an
	// error. isFront marks the call of a web front, and replied a request whose reply gets its
	// outcome.
	isDeclinedRequest := k.call.reply != nil && k.call.declined && k.final == record.Failed
	return k.call.isFront || k.call.replied || k.awaited || k.hasCaller() || isDeclinedRequest
}

// hearCommands picks one of the unheard failed tasks, and returns the command that a client sends
// after it has waited for that task.
func (c *checker) hearCommands(e *Event) []record.Command {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.tasks)), func(id string) bool {
		k := c.tasks[id]
		return k.final != record.Failed || k.job != "" || k.isHeard()
	})
	if len(ids) == 0 {
		return nil
	}
	id := ids[uint64(e.N)%uint64(len(ids))]
	// Order tells this submission of the ID from later ones.
	return []record.Command{&record.Hear{ID: id, Order: c.state.Task(id).Order}}
}

// followHearing follows a client that has waited for a task after its submission.
func (c *checker) followHearing(x *record.Hear) {
	k := c.tasks[x.ID]
	if k == nil || k.isRelied {
		return
	}
	if k.final == record.Failed && c.state.Task(k.id).Order == x.Order {
		k.awaited = true
	}
}

// isObjectsTimer reports whether a task is a delayed call that a method has sent.
func (k *expectedTask) isObjectsTimer() bool {
	return k.call != nil && k.call.sender != "" && k.call.isTimer
}

// isOwed reports whether a task is a cancelled reply for which its object waits.
func (k *expectedTask) isOwed() bool {
	return k.final == record.Cancelled && k.call.request != nil && k.canStillRun()
}

// checkOwed checks that the status counts the cancelled replies for which objects wait.
func (o *operator) checkOwed(problems []*api.Problem) {
	owed := 0
	for _, k := range o.calls {
		if k.isOwed() {
			owed++
		}
	}
	countsThem := func(p *api.Problem) bool {
		return strings.Contains(p.Message, fmt.Sprintf("were cancelled (%d)", owed))
	}
	if owed > 0 && !slices.ContainsFunc(problems, countsThem) {
		o.w.fail("unseen", "objects wait for %d cancelled replies, but the status has %v", owed, problems)
	}
}

// checkSeen checks that the status shows each failure that nobody has heard. Two kinds of failed
// tasks do not count: an outdated change, which its client computes again, and a task that a retry
// of its job has replaced.
func (o *operator) checkSeen(problems []*api.Problem) {
	o.checkOwed(problems)
	o.checkWaitsSeen(problems)
	o.checkLoopsSeen(problems)
	o.checkCautions()
	var shown []*expectedTask
	if slices.ContainsFunc(problems, func(p *api.Problem) bool { return p.Kind == string(problem.Failed) && p.Subject == "tasks" }) {
		shown = slices.DeleteFunc(o.inState("unheard"), func(k *expectedTask) bool { return k.replaced })
	}
	for _, id := range slices.Sorted(maps.Keys(o.tasks)) {
		k := o.tasks[id]
		isFailure := k.final == record.Failed && !k.replaced
		isUnheard := isFailure && !k.isHeard() && !o.state.Task(id).Outdated()
		switch isShown := slices.Contains(shown, k); {
		case isShown && !isUnheard:
			o.w.fail("advice", "farm calls task %s unheard, whose failure somebody has heard", id)
		case isUnheard && !isShown:
			o.w.fail("unseen", "nobody has heard the failure of task %s, and the status does not show it", id)
		}
	}
}

// dueAfterRetry returns the time before which a retried task must not start.
func (k *expectedTask) dueAfterRetry() int64 {
	if k.isObjectsTimer() && k.highest == 0 { // a timer that has never had an attempt
		return k.due
	}
	return 0
}

// checkRequestsNamed checks a task that removes or restores an object. If the object still waits
// for a reply, the remark in the task's result must mention the open request.
func (c *checker) checkRequestsNamed(by *expectedTask, remark string) {
	if strings.Contains(remark, "open request") {
		return
	}
	for _, k := range c.calls {
		if k.namespace == by.namespace && k.call.request != nil && k.canStillRun() {
			c.w.fail("unseen", "task %s does not name the open request %s, but says %q", by.id, k.call.request.id, remark)
		}
	}
}

// checkAftermath removes all failed tasks, and checks that the status then reports no failure. It
// changes the checker's state, so it is the last check of a history.
func (o *operator) checkAftermath() {
	o.checkSeen(o.problems())
	o.checkRetriesWithoutCautions()
	o.checkRemovedFailures(o.inState("unconfirmed")) // a filter of "farm task list", like "unheard"
	o.checkWeeksLater()
	o.checkRemovedFailures(o.inState("unheard"))
	o.checkRemovedFailures(o.owedReplies())
	for _, p := range o.problems() {
		if p.Kind == string(problem.Failed) {
			o.w.fail("advice", "after the removal of all failures the status says: %s", p.Message)
		}
	}
}

// checkRemovedFailures checks that farm accepts the removal of the failed tasks that its status
// shows.
func (o *operator) checkRemovedFailures(list []*expectedTask) {
	for _, k := range list {
		if r := o.state.Step(&record.PurgeTask{ID: k.id}); r.Code != record.OK {
			o.w.fail("advice", "task %s cannot be removed: %s", k.id, r.Detail)
		}
	}
}

// checkWeeksLater lets the retention period pass. The status must still show each failed timer or
// reply for which an object waits. At the newest feature level it must also show each other unheard
// message that an object has sent.
func (o *operator) checkWeeksLater() {
	if len(o.calls) == 0 {
		return
	}
	before := o.inState("unheard")
	for range 2 {
		o.state.Advance(o.state.Clock + 2*record.Retention)
	}
	o.checkOwed(o.problems())
	unheard := o.inState("unheard")
	for _, k := range before {
		// A bound call is a named timer or a reply. The second loop checks those.
		isMessage := k.call != nil && k.call.sender != "" && !k.call.isBound()
		if isMessage && o.state.Level == record.NewestLevel && !slices.Contains(unheard, k) {
			o.w.fail("unseen", "weeks later the failed message %s is no problem any more", k.id)
		}
	}
	for _, k := range o.calls {
		if !k.call.isBound() || k.final != record.Failed {
			continue
		}
		if isProblem := slices.Contains(unheard, k); isProblem != k.canStillRun() {
			o.w.fail("unseen", "weeks later the failed call %s has problem=%t and wanted=%t", k.id, isProblem, k.canStillRun())
		}
	}
}
