package sim

import (
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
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
	calls        []*expectedTask           // those that farm keeps, the oldest first
	cancelled    []*expectedTask           // calls that the present step has cancelled
	instructions map[attemptID]*api.Assign // with which the workers have started attempts
	detached     map[string]bool           // calls whose client has said that it does not wait
}

func newExpectedObjects() expectedObjects {
	return expectedObjects{deployments: expectedDeployments{}, instructions: map[attemptID]*api.Assign{}, detached: map[string]bool{}}
}

// expectedCall is the expected state of the call of a method.
type expectedCall struct {
	method    string
	sender    string     // namespace of the method that has sent it; empty for the call of a client
	inherited chunk.Hash // program of that method, which runs where nothing is deployed
	isFront   bool       // a web front has made the call, with a token of the role call
	isTimer   bool
	name      string        // of a named timer
	request   *expectedTask // in a reply: the request that it answers
	reply     *expectedTask // in a request: the reply that waits for it

	declined bool   // its last attempt has returned an error
	replied  bool   // of a request: it has ended, and its reply gets that end as the outcome
	unwanted bool   // of a named timer or a reply: its object has replaced it, or was removed
	orphaned bool   // its object has sent it to itself, and was removed
	removed  bool   // by the operator
	stopped  bool   // the operator has cancelled it since its submission or retry
	mustEnd  string // the reason why it cannot be live any longer, or empty

	saysFinal bool // at the end of the call, farm has marked its answer as final
}

// isBound reports whether the call is a named timer or a reply. Farm binds these to their object,
// so they end when the object is removed.
func (x *expectedCall) isBound() bool { return x.name != "" || x.request != nil }

// canStillRun reports whether a call is live, or could be after a retry. k can be nil.
func (k *expectedTask) canStillRun() bool {
	return k != nil && k.final != record.Succeeded && !k.call.unwanted && !k.call.removed
}

// needsRepair reports whether a task is a request that has ended without an outcome for its reply.
// k can be nil.
func (k *expectedTask) needsRepair() bool {
	if k == nil || k.call == nil || k.call.reply == nil {
		return false
	}
	return k.endedBadly() && !k.call.replied && !k.call.removed
}

func (k *expectedTask) endedBadly() bool {
	return k.final == record.Failed || k.final == record.Cancelled
}

// addCall marks a task that the checker has just added as a call.
func (c *checker) addCall(x *record.Submit) *expectedCall {
	k := c.tasks[x.ID]
	k.call = &expectedCall{method: kinds.CallIn(x.Body), isTimer: x.Delay > 0}
	c.calls = append(c.calls, k)
	return k.call
}

// followClient follows an accepted submission.
func (c *checker) followClient(x *record.Submit, isFront bool) {
	if isMethod(x) {
		c.addCall(x).isFront = isFront
	} else if isFront {
		c.w.fail("answer", "a token with the role call has submitted task %s, which calls no method", x.ID)
	}
}

// followOperator checks the result of an operator's command, before the other checks follow it.
func (c *checker) followOperator(cmd record.Command, r record.Result) {
	ok := r.Code == record.OK
	switch x := cmd.(type) {
	case *record.Deploy:
		if ok {
			c.followDeploy(x)
		}
		c.compareDeployments(c.state)
	case *record.RemoveDeployment:
		if ok {
			c.followUndeploy(x.Pattern)
		}
		c.compareDeployments(c.state)
	case *record.Detach:
		if k := c.findCall(x.ID); k != nil && k.final == 0 { // final is 0 while the task is unfinished
			c.detached[k.id] = true
		}
	case *record.Hear:
		c.followHearing(x)
	case *record.Cancel:
		if k := c.findCall(x.ID); ok && k != nil {
			k.call.stopped = true
		}
	case *record.Retry:
		if k := c.findCall(x.ID); k != nil && k.endedBadly() && r.Code != record.Duplicate {
			c.checkRetry(k, x.Selected, r)
		}
	case *record.PurgeTask:
		if ok {
			c.followRemovedCall(c.tasks[x.ID])
		}
	}
}

// findCall returns the call with an ID, or nil.
func (c *checker) findCall(id string) *expectedTask {
	if k := c.tasks[id]; k != nil && k.call != nil {
		return k
	}
	return nil
}

// checkRetry checks that farm refuses the retry of a failed or cancelled call exactly if it must.
// selected means that a filter has chosen the call, as in a bulk retry.
func (c *checker) checkRetry(k *expectedTask, selected bool, r record.Result) {
	var check, reason string // both stay empty if farm has no reason to refuse the retry
	switch {
	case selected && k.call.isFront:
		check, reason = "answer", "its answer is final"
	case k.call.replied:
		check, reason = "reply", "its sender gets its failure as the outcome"
	case k.call.unwanted:
		check, reason = "timer", "its object has replaced it or was removed"
	case selected && k.call.orphaned && c.version(k.namespace) == 0:
		// Version 0: the object does not exist.
		check, reason = "timer", "it would revive its object"
	case k.call.request.needsRepair():
		check, reason = "reply", "its request has no outcome"
	}
	switch ok := r.Code == record.OK; {
	case ok && check != "":
		c.w.fail(check, "call %s was retried, although %s", k.id, reason)
	case ok:
		k.call.declined, k.call.stopped, k.call.mustEnd = false, false, ""
	case check != "":
		c.w.stats.guarded++
	case selected && k.call.orphaned: // farm can refuse it for a new object with the same name too
	case r.Full: // farm may refuse any retry for lack of space
	case c.isServed(k): // a deployment has the method, so nothing excuses the refusal
		c.w.fail("retry", "call %s cannot be retried: %s", k.id, r.Detail)
	}
}

// followRemovedCall forgets a call that the operator has removed.
func (c *checker) followRemovedCall(k *expectedTask) {
	if k.call.reply.canStillRun() && !k.needsRepair() {
		c.w.fail("reply", "request %s was removed, although its reply has yet to read its outcome", k.id)
	}
	k.call.removed = true
	c.releaseDependents(k)
	c.calls = slices.DeleteFunc(c.calls, func(other *expectedTask) bool { return other == k })
	delete(c.tasks, k.id)
	delete(c.checkpoints.newest, k.id)
}

// followMethod follows the accepted report of a task, if that is a call.
func (c *checker) followMethod(k *expectedTask, x *record.Complete) {
	if k.call == nil {
		return
	}
	if k.pool != nil { // the call has used a slot of its deployment
		k.pool.measured[x.Worker] = true
	}
	if x.Status == record.Stopped { // it may not have started
		return
	}
	in := c.instructions[*k.current]
	c.checkCode(k, in)
	if k.call.request != nil {
		c.checkReply(k, in.RepliesTo)
	}
	k.call.declined = k.work.op == opDecline
	if x.Status == record.Success {
		c.addMessages(k, x)
	}
}

// addMessages adds the messages, timers and replies of a successful method.
func (c *checker) addMessages(k *expectedTask, x *record.Complete) {
	if t := c.state.Task(k.id); t.State != record.Succeeded {
		c.w.fail("once", "call %s is %s after its success: %q", k.id, t.State, t.Causes)
	}
	for _, m := range x.Submits {
		c.w.stats.Spawned++
		c.addSubmitted(m)
		c.tasks[m.ID].isRelied = true
		call := c.addCall(m)
		call.sender, call.inherited = k.namespace, c.programFor(k)
		if slices.Contains(x.Replies, m.ID) {
			call.request = c.tasks[m.Options.After[0]] // a reply depends on its request
			call.request.call.reply = c.tasks[m.ID]
		}
	}
	for _, change := range x.Timers {
		for _, other := range c.calls {
			if other.namespace == k.namespace && other.call.name == change.Name {
				other.call.unwanted, other.call.mustEnd = true, "its object has replaced the timer"
			}
		}
		if change.Task != "" { // a change without a task only cancels the timer
			c.tasks[change.Task].call.name = change.Name
		}
	}
}

// checkReply checks what a reply has been told about its request.
func (c *checker) checkReply(k *expectedTask, told *api.RequestEnd) {
	c.w.stats.replies++
	request := k.call.request
	succeeded := request.final == record.Succeeded
	declined := request.call.declined && request.call.replied
	unanswered := !succeeded && !declined
	if told.GetRequest() != request.id || (told.GetError() == "") != succeeded || told.GetUnanswered() != unanswered {
		c.w.fail("reply", "request %s is %s with declined=%t, but its reply is told the error %q with unanswered=%t",
			request.id, request.final, declined, told.GetError(), told.GetUnanswered())
	}
}

// callEnded checks a call that has ended. After a failure or cancellation, farm must know whether
// somebody has heard of it, and must park a failed call unless its error is an answer.
func (c *checker) callEnded(k *expectedTask, t *record.Task) {
	call := k.call
	if k.final == record.Cancelled {
		c.cancelled = append(c.cancelled, k)
	}
	// The removal of its object ends a reply at once, even if only a later log entry cancels the
	// task of the reply.
	if call.reply != nil && call.reply.final == 0 && !call.reply.call.unwanted {
		expired := k.deadline > 0 && c.clock >= k.deadline
		call.replied = k.final != record.Failed || call.declined || call.stopped || expired
	}
	if !k.endedBadly() {
		return
	}
	wantHeard, wantFinal := k.isHeard(), call.isFront || call.replied
	heard, final := t.Heard()
	call.saysFinal = final
	isRight := heard == wantHeard && final == wantFinal
	// A removal cancels its bound calls before it ends itself, so the model does not know the
	// reason yet; checkCancellations checks those calls.
	if !isRight && !call.isBound() {
		c.w.fail("answer", "call %s has heard=%t and final=%t, want %t and %t", k.id, heard, final, wantHeard, wantFinal)
	}
	callerHasError := k.hasCaller() && call.declined && !c.detached[k.id]
	wantParked := !callerHasError && !call.replied
	// A failed call is parked exactly if its failure is not an answer.
	if k.final == record.Failed && t.Answered() == wantParked {
		c.w.fail("answer", "call %s has parked=%t, want %t: %q", k.id, !t.Answered(), wantParked, t.Causes)
	}
}

// followObjectChange follows a successful task if it has removed or restored an object. It marks
// the timers and replies that must end now, and checks that the task's remark mentions the timers
// that remain.
func (c *checker) followObjectChange(by *expectedTask, t *record.Task) {
	closes := by.work.op == opClose
	removes := closes || by.kind == record.Drop
	if !removes && by.kind != record.Restore {
		return
	}
	c.checkRequestsNamed(by, t.TimerRemark())
	if o, remark := c.w.operator, t.TimerRemark(); o != nil && remark != "" {
		c.w.after(settling, func() { o.follow(advice{text: remark, task: by.id}) })
	}
	endsTimers := by.kind == record.Drop && len(by.body) > 0 // the body of opDropAll
	// endsOwn tells whether the calls end that the object has sent to itself.
	endsOwn := closes || (removes && c.state.Level >= since.RestoredTimers)
	var left []string
	for _, k := range c.calls {
		isBound, isOwn := k.call.isBound(), k.call.sender == k.namespace
		if removes && isOwn && k.namespace == by.namespace {
			k.call.orphaned = true
		}
		switch {
		case k.namespace != by.namespace: // a call of another object
		case removes && isBound, endsOwn && isOwn, endsTimers && k.call.isTimer:
			k.call.unwanted, k.call.mustEnd = isBound, "task "+by.id+" has removed its object"
		case k.final == 0 && k.due > c.clock && k.highest == 0 && k.call.mustEnd == "":
			// A timer that stays.
			left = append(left, k.id)
		}
	}
	tells := c.namesLiveCall(t.TimerRemark())
	// A web front may not see the calls of others, so the remark has only their number.
	if closes && by.call.isFront {
		tells = t.TimerRemark() != ""
	}
	if len(left) > 0 && !tells {
		c.w.fail("timer", "task %s leaves the timers %q, but says %q", by.id, left, t.TimerRemark())
	}
}

func (c *checker) namesLiveCall(text string) bool {
	return slices.ContainsFunc(c.calls, func(k *expectedTask) bool { return k.final == 0 && strings.Contains(text, k.id) })
}

// checkCancellations checks after a command that farm has cancelled all calls that must end, and no
// others.
func (c *checker) checkCancellations() {
	for _, k := range c.cancelled {
		if k.call.mustEnd == "" && !k.call.stopped {
			c.w.fail("timer", "call %s was cancelled without a reason", k.id)
		}
		if !k.call.stopped && k.call.unwanted && !k.call.saysFinal && c.deployments.of(k.namespace) != nil {
			c.w.fail("timer", "selections do not leave out call %s, which its object has ended", k.id)
		}
		if k.call.unwanted {
			c.w.stats.unwanted++
		}
	}
	c.cancelled = nil
	for _, k := range c.calls {
		// A work budget can postpone the cancellation of a waiting call to a later entry.
		endsLater := k.current == nil && c.hasPendingChanges()
		if k.final == 0 && k.call.mustEnd != "" && !endsLater {
			c.w.fail("timer", "call %s can still run, although %s", k.id, k.call.mustEnd)
		}
	}
}
