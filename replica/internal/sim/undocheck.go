package sim

import (
	"fmt"
	"slices"

	"farm/scheduler/record"
)

// This file checks that an undo takes back a whole step and nothing else.
//
// The checker keeps the changes of each namespace as a stack of layers. An undo is possible if the
// step's layers are on top. The exception is a repair: a change that a user makes to a member while
// its loop has failed. The undo of that loop takes its repairs back too.

// layer is one change of a namespace, or consecutive changes that one step has made to a member.
type layer struct {
	step   *expectedStep     // nil for any other work
	task   *expectedTask     // the first task that has made the change
	before map[string]string // the earlier items; nil if the namespace did not exist

	repairs  *expectedStep // in a repair: the failed loop
	openings int           // how often that loop had been opened at the time of the repair
}

// addLayer follows a task that has changed its namespace.
func (c *checker) addLayer(task *expectedTask, before map[string]string) {
	step, layers := task.step, c.layers[task.namespace]
	if step != nil && !slices.Contains(step.group, task.namespace) { // an undo restores only the members
		step = nil
	}
	if step != nil && len(layers) > 0 && layers[len(layers)-1].step == step {
		return
	}
	added := layer{step: step, task: task, before: before}
	if loop := failedLoopBelow(layers); loop != nil && task.isChangeByUser() {
		added.repairs, added.openings = loop, loop.openings
	}
	c.layers[task.namespace] = append(layers, added)
}

// failedLoopBelow returns the failed loop whose layer is on top of a stack, apart from repairs, or
// nil.
func failedLoopBelow(layers []layer) *expectedStep {
	for _, l := range slices.Backward(layers) {
		if l.repairs != nil {
			continue
		}
		if step := l.step; step != nil && step.loop != nil && len(step.failures()) > 0 {
			return step
		}
		return nil
	}
	return nil
}

// isChangeByUser reports whether a task can be a repair: it sets a variable, or runs a cell outside
// all loops.
func (t *expectedTask) isChangeByUser() bool {
	if t.step != nil {
		return t.step.loop == nil && t.work.op == opPart
	}
	return !t.isFromOutside && (t.kind == record.Run || t.kind == record.Patch)
}

// layersSince returns the layers of a namespace from the first one of a step on. A removed
// namespace has nothing to undo.
func (c *checker) layersSince(step *expectedStep, name string) []layer {
	i := slices.IndexFunc(c.layers[name], func(l layer) bool { return l.step == step })
	if i < 0 || !c.exists(name) {
		return nil
	}
	return c.layers[name][i:]
}

// canRestore reports whether only a step and its repairs have changed a namespace since the step
// began. A repair counts only after the loop has continued.
func (c *checker) canRestore(step *expectedStep, name string) bool {
	layers := c.layersSince(step, name)
	isOtherWork := func(l layer) bool { return l.step != step && l.repairs != step }
	// A namespace that the step has created has no earlier items to restore.
	if len(layers) == 0 || layers[0].before == nil || slices.ContainsFunc(layers, isOtherWork) {
		return false
	}
	last := layers[len(layers)-1]
	// A repair may be on top only if the loop has been opened again since, or has no failed task
	// any more.
	return last.step == step || last.openings < step.openings || len(step.failures()) == 0
}

// followUndo checks the answer to an undo, and lets the client restore the members.
func (c *checker) followUndo(step *expectedStep, result record.Result) {
	var changed []int // positions of the members that the step has changed
	isPossible := !step.undoneWithLoop
	for position, name := range step.group {
		if c.layersSince(step, name) != nil {
			changed = append(changed, position)
			isPossible = isPossible && !step.isRebuilt && c.canRestore(step, name)
		}
	}
	if result.Code != record.OK {
		if isPossible && !step.removed && !step.isRebuilt && !c.isBusy(step) {
			c.world.fail("undo", "step %s cannot be undone: %s", step.id, result.Detail)
		}
		return
	}
	if got := c.state.StepDetails(step.id, nil).Changed; !isPossible || !slices.Equal(got, changed) {
		c.world.fail("undo", "farm undoes step %s in the members %v, want %v and possible=%t", step.id, got, changed, isPossible)
	}
	step.undone, step.removed = true, false
	endsMessage := slices.ContainsFunc(step.failures(), func(task *expectedTask) bool { return task.work.op != opPart })
	endsWork := step.loop != nil || len(step.unfinished()) > 0 || endsMessage
	step.tookBack = step.tookBack || endsWork || len(changed) > 0
	step.keepMessagesFromOutside()
	for _, position := range changed {
		id := fmt.Sprint("undo", len(c.undoes))
		c.undoes[id] = step
		c.world.send(&record.Submit{ID: id, Namespace: step.group[position], Kind: record.Restore, Body: record.UndoBody(step.id)})
	}
}

// keepMessagesFromOutside handles, at an undo, the messages whose senders are not in the group. The
// undo does not restore these senders, so their messages become ordinary tasks. They must not
// vanish, and may fail only if they are addressed to the group.
func (s *expectedStep) keepMessagesFromOutside() {
	s.tasks = slices.DeleteFunc(s.tasks, func(task *expectedTask) bool {
		isKept := task.isFromOutside && task.finalState != record.Succeeded
		if isKept {
			task.step = nil
			task.hasUndoneReceiver = slices.Contains(s.group, task.namespace)
		}
		return isKept
	})
}

// isBusy reports whether a task of a step runs, or its group has waiting work or a running loop
// besides the step itself.
func (c *checker) isBusy(step *expectedStep) bool {
	runsOtherLoop := func(name string) bool {
		loop := c.state.Membership(name).Loop
		return loop != "" && loop != step.id
	}
	if slices.ContainsFunc(step.group, runsOtherLoop) {
		return true
	}
	for _, task := range c.tasks { // the order does not matter
		isOtherWork := task.step != step && task.isLive() && slices.Contains(step.group, task.namespace)
		if isOtherWork || (task.step == step && task.current != nil) {
			return true
		}
	}
	return false
}

// restoreEnded follows a task that undoes a step in one member.
func (c *checker) restoreEnded(task *expectedTask) {
	step, name := c.undoes[task.id], task.namespace
	// The task names its step only by the ID, which a newer step may have taken.
	if step.removed && c.steps[step.id].undone {
		step = c.steps[step.id]
	}
	switch isPossible := c.canRestore(step, name); {
	case task.finalState == record.Failed && isPossible && !step.removed:
		c.world.fail("undo", "step %s is not undone in %s: %s", step.id, name, task.result)
	case task.finalState != record.Succeeded:
		return
	case !isPossible:
		c.world.fail("undo", "the undo of step %s loses other work in %s", step.id, name)
	}
	ns, undone := c.namespace(name), c.layersSince(step, name)
	ns.items = undone[0].before
	ns.versions = append(ns.versions, ns.items)
	for _, l := range undone {
		l.task.hasLostReceipt = c.keepsReceipts
		if l.step != nil && l.step != step {
			l.step.undoneWithLoop = true
		}
	}
	c.layers[name] = c.layers[name][:len(c.layers[name])-len(undone)]
	c.followChange(task, name, ns.version()-1)
	c.world.stats.restored++
}
