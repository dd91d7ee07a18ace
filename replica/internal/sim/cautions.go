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
func (o *operator) failedTasks() (withCautions []*api.Task, withoutCautions []*expectedTask) {
	for _, t := range o.searchRecords(&api.SearchTasks{List: &api.ListTasks{State: "failed"}}) {
		if len(t.GetCautions().GetCodes()) > 0 {
			withCautions = append(withCautions, t)
		} else {
			withoutCautions = append(withoutCautions, o.tasks[t.Id])
		}
	}
	return withCautions, withoutCautions
}

func (o *operator) retryInBulk(task *expectedTask) *record.Retry {
	return &record.Retry{ID: task.id, Request: o.nextCallName(), Selected: true}
}

func (o *operator) retryWithoutCautions(advice) {
	_, withoutCautions := o.failedTasks()
	for _, task := range withoutCautions {
		o.send(o.retryInBulk(task))
	}
}

// harmOfRetry returns the damage that the retry of a failed task could do according to the model,
// or "".
func (o *operator) harmOfRetry(task *expectedTask) string {
	// The task has had no attempt and is not due yet, but a retry would drop its delay.
	isEarly := !task.hasHadAttempt() && task.notBefore > o.state.Clock && task.dueAfterRetry() == 0
	switch {
	case task.isHeard(), task.unique != nil:
		return "run twice"
	case isEarly:
		return "run early"
	case task.deadline != 0 && task.deadline <= o.state.Clock:
		return "run after its deadline"
	case task.namespace != "" && task.kind != record.Drop && !o.exists(task.namespace):
		return "run in a removed object"
	}
	return ""
}

// isOrdinaryMessage reports whether a task is a call that a method has sent, that a deployment
// still serves, and whose retry depends on no other task. A bound call is a named timer or a reply.
// An orphaned call is one that an object has sent to itself before the object was removed.
func (o *operator) isOrdinaryMessage(task *expectedTask) bool {
	if task.call == nil || task.call.sender == "" || task.step != nil {
		return false
	}
	standsAlone := !task.call.isBound() && task.call.reply == nil && len(task.after) == 0
	return standsAlone && !task.call.orphaned && o.isServed(task)
}

// areCautionsFounded reports whether the model can explain all cautions of an ordinary message.
// Three cautions need an event after the submission: a retry, a namespace that was created again,
// or a later message that has succeeded. No other caution has a reason. The generated histories of
// package scheduler check the opposite, that none of the three is missing.
func (o *operator) areCautionsFounded(task *expectedTask, codes []string) bool {
	isUnfounded := func(code string) bool {
		switch code {
		case caution.Late:
			return task.retries == 0
		case caution.NoNamespace:
			return task.retries == 0 && o.namespaces[task.namespace].createdAfter < task.submitOrder
		case caution.Overtaken:
			return !o.hasSucceededMessage(task.call.sender, task.namespace)
		}
		return true
	}
	return !slices.ContainsFunc(codes, isUnfounded)
}

func (o *operator) hasSucceededMessage(sender, receiver string) bool {
	for _, task := range o.tasks {
		if task.call != nil && task.call.sender == sender && task.namespace == receiver && task.finalState == record.Succeeded {
			return true
		}
	}
	return false
}

// checkCautions checks that each harmful retry has a caution, and that no harmless message has one.
func (o *operator) checkCautions() {
	withCautions, withoutCautions := o.failedTasks()
	for _, task := range withoutCautions {
		if harm := o.harmOfRetry(task); harm != "" {
			o.world.fail("caution", "task %s has no caution, although it could %s", task.id, harm)
		}
	}
	for _, t := range withCautions {
		task := o.tasks[t.Id]
		isHarmless := o.isOrdinaryMessage(task) && o.harmOfRetry(task) == ""
		if isHarmless && !o.areCautionsFounded(task, t.Cautions.Codes) {
			o.world.fail("caution", "the ordinary message %s has the cautions %v", task.id, t.Cautions)
		}
	}
}

// checkRetriesWithoutCautions retries the failed tasks without a caution in a copy of the state.
// Farm must accept each retry, unless its memory is full.
func (o *operator) checkRetriesWithoutCautions() {
	_, withoutCautions := o.failedTasks()
	if len(withoutCautions) == 0 {
		return
	}
	s := o.reloaded().state
	for _, task := range withoutCautions {
		if result := s.Step(o.retryInBulk(task)); result.Code != record.OK && !result.Full {
			o.world.fail("caution", "task %s has no caution, but its retry is refused: %s", task.id, result.Detail)
		}
	}
}

// completeMessages lets the operator retry the failed messages without a caution once all faults
// are over. Each must run again, and must not fail again unless its code always does.
func (o *operator) completeMessages() {
	_, withoutCautions := o.failedTasks()
	retriesBefore := map[*expectedTask]int{}
	messages := slices.DeleteFunc(withoutCautions, func(task *expectedTask) bool { return task.call == nil || task.call.sender == "" })
	for _, task := range messages {
		retriesBefore[task] = task.retries
		o.send(o.retryInBulk(task))
	}
	o.world.faultsEnd = o.world.now // restarts the time limit of runUntilFinished
	o.world.runUntilFinished()
	_, stillFailed := o.failedTasks()
	for _, task := range messages {
		alwaysFails := task.work.op == opDecline || task.work.op == opPermanent
		hasRun := task.retries > retriesBefore[task]
		if slices.Contains(stillFailed, task) && (!hasRun || !alwaysFails) {
			o.world.fail("caution", "the message %s has no caution, but its retry has not completed it", task.id)
		}
	}
}
