package loops

import (
	"fmt"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// These functions describe steps, and the reasons why their tasks wait, to clients. They change
// nothing.

// SeesStep reports whether a token applies to all parts of a step. A nil token sees all steps.
func SeesStep(t *record.Token, x *Step) bool {
	if t == nil || t.Unrestricted() {
		return true
	}
	seesTask := x.Task == nil || t.Sees(record.ScopeOf(x.By, record.Run, x.Group[0], x.Task.Options))
	return seesTask && t.CoversGroup(x.Group).Code == record.OK
}

// Describe returns a step for its clients, without the fields State and Blocked, which depend on
// its live tasks.
func (x *Step) Describe() *record.StepInfo {
	return &record.StepInfo{ID: x.ID, Group: x.Group, Task: x.Task, Began: x.Began, Active: x.Active,
		Cells: x.Parts, Messages: x.Live - x.Parts, Undone: x.IsUndoneForGood(), Removed: x.Removed, Kept: x.Kept,
		Rounds: x.Rounds, Done: x.Done, Stopping: x.Stopping, Agreed: x.Agreed, Failures: x.Failed, Refusal: x.Refusal,
		Steerable: x.IsSteerable(), Cutting: x.cut.isOrdered(), RoundTime: x.StoreInterval.Pace.Round, StoreIntervalInfo: x.describeStoreIntervals()}
}

func (x *Step) describeStoreIntervals() record.StoreIntervalInfo {
	h := &x.StoreInterval
	v := record.StoreIntervalInfo{StoreEvery: h.every, StoredAt: h.storedAt, RunningRound: x.Round, Storing: h.Phase == Storing || h.Phase == Committing,
		Losses: h.Count, LossesInRow: h.inRow, LastLoss: h.LastLoss}
	if x.Failed > 0 {
		v.FailedRound, v.CatchesUp = h.failedRound, x.defersFailure()
	}
	v.IsDefault = h.cadence.isDefault
	// every is the length of a store interval, or 0 if the loop has none. streak counts the
	// successive rounds that have each needed a store.
	if h.every != 0 && h.streak >= ExplainedStreak {
		v.StoresBecause = storeCauses[h.cause]
	}
	// The first reports of a round have the sizes of only some members, so the text waits for its
	// end.
	if h.every != 0 && h.shortage.lasts() && h.cause == ByShortage {
		v.StoresBecause = h.shortage.text
	}
	return v
}

// ExplainedStreak is the number of successive stored rounds from which the user learns their cause.
const ExplainedStreak = 3

var storeCauses = map[StoreCause]string{
	ByOtherWork:    "other tasks use its namespaces",
	byMessage:      "its messages leave the group, or need other code or resources than its cells",
	ByFiles:        "its rounds create files",
	ByDeployment:   "one of its namespaces has a deployment",
	ByEndingWorker: "a worker is near the end of its lifetime",
	ByFullMemory:   "the memory of a node is full",

	ByDrainingWorker: "its workers are drained or stop",
	bySpareWorker:    "further workers can take its namespaces",
	byLimit:          "its queue has limits",
	bySlowRound:      "a round takes about as long as a worker's --drain-timeout, or longer",
	byTurn:           "other work has its turn on its workers",

	byEffect:        "its code sets timers, sends requests or chooses IDs, or can wait, save checkpoints or import namespaces",
	byRepeatedRound: "a task has failed, or has done what only a stored round can do",
	byEarlyWorker:   "a worker runs an earlier release",
	byOpenWorker:    "a worker has no sandbox, so its methods could act outside the farm",
}

// MayAdvance reports whether a step has a task that can run, or an event or timeout is on its way.
func (x *Step) MayAdvance() bool {
	return x.Released > 0 || x.Wake != 0 || x.pending || x.StoreInterval.IsIn(OnFastPath)
}

// DescribeSuperstepBlock returns a text if all tasks of a superstep are in farm.Wait while the loop
// buffers messages, and otherwise "". Only a task outside the loop could end that wait.
func (l *Store) DescribeSuperstepBlock(x *Step, blockedIn *active.BlockedTasks) string {
	if !x.IsLoop() || len(x.buffered) == 0 {
		return ""
	}
	var blocked []*record.Task
	for _, name := range x.Group {
		for _, t := range blockedIn.In(name) {
			if l.StepOf(t) == x && t.Namespace == name && !t.IsDelayed() {
				blocked = append(blocked, t)
			}
		}
	}
	if len(blocked) == 0 || len(blocked) < x.Released {
		return ""
	}
	return fmt.Sprintf("task %s waits in farm.Wait, and the later messages of the round wait for it; "+
		"if it needs them, cancel the waiting tasks, and move their work into the receiver", blocked[0].ID)
}

// AwaitsWorkOutside reports whether a task depends on a live task outside its step, whose end can
// let it start.
func (l *Store) AwaitsWorkOutside(t *record.Task, tasks active.Tasks) bool {
	return slices.ContainsFunc(t.Options.After, func(id string) bool {
		other := tasks.Live(id)
		return other != nil && l.StepOf(other) != l.StepOf(t)
	})
}

// DescribeBuffered returns the words that follow "waits for" in the description of a buffered
// message.
func (l *Store) DescribeBuffered(t *record.Task) string {
	switch x := l.StepOf(t); {
	case x.NeedsRepair():
		return "the repair of loop " + x.ID
	case x.IsLoop():
		return "the earlier tasks of its round in loop " + x.ID
	default:
		return "the cell of step " + x.ID + " in its namespace"
	}
}

// DescribeDeferredTask returns the words that follow "waits for" in the description of a deferred
// task.
func (f *DeferredTasks) DescribeDeferredTask(t *record.Task) string {
	if x := f.steps.storeIntervalBefore(t); x != nil {
		return "loop " + x.ID + ", which stores its variables after the present round"
	}
	if x := f.steps.roundBefore(t); x != nil {
		return "the end of the present round of loop " + x.ID
	}
	for _, l := range []routeList{f.ofSteps, f.ofLoops} {
		if l.hasEarlier(t) {
			return "the earlier message " + l[t.Route()][0].ID + " of its sender"
		}
	}
	return "earlier messages that a step withholds from its namespace"
}
