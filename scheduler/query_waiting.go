package scheduler

import (
	"cmp"

	"farm/internal/work/source"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// WaitsFor describes for people why a queued task waits, or that the worker of a running one is
// silent. It returns "" for other tasks. There can be more reasons than the one that it returns.
func (s *State) WaitsFor(t *record.Task) string {
	// n is the namespace in whose queue the task may stand behind others.
	n := cmp.Or(t.BehindIn(), s.namespaces.Get(t.Home()))
	switch {
	case t.State == record.Running:
		return describeAwaitedAttempt(s.workers.Get(t.Worker), t, s.steps.StoreIntervalOf(t))
	case t.State != record.Queued:
		return ""
	case s.pause.on:
		return awaitedUnpause + ": " + waiting.Unpause
	case t.Blocked():
		return s.describeBlocked(t)
	case t.Granted(): // a reservation
		return "the commit of its client, for which it holds its namespaces"
	case t.IsBuffered(): // its step holds the message back
		return s.steps.DescribeBuffered(t)
	case t.IsDeferredTask(): // it must not pass a step's message, a round or a store
		return s.deferredTasks.DescribeDeferredTask(t)
	case t.Awaiting && t.Source() == source.Reply:
		return "the answer to its request, task " + t.Binding().Request
	case t.Awaiting && s.pipelines.StageOf(t) != nil:
		return s.pipelines.DescribeWait(t)
	case t.Awaiting:
		return describeAwaited(t.Awaits())
	case t.InBackoff(s.due()):
		return t.DescribeBackoff()
	case t.NotBefore > s.due():
		return "its start time"
	case s.full != "" && t.Kind == record.Run:
		return "free disk space: " + s.full
	case n != nil && len(n.Tasks) > 0 && n.Tasks[0].ID != t.ID && n.Tasks[0].IsTransaction():
		return "its turn in namespace " + n.Name + ", where transaction " + n.Tasks[0].ID + " is first" + n.DescribePause(t, s.placement)
	case n != nil && len(n.Tasks) > 0 && n.Tasks[0].ID != t.ID:
		return "its turn in namespace " + n.Name + n.DescribePause(t, s.placement)
	case !t.Placing.Joined() && s.pending.Remains(): // Joined is false for a task that needs no worker
		return "its turn, after a change of many other tasks"
	case !t.Placing.Joined():
		return ""
	}
	unnamed := blockers{WaitReasons: s.WaitReasons(), anonymous: true}
	reason := unnamed.describer.WaitsFor(&t.Placing) + unnamed.describeAhead(t)
	// Blamed means that the attempt had begun when its worker was lost.
	if t.Resumable(t.Worker, t.Incarnation, t.Attempt) && t.Options.Resumable.Blamed && s.workers.Get(t.Worker) == nil {
		reason += "; its attempt continues if the lost worker " + t.Worker + " returns first"
	}
	return reason
}

// WaitReasons finds the reasons of many tasks cheaply. It is valid until the state changes.
type WaitReasons struct {
	state     *State
	describer placement.Describer
}

// WaitReasons returns a WaitReasons for the present state.
func (s *State) WaitReasons() WaitReasons { return WaitReasons{s, s.placement.Describer()} }

// Of returns the reason of a task. It has a case for each case of WaitsFor.
func (w WaitReasons) Of(t *record.Task) record.WaitReason {
	r := w.withoutPause(t)
	if w.state.pause.on && t.State == record.Queued { // the other fields say how its queue counts the task
		r.Code, r.Text, r.Remedy, r.Stuck = waiting.FarmPaused, awaitedUnpause, waiting.Unpause, true
	}
	return r
}

func (w WaitReasons) withoutPause(t *record.Task) record.WaitReason {
	s := w.state
	n := cmp.Or(t.BehindIn(), s.namespaces.Get(t.Home()))
	switch {
	case t.State != record.Queued:
		return record.WaitReason{}
	case t.Blocked() && t.IsDelayed(): // it needs no person, however long it waits
		return record.WaitReason{Code: waiting.Condition, Text: "a change of a namespace, or the end of its waiting time", Delayed: true}
	case t.Blocked() && s.findCycle(t, shortCycleSteps) != nil:
		return record.WaitReason{Code: waiting.Deadlock, Text: "each other (farm.Wait)", Remedy: "cancel one of these tasks", Blocked: true, Delayed: true, Stuck: true}
	case t.Blocked():
		return record.WaitReason{Code: waiting.Condition, Text: "a change of a namespace (farm.Wait)", Blocked: true, Delayed: true}
	case t.Awaiting && t.IsOfStage():
		return record.WaitReason{Code: waiting.EarlierJob, Text: s.pipelines.DescribeJobWait(t), Delayed: true}
	case t.Awaiting:
		return record.WaitReason{Code: waiting.Dependency, Text: "other tasks", Delayed: true}
	case t.InBackoff(s.due()) && t.MemoryWait.AwaitsRepairs():
		return record.WaitReason{Code: waiting.Failures, Text: record.AwaitedRepairs, Remedy: waiting.Repair, Delayed: true, Stuck: true}
	case t.InBackoff(s.due()) && t.HasMemoryWait():
		return record.WaitReason{Code: waiting.NodeMemory, Text: record.AwaitedMemory, Remedy: waiting.FreeMemory, Delayed: true, Stuck: true}
	case t.InBackoff(s.due()):
		return record.WaitReason{Code: waiting.Backoff, Text: "its next attempt, after a failure", Delayed: true}
	case t.NotBefore > s.due():
		return record.WaitReason{Code: waiting.StartTime, Text: "its start time", Delayed: true}
	case s.full != "" && t.Kind == record.Run:
		return record.WaitReason{Code: waiting.Disk, Text: "free disk space", Remedy: `enlarge the disks, or see what jobs store with "farm job list"`, Stuck: true}
	case !t.Placing.Joined(), n != nil && len(n.Tasks) > 0 && n.Tasks[0] != t:
		return record.WaitReason{Code: waiting.Turn, Text: "its turn in its namespace"}
	}
	reason := w.ofPlacement(&t.Placing, t.Options.QueueName(), t.Job)
	if reason.Code == waiting.Draining && t.NeedsOwnAllocation() { // the client of these workers starts further ones
		return record.WaitReason{Code: waiting.Busy, Text: "an allocation of its own"}
	}
	if reason.Code == waiting.Token && t.IsOfStage() {
		// mayReceiveInputs also checks the tasks of those jobs.
		reason.Remedy += ", and to the earlier jobs whose results it gets"
	}
	return reason
}

// ofPlacement returns the reason of a task that waits for a limit or a worker.
func (w WaitReasons) ofPlacement(t *placement.Task, queue, job string) record.WaitReason {
	switch w.state.placement.Obstacle(t) {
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
	r := w.describer.Shortage(t)
	// Served is false if no worker has the task's needs.
	return record.WaitReason{Code: r.Code, Text: r.Text, Remedy: r.Remedy, Stuck: !t.Served()}
}
