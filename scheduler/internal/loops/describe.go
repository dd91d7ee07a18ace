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
func SeesStep(token *record.Token, step *Step) bool {
	if token == nil || token.Unrestricted() {
		return true
	}
	seesTask := step.Task == nil || token.Sees(record.ScopeOf(step.By, record.Run, step.Group[0], step.Task.Options))
	return seesTask && token.CoversGroup(step.Group).Code == record.OK
}

// Describe returns a step for its clients, without the fields State and Blocked, which depend on
// its live tasks.
func (s *Step) Describe() *record.StepInfo {
	return &record.StepInfo{
		ID: s.ID, Group: s.Group, Task: s.Task, Began: s.Began, Active: s.Active,
		Cells: s.Parts, Messages: s.Live - s.Parts,
		Undone: s.IsUndoneForGood(), Removed: s.Removed, Kept: s.Kept,
		Rounds: s.Rounds, Done: s.Done, RoundTime: s.StoreInterval.Pace.Round,
		Stopping: s.Stopping, Agreed: s.Agreed, Cutting: s.cut.isOrdered(),
		Failures: s.Failed, Refusal: s.Refusal, Steerable: s.IsSteerable(),
		StoreIntervalInfo: s.describeStoreIntervals(),
	}
}

func (s *Step) describeStoreIntervals() record.StoreIntervalInfo {
	interval := &s.StoreInterval
	info := record.StoreIntervalInfo{
		StoreEvery:   interval.length,
		IsDefault:    interval.cadence.isDefault,
		StoredAt:     interval.storedAt,
		RunningRound: s.Round,
		Storing:      interval.Phase == Storing || interval.Phase == Committing,
		Losses:       interval.Count,
		LossesInRow:  interval.lossesInRow,
		LastLoss:     interval.LastLoss,
	}
	if s.Failed > 0 {
		info.FailedRound = interval.failedRound
		info.CatchesUp = s.defersFailure()
	}
	if !interval.isEnabled() {
		return info
	}
	if interval.causeStreak >= ExplainedStreak {
		info.StoresBecause = storeCauses[interval.lastCause]
	}
	// A shortage of memory is shown when a round has ended with that cause. The earlier reports of
	// the round know the sizes of only some members.
	if interval.shortage.isActive() && interval.lastCause == ByShortage {
		info.StoresBecause = interval.shortage.reason
	}
	return info
}

// ExplainedStreak is the number of successive stored rounds from which the user learns their cause.
const ExplainedStreak = 3

// storeCauses has the texts that tell the user why a loop stores each round. A cause that is
// missing here needs no explanation, or brings its own text.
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
func (s *Step) MayAdvance() bool {
	return s.Released > 0 || s.Wake != 0 || s.pending || s.StoreInterval.IsIn(OnFastPath)
}

// DescribeSuperstepBlock returns a text if all tasks of a superstep are in farm.Wait while the loop
// buffers messages, and otherwise "". Only a task outside the loop could end that wait.
func (s *Store) DescribeSuperstepBlock(step *Step, blockedIn *active.BlockedTasks) string {
	if !step.IsLoop() || len(step.bufferedByGate) == 0 {
		return ""
	}
	var blocked []*record.Task
	for _, name := range step.Group {
		for _, task := range blockedIn.In(name) {
			if s.StepOf(task) == step && task.Namespace == name && !task.IsDelayed() {
				blocked = append(blocked, task)
			}
		}
	}
	// Released counts all tasks of the loop that could run.
	if len(blocked) == 0 || len(blocked) < step.Released {
		return ""
	}
	return fmt.Sprintf("task %s waits in farm.Wait, and the later messages of the round wait for it; "+
		"if it needs them, cancel the waiting tasks, and move their work into the receiver", blocked[0].ID)
}

// DescribeDeadlock describes a round none of whose live tasks can run. It returns "" if one of them
// depends on work outside the loop, whose end can let it start.
//
// A dependency on a later superstep never ends. It arises with a reply, which gets its superstep
// only when its request ends.
func (s *Step) DescribeDeadlock(live []*record.Task, tasks active.Tasks) string {
	isOutside := func(task *record.Task) bool { return !s.hasTask(task) }
	seen := map[*record.Task]bool{}
	for _, task := range live {
		if s.findAwaited(task, isOutside, tasks, seen) != nil {
			return ""
		}
	}
	isLater := func(task *record.Task) bool { return task.Link().Superstep > s.Superstep }
	clear(seen)
	for _, task := range live {
		if isLater(task) {
			continue
		}
		if later := s.findAwaited(task, isLater, tasks, seen); later != nil {
			return fmt.Sprintf("task %s depends on task %s, which runs in a later superstep and so waits for it; "+
				"cancel the former, and let the latter submit its work", task.ID, later.ID)
		}
	}
	return fmt.Sprintf("no task of round %d can start, because they wait for each other, such as task %s; cancel them, or remove the loop",
		s.Round, live[0].ID)
}

// findAwaited returns a selected live task for which a task of the loop waits, or nil. A task outside
// the loop that only waits for other live tasks, such as a timer with a dependency, stands for those
// tasks. The search skips the tasks in seen, and adds the tasks that it visits.
func (s *Step) findAwaited(task *record.Task, selects func(*record.Task) bool, tasks active.Tasks, seen map[*record.Task]bool) *record.Task {
	hasEnded := func(id string) bool { return tasks.Live(id) == nil }
	for ids := task.Awaits(); len(ids) > 0; {
		other := tasks.Live(active.TakeFirst(&ids))
		if other == nil || seen[other] {
			continue
		}
		seen[other] = true
		further := other.Awaits()
		onlyWaits := len(further) > 0 && !slices.ContainsFunc(further, hasEnded)
		switch {
		case onlyWaits && !s.hasTask(other):
			ids = append(ids, further...)
		case selects(other):
			return other
		}
	}
	return nil
}

// DescribeBuffered returns the words that follow "waits for" in the description of a buffered
// message.
func (s *Store) DescribeBuffered(task *record.Task) string {
	switch step := s.StepOf(task); {
	case step.NeedsRepair():
		return "the repair of loop " + step.ID
	case step.IsLoop():
		return "the earlier tasks of its round in loop " + step.ID
	default:
		return "the cell of step " + step.ID + " in its namespace"
	}
}

// DescribeDeferredTask returns the words that follow "waits for" in the description of a deferred
// task.
func (d *DeferredTasks) DescribeDeferredTask(task *record.Task) string {
	if step := d.steps.intervalBlocking(task); step != nil {
		return "loop " + step.ID + ", which stores its variables after the present round"
	}
	if step := d.steps.roundBlocking(task); step != nil {
		return "the end of the present round of loop " + step.ID
	}
	for _, routes := range []routeList{d.stepRoutes, d.loopRoutes} {
		if routes.hasEarlier(task) {
			return "the earlier message " + routes[task.Route()][0].ID + " of its sender"
		}
	}
	return "earlier messages that a step withholds from its namespace"
}
