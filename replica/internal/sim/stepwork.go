package sim

import (
	"fmt"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// This file has the program of all steps except the interval loop. A part sends halo messages, and
// these send relay messages. work.n is the seed of all choices of a task. It depends on the step,
// the round and the member, but on no task ID and no time. So unbrokenRound can compute a round
// without a farm.

// Operations in steps. Each does the same as opAppend, and sends messages with the next operation.
const (
	opPart  = "part"
	opHalo  = "halo"
	opRelay = "relay"
)

var nextInStep = map[string]string{opPart: opHalo, opHalo: opRelay}

// outsiders has the receivers that belong to no group. "" stands for a task without a namespace.
var outsiders = []string{"x", "y", ""}

func (k work) isOfStep() bool { return k.op == opPart || k.op == opHalo || k.op == opRelay }

// draw returns a number that depends only on the work and the arguments.
func (k work) draw(purpose ...any) int { return int(hashOf(fmt.Sprintln(purpose, k.n)) >> 4) }

// codeOf returns the work that the parts of a step have in common.
func codeOf(step string) work { return work{op: opPart, n: work{}.draw(step)} }

// at returns the work that the code of a step does in one part.
func (k work) at(seed uint64, round, position int) work {
	return work{op: opPart, n: k.draw(seed, round, position)}
}

func (k work) votesToStop() bool { return k.draw("vote")%6 == 0 }

// messagesIn returns the messages of a task in a step.
func (k work) messagesIn(group []string, sender string) (list []child) {
	op := nextInStep[k.op]
	if op == "" {
		return nil
	}
	receivers := slices.Concat(group, group, outsiders)
	for i := range k.draw("messages") % 3 {
		namespace := receivers[k.draw("receiver", i)%len(receivers)]
		list = append(list, child{id: fmt.Sprint(sender, "/", i+1), namespace: namespace, work: work{op: op, n: k.draw(i)}})
	}
	return list
}

// runInStep completes the report of a task in a step. A failed attempt reports messages and a vote
// too, which farm must ignore.
func (k *worker) runInStep(x *execution, report *attempts.Report) {
	own, place, r := x.work, x.Place(), report.Complete
	if place.Round == 0 && own.op != opRelay { // a relay can stay as an ordinary task after an undo
		// Round 0 means that the leader has found no step for the task. That happens if the task
		// has ended in the log entry that assigned it.
		r.Ending = api.Ending_STOPPED
		return
	}
	if own.op == opPart {
		own = own.at(k.w.plan.Seed, place.Round, place.Position)
	}
	for _, m := range own.messagesIn(place.Group, x.Task) {
		r.Submits = append(r.Submits, m.submit())
	}
	switch luck := own.draw("luck", x.Number) % 25; luck {
	case 0:
		r.Ending, r.VotesToStop = api.Ending_PERMANENT, true
	case 1:
		r.Ending, r.VotesToStop = api.Ending_FAILURE, true
	default:
		r.VotesToStop = own.votesToStop()
		if x.Namespace != nil {
			addChanges(report, k.changes(x))
		}
	}
}

// unbrokenRound runs one round of a loop, one task after the other. It returns the work of each
// namespace in order, and whether all members have voted to stop.
func unbrokenRound(code work, group []string, seed uint64, round int) (order map[string][]work, agreed bool) {
	type task struct {
		child
		sender int // position of the last member in the chain of messages that led to the task
	}
	var superstep []task
	for position, name := range group {
		superstep = append(superstep, task{child{namespace: name, work: code.at(seed, round, position)}, position})
	}
	order = map[string][]work{}
	for len(superstep) > 0 {
		var next []task
		for i := range superstep {
			t := &superstep[i]
			order[t.namespace] = append(order[t.namespace], t.work)
			if position := slices.Index(group, t.namespace); position >= 0 {
				t.sender = position
			}
			for _, m := range t.work.messagesIn(group, "") {
				next = append(next, task{m, t.sender})
			}
		}
		slices.SortStableFunc(next, func(a, b task) int { return a.sender - b.sender })
		superstep = next
	}
	goesOn := func(name string) bool { return !slices.ContainsFunc(order[name], work.votesToStop) }
	return order, !slices.ContainsFunc(group, goesOn)
}
