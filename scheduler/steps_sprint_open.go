package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// The calls of a sprint pass no rule of tasks. So a loop sprints only where those rules would let all
// its calls start: no queue has limits, and the tokens of the loop and of its workers cover everything.
// Other stretches keep their rounds in the log.
//
// A sprint costs one further round of tasks. A loop therefore also stays in the log while a sprint would
// not pay: after a round with files or a long call, and after sprints that have ended soon.

const (
	// longCall is the duration from which a call makes the cost of its task negligible.
	longCall = second
	// paidRounds is the number of rounds from which a sprint has saved time.
	paidRounds = 3
	// maxSprintSetbacks limits the doublings of the rounds between two short sprints.
	maxSprintSetbacks = 8
)

// sprintRest keeps the rounds of a loop in the log for a while.
type sprintRest struct {
	until    uint64 // no round up to this one opens a sprint
	setbacks uint64 // successive sprints that have not paid
}

func (r *sprintRest) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, r.until), r.setbacks)
}

func readSprintRest(r *wire.Reader) sprintRest {
	return sprintRest{until: r.Uint(), setbacks: r.Uint()}
}

// skip keeps the rounds up to the given one in the log.
func (r *sprintRest) skip(round uint64) { r.until = max(r.until, round) }

// followSprint records that a sprint has ended after the rounds from first to last. After a short
// sprint, the loop runs some rounds as tasks. Each further short sprint doubles their number.
func (r *sprintRest) followSprint(first, last uint64) {
	if last-first+1 >= paidRounds {
		r.setbacks = 0
		return
	}
	r.skip(last + 1<<r.setbacks)
	r.setbacks = min(r.setbacks+1, maxSprintSetbacks)
}

// judgeForSprint follows the success of a loop's task. If that task has created files or has taken
// long, a sprint would not pay, so the next round runs as tasks too.
func (l *stepStore) judgeForSprint(t *TaskRecord, c *Complete, level uint64) {
	x := l.of(t)
	if level < sprintedRounds || x == nil || x.stretch.every == 0 {
		return
	}
	isCall := !x.opensSprint(t) && !x.reportsSprint(t)
	isUnsuited := c.Files != nil || c.Duration >= longCall
	if isCall && isUnsuited {
		x.stretch.rest.skip(x.round + 1)
	}
}

// considerSprint lets the tasks of a round that has just begun open a sprint, if they can.
func (s *State) considerSprint(x *stepRecord) {
	h := &x.stretch
	mayPay := x.round > h.rest.until && x.round < x.lastOfStretch()
	if s.Level < sprintedRounds || h.phase != drafting || !mayPay {
		return
	}
	if !s.callsPassFreely(x) || !s.holders.canSprint(x, &s.access.tokens) || x.mayLoseLetterFiles(s.workers.list, s.Level) {
		return
	}
	s.Order++
	h.sprint = sprint{phase: openingSprint, number: s.Order, first: x.round}
}

// callOptions returns the options of a loop's parts, or of their messages without options.
func (x *stepRecord) callOptions(isPart bool) *TaskOptions {
	o := *x.task.Options
	o.Needs = x.withLevel(o.Needs)
	if !isPart {
		o.Queue, o.Key = "", ""
	}
	return &o
}

// callsPassFreely reports whether the farm would accept and start each call of a loop as a task.
func (s *State) callsPassFreely(x *stepRecord) bool {
	for _, isPart := range []bool{true, false} {
		call := x.task.in(x.id, x.group[0])
		call.Options = x.callOptions(isPart)
		if s.placement.Queue(call.Options.queue()).Restricts(call.Options.Key) || s.permitsWork(x.by, call).Code != OK {
			return false
		}
	}
	return s.assignsTasks()
}

// knowsSprints reports whether the release of a worker can take part in a sprint, if the farm's level can.
func (w *Worker) knowsSprints() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(sprintedRounds))
}

// admittedMembers returns the number of a loop's members for which a worker may get both parts and messages,
// and reports whether it may get any part.
func (l *tokenList) admittedMembers(w *Worker, x *stepRecord) (count int, getsParts bool) {
	token := l.byID[w.By]
	if token == nil || !token.limitsWorkers() {
		return len(x.group), true
	}
	if !matchesAny(token.Queues, x.task.Options.queue()) {
		return 0, false
	}
	for _, name := range x.group {
		if matchesAny(token.Namespaces, name) {
			count++
		}
	}
	if !matchesAny(token.Queues, DefaultQueue) {
		return 0, count > 0
	}
	return count, count > 0
}

// hindersSprint reports whether a worker could hold a member of a loop, but cannot take part in its sprint.
func (l *tokenList) hindersSprint(w *Worker, x *stepRecord) bool {
	members, getsParts := l.admittedMembers(w, x)
	return getsParts && (members < len(x.group) || !w.knowsSprints())
}

// canSprint reports whether all workers that have or may get the members of a stretch can take part in a
// sprint. The first tasks of a stretch can run anywhere.
func (d *draftHolders) canSprint(x *stepRecord, tokens *tokenList) bool {
	hinders := func(w *Worker) bool { return tokens.hindersSprint(w, x) }
	if !slices.Contains(x.stretch.drafts, 0) {
		holders, areAll := d.holdersOf(x)
		return areAll && !slices.ContainsFunc(holders, hinders)
	}
	return !slices.ContainsFunc(d.workers.list, func(w *Worker) bool { return x.couldUse(w) && hinders(w) })
}

// couldUse reports whether a worker offers what the parts of a loop need.
func (x *stepRecord) couldUse(w *Worker) bool {
	own := x.task.Options
	takesTasks := !w.Drain && w.Slots > 0
	return takesTasks && w.place.Meets(x.withLevel(own.Needs)) && w.Offer.Covers(own.Requires.forPlacement().Amounts)
}

// holdersOf returns the workers with members of a loop, and reports whether each member has one.
func (d *draftHolders) holdersOf(x *stepRecord) (holders []*Worker, areAll bool) {
	seen := map[*Worker]bool{}
	for _, name := range x.group {
		w := d.of(name)
		if w == nil {
			return nil, false
		}
		if !seen[w] {
			seen[w] = true
			holders = append(holders, w)
		}
	}
	return holders, true
}

// beginSprint follows the success of all opening tasks, and reports whether the leader takes over. If
// a worker that has joined meanwhile hinders that, the round begins again in the log.
func (d *draftHolders) beginSprint(x *stepRecord, tokens *tokenList, now int64) bool {
	holders, _ := d.holdersOf(x) // the leader notices a lost one
	if slices.ContainsFunc(holders, func(w *Worker) bool { return tokens.hindersSprint(w, x) }) {
		d.steps.abandonStretch(x, now)
		return false
	}
	x.stretch.sprint.phase = sprinting
	x.stretch.pace.since = 0 // the leader measures the rounds
	return true
}
