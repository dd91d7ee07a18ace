package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
)

// One dead worker can fill the account with its tasks. If the farm then refused all work, that
// outage would stop every other service. So a full account stops only the work that adds to a large
// backlog. A backlog is large if it exceeds its equal share of an allowance, so the small ones
// together need little memory.
//
// A stock is memory that a healthy service holds for long: its namespaces, and its sleeping timers.
// A share would be far too small for that, so a stock can grow to half of the limit. For example,
// mails fill the account of a shop with 50,000 customers. The farm refuses further mails, but takes
// a new customer with its timer.

const (
	allowancePart = 8 // divides the limit to give the allowance
	leastShares   = 8 // of the allowance, so that the first backlog leaves memory for others
	stockPart     = 2 // divides the limit to give the size from which a stock is large

	shortLine     = 16  // waiting tasks of a namespace behind which a task can still start now
	fewCandidates = 256 // the same for the tasks that wait for its workers
)

// share returns the bytes from which a backlog is large. An upgrade or a smaller node can put the
// account far above its limit. At twice the limit, all backlogs are large. Wanted failures do not
// count for that, because only further work removes them: a deployment with a fix, and retries.
func (s *State) share() uint64 {
	limit := s.memory.limit.Bytes
	if s.memoryOfWork()-s.retention.kept.wantedMemory >= 2*limit {
		return 0
	}
	return limit / allowancePart / uint64(max(s.memory.backlogs.number, leastShares))
}

// isFarAboveLimit reports whether the account has passed its reserve by as much again.
func (s *State) isFarAboveLimit() bool {
	limit := s.memory.limit.Bytes
	return s.memoryOfWork() >= limit+2*(limit/reservePart)
}

// spareIn returns the bytes that a backlog or stock can still take in a full account.
func (s *State) spareIn(id backlogID) uint64 {
	share, stock := s.share(), s.memory.limit.Bytes/stockPart
	if s.isFarAboveLimit() {
		stock = share
	}
	switch id.stock {
	case namespaceStock:
		return bytesBelow(stock, s.namespaces.footprint())
	case failureStock:
		return bytesBelow(stock, s.retention.kept.wantedMemory)
	}
	spare := bytesBelow(share, s.memory.backlogs.get(id).bytes)
	all := s.memory.backlogs.get(backlogID{owner: id.owner, depth: allDepths})
	if due := all.bytes - all.sleeping; id.owner.delayed && due < share {
		spare = max(spare, bytesBelow(stock, all.bytes))
	}
	return spare
}

func bytesBelow(limit, used uint64) uint64 { return limit - min(used, limit) }

// addsToBacklog reports whether a submission that needs memory must wait for it.
func (s *State) addsToBacklog(c *Submit) bool {
	return s.Level < ownBacklogs || s.joinsLargeBacklog(s.deployments.sketch(c, nil, s.moment()))
}

// retryAddsToBacklog is addsToBacklog for a finished task that would run again.
func (s *State) retryAddsToBacklog(id string) bool {
	return s.Level < ownBacklogs || s.joinsLargeBacklog(s.sketchOfRetry(id))
}

// exceedsShare is addsToBacklog for a new job or step. All jobs are one backlog, and so are all steps.
func (s *State) exceedsShare(used uint64) bool { return s.Level < ownBacklogs || used >= s.share() }

// joinsLargeBacklog reports whether a sketched task would add to a large backlog or stock.
func (s *State) joinsLargeBacklog(t *TaskRecord) bool {
	if s.Level < ownStocks {
		return s.joinedBacklog(t, false)
	}
	_, isLarge := s.largeBacklogOf(t, nil)
	return isLarge
}

// sketch returns the fields of a submission's task that decide about its backlog. parent can be nil.
func (l *deploymentList) sketch(c *Submit, parent *TaskRecord, at moment) *TaskRecord {
	t := &TaskRecord{Namespace: c.Namespace, Job: c.Job, Kind: c.Kind}
	if c.Options != nil {
		t.Options = c.Options.clone()
		t.Options.deployment = l.deploymentFor(c)
	}
	if c.Delay > 0 || t.timing().At > at.today {
		t.NotBefore = at.now + 1
	}
	if parent != nil {
		t.Depth = c.depthOf(parent, at)
	}
	return t
}

// sketchOfRetry is sketch for a finished task that would run again.
func (s *State) sketchOfRetry(id string) *TaskRecord {
	t := s.Task(id) // a copy
	t.NotBefore = t.startOfRetry(s.moment())
	if t.callsMethod() {
		t.Options.deployment = s.DeploymentOf(t.Namespace)
	}
	return t
}

// backlogOf returns the backlog that a task has or would join.
func (m *memoryAccount) backlogOf(t *TaskRecord) backlogID {
	return backlogID{owner: m.backlogs.keyOf(t), depth: min(t.Depth, deepestBacklog)}
}

// largeBacklogOf returns the large backlog or stock to which a new task would add. parent can be nil.
func (s *State) largeBacklogOf(t, parent *TaskRecord) (id backlogID, found bool) {
	id = backlogID{stock: namespaceStock}
	if s.spareIn(id) == 0 && slices.ContainsFunc(t.placeNames(), s.namespaces.lacks) {
		return id, true
	}
	id = s.memory.backlogOf(t)
	followsTimer := parent != nil && parent.startsLate()
	if t.startsLate() && !followsTimer { // a new series will reach all depths, and nothing stops it then
		id.depth = allDepths
	}
	return id, s.spareIn(id) == 0 && !s.passesBacklog(t)
}

// passesBacklog reports whether a new task would end without joining its large backlog. One stuck
// namespace or key must not stop the others of its kind.
//
// In an outage each task starts at once, and joins the backlog afterwards. So does a blocked task,
// but many of these are normal, and the new task may be the one that wakes them.
func (s *State) passesBacklog(t *TaskRecord) bool {
	b := s.memory.backlogs.get(s.memory.backlogOf(t))
	growsAfterStart := b.returned >= s.share() || b.blocked >= s.memory.limit.Bytes/reservePart
	return !growsAfterStart && s.canStartNow(t) && !s.isFarAboveLimit()
}

// canStartNow reports whether a new task would wait for at most a few others.
func (s *State) canStartNow(t *TaskRecord) bool {
	isCrowded := func(name string) bool {
		n := s.namespaces.get(name)
		return n != nil && len(n.tasks)-n.running+len(s.latecomers.byLine[name]) >= shortLine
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

// largeBacklogOfReport returns a large backlog or stock that the success of a task would enlarge.
//
// The end of the task pays for one subtask. That is its successor in a series, such as the next
// tick of a timer. A task that leaves a backlog of two shares pays for any subtask, so that a
// pipeline can drain. With one share, clients would keep filling the pipeline.
func (s *State) largeBacklogOfReport(t *TaskRecord, children []*Submit, namespaces int) (id backlogID, found bool) {
	var large []backlogID
	if stock := (backlogID{stock: namespaceStock}); s.spareIn(stock) == 0 {
		large = slices.Repeat([]backlogID{stock}, namespaces)
	}
	own, hasSuccessor := s.memory.backlogOf(t), false
	failures := backlogID{stock: failureStock}
	isRepair := t.timing().retryID != nil // somebody has retried it
	for _, c := range children {
		child := s.deployments.sketch(c, t, s.moment())
		next := s.memory.backlogOf(child)
		continuesTimer := own.owner.delayed && next.owner == own.owner
		id, isLarge := s.largeBacklogOf(child, t)
		refillsBacklog := isLarge && (next == own || s.resumesTimer(next.owner, t))
		switch {
		case !hasSuccessor && (continuesTimer || refillsBacklog):
			hasSuccessor = true
		case isLarge:
			large = append(large, id)
		case c.tie != nil && !isRepair && s.spareIn(failures) == 0:
			large = append(large, failures)
		}
	}
	paysForAny := !hasSuccessor && s.memory.backlogs.get(own).bytes >= 2*s.share()
	if len(large) == 0 || (len(large) == 1 && paysForAny) {
		return backlogID{}, false
	}
	return large[0], true
}

// resumesTimer reports whether a subtask takes the place of a timer among its ancestors. For example,
// a timer asks another object, and the reply sets the next timer. Several descendants can claim that
// place, so the rule ends far above the limit.
func (s *State) resumesTimer(next ownerKey, parent *TaskRecord) bool {
	if !next.delayed || s.isFarAboveLimit() {
		return false
	}
	timer := s.tasks.lastTimerOf(parent)
	if timer == nil {
		return false
	}
	owner := s.memory.backlogOf(timer).owner
	if d := s.DeploymentOf(timer.Namespace); d != nil && timer.callsMethod() { // a finished call has none
		owner.deployment = d.Pattern
	}
	return owner == next
}

// lastTimerOf returns the nearest timer among a task and its last ancestors, or nil. A timer can have links without a delay: a
// message, or a start time that has passed.
func (l taskTable) lastTimerOf(t *TaskRecord) *TaskRecord {
	for range deepestBacklog + 1 {
		if t == nil || t.startsLate() {
			return t
		}
		t = l.find(t.Parent)
	}
	return nil
}
