package sim

import (
	"fmt"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file has the methods of the simulated objects. Each type has one method, whose argument is
// the operation.

// Operations of methods. Those that keep their object and succeed also do the same as opAppend.
const (
	opDecline = "decline" // returns an error
	opAsk     = "ask"     // sends a request with a reply to an object of the other type
	opArm     = "arm"     // sets a named timer
	opDisarm  = "disarm"  // cancels a named timer
	opRemind  = "remind"  // sets a timer without a name
	opClose   = "close"   // removes its object
)

const (
	// The architecture of all simulated programs, and the capabilities that calls need.
	arch        = "amd64"
	programNeed = "kind:program"
	networkNeed = "grant:network"
)

func methodOf(receiver string) string { return receiver + ".Do" }

// methodCall returns the call of a method.
func methodCall(id, namespace, receiver string, w work) *api.Submit {
	return &api.Submit{Id: id, Namespace: namespace, Work: &api.Work{Call: methodOf(receiver), Inputs: [][]byte{w.body()}}}
}

// chosenBy returns one of the choices, and always the same one for a text.
func chosenBy[T any](text string, choices ...T) T {
	return choices[int(hashOf(text)>>8)%len(choices)]
}

// addMethodMessage adds a message to the report of a method, and returns it. A hash of the
// message's ID chooses its operation among ops.
func addMethodMessage(r *api.Complete, namespace string, ops ...string) *api.Submit {
	id := fmt.Sprint(r.Task, "/", len(r.Submits)+1)
	w := work{op: chosenBy(id+" operation", ops...), n: 1}
	if strings.Count(id, "/") >= maxDepth { // each generation of messages adds a slash to the ID
		w.op = opAppend
	}
	m := methodCall(id, namespace, typeOf(namespace), w)
	r.Submits = append(r.Submits, m)
	return m
}

// runMethod completes the report of a method that neither panics nor is stopped.
func (w *worker) runMethod(exec *execution, report *attempts.Report) {
	r, ownNamespace := report.Complete, exec.Assign.Namespace
	timerName := chosenBy(exec.Task+" name", "expiry", "expiry", "fee")
	delay := int64(chosenBy(exec.Task+" delay", time.Microsecond, w.world.plan.Task, 300*time.Millisecond, 3*time.Second))
	switch op := exec.work.op; {
	case op == opDecline:
		r.Ending, r.Cause = api.Ending_FAILURE, kinds.ReturnedError+": declined"
		r.Outcome = &api.Outcome{Error: &api.TaskError{Kind: kinds.ReturnedError, Message: "declined"}}
		return
	case op == opClose:
		r.Removes = true
		return
	case op == opRemind:
		addMethodMessage(r, ownNamespace, opAppend, opRemind).Delay = delay
	case op == opArm:
		timer := addMethodMessage(r, ownNamespace, opAppend, opArm, opFail, opDecline)
		timer.Delay = delay
		r.Timers = []*api.TimerChange{{Name: timerName, Task: timer.Id}}
	case op == opDisarm:
		r.Timers = []*api.TimerChange{{Name: timerName}} // a change without a task cancels the timer
	case op == opAsk:
		w.addRequest(r, ownNamespace)
	}
	addChanges(report, w.changes(exec))
}

// addRequest adds a request and its reply to the report of a method.
func (w *worker) addRequest(r *api.Complete, sender string) {
	orders, seats := objectNames[:2], objectNames[2:]
	receivers := orders
	if typeOf(sender) == typeOf(orders[0]) {
		receivers = seats
	}
	request := addMethodMessage(r, chosenBy(r.Task+" receiver", receivers...), opAppend, opSlow, opDecline, opFail, opPermanent, opAsk, opClose)
	request.Within = int64(chosenBy(r.Task+" deadline", 0, 0, 0, 2*w.world.plan.Task)) // 0: no deadline
	reply := addMethodMessage(r, sender, opAppend, opDisarm, opFail)
	reply.After, reply.AfterWhen = []string{request.Id}, "finished"
	r.Replies = []string{reply.Id}
}

// isMethod reports whether a submission calls a method.
func isMethod(submit *record.Submit) bool {
	return submit.Options != nil && submit.Options.Work == string(kinds.Program)
}

// dispatchPools starts waiting attempts in the pools, the slots that deployments have of their own.
func (w *worker) dispatchPools() {
	for _, p := range w.tracker.Pools() {
		for !p.IsFull() {
			a := w.tracker.NextIn(p)
			if a == nil {
				break
			}
			w.startAttempt(a)
		}
	}
}
