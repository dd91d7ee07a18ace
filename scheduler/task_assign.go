package scheduler

import (
	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
)

// enqueueNamespace makes the first task of a namespace a candidate if none of its tasks runs. If
// some run, their worker may get more.
func (s *State) enqueueNamespace(n *NamespaceRecord) {
	s.namespaces.countLine(n) // each change of a line ends here, unless a transaction joins it
	s.updatePulled(n)
	if n.gone || n.running == len(n.tasks) {
		return
	}
	switch {
	case n.running > 0:
		s.assignMore(n)
	case n.tasks[0].IsTransaction():
		s.enqueueIfFirst(n.tasks[0])
		s.scheduleSeries(n)
	case s.delayNamespace(n):
	case n.tasks[0].Kind != Run:
		s.workerless = append(s.workerless, n)
	case !n.tasks[0].placing.IsCandidate():
		s.addCandidate(n.tasks[0])
	}
}

// dequeue is the opposite of State.enqueueNamespace. Call it before the first task of a line changes.
func (n *NamespaceRecord) dequeue(p *placement.Placement) {
	if len(n.tasks) > 0 && !n.tasks[0].IsTransaction() {
		p.Dequeue(&n.tasks[0].placing)
	}
}

// joinPlacement tells the placement about a live task, unless the task needs no worker.
func (s *State) joinPlacement(t *TaskRecord) {
	if t.Kind != Run {
		return
	}
	d := s.jobs.limitsOf(t, s.Level)
	d.Needs, d.Avoid = s.access.tokens.needsOf(t), s.health.avoided(t)
	d.Pool = t.deployedPool()
	if side := t.ownSide(s.Level); side != 0 || s.Level >= commonTurns {
		d.Turns = t.turnsIn(side, s.jobs.open[t.Job], s.steps.of(t), s.Level)
	}
	t.placing.Owner = t
	s.placement.Join(&t.placing, d)
}

// limitsOf returns the part of a task's demand for which its attempts are booked.
func (l *jobTable) limitsOf(t *TaskRecord, level uint64) placement.Demand {
	j := l.open[t.Job]
	d := placement.Demand{JobLimit: j.limitOf(t), Turns: j.turnsOf(t, level)}
	if o := t.Options; o != nil {
		d.Queue, d.Key, d.Requirement = o.Queue, o.Key, t.requirement()
	}
	return d
}

// addCandidate lets a task start as soon as a worker and the limits allow it.
func (s *State) addCandidate(t *TaskRecord) {
	s.placement.Enqueue(&t.placing, t.Priority, t.place())
	s.holders.followCandidate(t, s.Level)
}

// assignReady carries out tasks that need no worker. Then it assigns the others.
func (s *State) assignReady() {
	s.followHealth()
	for again := true; again; {
		for s.followUp() {
		}
		s.followHealth() // a job may have ended
		again = s.assignCandidates() || len(s.extensible) > 0
	}
}

// assignCandidates assigns candidates to workers, the best ones first, until no worker has capacity for
// the rest. It reports whether it has barred a task or lost a stretch, which can leave work that needs no worker.
func (s *State) assignCandidates() (barred bool) {
	barred = s.assignBound()
	for s.assignsTasks() {
		next := s.placement.Next(s.Level >= FairKeys)
		if next == nil {
			break
		}
		t := next.Owner.(*TaskRecord)
		n := s.namespaces.get(t.Home())
		prefer := placement.Preference{Holder: s.workers.holder(n), Alone: t.suspect(s.Level), Unwanted: t.setbacks().workers()}
		prefer.Until = max(t.neededUntil(s.Clock), s.steps.roundUntil(t, s.Clock))
		s.footholds.guide(t, n, &prefer)
		switch w := s.namespaces.preferHolder(n, t, s.placement.Take(next, prefer), prefer, s.Level); {
		case w == nil:
			s.footholds.skipCrowd(t)
		case s.mustHold(t), s.footholds.keepsLimitFrom(t):
			s.skip(t)
		case s.steps.hasDraft(t):
			barred = !s.placeOnDraft(n, t) || barred
			s.footholds.followAssignment(t)
		case s.steps.misplacesDraft(t, w.Owner.(*Worker)):
			s.steps.abandonStretch(s.steps.of(t), s.Clock)
			s.skip(t)
			barred = true
		case s.putsOffAvoiding(t):
			s.skip(t)
			s.pending.avoids = true
		case s.health.hold(t, w):
			s.entry.spend(avoiding, t)
			s.touch(t)
			s.addCandidate(t)
		case s.jobs.isUntriedAdvance(t, w.Owner.(*Worker), s.Level), s.workers.isExcessAdvance(t, w.Owner.(*Worker), s.Level):
			s.workers.stopAheadIn(w.Owner.(*Worker), t.placing.Pool())
			s.addCandidate(t)
		case !s.mayReceiveInputs(w.Owner.(*Worker), t):
			s.bar(t, w.Owner.(*Worker).By)
			barred = true
		case s.namespaces.cannotLoad(w.Owner.(*Worker), t, s.Level):
			s.bar(t, earlyWorkers)
			barred = true
		case t.standing() == aside:
			s.returnToLines(t)
		case n != nil:
			s.placeNamespace(n, w.Owner.(*Worker))
			s.footholds.followAssignment(t)
		default:
			s.assign(t, w.Owner.(*Worker), false)
		}
		s.followHealth() // the task may be a probe
	}
	s.placement.EndSkips()
	return barred
}

// followUp takes one step that needs no worker, and returns false if there is none.
func (s *State) followUp() bool {
	switch {
	case len(s.cancelled) > 0:
		if t := takeFirst(&s.cancelled); t.State == Queued {
			s.endIfCancelling(t)
		}
	case len(s.stopping) > 0:
		s.sweep(takeFirst(&s.stopping))
	case len(s.pending.changed.list) > 0 && s.mayDo(waking):
		s.wake(s.pending.changed.pop().name)
	case len(s.blocked.changed) > 0:
		s.wake(takeFirst(&s.blocked.changed))
	case len(s.blocked.handOvers) > 0:
		s.wakeNext(takeFirst(&s.blocked.handOvers))
	case len(s.pending.ended.list) > 0 && s.mayDo(informing):
		s.updateDependents(s.pending.ended.pop())
	case len(s.dependencies.ended) > 0:
		t := takeFirst(&s.dependencies.ended)
		s.updateDependents(pendingEvent{name: t.ID, upTo: s.Order, state: endState(t)})
	case len(s.pending.followed.list) > 0 && s.mayReleaseLatecomer():
		s.releaseLatecomer(s.pending.followed.pop().name)
	case len(s.latecomers.changed) > 0:
		s.releaseLatecomer(takeFirst(&s.latecomers.changed))
	case len(s.steps.pending) > 0:
		s.advanceStep(takeFirst(&s.steps.pending))
	case len(s.workerless) > 0:
		if n := takeFirst(&s.workerless); n.running == 0 && len(n.tasks) > 0 && n.tasks[0].Kind != Run && n.tasks[0].Kind != Commit {
			s.carryOut(n, n.tasks[0])
		}
	case len(s.commits) > 0:
		if t := takeFirst(&s.commits); t.State == Queued && t.behindIn() == nil {
			s.carryOut(nil, t)
		}
	case len(s.heldBack) > 0:
		s.stepAsideIfHeld(takeFirst(&s.heldBack))
	case len(s.extensible) > 0:
		s.extendSeries(takeFirst(&s.extensible))
	default:
		return false
	}
	return true
}

func takeFirst[T any](list *[]T) T {
	first := (*list)[0]
	clear((*list)[:1]) // the array stays in use
	*list = (*list)[1:]
	return first
}

// placeNamespace assigns a namespace and its first tasks to a worker.
func (s *State) placeNamespace(n *NamespaceRecord, w *Worker) {
	s.namespaces.place(n, w, &s.Epoch)
	s.assignMore(n)
}

// assignMore assigns more tasks of a namespace to its holder. It stops at the limit for tasks
// in advance, and at a task that has limits, needs no worker, or needs another one. It also
// stops if another side or owner has the next turn, see deployment_turns.go and job_turn.go.
func (s *State) assignMore(n *NamespaceRecord) {
	w := s.workers.get(n.Worker)
	for n.running < len(n.tasks) && n.running <= w.aheadFor(n.tasks[0]) && n.tasks[n.running].Kind == Run {
		t := n.tasks[n.running]
		if n.running > 0 && (!s.assignsTasks() || !w.place.CanFollow(&t.placing) || !s.canFollow(t, n.tasks[n.running-1])) {
			return
		}
		if n.running > 0 && !s.mayGetInAdvance(w, t) {
			return
		}
		if n.running > 0 && w.place.OwesSlot(&n.tasks[0].placing, t.Priority) {
			return
		}
		n.running++
		s.assign(t, w, n.running > 1)
	}
}

// maxInAdvance is the number of attempts after which a task is no longer assigned in advance. Each
// task before it that lacks an import would otherwise revoke it again.
const maxInAdvance = 4

// canFollow reports whether a worker can get t while the task before it has not ended. Workers run
// the tasks of a namespace by their Order.
func (s *State) canFollow(t, before *TaskRecord) bool {
	if s.Level < Transactions {
		return true
	}
	if t.Source() == source.NamedTimer { // a task before it can still replace it
		return false
	}
	if s.steps.isDropped(t) {
		return false
	}
	if t.placing.Pool() != before.placing.Pool() { // they would share a slot
		return false
	}
	woken := t.Options != nil && t.Options.Sharing != nil
	return !t.IsTransaction() && t.Order > before.Order && before.Requirements() == nil && !t.inBackoff(s.due()) && (t.Attempt < maxInAdvance || woken)
}
