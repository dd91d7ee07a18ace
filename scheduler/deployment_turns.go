package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
)

// Deployed calls for which a client waits take turns with all other deployed calls, such as timers
// and messages. side.go in internal/placement has the rule, and this file gives each task its side.
//
// Only the first task of a line is a candidate, so turns never change the order within an object.
// A call behind a due timer would therefore wait for the whole backlog in which that timer stands.
// Instead, the call pulls the first task of its line out of the backlog, until it is first itself.
//
// No record has a side. It follows from the source of the task and from its line, also while the
// task runs. So a replica that has just loaded its state counts the same attempts for each side.

// ownSide returns the side of a live task while no call pulls it.
func (t *TaskRecord) ownSide(level uint64) placement.Side {
	switch {
	case level < servedCallers || t.Deployment() == nil:
		return 0
	case t.Source() == source.Call && t.isAwaited():
		return placement.Awaited
	}
	return placement.Background
}

// shareIn returns the share of a task without a job in a side. All queues have the same share,
// because their tasks compete for the same slots.
func (t *TaskRecord) shareIn(side placement.Side) placement.Share {
	if side == 0 {
		return placement.Share{}
	}
	share := placement.Share{Side: side, Needs: strings.Join(t.Needs(), "\x00")}
	if t.Requirements() == nil { // otherwise it has an ordinary slot
		share.Pool = t.deployedPool().Name
	}
	return share
}

// setSide moves a task to a side, unless it has ended.
func (s *State) setSide(t *TaskRecord, side placement.Side) {
	if !t.placing.Joined() {
		return
	}
	w := s.workers.get(t.Worker)
	isBooked := w != nil && w.has(t) // a task that is ending is still Running
	s.placement.SetTurns(&t.placing, t.turnsIn(side, s.jobs.open[t.Job], s.steps.of(t), s.Level), isBooked)
}

// countAwaited adds by to the awaited calls of the line, if the task is such a call.
func (n *NamespaceRecord) countAwaited(t *TaskRecord, by int32) {
	if t.placing.Side() == placement.Awaited && t.Namespace == n.Name {
		n.awaited += by
	}
}

// toPull returns the first task of the line if an awaited call stands behind it, and otherwise nil.
// The task of a job takes turns for its owner, and a transaction belongs to several lines.
func (n *NamespaceRecord) toPull() *TaskRecord {
	if n.awaited == 0 {
		return nil
	}
	switch t := n.tasks[0]; {
	case t.Kind != Run, t.Job != "", t.IsTransaction(), t.placing.Side() == placement.Awaited:
		return nil
	default:
		return t
	}
}

// updatePulled must follow each change of a line.
func (s *State) updatePulled(n *NamespaceRecord) {
	before, now := s.pulled[n], n.toPull()
	if before == now {
		return
	}
	delete(s.pulled, n)
	if now != nil { // first, because a share without tasks forgets its last turn
		s.pulled[n] = now
		s.setSide(now, placement.Pulled)
	}
	if before != nil {
		s.setSide(before, before.ownSide(s.Level))
	}
}

// updateSide derives the shares of a live task again. It must follow the end of a caller's wait, and
// a change of the task's deployment, demand, token or loop.
func (s *State) updateSide(t *TaskRecord) {
	hasShares := s.Level >= commonTurns || (s.Level >= servedCallers && t.callsMethod())
	if !hasShares {
		return
	}
	n := s.namespaces.get(t.Namespace)
	if n == nil || !n.has(t) {
		s.setSide(t, t.ownSide(s.Level))
		return
	}
	if s.pulled[n] == t {
		delete(s.pulled, n)
	}
	n.countAwaited(t, -1)
	s.setSide(t, t.ownSide(s.Level))
	n.countAwaited(t, 1)
	s.updatePulled(n)
}

// beginSides derives the shares of the live tasks again, when the farm has reached a level that changes them.
func (s *State) beginSides() {
	mayChange := func(t *TaskRecord) bool {
		keepsShares := s.Level < commonTurns || s.jobs.open[t.Job].hasToken()
		return t.callsMethod() || !keepsShares
	}
	tasks := s.live.where(mayChange)
	// The candidates leave their heaps meanwhile. A heap loses its last items and gains later ones without sorting.
	var candidates []*TaskRecord
	for _, t := range slices.Backward(tasks) {
		if t.placing.IsCandidate() {
			candidates = append(candidates, t)
			s.placement.Dequeue(&t.placing)
		}
	}
	for _, t := range tasks {
		s.updateSide(t)
	}
	for _, t := range slices.Backward(candidates) {
		s.placement.Requeue(&t.placing)
	}
}
