package loops

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file decides whether a store interval runs its rounds on the fast path (see fastpath.go), or
// in the log, as tasks.
//
// The calls of a fast-path run are no tasks, so the scheduler checks no limit and no right for
// them. A loop therefore uses the fast path only where those rules would let all its calls start:
// no queue has limits, and the tokens of the loop and of its workers cover everything. Other store
// intervals keep their rounds in the log.
//
// A fast-path run costs one further round of tasks. So a loop also stays in the log while a
// fast-path run would not pay: after a round with files or a long call, and after fast-path runs
// that have ended soon.

// fastPathBackoff keeps the rounds of a loop in the log for a while.
type fastPathBackoff struct {
	untilRound uint64 // no round up to this one opens a fast-path run
	shortRuns  uint64 // successive fast-path runs that have ended before they paid
}

const (
	// LongCall is the duration from which a call makes the cost of its task negligible.
	LongCall = record.Second
	// breakEvenRounds is the number of rounds from which a fast-path run has saved time.
	breakEvenRounds = 3
	// breakEvenMessages is the number of messages for each member from which even a run of one round
	// has saved much time.
	breakEvenMessages = 16
	// maxBackoffDoublings limits the doublings of the rounds between two short fast-path runs.
	maxBackoffDoublings = 8
)

// FastPathMayPay reports whether the round that has just begun is in a store interval with further
// rounds, and no backoff keeps it in the log.
func (s *Step) FastPathMayPay(level uint64) bool {
	interval := &s.StoreInterval
	if level < since.FastPathRounds || interval.Phase != Computing {
		return false
	}
	return s.Round > interval.Backoff.untilRound && s.Round < s.lastOfStoreInterval()
}

// backOffIfUnsuited is called when a task has succeeded. If a task of a loop has created files or
// has taken long, a fast-path run would not pay, so the next round runs as tasks too.
func (s *Store) backOffIfUnsuited(task *record.Task, report *record.Complete, level uint64) {
	step := s.StepOf(task)
	if level < since.FastPathRounds || step == nil || !step.StoreInterval.isEnabled() {
		return
	}
	runsCode := !step.OpensFastPath(task) && !step.ReportsFastPath(task)
	isUnsuited := report.Files != nil || report.Duration >= LongCall
	if runsCode && isUnsuited {
		step.StoreInterval.Backoff.Skip(step.Round + 1)
	}
}

// fastPathHasPaid reports whether the present fast-path run has saved more tasks than it has cost.
func (s *Step) fastPathHasPaid() bool {
	run := &s.StoreInterval.FastPath
	rounds := s.Round - run.firstRound + 1
	return rounds >= breakEvenRounds || run.messages >= breakEvenMessages*uint64(len(s.Group))
}

// recordRun records that a fast-path run has ended with the round last. After a run that has not
// paid, the loop runs some rounds as tasks. Each further such run doubles their number.
func (f *fastPathBackoff) recordRun(last uint64, hasPaid bool) {
	if hasPaid {
		f.shortRuns = 0
		return
	}
	f.Skip(last + (1 << f.shortRuns))
	f.shortRuns = min(f.shortRuns+1, maxBackoffDoublings)
}

// Skip keeps the rounds up to the given one in the log.
func (f *fastPathBackoff) Skip(round uint64) { f.untilRound = max(f.untilRound, round) }

// CallOptions returns the options of a loop's parts, or of their messages without options.
func (s *Step) CallOptions(isPart bool) *record.TaskOptions {
	options := *s.Task.Options
	options.Needs = s.WithLevel(options.Needs)
	if !isPart {
		options.Queue, options.Key = "", ""
	}
	return &options
}

// CanUseFastPath reports whether all workers that have or may get the members of a store interval
// can take part in a fast-path run. The first tasks of an interval can run anywhere.
func (h *WorkingCopyHomes) CanUseFastPath(step *Step, tokens *access.TokenList) bool {
	hinders := func(worker *record.Worker) bool { return HindersFastPath(tokens, worker, step) }
	// Once each member has begun its working copy, only the home workers matter.
	if allHaveWorkingCopy := !slices.Contains(step.StoreInterval.acceptedTasks, 0); allHaveWorkingCopy {
		homeWorkers, allHaveHome := h.homeWorkersOf(step)
		return allHaveHome && !slices.ContainsFunc(homeWorkers, hinders)
	}
	return !slices.ContainsFunc(h.workers.All(), func(worker *record.Worker) bool { return step.couldUse(worker) && hinders(worker) })
}

// couldUse reports whether a worker offers what the parts of a loop need.
func (s *Step) couldUse(worker *record.Worker) bool {
	options := s.Task.Options
	takesTasks := !worker.Drain && worker.Slots > 0
	return takesTasks && worker.Place.Meets(s.WithLevel(options.Needs)) && worker.Offer.Covers(options.Requires.ForPlacement().Amounts)
}

// HindersFastPath reports whether a worker could hold a member of a loop, but cannot take part in
// its fast-path run.
func HindersFastPath(tokens *access.TokenList, worker *record.Worker, step *Step) bool {
	members, getsParts := admittedMembers(tokens, worker, step)
	return getsParts && (members < len(step.Group) || !worker.KnowsFastPaths())
}

// admittedMembers returns the number of a loop's members for which a worker may get both parts and
// messages, and reports whether it may get any part. The token of a worker can limit it to some
// queues and namespaces.
func admittedMembers(tokens *access.TokenList, worker *record.Worker, step *Step) (count int, getsParts bool) {
	token := tokens.Get(worker.By)
	if token == nil || !token.LimitsWorkers() {
		return len(step.Group), true
	}
	if !record.MatchesAny(token.Queues, step.Task.Options.QueueName()) {
		return 0, false
	}
	for _, name := range step.Group {
		if record.MatchesAny(token.Namespaces, name) {
			count++
		}
	}
	// Messages without options belong to the default queue.
	if !record.MatchesAny(token.Queues, record.DefaultQueue) {
		return 0, count > 0
	}
	return count, count > 0
}

// MayLoseDirectMessageFiles reports whether a loop keeps files, and could use a worker whose
// release discards the files of the messages on the fast path.
func (s *Step) MayLoseDirectMessageFiles(workers []*record.Worker, level uint64) bool {
	if _, files := lentFields(s.Task.Body); level < since.LentToMessages || files == nil {
		return false
	}
	return slices.ContainsFunc(workers, func(worker *record.Worker) bool {
		// A worker without a node can run a release below the farm's level.
		return worker.Node == "" && !slices.Contains(worker.Has, kinds.LevelCapability(since.LentToMessages)) && s.couldUse(worker)
	})
}
