package scheduler

import (
	"slices"

	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// So that no user can starve the others, the work of different tokens and loops gets the free slots
// in turns. Package placement applies the turns. This file tells it the owner and the role of each
// task:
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
// shares again. updateShares must therefore run after each change of a live task that affects
// [loops.TurnsIn]. The record Y/<hash> remembers the last turn of a share.

// deriveJobShares gives the live tasks of jobs their shares when the farm has reached the level
// FairTokens.
func (s *State) deriveJobShares() {
	// Only a task that needs a worker has joined the placement.
	for _, task := range s.live.Where(func(t *record.Task) bool { return t.Job != "" && t.Placing.Joined() }) {
		turns := s.jobs.FindOpen(task.Job).TurnsOf(task, s.Level)
		isBooked := task.State == record.Running
		s.placement.SetTurns(&task.Placing, turns, isBooked)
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

// updateShares derives the shares of a live task again. Call it when the task's client stops
// waiting, and after a change of the task's deployment, demand, token or loop.
func (s *State) updateShares(task *record.Task) {
	hasShares := s.Level >= since.CommonTurns || (s.Level >= since.ServedCallers && task.CallsMethod())
	if !hasShares {
		return
	}
	ns := s.namespaces.Get(task.Namespace)
	if ns == nil || !ns.Has(task) {
		s.setSide(task, task.OwnSide(s.Level))
		return
	}
	if s.pulledTasks[ns] == task {
		delete(s.pulledTasks, ns) // updatePulled decides again
	}
	// The namespace counts its awaited calls, so uncount the task while its side changes.
	ns.CountAwaited(task, -1)
	s.setSide(task, task.OwnSide(s.Level))
	ns.CountAwaited(task, 1)
	s.updatePulled(ns)
}

// setSide moves a task to a side, and sets its owner and role. It skips a task that is not in the
// placement, because the task has ended or needs no worker.
func (s *State) setSide(task *record.Task, side placement.Side) {
	if !task.Placing.Joined() {
		return
	}
	worker := s.workers.Get(task.Worker)
	isBooked := worker != nil && worker.IsAssigned(task) // a task that is ending is still Running
	turns := loops.TurnsIn(task, side, s.jobs.FindOpen(task.Job), s.steps.StepOf(task), s.Level)
	s.placement.SetTurns(&task.Placing, turns, isBooked)
}

// updatePulled gives the side Pulled to the first task of a namespace queue while an awaited call
// stands behind it. Call it after each change of that queue.
func (s *State) updatePulled(ns *record.Namespace) {
	previous, next := s.pulledTasks[ns], ns.ToPull()
	if previous == next {
		return
	}
	delete(s.pulledTasks, ns)
	// The new task joins the side before the old task leaves it, because a share without tasks
	// forgets its last turn.
	if next != nil {
		s.pulledTasks[ns] = next
		s.setSide(next, placement.Pulled)
	}
	if previous != nil {
		s.setSide(previous, previous.OwnSide(s.Level))
	}
}

// deriveAllShares derives the shares of the live tasks again, when the farm has reached a level
// that changes them.
func (s *State) deriveAllShares() {
	mayChange := func(task *record.Task) bool {
		keepsShares := s.Level < since.CommonTurns || s.jobs.FindOpen(task.Job).HasToken()
		return task.CallsMethod() || !keepsShares
	}
	tasks := s.live.Where(mayChange)
	// Take the candidates out of the placement's heaps while their shares change. The newest leave
	// first and return last, because a heap can then do both without sorting.
	var candidates []*record.Task
	for _, task := range slices.Backward(tasks) {
		if task.Placing.IsCandidate() {
			candidates = append(candidates, task)
			s.placement.Dequeue(&task.Placing)
		}
	}
	for _, task := range tasks {
		s.updateShares(task)
	}
	for _, task := range slices.Backward(candidates) {
		s.placement.Requeue(&task.Placing)
	}
}
