package scheduler_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	. "farm/scheduler"
)

// evidence is all from which a row computes its expected values. Nothing of it comes from the newer
// farm, whose rules are under test.
type evidence struct {
	*history // the older farm, after the event
	*event   // its command is nil for a search
	seen     *sightings
	previous view // of both farms, before the event
	older    view // of the older farm, after the event
}

// accepted returns the command of the event if the older farm has accepted it, and otherwise nil.
func (e *evidence) accepted() Command {
	if e.result.Code != OK {
		return nil
	}
	return e.command
}

// removed returns the tasks that the older farm has forgotten in the event.
func (e *evidence) removed() (list []*sighting) {
	for id, t := range e.seen.tasks {
		if f := (fact{taskState, id}); e.previous[f] != "" && e.older[f] == "" {
			list = append(list, t)
		}
	}
	return list
}

// removedByUser returns the ID of the task that the event has removed, or "".
func (e *evidence) removedByUser() string { return removedBy(e.accepted()) }

// expired is like removed, but without the tasks whose removal a user has asked for.
func (e *evidence) expired() []*sighting {
	job := ""
	if c, removesJob := e.accepted().(*RemoveJob); removesJob {
		job = c.ID
	}
	return slices.DeleteFunc(e.removed(), func(t *sighting) bool {
		return t.ID == e.removedByUser() || (job != "" && t.root == job)
	})
}

// line returns the tasks that run or wait in a namespace of the older farm, in their order.
func (e *evidence) line(namespace string) (list []*sighting) {
	for id := range strings.FieldsSeq(e.older[fact{lineOrder, namespace}]) {
		list = append(list, e.seen.tasks[id])
	}
	return list
}

// replayed returns the view that the older farm would have after the event, if an edit had changed
// its commands. So the older level itself computes all consequences of a rule that amounts
// to such an edit.
func (e *evidence) replayed(edit func(h *history, c Command)) view {
	return e.replayedWith(edit, func(*State) {})
}

// replayedWith is like replayed, and also changes the state after each event.
func (e *evidence) replayedWith(edit func(h *history, c Command), change func(*State)) view {
	h := newHistory(e.plan, e.level)
	h.isAlone = true
	h.begin()
	h.edit = func(c Command) { edit(h, c) }
	for _, m := range e.plan.moves {
		for range h.events(m) {
			if h.eventCount == e.eventCount {
				return h.view()
			}
			change(h.s)
		}
	}
	return nil
}

// replayedOnce is like replayed, but edits only the command of the event.
func (e *evidence) replayedOnce(edit func(Command)) view {
	return e.replayed(func(h *history, c Command) {
		if h.eventCount+1 == e.eventCount {
			edit(c)
		}
	})
}

// wantAll expects a whole view, and no further facts.
func (e *evidence) wantAll(want, all view) {
	for f := range e.older {
		want[f] = ""
	}
	maps.Copy(want, all)
}

// wantAnswer expects another answer to the command of the event.
func (e *evidence) wantAnswer(want view, code Code) {
	want[actionAnswers] = fmt.Sprint(append(slices.Clone(e.answers[:len(e.answers)-1]), code))
}

// wantRefusal expects that the command of the event is refused, and therefore changes nothing.
func (e *evidence) wantRefusal(want view, code Code) {
	e.wantAll(want, e.previous)
	e.wantAnswer(want, code)
}

// wantUnchanged expects a task to be as it was before the event.
func (e *evidence) wantUnchanged(want view, t *TaskRecord) {
	for _, a := range taskAspects {
		want[factOf(a, t)] = e.previous[factOf(a, t)]
	}
}

// wantLine expects an order in a namespace. As many of its tasks run as in the older farm.
func (e *evidence) wantLine(want view, namespace string, line []*sighting) {
	older := e.line(namespace)
	want[fact{lineOrder, namespace}] = ""
	for i, t := range line {
		want[fact{lineOrder, namespace}] += stableID(t.ID) + " "
		want[factOf(taskState, t.TaskRecord)] = Queued.String()
		if i < len(older) {
			want[factOf(taskState, t.TaskRecord)] = e.older[factOf(taskState, older[i].TaskRecord)]
		}
	}
}

// starts returns the slots that the event has filled, and the tasks that could have had them.
func (e *evidence) starts() (slots []string, candidates []*TaskRecord) {
	for _, t := range e.live() {
		hasStarted := slices.ContainsFunc(e.effects, func(x Effect) bool { return x.Kind == Assigned && x.Task == t })
		isFirstInLine := t.Namespace == "" || e.s.Head(t.Namespace) == t
		if isFirstInLine && hasStarted {
			slots = append(slots, runningOn(t.Worker))
		}
		if isFirstInLine && (hasStarted || e.s.Waiting(t)) {
			candidates = append(candidates, t)
		}
	}
	return slots, candidates
}

// wantStarts expects that the slots which the event has filled go to the first of the tasks that could
// start. It knows no turns, limits or resources.
func (e *evidence) wantStarts(want view, order func(a, b *TaskRecord) int) {
	slots, candidates := e.starts()
	slices.SortFunc(candidates, order)
	for i, t := range candidates {
		want[factOf(taskState, t)] = Queued.String()
		if i < len(slots) {
			want[factOf(taskState, t)] = slots[i]
		}
	}
}
