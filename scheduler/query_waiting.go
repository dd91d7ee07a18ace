package scheduler

import (
	"cmp"

	"farm/internal/work/source"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// Two queries explain why a task waits. WaitsFor returns a text that names details, for one task.
// WaitReasons.Of returns a code, a remedy and a general text, by which many tasks can be grouped.
// Both go through the waits of a task in about the order of [record.TaskState].

// WaitsFor describes for people why a queued task waits, or that the worker of a running one is
// silent. It returns "" for other tasks. There can be more reasons than the one that it returns.
func (s *State) WaitsFor(task *record.Task) string {
	// ns is the namespace in whose queue the task may stand behind others.
	ns := cmp.Or(task.BehindIn(), s.namespaces.Get(task.Home()))
	awaitsTurn := ns != nil && len(ns.Tasks) > 0 && ns.Tasks[0].ID != task.ID
	switch {
	case task.State == record.Running:
		return describeAwaitedAttempt(s.workers.Get(task.Worker), task, s.steps.StoreIntervalOf(task))
	case task.State != record.Queued:
		return ""
	case s.pause.on:
		return awaitedUnpause + ": " + waiting.Unpause
	case task.Blocked():
		return s.describeBlocked(task)
	case task.Granted(): // a Commit whose client has yet to send its changes
		return "the commit of its client, for which it holds its namespaces"
	case task.IsBuffered(): // its step holds the message back
		return s.steps.DescribeBuffered(task)
	case task.IsDeferredTask(): // it must not pass a step's message, a round or a store
		return s.deferredTasks.DescribeDeferredTask(task)
	case task.Awaiting && task.Source() == source.Reply:
		return "the answer to its request, task " + task.Binding().Request
	case task.Awaiting && s.pipelines.StageOf(task) != nil:
		return s.pipelines.DescribeWait(task)
	case task.Awaiting:
		return describeAwaited(task.Awaits())
	case task.InBackoff(s.delayClock()):
		return task.DescribeBackoff()
	case task.NotBefore > s.delayClock():
		return "its start time"
	case s.fullReason != "" && task.Kind == record.Run:
		return "free disk space: " + s.fullReason
	case awaitsTurn && ns.Tasks[0].IsTransaction():
		return "its turn in namespace " + ns.Name + ", where transaction " + ns.Tasks[0].ID + " is first" + ns.DescribePause(task, s.placement)
	case awaitsTurn:
		return "its turn in namespace " + ns.Name + ns.DescribePause(task, s.placement)
	case !task.Placing.Joined() && s.pending.Remains(): // Joined is false for a task that needs no worker
		return "its turn, after a change of many other tasks"
	case !task.Placing.Joined():
		return ""
	}
	// The task waits for a limit or a worker. The reader is unknown, so the text names no other
	// work.
	unnamed := blockers{WaitReasons: s.WaitReasons(), anonymous: true}
	reason := unnamed.describer.WaitsFor(&task.Placing) + unnamed.describeAhead(task)
	// Blamed means that the attempt had begun when its worker was lost.
	if task.Resumable(task.Worker, task.Incarnation, task.Attempt) && task.Options.Resumable.Blamed && s.workers.Get(task.Worker) == nil {
		reason += "; its attempt continues if the lost worker " + task.Worker + " returns first"
	}
	return reason
}

// WaitReasons finds the reasons of many tasks cheaply. It is valid until the state changes.
type WaitReasons struct {
	state     *State
	describer placement.Describer
}

// WaitReasons returns a WaitReasons for the present state.
func (s *State) WaitReasons() WaitReasons {
	return WaitReasons{state: s, describer: s.placement.Describer()}
}

// Of returns the reason why a queued task waits. It is zero for other tasks.
func (w WaitReasons) Of(task *record.Task) record.WaitReason {
	reason := w.withoutPause(task)
	if w.state.pause.on && task.State == record.Queued { // the other fields say how its queue counts the task
		reason.Code = waiting.FarmPaused
		reason.Text = awaitedUnpause
		reason.Remedy = waiting.Unpause
		reason.Stuck = true
	}
	return reason
}

// withoutPause returns the reason that a task would have if the farm were not paused.
func (w WaitReasons) withoutPause(task *record.Task) record.WaitReason {
	s := w.state
	ns := cmp.Or(task.BehindIn(), s.namespaces.Get(task.Home()))
	switch {
	case task.State != record.Queued:
		return record.WaitReason{}
	case task.Blocked() && task.IsDelayed(): // it needs no person, however long it waits
		return record.WaitReason{Code: waiting.Condition, Text: "a change of a namespace, or the end of its waiting time", Delayed: true}
	case task.Blocked() && s.findCycle(task, shortCycleSteps) != nil:
		return record.WaitReason{Code: waiting.Deadlock, Text: "each other (farm.Wait)", Remedy: "cancel one of these tasks", Blocked: true, Delayed: true, Stuck: true}
	case task.Blocked():
		return record.WaitReason{Code: waiting.Condition, Text: "a change of a namespace (farm.Wait)", Blocked: true, Delayed: true}
	case task.Awaiting && task.IsOfStage():
		return record.WaitReason{Code: waiting.EarlierJob, Text: s.pipelines.DescribeJobWait(task), Delayed: true}
	case task.Awaiting:
		return record.WaitReason{Code: waiting.Dependency, Text: "other tasks", Delayed: true}
	case task.InBackoff(s.delayClock()) && task.MemoryWait.AwaitsRepairs():
		return record.WaitReason{Code: waiting.Failures, Text: record.AwaitedRepairs, Remedy: waiting.Repair, Delayed: true, Stuck: true}
	case task.InBackoff(s.delayClock()) && task.HasMemoryWait():
		return record.WaitReason{Code: waiting.NodeMemory, Text: record.AwaitedMemory, Remedy: waiting.FreeMemory, Delayed: true, Stuck: true}
	case task.InBackoff(s.delayClock()):
		return record.WaitReason{Code: waiting.Backoff, Text: "its next attempt, after a failure", Delayed: true}
	case task.NotBefore > s.delayClock():
		return record.WaitReason{Code: waiting.StartTime, Text: "its start time", Delayed: true}
	case s.fullReason != "" && task.Kind == record.Run:
		return record.WaitReason{Code: waiting.Disk, Text: "free disk space", Remedy: `enlarge the disks, or see what jobs store with "farm job list"`, Stuck: true}
	case !task.Placing.Joined(), ns != nil && len(ns.Tasks) > 0 && ns.Tasks[0] != task:
		return record.WaitReason{Code: waiting.Turn, Text: "its turn in its namespace"}
	}
	reason := w.ofPlacement(&task.Placing, task.Options.QueueName(), task.Job)
	if reason.Code == waiting.Draining && task.NeedsOwnAllocation() { // the client of these workers starts further ones
		return record.WaitReason{Code: waiting.Busy, Text: "an allocation of its own"}
	}
	if reason.Code == waiting.Token && task.IsOfStage() {
		// The worker's token must also admit the tasks of the earlier jobs; see mayReceiveInputs.
		reason.Remedy += ", and to the earlier jobs whose results it gets"
	}
	return reason
}

// ofPlacement returns the reason of a task that waits for a limit or a worker.
func (w WaitReasons) ofPlacement(placing *placement.Task, queue, job string) record.WaitReason {
	switch w.state.placement.Obstacle(placing) {
	case placement.JobHeld:
		remedy := `continue with "farm job wait ` + job + `", or remove it with "farm job remove --cancel ` + job + `"`
		return record.WaitReason{Code: waiting.Held, Text: "the user, because the command of the job has ended", Remedy: remedy, Limited: true, Stuck: true}
	case placement.Paused:
		remedy := `continue with "farm queue resume ` + queue + `"`
		return record.WaitReason{Code: waiting.Paused, Text: "its queue, which is paused", Remedy: remedy, Limited: true, Stuck: true}
	case placement.KeyLimit:
		return record.WaitReason{Code: waiting.KeyLimit, Text: "a limit of its key", Limited: true}
	case placement.QueueLimit:
		return record.WaitReason{Code: waiting.QueueLimit, Text: "a limit of its queue", Limited: true}
	case placement.JobAtLimit:
		return record.WaitReason{Code: waiting.JobLimit, Text: "the limit of its job (-j)", Limited: true}
	}
	shortage := w.describer.Shortage(placing)
	// Served is false if no worker has the task's needs.
	return record.WaitReason{Code: shortage.Code, Text: shortage.Text, Remedy: shortage.Remedy, Stuck: !placing.Served()}
}
