package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file covers queues, with their pauses and limits, and unique keys.

// ---- generated events ----

// Operations on queues.
const (
	opPause  = "pause"
	opResume = "resume"
	opLimit  = "limit"      // concurrency N, and one attempt in each period For with burst Try; 0 means no limit
	opKeys   = "limit-keys" // the same limits for each key
)

// addQueues adds queues, keys, unique keys, pauses and limits to every second plan.
func (p *planner) addQueues() {
	rnd := p.separateRand(5)
	if rnd.IntN(2) == 0 {
		return
	}
	for i := range p.plan.Events {
		e := &p.plan.Events[i]
		if e.Do != doSubmit {
			continue
		}
		// A repeated call has the same task ID and gets the same properties.
		idHash := uint64(len(e.ID))<<32 + uint64(e.ID[len(e.ID)-1])<<8 + uint64(e.ID[len(e.ID)/2])
		taskRnd := p.separateRand(idHash)
		if needsWorker(e.Op) {
			e.Queue = pick(taskRnd, "", "q1", "q1", "q2")
			e.Key = pick(taskRnd, "", "x", "y")
		}
		if e.Job == "" && taskRnd.IntN(3) == 0 {
			e.Unique = fmt.Sprintf("u%d/%s", taskRnd.IntN(3), pick(taskRnd, "queued", "running", "500ms", "4s"))
		}
	}
	for range 1 + rnd.IntN(8) {
		e := Event{At: time.Duration(rnd.Int64N(int64(eventPeriod))), Do: doQueue, ID: pick(rnd, "q1", "q1", "q2", record.DefaultQueue)}
		e.Op = pick(rnd, opPause, opResume, opLimit, opLimit, opKeys, opKeys)
		switch e.Op {
		case opLimit, opKeys:
			e.N = int64(rnd.IntN(4))
			if rnd.IntN(2) == 0 {
				e.For, e.Try = time.Duration(1+rnd.IntN(300))*time.Millisecond, rnd.IntN(4)
			}
		}
		p.add(e)
	}
}

// submitOptions returns the task options of a submit event.
func (e *Event) submitOptions() *record.TaskOptions {
	o := &record.TaskOptions{Queue: e.Queue, Key: e.Key, Timing: e.timingOf(), Sharing: e.sharing()}
	o.Needs, o.Requires = splitList(e.Needs), e.requirements()
	o.Unique = parseUnique(e.Unique)
	if o.None() {
		return nil
	}
	return o
}

// parseUnique parses a value of Event.Unique, such as "u1/queued" or "u1/2s". It returns nil for
// "".
func parseUnique(text string) *record.UniqueKey {
	key, period, ok := strings.Cut(text, "/")
	switch d, err := time.ParseDuration(period); {
	case !ok:
		return nil
	case err == nil:
		return &record.UniqueKey{Key: key, While: record.WhilePeriod, Period: int64(d)}
	case period == "queued":
		return &record.UniqueKey{Key: key, While: record.WhileQueued}
	}
	return &record.UniqueKey{Key: key, While: record.WhileRunning}
}

// queueCommand returns the command of a queue event.
func (e *Event) queueCommand() *record.SetQueue {
	c := &record.SetQueue{Name: e.ID}
	n := uint32(max(e.N, 0)) // the concurrency
	var rate record.Rate
	if e.For > 0 {
		rate = record.Rate{Count: 1, Period: int64(e.For), Burst: uint32(max(e.Try, 0))}
	}
	switch e.Op {
	case opPause, opResume:
		c.Paused = new(e.Op == opPause)
	case opLimit:
		c.Concurrency, c.Rate = &n, &rate
	case opKeys:
		c.KeyConcurrency, c.KeyRate = &n, &rate
	}
	return c
}

// ---- checks ----

// expectedQueues is the expected state of the queues, computed from commands and assignments.
type expectedQueues struct {
	queues map[string]*queueLimits
	starts map[string][]int64   // start times of attempts since the last change of the rate, by queue and queue/key
	owners map[string]*keyOwner // by unique key
}

// queueLimits has the limits of a queue, and those of each of its keys.
type queueLimits struct {
	paused                      bool
	wasSet                      bool        // it has had a pause or a limit, or may have
	concurrency, keyConcurrency uint32      // attempts at once; 0: no limit
	rate, keyRate               record.Rate // rates of starts
}

// keyOwner is the task that has last taken a unique key.
type keyOwner struct {
	task  *expectedTask
	while record.While
	until int64 // log time at which the period of the key ends
}

func newExpectedQueues() expectedQueues {
	return expectedQueues{queues: map[string]*queueLimits{}, starts: map[string][]int64{}, owners: map[string]*keyOwner{}}
}

func (q *expectedQueues) of(name string) *queueLimits {
	if q.queues[name] == nil {
		q.queues[name] = &queueLimits{}
	}
	return q.queues[name]
}

// set updates the limits after an accepted SetQueue.
func (q *expectedQueues) set(cmd *record.SetQueue) {
	limits := q.of(cmd.Name)
	limits.wasSet = true
	if cmd.Paused != nil {
		limits.paused = *cmd.Paused
	}
	if cmd.Concurrency != nil {
		limits.concurrency = *cmd.Concurrency
	}
	if cmd.KeyConcurrency != nil {
		limits.keyConcurrency = *cmd.KeyConcurrency
	}
	if cmd.Rate != nil {
		limits.rate = *cmd.Rate
		delete(q.starts, cmd.Name)
	}
	if cmd.KeyRate != nil {
		limits.keyRate = *cmd.KeyRate
		maps.DeleteFunc(q.starts, func(id string, _ []int64) bool { return strings.HasPrefix(id, cmd.Name+"/") })
	}
}

// checkLimits checks the limits after an assignment.
func (c *checker) checkLimits(task *expectedTask) {
	// The task only stores or reports the rounds of a loop, so no limit applies.
	if task.step.hasStoreIntervals() && c.runsNoCode(task.id) {
		return
	}
	limits := c.queues.of(task.queue)
	if limits.paused {
		c.world.fail("limit", "task %s starts in queue %s, which is paused", task.id, task.queue)
	}
	c.checkJobLimit(task)
	c.checkLimit(task.queue, limits.concurrency, limits.rate, func(other *expectedTask) bool { return other.queue == task.queue })
	if task.key != "" {
		c.checkLimit(task.queue+"/"+task.key, limits.keyConcurrency, limits.keyRate, func(other *expectedTask) bool { return other.queue == task.queue && other.key == task.key })
	}
}

// checkLimit checks a concurrency limit and a rate after an attempt has started. id names the
// queue, key or job that has them, and belongs selects its tasks.
func (c *checker) checkLimit(id string, concurrency uint32, rate record.Rate, belongs func(*expectedTask) bool) {
	n := uint32(0)
	for _, other := range c.tasks { // the order does not matter
		if other.current != nil && belongs(other) {
			n += uint32(len(other.attempts()))
		}
	}
	if concurrency > 0 && n > concurrency {
		c.world.fail("limit", "%d attempts of %s run at once, the limit is %d", n, id, concurrency)
	}
	if rate.Count == 0 {
		return
	}
	interval := rate.Period / int64(rate.Count)
	// slack is the time by which a burst may run ahead of the rate.
	slack := max(int64(rate.Burst)-1, 0) * interval
	// With a high rate, attempts may start in groups of this length.
	if grain := int64(20 * time.Millisecond); interval < grain {
		slack = max(slack, grain)
	}
	c.queues.starts[id] = append(c.queues.starts[id], c.clock)
	starts := c.queues.starts[id]
	for i, from := range starts { // each window from an earlier start until now
		n := int64(len(starts) - i)
		if allowed := 1 + (c.clock-from+slack)/interval; n > allowed {
			c.world.fail("limit", "%d attempts of %s started within %d ns, the maximum is %d at the rate %+v", n, id, c.clock-from, allowed, rate)
		}
	}
}

// holds reports whether the task still has its unique key. o can be nil.
func (o *keyOwner) holds(clock int64) bool {
	switch {
	case o == nil:
		return false
	case o.while == record.WhilePeriod || o.until > clock:
		// A task can inherit the period of its parent.
		return o.until > clock
	case o.while == record.WhileQueued:
		return !o.task.started && o.task.isLive()
	}
	return o.task.isLive()
}

// checkUnique checks the result of a submission with a unique key.
func (c *checker) checkUnique(submit *record.Submit, result record.Result) {
	if submit.Options == nil || submit.Options.Unique == nil {
		return
	}
	unique := submit.Options.Unique
	holder := c.queues.owners[unique.Key]
	switch {
	case result.Code == record.OK && holder.holds(c.clock):
		c.world.fail("unique", "farm accepted task %s, although task %s holds its unique key %s", submit.ID, holder.task.id, unique.Key)
	case result.Code == record.OK:
		c.queues.owners[unique.Key] = &keyOwner{task: c.tasks[submit.ID], while: unique.While, until: c.clock + unique.Period}
	case result.Code == record.Duplicate && result.Detail != "" && (!holder.holds(c.clock) || holder.task.id != result.Detail):
		// result.Detail names the holder of the key.
		c.world.fail("unique", "farm refused task %s as a duplicate of %s, which does not hold the unique key %s", submit.ID, result.Detail, unique.Key)
	}
}

// resumeQueues ends all remaining pauses.
func (c *checker) resumeQueues() {
	for _, name := range slices.Sorted(maps.Keys(c.queues.queues)) {
		if !c.queues.queues[name].paused {
			continue
		}
		c.world.callAgain("resume "+name, func() record.Command { return &record.SetQueue{Name: name, Paused: new(false)} })
	}
}
