package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file covers timers that repeat: a task submits its successor with a delay and with its own
// unique key. The key must pass from each link of this chain to the next.

// opTick is the operation of a task that submits the next link of its chain with a delay, up to
// maxDepth. All links have the same unique key.
const opTick = "tick"

// addTimers adds timers to every second plan. It has its own random generator, so that the rest of
// the plan stays the same.
func (d *planner) addTimers() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 71))
	if rnd.IntN(2) == 0 {
		return
	}
	for i := range 2 + rnd.IntN(6) {
		id := fmt.Sprint("timer", i)
		d.add(Event{At: time.Duration(rnd.Int64N(int64(span))), Do: doSubmit, ID: id, Op: opTick, Unique: keyOfTick(id)})
	}
}

// keyOfTick returns the unique key of a link in the form of Event.Unique. The key is always the
// same, but the time for which a link holds it varies.
func keyOfTick(id string) string {
	return "timer/" + []string{"queued", "running", "running", "300ms", "2s"}[hashOf(id)%5]
}

// nextTick returns the tasks that a link submits.
func nextTick(parent string) []child {
	if strings.Count(parent, "/") == maxDepth { // each link adds a slash to the ID
		return nil
	}
	id := parent + "/1"
	// Each link has another n, because a key with a period does not pass to a task with the same
	// work.
	link := work{op: opTick, n: strings.Count(id, "/")}
	return []child{{id: id, work: link, delay: time.Duration(1+hashOf(id)%500) * time.Millisecond, unique: keyOfTick(id)}}
}

// losesKey reports whether another task keeps the unique key of a subtask, and checks that the
// subtask then does not exist.
func (c *checker) losesKey(parent *expectedTask, x *child) bool {
	u := parseUnique(x.unique)
	if u == nil {
		return false
	}
	h := c.queues.owners[u.Key]
	if !h.holds(c.clock) || h.task == parent { // a parent passes its key on
		return false
	}
	if c.state.Task(x.id) != nil {
		c.w.fail("unique", "farm accepted subtask %s, although task %s holds its unique key %s", x.id, h.task.id, u.Key)
	}
	return true
}

// giveKey makes a new subtask the owner of its unique key, which can be nil.
func (c *checker) giveKey(k *expectedTask, u *record.UniqueKey) {
	if u == nil {
		return
	}
	until := c.clock + u.Period
	if h := c.queues.owners[u.Key]; h != nil {
		until = max(until, h.until)
	}
	k.unique, c.queues.owners[u.Key] = u, &keyOwner{k, u.While, until}
}
