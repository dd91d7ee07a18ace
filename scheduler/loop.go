package scheduler

import (
	"cmp"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// FilesCanGiveWay reports whether FreeFiles would remove files at a log time.
func (s *State) FilesCanGiveWay(now int64) bool {
	at := s.moment()
	at.Now = max(at.Now, now)
	return s.retention.CanFreeFiles(s.full != "", at)
}

// LoopsBySpace returns the IDs of the loops that a token sees, the largest first. It compares the
// size of their files, then the size of their output, and then prefers the newer loop. With
// onlyClosed, it leaves out the loops that State.Loops lists.
//
// A loop history records the ID of its loop only from feature level 11 on. An older loop is found
// only through its files.
func (s *State) LoopsBySpace(token *record.Token, onlyClosed bool, limit int) (ids []string) {
	return s.steps.LoopsBySpace(token, onlyClosed, limit)
}

// LoopHistory returns the history of a loop, or nil if the token sees no such loop. A nil token
// sees all.
func (s *State) LoopHistory(id string, token *record.Token, q record.LoopHistoryQuery) *record.LoopHistory {
	return s.steps.ReadHistory(id, token, q, &s.namespaces, s.tasks, s.Level)
}

// A loop begins a round when all parts and messages of the round before have succeeded. Nothing
// grows with the rounds: each part replaces the finished part of its namespace, and messages are
// not kept (see storeFinished). Only the loop history remembers earlier rounds (see
// loops/history.go).
//
// A loop stores no state of its own. The state follows from its counters, and loopState sums it up:
//
//	state            condition                      next event
//	between rounds   round == done                  the next round begins at once
//	creating parts   round > done, LacksParts       each log entry creates a portion of the parts
//	in a round       round > done, live > 0         the supersteps of messages run one after the other
//	failed           NeedsRepair, nothing can run   the user resumes, retries or removes the failures
//	stopped          IsStopped                      the user continues it, or it expires
//	succeeded        HasSucceeded                   its record moves to the disk
//	undone, removed  undone or ending               its tasks are removed, see step_undo.go
//
// For example, a loop with round 8 and done 7 has completed seven rounds. A stop sets stopping, but
// the loop counts as stopped only when round 8 has ended too. Within a store interval, done stays
// at the last stored round while round goes on (see loop_interval.go).

// bufferStalled buffers the messages behind those that have just failed.
func (s *State) bufferStalled(x *loops.Step) {
	for len(x.Stalled) > 0 {
		s.bufferAgain(x, active.TakeFirst(&x.Stalled))
	}
}

// advanceLoop does the work of advanceStep for a loop.
func (s *State) advanceLoop(x *loops.Step) {
	if !s.advanceStoreInterval(x) {
		return
	}
	s.bufferStalled(x)
	if s.steps.StoreForEffects(x, s.moment()) {
		return
	}
	if x.HasCompletedRound() {
		s.endRound(x)
	}
	if x.Round == x.Done {
		if x.HasSucceeded() || x.StopsAfterRound() || x.HasFailed() {
			return
		}
		continues, abandoned := s.gate.BetweenRounds(x, s.Order, !s.pending.Ended.IsEmpty(), s.moment())
		s.cancelled = append(s.cancelled, abandoned...)
		if !continues {
			return
		}
		allocations := s.slotReservations.PrepareStoreInterval(x, s.moment())
		s.beginStoreInterval(x)
		s.slotReservations.LayOut(allocations, s.moment())
		x.BeginRound(s.moment())
		s.considerFastPath(x)
	}
	s.createParts(x)
	if x.LacksParts() || x.NeedsRepair() {
		return
	}
	if s.steps.AdvanceSuperstep(x, s.moment()) {
		s.releaseSuperstep(x)
	}
}

// endRound follows the success of all tasks of a round.
func (s *State) endRound(x *loops.Step) {
	s.steps.CountRound(x)
	if x.StoreInterval.Phase == loops.Computing {
		s.endUncommittedRound(x)
		return
	}
	s.homeWorkers.EndOrdinaryRound(x, s.moment())
}

// createParts creates a portion of the missing parts of a round.
func (s *State) createParts(x *loops.Step) {
	for x.LacksParts() && !x.Refused && s.mayDo(record.Stepping) {
		position := int(x.Created)
		part, r := s.partOf(x, position)
		// Full memory holds up only the first part of a round. A round that has begun must end,
		// because only its end frees the memory of its messages.
		beginsRound := r.Code == record.OK && position == 0 && !x.StoreInterval.IsIn(loops.ReportingFastPath)
		if beginsRound && s.memoryIsFull() && s.addsToBacklog(part) {
			r = s.lackOfMemory(x.By)
		}
		if !s.steps.MayCreatePart(x, r, s.Clock) {
			return
		}
		// The parts of the last stored round stay during a store interval. If the interval is lost,
		// their results are the newest again.
		followsStoredRound := x.StoreInterval.IsOpen() && x.Round-1 <= x.Done
		if !followsStoredRound {
			s.retention.ForgetPart(x, x.Round-1, position, s.moment())
		}
		s.createPart(x, part)
		x.Created++
	}
}

// createPart creates a part, and charges it to the work budget of this log entry. It charges the
// code separately, because each part stores a copy, and the footprint of a task leaves out large
// code.
func (s *State) createPart(x *loops.Step, part *record.Submit) {
	s.entry.Spend(record.Stepping, s.createTask(part, nil, x.By))
	s.entry.Spent[record.Stepping] += uint64(len(part.Body))
}

// partOf returns the submission of a part in the current round, and checks it like a client's.
func (s *State) partOf(x *loops.Step, position int) (*record.Submit, record.Result) {
	c := x.Task.In(x.ID, x.Group[position]) // the checks would refuse the part's own ID, so it comes later
	c.Options = c.Options.Clone()
	c.Options.Needs = x.WithLevel(c.Options.Needs)
	s.SetDetached(c)
	r := s.deployments.OwnCodeAllowed(c)
	c = s.withProgram(c, nil)
	r = record.FirstRefusal(r, s.submitAllowed(c, nil, nil))
	c.ID = x.NewPartID(position)
	if !x.RunsNoCode(s.Level) {
		r = record.FirstRefusal(s.permitsWork(x.By, c), r)
	}
	c.Step = x.ID
	c.Options.Keep = cmp.Or(c.Options.Keep, record.Retention) // in that retention class it displaces no other task
	if t := s.Task(c.ID); t != nil && !t.IsPart() {
		r = record.Refuse(record.Conflict, "another task has the ID %s", c.ID)
	}
	return c, r
}

// cutGrace is the time in which a round can still end by itself after CutRound. So a double click
// on "Stop" does not cancel a short round.
const cutGrace = record.Second

// followLoops updates the marks of a namespace before a task changes it.
func (s *State) updateMarkers(n *record.Namespace, t *record.Task, c *record.Delta) {
	s.steps.UpdateMarkers(&s.namespaces, n, t, c, s.tasks, &s.counters)
}

// Membership describes a namespace in the group of a running loop that orders the other work there.
type Membership struct {
	Loop        string // empty if there is no such loop
	WholeRounds bool   // AfterRounds shows the end of a round
	HidesTasks  bool   // it also shows no effect of the unfinished tasks

	isExposed bool // see GroupGate.Exposes
}

// Membership returns the role of a namespace in a running loop.
func (s *State) Membership(name string) Membership {
	x := s.steps.SteeringLoop(name)
	m := Membership{isExposed: s.gate.Exposes(name)}
	if x.IsSteerable() {
		m.Loop, m.WholeRounds = x.ID, x.ShowsWholeRounds()
		m.HidesTasks = x.HidesTasks()
	}
	return m
}

// considerFastPath lets the tasks of a round that has just begun open a fast-path run, if they can.
func (s *State) considerFastPath(x *loops.Step) {
	if !x.FastPathMayPay(s.Level) {
		return
	}
	if !s.callsPassFreely(x) || !s.homeWorkers.CanUseFastPath(x, &s.access.Tokens) || x.MayLoseDirectMessageFiles(s.workers.All(), s.Level) {
		return
	}
	s.Order++
	x.OpenFastPath(s.Order)
}

// callsPassFreely reports whether the farm would accept and start each call of a loop as a task.
func (s *State) callsPassFreely(x *loops.Step) bool {
	for _, isPart := range []bool{true, false} {
		call := x.Task.In(x.ID, x.Group[0])
		call.Options = x.CallOptions(isPart)
		if s.placement.Queue(call.Options.QueueName()).Restricts(call.Options.Key) || s.permitsWork(x.By, call).Code != record.OK {
			return false
		}
	}
	return s.assignsTasks()
}
