package sim

import (
	"slices"
	"time"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file covers tasks that need the folder of their client. Worker w2 does not see that folder
// until all faults are over. Its attempts then cost the task nothing, and farm sends it no tasks
// for that folder for a while.

// ---- generated events ----

// sickBlind ends an attempt whose worker does not see its folder.
const sickBlind = "blind"

// addFolders lets some tasks need a folder, in every third plan.
func (p *planner) addFolders() {
	if p.separateRand(42).IntN(3) > 0 {
		return
	}
	for i := range p.plan.Events {
		e := &p.plan.Events[i]
		isPlainTask := e.Do == doSubmit && e.Op == opAppend && e.NS == "" && e.Job == ""
		if isPlainTask && e.Needs == "" && e.Asks == "" {
			e.Needs = kinds.FolderNeed([]string{"a", "b"}[hashOf(e.ID)%2])
		}
	}
}

// endIfFolderUnseen ends an attempt that has just started if the worker does not see its folder,
// and reports whether it has.
func (w *worker) endIfFolderUnseen(exec *execution) bool {
	if exec.Assign.Folder == "" || w.id != "w2" || w.world.faultsOver {
		return false
	}
	exec.sickness = sickBlind // sickReport turns this into the ending ELSEWHERE
	w.after(time.Millisecond, func() { w.finish(exec) })
	return true
}

// ---- checks ----

// A worker that has not seen a folder gets no tasks for it for a time between these two.
const (
	shortestUnseen = int64(300 * time.Second)
	longestUnseen  = int64(330 * time.Second)
)

// followElsewhere checks the accepted report of a worker that has not seen a folder. The task had
// the given number of failures before it. The report begins the worker's pause for that folder,
// unless an earlier pause surely still lasts.
func (c *checker) followElsewhere(task *expectedTask, report *record.Complete, failures uint32) {
	c.world.stats.Unseen++
	if actual := c.state.Task(task.id); actual.Failures != failures {
		c.world.fail("folder", "task %s has %d failures after %s has not seen its folder, and had %d before", task.id, actual.Failures, report.Worker, failures)
	}
	worker, need := c.expectedWorkers[report.Worker], kinds.FolderIn(task.needs)
	if worker.unseenFolders == nil {
		worker.unseenFolders = map[string]int64{}
	}
	if at, known := worker.unseenFolders[need]; !known || c.clock >= at+shortestUnseen {
		worker.unseenFolders[need] = c.clock
	}
}

// meetsNeed reports whether a worker may get a task with a need. A worker that has not seen a
// folder gets no such tasks for a pause of inexact length. Unless assumeLongestPause is set,
// meetsNeed assumes the shortest pause.
func (c *checker) meetsNeed(worker, need string, assumeLongestPause bool) bool {
	model := c.expectedWorkers[worker]
	if !kinds.IsFolderNeed(need) {
		return slices.Contains(model.capabilities, need)
	}
	pause := shortestUnseen
	if assumeLongestPause {
		pause = longestUnseen
	}
	at, unseen := model.unseenFolders[need]
	return !unseen || c.clock >= at+pause
}
