package sim

import (
	"maps"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/scheduler/record"
)

// This file checks the loops that store each round. unbrokenRound computes the work that each
// namespace does in a round without faults. The checker ticks off each successful task in these
// lists, and the next round may begin only when all lists are empty.

// expectedLoop has the rounds of an expectedStep.
type expectedLoop struct {
	rounds  int // rounds that the client has asked for
	stopped bool
	// mayCut means that the loop was once stopped at a feature level at which a stop can drop a round.
	mayCut bool
	round  int               // the newest round that has begun
	seen   int               // round of the newest part; checkLoop raises round to seen
	left   map[string][]work // work that remains in the present round, by namespace
	losses int               // store intervals that the loop has lost
	agreed bool              // all members vote to stop in the present round

	unbroken map[int][][]string // by stored rounds and position: the results of Plan.unbrokenMember
}

func (l *expectedLoop) isComplete() bool {
	return len(l.left) == 0 && (l.agreed || l.round == l.rounds)
}

// hasUnfinishedLoop reports whether a namespace belongs to an unfinished loop. A new task there may
// have to wait for the end of a round. Younger tasks can then pass it: those of the round, and
// those of a step for which the loop pauses.
func (c *checker) hasUnfinishedLoop(namespace string) bool {
	return slices.ContainsFunc(c.allSteps, func(x *expectedStep) bool {
		if x.loop == nil || x.isGivenUp() {
			return false
		}
		isUnfinished := x.hasStoreIntervals() || !x.loop.isComplete()
		return isUnfinished && slices.Contains(x.group, namespace)
	})
}

// followCut follows a task that may have ended because a stopping loop has given up its round.
func (c *checker) followCut(k *expectedTask, t *record.Task) {
	if k.final != record.Cancelled || k.step == nil || k.step.loop == nil || !k.step.loop.mayCut {
		return
	}
	x, l := k.step, k.step.loop
	switch got := c.state.StepInfo(x.id, nil); {
	case !t.IsDropped(): // cancelled, but not together with a dropped round
		k.givenUp = k.givenUp || (got != nil && got.Failures > 0)
	case x.hasStoreIntervals(): // the checker has no model of the interval loop's rounds
	case len(l.left) == 0: // a further part of the dropped round
		k.givenUp, k.isDropped = true, true
	default:
		if whole, _ := unbrokenRound(codeOf(x.id), x.group, c.w.plan.Seed, l.round); !maps.EqualFunc(whole, l.left, slices.Equal) {
			c.w.fail("round", "loop %s drops round %d, which is half done", x.id, l.round)
		}
		k.givenUp, k.isDropped = true, true
		l.round, l.seen, l.left, l.agreed = l.round-1, l.round-1, nil, false
	}
}

// findParts adds the new parts of a loop.
func (c *checker) findParts(x *expectedStep) {
	if c.state.StepInfo(x.id, nil).Cells == 0 { // Cells counts the live parts
		return
	}
	for position, id := range c.state.StepDetails(x.id, nil).CellIDs {
		if c.tasks[id] != nil || c.state.Task(id) == nil {
			continue
		}
		round, _, _ := c.state.RoundOf(c.state.Task(id))
		x.loop.seen = int(round)
		c.addToStep(x, id, x.group[position], codeOf(x.id).at(c.w.plan.Seed, x.loop.seen, position))
	}
}

// checkLoop checks the beginning of a round, and the progress that clients see.
func (c *checker) checkLoop(x *expectedStep) {
	l := x.loop
	if l.seen != l.round {
		if l.seen != l.round+1 || len(l.left) > 0 || l.stopped || l.isComplete() {
			c.w.fail("round", "loop %s begins round %d, although it is at %+v", x.id, l.seen, *l)
		}
		l.round++
		l.left, l.agreed = unbrokenRound(codeOf(x.id), x.group, c.w.plan.Seed, l.round)
		c.w.stats.rounds++
	}
	done := l.round - min(len(l.left), 1) // the present round is done only if no work is left
	unfinished, failures := len(x.unfinished()), len(x.failures())
	got := c.state.StepInfo(x.id, nil)
	countsAgree := int(got.Done) == done && got.Cells+got.Messages == unfinished && int(got.Failures) == failures
	if !countsAgree || l.isComplete() != (got.State == record.Succeeded) {
		c.w.fail("round", "farm reports %+v, want %+v with %d unfinished and %d failed tasks", *got, *l, unfinished, failures)
	}
	if kept := len(x.tasks) - unfinished - failures; kept > len(x.group) {
		c.w.fail("growth", "loop %s keeps %d succeeded tasks for %d namespaces", x.id, kept, len(x.group))
	}
}

// checkLoopOrder checks that a task which has succeeded is the next one of an unbroken run.
func (c *checker) checkLoopOrder(k *expectedTask) {
	left := k.step.loop.left
	i := slices.Index(left[k.namespace], k.work)
	if i < 0 || (i > 0 && k.namespace != "") { // tasks without a namespace have no order
		c.w.fail("unbroken", "task %s does %v in %q, but an unbroken run goes on with %v", k.id, k.work, k.namespace, left[k.namespace])
	}
	left[k.namespace] = slices.Delete(left[k.namespace], i, i+1)
	if len(left[k.namespace]) == 0 {
		delete(left, k.namespace)
	}
}

// checkRemains checks at the end of a history that no record is left of earlier rounds.
func (c *checker) checkRemains() {
	// Some tasks outlast the part that has sent them: timers, messages that an undo has kept, and
	// messages that a removal has cancelled. Their IDs begin with the ID of that part, so their
	// records must not count as its remains.
	kept := slices.DeleteFunc(slices.Collect(maps.Keys(c.tasks)), func(id string) bool {
		k := c.tasks[id]
		isReleased := k.work.op == opEffect || (k.step.hasStoreIntervals() && k.final == record.Cancelled)
		return !isReleased && (k.step != nil || !k.isFromOutside)
	})
	for _, key := range slices.Sorted(maps.Keys(c.records)) {
		path := strings.ReplaceAll(key, ":", "/") + "/" // in the key of an earlier attempt, a colon ends the ID
		isInKey := func(id string) bool { return strings.Contains(path, id+"/") }
		// For a failed message, farm keeps a record of its route from sender to receiver. A sender
		// without a namespace has the ID of its task as its name.
		isItsRoute := func(id string) bool {
			sender := id[:max(strings.LastIndex(id, "/"), 0)]
			return c.tasks[id].endedBadly() && key == "gl/m "+c.tasks[id].namespace+" /"+sender
		}
		isOfKeptMessage := slices.ContainsFunc(kept, isInKey) || slices.ContainsFunc(kept, isItsRoute)
		// spent: the tasks of loops that farm has removed.
		if slices.ContainsFunc(c.spent, isInKey) && !isOfKeptMessage {
			c.w.fail("growth", "the record %q outlasts its task", key)
		}
	}
	if err := c.reloaded().state.CheckRecords(func() error { return nil }); err != nil {
		c.w.fail("disk", "after all steps: %v", err)
	}
}

// checkLoopsSeen checks that the status reports each loop that needs a repair.
func (o *operator) checkLoopsSeen(problems []*api.Problem) {
	for _, x := range o.allSteps {
		namesIt := func(p *api.Problem) bool { return p.Kind == string(problem.Loop) && p.Subject == x.id }
		needsRepair := x.loop != nil && !x.isGivenUp() && len(x.failures()) > 0
		// A loop that catches up repeats the rounds before its failed one, and shows the failure
		// only afterwards.
		if needsRepair && !o.state.StepInfo(x.id, nil).CatchesUp && !slices.ContainsFunc(problems, namesIt) {
			o.w.fail("unseen", "loop %s has a failed task, but the status has %v", x.id, problems)
		}
	}
}
