package sim

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// This file covers tasks that ask for resources or state a duration, and the offers and lifetimes
// of workers.

// ---- generated events ----

// asks contains the possible values of Event.Asks, in the form CPUs/GiB/GPUs/seconds.
var asks = []string{"1/0/0/0", "2/1/0/0", "4/0/0/0", "4/8/0/0", "0/6/0/0", "0/0/1/0", "1/0/2/0", "0/0/0/2", "2/0/0/4"}

// addResources adds offers and requirements to every third plan. It has its own random generator,
// so that the rest of the plan stays the same.
func (d *planner) addResources() {
	d.plan.Offers = rand.New(rand.NewPCG(d.plan.Seed, 26)).IntN(3) == 0
	if !d.plan.Offers {
		return
	}
	for i := range d.plan.Events {
		// A repeated submission has the same task ID and gets the same properties.
		e := &d.plan.Events[i]
		own := rand.New(rand.NewPCG(d.plan.Seed+26, uint64(hashOf(e.ID))))
		if e.Do == doSubmit && needsWorker(e.Op) && e.Job == "" && own.IntN(4) == 0 {
			e.Asks = asks[own.IntN(len(asks))]
		}
	}
}

// requirements returns the requirements of a submit event, or nil.
func (e *Event) requirements() *record.Requirements {
	var r record.Requirements
	var gpus uint32
	if _, err := fmt.Sscanf(e.Asks, "%d/%d/%d/%d", &r.CPUs, &r.Memory, &gpus, &r.Duration); err != nil {
		return nil
	}
	r.Memory, r.Duration = r.Memory*resources.GiB, r.Duration*int64(time.Second)
	if gpus > 0 {
		r.Counted = map[string]uint32{"gpu": gpus}
	}
	return &r
}

// lifetime is the length of a worker's first life in a plan with offers.
const lifetime = 7 * time.Second

// planEnd lets a worker that has just started for the first time die at the end of its lifetime.
func (k *worker) planEnd() {
	k.ends = 0
	if k.w.plan.Offers && k.incarnation == 1 && hashOf(fmt.Sprint(k.w.plan.Seed, k.id))%2 == 0 {
		k.ends = k.w.now + lifetime
		k.after(lifetime, func() { k.die(500 * time.Millisecond) })
	}
}

// offer adds the offer of the worker to a Hello. The first and the last worker are large enough for
// every requirement.
func (k *worker) offer(h *api.Hello) {
	if !k.w.plan.Offers {
		return
	}
	h.Offers = &api.Resources{Cpus: 2, Memory: 3 * resources.GiB}
	if k.id == "w1" || k.id == fmt.Sprint("w", len(k.w.plan.Slots)) {
		h.Offers = &api.Resources{Cpus: 4, Memory: 8 * resources.GiB, Counted: map[string]uint32{"gpu": 2}}
	}
	if k.ends > 0 {
		h.Lifetime = int64(max(k.ends-k.w.now, 1))
	}
}

// offerIn returns the offer of a worker for its registration.
func (n *node) offerIn(h *api.Hello) record.Offer {
	return apiconv.Offer(h, n.logTime())
}

// ---- checks ----

// asks reports whether the task asks for resources or states a duration.
func (k *expectedTask) asks() bool { return !k.requires.None() || k.requires.Duration > 0 }

// checkBooking checks the lifetime and the resources of a worker that receives a task. units is the
// number of slots that the worker's tasks fill now, and more is true if this task has taken a
// further slot.
func (c *checker) checkBooking(k *expectedTask, worker string, units int, more bool) {
	w := c.expectedWorkers[worker]
	if d := k.requires.Duration; d > 0 && w.offer.Ends != 0 && c.clock+d > w.offer.Ends {
		c.w.fail("lifetime", "task %s takes %v, but was assigned to %s, which ends in %v", k.id, time.Duration(d), worker, time.Duration(w.offer.Ends-c.clock))
	}
	if k.asks() {
		c.w.stats.Booked++
	}
	asking := slices.DeleteFunc(slices.Clone(c.asking), func(o *expectedTask) bool { return o.attemptOn(worker) == nil })
	// Tasks with the same slot() follow each other in one slot.
	if !more && slices.ContainsFunc(asking, func(o *expectedTask) bool { return o.slot() == k.slot() }) {
		c.w.fail("book", "task %s shares a slot of %s, although a task in that slot has requirements", k.id, worker)
	}
	if len(asking) == 0 || !more {
		return
	}
	slots := int64(max(w.slots, 1))
	// A task that asks for no CPUs or no memory counts with the share of one slot.
	cpuShare, memoryShare := min(1000, int64(w.offer.CPUs)*1000/slots), min(resources.GiB, w.offer.Memory/slots)
	others := int64(units - len(asking))
	milliCPUs, memory, gpus := others*cpuShare, others*memoryShare, uint32(0)
	for _, o := range asking {
		milliCPUs += cmp.Or(int64(o.requires.CPUs)*1000, cpuShare)
		memory += cmp.Or(o.requires.Memory, memoryShare)
		gpus += o.requires.Counted["gpu"]
	}
	if units > int(w.slots) || milliCPUs > int64(w.offer.CPUs)*1000 || memory > w.offer.Memory || gpus > w.offer.Counted["gpu"] {
		c.w.fail("book", "with task %s, worker %s needs %d of %d slots, %d thousandths of a CPU, %d bytes and %d GPUs, but offers %v",
			k.id, worker, units, w.slots, milliCPUs, memory, gpus, w.offer.Amounts)
	}
}

// couldRun reports whether a worker could run a task if it were empty.
func (c *checker) couldRun(w *record.Worker, t *record.Task) bool {
	return !w.Drain && !w.Silent() && w.Slots > 0 && c.suits(w, t)
}

// suits reports whether a worker has the labels, handlers, resources and lifetime for a task.
func (c *checker) suits(w *record.Worker, t *record.Task) bool {
	const margin = int64(time.Second)
	o := cmp.Or(t.Options, &record.TaskOptions{})
	lacks := slices.ContainsFunc(o.Needs, func(need string) bool { return !c.meets(w.ID, need, true) })
	if r := o.Requires; r != nil {
		lacks = lacks || !w.Offer.Covers(r.Amounts) || r.Duration > 0 && w.Offer.Ends != 0 && c.clock+r.Duration+margin > w.Offer.Ends
	}
	return !lacks && slices.ContainsFunc(w.Has, isHandler) == slices.ContainsFunc(o.Needs, isHandler)
}

// checkPassing checks that small tasks cannot starve a task that asks for many resources. Farm must
// let one worker run empty for the oldest such task: among the workers that are large enough, one
// that will be empty first. So that worker must have got no further task in this command.
func (c *checker) checkPassing(effects []record.Effect) {
	large := c.oldestWithRequirement()
	if large == nil || c.avoidsWorkers(c.tasks[large.ID]) {
		return
	}
	// Tasks without counted resources do not delay a requirement for such resources.
	hinders := func(t *record.Task) bool {
		if c.tasks[t.ID].pool != nil { // it uses a slot of its deployment
			return false
		}
		return len(large.Options.Requires.Counted) == 0 || len(c.tasks[t.ID].requires.Counted) > 0
	}
	refilled := map[string][]string{} // the new tasks of each worker
	for _, e := range effects {
		if e.Kind == record.Assigned && c.startsBefore(e.Task, large) {
			return
		} else if e.Kind == record.Assigned && hinders(e.Task) {
			refilled[e.Worker] = append(refilled[e.Worker], e.Task.ID)
		}
	}
	if len(refilled) == 0 {
		return
	}
	// first is the earliest time at which a suitable worker will be empty. firstSpared is the same
	// among the workers that have got no new task.
	first, firstSpared := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, w := range c.state.Workers() {
		if !c.couldRun(w, large) {
			continue
		}
		empty := int64(0)
		for _, t := range c.state.Assigned(w.ID) {
			// With its new task, any worker would look like the one that is empty last.
			if hinders(t) && !slices.Contains(refilled[w.ID], t.ID) {
				// Ten minutes if the duration is unknown.
				empty = max(empty, t.Began()+cmp.Or(c.tasks[t.ID].requires.Duration, t.Timeout, int64(10*time.Minute)))
			}
		}
		first = min(first, empty)
		if refilled[w.ID] == nil {
			firstSpared = min(firstSpared, empty)
		}
	}
	if firstSpared > first {
		c.w.fail("starve", "task %s waits for room, but a later task got the worker that would have been empty first", large.ID)
	}
	if first < math.MaxInt64 {
		c.w.stats.Passed++
	}
}

// startsBefore compares two waiting tasks. Farm raises some priorities by itself, as for subtasks
// in a full farm.
func (c *checker) startsBefore(t, other *record.Task) bool {
	if t.Priority != other.Priority {
		return t.Priority > other.Priority
	}
	return c.placeOf(t) < c.placeOf(other)
}

// oldestWithRequirement returns the oldest queued task with requirements and the highest priority.
// It returns nil unless only a lack of capacity keeps that task from starting, both now and after
// the previous command. It also returns nil if a task with a key waits ahead of it, because keys
// take turns.
func (c *checker) oldestWithRequirement() *record.Task {
	var oldest *record.Task
	waited := false
	for _, k := range c.asking {
		before, t := k.waitingAfter, c.state.Task(k.id)
		k.waitingAfter = 0
		if k.final != 0 || t.State != record.Queued {
			continue
		}
		q := c.queues.of(k.queue)
		// The task waits only for capacity if no namespace, time, dependency, pause or limit can
		// hold it back.
		if t.Namespace == "" && !t.IsTransaction() && t.NotBefore <= c.clock && t.Awaits() == nil && k.key == "" && !q.paused && q.most == 0 && q.every.Count == 0 && c.jobLimit(k) == 0 {
			k.waitingAfter = t.Attempt + 1
		}
		if oldest == nil || c.startsBefore(t, oldest) {
			oldest, waited = t, before > 0 && before == k.waitingAfter
		}
	}
	if !waited {
		return nil
	}
	for _, k := range c.tasks { // the order does not matter
		if k.key != "" && k.final == 0 && k.current == nil && c.startsBefore(c.state.Task(k.id), oldest) {
			return nil
		}
	}
	return oldest
}
