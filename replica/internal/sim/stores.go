package sim

import (
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// Some commands, and the stop of a node, would cost a loop the rounds since its last store. So a
// leader first asks these loops to store, and waits for that. This file does the same for the
// simulated leader.

// Times as in package store.
const (
	storeTimeout      = time.Duration(record.DefaultDrainTimeout)
	storeRequestEvery = time.Duration(record.StoreHold) / 6
	storePoll         = 10 * time.Millisecond
)

// afterStores asks the loops that cmd concerns to store. It calls the function "then" when they
// have stored, or at the deadline. A nil cmd stands for the stop of a node.
func (n *node) afterStores(cmd record.Command, deadline time.Duration, then func()) {
	needed := n.storesBefore(cmd)
	if len(needed.Loops) == 0 || n.world.now >= deadline {
		then()
		return
	}
	n.propose(&record.StoreLoops{Loops: needed.Loops}, func(_ record.Result, err error) {
		if err != nil {
			then()
			return
		}
		n.awaitStores(cmd, n.world.now+storeRequestEvery, func() { n.afterStores(cmd, deadline, then) }, then)
	})
}

// awaitStores polls until the loops have stored, and then calls the function "then". If the time
// "until" comes first, it calls repeat instead.
func (n *node) awaitStores(cmd record.Command, until time.Duration, repeat, then func()) {
	switch {
	case n.storesBefore(cmd).Awaited == "": // no loop has yet to store
		then()
	case n.world.now >= until:
		repeat()
	default:
		n.after(storePoll, func() { n.awaitStores(cmd, until, repeat, then) })
	}
}

func (n *node) storesBefore(cmd record.Command) (needed record.NeededStores) {
	cmd, _ = withoutToken(cmd)
	n.machine.View(func(s *scheduler.State) { needed = s.StoresBefore(cmd) })
	return needed
}

// runsNoCode reports whether a task only stores a member of a loop, or reports its rounds on the
// fast path. The pause and the limits of its queue do not apply to such a task.
func (c *checker) runsNoCode(id string) bool {
	workingCopy := c.workingCopyOf(id)
	return workingCopy.Stores || workingCopy.ReportsFastPath != 0
}

// workingCopyOf returns the working copy of a task. It is zero if the command that has assigned the
// task has also removed it.
func (c *checker) workingCopyOf(id string) (workingCopy record.WorkingCopy) {
	if actual := c.state.Task(id); actual != nil {
		workingCopy = c.state.WorkingCopyOf(actual)
	}
	return workingCopy
}
