package placement

import (
	"math"
	"slices"
	"strings"

	"farm/internal/work/resources"
	"farm/scheduler/internal/heap"
)

// Requirement is what a task asks of its worker, besides a slot and its needs.
type Requirement struct {
	resources.Amounts
	Duration int64 // nanoseconds for which the worker must still live
}

// Offer is what a worker has for requirements.
type Offer struct {
	resources.Amounts
	Ends int64 // log time at which the worker ends; 0: never
}

// EndMargin is the time by which a worker must outlive the duration of a task. It covers the way of
// the task to the worker, which would return a task that has become too long.
const EndMargin = int64(1e9)

// RequirementKey is the same for equal requirements. The empty requirement has the zero value.
type RequirementKey struct {
	cpus             uint32
	memory, duration int64
	counted          string
}

// Key returns the key of the requirement.
func (r *Requirement) Key() RequirementKey {
	return RequirementKey{cpus: r.CPUs, memory: r.Memory, duration: r.Duration, counted: strings.Join(resources.FormatCounted(r.Counted), ",")}
}

// requirement is a Requirement that live tasks have.
type requirement struct {
	Requirement
	key       RequirementKey
	class     class
	least     extent // what a worker must have at least, without the end
	subqueues int
	keyed     int // buckets with a key
}

// class divides the requirements into those without and with counted resources.
type class uint8

const (
	uncounted class = iota
	counted
	classes
)

// nothing is the requirement of tasks that have none.
var nothing = &requirement{}

// Requirements returns the number of different requirements of live tasks, without the empty one.
// With keyed, only tasks with a key count.
func (p *Placement) Requirements(keyed bool) int {
	if keyed {
		return p.keyedRequirements
	}
	return len(p.requirements)
}

// HasRequirement reports whether Requirements counts a requirement.
func (p *Placement) HasRequirement(key RequirementKey, keyed bool) bool {
	r := p.requirements[key]
	return r != nil && (!keyed || r.keyed > 0)
}

// countKeyed adds by to the buckets with a key that have a requirement, which can be nil.
func (p *Placement) countKeyed(r *requirement, by int) {
	if r != nil {
		// This counts the requirement when it gains its first such bucket, or loses its last one.
		p.keyedRequirements += min(r.keyed+by, 1) - min(r.keyed, 1)
		r.keyed += by
	}
}

// openRequirement returns the shared form of a requirement, or nil for the empty one.
func (p *Placement) openRequirement(r *Requirement) *requirement {
	if r.Duration == 0 && r.None() {
		return nil
	}
	key := r.Key()
	x := p.requirements[key]
	if x == nil {
		x = &requirement{Requirement: *r, key: key, least: extent{int64(r.CPUs) * resources.WholeCPU, r.Memory, 0, r.Units(), 0}}
		if r.Memory > 0 {
			// That axis concerns only tasks that ask for no memory, so any value must cover it.
			x.least[spareMemoryAxis] = math.MinInt64
		}
		if len(r.Counted) > 0 {
			x.class = counted
		}
		p.requirements[key] = x
	}
	return x
}

// needs returns the extent that a worker must have at least.
func (r *requirement) needs(now int64) extent {
	e := r.least
	if r.Duration > 0 {
		e[endAxis] = now + r.Duration + EndMargin
	}
	return e
}

// requirement returns the requirement of a task that has joined.
func (t *Task) requirement() *requirement {
	if r := t.bucket.subqueue.requirement; r != nil {
		return r
	}
	return nothing
}

// ---- which worker has capacity ----

// end returns the time at which the worker ends.
func (w *Worker) end() int64 {
	if w.offer.Ends == 0 {
		return math.MaxInt64
	}
	return w.offer.Ends
}

func (w *Worker) outlives(r *requirement, now int64) bool {
	return r.Duration == 0 || now+r.Duration+EndMargin <= w.end()
}

// serves reports whether the worker could take a task with the requirement if it were empty.
func (w *Worker) serves(r *requirement, now int64) bool {
	return w.takes() && w.outlives(r, now) && w.offer.Covers(r.Amounts)
}

// hasSlot reports whether an attempt could start at once as far as slots and reservations go.
func (w *Worker) hasSlot() bool {
	// Only a reservation for counted resources leaves slots to others, and it keeps one for itself.
	if r := w.reserved; r != nil {
		return w.accepts() && r.class == counted && w.freeSlots() > 1
	}
	return w.accepts() && w.freeSlots() > 0
}

// canStart reports whether a task with the requirement could start on the worker at once.
func (w *Worker) canStart(r *requirement, now int64) bool {
	if !w.hasSlot() {
		return false
	}
	isOpen := w.reserved == nil || r.class == uncounted
	return isOpen && w.outlives(r, now) && w.sum.Fits(w.offer.Amounts, int(w.capacity.Slots), r.Amounts)
}

// gains has the last workers that may have gained capacity. A subqueue for which no worker had
// capacity only needs to examine those that have followed. That saves time, and influences no
// decision.
type gains struct {
	workers [64]*Worker
	count   int
}

// recordGain must follow each change that can give a worker capacity for a requirement.
func (p *Placement) recordGain(w *Worker) {
	if g := &p.gains; len(p.requirements) > 0 {
		g.workers[g.count%len(g.workers)] = w
		g.count++
	}
}

// firstWithCapacity returns the first worker by ID on which a task of a subqueue with a requirement
// can start, or nil. Such tasks fill one worker after the other, so that others stay free for large
// ones.
func (p *Placement) firstWithCapacity(sub *subqueue) (w *Worker) {
	g, r := sub.needs.group, sub.requirement
	index, needs := g.openIndex(), r.needs(p.now)
	if index.root().free.covers(&needs) && p.mayHaveCapacity(sub) {
		// Node 1 is the root.
		w = index.firstFree(1, &needs, r, p.now)
	}
	sub.noCapacity, sub.noCapacityAt = w == nil, p.gains.count
	return w
}

func (p *Placement) mayHaveCapacity(sub *subqueue) bool {
	g := &p.gains
	if !sub.noCapacity || g.count-sub.noCapacityAt > len(g.workers) {
		return true
	}
	for i := sub.noCapacityAt; i < g.count; i++ {
		if w := g.workers[i%len(g.workers)]; w.canStart(sub.requirement, p.now) && sub.needs.group.has(w) {
			return true
		}
	}
	return false
}

// chooseFor is like workerGroup.chooseWorker for a subqueue with a requirement.
func (p *Placement) chooseFor(sub *subqueue, prefer Preference) *Worker {
	g, canStart := sub.needs.group, func(w *Worker) bool { return w.canStart(sub.requirement, p.now) }
	if h := prefer.HomeWorker; h != nil && g.has(h) && canStart(h) {
		return h
	}
	return g.emptiestFor(p.firstWithCapacity(sub), prefer, canStart)
}

// emptiestFor returns the best worker, which can be nil. For a task that must run alone, it returns
// the worker with the lowest load on which that task can start.
func (g *workerGroup) emptiestFor(best *Worker, prefer Preference, canStart func(*Worker) bool) *Worker {
	if prefer.Alone && best != nil {
		for _, w := range g.workers {
			if w.load < best.load && canStart(w) {
				best = w
			}
		}
	}
	return best
}

// ---- whether any worker is large enough ----

// byEnd is a subqueue in Placement.expiries. Like candidate, it embeds nothing.
type byEnd struct{ sub *subqueue }

func (a byEnd) Before(b byEnd) bool      { return a.sub.servedUntil < b.sub.servedUntil }
func (a byEnd) Position() *heap.Position { return &a.sub.endIndex }

// findServer updates subqueue.server: among the workers that could run the subqueue's tasks if they
// were empty, the one that ends last. It reports whether the subqueue has gained or lost its
// server.
func (p *Placement) findServer(sub *subqueue) bool {
	r, had := sub.requirement, sub.server != nil
	s := search{needs: r.needs(p.now), accept: func(w *Worker) bool { return w.serves(r, p.now) },
		extent: func(n *node) *extent { return &n.offered }, cost: func(n *node) int64 { return -max(n.offered[endAxis], 0) }}
	sub.server = sub.needs.group.openIndex().cheapest(&s)
	heap.Remove(&p.expiries, byEnd{sub})
	if w := sub.server; w != nil && r.Duration > 0 && w.offer.Ends != 0 {
		sub.servedUntil = w.offer.Ends - r.Duration - EndMargin
		heap.Push(&p.expiries, byEnd{sub})
	}
	return had != (sub.server != nil)
}

// markOfferChanged must follow each change of a worker's groups, offer, or result of takes.
func (p *Placement) markOfferChanged(w *Worker) {
	p.markAvoidanceChanged(w)
	if len(p.requirements) > 0 && len(p.changedOffers) <= maxChangedOffers {
		p.changedOffers = append(p.changedOffers, w)
	}
}

// maxChangedOffers is the number of changed workers above which every subqueue searches its server
// again.
const maxChangedOffers = 8

// updateServers follows the calls of markOfferChanged, and reports whether a subqueue has gained or
// lost its server.
func (p *Placement) updateServers() (changed bool) {
	if len(p.changedOffers) == 0 {
		return false
	}
	for _, set := range p.needsList {
		for _, sub := range set.subqueues {
			matters := func(w *Worker) bool {
				outlastsServer := sub.server == nil || w.end() > sub.server.end()
				return w == sub.server || (outlastsServer && w.serves(sub.requirement, p.now))
			}
			if sub.requirement != nil && (len(p.changedOffers) > maxChangedOffers || slices.ContainsFunc(p.changedOffers, matters)) {
				changed = p.findServer(sub) || changed
			}
		}
	}
	p.changedOffers = p.changedOffers[:0]
	return changed
}

// expireServers takes the server from the subqueues whose duration no worker has left. It reports
// whether there was one.
func (p *Placement) expireServers() (changed bool) {
	for len(p.expiries) > 0 && p.expiries[0].sub.servedUntil < p.now {
		changed = p.findServer(p.expiries[0].sub) || changed
	}
	return changed
}
