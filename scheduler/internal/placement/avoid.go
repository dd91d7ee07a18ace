package placement

import (
	"encoding/binary"
	"slices"
	"strconv"

	"farm/internal/work/resources"
)

// A task can avoid workers, for example those on which it has failed. The caller puts marks on
// workers, and gives the task a list of rules, each of which excludes the workers with one mark.
//
// Unlike a need, a rule never leaves the task without a worker. The rules apply in their order, and
// a rule is active only while some worker remains after it. A worker counts as remaining only if it
// is large enough, and is in service or expected back.
//
// Tasks with the same needs, rules and resources share a needsSet, whose worker group lacks the
// avoided workers. So such a task waits for a busy worker beside an idle worker that it avoids, and
// costs other tasks nothing. When workers change, updateAvoidance decides again which rules are
// active.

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

func (a Avoid) excludes(worker *Worker) bool {
	return (a.Worker == "" || a.Worker == worker.ID) && slices.Contains(worker.marks, a.Mark)
}

func (w *Worker) excludedBy(rules []Avoid) bool {
	return slices.ContainsFunc(rules, func(a Avoid) bool { return a.excludes(w) })
}

// IsExcludedBy reports whether tasks with these rules avoid the worker while they have another one.
func (w *Worker) IsExcludedBy(rules []Avoid) bool { return w.excludedBy(rules) }

// avoidance is the part of a needsSet for tasks that avoid workers.
type avoidance struct {
	rules       []Avoid
	requirement *requirement // of one of the tasks; only its amounts count
	active      []Avoid      // the rules that apply at present
	// witnesses has one entry for each rule: a worker that remains after that rule, or nil if the
	// rule is not active. It is only a cache, with which hasSameActiveRules seldom has to search.
	witnesses []*Worker
}

// newAvoidance returns nil if there are no rules. req can be nil.
func newAvoidance(rules []Avoid, req *requirement) *avoidance {
	if len(rules) == 0 {
		return nil
	}
	if req == nil {
		req = noRequirement
	}
	return &avoidance{rules: rules, requirement: req}
}

// key encodes the amounts and the rules as the end of needsSet.key. The receiver can be nil.
func (a *avoidance) key() string {
	if a == nil {
		return ""
	}
	// One zero byte separates two needs, and no need is empty, so two zero bytes end the needs.
	b := []byte("\x00\x00" + a.requirement.key.counted + "\x00")
	b = binary.AppendUvarint(b, uint64(a.requirement.CPUs))
	b = binary.AppendVarint(b, a.requirement.Memory)
	for _, rule := range a.rules {
		b = binary.AppendUvarint(b, uint64(rule.Mark))
		b = append(b, rule.Worker...)
		b = append(b, 0)
		b = strconv.AppendBool(b, rule.Impatient)
	}
	return string(b)
}

// rules returns the rules of the set's tasks.
func (set *needsSet) rules() []Avoid {
	if set.avoidance == nil {
		return nil
	}
	return set.avoidance.rules
}

// admits reports whether a worker belongs into the group of the set.
func (set *needsSet) admits(worker *Worker) bool {
	return worker.fits(set.needs) && (set.avoidance == nil || !worker.excludedBy(set.avoidance.active))
}

// couldRunEventually reports whether a task could run on the worker, now or later.
func (w *Worker) couldRunEventually(needs []string, asked resources.Amounts) bool {
	isUsable := w.isInService() || w.capacity.Away
	if !isUsable || !w.fits(needs) {
		return false
	}
	return asked.None() || w.offer.Covers(asked)
}

// remainsAfter reports whether a worker remains for a task after a rule, and after the active rules
// that come earlier.
func (a *avoidance) remainsAfter(rule Avoid, earlier []Avoid, needs []string, worker *Worker) bool {
	if rule.excludes(worker) || worker.excludedBy(earlier) {
		return false
	}
	return worker.couldRunEventually(needs, a.requirement.Amounts) && (worker.isInService() || !rule.Impatient)
}

// chooseActiveRules sets the active rules and their witnesses.
func (a *avoidance) chooseActiveRules(needs []string, workers []*Worker) {
	a.active = nil
	a.witnesses = make([]*Worker, len(a.rules))
	for i, rule := range a.rules {
		remains := func(w *Worker) bool { return a.remainsAfter(rule, a.active, needs, w) }
		if at := slices.IndexFunc(workers, remains); at >= 0 {
			a.active = append(a.active, rule)
			a.witnesses[i] = workers[at]
		}
	}
}

// hasSameActiveRules reports whether chooseActiveRules would choose the same rules after some
// workers have changed. It replaces the witnesses that no longer remain.
func (a *avoidance) hasSameActiveRules(needs []string, workers, changed []*Worker) bool {
	activeSoFar := 0
	for i, witness := range a.witnesses {
		remains := func(w *Worker) bool {
			return !w.isRemoved() && a.remainsAfter(a.rules[i], a.active[:activeSoFar], needs, w)
		}
		// No worker remained after an inactive rule, so only a changed worker can activate it.
		if witness == nil {
			if slices.ContainsFunc(changed, remains) {
				return false
			}
			continue
		}
		// An active rule still needs a witness. The search begins at the old one and wraps around,
		// because earlier searches have rejected most workers before it.
		start, _ := searchWorkers(workers, witness)
		if at := slices.IndexFunc(workers[start:], remains); at >= 0 {
			a.witnesses[i] = workers[start+at]
		} else if at := slices.IndexFunc(workers[:start], remains); at >= 0 {
			a.witnesses[i] = workers[at]
		} else {
			return false
		}
		activeSoFar++
	}
	return true
}

// WouldAvoid reports whether the rules would keep a task from a worker. The task must have joined
// the placement (see Join).
func (p *Placement) WouldAvoid(task *Task, rules []Avoid, worker *Worker) bool {
	if !worker.excludedBy(rules) {
		return false
	}
	a := newAvoidance(rules, task.requirement())
	a.chooseActiveRules(task.bucket.subqueue.needsSet.needs, p.workers)
	return worker.excludedBy(a.active)
}

// HasWorker reports whether accept returns true for a worker that could run a task, now or later.
// It ignores the rules of the task, which must have joined.
func (p *Placement) HasWorker(task *Task, accept func(*Worker) bool) bool {
	needs, req := task.bucket.subqueue.needsSet.needs, task.requirement()
	return slices.ContainsFunc(p.workers, func(w *Worker) bool {
		return w.couldRunEventually(needs, req.Amounts) && w.outlives(req, p.now) && accept(w)
	})
}

// AvoidingSets returns the number of different combinations of needs, rules and resources of the
// tasks that avoid workers.
func (p *Placement) AvoidingSets() int { return len(p.avoidingSets) }

// SetAvoided replaces the rules of a task, and does nothing if the task has not joined. A candidate
// stays a candidate, and a booked task stays booked.
func (p *Placement) SetAvoided(task *Task, rules []Avoid) {
	if task.bucket != nil && !slices.Equal(task.bucket.subqueue.needsSet.rules(), rules) {
		p.move(task, p.bucketAvoiding(task.bucket, rules))
	}
}

// SetAllAvoided is SetAvoided for many tasks that have joined, ideally the oldest first. It
// dequeues the candidates from the youngest to the oldest, and then enqueues them the other way
// round. In that order, the heaps hardly have to move any item.
func (p *Placement) SetAllAvoided(tasks []*Task, rulesOf func(*Task) []Avoid) {
	var from, to *bucket // of the last task that has moved; the next task mostly has the same
	var candidates []*Task
	for _, task := range slices.Backward(tasks) {
		rules := rulesOf(task)
		if slices.Equal(task.bucket.subqueue.needsSet.rules(), rules) {
			continue
		}
		if task.bucket != from || !slices.Equal(to.subqueue.needsSet.rules(), rules) {
			from, to = task.bucket, p.bucketAvoiding(task.bucket, rules)
		}
		if task.IsCandidate() {
			candidates = append(candidates, task)
			p.Dequeue(task)
		}
		p.move(task, to)
	}
	for _, task := range slices.Backward(candidates) {
		p.Requeue(task)
	}
}

// bucketAvoiding returns the bucket that differs from b only in its rules.
func (p *Placement) bucketAvoiding(b *bucket, rules []Avoid) *bucket {
	subKey := b.subqueue.key()
	oldSet := subKey.needsSet
	subKey.needsSet = p.openNeedsSet(oldSet.needs, newAvoidance(rules, subKey.requirement), oldSet.pool)
	return p.openBucket(subKey, b.key)
}

// SetMarks replaces the marks of a worker. It reports whether the caller must call UpdateServed,
// which applies them to the waiting tasks.
func (p *Placement) SetMarks(worker *Worker, marks []Mark) (needsUpdate bool) {
	if slices.Equal(worker.marks, marks) {
		return false
	}
	worker.marks = marks
	p.markAvoidanceChanged(worker)
	return len(p.avoidingSets) > 0
}

// markAvoidanceChanged notes a worker for updateAvoidance. It must be called after each change that
// can alter the result of remainsAfter.
func (p *Placement) markAvoidanceChanged(worker *Worker) {
	if len(p.avoidingSets) > 0 {
		p.changedWorkers = append(p.changedWorkers, worker)
	}
}

// updateAvoidance applies the changes of workers to the sets that avoid workers. It reports whether
// the result of Task.Served has changed for a task with a requirement.
func (p *Placement) updateAvoidance() (servedChanged bool) {
	changed := p.changedWorkers
	if len(changed) == 0 {
		return false
	}
	// Under the rules that are active so far, a changed worker may belong to other groups.
	for _, worker := range changed {
		hasWrongMembership := func(set *needsSet) bool { return set.admits(worker) != set.group.has(worker) }
		if !worker.isRemoved() && slices.ContainsFunc(p.avoidingSets, hasWrongMembership) {
			p.AddWorkers(worker) // puts a known worker into the right groups
		}
	}
	p.changedWorkers = nil
	// The changes may also have made other rules active.
	for _, set := range p.avoidingSets {
		if !set.avoidance.hasSameActiveRules(set.needs, p.workers, changed) {
			servedChanged = p.regroup(set) || servedChanged
		}
	}
	return servedChanged
}

// regroup moves a set to the group for the rules that are active now. Its result is like that of
// updateAvoidance.
func (p *Placement) regroup(set *needsSet) (servedChanged bool) {
	group := p.groupFor(set)
	if group == set.group {
		return false
	}
	p.moveSet(set, group)
	for _, sub := range set.subqueues {
		sub.noCapacity = false // that was the finding for the old group
		if sub.requirement != nil {
			servedChanged = p.findServer(sub) || servedChanged
		}
	}
	return servedChanged
}

// insteadOf replaces the chosen worker of a candidate if the Preference marks it as unwanted.
// Unlike a rule, this never lets the candidate wait: if no other worker has capacity, the chosen
// one stays. The replacement has the most free slots, and is the first by ID among equals.
func (p *Placement) insteadOf(chosen *Worker, task *Task, prefer Preference) *Worker {
	isUnwanted := func(w *Worker) bool { return w.endTime() < prefer.Until || slices.Contains(prefer.Unwanted, w.ID) }
	if !isUnwanted(chosen) {
		return chosen
	}
	best := chosen
	pool := task.Pool()
	consider := func(worker *Worker, hasCapacity bool) {
		if !hasCapacity || isUnwanted(worker) || worker.isKeptForOthers(task, prefer) {
			return
		}
		if best == chosen || worker.isFreerThan(best, pool) {
			best = worker
		}
	}
	if req := task.requirement(); req != noRequirement {
		for _, worker := range task.group().workers {
			consider(worker, worker.canStart(req, p.now))
		}
		return best
	}
	for _, m := range task.group().withCapacity {
		consider(m.Worker, m.hasCapacityIn(pool))
	}
	return best
}

// describeAvoided returns the end of a reason for waiting if the set keeps its tasks from a worker,
// and otherwise "".
func (set *needsSet) describeAvoided(workers []*Worker) string {
	isAvoided := func(w *Worker) bool { return w.fits(set.needs) && !set.admits(w) }
	if set.avoidance != nil && slices.ContainsFunc(workers, isAvoided) {
		return ", except for workers on which such tasks fail"
	}
	return ""
}
