package loops

import (
	"slices"

	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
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
// OpenFastPath, BeginFastPath and endFastPath begin these three phases. A fast-path run thus has a
// single way out, and the rules of the log deal with everything unusual. Suppose that c3 sends a
// message with a priority in the second superstep of round 40. The leader ends the fast-path run
// with that superstep. The parts of round 40 then submit all messages of the superstep, and the log
// delivers them in the usual order. Round 41 can open the next fast-path run, on the same working
// copies.

// In texts for users, a fast-path run is a "sprint", and a superstep is a "wave".

// fastPathRun has the stored facts about the fast-path run of a loop. It is zero while there is
// none.
type fastPathRun struct {
	phase            fastPathPhase
	Number           uint64 // no other fast-path run of the farm has it
	firstRound       uint64 // its first round
	acceptedCommands uint64 // how many AdvanceFastPath commands the state has accepted
	messages         uint64 // how many it has delivered; 0 below the level DefaultStoreIntervals

	// These fields describe the end of the run.
	lastSuperstep uint64 // the last superstep that has run outside the log
	// unheardWorkers has the workers whose answers to that superstep the leader has not used. The
	// outputs of their calls come with the reports of their parts instead.
	unheardWorkers []string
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
func (si *storeIntervals) IsIn(phase fastPathPhase) bool {
	return si.Phase == Computing && si.FastPath.phase == phase
}

// OpenFastPath lets the tasks of the round that has just begun open a fast-path run, with a number
// that the farm has never used.
func (s *Step) OpenFastPath(number uint64) {
	s.StoreInterval.FastPath = fastPathRun{phase: OpeningFastPath, Number: number, firstRound: s.Round}
}

// OpensFastPath reports whether a live task of a loop, which can be nil, opens a fast-path run.
func (s *Step) OpensFastPath(task *record.Task) bool {
	return s != nil && s.StoreInterval.IsIn(OpeningFastPath) && task.IsPart()
}

// BeginFastPath is called when all opening tasks have succeeded, and reports whether the leader
// takes over. If a home worker cannot use the fast path, for example a worker that has joined
// meanwhile, the store interval is abandoned, and the round begins again in the log.
func (h *WorkingCopyHomes) BeginFastPath(step *Step, tokens *access.TokenList, now int64) bool {
	homeWorkers, _ := h.homeWorkersOf(step) // the leader notices a lost worker through JudgeFastPath
	hinders := func(w *record.Worker) bool { return HindersFastPath(tokens, w, step) }
	if slices.ContainsFunc(homeWorkers, hinders) {
		h.steps.AbandonStoreInterval(step, now)
		return false
	}
	step.StoreInterval.FastPath.phase = OnFastPath
	step.StoreInterval.Pace.Since = 0 // the leader measures the rounds
	return true
}

// DescribeFastPath returns what the leader must know about the fast-path run of a loop, as far as
// the loop decides that alone. The run exists for the leader while it is on the fast path or
// reporting.
func (s *Step) DescribeFastPath() (info record.FastPathInfo, exists bool) {
	interval := &s.StoreInterval
	if !interval.IsIn(OnFastPath) && !interval.IsIn(ReportingFastPath) {
		return info, false
	}
	info = record.FastPathInfo{
		Loop:     s.ID,
		Number:   interval.FastPath.Number,
		Group:    s.Group,
		Round:    s.Round,
		Told:     interval.FastPath.acceptedCommands,
		Ended:    interval.IsIn(ReportingFastPath),
		Attached: s.Task.Options.Attached,
	}
	if !info.Ended {
		info.Last = s.lastOfStoreInterval()
		info.Until = interval.dueAt()
		// A cut is the order to give up a round that a stopping loop cannot complete.
		info.Stops = s.StopsAfterRound() || s.cut.isOrdered()
	}
	return info, true
}

// JudgeFastPath completes the description of an active fast-path run. It sets Lost if a member has
// lost its worker. It sets EndsWithRound if the loop must store soon: a worker's lifetime may not
// suffice for another round, or a round takes about as long as a worker's --drain-timeout.
func (h *WorkingCopyHomes) JudgeFastPath(step *Step, info *record.FastPathInfo, at record.Moment) {
	homeWorkers, allHaveHome := h.homeWorkersOf(step)
	if !allHaveHome {
		position := slices.IndexFunc(step.Group, func(name string) bool { return h.HomeOf(name) == nil })
		info.Lost = DescribeLostHomeWorker(step.Group[position])
		return
	}
	endsTooSoon := func(w *record.Worker) bool { return step.EndsTooSoon(w, at) }
	if step.StoreInterval.Wanted == bySlowRound || slices.ContainsFunc(homeWorkers, endsTooSoon) {
		info.EndsWithRound = true
	}
}

// AdvanceFastPath applies the leader's account of a fast-path run: its progress, its end or its
// loss.
func (s *Store) AdvanceFastPath(cmd *record.AdvanceFastPath, at record.Moment) record.Result {
	step := s.open[cmd.Loop]
	if step == nil || !step.StoreInterval.IsIn(OnFastPath) || step.StoreInterval.FastPath.Number != cmd.FastPath {
		return record.Refuse(record.Stale, "loop %.200s is not in that sprint", cmd.Loop)
	}
	// The leader numbers its commands for one run from 1.
	accepted := step.StoreInterval.FastPath.acceptedCommands
	isNext := cmd.Serial == accepted+1
	var lossCause string
	switch {
	case !isNext && cmd.Lost != "":
		// A loss counts with any number, because a new leader need not know the last command of its
		// predecessor. The progress in such a command is ignored.
		lossCause = cmd.Lost
	case cmd.Serial <= accepted:
		return record.Result{Code: record.Duplicate}
	case !isNext || !isPlausible(cmd, step):
		lossCause = "the leader has miscounted the rounds since the last store"
	case cmd.Round > step.Rounds:
		// A command has lowered the number of rounds while the leader was further than the state
		// knew. The working copies cannot go back to the new last round.
		lossCause = "a command has lowered its rounds below the round that it had reached"
	default:
		s.recordProgress(step, cmd, at)
		lossCause = cmd.Lost // usually empty
	}
	if lossCause != "" {
		s.LoseStoreInterval(step, lossCause, at.Now)
	} else if cmd.End != nil {
		s.endFastPath(step, cmd.End, at)
	}
	return record.Result{Code: record.OK}
}

// isPlausible reports whether the numbers of a command are possible in the fast-path run of a loop.
func isPlausible(cmd *record.AdvanceFastPath, step *Step) bool {
	if cmd.End != nil && (cmd.End.Superstep >= record.MaxMessageDepth || cmd.End.Elapsed < 0) {
		return false
	}
	isOutOfRange := func(output record.FastPathOutput) bool {
		isInRun := step.StoreInterval.FastPath.firstRound <= output.Round && output.Round <= cmd.Round
		return !isInRun || output.Position >= uint64(len(step.Group))
	}
	// Notes has the outputs of the calls.
	return cmd.Round >= step.Round && !slices.ContainsFunc(cmd.Notes, isOutOfRange)
}

// recordProgress takes the round and the outputs of the calls from a checked command.
func (s *Store) recordProgress(step *Step, cmd *record.AdvanceFastPath, at record.Moment) {
	interval := &step.StoreInterval
	interval.FastPath.acceptedCommands++
	if cmd.Round > step.Round {
		interval.recordCause(NoCause) // the round was not stored, so there is no cause of a store to show
		interval.Pace.Round = RecentPeak(interval.Pace.Round, cmd.Slowest)
	}
	if at.Level >= since.DefaultStoreIntervals {
		interval.FastPath.messages += cmd.DirectMessages
	}
	s.counts.FastPathRounds += cmd.Round - step.Round
	s.counts.FastPathMessages += cmd.DirectMessages
	step.Round = cmd.Round
	s.addCallOutputs(step, cmd.Notes, at.Level)
	s.Changed(step, at.Now)
}

// endFastPath lets State.createParts create the parts that report the present round.
func (s *Store) endFastPath(step *Step, end *record.FastPathEnd, at record.Moment) {
	interval := &step.StoreInterval
	interval.FastPath.phase = ReportingFastPath
	interval.FastPath.lastSuperstep = end.Superstep
	interval.FastPath.unheardWorkers = end.Unheard
	interval.Backoff.recordRun(step.Round, step.fastPathHasPaid())
	// The present round has begun on the fast path. Since must not be 0, which means unmeasured.
	interval.Pace.Since = max(at.Now-end.Elapsed, 1)
	step.resetRound()
	if end.IsFull {
		s.addNotice(step, FullSuperstepNotice, at.Level)
	}
}

// FullSuperstepNotice is the warning of a loop whose fast-path run has ended with
// FastPathEnd.IsFull.
const FullSuperstepNotice = "the messages of a round are too many or too large to stay in memory, so they pass through the log, which is much slower: " +
	"send fewer or smaller messages in each round"

// ReportsFastPath reports whether a live task is a part of the last round of a fast-path run, which
// only reports what its member has done. s can be nil.
func (s *Step) ReportsFastPath(task *record.Task) bool {
	return s != nil && s.StoreInterval.IsIn(ReportingFastPath) && task.IsPart()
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
func (s *Store) SubmitLimits(task *record.Task, level uint64) (count, bytes int) {
	if s.StepOf(task).ReportsFastPath(task) {
		return MaxUndelivered, MaxUndeliveredBytes
	}
	return record.SubmitLimit(level), record.MaxSubmitBytes
}

// CountFastPathSupersteps adds the supersteps that have run outside the log to the depth of a new
// message. So an endless exchange of messages ends at the same superstep as without the fast path.
func (s *Step) CountFastPathSupersteps(message, parent *record.Task) {
	if s.ReportsFastPath(parent) {
		message.Depth += uint32(s.StoreInterval.FastPath.lastSuperstep)
	}
}

// lossAroundFastPath returns the cause for which the report of a task that opens or reports a
// fast-path run loses the store interval, or "".
//
// An opening task must run no code, so subtasks or files in its report lose the interval.
//
// A report with the messages of many calls can exceed a limit that each call has kept. That is no
// failure of the loop. The log therefore repeats these rounds itself, and judges each call. The
// next fast-path run may end in the same way, so the loop first stores some ordinary rounds, as
// after a shortage of memory.
func (s *Step) lossAroundFastPath(task *record.Task, report *record.Complete, checked record.Result) string {
	hasRunCode := len(report.Submits) > 0 || report.Files != nil
	if s.OpensFastPath(task) && hasRunCode {
		return "worker " + task.Worker + " has run code in a task that only loads namespace " + task.Namespace
	}
	isOversized := report.Oversized || checked.Code == record.Limit
	if !s.ReportsFastPath(task) || !isOversized {
		return ""
	}
	interval := &s.StoreInterval
	cause := "the messages and the output of namespace " + task.Namespace + " in one wave did not fit into the log at once"
	interval.Backoff.Skip(s.Round)
	interval.beginShortage(cause) // the next rounds are ordinary ones, and the user sees why
	if report.Oversized {
		return cause + ": " + report.Cause
	}
	return cause + ": " + checked.Detail
}

// CountFastPathMembers updates Worker.FastPathMembers after each change of a step. A fast-path run
// has no tasks, so Worker.Busy needs the number of its members on each worker. No rule reads these
// numbers.
func (h *WorkingCopyHomes) CountFastPathMembers(step *Step) {
	isOnFastPath := step.StoreInterval.IsIn(OnFastPath)
	if step.isCountedOnWorkers == isOnFastPath {
		return
	}
	step.isCountedOnWorkers = isOnFastPath
	if !isOnFastPath {
		for _, worker := range h.workers.All() {
			worker.FastPathMembers = slices.DeleteFunc(worker.FastPathMembers, func(id string) bool { return id == step.ID })
		}
		return
	}
	for _, name := range step.Group {
		if worker := h.HomeOf(name); worker != nil {
			worker.FastPathMembers = append(worker.FastPathMembers, step.ID)
		}
	}
}

// CountReturnedFastPathMembers fills Worker.FastPathMembers when a worker registers. A lost worker
// that returns before the leader has given up its fast-path runs still holds their members.
func (h *WorkingCopyHomes) CountReturnedFastPathMembers(worker *record.Worker) {
	for _, step := range h.steps.loops {
		if !step.isCountedOnWorkers {
			continue
		}
		for _, name := range step.Group {
			if h.HomeOf(name) == worker {
				worker.FastPathMembers = append(worker.FastPathMembers, step.ID)
			}
		}
	}
}
