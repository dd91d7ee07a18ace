package scheduler

import "fmt"

// This file has the rows of the commands from and about workers. rules.go explains the columns.

func mayServe[C Command](C) Right { return MayWork | MayCompute }

// reviewWorkers fills the column "review" for a command that can change which tasks have a worker.
func reviewWorkers[C Command](s *State, _ C) { s.reviewServed() }

// reportRules is the row of the commands that belong to a running attempt. Its subtasks are checked
// one by one.
var reportRules = rules[Command]{
	right:     mayServe[Command],
	covers:    anyPatterns[Command], // a worker can report only its own attempts
	starts:    startsNothing[Command],
	lends:     no,
	adds:      never[Command],
	backlog:   never[Command],
	holds:     admitsItsValues[Command],
	audit:     nothing[Command],
	review:    nothing[Command],
	continues: never[Command],
	paused:    pauseAccepts[Command],
}

func (c *Complete) row() row       { return reportRules.of(c) }
func (c *SaveCheckpoint) row() row { return reportRules.of(c) }

var workerUpRules = rules[*WorkerUp]{
	right:     mayServe[*WorkerUp],
	covers:    (*State).coversWorkerUp,
	starts:    startsNothing[*WorkerUp],
	lends:     no,
	adds:      never[*WorkerUp],
	backlog:   never[*WorkerUp],
	holds:     holdsNothing[*WorkerUp],
	audit:     nothing[*WorkerUp],
	review:    reviewWorkers[*WorkerUp],
	continues: never[*WorkerUp],
	paused:    pauseAccepts[*WorkerUp],
}

func (c *WorkerUp) row() row { return workerUpRules.of(c) }

func (s *State) coversWorkerUp(t *Token, c *WorkerUp) Result {
	return s.access.coversWorker(t, c, s.Worker(c.Worker), s.Level)
}

// workerRules is the row of the commands with which the leader reports a change of a worker.
var workerRules = rules[Command]{
	right:     onlyNodes[Command],
	covers:    noPatterns[Command],
	starts:    startsNothing[Command],
	lends:     no,
	adds:      never[Command],
	backlog:   never[Command],
	holds:     holdsNothing[Command],
	audit:     nothing[Command],
	review:    reviewWorkers[Command],
	continues: never[Command],
	paused:    pauseAccepts[Command],
}

func (c *Return) row() row       { return workerRules.of(c) }
func (c *WorkerHeard) row() row  { return workerRules.of(c) }
func (c *WorkerLost) row() row   { return workerRules.of(c) }
func (c *WorkerOffers) row() row { return workerRules.of(c) }
func (c *WorkerSilent) row() row { return workerRules.of(c) }
func (c *WorkerSlots) row() row  { return workerRules.of(c) }

var drainWorkerRules = rules[*DrainWorker]{
	right:     mayManage[*DrainWorker],
	covers:    noPatterns[*DrainWorker],
	starts:    startsNothing[*DrainWorker],
	lends:     no,
	adds:      never[*DrainWorker],
	backlog:   never[*DrainWorker],
	holds:     holdsNothing[*DrainWorker],
	audit:     (*State).auditDrainWorker,
	review:    reviewWorkers[*DrainWorker],
	continues: never[*DrainWorker],
	paused:    pauseAccepts[*DrainWorker],
}

func (c *DrainWorker) row() row { return drainWorkerRules.of(c) }

func (s *State) auditDrainWorker(c *DrainWorker) {
	if s.access.actor != "" { // otherwise a worker stops by itself
		s.access.auditDrain(c.Worker, c.Drain, s.moment())
	}
}

func (a *accessControl) auditDrain(worker string, drains bool, at moment) {
	a.audit(at, adminEvents, "node.drain", worker, fmt.Sprintf("draining=%t", drains))
}

var orderWorkerRules = rules[*OrderWorker]{
	right:     mayManage[*OrderWorker],
	covers:    noPatterns[*OrderWorker],
	starts:    startsNothing[*OrderWorker],
	lends:     no,
	adds:      never[*OrderWorker],
	backlog:   never[*OrderWorker],
	holds:     holdsNothing[*OrderWorker],
	audit:     (*State).auditOrderWorker,
	review:    reviewWorkers[*OrderWorker],
	continues: never[*OrderWorker],
	paused:    pauseAccepts[*OrderWorker],
}

func (c *OrderWorker) row() row { return orderWorkerRules.of(c) }

func (s *State) auditOrderWorker(c *OrderWorker) {
	if c.Order == OrderStop {
		s.access.audit(s.moment(), adminEvents, "worker.stop", c.Worker, "")
		return
	}
	s.access.auditDrain(c.Worker, c.Order == OrderDrain, s.moment())
}
