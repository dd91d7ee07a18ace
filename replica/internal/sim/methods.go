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
	arch        = "amd64"
	programNeed = "kind:program"
	networkNeed = "grant:network"
)

func methodOf(receiver string) string { return receiver + ".Do" }

// message returns the call of a method.
func message(id, namespace, receiver string, k work) *api.Submit {
	return &api.Submit{Id: id, Namespace: namespace, Work: &api.Work{Call: methodOf(receiver), Inputs: [][]byte{k.body()}}}
}

// chosenBy returns one of the choices, and always the same one for a text.
func chosenBy[T any](text string, choices ...T) T {
	return choices[int(hashOf(text)>>8)%len(choices)]
}

// send adds a message to the report of a method, and returns it. A hash of the message's ID chooses
// its operation among ops.
func send(r *api.Complete, namespace string, ops ...string) *api.Submit {
	id := fmt.Sprint(r.Task, "/", len(r.Submits)+1)
	k := work{op: chosenBy(id+" operation", ops...), n: 1}
	if strings.Count(id, "/") >= maxDepth { // each generation of messages adds a slash to the ID
		k.op = opAppend
	}
	m := message(id, namespace, typeOf(namespace), k)
	r.Submits = append(r.Submits, m)
	return m
}

// runMethod completes the report of a method that neither panics nor is stopped.
func (k *worker) runMethod(x *execution, report *attempts.Report) {
	r, own := report.Complete, x.Assign.Namespace
	name := chosenBy(x.Task+" name", "expiry", "expiry", "fee")
	delay := int64(chosenBy(x.Task+" delay", time.Microsecond, k.w.plan.Task, 300*time.Millisecond, 3*time.Second))
	switch op := x.work.op; {
	case op == opDecline:
		r.Ending, r.Cause = api.Ending_FAILURE, kinds.ReturnedError+": declined"
		r.Outcome = &api.Outcome{Error: &api.TaskError{Kind: kinds.ReturnedError, Message: "declined"}}
		return
	case op == opClose:
		r.Removes = true
		return
	case op == opRemind:
		send(r, own, opAppend, opRemind).Delay = delay
	case op == opArm:
		timer := send(r, own, opAppend, opArm, opFail, opDecline)
		timer.Delay = delay
		r.Timers = []*api.TimerChange{{Name: name, Task: timer.Id}}
	case op == opDisarm:
		r.Timers = []*api.TimerChange{{Name: name}} // a change without a task cancels the timer
	case op == opAsk:
		k.addRequest(r, own)
	}
	addChanges(report, k.changes(x))
}

// addRequest adds a request and its reply to the report of a method.
func (k *worker) addRequest(r *api.Complete, sender string) {
	receivers := objects[:2] // the orders; the other two objects are seats
	if typeOf(sender) == typeOf(receivers[0]) {
		receivers = objects[2:]
	}
	request := send(r, chosenBy(r.Task+" receiver", receivers...), opAppend, opSlow, opDecline, opFail, opPermanent, opAsk, opClose)
	request.Within = int64(chosenBy(r.Task+" deadline", 0, 0, 0, 2*k.w.plan.Task))
	reply := send(r, sender, opAppend, opDisarm, opFail)
	reply.After, reply.AfterWhen = []string{request.Id}, "finished"
	r.Replies = []string{reply.Id}
}

// isMethod reports whether a submission calls a method.
func isMethod(x *record.Submit) bool {
	return x.Options != nil && x.Options.Work == string(kinds.Program)
}

// dispatchPools starts waiting attempts in the slots that deployments have of their own.
func (k *worker) dispatchPools() {
	for _, p := range k.tracker.Pools() {
		for !p.IsFull() {
			a := k.tracker.NextIn(p)
			if a == nil {
				break
			}
			k.startAttempt(a)
		}
	}
}
