package sim

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// This file has the program of all steps except the interval loop. A part sends messages with
// opHalo, named after the borders that the parts of a simulation exchange. Their receivers send
// messages with opRelay, which end the chain. work.n is the seed of all choices of a task. It
// depends on the step, the round and the member, but on no task ID and no time. So unbrokenRound
// can compute a round without a farm.

// Operations in steps. Each does the same as opAppend, and sends messages with the next operation.
const (
	opPart  = "part"
	opHalo  = "halo"
	opRelay = "relay"
)

// farmImportKey is the key of the item that imports package farm. A part adds it, like each real
// cell that sends messages. The adoption learns only from it that a loop may have left its group.
const farmImportKey = "i/farm"

var nextInStep = map[string]string{opPart: opHalo, opHalo: opRelay}

// outsiders has the receivers that belong to no group. "" stands for a task without a namespace.
var outsiders = []string{"x", "y", ""}

func (w work) isOfStep() bool { return w.op == opPart || w.op == opHalo || w.op == opRelay }

// choose returns a number that depends only on the work and the arguments.
func (w work) choose(purpose ...any) int { return int(hashOf(fmt.Sprintln(purpose, w.n)) >> 4) }

// codeOf returns the work that the parts of a step have in common.
func codeOf(step string) work { return work{op: opPart, n: work{}.choose(step)} }

// inPart returns the work that the code of a step does in one part.
func (w work) inPart(seed uint64, round, position int) work {
	return work{op: opPart, n: w.choose(seed, round, position)}
}

func (w work) votesToStop() bool { return w.choose("vote")%6 == 0 }

// messagesIn returns the messages of a task in a step.
func (w work) messagesIn(group []string, sender string) (list []subtask) {
	op := nextInStep[w.op]
	if op == "" {
		return nil
	}
	receivers := slices.Concat(group, group, outsiders)
	for i := range w.choose("messages") % 3 {
		namespace := receivers[w.choose("receiver", i)%len(receivers)]
		list = append(list, subtask{id: fmt.Sprint(sender, "/", i+1), namespace: namespace, work: work{op: op, n: w.choose(i)}})
	}
	return list
}

// hasStep reports whether the leader has found a step for the attempt's task. It finds none if the
// task has ended in the log entry that assigned it.
func (e *execution) hasStep() bool { return e.Place().Round != 0 }

// isInGroup reports whether the attempt runs in a member of its step's group.
func (e *execution) isInGroup() bool { return e.Place().Position >= 0 }

// runInStep completes the report of a task in a step. A failed attempt reports messages and a vote
// too, which farm must ignore.
func (w *worker) runInStep(exec *execution, report *attempts.Report) {
	taskWork := exec.work
	place, r := exec.Place(), report.Complete
	if !exec.hasStep() && taskWork.op != opRelay { // a relay can stay as an ordinary task after an undo
		r.Ending = api.Ending_STOPPED
		return
	}
	if taskWork.op == opPart {
		taskWork = taskWork.inPart(w.world.plan.Seed, place.Round, place.Position)
	}
	for _, m := range taskWork.messagesIn(place.Group, cmp.Or(exec.Assign.SubtaskBase, exec.Task)) {
		r.Submits = append(r.Submits, m.submit())
	}
	switch roll := taskWork.choose("luck", exec.Number) % 25; roll {
	case 0:
		r.Ending, r.VotesToStop = api.Ending_PERMANENT, true
	case 1:
		r.Ending, r.VotesToStop = api.Ending_FAILURE, true
	default:
		r.VotesToStop = taskWork.votesToStop()
		if exec.Namespace != nil {
			addChanges(report, w.changes(exec))
		}
	}
}

// unbrokenRound runs one round of a loop, one task after the other. It returns the work of each
// namespace in order, and whether all members have voted to stop.
func unbrokenRound(code work, group []string, seed uint64, round int) (order map[string][]work, agreed bool) {
	type task struct {
		subtask
		sender int // position of the last member in the chain of messages that led to the task
	}
	var superstep []task
	for position, name := range group {
		superstep = append(superstep, task{subtask{namespace: name, work: code.inPart(seed, round, position)}, position})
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
		// Farm queues the messages of a superstep in the order of their senders.
		slices.SortStableFunc(next, func(a, b task) int { return a.sender - b.sender })
		superstep = next
	}
	goesOn := func(name string) bool { return !slices.ContainsFunc(order[name], work.votesToStop) }
	return order, !slices.ContainsFunc(group, goesOn)
}
