package placement

import (
	"encoding/binary"
	"slices"

	"farm/internal/resources"
)

// A task can avoid workers, for example those on which it has failed. Unlike a need, that never leaves it without a
// worker. The rules apply in their order, and a rule is ignored while it would exclude all workers that remain. Only
// workers count for that which are large enough, and which take tasks or are expected back.
//
// Tasks with the same needs, rules and resources share a needsSet, whose group lacks the avoided workers. So
// such a task waits for a busy worker beside an idle one that it avoids, and costs other tasks nothing.

// Mark is a property that a worker has for some time. 0 is no mark.
type Mark uint64

// Avoid is a rule that excludes the workers with a mark.
type Avoid struct {
	Mark   Mark
	Worker string // ID of the only worker to which the rule applies; empty: all
}

func (a Avoid) excludes(w *Worker) bool {
	return (a.Worker == "" || a.Worker == w.ID) && slices.Contains(w.marks, a.Mark)
}

func (w *Worker) excludedBy(rules []Avoid) bool {
	return slices.ContainsFunc(rules, func(a Avoid) bool { return a.excludes(w) })
}

// avoidance is the part of a needsSet for tasks that avoid workers.
type avoidance struct {
	rules   []Avoid
	request *request // of one of the tasks; only its amounts count
	heeded  []Avoid  // the rules that apply at present
	stale   bool     // heeded and the group may be out of date
}

// newAvoidance returns nil if there are no rules. r can be nil.
func newAvoidance(rules []Avoid, r *request) *avoidance {
	if len(rules) == 0 {
		return nil
	}
	if r == nil {
		r = nothing
	}
	return &avoidance{rules: rules, request: r}
}

// key returns the end of needsSet.key. a can be nil.
func (a *avoidance) key() string {
	if a == nil {
		return ""
	}
	b := []byte("\x00\x00" + a.request.key.counted + "\x00") // no need is empty
	b = binary.AppendUvarint(b, uint64(a.request.CPUs))
	b = binary.AppendVarint(b, a.request.Memory)
	for _, rule := range a.rules {
		b = binary.AppendUvarint(b, uint64(rule.Mark))
		b = append(b, rule.Worker...)
		b = append(b, 0)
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
	return (w.takes() || w.capacity.Away) && w.fits(needs) && (asked.None() || w.offer.Covers(asked))
}

// heeded returns the rules that leave a task a worker.
func (p *Placement) heeded(rules []Avoid, needs []string, asked resources.Amounts) (heeded []Avoid) {
	for _, rule := range rules {
		remains := func(w *Worker) bool { return !rule.excludes(w) && !w.excludedBy(heeded) && w.suits(needs, asked) }
		if slices.ContainsFunc(p.workers, remains) {
			heeded = append(heeded, rule)
		}
	}
	return heeded
}

// WouldAvoid reports whether the rules would keep a task that has joined from a worker.
func (p *Placement) WouldAvoid(t *Task, rules []Avoid, w *Worker) bool {
	return w.excludedBy(rules) && w.excludedBy(p.heeded(rules, t.bucket.subqueue.needs.needs, t.request().Amounts))
}

// HasWorker reports whether accept returns true for a worker that could run a task, now or later. It ignores
// the rules of the task, which must have joined.
func (p *Placement) HasWorker(t *Task, accept func(*Worker) bool) bool {
	needs, r := t.bucket.subqueue.needs.needs, t.request()
	return slices.ContainsFunc(p.workers, func(w *Worker) bool { return w.suits(needs, r.Amounts) && w.outlives(r, p.now) && accept(w) })
}

// AvoidingSets returns the number of different combinations of needs, rules and resources of the tasks that avoid workers.
func (p *Placement) AvoidingSets() int { return len(p.avoiding) }

// SetAvoided replaces the rules of a task, unless it has not joined. It stays a candidate or booked if it was.
func (p *Placement) SetAvoided(t *Task, rules []Avoid) {
	if t.bucket == nil {
		return
	}
	sub := t.bucket.subqueue
	if !slices.Equal(sub.needs.rules(), rules) {
		set := p.openNeedsSet(sub.needs.needs, newAvoidance(rules, sub.request))
		p.move(t, p.openBucket(sub.queue, set, sub.request, t.bucket.key))
	}
}

// SetMarks replaces the marks of a worker. It reports whether UpdateServed must follow, which applies them.
func (p *Placement) SetMarks(w *Worker, marks []Mark) (matters bool) {
	before := Worker{ID: w.ID, marks: w.marks}
	w.marks = marks
	for _, set := range p.avoiding {
		if slices.ContainsFunc(set.avoids.rules, func(a Avoid) bool { return a.excludes(w) != a.excludes(&before) }) {
			set.avoids.stale = true
			matters = true
		}
	}
	return matters
}

// noteAvoidance must follow each change of the result of Worker.suits.
func (p *Placement) noteAvoidance() {
	for _, set := range p.avoiding {
		set.avoids.stale = true
	}
}

// updateAvoidance moves the stale sets to their groups. It reports whether a subqueue has gained or lost its server.
func (p *Placement) updateAvoidance() (changed bool) {
	for _, set := range p.avoiding {
		if !set.avoids.stale {
			continue
		}
		g := p.groupFor(set)
		if g == set.group {
			continue
		}
		p.moveSet(set, g)
		for _, sub := range set.subqueues {
			sub.noRoom = false
			if sub.request != nil {
				changed = p.findServer(sub) || changed
			}
		}
	}
	return changed
}

// insteadOf returns another worker for a candidate that prefers not to run on the chosen one, or else that one.
// It takes the one with the most free slots, and the first by ID among equals.
func (p *Placement) insteadOf(chosen *Worker, t *Task, unwanted []string) *Worker {
	if !slices.Contains(unwanted, chosen.ID) {
		return chosen
	}
	best := chosen
	for _, w := range t.group().workers {
		hasRoom := w.hasRoom()
		if r := t.request(); r != nothing {
			hasRoom = w.canStart(r, p.now)
		}
		if hasRoom && !slices.Contains(unwanted, w.ID) && (best == chosen || w.freeSlots() > best.freeSlots()) {
			best = w
		}
	}
	return best
}

// describeAvoided returns the end of a reason for waiting if the set keeps its tasks from a worker, and otherwise "".
func (set *needsSet) describeAvoided(workers []*Worker) string {
	if set.avoids != nil && slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(set.needs) && !set.admits(w) }) {
		return ", except for workers on which such tasks fail"
	}
	return ""
}
