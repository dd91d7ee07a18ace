package scheduler

import "farm/internal/resources"

// A draft cannot move, so a worker that joins during a stretch would idle until the next store. From the
// level spreadStretches on, the loop stores early if that worker would shorten its rounds: some members
// take turns on their holder, and the other worker is free and has no member. All members then lose their
// holders, so that the next round spreads them like the first.

// spreadAfter is the age from which a stretch ends for a spare worker. It limits the stores that a
// series of new workers can cause.
const spreadAfter = 30 * second

// seekSpareWorker asks for a store if a further worker would help a loop. It follows each success in a
// stretch, but looks only at the last live task, which shows what a worker needs for the loop.
// mayReceive reports whether the token of a worker permits a task.
func (d *draftHolders) seekSpareWorker(x *stepRecord, t *TaskRecord, mayReceive func(*Worker, *TaskRecord) bool, at moment) {
	h := &x.stretch
	isDue := at.level >= spreadStretches && x.live == 1 && h.wanted == noCause && at.now >= h.began+spreadAfter
	if !isDue || t.placing.Limited() { // under a limit, the members may take turns on any number of workers
		return
	}
	holders, isCrowded := d.loadOf(x, t.requirement().Amounts)
	if !isCrowded {
		return
	}
	for _, w := range d.workers.list {
		isFree := holders[w] == nil && w.place.Load() < int(w.Slots)
		if isFree && w.place.Suits(&t.placing) && mayReceive(w, t) && !x.endsTooSoon(w, at) {
			h.wanted = bySpareWorker
			return
		}
	}
}

// holderLoad is what the members of a loop need on one worker, if all run at once.
type holderLoad struct {
	slots uint32
	sum   resources.Sum
}

// loadOf returns the workers with members of a loop, and reports whether one of them cannot
// run all its members at once. Each member asks for the given resources.
func (d *draftHolders) loadOf(x *stepRecord, each resources.Amounts) (holders map[*Worker]*holderLoad, isCrowded bool) {
	holders = map[*Worker]*holderLoad{}
	for _, name := range x.group {
		w := d.of(name)
		if w == nil {
			continue
		}
		if holders[w] == nil {
			holders[w] = &holderLoad{}
		}
		load := holders[w]
		lacksResources := !each.None() && !load.sum.Fits(w.Offer.Amounts, int(w.Slots), each)
		isCrowded = isCrowded || load.slots >= w.Slots || lacksResources
		load.slots++
		load.sum.Add(each)
	}
	return holders, isCrowded
}

// spreadMembers ends the placement of the idle members of a loop that has stored for a spare worker.
//
// A new worker expects short attempts, so it would get most members in advance, and keep them for the
// whole stretch. Therefore the idle workers first take over the average of the slowest holder.
func (d *draftHolders) spreadMembers(x *stepRecord) {
	if x.stretch.cause != bySpareWorker {
		return
	}
	var slowest int64
	for _, name := range x.group {
		if w := d.of(name); w != nil {
			slowest = max(slowest, w.Average)
		}
		if n := d.namespaces.get(name); n != nil && len(n.tasks) == 0 {
			n.Worker, n.Incarnation = "", 0
			d.namespaces.touch(n)
		}
	}
	for _, w := range d.workers.list {
		if w.Assigned() == 0 && w.Average < slowest && w.place.Meets(x.task.Options.Needs) {
			w.Average = slowest
			d.workers.changed(w)
		}
	}
}
