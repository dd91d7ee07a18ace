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
	"farm/scheduler/record"
)

// This file covers tasks that ask for resources or state a duration, and the offers and lifetimes
// of workers.

// ---- generated events ----

// possibleAsks contains the possible values of Event.Asks, in the form CPUs/GiB/GPUs/seconds.
var possibleAsks = []string{"1/0/0/0", "2/1/0/0", "4/0/0/0", "4/8/0/0", "0/6/0/0", "0/0/1/0", "1/0/2/0", "0/0/0/2", "2/0/0/4"}

// addResources adds offers and requirements to every third plan.
func (p *planner) addResources() {
	p.plan.Offers = p.separateRand(26).IntN(3) == 0
	if !p.plan.Offers {
		return
	}
	for i := range p.plan.Events {
		// A repeated submission has the same task ID and gets the same properties.
		e := &p.plan.Events[i]
		taskRnd := rand.New(rand.NewPCG(p.plan.Seed+26, uint64(hashOf(e.ID))))
		if e.Do == doSubmit && needsWorker(e.Op) && e.Job == "" && taskRnd.IntN(4) == 0 {
			e.Asks = possibleAsks[taskRnd.IntN(len(possibleAsks))]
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

// scheduleEndOfLifetime lets a worker that has just started for the first time die at the end of
// its lifetime.
func (w *worker) scheduleEndOfLifetime() {
	w.endsAt = 0
	if w.world.plan.Offers && w.incarnation == 1 && hashOf(fmt.Sprint(w.world.plan.Seed, w.id))%2 == 0 {
		w.endsAt = w.world.now + lifetime
		w.after(lifetime, func() { w.die(500 * time.Millisecond) })
	}
}

// addOffer adds the offer of the worker to a Hello. The first and the last worker are large enough
// for every requirement.
func (w *worker) addOffer(h *api.Hello) {
	if !w.world.plan.Offers {
		return
	}
	h.Offers = &api.Resources{Cpus: 2, Memory: 3 * resources.GiB}
	if w.id == "w1" || w.id == fmt.Sprint("w", len(w.world.plan.Slots)) {
		h.Offers = &api.Resources{Cpus: 4, Memory: 8 * resources.GiB, Counted: map[string]uint32{"gpu": 2}}
	}
	if w.endsAt > 0 {
		h.Lifetime = int64(max(w.endsAt-w.world.now, 1))
	}
}

// ---- checks ----

// hasRequirements reports whether the task asks for resources or states a duration.
func (t *expectedTask) hasRequirements() bool { return !t.requires.None() || t.requires.Duration > 0 }

// checkResources checks the lifetime and the resources of a worker that receives a task.
// neededSlots and takesNewSlot are the results of slotsNeededOn.
func (c *checker) checkResources(task *expectedTask, worker string, neededSlots int, takesNewSlot bool) {
	model := c.expectedWorkers[worker]
	if duration := task.requires.Duration; duration > 0 && model.offer.Ends != 0 && c.clock+duration > model.offer.Ends {
		c.world.fail("lifetime", "task %s takes %v, but was assigned to %s, which ends in %v", task.id, time.Duration(duration), worker, time.Duration(model.offer.Ends-c.clock))
	}
	if task.hasRequirements() {
		c.world.stats.Booked++
	}
	withRequirements := slices.DeleteFunc(slices.Clone(c.withRequirements), func(other *expectedTask) bool { return other.attemptOn(worker) == nil })
	// A task with requirements must not share its slot.
	if !takesNewSlot && slices.ContainsFunc(withRequirements, func(other *expectedTask) bool { return other.sharedSlot() == task.sharedSlot() }) {
		c.world.fail("book", "task %s shares a slot of %s, although a task in that slot has requirements", task.id, worker)
	}
	if len(withRequirements) == 0 || !takesNewSlot {
		return
	}
	slots := int64(max(model.slots, 1))
	// A task that asks for no CPUs or no memory counts with the share of one slot.
	cpuShare := min(1000, int64(model.offer.CPUs)*1000/slots) // in thousandths of a CPU
	memoryShare := min(resources.GiB, model.offer.Memory/slots)
	others := int64(neededSlots - len(withRequirements))
	milliCPUs, memory := others*cpuShare, others*memoryShare
	gpus := uint32(0)
	for _, other := range withRequirements {
		milliCPUs += cmp.Or(int64(other.requires.CPUs)*1000, cpuShare)
		memory += cmp.Or(other.requires.Memory, memoryShare)
		gpus += other.requires.Counted["gpu"]
	}
	if neededSlots > int(model.slots) || milliCPUs > int64(model.offer.CPUs)*1000 || memory > model.offer.Memory || gpus > model.offer.Counted["gpu"] {
		c.world.fail("book", "with task %s, worker %s needs %d of %d slots, %d thousandths of a CPU, %d bytes and %d GPUs, but offers %v",
			task.id, worker, neededSlots, model.slots, milliCPUs, memory, gpus, model.offer.Amounts)
	}
}

// couldRun reports whether a worker could run a task if it were empty.
func (c *checker) couldRun(w *record.Worker, actual *record.Task) bool {
	return !w.Drain && !w.Silent() && w.Slots > 0 && c.suits(w, actual)
}

// suits reports whether a worker has the labels, handlers, resources and lifetime for a task.
func (c *checker) suits(w *record.Worker, t *record.Task) bool {
	const margin = int64(time.Second)
	options := cmp.Or(t.Options, &record.TaskOptions{})
	const assumeLongestPause = true
	if slices.ContainsFunc(options.Needs, func(need string) bool { return !c.meetsNeed(w.ID, need, assumeLongestPause) }) {
		return false
	}
	if r := options.Requires; r != nil {
		endsTooSoon := r.Duration > 0 && w.Offer.Ends != 0 && c.clock+r.Duration+margin > w.Offer.Ends
		if !w.Offer.Covers(r.Amounts) || endsTooSoon {
			return false
		}
	}
	// A worker with handlers runs nothing else.
	return slices.ContainsFunc(w.Has, isHandler) == slices.ContainsFunc(options.Needs, isHandler)
}

// checkNoStarvation checks that small tasks cannot starve a task that asks for many resources. Farm
// must let one worker run empty for the oldest such task: among the workers that are large enough,
// one that will be empty first. So that worker must have got no further task in this command.
func (c *checker) checkNoStarvation(effects []record.Effect) {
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
	for _, effect := range effects {
		if effect.Kind != record.Assigned {
			continue
		}
		if c.startsBefore(effect.Task, large) { // that task may take any worker
			return
		}
		if hinders(effect.Task) {
			refilled[effect.Worker] = append(refilled[effect.Worker], effect.Task.ID)
		}
	}
	if len(refilled) == 0 {
		return
	}
	// firstEmpty is the earliest time at which a suitable worker will be empty. firstSparedEmpty is
	// the same among the workers that have got no new task.
	firstEmpty, firstSparedEmpty := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, w := range c.state.Workers() {
		if !c.couldRun(w, large) {
			continue
		}
		emptyAt := int64(0)
		for _, t := range c.state.Assigned(w.ID) {
			// With its new task, any worker would look like the one that is empty last.
			if hinders(t) && !slices.Contains(refilled[w.ID], t.ID) {
				// Ten minutes if the duration is unknown.
				emptyAt = max(emptyAt, t.Began()+cmp.Or(c.tasks[t.ID].requires.Duration, t.Timeout, int64(10*time.Minute)))
			}
		}
		firstEmpty = min(firstEmpty, emptyAt)
		if refilled[w.ID] == nil {
			firstSparedEmpty = min(firstSparedEmpty, emptyAt)
		}
	}
	if firstSparedEmpty > firstEmpty {
		c.world.fail("starve", "task %s waits for room, but a later task got the worker that would have been empty first", large.ID)
	}
	if firstEmpty < math.MaxInt64 {
		c.world.stats.Passed++
	}
}

// startsBefore reports whether a waiting task has its turn before another. It reads the priorities
// from the state, because farm raises some by itself, as for subtasks in a full farm.
func (c *checker) startsBefore(actual, other *record.Task) bool {
	if actual.Priority != other.Priority {
		return actual.Priority > other.Priority
	}
	return c.waitingOrderOf(actual) < c.waitingOrderOf(other)
}

// isUnlimited reports whether no pause and no limit of a queue, key or job can hold a task back.
func (c *checker) isUnlimited(task *expectedTask) bool {
	limits := c.queues.of(task.queue)
	return !limits.paused && limits.concurrency == 0 && limits.rate.Count == 0 && task.key == "" && c.jobLimit(task) == 0
}

// oldestWithRequirement returns the oldest queued task with requirements and the highest priority.
// It returns nil unless only a lack of capacity keeps that task from starting, both now and after
// the previous command. It also returns nil if a task with a key waits ahead of it, because keys
// take turns.
func (c *checker) oldestWithRequirement() *record.Task {
	var oldest *record.Task
	waited := false // oldest has waited only for capacity, both now and after the previous command
	for _, task := range c.withRequirements {
		actual := c.state.Task(task.id)
		previous := task.waitingAfter
		task.waitingAfter = 0
		if !task.isLive() || actual.State != record.Queued {
			continue
		}
		isPrivate := actual.Namespace == "" && !actual.IsTransaction()
		isReady := actual.NotBefore <= c.clock && actual.Awaits() == nil
		if c.isUnlimited(task) && isPrivate && isReady { // only capacity can hold it back
			task.waitingAfter = actual.Attempt + 1
		}
		if oldest == nil || c.startsBefore(actual, oldest) {
			oldest = actual
			waited = previous > 0 && previous == task.waitingAfter
		}
	}
	if !waited {
		return nil
	}
	for _, task := range c.tasks { // the order does not matter
		if task.key != "" && task.isLive() && task.current == nil && c.startsBefore(c.state.Task(task.id), oldest) {
			return nil
		}
	}
	return oldest
}
