package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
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

// addQueues adds queues, keys, unique keys, pauses and limits to every second plan. It has its
// own random generator, so that the rest of the plan stays the same.
func (d *planner) addQueues() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 5))
	if rnd.IntN(2) == 0 {
		return
	}
	for i := range d.plan.Events {
		e := &d.plan.Events[i]
		if e.Do != doSubmit {
			continue
		}
		// A repeated call has the same task ID and gets the same properties.
		own := rand.New(rand.NewPCG(d.plan.Seed, uint64(len(e.ID))<<32+uint64(e.ID[len(e.ID)-1])<<8+uint64(e.ID[len(e.ID)/2])))
		if needsWorker(e.Op) {
			e.Queue = []string{"", "q1", "q1", "q2"}[own.IntN(4)]
			e.Key = []string{"", "x", "y"}[own.IntN(3)]
		}
		if e.Job == "" && own.IntN(3) == 0 {
			e.Unique = fmt.Sprintf("u%d/%s", own.IntN(3), []string{"queued", "running", "500ms", "4s"}[own.IntN(4)])
		}
	}
	for range 1 + rnd.IntN(8) {
		e := Event{At: time.Duration(rnd.Int64N(int64(span))), Do: doQueue, ID: []string{"q1", "q1", "q2", record.DefaultQueue}[rnd.IntN(4)]}
		e.Op = []string{opPause, opResume, opLimit, opLimit, opKeys, opKeys}[rnd.IntN(6)]
		switch e.Op {
		case opLimit, opKeys:
			e.N = int64(rnd.IntN(4))
			if rnd.IntN(2) == 0 {
				e.For, e.Try = time.Duration(1+rnd.IntN(300))*time.Millisecond, rnd.IntN(4)
			}
		}
		d.add(e)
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
	key, long, ok := strings.Cut(text, "/")
	switch d, err := time.ParseDuration(long); {
	case !ok:
		return nil
	case err == nil:
		return &record.UniqueKey{Key: key, While: record.WhilePeriod, Period: int64(d)}
	case long == "queued":
		return &record.UniqueKey{Key: key, While: record.WhileQueued}
	}
	return &record.UniqueKey{Key: key, While: record.WhileRunning}
}

// queueCommand returns the command of a queue event.
func (e *Event) queueCommand() *record.SetQueue {
	c := &record.SetQueue{Name: e.ID}
	n, rate := uint32(max(e.N, 0)), record.Rate{}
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
	paused            bool
	wasSet            bool        // it has had a pause or a limit, or may have
	most, mostKey     uint32      // attempts at once; 0: no limit
	every, everyOfKey record.Rate // rates of starts
}

// keyOwner is the task that has last taken a unique key.
type keyOwner struct {
	task  *expectedTask
	while record.While
	until int64 // log time at which the period of the key ends
}

func newExpectedQueues() expectedQueues {
	return expectedQueues{map[string]*queueLimits{}, map[string][]int64{}, map[string]*keyOwner{}}
}

func (f *expectedQueues) of(name string) *queueLimits {
	if f.queues[name] == nil {
		f.queues[name] = &queueLimits{}
	}
	return f.queues[name]
}

// set updates the limits after an accepted SetQueue.
func (f *expectedQueues) set(c *record.SetQueue) {
	q := f.of(c.Name)
	q.wasSet = true
	if c.Paused != nil {
		q.paused = *c.Paused
	}
	if c.Concurrency != nil {
		q.most = *c.Concurrency
	}
	if c.KeyConcurrency != nil {
		q.mostKey = *c.KeyConcurrency
	}
	if c.Rate != nil {
		q.every = *c.Rate
		delete(f.starts, c.Name)
	}
	if c.KeyRate != nil {
		q.everyOfKey = *c.KeyRate
		maps.DeleteFunc(f.starts, func(id string, _ []int64) bool { return strings.HasPrefix(id, c.Name+"/") })
	}
}

// checkLimits checks the limits after an assignment.
func (c *checker) checkLimits(k *expectedTask) {
	// The task only stores or reports the rounds of a loop, so no limit applies.
	if k.step.hasStoreIntervals() && c.runsNoCode(k.id) {
		return
	}
	q := c.queues.of(k.queue)
	if q.paused {
		c.w.fail("limit", "task %s starts in queue %s, which is paused", k.id, k.queue)
	}
	c.checkJobLimit(k)
	c.checkLimit(k.queue, q.most, q.every, func(o *expectedTask) bool { return o.queue == k.queue })
	if k.key != "" {
		c.checkLimit(k.queue+"/"+k.key, q.mostKey, q.everyOfKey, func(o *expectedTask) bool { return o.queue == k.queue && o.key == k.key })
	}
}

// checkLimit checks a concurrency limit and a rate after an attempt has started. id names the
// queue, key or job that has them, and belongs selects its tasks.
func (c *checker) checkLimit(id string, most uint32, every record.Rate, belongs func(*expectedTask) bool) {
	n := uint32(0)
	for _, o := range c.tasks { // the order does not matter
		if o.current != nil && belongs(o) {
			n += uint32(len(o.attempts()))
		}
	}
	if most > 0 && n > most {
		c.w.fail("limit", "%d attempts of %s run at once, the limit is %d", n, id, most)
	}
	if every.Count == 0 {
		return
	}
	interval := every.Period / int64(every.Count)
	// slack is the time by which a burst may run ahead of the rate.
	slack := max(int64(every.Burst)-1, 0) * interval
	if grain := int64(20 * time.Millisecond); interval < grain {
		slack = max(slack, grain)
	}
	c.queues.starts[id] = append(c.queues.starts[id], c.clock)
	all := c.queues.starts[id]
	for i, from := range all {
		if n, allowed := int64(len(all)-i), 1+(c.clock-from+slack)/interval; n > allowed {
			c.w.fail("limit", "%d attempts of %s started within %d ns, the maximum is %d at the rate %+v", n, id, c.clock-from, allowed, every)
		}
	}
}

// holds reports whether the task still has its unique key.
func (h *keyOwner) holds(clock int64) bool {
	switch {
	case h == nil:
		return false
	case h.while == record.WhilePeriod || h.until > clock:
		// A task can inherit the period of its parent.
		return h.until > clock
	case h.while == record.WhileQueued:
		return !h.task.started && h.task.final == 0
	}
	return h.task.final == 0
}

// checkUnique checks the result of a submission with a unique key.
func (c *checker) checkUnique(x *record.Submit, r record.Result) {
	if x.Options == nil || x.Options.Unique == nil {
		return
	}
	u := x.Options.Unique
	h := c.queues.owners[u.Key]
	switch {
	case r.Code == record.OK && h.holds(c.clock):
		c.w.fail("unique", "farm accepted task %s, although task %s holds its unique key %s", x.ID, h.task.id, u.Key)
	case r.Code == record.OK:
		c.queues.owners[u.Key] = &keyOwner{c.tasks[x.ID], u.While, c.clock + u.Period}
	case r.Code == record.Duplicate && r.Detail != "" && (!h.holds(c.clock) || h.task.id != r.Detail):
		// r.Detail names the holder of the key.
		c.w.fail("unique", "farm refused task %s as a duplicate of %s, which does not hold the unique key %s", x.ID, r.Detail, u.Key)
	}
}

// resumeQueues ends all remaining pauses.
func (c *checker) resumeQueues() {
	for _, name := range slices.Sorted(maps.Keys(c.queues.queues)) {
		if !c.queues.queues[name].paused {
			continue
		}
		ask := "resume " + name
		if x := c.w.calls[ask]; x != nil && x.answered {
			delete(c.w.calls, ask) // so that this is a new call
		}
		c.w.callFarm(ask, func() record.Command { return &record.SetQueue{Name: name, Paused: new(bool)} })
	}
}
