package scheduler

import (
	"slices"

	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Tokens and loops take turns. Package placement applies the turns, and the scheduler gives each
// task its owner and its role:
//
//	task                            owner            role
//	of a job                        the job's token  OfJob
//	of a loop that has begun        the loop         OfLoop
//	all others, and deployed calls  its own token    Single
//
// The parts of a loop's first round are single tasks, so a new loop waits for the earlier work of
// its token. In a farm without tokens, jobs and single tasks have one owner and one order.
// Below the level CommonTurns, only the jobs of tokens have an owner.
//
// The placement groups the tasks of an owner into shares: sets of tasks that compete for the same
// workers and limits. No task record has a share, so a replica that loads its state derives the
// shares again. updateSide must therefore follow each change of a live task that loops.TurnsIn can
// notice. The record Y/<hash> remembers the last turn of a share.

// beginTurns gives the live tasks of jobs their shares when the farm has reached the level
// FairTokens.
func (s *State) beginTurns() {
	// Only a task that needs a worker has joined the placement.
	for _, t := range s.live.Where(func(t *record.Task) bool { return t.Job != "" && t.Placing.Joined() }) {
		s.placement.SetTurns(&t.Placing, s.jobs.FindOpen(t.Job).TurnsOf(t, s.Level), t.State == record.Running)
	}
}

// Deployed calls for which a client waits take turns with all other deployed calls, such as timers
// and messages. Package placement applies the turns, and the scheduler gives each task its side:
// Awaited, Background or Pulled.
//
// Only the first task of a namespace queue is a candidate, so turns never change the order within
// an object. A call behind a due timer would therefore wait for the whole backlog in which that
// timer stands. Instead, the call pulls the first task of its namespace queue out of the backlog,
// until it is first itself.
//
// No record has a side. It follows from the source of the task and from its namespace queue, also
// while the task runs. So a replica that has just loaded its state counts the same attempts for
// each side.

// updateSide derives the shares of a live task again. It must follow the end of a caller's wait,
// and a change of the task's deployment, demand, token or loop.
func (s *State) updateSide(t *record.Task) {
	hasShares := s.Level >= since.CommonTurns || (s.Level >= since.ServedCallers && t.CallsMethod())
	if !hasShares {
		return
	}
	n := s.namespaces.Get(t.Namespace)
	if n == nil || !n.Has(t) {
		s.setSide(t, t.OwnSide(s.Level))
		return
	}
	if s.pulled[n] == t {
		delete(s.pulled, n)
	}
	n.CountAwaited(t, -1) // uncount it with its old side, and count it with the new one
	s.setSide(t, t.OwnSide(s.Level))
	n.CountAwaited(t, 1)
	s.updatePulled(n)
}

// setSide moves a task to a side, unless it has ended.
func (s *State) setSide(t *record.Task, side placement.Side) {
	if !t.Placing.Joined() {
		return
	}
	w := s.workers.Get(t.Worker)
	isBooked := w != nil && w.IsAssigned(t) // a task that is ending is still Running
	s.placement.SetTurns(&t.Placing, loops.TurnsIn(t, side, s.jobs.FindOpen(t.Job), s.steps.StepOf(t), s.Level), isBooked)
}

// updatePulled gives the side Pulled to the first task of a namespace queue while an awaited call
// stands behind it. It must follow each change of that queue.
func (s *State) updatePulled(n *record.Namespace) {
	before, now := s.pulled[n], n.ToPull()
	if before == now {
		return
	}
	delete(s.pulled, n)
	if now != nil { // first, because a share without tasks forgets its last turn
		s.pulled[n] = now
		s.setSide(now, placement.Pulled)
	}
	if before != nil {
		s.setSide(before, before.OwnSide(s.Level))
	}
}

// beginSides derives the shares of the live tasks again, when the farm has reached a level that
// changes them.
func (s *State) beginSides() {
	mayChange := func(t *record.Task) bool {
		keepsShares := s.Level < since.CommonTurns || s.jobs.FindOpen(t.Job).HasToken()
		return t.CallsMethod() || !keepsShares
	}
	tasks := s.live.Where(mayChange)
	// Take the candidates out of the placement's heaps while their shares change. The newest leave
	// first and return last, because a heap can then do both without sorting.
	var candidates []*record.Task
	for _, t := range slices.Backward(tasks) {
		if t.Placing.IsCandidate() {
			candidates = append(candidates, t)
			s.placement.Dequeue(&t.Placing)
		}
	}
	for _, t := range tasks {
		s.updateSide(t)
	}
	for _, t := range slices.Backward(candidates) {
		s.placement.Requeue(&t.Placing)
	}
}
