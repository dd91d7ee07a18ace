package placement

import (
	"math"
	"slices"
	"strings"

	"farm/internal/work/resources"
	"farm/scheduler/internal/heap"
)

// A task can require CPUs, memory, counted resources such as GPUs, and a duration for which its
// worker must still live. The tasks with one requirement have subqueues of their own (see
// bucket.go). This file answers two questions for such a subqueue, with the index of its worker
// group (see index.go):
//
//   - On which worker can a task start now? If there is none, the task reserves a worker (see
//     reserve.go).
//   - Is any worker large enough at all? The subqueue remembers one such worker, its server.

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
const EndMargin = 1 * nanosPerSecond

// RequirementKey is the same for equal requirements. The empty requirement has the zero value.
type RequirementKey struct {
	cpus             uint32
	memory, duration int64
	counted          string
}

// Key returns the key of the requirement.
func (r *Requirement) Key() RequirementKey {
	countedText := strings.Join(resources.FormatCounted(r.Counted), ",")
	return RequirementKey{cpus: r.CPUs, memory: r.Memory, duration: r.Duration, counted: countedText}
}

// requirement is a Requirement that live tasks have. All these tasks share one instance.
type requirement struct {
	Requirement
	key           RequirementKey
	class         class
	baseExtent    extent // what a worker must have at least, apart from its lifetime
	subqueueCount int    // subqueues with this requirement
	keyedBuckets  int    // number of their buckets with a key
}

// class divides the requirements into those without and with counted resources. The two classes
// reserve workers by different rules.
type class uint8

const (
	uncounted class = iota
	counted
	numClasses
)

// noRequirement is the requirement of tasks that have none.
var noRequirement = &requirement{}

// Requirements returns the number of different requirements of live tasks, without the empty one.
// If onlyKeyed is set, only tasks with a key count.
func (p *Placement) Requirements(onlyKeyed bool) int {
	if onlyKeyed {
		return p.keyedRequirements
	}
	return len(p.requirements)
}

// HasRequirement reports whether Requirements counts a requirement.
func (p *Placement) HasRequirement(key RequirementKey, onlyKeyed bool) bool {
	req := p.requirements[key]
	return req != nil && (!onlyKeyed || req.keyedBuckets > 0)
}

// countKeyedBuckets adds delta to requirement.keyedBuckets. The requirement can be nil.
func (p *Placement) countKeyedBuckets(req *requirement, delta int) {
	if req == nil {
		return
	}
	if req.keyedBuckets > 0 {
		p.keyedRequirements--
	}
	req.keyedBuckets += delta
	if req.keyedBuckets > 0 {
		p.keyedRequirements++
	}
}

// openRequirement returns the shared form of a requirement, or nil for the empty one.
func (p *Placement) openRequirement(asked *Requirement) *requirement {
	if asked.Duration == 0 && asked.None() {
		return nil
	}
	key := asked.Key()
	if req := p.requirements[key]; req != nil {
		return req
	}
	req := &requirement{Requirement: *asked, key: key}
	req.baseExtent = extent{
		cpuAxis:     int64(asked.CPUs) * resources.WholeCPU,
		memoryAxis:  asked.Memory,
		countedAxis: asked.Units(),
	}
	if asked.Memory > 0 {
		// spareMemoryAxis concerns only tasks that ask for no memory, so any value must cover it.
		req.baseExtent[spareMemoryAxis] = math.MinInt64
	}
	if len(asked.Counted) > 0 {
		req.class = counted
	}
	p.requirements[key] = req
	return req
}

// minExtent returns the extent that a worker must have at least.
func (r *requirement) minExtent(now int64) extent {
	e := r.baseExtent
	if r.Duration > 0 {
		e[endAxis] = now + r.Duration + EndMargin
	}
	return e
}

// requirement returns the requirement of a task that has joined, or noRequirement.
func (t *Task) requirement() *requirement {
	if req := t.bucket.subqueue.requirement; req != nil {
		return req
	}
	return noRequirement
}

// ---- which worker has capacity ----

// endTime returns the time at which the worker ends.
func (w *Worker) endTime() int64 {
	if w.offer.Ends == 0 {
		return math.MaxInt64
	}
	return w.offer.Ends
}

// outlives reports whether the worker lives long enough for a task that starts now.
func (w *Worker) outlives(req *requirement, now int64) bool {
	return req.Duration == 0 || now+req.Duration+EndMargin <= w.endTime()
}

// serves reports whether the worker could take a task with the requirement if it were empty.
func (w *Worker) serves(req *requirement, now int64) bool {
	return w.isInService() && w.outlives(req, now) && w.offer.Covers(req.Amounts)
}

// hasSlot reports whether an attempt could start at once as far as slots and reservations go.
func (w *Worker) hasSlot() bool {
	// Only a reservation for counted resources leaves slots to others, and it keeps one for itself.
	if req := w.reservedFor; req != nil {
		return w.acceptsTasks() && req.class == counted && w.freeSlots() > 1
	}
	return w.acceptsTasks() && w.freeSlots() > 0
}

// canStart reports whether a task with the requirement could start on the worker at once.
func (w *Worker) canStart(req *requirement, now int64) bool {
	if !w.hasSlot() {
		return false
	}
	if w.reservedFor != nil && req.class == counted {
		return false // a reserved worker has no counted resources for other tasks
	}
	return w.outlives(req, now) && w.resourceSum.Fits(w.offer.Amounts, int(w.capacity.Slots), req.Amounts)
}

// gainLog is a ring buffer of the last workers that may have gained capacity. If no worker had
// capacity for a subqueue, only the workers that have entered the log since then can have any. That
// saves time, and influences no decision.
type gainLog struct {
	workers [64]*Worker
	count   int // entries so far, including the overwritten ones
}

// recordGain must be called after each change that can give a worker capacity for a requirement.
func (p *Placement) recordGain(worker *Worker) {
	if gains := &p.gains; len(p.requirements) > 0 {
		gains.workers[gains.count%len(gains.workers)] = worker
		gains.count++
	}
}

// firstWithCapacity returns the first worker by ID on which a task of a subqueue with a requirement
// can start, or nil. Such tasks fill one worker after the other, so that other workers stay free
// for large tasks.
func (p *Placement) firstWithCapacity(sub *subqueue) (worker *Worker) {
	index := sub.needsSet.group.openIndex()
	minExtent := sub.requirement.minExtent(p.now)
	if index.root().free.covers(&minExtent) && p.mayHaveCapacity(sub) {
		worker = index.firstFree(rootNode, &minExtent, sub.requirement, p.now)
	}
	sub.noCapacity = worker == nil
	sub.noCapacityAt = p.gains.count
	return worker
}

// mayHaveCapacity returns false if the last search for a subqueue has failed, and the gainLog shows
// that a new one would fail too.
func (p *Placement) mayHaveCapacity(sub *subqueue) bool {
	gains := &p.gains
	isOverwritten := gains.count-sub.noCapacityAt > len(gains.workers)
	if !sub.noCapacity || isOverwritten {
		return true
	}
	for i := sub.noCapacityAt; i < gains.count; i++ {
		worker := gains.workers[i%len(gains.workers)]
		if worker.canStart(sub.requirement, p.now) && sub.needsSet.group.has(worker) {
			return true
		}
	}
	return false
}

// chooseFor returns the worker for a candidate with a requirement, or nil if none has capacity. The
// home worker comes first.
func (p *Placement) chooseFor(sub *subqueue, prefer Preference) *Worker {
	group := sub.needsSet.group
	canStart := func(w *Worker) bool { return w.canStart(sub.requirement, p.now) }
	if home := prefer.HomeWorker; home != nil && group.has(home) && canStart(home) {
		return home
	}
	return group.leastLoadedIfAlone(p.firstWithCapacity(sub), prefer, canStart)
}

// leastLoadedIfAlone returns the best worker so far, which can be nil. For a task that must run
// alone, it instead returns the worker with the lowest load on which that task can start.
func (g *workerGroup) leastLoadedIfAlone(best *Worker, prefer Preference, canStart func(*Worker) bool) *Worker {
	if prefer.Alone && best != nil {
		for _, worker := range g.workers {
			if worker.load < best.load && canStart(worker) {
				best = worker
			}
		}
	}
	return best
}

// ---- whether any worker is large enough ----

// byEnd is a subqueue in Placement.serverExpiries. Like candidate, it is a wrapper that embeds
// nothing, so that Go compiles fewer methods for the generic heap.
type byEnd struct{ sub *subqueue }

func (a byEnd) Before(b byEnd) bool      { return a.sub.servedUntil < b.sub.servedUntil }
func (a byEnd) Position() *heap.Position { return &a.sub.expiryIndex }

// findServer updates subqueue.server: among the workers that could run the subqueue's tasks if they
// were empty, the one that ends last. It reports whether the subqueue has gained or lost its
// server.
func (p *Placement) findServer(sub *subqueue) (servedChanged bool) {
	req := sub.requirement
	hadServer := sub.server != nil
	search := workerSearch{
		minExtent: req.minExtent(p.now),
		extentOf:  func(n *indexNode) *extent { return &n.offered },
		// The latest end is the cheapest. max keeps the negation of noExtent from overflowing.
		cost:   func(n *indexNode) int64 { return -max(n.offered[endAxis], 0) },
		accept: func(w *Worker) bool { return w.serves(req, p.now) },
	}
	sub.server = sub.needsSet.group.openIndex().cheapest(&search)
	hasServer := sub.server != nil
	heap.Remove(&p.serverExpiries, byEnd{sub})
	if hasServer && req.Duration > 0 && sub.server.offer.Ends != 0 {
		sub.servedUntil = sub.server.offer.Ends - req.Duration - EndMargin
		heap.Push(&p.serverExpiries, byEnd{sub})
	}
	return hadServer != hasServer
}

// markOfferChanged notes a worker for UpdateServed. It must be called after each change of the
// worker's groups, offer, or result of isInService.
func (p *Placement) markOfferChanged(worker *Worker) {
	p.markAvoidanceChanged(worker)
	if len(p.requirements) > 0 && len(p.changedOffers) <= maxChangedOffers {
		p.changedOffers = append(p.changedOffers, worker)
	}
}

// maxChangedOffers is the number of changed workers above which every subqueue searches its server
// again.
const maxChangedOffers = 8

// updateServers applies the changes that markOfferChanged has noted, and reports whether a subqueue
// has gained or lost its server.
func (p *Placement) updateServers() (servedChanged bool) {
	if len(p.changedOffers) == 0 {
		return false
	}
	searchesAll := len(p.changedOffers) > maxChangedOffers
	for _, set := range p.orderedSets {
		for _, sub := range set.subqueues {
			if sub.requirement == nil {
				continue
			}
			mayChangeServer := func(w *Worker) bool {
				outlastsServer := sub.server == nil || w.endTime() > sub.server.endTime()
				return w == sub.server || (outlastsServer && w.serves(sub.requirement, p.now))
			}
			if searchesAll || slices.ContainsFunc(p.changedOffers, mayChangeServer) {
				servedChanged = p.findServer(sub) || servedChanged
			}
		}
	}
	p.changedOffers = p.changedOffers[:0]
	return servedChanged
}

// expireServers looks for new servers for the subqueues whose server no longer lives long enough.
// It reports whether a subqueue has lost its server.
func (p *Placement) expireServers() (changed bool) {
	for len(p.serverExpiries) > 0 && p.serverExpiries[0].sub.servedUntil < p.now {
		changed = p.findServer(p.serverExpiries[0].sub) || changed
	}
	return changed
}
