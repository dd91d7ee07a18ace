package sim

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/warning/caution"
	"farm/scheduler/record"
)

// A caution is a warning on a failed task that its retry could do harm, for example by running it
// twice. The operator retries each failed task without a caution, as "farm task retry --all
// --without-cautions" does. This file checks against the model that this does no harm, and that the
// cautions do not keep ordinary messages from their retry.

// failedTasks returns the failed tasks with and without cautions.
func (o *operator) failedTasks() (with []*api.Task, without []*expectedTask) {
	for _, t := range o.listed(&api.SearchTasks{List: &api.ListTasks{State: "failed"}}) {
		if len(t.GetCautions().GetCodes()) > 0 {
			with = append(with, t)
		} else {
			without = append(without, o.tasks[t.Id])
		}
	}
	return with, without
}

func (o *operator) retryInBulk(k *expectedTask) *record.Retry {
	return &record.Retry{ID: k.id, Request: o.nextCallName(), Selected: true}
}

func (o *operator) retryWithoutCautions(advice) {
	_, without := o.failedTasks()
	for _, k := range without {
		o.send(o.retryInBulk(k))
	}
}

// harmOfRetry returns the damage that the retry of a failed task could do according to the model,
// or "".
func (o *operator) harmOfRetry(k *expectedTask) string {
	// The task has had no attempt and is not due yet, but a retry would drop its delay.
	isEarly := k.highest == 0 && k.due > o.state.Clock && k.dueAfterRetry() == 0
	switch {
	case k.isHeard(), k.unique != nil:
		return "run twice"
	case isEarly:
		return "run early"
	case k.deadline != 0 && k.deadline <= o.state.Clock:
		return "run after its deadline"
	case k.namespace != "" && k.kind != record.Drop && o.version(k.namespace) == 0:
		// Version 0: no such namespace.
		return "run in a removed object"
	}
	return ""
}

// isOrdinaryMessage reports whether a task is a call that a method has sent, that a deployment
// still serves, and whose retry depends on no other task. A bound call is a named timer or a reply.
// An orphaned call was sent to itself by an object that has been removed since.
func (o *operator) isOrdinaryMessage(k *expectedTask) bool {
	if k.call == nil || k.call.sender == "" || k.step != nil {
		return false
	}
	standsAlone := !k.call.isBound() && k.call.reply == nil && len(k.after) == 0
	return standsAlone && !k.call.orphaned && o.isServed(k)
}

// hasLaterEvent reports whether the model can explain all cautions of a failed task. Three cautions
// are justified only by something that has happened after the submission: a retry, a namespace that
// was created again, or a later message that has succeeded. So this function finds cautions without
// a reason. The generated histories of package scheduler find missing cautions.
func (o *operator) hasLaterEvent(k *expectedTask, codes []string) bool {
	isUnfounded := func(code string) bool {
		switch code {
		case caution.Late:
			return k.retries == 0
		case caution.NoNamespace:
			// Both numbers count submissions.
			return k.retries == 0 && o.namespaces[k.namespace].createdAfter < k.number
		case caution.Overtaken:
			return !o.hasSucceededMessage(k.call.sender, k.namespace)
		}
		return true
	}
	return !slices.ContainsFunc(codes, isUnfounded)
}

func (o *operator) hasSucceededMessage(sender, receiver string) bool {
	for _, k := range o.tasks {
		if k.call != nil && k.call.sender == sender && k.namespace == receiver && k.final == record.Succeeded {
			return true
		}
	}
	return false
}

// checkCautions checks that each harmful retry has a caution, and that no harmless message has one.
func (o *operator) checkCautions() {
	with, without := o.failedTasks()
	for _, k := range without {
		if harm := o.harmOfRetry(k); harm != "" {
			o.w.fail("caution", "task %s has no caution, although it could %s", k.id, harm)
		}
	}
	for _, t := range with {
		if k := o.tasks[t.Id]; o.isOrdinaryMessage(k) && o.harmOfRetry(k) == "" && !o.hasLaterEvent(k, t.Cautions.Codes) {
			o.w.fail("caution", "the ordinary message %s has the cautions %v", k.id, t.Cautions)
		}
	}
}

// checkRetriesWithoutCautions retries the failed tasks without a caution in a copy of the state.
// Farm must accept each retry, unless its memory is full.
func (o *operator) checkRetriesWithoutCautions() {
	_, without := o.failedTasks()
	if len(without) == 0 {
		return
	}
	s := o.reloaded().state
	for _, k := range without {
		if r := s.Step(o.retryInBulk(k)); r.Code != record.OK && !r.Full {
			o.w.fail("caution", "task %s has no caution, but its retry is refused: %s", k.id, r.Detail)
		}
	}
}

// completeMessages lets the operator retry the failed messages without a caution once all faults
// are over. Each must run again, and must not fail again unless its code always does.
func (o *operator) completeMessages() {
	_, without := o.failedTasks()
	retriesBefore := map[*expectedTask]int{}
	messages := slices.DeleteFunc(without, func(k *expectedTask) bool { return k.call == nil || k.call.sender == "" })
	for _, k := range messages {
		retriesBefore[k] = k.retries
		o.send(o.retryInBulk(k))
	}
	o.w.faultsEnd = o.w.now // restarts the time limit of runUntilFinished
	o.w.runUntilFinished()
	_, stillFailed := o.failedTasks()
	for _, k := range messages {
		alwaysFails := k.work.op == opDecline || k.work.op == opPermanent
		hasRun := k.retries > retriesBefore[k]
		if slices.Contains(stillFailed, k) && (!hasRun || !alwaysFails) {
			o.w.fail("caution", "the message %s has no caution, but its retry has not completed it", k.id)
		}
	}
}
