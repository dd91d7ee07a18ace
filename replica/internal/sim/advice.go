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

// scheduledIDInfix is a part of the IDs that schedules give to their tasks. Some simulated clients
// put it into their IDs too, which must not confuse farm.
const scheduledIDInfix = ".run-"

// expectedHearing records whether a client has waited for a task.
type expectedHearing struct {
	senderRelies bool // another task has sent it and relies on it, so a client's wait leaves it unheard
	awaited      bool // farm knows that a client has waited
	replaced     bool // a retry of its job has replaced the task
}

// hasCaller reports whether a client, and not an object, has made the call, and without a delay.
func (t *expectedTask) hasCaller() bool {
	return t.call.sender == "" && !t.call.isTimer
}

// isHeard reports whether a client or a sender may know that a task has failed or is cancelled.
func (t *expectedTask) isHeard() bool {
	if t.call == nil {
		return t.awaited
	}
	// The sender of a request gets a reply, and so hears an error that the method has returned.
	isDeclinedRequest := t.call.reply != nil && t.call.declined && t.finalState == record.Failed
	// isFront marks the call of a web front, and replied a request whose reply has got its outcome.
	return t.call.isFront || t.call.replied || t.awaited || t.hasCaller() || isDeclinedRequest
}

// hearCommands picks one of the unheard failed tasks, and returns the command that a client sends
// after it has waited for that task.
func (c *checker) hearCommands(e *Event) []record.Command {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.tasks)), func(id string) bool {
		task := c.tasks[id]
		return task.finalState != record.Failed || task.job != "" || task.isHeard()
	})
	if len(ids) == 0 {
		return nil
	}
	id := ids[uint64(e.N)%uint64(len(ids))]
	// Order tells this submission of the ID from later ones.
	return []record.Command{&record.Hear{ID: id, Order: c.state.Task(id).Order}}
}

// followHearing follows a client that has waited for a task after its submission.
func (c *checker) followHearing(cmd *record.Hear) {
	task := c.tasks[cmd.ID]
	if task == nil || task.senderRelies {
		return
	}
	if task.finalState == record.Failed && c.state.Task(task.id).Order == cmd.Order {
		task.awaited = true
	}
}

// isObjectsTimer reports whether a task is a delayed call that a method has sent.
func (t *expectedTask) isObjectsTimer() bool {
	return t.call != nil && t.call.sender != "" && t.call.isTimer
}

// isAwaitedCancelledReply reports whether a task is a cancelled reply for which its object waits.
func (t *expectedTask) isAwaitedCancelledReply() bool {
	return t.finalState == record.Cancelled && t.call.request != nil && t.canStillRun()
}

// checkCancelledRepliesSeen checks that the status counts the cancelled replies for which objects
// wait.
func (o *operator) checkCancelledRepliesSeen(problems []*api.Problem) {
	owed := 0
	for _, task := range o.calls {
		if task.isAwaitedCancelledReply() {
			owed++
		}
	}
	countsThem := func(p *api.Problem) bool {
		return strings.Contains(p.Message, fmt.Sprintf("were cancelled (%d)", owed))
	}
	if owed > 0 && !slices.ContainsFunc(problems, countsThem) {
		o.world.fail("unseen", "objects wait for %d cancelled replies, but the status has %v", owed, problems)
	}
}

// checkStatus checks that the status shows each failure that nobody has heard. Two kinds of failed
// tasks do not count: an outdated change, which its client computes again, and a task that a retry
// of its job has replaced.
func (o *operator) checkStatus(problems []*api.Problem) {
	o.checkCancelledRepliesSeen(problems)
	o.checkWaitsSeen(problems)
	o.checkLoopsSeen(problems)
	o.checkCautions()
	var shown []*expectedTask
	showsFailures := func(p *api.Problem) bool { return p.Kind == string(problem.Failed) && p.Subject == "tasks" }
	if slices.ContainsFunc(problems, showsFailures) {
		shown = slices.DeleteFunc(o.inState("unheard"), func(task *expectedTask) bool { return task.replaced })
	}
	for _, id := range slices.Sorted(maps.Keys(o.tasks)) {
		task := o.tasks[id]
		isFailure := task.finalState == record.Failed && !task.replaced
		isUnheard := isFailure && !task.isHeard() && !o.state.Task(id).Outdated()
		switch isShown := slices.Contains(shown, task); {
		case isShown && !isUnheard:
			o.world.fail("advice", "farm calls task %s unheard, whose failure somebody has heard", id)
		case isUnheard && !isShown:
			o.world.fail("unseen", "nobody has heard the failure of task %s, and the status does not show it", id)
		}
	}
}

// dueAfterRetry returns the time before which a retried task must not start.
func (t *expectedTask) dueAfterRetry() int64 {
	if t.isObjectsTimer() && !t.hasHadAttempt() {
		return t.notBefore
	}
	return 0
}

// checkRequestsNamed checks a task that removes or restores an object. If the object still waits
// for a reply, the remark in the task's result must mention the open request.
func (c *checker) checkRequestsNamed(changer *expectedTask, remark string) {
	if strings.Contains(remark, "open request") {
		return
	}
	for _, task := range c.calls {
		if task.namespace == changer.namespace && task.call.request != nil && task.canStillRun() {
			c.world.fail("unseen", "task %s does not name the open request %s, but says %q", changer.id, task.call.request.id, remark)
		}
	}
}

// checkFinalStatus removes all failed tasks, and checks that the status then reports no failure. It
// changes the checker's state, so it is the last check of a history.
func (o *operator) checkFinalStatus() {
	o.checkStatus(o.problems())
	o.checkRetriesWithoutCautions()
	// "unconfirmed" and "unheard" are values of "farm task list --state".
	o.checkRemovedFailures(o.inState("unconfirmed"))
	o.checkWeeksLater()
	o.checkRemovedFailures(o.inState("unheard"))
	o.checkRemovedFailures(o.awaitedCancelledReplies())
	for _, p := range o.problems() {
		if p.Kind == string(problem.Failed) {
			o.world.fail("advice", "after the removal of all failures the status says: %s", p.Message)
		}
	}
}

// checkRemovedFailures checks that farm accepts the removal of the failed tasks that its status
// shows.
func (o *operator) checkRemovedFailures(list []*expectedTask) {
	for _, task := range list {
		if result := o.state.Step(&record.PurgeTask{ID: task.id}); result.Code != record.OK {
			o.world.fail("advice", "task %s cannot be removed: %s", task.id, result.Detail)
		}
	}
}

// checkWeeksLater lets the retention period pass. The status must still show each failed timer or
// reply for which an object waits. It must also show each other unheard message that an object has
// sent.
func (o *operator) checkWeeksLater() {
	if len(o.calls) == 0 {
		return
	}
	before := o.inState("unheard")
	for range 2 {
		o.state.Advance(o.state.Clock + 2*record.Retention)
	}
	o.checkCancelledRepliesSeen(o.problems())
	unheard := o.inState("unheard")
	for _, task := range before {
		// A bound call is a named timer or a reply. The second loop checks those.
		isMessage := task.call != nil && task.call.sender != "" && !task.call.isBound()
		if isMessage && !slices.Contains(unheard, task) {
			o.world.fail("unseen", "weeks later the failed message %s is no problem any more", task.id)
		}
	}
	for _, task := range o.calls {
		if !task.call.isBound() || task.finalState != record.Failed {
			continue
		}
		if isProblem := slices.Contains(unheard, task); isProblem != task.canStillRun() {
			o.world.fail("unseen", "weeks later the failed call %s has problem=%t and wanted=%t", task.id, isProblem, task.canStillRun())
		}
	}
}
