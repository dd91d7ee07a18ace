package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/wire"
)

// placement finds the next task that can start, and its worker. It contains the workers, the queues
// with their keys and limits, and the candidates in the tree of heaps that bucket.go describes.
type placement struct {
	rec Records
	now int64 // log time, equal to State.Clock

	workers     []*Worker // by ID
	groups      []*workerGroup
	readyGroups heap[*workerGroup]
	turns       heap[byTurn[*workerGroup]] // see turn.go

	queues []*queue // by name
	keys   int      // number of keys in all queues
	idle   heap[*key]
	timers heap[*limiter] // limiters with waiting tasks that time will unblock

	subqueues     map[subqueueKey]*subqueue
	buckets       map[bucketKey]*bucket
	defaultBucket *bucket              // bucket of tasks without options
	needsSets     map[string]*needsSet // by needsKey
	needsList     []*needsSet          // the same in the order of creation

	lost []LostAttempt // see TakeLost

	dirtyWorkers []*Worker
	dirtyQueues  []*queue
	dirtyKeys    []*key
}

func newPlacement(rec Records) placement {
	p := placement{rec: rec, buckets: map[bucketKey]*bucket{}, subqueues: map[subqueueKey]*subqueue{}, needsSets: map[string]*needsSet{}}
	p.defaultBucket = p.openBucket(p.openQueue(DefaultQueue), p.openNeedsSet(nil), nil)
	return p
}

// hasRoomFor checks that there is room for a task with these needs, queue and key.
func (p *placement) hasRoomFor(o *TaskOptions, level uint64) Result {
	name := cmp.Or(o.Queue, DefaultQueue)
	if r := p.queueAllowed(name); r.Code != OK {
		return r
	}
	if r := p.hasRoomForKey(p.queue(name), o.Key, level); r.Code != OK {
		return r
	}
	if len(p.needsSets) >= MaxNeedsSets && p.needsSets[needsKey(o.Needs)] == nil {
		return refuse(Limit, "waiting and running tasks have %d different sets of needs, which is the limit", len(p.needsSets))
	}
	return Result{Code: OK}
}

func (p *placement) worker(id string) *Worker {
	if i, ok := p.workerIndex(id); ok {
		return p.workers[i]
	}
	return nil
}

func (p *placement) workerIndex(id string) (int, bool) {
	return slices.BinarySearchFunc(p.workers, id, func(w *Worker, id string) int { return strings.Compare(w.ID, id) })
}

func (p *placement) touchWorker(w *Worker) {
	if !w.dirty {
		w.dirty = true
		p.dirtyWorkers = append(p.dirtyWorkers, w)
	}
}

func (p *placement) loadWorker(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != optionsVersion {
		return &VersionError{"worker record", v, optionsVersion}
	}
	w := &Worker{ID: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint()), Drain: r.Bool(), Average: r.Int()}
	if v == optionsVersion {
		w.equip(readStrings(r))
	}
	p.workers = append(p.workers, w)
	return r.Done()
}

// settleWorkers writes the changed workers to the records.
func (p *placement) settleWorkers() {
	for _, w := range p.dirtyWorkers {
		w.dirty = false
		if p.worker(w.ID) == w {
			p.rec.Put("w/"+w.ID, w.append(nil))
		}
	}
	p.dirtyWorkers = p.dirtyWorkers[:0]
}

// measure updates the average duration of a worker's attempts. It uses whole nanoseconds, so
// that all replicas compute the same value.
func (p *placement) measure(w *Worker, took int64) {
	took = min(max(took, 0), 3600*second)
	w.Average += (took - w.Average) / 8
	p.updateGroups(w)
	p.touchWorker(w)
}

// next takes the next candidate that can start from its bucket. It returns the candidate and its
// worker, or no worker if none has room for any candidate.
func (p *placement) next(level uint64) (candidate, *Worker) {
	for p.readyGroups.len() > 0 {
		g, c := p.nextCandidate(level >= FairKeys)
		if w := p.chooseWorker(g, c, c.head().suspect(level)); w != nil {
			p.dequeueCandidate(c)
			return c, w
		}
		g.full = true
		p.updateGroup(g)
	}
	return candidate{}, nil
}

// chooseWorker returns the worker for a candidate, or nil if none has room. A namespace stays
// with its holder if that has a free slot, or if no worker has one. Otherwise the worker with
// the most free slots gets the candidate, and the first one by ID among equals. A candidate that must
// run alone gets the worker with the lowest load instead.
func (p *placement) chooseWorker(g *workerGroup, c candidate, alone bool) *Worker {
	var best *Worker
	for _, w := range g.workers {
		switch {
		case !w.hasRoom():
		case best == nil, alone && w.load < best.load, !alone && w.freeSlots() > best.freeSlots():
			best = w
		}
	}
	if c.namespace == nil || c.namespace.Worker == "" {
		return best
	}
	h := p.worker(c.namespace.Worker)
	if h != nil && h.Incarnation == c.namespace.Incarnation && g.has(h) && h.hasRoom() && (h.freeSlots() > 0 || best.freeSlots() <= 0) {
		return h
	}
	return best
}
