package scheduler

import (
	"cmp"

	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/placement"
)

// WaitReason is the reason why a task waits. Unlike the result of WaitsFor it has no details that
// differ from task to task, so it can name a group.
type WaitReason struct {
	Text   string // empty if the task is not queued
	Code   waiting.Cause
	Remedy string
	Stuck  bool // the task does not start until somebody acts
	// Delayed and Limited report whether the task counts in the field of QueueInfo with that name.
	Delayed, Limited bool
	Blocked          bool // the task waits for the condition of farm.Wait
}

// WaitReasons finds the reasons of many tasks cheaply. It is valid until the state changes.
type WaitReasons struct {
	state     *State
	describer placement.Describer
}

// WaitReasons returns a WaitReasons for the present state.
func (s *State) WaitReasons() WaitReasons { return WaitReasons{s, s.placement.Describer()} }

// Of returns the reason of a task. It has a case for each case of WaitsFor.
func (w WaitReasons) Of(t *TaskRecord) WaitReason {
	r := w.withoutPause(t)
	if w.state.pause.on && t.State == Queued { // the other fields say how its queue counts the task
		r.Code, r.Text, r.Remedy, r.Stuck = waiting.FarmPaused, awaitedUnpause, waiting.Unpause, true
	}
	return r
}

func (w WaitReasons) withoutPause(t *TaskRecord) WaitReason {
	s := w.state
	n := cmp.Or(t.behindIn(), s.namespaces.get(t.Home()))
	switch {
	case t.State != Queued:
		return WaitReason{}
	case t.Blocked() && t.isDelayed(): // it needs no person, however long it waits
		return WaitReason{Code: waiting.Condition, Text: "a change of a namespace, or the end of its waiting time", Delayed: true}
	case t.Blocked() && s.findCycle(t, shortCycleSteps) != nil:
		return WaitReason{Code: waiting.Deadlock, Text: "each other (farm.Wait)", Remedy: "cancel one of these tasks", Blocked: true, Delayed: true, Stuck: true}
	case t.Blocked():
		return WaitReason{Code: waiting.Condition, Text: "a change of a namespace (farm.Wait)", Blocked: true, Delayed: true}
	case t.awaiting && t.IsOfStage():
		return WaitReason{Code: waiting.EarlierJob, Text: s.Pipelines.describeJobWait(t), Delayed: true}
	case t.awaiting:
		return WaitReason{Code: waiting.Dependency, Text: "other tasks", Delayed: true}
	case t.inBackoff(s.due()) && t.memoryWait.awaitsRepairs():
		return WaitReason{Code: waiting.Failures, Text: awaitedRepairs, Remedy: waiting.Repair, Delayed: true, Stuck: true}
	case t.inBackoff(s.due()) && t.hasMemoryWait():
		return WaitReason{Code: waiting.NodeMemory, Text: awaitedMemory, Remedy: waiting.FreeMemory, Delayed: true, Stuck: true}
	case t.inBackoff(s.due()):
		return WaitReason{Code: waiting.Backoff, Text: "its next attempt, after a failure", Delayed: true}
	case t.NotBefore > s.due():
		return WaitReason{Code: waiting.StartTime, Text: "its start time", Delayed: true}
	case s.full != "" && t.Kind == Run:
		return WaitReason{Code: waiting.Disk, Text: "free disk space", Remedy: `enlarge the disks, or see what jobs store with "farm job list"`, Stuck: true}
	case !t.placing.Joined(), n != nil && len(n.tasks) > 0 && n.tasks[0] != t:
		return WaitReason{Code: waiting.Turn, Text: "its turn in its namespace"}
	}
	reason := w.ofPlacement(&t.placing, t.Options.queue(), t.Job)
	if reason.Code == waiting.Draining && t.needsOwnAllocation() { // the client of these workers starts further ones
		return WaitReason{Code: waiting.Busy, Text: "an allocation of its own"}
	}
	if reason.Code == waiting.Token && t.IsOfStage() { // see mayReceiveInputs
		reason.Remedy += ", and to the earlier jobs whose results it gets"
	}
	return reason
}

func (w WaitReasons) ofPlacement(t *placement.Task, queue, job string) WaitReason {
	switch w.state.placement.Obstacle(t) {
	case placement.JobHeld:
		remedy := `continue with "farm job wait ` + job + `", or remove it with "farm job remove --cancel ` + job + `"`
		return WaitReason{Code: waiting.Held, Text: "the user, because the command of the job has ended", Remedy: remedy, Limited: true, Stuck: true}
	case placement.Paused:
		remedy := `continue with "farm queue resume ` + queue + `"`
		return WaitReason{Code: waiting.Paused, Text: "its queue, which is paused", Remedy: remedy, Limited: true, Stuck: true}
	case placement.KeyLimit:
		return WaitReason{Code: waiting.KeyLimit, Text: "a limit of its key", Limited: true}
	case placement.QueueLimit:
		return WaitReason{Code: waiting.QueueLimit, Text: "a limit of its queue", Limited: true}
	case placement.JobAtLimit:
		return WaitReason{Code: waiting.JobLimit, Text: "the limit of its job (-j)", Limited: true}
	}
	r := w.describer.Shortage(t)
	return WaitReason{Code: r.Code, Text: r.Text, Remedy: r.Remedy, Stuck: !t.Served()}
}
