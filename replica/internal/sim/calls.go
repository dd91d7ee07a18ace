package sim

import (
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file checks the calls of methods: their answers, timers and replies, and what removals and
// operators do to them.
//
// A request is a message for which its sender wants a reply. The reply is a second call, in the
// sender's object, that runs when the request has ended. If a request fails without an outcome for
// its reply, it is parked: the reply waits until an operator retries, cancels or removes the
// request.

// expectedObjects is the part of the checker for plans with objects.
type expectedObjects struct {
	deployments  expectedDeployments
	calls        []*expectedTask           // calls that farm keeps, the oldest first
	cancelled    []*expectedTask           // calls that the present command has cancelled
	instructions map[attemptID]*api.Assign // the instruction with which each attempt has started
	detached     map[string]bool           // calls whose client has said that it does not wait
}

func newExpectedObjects() expectedObjects {
	return expectedObjects{deployments: expectedDeployments{}, instructions: map[attemptID]*api.Assign{}, detached: map[string]bool{}}
}

// expectedCall is the expected state of the call of a method.
type expectedCall struct {
	method        string
	sender        string        // namespace of the method that has sent it; empty for the call of a client
	senderProgram chunk.Hash    // program of that method, which runs where nothing is deployed
	isFront       bool          // a web front has made the call, with a token of the role call
	isTimer       bool          // the call has a delay
	name          string        // of a named timer
	request       *expectedTask // in a reply: the request that it answers
	reply         *expectedTask // in a request: the reply that waits for it

	declined  bool   // its last attempt has returned an error
	replied   bool   // of a request: it has ended, and its reply gets that end as the outcome
	unwanted  bool   // of a named timer or a reply: its object has replaced it, or was removed
	orphaned  bool   // its object has sent it to itself, and was removed
	removed   bool   // the operator has removed it
	stopped   bool   // the operator has cancelled it since its submission or retry
	endReason string // the reason why it cannot be live any longer, or empty

	saysFinal bool // at the end of the call, farm has marked its answer as final
}

// isBound reports whether the call is a named timer or a reply. Farm binds these to their object,
// so they end when the object is removed.
func (c *expectedCall) isBound() bool { return c.name != "" || c.request != nil }

// canStillRun reports whether a call is live, or could be after a retry. t can be nil.
func (t *expectedTask) canStillRun() bool {
	return t != nil && t.finalState != record.Succeeded && !t.call.unwanted && !t.call.removed
}

// isParkedRequest reports whether a task is a request that has ended without an outcome for its
// reply. t can be nil.
func (t *expectedTask) isParkedRequest() bool {
	if t == nil || t.call == nil || t.call.reply == nil {
		return false
	}
	return t.endedBadly() && !t.call.replied && !t.call.removed
}

func (t *expectedTask) endedBadly() bool {
	return t.finalState == record.Failed || t.finalState == record.Cancelled
}

// addCall marks a task that the checker has just added as a call.
func (c *checker) addCall(submit *record.Submit) *expectedCall {
	task := c.tasks[submit.ID]
	task.call = &expectedCall{method: kinds.CallIn(submit.Body), isTimer: submit.Delay > 0}
	c.calls = append(c.calls, task)
	return task.call
}

// followClient follows an accepted submission.
func (c *checker) followClient(submit *record.Submit, isFront bool) {
	if isMethod(submit) {
		c.addCall(submit).isFront = isFront
	} else if isFront {
		c.world.fail("answer", "a token with the role call has submitted task %s, which calls no method", submit.ID)
	}
}

// followOperator checks the result of an operator's command, before the other checks follow it.
func (c *checker) followOperator(cmd record.Command, result record.Result) {
	ok := result.Code == record.OK
	switch cmd := cmd.(type) {
	case *record.Deploy:
		if ok {
			c.followDeploy(cmd)
		}
		c.compareDeployments(c.state)
	case *record.RemoveDeployment:
		if ok {
			c.followUndeploy(cmd.Pattern)
		}
		c.compareDeployments(c.state)
	case *record.Detach:
		if task := c.findCall(cmd.ID); task != nil && task.isLive() {
			c.detached[task.id] = true
		}
	case *record.Hear:
		c.followHearing(cmd)
	case *record.Cancel:
		if task := c.findCall(cmd.ID); ok && task != nil {
			task.call.stopped = true
		}
	case *record.Retry:
		if task := c.findCall(cmd.ID); task != nil && task.endedBadly() && result.Code != record.Duplicate {
			c.checkRetry(task, cmd.Selected, result)
		}
	case *record.PurgeTask:
		if ok {
			c.followRemovedCall(c.tasks[cmd.ID])
		}
	}
}

// findCall returns the call with an ID, or nil.
func (c *checker) findCall(id string) *expectedTask {
	if task := c.tasks[id]; task != nil && task.call != nil {
		return task
	}
	return nil
}

// reasonAgainstRetry returns why farm must refuse the retry of a failed or cancelled call, and the
// name of the check that requires it. Both are empty if there is no such reason.
func (c *checker) reasonAgainstRetry(task *expectedTask, selected bool) (check, reason string) {
	switch call := task.call; {
	case selected && call.isFront:
		return "answer", "its answer is final"
	case call.replied:
		return "reply", "its sender gets its failure as the outcome"
	case call.unwanted:
		return "timer", "its object has replaced it or was removed"
	case selected && call.orphaned && !c.exists(task.namespace):
		return "timer", "it would revive its object"
	case call.request.isParkedRequest():
		return "reply", "its request has no outcome"
	}
	return "", ""
}

// checkRetry checks that farm refuses the retry of a failed or cancelled call exactly if it must.
// selected means that a filter has chosen the call, as in a bulk retry.
func (c *checker) checkRetry(task *expectedTask, selected bool, result record.Result) {
	check, reason := c.reasonAgainstRetry(task, selected)
	mustRefuse := reason != ""
	// Farm may refuse any retry for lack of space. It may also refuse an orphaned call if a new
	// object has the same name.
	mayRefuse := result.Full || (selected && task.call.orphaned)
	switch isAccepted := result.Code == record.OK; {
	case isAccepted && mustRefuse:
		c.world.fail(check, "call %s was retried, although %s", task.id, reason)
	case isAccepted:
		task.call.declined, task.call.stopped = false, false
		task.call.endReason = ""
	case mustRefuse:
		c.world.stats.refusedRetries++
	case !mayRefuse && c.isServed(task):
		c.world.fail("retry", "call %s cannot be retried: %s", task.id, result.Detail)
	}
}

// followRemovedCall forgets a call that the operator has removed.
func (c *checker) followRemovedCall(task *expectedTask) {
	if task.call.reply.canStillRun() && !task.isParkedRequest() {
		c.world.fail("reply", "request %s was removed, although its reply has yet to read its outcome", task.id)
	}
	task.call.removed = true
	c.releaseDependents(task)
	c.calls = slices.DeleteFunc(c.calls, func(other *expectedTask) bool { return other == task })
	delete(c.tasks, task.id)
	delete(c.checkpoints.newest, task.id)
}

// followMethod follows the accepted report of a task, if that is a call.
func (c *checker) followMethod(task *expectedTask, report *record.Complete) {
	if task.call == nil {
		return
	}
	if task.pool != nil { // the call has used a slot of its deployment
		task.pool.measured[report.Worker] = true
	}
	if report.Status == record.Stopped { // it may not have started
		return
	}
	assign := c.instructions[*task.current]
	c.checkCode(task, assign)
	if task.call.request != nil {
		c.checkReply(task, assign.RepliesTo)
	}
	task.call.declined = task.work.op == opDecline
	if report.Status == record.Success {
		c.addMessages(task, report)
	}
}

// addMessages adds the messages, timers and replies of a successful method.
func (c *checker) addMessages(task *expectedTask, report *record.Complete) {
	if actual := c.state.Task(task.id); actual.State != record.Succeeded {
		c.world.fail("once", "call %s is %s after its success: %q", task.id, actual.State, actual.Causes)
	}
	for _, msg := range report.Submits {
		c.world.stats.Spawned++
		c.addSubmitted(msg)
		c.tasks[msg.ID].senderRelies = true
		call := c.addCall(msg)
		call.sender, call.senderProgram = task.namespace, c.programFor(task)
		if slices.Contains(report.Replies, msg.ID) {
			call.request = c.tasks[msg.Options.After[0]] // a reply depends on its request
			call.request.call.reply = c.tasks[msg.ID]
		}
	}
	for _, change := range report.Timers {
		for _, other := range c.calls {
			if other.namespace == task.namespace && other.call.name == change.Name {
				other.call.unwanted, other.call.endReason = true, "its object has replaced the timer"
			}
		}
		if change.Task != "" { // a change without a task only cancels the timer
			c.tasks[change.Task].call.name = change.Name
		}
	}
}

// checkReply checks what a reply has been told about its request.
func (c *checker) checkReply(task *expectedTask, told *api.RequestEnd) {
	c.world.stats.replies++
	request := task.call.request
	succeeded := request.finalState == record.Succeeded
	declined := request.call.declined && request.call.replied
	unanswered := !succeeded && !declined
	if told.GetRequest() != request.id || (told.GetError() == "") != succeeded || told.GetUnanswered() != unanswered {
		c.world.fail("reply", "request %s is %s with declined=%t, but its reply is told the error %q with unanswered=%t",
			request.id, request.finalState, declined, told.GetError(), told.GetUnanswered())
	}
}

// callEnded checks a call that has ended. After a failure or cancellation, farm must know whether
// somebody has heard of it, and must park a failed call unless its error is an answer.
func (c *checker) callEnded(task *expectedTask, actual *record.Task) {
	call := task.call
	if task.finalState == record.Cancelled {
		c.cancelled = append(c.cancelled, task)
	}
	// The removal of its object ends a reply at once, even if only a later log entry cancels the
	// task of the reply.
	if call.reply != nil && call.reply.isLive() && !call.reply.call.unwanted {
		expired := task.deadline > 0 && c.clock >= task.deadline
		call.replied = task.finalState != record.Failed || call.declined || call.stopped || expired
	}
	if !task.endedBadly() {
		return
	}
	wantHeard, wantFinal := task.isHeard(), call.isFront || call.replied
	heard, final := actual.Heard()
	call.saysFinal = final
	isRight := heard == wantHeard && final == wantFinal
	// A removal cancels its bound calls before it ends itself, so the model does not know the
	// reason yet; checkCancellations checks those calls.
	if !isRight && !call.isBound() {
		c.world.fail("answer", "call %s has heard=%t and final=%t, want %t and %t", task.id, heard, final, wantHeard, wantFinal)
	}
	callerHasError := task.hasCaller() && call.declined && !c.detached[task.id]
	wantParked := !callerHasError && !call.replied
	// A failed call is parked exactly if its failure is not an answer.
	if task.finalState == record.Failed && actual.Answered() == wantParked {
		c.world.fail("answer", "call %s has parked=%t, want %t: %q", task.id, !actual.Answered(), wantParked, actual.Causes)
	}
}

// followObjectChange follows a successful task if it has removed or restored an object. It marks
// the timers and replies that must end now, and checks that the task's remark mentions the timers
// that remain.
func (c *checker) followObjectChange(changer *expectedTask, actual *record.Task) {
	closes := changer.work.op == opClose
	removes := closes || changer.kind == record.Drop
	if !removes && changer.kind != record.Restore {
		return
	}
	c.checkRequestsNamed(changer, actual.TimerRemark())
	if o, remark := c.world.operator, actual.TimerRemark(); o != nil && remark != "" {
		c.world.after(settleTime, func() { o.follow(advice{text: remark, task: changer.id}) })
	}
	endsTimers := changer.kind == record.Drop && len(changer.body) > 0 // the body of opDropAll
	var remainingTimers []string
	for _, task := range c.calls {
		if task.namespace != changer.namespace {
			continue
		}
		call := task.call
		isSelfCall := call.sender == task.namespace
		if removes && isSelfCall {
			call.orphaned = true
		}
		isWaitingTimer := task.isLive() && task.notBefore > c.clock && !task.hasHadAttempt()
		switch {
		case removes && (call.isBound() || isSelfCall), endsTimers && call.isTimer:
			call.unwanted = call.isBound()
			call.endReason = "task " + changer.id + " has removed its object"
		case isWaitingTimer && call.endReason == "":
			remainingTimers = append(remainingTimers, task.id)
		}
	}
	mentionsTimers := c.namesLiveCall(actual.TimerRemark())
	// A web front may not see the calls of others, so the remark has only their number.
	if closes && changer.call.isFront {
		mentionsTimers = actual.TimerRemark() != ""
	}
	if len(remainingTimers) > 0 && !mentionsTimers {
		c.world.fail("timer", "task %s leaves the timers %q, but says %q", changer.id, remainingTimers, actual.TimerRemark())
	}
}

func (c *checker) namesLiveCall(text string) bool {
	return slices.ContainsFunc(c.calls, func(task *expectedTask) bool { return task.isLive() && strings.Contains(text, task.id) })
}

// checkCancellations checks after a command that farm has cancelled all calls that must end, and no
// others.
func (c *checker) checkCancellations() {
	for _, task := range c.cancelled {
		if task.call.endReason == "" && !task.call.stopped {
			c.world.fail("timer", "call %s was cancelled without a reason", task.id)
		}
		// Farm must mark such a call as final, so that a bulk retry leaves it out.
		isEndedByObject := !task.call.stopped && task.call.unwanted
		if isEndedByObject && !task.call.saysFinal && c.deployments.of(task.namespace) != nil {
			c.world.fail("timer", "selections do not leave out call %s, which its object has ended", task.id)
		}
		if task.call.unwanted {
			c.world.stats.endedByObject++
		}
	}
	c.cancelled = nil
	for _, task := range c.calls {
		// A work budget can postpone the cancellation of a waiting call to a later entry.
		endsLater := task.current == nil && c.hasPendingChanges()
		if task.isLive() && task.call.endReason != "" && !endsLater {
			c.world.fail("timer", "call %s can still run, although %s", task.id, task.call.endReason)
		}
	}
}
