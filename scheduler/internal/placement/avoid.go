package placement

import (
	"encoding/binary"
	"slices"
	"strconv"

	"farm/internal/work/resources"
)

// A task can avoid workers, for example those on which it has failed. Unlike a need, that never
// leaves it without a worker. The rules apply in their order, and a rule is ignored while it would
// exclude all workers that remain. A worker counts as remaining only if it is large enough, and
// takes tasks or is expected back.
//
// Tasks with the same needs, rules and resources share a needsSet, whose group lacks the avoided
// workers. So such a task waits for a busy worker beside an idle one that it avoids, and costs
// other tasks nothing.

// Mark is a property that a worker has for some time, such as a quarantine for one job. The caller
// chooses the numbers, and 0 is no mark.
type Mark uint64

// Avoid is a rule that excludes the workers with a mark.
type Avoid struct {
	Mark   Mark
	Worker string // ID of the only worker to which the rule applies; empty: all
	// Impatient means that the rule is also ignored while the remaining workers are away.
	Impatient bool
}

func (a Avoid) excludes(w *Worker) bool {
	return (a.Worker == "" || a.Worker == w.ID) && slices.Contains(w.marks, a.Mark)
}

func (w *Worker) excludedBy(rules []Avoid) bool {
	return slices.ContainsFunc(rules, func(a Avoid) bool { return a.excludes(w) })
}

// avoidance is the part of a needsSet for tasks that avoid workers.
type avoidance struct {
	rules       []Avoid
	requirement *requirement // of one of the tasks; only its amounts count
	heeded      []Avoid      // the rules that apply at present
	// witnesses has one entry for each rule: a worker that remains after that rule, or nil if the
	// rule is ignored. They show quickly that a change of a worker leaves heeded as it is, and
	// influence no decision.
	witnesses []*Worker
}

// newAvoidance returns nil if there are no rules. r can be nil.
func newAvoidance(rules []Avoid, r *requirement) *avoidance {
	if len(rules) == 0 {
		return nil
	}
	if r == nil {
		r = nothing
	}
	return &avoidance{rules: rules, requirement: r}
}

// key returns the end of needsSet.key. a can be nil.
func (a *avoidance) key() string {
	if a == nil {
		return ""
	}
	b := []byte("\x00\x00" + a.requirement.key.counted + "\x00") // no need is empty
	b = binary.AppendUvarint(b, uint64(a.requirement.CPUs))
	b = binary.AppendVarint(b, a.requirement.Memory)
	for _, rule := range a.rules {
		b = binary.AppendUvarint(b, uint64(rule.Mark))
		b = append(b, rule.Worker...)
		b = strconv.AppendBool(append(b, 0), rule.Impatient)
	}
	return string(b)
}

// rules returns the rules of the set's tasks.
func (set *needsSet) rules() []Avoid {
	if set.avoids == nil {
		return nil
	}
	return set.avoids.rules
}

// admits reports whether a worker belongs into the group of the set.
func (set *needsSet) admits(w *Worker) bool {
	return w.fits(set.needs) && (set.avoids == nil || !w.excludedBy(set.avoids.heeded))
}

// suits reports whether a task could run on the worker, now or later.
func (w *Worker) suits(needs []string, asked resources.Amounts) bool {
	isUsable := w.takes() || w.capacity.Away
	if !isUsable || !w.fits(needs) {
		return false
	}
	return asked.None() || w.offer.Covers(asked)
}

// remainsAfter reports whether a worker remains for a task after rule i, if the rules in heeded
// apply before it.
func (a *avoidance) remainsAfter(i int, heeded []Avoid, needs []string, w *Worker) bool {
	rule := a.rules[i]
	if rule.excludes(w) || w.excludedBy(heeded) {
		return false
	}
	return w.suits(needs, a.requirement.Amounts) && (w.takes() || !rule.Impatient)
}

// heed decides which rules apply.
func (a *avoidance) heed(needs []string, workers []*Worker) {
	a.heeded, a.witnesses = nil, make([]*Worker, len(a.rules))
	for i, rule := range a.rules {
		if at := slices.IndexFunc(workers, func(w *Worker) bool { return a.remainsAfter(i, a.heeded, needs, w) }); at >= 0 {
			a.heeded, a.witnesses[i] = append(a.heeded, rule), workers[at]
		}
	}
}

// heedsSame reports whether heed would choose the same rules after some workers have changed.
func (a *avoidance) heedsSame(needs []string, workers, changed []*Worker) bool {
	n := 0 // heeded rules so far
	for i, witness := range a.witnesses {
		remains := func(w *Worker) bool { return w.in != nil && a.remainsAfter(i, a.heeded[:n], needs, w) }
		if witness == nil {
			if slices.ContainsFunc(changed, remains) {
				return false
			}
			continue
		}
		from, _ := indexOf(workers, witness) // the workers before it have mostly been examined
		if at := slices.IndexFunc(workers[from:], remains); at >= 0 {
			a.witnesses[i] = workers[from+at]
		} else if at := slices.IndexFunc(workers[:from], remains); at >= 0 {
			a.witnesses[i] = workers[at]
		} else {
			return false
		}
		n++
	}
	return true
}

// WouldAvoid reports whether the rules would keep a task that has joined from a worker.
func (p *Placement) WouldAvoid(t *Task, rules []Avoid, w *Worker) bool {
	if !w.excludedBy(rules) {
		return false
	}
	a := newAvoidance(rules, t.requirement())
	a.heed(t.bucket.subqueue.needs.needs, p.workers)
	return w.excludedBy(a.heeded)
}

// HasWorker reports whether accept returns true for a worker that could run a task, now or later.
// It ignores the rules of the task, which must have joined.
func (p *Placement) HasWorker(t *Task, accept func(*Worker) bool) bool {
	needs, r := t.bucket.subqueue.needs.needs, t.requirement()
	return slices.ContainsFunc(p.workers, func(w *Worker) bool { return w.suits(needs, r.Amounts) && w.outlives(r, p.now) && accept(w) })
}

// AvoidingSets returns the number of different combinations of needs, rules and resources of the
// tasks that avoid workers.
func (p *Placement) AvoidingSets() int { return len(p.avoiding) }

// SetAvoided replaces the rules of a task, unless it has not joined. It stays a candidate or booked
// if it was.
func (p *Placement) SetAvoided(t *Task, rules []Avoid) {
	if t.bucket != nil && !slices.Equal(t.bucket.subqueue.needs.rules(), rules) {
		p.move(t, p.bucketAvoiding(t.bucket, rules))
	}
}

// SetAllAvoided is SetAvoided for many tasks that have joined. It is fastest if the oldest task is
// the first, because a heap loses its last items and gains later ones without sorting.
func (p *Placement) SetAllAvoided(tasks []*Task, rulesOf func(*Task) []Avoid) {
	var from, to *bucket // of the last task that has moved
	var candidates []*Task
	for _, t := range slices.Backward(tasks) {
		rules := rulesOf(t)
		if slices.Equal(t.bucket.subqueue.needs.rules(), rules) {
			continue
		}
		if t.bucket != from || !slices.Equal(to.subqueue.needs.rules(), rules) {
			from, to = t.bucket, p.bucketAvoiding(t.bucket, rules)
		}
		if t.IsCandidate() {
			candidates = append(candidates, t)
			p.Dequeue(t)
		}
		p.move(t, to)
	}
	for _, t := range slices.Backward(candidates) {
		p.Enqueue(t, t.priority, t.place)
	}
}

// bucketAvoiding returns the bucket that differs from b only in its rules.
func (p *Placement) bucketAvoiding(b *bucket, rules []Avoid) *bucket {
	sub := b.subqueue
	set := p.openNeedsSet(sub.needs.needs, newAvoidance(rules, sub.requirement), sub.needs.pool)
	return p.openBucket(subqueueKey{queue: sub.queue, needs: set, requirement: sub.requirement, job: sub.job, share: sub.share}, b.key)
}

// SetMarks replaces the marks of a worker. It reports whether UpdateServed must follow, which
// applies them.
func (p *Placement) SetMarks(w *Worker, marks []Mark) (matters bool) {
	if slices.Equal(w.marks, marks) {
		return false
	}
	w.marks = marks
	p.markAvoidanceChanged(w)
	return len(p.avoiding) > 0
}

// markAvoidanceChanged must follow each change of a worker that can change the result of
// remainsAfter.
func (p *Placement) markAvoidanceChanged(w *Worker) {
	if len(p.avoiding) > 0 {
		p.changedWorkers = append(p.changedWorkers, w)
	}
}

// updateAvoidance follows the calls of markAvoidanceChanged. It reports whether a subqueue has
// gained or lost its server, which is a worker that is large enough for its requirement.
func (p *Placement) updateAvoidance() (changed bool) {
	workers := p.changedWorkers
	if len(workers) == 0 {
		return false
	}
	for _, w := range workers {
		// w.in is nil for a removed worker. AddWorkers puts a known worker into the right groups
		// again.
		if w.in != nil && slices.ContainsFunc(p.avoiding, func(set *needsSet) bool { return set.admits(w) != set.group.has(w) }) {
			p.AddWorkers(w)
		}
	}
	p.changedWorkers = nil
	for _, set := range p.avoiding {
		if !set.avoids.heedsSame(set.needs, p.workers, workers) {
			changed = p.regroup(set) || changed
		}
	}
	return changed
}

// regroup moves a set to the group for the rules that apply now. It reports whether a subqueue has
// gained or lost its server.
func (p *Placement) regroup(set *needsSet) (changed bool) {
	g := p.groupFor(set)
	if g == set.group {
		return false
	}
	p.moveSet(set, g)
	for _, sub := range set.subqueues {
		sub.noCapacity = false
		if sub.requirement != nil {
			changed = p.findServer(sub) || changed
		}
	}
	return changed
}

// insteadOf returns another worker for a candidate that prefers not to run on the chosen one, or
// else that one. It takes the one with the most free slots, and the first by ID among equals.
func (p *Placement) insteadOf(chosen *Worker, t *Task, prefer Preference) *Worker {
	isUnwanted := func(w *Worker) bool { return w.end() < prefer.Until || slices.Contains(prefer.Unwanted, w.ID) }
	if !isUnwanted(chosen) {
		return chosen
	}
	best, o := chosen, t.Pool()
	consider := func(w *Worker, hasCapacity bool) {
		if !hasCapacity || isUnwanted(w) || w.isKeptFrom(t, prefer) {
			return
		}
		if best == chosen || w.isFreerThan(best, o) {
			best = w
		}
	}
	// nothing is the requirement of the tasks that have none.
	if r := t.requirement(); r != nothing {
		for _, w := range t.group().workers {
			consider(w, w.canStart(r, p.now))
		}
		return best
	}
	for _, m := range t.group().open {
		consider(m.Worker, m.hasCapacityIn(o))
	}
	return best
}

// describeAvoided returns the end of a reason for waiting if the set keeps its tasks from a worker,
// and otherwise "".
func (set *needsSet) describeAvoided(workers []*Worker) string {
	if set.avoids != nil && slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(set.needs) && !set.admits(w) }) {
		return ", except for workers on which such tasks fail"
	}
	return ""
}
