package scheduler_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/internal/dev/seeds"
	"farm/internal/work/waiting"
	. "farm/scheduler"
)

// This file has the turns of jobs, loops and single tasks: their promises, and the starts that the
// comparison of levels expects.

const (
	starved    faultKind = "a job, a loop or a single task starves"
	outOfOrder faultKind = "a turn breaks the order of submission"
)

const levelOfCommonTurns = 11

// party is the owner of a task, as the manual describes it.
type party struct {
	owner    string // a token, or a loop that has begun
	isSingle bool
	share    string // names the tasks that count together
}

// partyOf returns the party of a live task.
func partyOf(h *history, t *TaskRecord) party {
	p := party{owner: "token " + t.By, isSingle: true}
	switch j, x := h.s.Job(t.Job), h.loopOf(t); {
	case j != nil && j.By != "" && t.Deployment() == nil:
		p = party{owner: "token " + j.By}
	case x != nil && (x.Done > 0 || t.Parent != ""):
		p = party{owner: "loop " + x.ID}
	}
	pool, _ := t.OwnSlots()
	p.share = fmt.Sprint(p.owner, " for ", optionsOf(t).Queue, t.Needs(), pool, len(bookedFor(t).Counted) > 0)
	return p
}

func (p party) isJob() bool { return !p.isSingle && strings.HasPrefix(p.owner, "token ") }

// commonTurns checks each start against the tasks that could have started in its place. The earliest
// task of an idle owner must not see two starts of one rival. And no start may pass an earlier task of
// its token, or a single task an earlier single one that waits for no job.
type commonTurns struct {
	waited map[uint64]bool     // by Order, the plain tasks that have waited before the event
	passed map[uint64][]string // by Order, the shares that have had a turn while it was the task's turn too
}

func (u *commonTurns) follow(h *history, e *event) {
	if len(e.effects) == 0 && e.command == entryBegins {
		return
	}
	var queued []*TaskRecord
	busy := map[string]bool{}
	for _, t := range h.live() {
		switch {
		case t.State == Running:
			busy[partyOf(h, t).owner] = true
		case t.Kind == Run && h.s.Waiting(t):
			queued = append(queued, t)
		}
	}
	waited, passed := map[uint64]bool{}, map[uint64][]string{}
	for _, t := range queued {
		waited[t.Order] = isPlain(h, t)
		hasClaim := u.waited[t.Order] && !busy[partyOf(h, t).owner] && isNextOfItsOwner(h, t, queued)
		if hasClaim {
			passed[t.Order] = append([]string{}, u.passed[t.Order]...)
		}
	}
	u.passed = passed
	for i, x := range e.effects {
		hasStarted := x.Kind == Assigned && x.Task.State == Running && x.Attempt == x.Task.Attempt
		endsInItsLine := func(y Effect) bool { return y.Kind == TaskEnded && y.Task.Namespace == x.Task.Namespace }
		if hasStarted && !slices.ContainsFunc(e.effects[i:], endsInItsLine) && !HasPendingChanges(h.s) { // it has shared no slot
			u.checkStart(h, x.Task, queued, e.effects[i+1:])
		}
	}
	u.waited = waited
}

// isNextOfItsOwner reports whether no order keeps a task from a turn.
func isNextOfItsOwner(h *history, t *TaskRecord, queued []*TaskRecord) bool {
	own := partyOf(h, t)
	return !slices.ContainsFunc(queued, func(other *TaskRecord) bool {
		if other.Priority != t.Priority || !IsPlacedBefore(other, t) {
			return false
		}
		p := partyOf(h, other)
		areSingles := p.isSingle && own.isSingle
		return p.owner == own.owner || (areSingles && !holdsUpNobody(h, other, queued))
	})
}

// holdsUpNobody reports whether a single task waits behind a job of its token that could start.
func holdsUpNobody(h *history, t *TaskRecord, queued []*TaskRecord) bool {
	return slices.ContainsFunc(earlierJobTasks(h, t, queued), func(other *TaskRecord) bool {
		couldStart := other.State == Running || waitsForAnyWorker(h, other) // a comparison asks after the start
		isFurtherNeed := func(need string) bool { return !slices.Contains(t.Needs(), need) }
		return couldStart && isPlain(h, other) && isPlainButForLimits(h, t) && !slices.ContainsFunc(other.Needs(), isFurtherNeed)
	})
}

// waitsForAnyWorker reports whether a task waits for a slot, and avoids no worker.
func waitsForAnyWorker(h *history, t *TaskRecord) bool {
	reason := h.s.WaitReasons().Of(t)
	return reason.Code == waiting.Busy && strings.HasSuffix(reason.Text, "busy or draining")
}

// followsJob reports whether a single task waits behind a job of its token.
func followsJob(h *history, t *TaskRecord) bool {
	isSingle := h.s.Level >= levelOfCommonTurns && partyOf(h, t).isSingle
	return isSingle && slices.ContainsFunc(earlierJobTasks(h, t, h.live()), h.s.Waiting)
}

// earlierJobTasks selects the tasks of jobs that have the token and the priority of a task, and are ahead of it.
func earlierJobTasks(h *history, t *TaskRecord, among []*TaskRecord) []*TaskRecord {
	return slices.DeleteFunc(slices.Clone(among), func(other *TaskRecord) bool {
		p := partyOf(h, other)
		return !p.isJob() || p.owner != partyOf(h, t).owner || other.Priority != t.Priority || !IsPlacedBefore(other, t)
	})
}

// followsSingleTask reports whether the task of a job waits behind a single task of its token.
func followsSingleTask(h *history, t *TaskRecord) bool {
	isAhead := func(other *TaskRecord) bool {
		p := partyOf(h, other)
		return p.isSingle && p.owner == partyOf(h, t).owner && h.s.Waiting(other) && IsPlacedBefore(other, t)
	}
	return h.s.Level >= levelOfCommonTurns && t.Job != "" && slices.ContainsFunc(h.live(), isAhead)
}

// isPlain reports whether only its priority, its place and its owner decide when a task starts.
func isPlain(h *history, t *TaskRecord) bool { return isPlainButForLimits(h, t) && !IsLimited(t) }

// isPlainButForLimits is like isPlain, but the queue or the job of the task can have a limit.
func isPlainButForLimits(h *history, t *TaskRecord) bool {
	isFirst := t.Namespace == "" || h.s.Head(t.Namespace) == t
	hasDemands := t.Requirements() != nil || optionsOf(t).Key != "" || t.Deployment() != nil
	isTiedToStretch := h.s.DraftOf(t).Count > 0 || IsOfLostStretch(h.s, t)
	return isFirst && !hasDemands && !t.IsTransaction() && !isTiedToStretch
}

// couldReplace reports whether a waiting task could have had the slot of one that has started.
func (u *commonTurns) couldReplace(h *history, t, started *TaskRecord) bool {
	if !u.waited[t.Order] || t.Attempt > 0 || t.Priority != started.Priority || !isPlain(h, t) {
		return false
	}
	w := h.s.Worker(started.Worker)
	isLacking := func(need string) bool { return !slices.Contains(w.Has, need) }
	if w.IsKeptFrom(t) {
		return false
	}
	suits := w.By == "" && !w.ServesHandlers() && !slices.ContainsFunc(t.Needs(), isLacking)
	return suits && waitsForAnyWorker(h, t)
}

// jobStartsLater reports whether the effects assign a job's task that a single task has waited behind.
func jobStartsLater(h *history, t *TaskRecord, later []Effect) bool {
	return slices.ContainsFunc(later, func(x Effect) bool {
		return x.Kind == Assigned && len(earlierJobTasks(h, t, []*TaskRecord{x.Task})) > 0
	})
}

// checkStart checks one start. later has the effects that follow it in the same event.
func (u *commonTurns) checkStart(h *history, started *TaskRecord, queued []*TaskRecord, later []Effect) {
	if !isPlain(h, started) {
		return
	}
	winner := partyOf(h, started)
	for _, t := range queued {
		if !u.couldReplace(h, t, started) {
			continue
		}
		loser := partyOf(h, t)
		areSingles := winner.isSingle && loser.isSingle
		if areSingles || winner.owner == loser.owner {
			// A job does not wait for a single task of its token that waits for the task of another token.
			isExempt := winner.isJob() && loser.isSingle && !isNextOfItsOwner(h, t, queued)
			waitsForJob := winner.owner != loser.owner && (followsJob(h, t) || jobStartsLater(h, t, later))
			if IsPlacedBefore(t, started) && !isExempt && !waitsForJob {
				h.fail(outOfOrder, "%s of %s starts before %s of %s", started.ID, winner.owner, t.ID, loser.owner)
			}
			continue
		}
		turns, hasClaim := u.passed[t.Order]
		if slices.Contains(turns, winner.share) {
			h.fail(starved, "%s of %s starts, although %s of %s has waited since before its last turn", started.ID, winner.share, t.ID, loser.owner)
		}
		if hasClaim {
			u.passed[t.Order] = append(turns, winner.share)
		}
	}
}

// The mixed histories give loops no scarce workers and no resources, because turns then change the
// order. A loop that is alone has no rival, so it must run as at the older level.
func TestGeneratedLoopAloneKeepsItsOrder(t *testing.T) {
	alone := &subject{name: "a loop alone", isPure: true, frequent: []string{"loop", "scarce workers", "resources", "message",
		"message with options", "resumption", "prepared namespaces", "failure", "stop a loop", "lose a worker", "secured farm", keptSlots}}
	for seed := range seeds.Range(20, 200) {
		if c := level11.check(t, newPlanAbout(alone, seed)); !c.isComplete {
			t.Errorf("seed %d has the differences %v", seed, c.differences)
		}
	}
}

// pastTurns has the ends of attempts in the older farm of a comparison.
type pastTurns struct {
	order   uint64                // of the state, before the event
	running map[AttemptRef]string // the share of each attempt
	ended   map[string]waitBegin  // the last end in each share
}

// waitBegin is a moment: after the submission with the given Order, and in the given event.
type waitBegin struct {
	order uint64
	event int
}

func (b waitBegin) compare(o waitBegin) int {
	return cmp.Or(cmp.Compare(b.order, o.order), cmp.Compare(b.event, o.event))
}

func (p *pastTurns) follow(h *history) {
	running := map[AttemptRef]string{}
	for _, t := range h.live() {
		if t.State == Running {
			running[attemptOf(t)] = partyOf(h, t).share
		}
	}
	for attempt, share := range p.running {
		if running[attempt] == "" {
			p.ended[share] = waitBegin{p.order, h.eventCount}
		}
	}
	p.running, p.order = running, h.s.Order
}

// expectTurnsOfSingles is for histories without loops.
func expectTurnsOfSingles(e *evidence, want view) {
	if len(e.s.Loops(nil)) == 0 {
		e.wantTurns(want)
	}
}

func expectTurnsOfLoops(e *evidence, want view) {
	if len(e.s.Loops(nil)) > 0 {
		e.wantTurns(want)
	}
}

// wantTurns expects that the slots which the event has filled go to the owners in turn. It knows no
// keys, limits, resources or sides, and no tasks in advance.
func (e *evidence) wantTurns(want view) {
	slots, candidates := e.starts()
	slices.SortFunc(candidates, func(a, b *TaskRecord) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Order, b.Order))
	})
	running := map[string]int{}
	for _, t := range e.live() {
		if t.State == Running && !slices.Contains(candidates, t) {
			running[partyOf(e.history, t).share]++
		}
	}
	for _, t := range candidates {
		want[factOf(taskState, t)] = Queued.String()
	}
	since := func(t *TaskRecord) waitBegin {
		moments := []waitBegin{{order: t.Order}, e.seen.turns.ended[partyOf(e.history, t).share]}
		return slices.MaxFunc(moments, waitBegin.compare)
	}
	byTurn := func(a, b *TaskRecord) int {
		fewer := cmp.Compare(running[partyOf(e.history, a).share], running[partyOf(e.history, b).share])
		return cmp.Or(fewer, since(a).compare(since(b)), cmp.Compare(a.Order, b.Order))
	}
	for _, slot := range slots {
		next := slices.MinFunc(e.offers(candidates), byTurn)
		want[factOf(taskState, next)] = slot
		running[partyOf(e.history, next).share]++
		candidates = slices.DeleteFunc(candidates, func(t *TaskRecord) bool { return t == next })
	}
}

// offers returns the task with which each owner competes. The candidates are in the order of submission.
func (e *evidence) offers(candidates []*TaskRecord) []*TaskRecord {
	first := candidates[0]
	jobIsFirst := partyOf(e.history, first).isJob()
	byOwner := map[string]*TaskRecord{}
	for _, t := range candidates {
		p := partyOf(e.history, t)
		mayCompete := isNextOfItsOwner(e.history, t, candidates) || (jobIsFirst && p.isJob())
		if t.Priority == first.Priority && mayCompete && byOwner[p.owner] == nil {
			byOwner[p.owner] = t
		}
	}
	return slices.Collect(maps.Values(byOwner))
}
