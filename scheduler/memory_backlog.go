package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
)

// From the level ownBacklogs on, a full account stops only the work that adds to a large backlog. A backlog is large if it
// exceeds its equal share of an allowance. So the small ones together need little memory, however far others have filled the
// account. A task that can start now adds to no backlog: one stuck namespace or key must not stop the others of its kind.
//
// The namespaces count as one more backlog, and so do the open jobs.

const (
	allowancePart = 8 // divides the limit to give the allowance
	leastShares   = 8 // of the allowance, so that the first backlog leaves room for others

	shortLine     = 16  // waiting tasks of a namespace behind which a task can still start now
	fewCandidates = 256 // the same for the tasks that wait for its workers
)

// share returns the bytes from which a backlog is large. An upgrade or a smaller node can put the account far above its limit.
// At twice the limit, all backlogs are large.
func (s *State) share() uint64 {
	limit := s.memory.limit.Bytes
	if s.memoryOfWork() >= 2*limit {
		return 0
	}
	return limit / allowancePart / uint64(max(len(s.memory.backlogs.byKey), leastShares))
}

// isFarAboveLimit reports whether the account has passed its reserve by as much again.
func (s *State) isFarAboveLimit() bool {
	limit := s.memory.limit.Bytes
	return s.memoryOfWork() >= limit+2*(limit/reservePart)
}

// addsToBacklog reports whether a command that needs memory must wait for it.
func (s *State) addsToBacklog(c Command) bool {
	if s.Level < ownBacklogs {
		return true
	}
	switch c := c.(type) {
	case *Submit:
		return s.joinsBacklog(s.sketch(c, nil), false)
	case *Retry:
		return s.rejoinsBacklog(c.ID)
	case *Replace:
		return s.rejoinsBacklog(c.Task)
	case *OpenStep:
		return s.steps.memory >= s.share()
	case *OpenJob:
		return s.memoryOfJobs() >= s.share()
	}
	return false
}

// sketch returns the fields of a submission's task that decide about its backlog. parent can be nil.
func (s *State) sketch(c *Submit, parent *TaskRecord) *TaskRecord {
	t := &TaskRecord{Namespace: c.Namespace, Job: c.Job, Kind: c.Kind}
	if c.Options != nil {
		t.Options = c.Options.clone()
		t.Options.deployment = s.deploymentFor(c)
	}
	if c.Delay > 0 || t.timing().At > s.Today() {
		t.NotBefore = s.Clock + 1
	}
	if parent != nil {
		t.Depth = s.depthOf(c, parent)
	}
	return t
}

// rejoinsBacklog is joinsBacklog for a finished task that would run again.
func (s *State) rejoinsBacklog(id string) bool {
	t := s.Task(id) // a copy
	t.NotBefore = s.startOfRetry(t)
	if t.callsMethod() {
		t.Options.deployment = s.DeploymentOf(t.Namespace)
	}
	return s.joinsBacklog(t, false)
}

// joinsBacklog reports whether a task that is not live yet would add to a large backlog.
func (s *State) joinsBacklog(t *TaskRecord, continuesTimer bool) bool {
	share := s.share()
	isNew := func(name string) bool { return s.namespaces.get(name) == nil }
	if s.memoryOfNamespaces() >= share && slices.ContainsFunc(t.placeNames(), isNew) {
		return true
	}
	b := s.memory.backlogs.of(t)
	if t.startsLate() && !continuesTimer { // a new series will reach all depths, and nothing stops it then
		b.bytes = s.memory.backlogs.atAllDepths(t.backlogKey(true))
	}
	if b.bytes < share {
		return false
	}
	// In an outage each task starts at once, and joins the backlog afterwards. So does a blocked task, but many of these are
	// normal, and the new task may be the one that wakes them.
	growsAfterStart := b.returned >= share || b.blocked >= s.memory.limit.Bytes/reservePart
	return growsAfterStart || !s.canStartNow(t) || s.isFarAboveLimit()
}

// canStartNow reports whether a new task would wait for at most a few others.
func (s *State) canStartNow(t *TaskRecord) bool {
	isCrowded := func(name string) bool {
		n := s.namespaces.get(name)
		return n != nil && len(n.tasks)-n.running >= shortLine
	}
	if t.NotBefore != 0 || len(t.timing().After) > 0 || slices.ContainsFunc(t.placeNames(), isCrowded) {
		return false
	}
	d := placement.Demand{Queue: t.Options.queue(), Needs: t.Needs(), JobLimit: placement.JobLimit{Job: t.Job}}
	if t.Options != nil {
		d.Key = t.Options.Key
	}
	return t.Kind != Run || s.placement.Flows(d, min(fewCandidates, int(s.share()/taskMemory)+1))
}

// reportAddsToBacklog reports whether the success of a task would let the large backlogs grow, by its subtasks or by a number of
// new namespaces. The end of the task makes room for its successor in a series.
func (s *State) reportAddsToBacklog(t *TaskRecord, children []*Submit, namespaces int) bool {
	added := 0
	if s.memoryOfNamespaces() >= s.share() {
		added = namespaces
	}
	// A task that leaves a backlog makes room for any other. That must not hold near the share, to which clients fill it again.
	makesRoom := s.memory.backlogs.of(t).bytes >= 2*s.share()
	roomIsTaken := false
	lastTimer := s.lastTimerOf(t)
	for _, c := range children {
		child := s.sketch(c, t)
		continuesTimer := s.continuesTimer(child, t, lastTimer)
		isSuccessor := continuesTimer || child.backlogKey(false) == t.backlogKey(false)
		if s.joinsBacklog(child, continuesTimer) {
			added++
			makesRoom = makesRoom || isSuccessor
		} else if continuesTimer {
			roomIsTaken = true
		}
	}
	if makesRoom && !roomIsTaken {
		added--
	}
	return added > 0
}

// lastTimerOf returns the nearest timer among a task and its last ancestors, or nil. A timer can have steps without a delay: a
// message, or a start time that has passed.
func (s *State) lastTimerOf(t *TaskRecord) *TaskRecord {
	for range deepestBacklog + 1 {
		if t == nil || t.startsLate() {
			return t
		}
		t = s.Task(t.Parent)
	}
	return nil
}

// continuesTimer reports whether a subtask is the next step of lastTimer, which can be nil. Only a direct successor of the
// same kind is certain. The others can be the end of a pipeline that clients keep filling, so they have a limit.
func (s *State) continuesTimer(child, parent, lastTimer *TaskRecord) bool {
	if lastTimer == nil || !child.startsLate() {
		return false
	}
	key, lastKey := child.backlogKey(true), lastTimer.backlogKey(true)
	key.depth = lastKey.depth
	isDirect, isSameKind := parent == lastTimer, key == lastKey
	if s.isFarAboveLimit() {
		return isDirect && isSameKind
	}
	return isDirect || isSameKind
}
