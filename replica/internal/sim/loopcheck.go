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

// expectedLoop is the model of a loop's rounds. It is a part of an expectedStep.
type expectedLoop struct {
	rounds  int // rounds that the client has asked for
	stopped bool
	mayCut  bool              // it was once stopped, and a stop can drop a round
	round   int               // the newest round that has begun; in the interval loop, the stored rounds
	seen    int               // round of the newest part; checkLoop raises round to seen
	left    map[string][]work // work that remains in the present round, by namespace
	losses  int               // store intervals that the loop has lost
	agreed  bool              // all members vote to stop in the present round

	unbroken map[int][][]string // by stored rounds and position: the results of Plan.unbrokenMember
}

func (l *expectedLoop) isComplete() bool {
	return len(l.left) == 0 && (l.agreed || l.round == l.rounds)
}

// dropRound takes the loop back to the end of its last complete round.
func (l *expectedLoop) dropRound() {
	l.round--
	l.seen = l.round
	l.left, l.agreed = nil, false
}

// hasUnfinishedLoop reports whether a namespace belongs to an unfinished loop. A new task there may
// have to wait for the end of a round. Younger tasks can then pass it: those of the round, and
// those of a step for which the loop pauses.
func (c *checker) hasUnfinishedLoop(namespace string) bool {
	return slices.ContainsFunc(c.allSteps, func(step *expectedStep) bool {
		if step.loop == nil || step.isGivenUp() {
			return false
		}
		isUnfinished := step.hasStoreIntervals() || !step.loop.isComplete()
		return isUnfinished && slices.Contains(step.group, namespace)
	})
}

// followCancelInLoop follows a task that was cancelled in a loop whose stop may drop a round. Farm
// may drop only a round in which no task has succeeded.
func (c *checker) followCancelInLoop(task *expectedTask, actual *record.Task) {
	if task.finalState != record.Cancelled || task.step == nil || task.step.loop == nil || !task.step.loop.mayCut {
		return
	}
	step, loop := task.step, task.step.loop
	if !actual.IsDropped() { // cancelled, but not together with a dropped round
		got := c.state.StepInfo(step.id, nil)
		task.givenUp = task.givenUp || (got != nil && got.Failures > 0)
		return
	}
	if step.hasStoreIntervals() { // the checker has no model of the interval loop's rounds
		return
	}
	task.givenUp, task.isDropped = true, true
	if len(loop.left) > 0 { // otherwise an earlier part has already dropped the round
		whole, _ := unbrokenRound(codeOf(step.id), step.group, c.world.plan.Seed, loop.round)
		if !maps.EqualFunc(whole, loop.left, slices.Equal) {
			c.world.fail("round", "loop %s drops round %d, which is half done", step.id, loop.round)
		}
		loop.dropRound()
	}
}

// findParts adds the new parts of a loop.
func (c *checker) findParts(step *expectedStep) {
	if c.state.StepInfo(step.id, nil).Cells == 0 { // Cells counts the live parts
		return
	}
	for position, id := range c.state.StepDetails(step.id, nil).CellIDs {
		if c.tasks[id] != nil || c.state.Task(id) == nil {
			continue
		}
		round, _, _ := c.state.RoundOf(c.state.Task(id))
		step.loop.seen = int(round)
		c.addToStep(step, id, step.group[position], codeOf(step.id).inPart(c.world.plan.Seed, step.loop.seen, position))
	}
}

// checkLoop checks the beginning of a round, and the progress that clients see.
func (c *checker) checkLoop(step *expectedStep) {
	loop := step.loop
	if loop.seen != loop.round {
		if loop.seen != loop.round+1 || len(loop.left) > 0 || loop.stopped || loop.isComplete() {
			c.world.fail("round", "loop %s begins round %d, although it is at %+v", step.id, loop.seen, *loop)
		}
		loop.round++
		loop.left, loop.agreed = unbrokenRound(codeOf(step.id), step.group, c.world.plan.Seed, loop.round)
		c.world.stats.rounds++
	}
	done := loop.round
	if len(loop.left) > 0 {
		done--
	}
	unfinished, failures := len(step.unfinished()), len(step.failures())
	got := c.state.StepInfo(step.id, nil)
	countsAgree := int(got.Done) == done && got.Cells+got.Messages == unfinished && int(got.Failures) == failures
	if !countsAgree || loop.isComplete() != (got.State == record.Succeeded) {
		c.world.fail("round", "farm reports %+v, want %+v with %d unfinished and %d failed tasks", *got, *loop, unfinished, failures)
	}
	if kept := len(step.tasks) - unfinished - failures; kept > len(step.group) {
		c.world.fail("growth", "loop %s keeps %d succeeded tasks for %d namespaces", step.id, kept, len(step.group))
	}
}

// checkLoopOrder checks that a task which has succeeded is the next one of an unbroken run.
func (c *checker) checkLoopOrder(task *expectedTask) {
	remaining := task.step.loop.left
	i := slices.Index(remaining[task.namespace], task.work)
	if i < 0 || (i > 0 && task.namespace != "") { // tasks without a namespace have no order
		c.world.fail("unbroken", "task %s does %v in %q, but an unbroken run goes on with %v", task.id, task.work, task.namespace, remaining[task.namespace])
	}
	remaining[task.namespace] = slices.Delete(remaining[task.namespace], i, i+1)
	if len(remaining[task.namespace]) == 0 {
		delete(remaining, task.namespace)
	}
}

// checkNoStaleRecords checks at the end of a history that no record is left of earlier rounds.
func (c *checker) checkNoStaleRecords() {
	// Some tasks outlast the part that has sent them: the tasks of effects.go, such as timers,
	// messages that an undo has kept, and messages that a removal has cancelled. Their IDs begin
	// with the ID of that part, so their records must not count as its remains.
	var kept []string
	for id, task := range c.tasks { // the order does not matter
		isEffect := task.work.op == opEffect
		isKeptByUndo := task.step == nil && task.isFromOutside
		isCancelledByRemoval := task.step.hasStoreIntervals() && task.finalState == record.Cancelled
		if isEffect || isKeptByUndo || isCancelledByRemoval {
			kept = append(kept, id)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.records)) {
		path := strings.ReplaceAll(key, ":", "/") + "/" // in the key of an earlier attempt, a colon ends the ID
		isInKey := func(id string) bool { return strings.Contains(path, id+"/") }
		// For a failed message, farm keeps a record of its route from sender to receiver. A sender
		// without a namespace has the ID of its task as its name.
		isItsRoute := func(id string) bool {
			return c.tasks[id].endedBadly() && key == "gl/m "+c.tasks[id].namespace+" /"+senderOf(id)
		}
		isOfKeptMessage := slices.ContainsFunc(kept, isInKey) || slices.ContainsFunc(kept, isItsRoute)
		if slices.ContainsFunc(c.removedLoopTasks, isInKey) && !isOfKeptMessage {
			c.world.fail("growth", "the record %q outlasts its task", key)
		}
	}
	if err := c.reloaded().state.CheckRecords(func() error { return nil }); err != nil {
		c.world.fail("disk", "after all steps: %v", err)
	}
}

// checkLoopsSeen checks that the status reports each loop that needs a repair.
func (o *operator) checkLoopsSeen(problems []*api.Problem) {
	for _, step := range o.allSteps {
		namesIt := func(p *api.Problem) bool { return p.Kind == string(problem.Loop) && p.Subject == step.id }
		needsRepair := step.loop != nil && !step.isGivenUp() && len(step.failures()) > 0
		// A loop that catches up repeats the rounds before its failed one, and shows the failure
		// only afterwards.
		if needsRepair && !o.state.StepInfo(step.id, nil).CatchesUp && !slices.ContainsFunc(problems, namesIt) {
			o.world.fail("unseen", "loop %s has a failed task, but the status has %v", step.id, problems)
		}
	}
}
