package loops

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The calls of a fast-path run are no tasks, so the scheduler checks no limit and no right for
// them. So a loop uses the fast path only where those rules would let all its calls start: no queue
// has limits, and the tokens of the loop and of its workers cover everything. Other store intervals
// keep their rounds in the log.
//
// A fast-path run costs one further round of tasks. A loop therefore also stays in the log while a
// fast-path run would not pay: after a round with files or a long call, and after fast-path runs
// that have ended soon.

// fastPathBackoff keeps the rounds of a loop in the log for a while.
type fastPathBackoff struct {
	until  uint64 // no round up to this one opens a fast-path run
	misses uint64 // successive fast-path runs that have not paid
}

const (
	// LongCall is the duration from which a call makes the cost of its task negligible.
	LongCall = record.Second
	// paidRounds is the number of rounds from which a fast-path run has saved time.
	paidRounds = 3
	// maxFastPathMisses limits the doublings of the rounds between two short fast-path runs.
	maxFastPathMisses = 8
)

// FastPathMayPay reports whether the round that has just begun is in a store interval with further
// rounds, and no backoff keeps it in the log.
func (x *Step) FastPathMayPay(level uint64) bool {
	h := &x.StoreInterval
	return level >= since.FastPathRounds && h.Phase == Computing && x.Round > h.Backoff.until && x.Round < x.lastOfStoreInterval()
}

// judgeForFastPath follows the success of a loop's task. If that task has created files or has
// taken long, a fast-path run would not pay, so the next round runs as tasks too.
func (l *Store) judgeForFastPath(t *record.Task, c *record.Complete, level uint64) {
	x := l.StepOf(t)
	if level < since.FastPathRounds || x == nil || x.StoreInterval.every == 0 {
		return
	}
	isCall := !x.OpensFastPath(t) && !x.ReportsFastPath(t)
	isUnsuited := c.Files != nil || c.Duration >= LongCall
	if isCall && isUnsuited {
		x.StoreInterval.Backoff.Skip(x.Round + 1)
	}
}

// followFastPath records that a fast-path run has ended after the rounds from first to last. After
// a short fast-path run, the loop runs some rounds as tasks. Each further short fast-path run
// doubles their number.
func (r *fastPathBackoff) followFastPath(first, last uint64) {
	if last-first+1 >= paidRounds {
		r.misses = 0
		return
	}
	r.Skip(last + 1<<r.misses)
	r.misses = min(r.misses+1, maxFastPathMisses)
}

// Skip keeps the rounds up to the given one in the log.
func (r *fastPathBackoff) Skip(round uint64) { r.until = max(r.until, round) }

// CallOptions returns the options of a loop's parts, or of their messages without options.
func (x *Step) CallOptions(isPart bool) *record.TaskOptions {
	o := *x.Task.Options
	o.Needs = x.WithLevel(o.Needs)
	if !isPart {
		o.Queue, o.Key = "", ""
	}
	return &o
}

// CanUseFastPath reports whether all workers that have or may get the members of a store interval
// can take part in a fast-path run. The first tasks of an interval can run anywhere.
func (d *WorkingCopyHomes) CanUseFastPath(x *Step, tokens *access.TokenList) bool {
	hinders := func(w *record.Worker) bool { return HindersFastPath(tokens, w, x) }
	// Once each member has begun its working copy, only the home workers matter.
	if !slices.Contains(x.StoreInterval.workingCopies, 0) {
		homeWorkers, areAll := d.homeWorkersOf(x)
		return areAll && !slices.ContainsFunc(homeWorkers, hinders)
	}
	return !slices.ContainsFunc(d.workers.All(), func(w *record.Worker) bool { return x.couldUse(w) && hinders(w) })
}

// couldUse reports whether a worker offers what the parts of a loop need.
func (x *Step) couldUse(w *record.Worker) bool {
	own := x.Task.Options
	takesTasks := !w.Drain && w.Slots > 0
	return takesTasks && w.Place.Meets(x.WithLevel(own.Needs)) && w.Offer.Covers(own.Requires.ForPlacement().Amounts)
}

// HindersFastPath reports whether a worker could hold a member of a loop, but cannot take part in
// its fast-path run.
func HindersFastPath(l *access.TokenList, w *record.Worker, x *Step) bool {
	members, getsParts := admittedMembers(l, w, x)
	return getsParts && (members < len(x.Group) || !w.KnowsFastPaths())
}

// admittedMembers returns the number of a loop's members for which a worker may get both parts and
// messages, and reports whether it may get any part.
func admittedMembers(l *access.TokenList, w *record.Worker, x *Step) (count int, getsParts bool) {
	token := l.Get(w.By)
	if token == nil || !token.LimitsWorkers() {
		return len(x.Group), true
	}
	if !record.MatchesAny(token.Queues, x.Task.Options.QueueName()) {
		return 0, false
	}
	for _, name := range x.Group {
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
func (x *Step) MayLoseDirectMessageFiles(workers []*record.Worker, level uint64) bool {
	if _, files := lentFields(x.Task.Body); level < since.LentToMessages || files == nil {
		return false
	}
	return slices.ContainsFunc(workers, func(w *record.Worker) bool {
		// A worker without a node can run a release below the farm's level.
		return w.Node == "" && !slices.Contains(w.Has, kinds.LevelCapability(since.LentToMessages)) && x.couldUse(w)
	})
}
