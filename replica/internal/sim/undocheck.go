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
	before map[string]string // the earlier items; nil if the namespace did not exist

	repairs  *expectedStep // in a repair: the failed loop
	openings int           // how often that loop had been opened at the time of the repair
}

// addLayer follows a task that has changed its namespace.
func (c *checker) addLayer(k *expectedTask, before map[string]string) {
	x, list := k.step, c.layers[k.namespace]
	if x != nil && !slices.Contains(x.group, k.namespace) { // an undo restores only the members
		x = nil
	}
	if x != nil && len(list) > 0 && list[len(list)-1].step == x {
		return
	}
	added := layer{step: x, before: before}
	if loop := failedLoopBelow(list); loop != nil && k.isChangeByUser() {
		added.repairs, added.openings = loop, loop.openings
	}
	c.layers[k.namespace] = append(list, added)
}

// failedLoopBelow returns the failed loop whose layer is on top of a stack, apart from repairs, or
// nil.
func failedLoopBelow(list []layer) *expectedStep {
	for _, l := range slices.Backward(list) {
		switch x := l.step; {
		case l.repairs != nil: // look below a repair
		case x != nil && x.loop != nil && len(x.failures()) > 0:
			return x
		default:
			return nil
		}
	}
	return nil
}

// isChangeByUser reports whether a task can be a repair: it sets a variable, or runs a cell outside
// all loops.
func (k *expectedTask) isChangeByUser() bool {
	if k.step != nil {
		return k.step.loop == nil && k.work.op == opPart
	}
	return !k.isFromOutside && (k.kind == record.Run || k.kind == record.Patch)
}

// layersSince returns the layers of a namespace from the first one of a step on. A removed
// namespace has nothing to undo.
func (c *checker) layersSince(x *expectedStep, name string) []layer {
	i := slices.IndexFunc(c.layers[name], func(l layer) bool { return l.step == x })
	if i < 0 || c.version(name) == 0 {
		return nil
	}
	return c.layers[name][i:]
}

// canRestore reports whether only a step and its repairs have changed a namespace since the step
// began. A repair counts only after the loop has continued.
func (c *checker) canRestore(x *expectedStep, name string) bool {
	list := c.layersSince(x, name)
	isOtherWork := func(l layer) bool { return l.step != x && l.repairs != x }
	if len(list) == 0 || list[0].before == nil || slices.ContainsFunc(list, isOtherWork) {
		return false
	}
	last := list[len(list)-1]
	// A repair may be on top only if the loop has been opened again since, or has no failed task
	// any more.
	return last.step == x || last.openings < x.openings || len(x.failures()) == 0
}

// followUndo checks the answer to an undo, and lets the client restore the members.
func (c *checker) followUndo(x *expectedStep, r record.Result) {
	var changed []int
	isPossible := !x.undoneWithLoop
	for position, name := range x.group {
		if c.layersSince(x, name) != nil {
			changed = append(changed, position)
			isPossible = isPossible && c.canRestore(x, name)
		}
	}
	if r.Code != record.OK {
		if isPossible && !x.removed && !c.isBusy(x) {
			c.w.fail("undo", "step %s cannot be undone: %s", x.id, r.Detail)
		}
		return
	}
	if got := c.state.StepDetails(x.id, nil).Changed; !isPossible || !slices.Equal(got, changed) {
		c.w.fail("undo", "farm undoes step %s in the members %v, want %v and possible=%t", x.id, got, changed, isPossible)
	}
	x.undone, x.removed = true, false
	endsMessage := slices.ContainsFunc(x.failures(), func(k *expectedTask) bool { return k.work.op != opPart })
	endsWork := x.loop != nil || len(x.unfinished()) > 0 || endsMessage
	x.tookBack = x.tookBack || endsWork || len(changed) > 0
	x.keepMessagesFromOutside()
	for _, position := range changed {
		id := fmt.Sprint("undo", len(c.undoes))
		c.undoes[id] = x
		c.w.send(&record.Submit{ID: id, Namespace: x.group[position], Kind: record.Restore, Body: record.UndoBody(x.id)})
	}
}

// keepMessagesFromOutside handles, at an undo, the messages whose senders are not in the group. The
// undo does not restore these senders, so their messages become ordinary tasks. They must not
// vanish, and may fail only if they are addressed to the group.
func (x *expectedStep) keepMessagesFromOutside() {
	x.tasks = slices.DeleteFunc(x.tasks, func(k *expectedTask) bool {
		isKept := k.isFromOutside && k.final != record.Succeeded
		if isKept {
			k.step = nil
			k.lostReceiver = slices.Contains(x.group, k.namespace)
		}
		return isKept
	})
}

// isBusy reports whether a task of a step runs, or other work waits or a loop runs in its group.
func (c *checker) isBusy(x *expectedStep) bool {
	runsLoop := func(name string) bool { return c.state.Membership(name).Loop != "" }
	if x.loop == nil && slices.ContainsFunc(x.group, runsLoop) {
		return true
	}
	for _, k := range c.tasks { // the order does not matter
		isOtherWork := k.step != x && k.final == 0 && slices.Contains(x.group, k.namespace)
		if isOtherWork || (k.step == x && k.current != nil) {
			return true
		}
	}
	return false
}

// restoreEnded follows a task that undoes a step in one member.
func (c *checker) restoreEnded(k *expectedTask) {
	x, name := c.undoes[k.id], k.namespace
	// The task names its step only by the ID, which a newer step may have taken.
	if x.removed && c.steps[x.id].undone {
		x = c.steps[x.id]
	}
	switch isPossible := c.canRestore(x, name); {
	case k.final == record.Failed && isPossible && !x.removed:
		c.w.fail("undo", "step %s is not undone in %s: %s", x.id, name, k.result)
	case k.final != record.Succeeded:
		return
	case !isPossible:
		c.w.fail("undo", "the undo of step %s loses other work in %s", x.id, name)
	}
	d, undone := c.namespace(name), c.layersSince(x, name)
	d.items = undone[0].before
	d.versions = append(d.versions, d.items)
	for _, l := range undone {
		if l.step != nil && l.step != x {
			l.step.undoneWithLoop = true
		}
	}
	c.layers[name] = c.layers[name][:len(c.layers[name])-len(undone)]
	c.followChange(k, name, d.version()-1)
	c.w.stats.restored++
}
