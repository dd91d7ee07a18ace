package sim

import (
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file has the leader that lets loops store before a command or the stop of a node, like
// package replica.

// Times as in package store.
const (
	storeTimeout      = time.Duration(record.DefaultDrainTimeout)
	storeRequestEvery = time.Duration(record.StoreHold) / 6
	storePoll         = 10 * time.Millisecond
)

// afterStores calls a function when the loops that a command concerns have stored, or after a
// deadline. nil stands for the stop of a node.
func (n *node) afterStores(cmd record.Command, deadline time.Duration, then func()) {
	need := n.storesBefore(cmd)
	if len(need.Loops) == 0 || n.w.now >= deadline {
		then()
		return
	}
	n.propose(&record.StoreLoops{Loops: need.Loops}, func(_ record.Result, err error) {
		if err != nil {
			then()
			return
		}
		n.awaitStores(cmd, n.w.now+storeRequestEvery, func() { n.afterStores(cmd, deadline, then) }, then)
	})
}

// awaitStores calls then after the stores, or repeat if they take longer than until.
func (n *node) awaitStores(cmd record.Command, until time.Duration, repeat, then func()) {
	switch {
	case n.storesBefore(cmd).Awaited == "":
		then()
	case n.w.now >= until:
		repeat()
	default:
		n.after(storePoll, func() { n.awaitStores(cmd, until, repeat, then) })
	}
}

func (n *node) storesBefore(cmd record.Command) (need record.NeededStores) {
	cmd, _ = withoutToken(cmd)
	n.machine.View(func(s *scheduler.State) { need = s.StoresBefore(cmd) })
	return need
}

// runsNoCode reports whether a task only reports what a member of a loop has done. Such a task
// passes its queue.
func (c *checker) runsNoCode(id string) bool {
	d := c.workingCopyOf(id)
	return c.state.Level >= since.RequestedStores && (d.Stores || d.ReportsFastPath != 0)
}

// workingCopyOf returns the working copy of a task. It is zero if the command that has assigned the
// task has also removed it.
func (c *checker) workingCopyOf(id string) (d record.WorkingCopy) {
	if t := c.state.Task(id); t != nil {
		d = c.state.WorkingCopyOf(t)
	}
	return d
}
