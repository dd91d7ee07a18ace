package sim

import (
	"math/rand/v2"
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

// addFolders lets some tasks need a folder, in every third plan. It has its own random generator,
// so that the rest of the plan stays the same.
func (d *planner) addFolders() {
	if rand.New(rand.NewPCG(d.plan.Seed, 42)).IntN(3) > 0 {
		return
	}
	for i := range d.plan.Events {
		e := &d.plan.Events[i]
		if e.Do == doSubmit && e.Op == opAppend && e.NS == "" && e.Job == "" && e.Needs == "" && e.Asks == "" {
			e.Needs = kinds.FolderNeed([]string{"a", "b"}[hashOf(e.ID)%2])
		}
	}
}

// blindAttempt ends an attempt that has just started if the worker does not see its folder, and
// reports whether it has.
func (k *worker) blindAttempt(x *execution) bool {
	if x.Assign.Folder == "" || k.id != "w2" || k.w.healthy {
		return false
	}
	x.sickness = sickBlind // worker.report turns this into the ending ELSEWHERE
	k.after(time.Millisecond, func() { k.finish(x) })
	return true
}

// ---- checks ----

// A worker that has not seen a folder gets no tasks for it for a time between these two.
const (
	shortestUnseen = int64(300 * time.Second)
	longestUnseen  = int64(330 * time.Second)
)

// followElsewhere checks the accepted report of a worker that has not seen a folder. The task had
// the given number of failures before it.
func (c *checker) followElsewhere(k *expectedTask, x *record.Complete, failures uint32) {
	c.w.stats.Unseen++
	if t := c.state.Task(k.id); t.Failures != failures {
		c.w.fail("folder", "task %s has %d failures after %s has not seen its folder, and had %d before", k.id, t.Failures, x.Worker, failures)
	}
	w, need := c.expectedWorkers[x.Worker], kinds.FolderIn(k.needs)
	if w.unseen == nil {
		w.unseen = map[string]int64{}
	}
	if at, known := w.unseen[need]; !known || c.clock >= at+shortestUnseen {
		w.unseen[need] = c.clock
	}
}

// meets reports whether a worker may get a task with a need. A worker that has not seen a folder
// gets no such tasks for a pause of inexact length. If surely is true, meets assumes the longest
// pause, and otherwise the shortest.
func (c *checker) meets(worker, need string, surely bool) bool {
	w := c.expectedWorkers[worker]
	if !kinds.IsFolderNeed(need) {
		return slices.Contains(w.has, need)
	}
	pause := shortestUnseen
	if surely {
		pause = longestUnseen
	}
	at, unseen := w.unseen[need]
	return !unseen || c.clock >= at+pause
}
