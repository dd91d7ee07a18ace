package loops

import (
	"slices"

	"farm/scheduler/internal/access"
	"farm/scheduler/record"
)

// The loss of one working copy drops the whole store interval (see loss.go). So nothing within an
// interval needs to be durable, and its rounds need no log. From the feature level
// since.FastPathRounds on, they run on the fast path: the leader passes the supersteps on in memory
// (package leases), and the workers make the calls. The state sees two rounds of tasks, and neither
// runs code:
//
//	opening           one task for each member chooses a worker and loads the member there; the
//	                  member's calls on the fast path are modelled on that task
//	on the fast path  the loop has no task; AdvanceFastPath brings output, values and the round
//	reporting         the parts of the last round report what their members have done in it: a
//	                  value, files, a vote to end the loop, a failure, and undelivered messages
//
// So a fast-path run has a single way out, and the rules of the log deal with everything unusual.
// Suppose that c3 sends a message with a priority in the second superstep of round 40. The leader
// ends the fast-path run with that superstep. The parts of round 40 then submit all messages of the
// superstep, and the log delivers them in the usual order. Round 41 can open the next fast-path
// run, on the same working copies.

// In texts for users, a fast-path run is a "sprint", and a superstep is a "wave".

// fastPathRun has the stored facts about the fast-path run of a loop. It is zero while there is
// none.
type fastPathRun struct {
	phase            fastPathPhase
	Number           uint64 // no other fast-path run of the farm has it
	first            uint64 // its first round
	acceptedCommands uint64 // how many AdvanceFastPath commands the state has accepted

	// These fields describe the end of the run.
	superstep uint64 // the last one that has run outside the log
	// unheard has the workers whose answers to that superstep the leader has not used. The outputs
	// of their calls come with the reports of their parts instead.
	unheard []string
}

// fastPathPhase is the stage of a fast-path run: opening, on the fast path, or reporting.
type fastPathPhase uint64

// The phases, in their order.
const (
	noFastPath fastPathPhase = iota
	OpeningFastPath
	OnFastPath
	ReportingFastPath
)

// IsIn reports whether a store interval that goes on has a fast-path run in the given phase.
func (h *storeIntervals) IsIn(phase fastPathPhase) bool {
	return h.Phase == Computing && h.FastPath.phase == phase
}

// OpenFastPath lets the tasks of the round that has just begun open a fast-path run, with a number
// that the farm has never used.
func (x *Step) OpenFastPath(number uint64) {
	x.StoreInterval.FastPath = fastPathRun{phase: OpeningFastPath, Number: number, first: x.Round}
}

// OpensFastPath reports whether a live task of a loop, which can be nil, opens a fast-path run.
func (x *Step) OpensFastPath(t *record.Task) bool {
	return x != nil && x.StoreInterval.IsIn(OpeningFastPath) && t.IsPart()
}

// BeginFastPath follows the success of all opening tasks, and reports whether the leader takes
// over. If a worker that has joined meanwhile hinders that, the round begins again in the log.
func (d *WorkingCopyHomes) BeginFastPath(x *Step, tokens *access.TokenList, now int64) bool {
	homeWorkers, _ := d.homeWorkersOf(x) // the leader notices a lost one
	if slices.ContainsFunc(homeWorkers, func(w *record.Worker) bool { return HindersFastPath(tokens, w, x) }) {
		d.steps.AbandonStoreInterval(x, now)
		return false
	}
	x.StoreInterval.FastPath.phase = OnFastPath
	x.StoreInterval.Pace.Since = 0 // the leader measures the rounds
	return true
}

// DescribeFastPath returns what the leader must know about the fast-path run of a loop, as far as
// the loop decides that alone. The second result is true while the run is on the fast path or
// reporting.
func (x *Step) DescribeFastPath() (v record.FastPathInfo, exists bool) {
	h := &x.StoreInterval
	if !h.IsIn(OnFastPath) && !h.IsIn(ReportingFastPath) {
		return v, false
	}
	v = record.FastPathInfo{Loop: x.ID, Number: h.FastPath.Number, Group: x.Group, Round: x.Round, Told: h.FastPath.acceptedCommands, Ended: h.IsIn(ReportingFastPath)}
	v.Attached = x.Task.Options.Attached
	if !v.Ended {
		v.Last, v.Until = x.lastOfStoreInterval(), h.dueAt()
		// A cut is the order to give up a round that a stopping loop cannot complete.
		v.Stops = x.StopsAfterRound() || x.cut.isOrdered()
	}
	return v, true
}

// JudgeFastPath completes the description of an active fast-path run. It sets Lost if a member has
// lost its worker. It sets EndsWithRound if the loop must store soon: a worker's lifetime may not
// suffice for another round, or a round takes about as long as a worker's --drain-timeout.
func (d *WorkingCopyHomes) JudgeFastPath(x *Step, v *record.FastPathInfo, at record.Moment) {
	homeWorkers, areAll := d.homeWorkersOf(x)
	if !areAll {
		name := x.Group[slices.IndexFunc(x.Group, func(name string) bool { return d.HomeOf(name) == nil })]
		v.Lost = DescribeLostHomeWorker(name)
		return
	}
	if x.StoreInterval.Wanted == bySlowRound || slices.ContainsFunc(homeWorkers, func(w *record.Worker) bool { return x.EndsTooSoon(w, at) }) {
		v.EndsWithRound = true
	}
}

// AdvanceFastPath applies the leader's account of a fast-path run: its progress, its end or its
// loss.
func (l *Store) AdvanceFastPath(c *record.AdvanceFastPath, at record.Moment) record.Result {
	x := l.open[c.Loop]
	if x == nil || !x.StoreInterval.IsIn(OnFastPath) || x.StoreInterval.FastPath.Number != c.FastPath {
		return record.Refuse(record.Stale, "loop %.200s is not in that sprint", c.Loop)
	}
	h := &x.StoreInterval
	// The leader numbers its commands for one run from 1. c.Lost is the cause of a loss, or empty.
	isNext := c.Serial == h.FastPath.acceptedCommands+1
	lost := c.Lost // the state can find a cause of its own below
	switch {
	case !isNext && c.Lost != "":
		// A loss counts with any number, because a new leader need not know the last command of its
		// predecessor. The progress in such a command is ignored.
	case c.Serial <= h.FastPath.acceptedCommands:
		return record.Result{Code: record.Duplicate}
	case !isNext || !fits(c, x):
		lost = "the leader has miscounted the rounds since the last store"
	case c.Round > x.Rounds:
		// A command has lowered x.Rounds while the leader was further than the state knew. The
		// working copies cannot go back to the new last round.
		lost = "a command has lowered its rounds below the round that it had reached"
	default:
		l.recordProgress(x, c, at)
	}
	if lost != "" {
		l.LoseStoreInterval(x, lost, at.Now)
	} else if c.End != nil {
		l.endFastPath(x, c.End, at)
	}
	return record.Result{Code: record.OK}
}

// fits reports whether the numbers of a command are possible in the fast-path run of a loop.
func fits(c *record.AdvanceFastPath, x *Step) bool {
	isMisplaced := func(n record.FastPathOutput) bool {
		return n.Round < x.StoreInterval.FastPath.first || n.Round > c.Round || n.Position >= uint64(len(x.Group))
	}
	if c.End != nil && (c.End.Superstep >= record.MaxMessageDepth || c.End.Elapsed < 0) {
		return false
	}
	// Notes has the outputs of the calls.
	return c.Round >= x.Round && !slices.ContainsFunc(c.Notes, isMisplaced)
}

func (l *Store) recordProgress(x *Step, c *record.AdvanceFastPath, at record.Moment) {
	h := &x.StoreInterval
	h.FastPath.acceptedCommands++
	if c.Round > x.Round {
		h.explain(NoCause) // the round was not stored, so there is no cause of a store to show
		h.Pace.Round = RecentPeak(h.Pace.Round, c.Slowest)
	}
	l.counts.FastPathRounds += c.Round - x.Round
	l.counts.FastPathMessages += c.DirectMessages
	x.Round = c.Round
	l.addCallOutputs(x, c.Notes, at.Level)
	l.Changed(x, at.Now)
}

// endFastPath lets State.createParts create the parts that report the present round.
func (l *Store) endFastPath(x *Step, end *record.FastPathEnd, at record.Moment) {
	h := &x.StoreInterval
	h.FastPath.phase, h.FastPath.superstep, h.FastPath.unheard = ReportingFastPath, end.Superstep, end.Unheard
	h.Backoff.followFastPath(h.FastPath.first, x.Round)
	// The present round has begun on the fast path. Since must not be 0, which means unmeasured.
	h.Pace.Since = max(at.Now-end.Elapsed, 1)
	x.resetRound()
	if end.IsFull {
		l.addNotice(x, FullSuperstepNotice, at.Level)
	}
}

// FullSuperstepNotice is the warning of a loop whose fast-path run has ended with
// FastPathEnd.IsFull.
const FullSuperstepNotice = "the messages of a round are too many or too large to stay in memory, so they pass through the log, which is much slower: " +
	"send fewer or smaller messages in each round"

// ReportsFastPath reports whether a live task is a part of the last round of a fast-path run, which
// only reports what its member has done. x can be nil.
func (x *Step) ReportsFastPath(t *record.Task) bool {
	return x != nil && x.StoreInterval.IsIn(ReportingFastPath) && t.IsPart()
}

// Limits of the messages that the part of a fast-path run's last round reports. They stem from many
// calls, so the limits of one task would be too low. Package superstep has the same numbers for the
// workers.
const (
	MaxUndelivered      = 20_000
	MaxUndeliveredBytes = 4 << 20
)

// SubmitLimits returns the greatest number of submissions in the report of a task, and their
// greatest size.
func (l *Store) SubmitLimits(t *record.Task, level uint64) (count, bytes int) {
	if l.StepOf(t).ReportsFastPath(t) {
		return MaxUndelivered, MaxUndeliveredBytes
	}
	return record.SubmitLimit(level), record.MaxSubmitBytes
}

// CountFastPathSupersteps adds the supersteps that have run outside the log to the depth of a new
// message. So an endless exchange of messages ends at the same superstep as without the fast path.
func (x *Step) CountFastPathSupersteps(message, parent *record.Task) {
	if x.ReportsFastPath(parent) {
		message.Depth += uint32(x.StoreInterval.FastPath.superstep)
	}
}

// lossAroundFastPath returns the cause for which the report of a task that opens or reports a
// fast-path run loses the store interval, or "".
//
// A report with the messages of many calls can exceed a limit that each call has kept. That is no
// failure of the loop. The log therefore repeats these rounds itself, and judges each call. The
// next fast-path run may end in the same way, so the loop first stores some ordinary rounds, as
// after a shortage of memory.
func (x *Step) lossAroundFastPath(t *record.Task, c *record.Complete, checked record.Result) string {
	hasRunCode := len(c.Submits) > 0 || c.Files != nil
	if x.OpensFastPath(t) && hasRunCode {
		return "worker " + t.Worker + " has run code in a task that only loads namespace " + t.Namespace
	}
	isOversized := c.Oversized || checked.Code == record.Limit
	if !x.ReportsFastPath(t) || !isOversized {
		return ""
	}
	h := &x.StoreInterval
	cause := "the messages and the output of namespace " + t.Namespace + " in one wave did not fit into the log at once"
	h.Backoff.Skip(x.Round)
	h.beginShortage(cause) // the next rounds are ordinary ones, and the user sees why
	if c.Oversized {
		return cause + ": " + c.Cause
	}
	return cause + ": " + checked.Detail
}

// CountFastPathMembers follows each change of a step. A fast-path run has no tasks, so Worker.Busy
// needs the number of its members on each worker. No rule reads these numbers.
func (d *WorkingCopyHomes) CountFastPathMembers(x *Step) {
	if x.areMembersCounted == x.StoreInterval.IsIn(OnFastPath) {
		return
	}
	x.areMembersCounted = !x.areMembersCounted
	if !x.areMembersCounted {
		for _, w := range d.workers.All() {
			w.FastPathMembers = slices.DeleteFunc(w.FastPathMembers, func(id string) bool { return id == x.ID })
		}
		return
	}
	for _, name := range x.Group {
		if w := d.HomeOf(name); w != nil {
			w.FastPathMembers = append(w.FastPathMembers, x.ID)
		}
	}
}

// CountReturnedFastPathMembers follows the registration of a worker. A lost worker that returns
// before the leader has given up its fast-path runs still holds their members.
func (d *WorkingCopyHomes) CountReturnedFastPathMembers(w *record.Worker) {
	for _, x := range d.steps.loops {
		if !x.areMembersCounted {
			continue
		}
		for _, name := range x.Group {
			if d.HomeOf(name) == w {
				w.FastPathMembers = append(w.FastPathMembers, x.ID)
			}
		}
	}
}
