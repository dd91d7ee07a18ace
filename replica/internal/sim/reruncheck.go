package sim

import (
	"slices"

	"farm/scheduler/record"
)

// This file checks the repeated command of a step that was undone. Without receipts, farm refuses
// it. With receipts, the step runs again if none of its effects has remained. If effects have
// remained only outside the group, a resumption accepts the present state, and the step goes on.
// A single task runs again likewise, and so does a part that has seen the result of a loop which
// gains rounds afterwards.

// removeReceipts follows a task that removes its namespace, and with it the receipts there. The
// adoption treats the tasks before an earlier removal as if they had lost their receipts too.
func (c *checker) removeReceipts(remover *expectedTask) {
	for _, task := range c.tasks { // the order does not matter
		hasRunThere := task.namespace == remover.namespace && task.finalState == record.Succeeded
		if hasRunThere && task != remover && task.kind != record.Drop {
			task.hasLostReceipt = true
		}
	}
}

// restoreReceipts follows a restore, which takes away the receipts of the tasks after that version.
func (c *checker) restoreReceipts(namespace string, version uint64) {
	for _, task := range c.tasks { // the order does not matter
		hasRunThere := task.namespace == namespace && task.finalState == record.Succeeded
		if hasRunThere && task.versionBefore >= version {
			task.hasLostReceipt = true
		}
	}
}

// isIDFree reports whether a single task may run again, because all its effects are gone, also those
// of its subtasks.
func (c *checker) isIDFree(task *expectedTask) bool {
	isSingle := task.step == nil && task.job == ""
	if !c.keepsReceipts || !isSingle || !task.hasLostReceipt || task.work.isTransfer() {
		return false
	}
	if !task.hasSubtasks() {
		return true
	}
	return !slices.ContainsFunc(subtasksOf(task.work.op, task.id, task.job), func(sub subtask) bool {
		known := c.tasks[sub.id]
		// The removal of a namespace cancels the tasks that it has sent to itself.
		hadNoEffect := known == nil || (known.finalState == record.Cancelled && known.namespace == task.namespace)
		return !hadNoEffect && !c.isIDFree(known)
	})
}

// hasChangeOf reports whether a namespace still has a change of a step. A removal takes the change
// away, even if other work creates the namespace again.
func (c *checker) hasChangeOf(step *expectedStep, name string) bool {
	for _, l := range slices.Backward(c.layersSince(step, name)) {
		if l.step == step {
			return true
		}
		if l.before == nil {
			return false
		}
	}
	return false
}

// remainsInGroup reports whether any member still has a change of a step.
func (c *checker) remainsInGroup(step *expectedStep) bool {
	return slices.ContainsFunc(step.group, func(name string) bool { return c.hasChangeOf(step, name) })
}

// hasLeftReceipts reports whether any member still has a receipt of a step. The adoption gives
// receipts only to the loops that the farm still has.
func (c *checker) hasLeftReceipts(step *expectedStep) bool {
	return c.keepsReceipts && !step.missedAdoption && c.remainsInGroup(step)
}

// hasLostReceipt reports whether a removal or an undo has taken the rounds of a loop out of a member.
func (c *checker) hasLostReceipt(step *expectedStep) bool {
	lacksChange := func(name string) bool { return !c.hasChangeOf(step, name) }
	hasPlainRounds := step.loop.round > 0 && !step.hasStoreIntervals()
	return c.keepsReceipts && hasPlainRounds && slices.ContainsFunc(step.group, lacksChange)
}

// mayRunAgain reports whether an undo has taken away all effects of a step, and its receipts.
func (c *checker) mayRunAgain(step *expectedStep) bool {
	return c.keepsReceipts && step.undone && !step.hasLeftGroup && !c.remainsInGroup(step)
}

// followRerun gives up the earlier run of an undone step whose command is repeated. Farm forgets
// that run before it judges the new one, so it can also do so for a command that it refuses.
func (c *checker) followRerun(step *expectedStep, result record.Result) {
	if step == nil || step.removed || !c.mayRunAgain(step) {
		return
	}
	if result.Code != record.OK && c.state.StepInfo(step.id, nil) != nil {
		return
	}
	step.removed = true
	// Farm removes the succeeded parts, whose IDs the new run needs, and keeps their messages.
	step.tasks = slices.DeleteFunc(step.tasks, func(task *expectedTask) bool {
		if task.finalState != record.Succeeded {
			return false
		}
		if c.records[finishedTaskPrefix+task.id] == nil {
			c.forgetTask(task)
		}
		return true
	})
}

// followResumedUndo checks a command that continues a step whose work an undo has taken back. A
// loop then goes on after its last complete round.
func (c *checker) followResumedUndo(step *expectedStep, cmd *record.OpenStep) {
	if !c.keepsReceipts || !cmd.Resume || c.remainsInGroup(step) {
		c.world.fail("undo", "the undone step %s is open again", step.id)
	}
	step.tookBack = false
	if loop := step.loop; loop != nil && len(loop.left) > 0 {
		loop.dropRound()
	}
}

// outdateLaterParts handles a command that adds rounds to an ended loop. The parts that have run in
// its members since then have seen an old result, so they may run again, unless their step has
// messages. farm also keeps a part that has built on a variable, which no simulated part does.
func (c *checker) outdateLaterParts(step *expectedStep, rounds int) {
	loop := step.loop
	gainsRounds := loop.round > 0 && loop.isComplete() && !loop.agreed && rounds > loop.round
	if !c.keepsReceipts || !gainsRounds {
		return
	}
	isMessage := func(task *expectedTask) bool { return task.work.op != opPart }
	for _, name := range step.group {
		for _, l := range c.layersSince(step, name) {
			isOfPlainStep := l.step != nil && l.step.loop == nil
			if isOfPlainStep && !slices.ContainsFunc(l.step.tasks, isMessage) {
				l.task.isOutdated = true
			}
		}
	}
}

// forgetOutdatedParts follows the repeated command of a step, for which farm removes the outdated
// parts. Their changes stay, but no longer belong to the step.
func (c *checker) forgetOutdatedParts(step *expectedStep) {
	if step == nil {
		return
	}
	step.tasks = slices.DeleteFunc(step.tasks, func(task *expectedTask) bool {
		if !task.isOutdated || c.records[finishedTaskPrefix+task.id] != nil {
			return false
		}
		for i, l := range c.layers[task.namespace] {
			if l.task == task {
				c.layers[task.namespace][i].step = nil
			}
		}
		c.forgetTask(task)
		return true
	})
}
