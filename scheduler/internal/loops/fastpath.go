package loops

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Any loss drops a whole store interval, so nothing within an interval must last, and its rounds
// need no log. From the level FastPathRounds on, they run on the fast path: the leader passes the
// supersteps on in memory (package leases), and the workers make the calls. The state sees two
// rounds of tasks, and neither runs code:
//
//	opening           one task for each member places and loads it, and is the pattern of its calls
//	on the fast path  the loop has no task; AdvanceFastPath brings output, values and the number of the round
//	reporting         the parts of the last round report what their members have done in that round: a value,
//	                  files, a vote, a failure, and the messages that are not delivered yet
//
// So a fast-path run has a single way out, and the rules of the log deal with everything unusual.
// Suppose that c3 sends a message with a priority in the second superstep of round 40. The leader
// ends the fast-path run with that superstep. The parts of round 40 then submit all messages of the
// superstep, and the log delivers them in the usual order. Round 41 can open the next fast-path
// run, on the same working copies.
//
//	fastpath.go     which loops use the fast path
//	fastpath.go  the command of the leader
//	step.go    what the leader reads

// Limits of the messages that the part of a fast-path run's last round reports. They stem from many
// calls, so the limits of one task would be too low. Package superstep has the same numbers for the
// workers.
const (
	MaxUndelivered      = 20_000
	MaxUndeliveredBytes = 4 << 20
)

func readFastPath(r *wire.Reader) fastPathRun {
	return fastPathRun{phase: fastPathPhase(r.Uint()), Number: r.Uint(), first: r.Uint(), told: r.Uint(),
		superstep: r.Uint(), unheard: record.ReadStrings(r)}
}

// OpensFastPath reports whether a live task of a loop, which can be nil, opens a fast-path run.
func (x *Step) OpensFastPath(t *record.Task) bool {
	return x != nil && x.StoreInterval.IsIn(OpeningFastPath) && t.IsPart()
}

// ReportsFastPath is like OpensFastPath for the parts of a fast-path run's last round.
func (x *Step) ReportsFastPath(t *record.Task) bool {
	return x != nil && x.StoreInterval.IsIn(ReportingFastPath) && t.IsPart()
}

// NewPartID returns the ID of the next part for a position. A fast-path run can end in its first
// round, and a late report of an opening task must not pass for that round's part.
func (x *Step) NewPartID(position int) string {
	id := x.PartID(x.Round, position)
	if x.StoreInterval.IsIn(OpeningFastPath) {
		return x.ID + "/o" + strings.TrimPrefix(id, x.ID+"/r")
	}
	return id
}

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

// lossAroundFastPath is the part of lossInReport for the tasks that open or report a fast-path run.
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
	h.beginShortage(cause)
	if c.Oversized {
		return cause + ": " + c.Cause
	}
	return cause + ": " + checked.Detail
}

// The calls of a fast-path run pass no rule of tasks. So a loop uses the fast path only where those
// rules would let all its calls start: no queue has limits, and the tokens of the loop and of its
// workers cover everything. Other store intervals keep their rounds in the log.
//
// A fast-path run costs one further round of tasks. A loop therefore also stays in the log while a
// fast-path run would not pay: after a round with files or a long call, and after fast-path runs
// that have ended soon.

func readFastPathBackoff(r *wire.Reader) fastPathBackoff {
	return fastPathBackoff{until: r.Uint(), misses: r.Uint()}
}

// JudgeForFastPath follows the success of a loop's task. If that task has created files or has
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

// CallOptions returns the options of a loop's parts, or of their messages without options.
func (x *Step) CallOptions(isPart bool) *record.TaskOptions {
	o := *x.Task.Options
	o.Needs = x.WithLevel(o.Needs)
	if !isPart {
		o.Queue, o.Key = "", ""
	}
	return &o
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
	if !record.MatchesAny(token.Queues, record.DefaultQueue) {
		return 0, count > 0
	}
	return count, count > 0
}

// HindersFastPath reports whether a worker could hold a member of a loop, but cannot take part in
// its fast-path run.
func HindersFastPath(l *access.TokenList, w *record.Worker, x *Step) bool {
	members, getsParts := admittedMembers(l, w, x)
	return getsParts && (members < len(x.Group) || !w.KnowsFastPaths())
}

// CanUseFastPath reports whether all workers that have or may get the members of a store interval
// can take part in a fast-path run. The first tasks of an interval can run anywhere.
func (d *WorkingCopyHomes) CanUseFastPath(x *Step, tokens *access.TokenList) bool {
	hinders := func(w *record.Worker) bool { return HindersFastPath(tokens, w, x) }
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

// homeWorkersOf returns the workers with members of a loop, and reports whether each member has
// one.
func (d *WorkingCopyHomes) homeWorkersOf(x *Step) (homeWorkers []*record.Worker, areAll bool) {
	seen := map[*record.Worker]bool{}
	for _, name := range x.Group {
		w := d.HomeOf(name)
		if w == nil {
			return nil, false
		}
		if !seen[w] {
			seen[w] = true
			homeWorkers = append(homeWorkers, w)
		}
	}
	return homeWorkers, true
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

// fits reports whether the numbers of a command are possible in the fast-path run of a loop.
func fits(c *record.AdvanceFastPath, x *Step) bool {
	isMisplaced := func(n record.FastPathOutput) bool {
		return n.Round < x.StoreInterval.FastPath.first || n.Round > c.Round || n.Position >= uint64(len(x.Group))
	}
	if c.End != nil && (c.End.Superstep >= record.MaxMessageDepth || c.End.Elapsed < 0) {
		return false
	}
	return c.Round >= x.Round && !slices.ContainsFunc(c.Notes, isMisplaced)
}

func (l *Store) AdvanceFastPath(c *record.AdvanceFastPath, at record.Moment) record.Result {
	x := l.open[c.Loop]
	if x == nil || !x.StoreInterval.IsIn(OnFastPath) || x.StoreInterval.FastPath.Number != c.FastPath {
		return record.Refuse(record.Stale, "loop %.200s is not in that sprint", c.Loop)
	}
	h := &x.StoreInterval
	lost, isNext := c.Lost, c.Serial == h.FastPath.told+1
	switch {
	case !isNext && lost != "": // a new leader need not know the last command of its predecessor
	case c.Serial <= h.FastPath.told:
		return record.Result{Code: record.Duplicate}
	case !isNext || !fits(c, x):
		lost = "the leader has miscounted the rounds since the last store"
	case c.Round > x.Rounds: // the state has not known this round when it accepted the new number, and no working copy can go back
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

func (l *Store) recordProgress(x *Step, c *record.AdvanceFastPath, at record.Moment) {
	h := &x.StoreInterval
	h.FastPath.told++
	if c.Round > x.Round {
		h.explain(NoCause) // a round has ended without a store
		h.Pace.Round = RecentPeak(h.Pace.Round, c.Slowest)
	}
	l.counts.FastPathRounds += c.Round - x.Round
	l.counts.FastPathMessages += c.DirectMessages
	x.Round = c.Round
	l.addCallOutputs(x, c.Notes, at.Level)
	l.Changed(x, at.Now)
}

// FullSuperstepNotice is the warning of a loop whose fast-path run has ended with
// FastPathEnd.IsFull.
const FullSuperstepNotice = "the messages of a round are too many or too large to stay in memory, so they pass through the log, which is much slower: " +
	"send fewer or smaller messages in each round"

// endFastPath lets createParts create the parts that report the present round.
func (l *Store) endFastPath(x *Step, end *record.FastPathEnd, at record.Moment) {
	h := &x.StoreInterval
	h.FastPath.phase, h.FastPath.superstep, h.FastPath.unheard = ReportingFastPath, end.Superstep, end.Unheard
	h.Backoff.followFastPath(h.FastPath.first, x.Round)
	h.Pace.Since = max(at.Now-end.Elapsed, 1)
	x.resetRound()
	if end.IsFull {
		l.addNotice(x, FullSuperstepNotice, at.Level)
	}
}

// loopHistoryNotice gives the user of a loop a warning of farm.
func (l *Store) addNotice(x *Step, text string, level uint64) {
	j := l.Histories.Ensure(x, level)
	j.addWarnings([]record.LoopHistoryEntry{{Round: x.Round, Kind: record.EntryNotice, Text: text, Scope: x.scopeOfCall(0, true)}})
	j.Save()
}

// scopeOfCall returns the scope that a call of a fast-path run would have as a task.
func (x *Step) scopeOfCall(position uint64, isPart bool) record.Scope {
	return record.ScopeOf(x.By, record.Run, x.Group[position], x.CallOptions(isPart))
}

// loopHistoryCallOutputs is like LoopHistoryReport for the calls of a fast-path run.
func (l *Store) addCallOutputs(x *Step, outputs []record.FastPathOutput, level uint64) {
	if len(outputs) == 0 {
		return
	}
	j := l.Histories.Ensure(x, level)
	valueScope := string(x.scopeOfCall(0, true).AppendKey(nil))
	for _, n := range outputs {
		o := record.ReadOutcome(n.Outcome)
		if o.HasText() {
			from := record.LoopHistoryEntry{Round: n.Round, Scope: x.scopeOfCall(n.Position, n.IsPart)}
			j.addOutput(from, &o)
			j.addWarnings(o.Warnings(from, n.IsPart))
		}
		if n.IsPart && n.Position == 0 && len(o.Value) > 0 {
			j.AddValue(n.Round, o.Value, valueScope)
		}
	}
	j.Save()
}

// unheardCallOutputs returns the call outputs in the report of a fast-path run, unless the leader
// has told them already.
func (x *Step) unheardCallOutputs(t *record.Task, c *record.Complete) (outputs []record.FastPathOutput) {
	p := &x.StoreInterval.FastPath
	if !slices.Contains(p.unheard, t.Worker) {
		return nil
	}
	for _, outcome := range c.Notes {
		outputs = append(outputs, record.FastPathOutput{Round: x.Round, Position: t.Link().Sender, IsPart: p.superstep == 0, Outcome: outcome})
	}
	return outputs
}
