package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/internal/leases"
	"farm/scheduler"
)

// A method sends a message to another namespace by submitting a task there, in its report. The
// leader fails the sender if a message could never be delivered. There are two such kinds: a misfit
// calls a method wrongly, and a stray message goes to a namespace in which nothing could run it.

// checkMessages returns the report of an attempt unchanged, or a failed report if the attempt has
// sent a message that could never be delivered. It does not check the reports of handlers.
func (s *session) checkMessages(report *api.Complete) *api.Complete {
	if len(report.Misfits)+len(report.Submits) == 0 || s.HasHandlers() {
		return report
	}
	var err error
	s.dispatcher.store.FSM.View(func(state *scheduler.State) {
		err = cmp.Or(firstMisfit(state, report), s.dispatcher.firstStray(state, report))
	})
	if err != nil {
		return leases.FailedReport(report, failureInvalid, err)
	}
	return report
}

// firstMisfit returns the error of the first misfit that counts. The worker lists each message as a
// misfit whose method or arguments do not match the sender's own program. A misfit is harmless if
// its receiver is deployed with another program, which can have a method with the same name and
// other parameters.
func firstMisfit(state *scheduler.State, report *api.Complete) error {
	sender := state.Task(report.Task)
	if sender == nil || len(report.Misfits) == 0 {
		return nil
	}
	attachments := state.AttachmentsOf(sender)
	if attachments == nil {
		return nil
	}
	for _, misfit := range report.Misfits {
		receiver := state.DeploymentOf(misfit.GetNamespace())
		runsOtherProgram := receiver != nil && !reflect.DeepEqual(receiver.Attached.Program, attachments.Program)
		if !runsOtherProgram {
			return errors.New(misfit.GetReason())
		}
	}
	return nil
}

// firstStray returns the error of the first stray message: one that a deployed method has sent to a
// namespace in which neither a deployment nor a cell can take it. Without this check, a payment to
// a mistyped namespace such as "acc-8" would leave its sender, and open an account outside the
// service.
func (d *Dispatcher) firstStray(state *scheduler.State, report *api.Complete) error {
	if !state.IsLive(report.Task) {
		return nil
	}
	deployment := state.Task(report.Task).Deployment()
	if deployment == nil || !d.receivers.AreChecked(state, deployment) {
		return nil
	}
	for i, submit := range report.Submits {
		if submit.GetNamespace() == "" || state.DeploymentOf(submit.Namespace) != nil {
			continue // the task is no message, or a deployment takes it
		}
		call := submit.GetWork().GetCall()
		switch {
		case kinds.Name(submit.Kind) == kinds.Program:
			return fmt.Errorf(`namespace %.200s has no deployment that could run %.200s: correct the name, or give "farm deploy" a pattern for it`, submit.Namespace, call)
		case submit.GetWork().GetIsMessage() && !mayHaveFunction(state, submit, report.Submits[:i]):
			return fmt.Errorf(`namespace %.200s has neither a deployment nor the function %.200s: correct the names, or declare it with "farm exec"`, submit.Namespace, call)
		}
	}
	return nil
}

// mayHaveFunction reports whether the receiver of a message has its function, or can get it before
// the message arrives. earlier has the earlier submissions of the same report.
func mayHaveFunction(state *scheduler.State, message *api.Submit, earlier []*api.Submit) bool {
	const declarationPrefix, variablePrefix = "d/", "v/" // of the keys of items
	_, _, isDeclared := state.Stored(message.Namespace, declarationPrefix+message.Work.Call)
	_, _, isVariable := state.Stored(message.Namespace, variablePrefix+message.Work.Call)
	// A cell that runs before the message can still declare the function.
	runsLater := message.Delay > 0 || message.At > 0 || len(message.After) > 0
	hasTaskAhead := state.Head(message.Namespace) != nil
	isCellForReceiver := func(other *api.Submit) bool {
		return other.GetNamespace() == message.Namespace && other.GetWork().GetSource() != ""
	}
	return isDeclared || isVariable || runsLater || hasTaskAhead || slices.ContainsFunc(earlier, isCellForReceiver)
}
