package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// One dead worker can fill the memory budget with its tasks. If the farm then refused all work,
// that outage would stop every other service. So a full memory budget stops only the work that adds
// to a large backlog. A backlog is large if it exceeds its equal share of an allowance, so the
// small ones together need little memory.
//
// Long-lived memory is what a healthy service holds for long: its namespaces, and its sleeping
// timers. A share would be far too small for that, so long-lived memory can grow to half of the
// limit. For example, mails fill the memory budget of a shop with 50,000 customers. The farm
// refuses further mails, but takes a new customer with its timer.

const (
	allowancePart = 8 // divides the limit to give the allowance
	leastShares   = 8 // of the allowance, so that the first backlog leaves memory for others
	longLivedPart = 2 // divides the limit to give the size from which long-lived memory is large

	shortQueue    = 16  // waiting tasks of a namespace behind which a task can still start now
	fewCandidates = 256 // the same for the tasks that wait for its workers
)

// share returns the bytes from which a backlog is large. An upgrade or a smaller node can put the
// memory budget far above its limit. At twice the limit, all backlogs are large. The failed timers
// and replies that objects still want do not count for that, because only further work removes
// them: a deployment with a fix, and retries.
func (s *State) share() uint64 {
	limit := s.memory.Limit().Bytes
	if s.memoryOfWork()-s.retention.WantedMemory() >= 2*limit {
		return 0
	}
	return limit / allowancePart / uint64(max(s.memory.Backlogs.Len(), leastShares))
}

// spareIn returns the bytes that a backlog or pool of long-lived memory can still take in a full
// memory budget.
func (s *State) spareIn(id record.BacklogID) uint64 {
	share, longLived := s.share(), s.memory.Limit().Bytes/longLivedPart
	if s.isFarAboveLimit() {
		longLived = share
	}
	switch id.LongLived {
	case record.NamespaceLongLived:
		return bytesBelow(longLived, s.namespaces.Footprint())
	case record.FailureLongLived:
		return bytesBelow(longLived, s.retention.WantedMemory())
	}
	spare := bytesBelow(share, s.memory.Backlogs.Get(id).Bytes)
	all := s.memory.Backlogs.Get(record.BacklogID{Owner: id.Owner, Depth: record.AllDepths})
	// Delayed tasks count as long-lived memory while few of them are due.
	if due := all.Bytes - all.Sleeping; id.Owner.Delayed && due < share {
		spare = max(spare, bytesBelow(longLived, all.Bytes))
	}
	return spare
}

func bytesBelow(limit, used uint64) uint64 { return limit - min(used, limit) }

// addsToBacklog reports whether a submission that needs memory must wait for it.
func (s *State) addsToBacklog(c *record.Submit) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.deployments.Sketch(c, nil, s.moment()))
}

// retryAddsToBacklog is addsToBacklog for a finished task that would run again.
func (s *State) retryAddsToBacklog(id string) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.sketchOfRetry(id))
}

// exceedsShare is addsToBacklog for a new job or step. All jobs are one backlog, and so are all
// steps.
func (s *State) exceedsShare(used uint64) bool {
	return s.Level < since.OwnBacklogs || used >= s.share()
}

// joinsLargeBacklog reports whether a task would add to a large backlog or pool of long-lived
// memory. t is a sketch: it does not exist yet, and has only the fields that decide its backlog.
func (s *State) joinsLargeBacklog(t *record.Task) bool {
	if s.Level < since.OwnLongLivedMemory {
		return s.joinedBacklog(t, false)
	}
	_, isLarge := s.largeBacklogOf(t, nil)
	return isLarge
}

// sketchOfRetry is like Deployments.Sketch for a finished task that would run again.
func (s *State) sketchOfRetry(id string) *record.Task {
	t := s.Task(id) // a copy
	t.NotBefore = t.StartOfRetry(s.moment())
	if t.CallsMethod() {
		t.Options.Deployment = s.DeploymentOf(t.Namespace)
	}
	return t
}

// largeBacklogOf returns the large backlog or pool of long-lived memory to which a new task would
// add. parent can be nil.
func (s *State) largeBacklogOf(t, parent *record.Task) (id record.BacklogID, found bool) {
	id = record.BacklogID{LongLived: record.NamespaceLongLived}
	if s.spareIn(id) == 0 && slices.ContainsFunc(t.PlaceNames(), s.namespaces.Lacks) {
		// It would create a namespace.
		return id, true
	}
	id = s.memory.BacklogOf(t)
	followsTimer := parent != nil && parent.StartsLate()
	// A new series of timers will reach all depths, and nothing stops it then.
	if t.StartsLate() && !followsTimer {
		id.Depth = record.AllDepths
	}
	return id, s.spareIn(id) == 0 && !s.passesBacklog(t)
}

// passesBacklog reports whether a new task would end without joining its large backlog. One stuck
// namespace or key must not stop the others of its kind.
//
// In an outage each task starts at once, fails, and joins the backlog afterwards. A task that
// blocks does the same. But many blocked tasks are normal, and the new task may be the one that
// wakes them, so they have a higher threshold.
func (s *State) passesBacklog(t *record.Task) bool {
	b := s.memory.Backlogs.Get(s.memory.BacklogOf(t))
	growsAfterStart := b.Returned >= s.share() || b.Blocked >= s.memory.Limit().Bytes/reservePart
	return !growsAfterStart && s.canStartNow(t) && !s.isFarAboveLimit()
}

// canStartNow reports whether a new task would wait for at most a few others.
func (s *State) canStartNow(t *record.Task) bool {
	isCrowded := func(name string) bool {
		n := s.namespaces.Get(name)
		return n != nil && len(n.Tasks)-n.Running+len(s.deferredTasks.In(name)) >= shortQueue
	}
	if t.NotBefore != 0 || len(t.Timing().After) > 0 || slices.ContainsFunc(t.PlaceNames(), isCrowded) {
		return false
	}
	d := placement.Demand{Queue: t.Options.QueueName(), Needs: t.Needs(), JobLimit: placement.JobLimit{Job: t.Job}}
	if t.Options != nil {
		d.Key = t.Options.Key
	}
	// Flows tells whether no limit applies, and fewer tasks than the given number wait for the same
	// workers.
	return t.Kind != record.Run || s.placement.Flows(d, min(fewCandidates, int(s.share()/record.TaskMemory)+1))
}

// largeBacklogOfReport returns a large backlog or pool of long-lived memory that the success of a
// task would enlarge. children are its subtasks, and namespaces is the number of namespaces that it
// creates.
//
// The end of the task pays for one subtask. That is its successor in a series, such as the next
// tick of a timer. A task that leaves a backlog of two shares pays for any subtask, so that a
// pipeline can drain. With one share, clients would keep filling the pipeline.
func (s *State) largeBacklogOfReport(t *record.Task, children []*record.Submit, namespaces int) (id record.BacklogID, found bool) {
	var large []record.BacklogID // an element for each subtask or namespace that adds to one
	if longLived := (record.BacklogID{LongLived: record.NamespaceLongLived}); s.spareIn(longLived) == 0 {
		large = slices.Repeat([]record.BacklogID{longLived}, namespaces)
	}
	own, hasSuccessor := s.memory.BacklogOf(t), false
	failures := record.BacklogID{LongLived: record.FailureLongLived}
	isRepair := t.Timing().RetryID != nil // somebody has retried it
	for _, c := range children {
		child := s.deployments.Sketch(c, t, s.moment())
		next := s.memory.BacklogOf(child)
		continuesTimer := own.Owner.Delayed && next.Owner == own.Owner
		id, isLarge := s.largeBacklogOf(child, t)
		refillsBacklog := isLarge && (next == own || s.resumesTimer(next.Owner, t))
		switch {
		case !hasSuccessor && (continuesTimer || refillsBacklog):
			hasSuccessor = true
		case isLarge:
			large = append(large, id)
		case c.Binding != nil && !isRepair && s.spareIn(failures) == 0:
			// A named timer, request or reply could stay as a failure.
			large = append(large, failures)
		}
	}
	paysForAny := !hasSuccessor && s.memory.Backlogs.Get(own).Bytes >= 2*s.share()
	if len(large) == 0 || (len(large) == 1 && paysForAny) {
		return record.BacklogID{}, false
	}
	return large[0], true
}

// resumesTimer reports whether a subtask takes the place of a timer among its ancestors. For
// example, a timer asks another object, and the reply sets the next timer. Several descendants can
// claim that place, so the rule ends far above the limit.
func (s *State) resumesTimer(next record.OwnerKey, parent *record.Task) bool {
	if !next.Delayed || s.isFarAboveLimit() {
		return false
	}
	timer := s.tasks.LastTimerOf(parent)
	if timer == nil {
		return false
	}
	owner := s.memory.BacklogOf(timer).Owner
	if d := s.DeploymentOf(timer.Namespace); d != nil && timer.CallsMethod() { // a finished call has none
		owner.Deployment = d.Pattern
	}
	return owner == next
}
