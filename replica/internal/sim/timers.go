package sim

import (
	"fmt"
	"strings"
	"time"

	"farm/scheduler/record"
)

// This file covers timers that repeat: a task submits its successor with a delay and with its own
// unique key. The key must pass from each task of this chain, here called a link, to the next.

// opTick is the operation of a task that submits the next link of its chain with a delay, up to
// maxDepth. All links have the same unique key.
const opTick = "tick"

// addTimers adds timers to every second plan.
func (p *planner) addTimers() {
	rnd := p.separateRand(71)
	if rnd.IntN(2) == 0 {
		return
	}
	for i := range 2 + rnd.IntN(6) {
		id := fmt.Sprint("timer", i)
		p.add(Event{At: time.Duration(rnd.Int64N(int64(eventPeriod))), Do: doSubmit, ID: id, Op: opTick, Unique: keyOfTick(id)})
	}
}

// keyOfTick returns the unique key of a link in the form of Event.Unique. The key is always the
// same, but the time for which a link holds it varies.
func keyOfTick(id string) string {
	return "timer/" + []string{"queued", "running", "running", "300ms", "2s"}[hashOf(id)%5]
}

// nextTick returns the tasks that a link submits.
func nextTick(parent string) []subtask {
	if strings.Count(parent, "/") == maxDepth { // each link adds a slash to the ID
		return nil
	}
	id := parent + "/1"
	// Each link has another n, because a key with a period does not pass to a task with the same
	// work.
	link := work{op: opTick, n: strings.Count(id, "/")}
	return []subtask{{id: id, work: link, delay: time.Duration(1+hashOf(id)%500) * time.Millisecond, unique: keyOfTick(id)}}
}

// losesKey reports whether another task keeps the unique key of a subtask, and checks that the
// subtask then does not exist.
func (c *checker) losesKey(parent *expectedTask, sub *subtask) bool {
	unique := parseUnique(sub.unique)
	if unique == nil {
		return false
	}
	holder := c.queues.owners[unique.Key]
	if !holder.holds(c.clock) || holder.task == parent { // a parent passes its key on
		return false
	}
	if c.state.Task(sub.id) != nil {
		c.world.fail("unique", "farm accepted subtask %s, although task %s holds its unique key %s", sub.id, holder.task.id, unique.Key)
	}
	return true
}

// giveKey makes a new subtask the owner of its unique key, which can be nil.
func (c *checker) giveKey(task *expectedTask, unique *record.UniqueKey) {
	if unique == nil {
		return
	}
	until := c.clock + unique.Period
	if holder := c.queues.owners[unique.Key]; holder != nil { // the subtask inherits its period
		until = max(until, holder.until)
	}
	task.unique = unique
	c.queues.owners[unique.Key] = &keyOwner{task: task, while: unique.While, until: until}
}
