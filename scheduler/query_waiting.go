package scheduler

import (
	"cmp"

	"farm/internal/work/source"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/placement"
)

// WaitsFor describes for people why a queued task waits, or that the worker of a running one is silent.
// It returns "" for other tasks. There can be more reasons than the one that it returns.
func (s *State) WaitsFor(t *TaskRecord) string {
	n := cmp.Or(t.behindIn(), s.namespaces.get(t.Home()))
	switch {
	case t.State == Running:
		return s.workers.get(t.Worker).describeAwaitedAttempt(t, s.steps.stretchOf(t))
	case t.State != Queued:
		return ""
	case s.pause.on:
		return awaitedUnpause + ": " + waiting.Unpause
	case t.Blocked():
		return s.describeBlocked(t)
	case t.Granted():
		return "the commit of its client, for which it holds its namespaces"
	case t.isWithheld():
		return s.steps.describeWithheld(t)
	case t.isLatecomer():
		return s.latecomers.describeLatecomer(t, &s.steps)
	case t.awaiting && t.Source() == source.Reply:
		return "the answer to its request, task " + t.tie().request
	case t.awaiting && s.Pipelines.stageOf(t) != nil:
		return s.Pipelines.describeWait(t)
	case t.awaiting:
		return describeAwaited(t.Awaits())
	case t.inBackoff(s.due()):
		return t.describeBackoff()
	case t.NotBefore > s.due():
		return "its start time"
	case s.full != "" && t.Kind == Run:
		return "free disk space: " + s.full
	case n != nil && len(n.tasks) > 0 && n.tasks[0].ID != t.ID && n.tasks[0].IsTransaction():
		return "its turn in namespace " + n.Name + ", where transaction " + n.tasks[0].ID + " is first" + n.describePause(t, s.placement)
	case n != nil && len(n.tasks) > 0 && n.tasks[0].ID != t.ID:
		return "its turn in namespace " + n.Name + n.describePause(t, s.placement)
	case !t.placing.Joined() && s.pending.remains():
		return "its turn, after a change of many other tasks"
	case !t.placing.Joined():
		return ""
	}
	unnamed := rivals{WaitReasons: s.WaitReasons(), anonymous: true}
	reason := unnamed.describer.WaitsFor(&t.placing) + unnamed.describeAhead(t)
	if t.Resumable(t.Worker, t.Incarnation, t.Attempt) && t.Options.resumable.blamed && s.workers.get(t.Worker) == nil {
		reason += "; its attempt continues if the lost worker " + t.Worker + " returns first"
	}
	return reason
}

func (t *TaskRecord) describeBackoff() string {
	switch {
	case t.memoryWait.awaitsRepairs():
		return awaitedRepairs
	case t.hasMemoryWait():
		return awaitedMemory
	}
	return "its next attempt, after a failure"
}

// describePause returns the end of the reason why a task waits in the line, if the next task to
// start is another one whose queue is paused. Otherwise it returns "".
func (n *NamespaceRecord) describePause(t *TaskRecord, p *placement.Placement) string {
	for _, next := range n.tasks[n.running:] {
		switch {
		case next.State == Running: // a transaction
		case next.ID != t.ID && next.placing.Joined() && p.Obstacle(&next.placing) == placement.Paused:
			return ", behind task " + next.ID + " of queue " + next.Options.queue() + ", which is paused"
		default:
			return ""
		}
	}
	return ""
}
