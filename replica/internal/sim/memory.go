package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file covers farms whose memory budget is full. Every third farm gets so little memory that
// twenty mails fill it; a mail is a task of 1 KB in the paused queue mailQueue. The work budget of
// a log entry is then a single task. So all other events of the plan meet refusals, waits for
// memory, and changes that are spread over several entries.
//
// The namespace "model" has a large value. Trials are copies of it, which one entry creates,
// changes or removes together.

// Verbs of events about memory.
const (
	doMemory = "memory" // set the limit of the memory budget to N bytes
	doShrink = "shrink" // set the limit so that the memory budget is at N percent, as a smaller node does
	doMail   = "mail"   // submit N mails, whose IDs begin with ID
	doModel  = "model"  // give the model a large value
	doTrials = "trials" // apply Op to all copies of the model at once; the IDs begin with ID
)

// opReceipt does the same as opAppend, and submits two mails, so that its success uses more memory.
const opReceipt = "receipt"

func mailOf(id string) child { return child{id: id, work: work{op: opLook}, queue: mailQueue} }

const (
	mailQueue  = "mail"
	tinyLimit  = 48 << 10
	modelBytes = 32 << 10
	trials     = 10
)

// addMemory adds these events to every third plan. It has its own random generator, so that the
// other events of the plan stay the same.
func (d *planner) addMemory() {
	own := &planner{rnd: rand.New(rand.NewPCG(d.plan.Seed, 101)), plan: d.plan}
	if own.below(3) > 0 {
		return
	}
	at := settling
	d.add(Event{At: at, Do: doMemory, N: tinyLimit})
	d.add(Event{At: at, Do: doQueue, ID: mailQueue, Op: opPause})
	d.add(Event{At: at, Do: doModel})
	for n, op := range []string{opFork, opPatch, opRestore, opDrop}[:own.below(5)] {
		d.add(Event{At: at + time.Duration(n+1)*time.Second, Do: doTrials, ID: op, Op: op})
	}
	for n := range 2 { // the mails of these tasks form a backlog of subtasks
		d.add(Event{At: at + settling, Do: doSubmit, ID: fmt.Sprint("early", n), Op: opReceipt})
	}
	at += own.at() / 3
	d.add(Event{At: at, Do: doMail, ID: "mail", N: 24})
	d.add(Event{At: at + settling, Do: doShrink, N: oneOf[int64](own, 100, 130, 130, 140, 160, 210)})
	for n := range 6 {
		namespace := oneOf(own, "", own.namespace(), oneOf(own, objects...))
		d.add(Event{At: at + settling + own.at()/8, Do: doSubmit, ID: fmt.Sprint(opReceipt, n), NS: namespace, Op: opReceipt})
	}
	d.add(Event{At: at + own.at()/2, Do: doOperate, Op: opAdvice})
}

// injectForMemory is inject for the verbs of this file.
func (w *world) injectForMemory(e *Event) {
	switch e.Do {
	case doMemory:
		w.setMemory(uint64(e.N))
	case doShrink:
		w.setMemory(max(w.checker.state.Memory().Used*100/uint64(max(e.N, 1)), tinyLimit/4))
	case doMail:
		body := fmt.Appendf(nil, "%-1000s", work{op: opLook}.body())
		for i := range e.N {
			options := &record.TaskOptions{Queue: mailQueue}
			w.proposeOnce(&record.Submit{ID: fmt.Sprint(e.ID, i), Kind: record.Run, Body: body, Options: options})
		}
	case doModel:
		d := record.Delta{Put: []record.Item{{Key: doModel, Value: make([]byte, modelBytes)}}}
		w.proposeOnce(&record.Submit{ID: doModel, Namespace: doModel, Kind: record.Patch, Body: d.Encode()})
	case doTrials:
		for i := range trials {
			change := Event{ID: fmt.Sprint(e.ID, i), NS: fmt.Sprint("trial", i), Op: e.Op, Arg: doModel}
			// A restore goes back to version 1.
			w.proposeOnce(change.submitCommand(1))
		}
	}
}

// proposeOnce gives a command to the leader without a delay, so that several share one entry.
func (w *world) proposeOnce(c record.Command) {
	if w.leader != nil {
		w.leader.propose(c, func(record.Result, error) {})
	}
}

func (w *world) setMemory(bytes uint64) {
	w.proposeOnce(&record.SetMemory{Bytes: bytes, Node: "n1"})
}

// ---- the operator ----

// addMemory doubles the memory if the status advises it, but not after a refusal. If each refusal
// brought more memory, no farm would stay full.
func (o *operator) addMemory(a advice) {
	if a.refused == nil {
		o.w.setMemory(2 * o.state.Memory().Max)
	}
}

// shrinkBacklog cancels the mails if farm blames them.
func (o *operator) shrinkBacklog(advice) {
	if !strings.HasSuffix(o.state.LargestBacklog(), "queue "+mailQueue) {
		return
	}
	for _, k := range o.search(&api.SearchTasks{List: &api.ListTasks{State: "queued", Queue: mailQueue}}) {
		o.w.callFarm("cancel "+k.id, func() record.Command { return &record.Cancel{ID: k.id} })
	}
}

// checkWaitsSeen checks that the status reports the tasks that wait for memory.
func (o *operator) checkWaitsSeen(problems []*api.Problem) {
	namesThem := func(p *api.Problem) bool { return strings.Contains(p.Message, "for memory of the nodes") }
	if n := o.countMemoryWaits(o.clock); n > 0 && !slices.ContainsFunc(problems, namesThem) {
		o.w.fail("unseen", "%d tasks wait for memory, but the status has %v", n, problems)
	}
}

// enlargeFullFarm adds memory at the end of a history, if the farm is full even without mails.
func (c *checker) enlargeFullFarm() {
	if m := c.state.Memory(); percentOf(m) >= 100 && len(c.liveOf(owner{queue: mailQueue})) == 0 {
		c.w.setMemory(2 * m.Max)
	}
}

// ---- checks ----

func percentOf(account record.LimitUsage) uint64 {
	if account.Max == 0 {
		return 0
	}
	return account.Used * 100 / account.Max
}

// owner identifies a backlog: the unfinished tasks with the same queue, handler and deployment. A
// full farm refuses tasks for a large backlog, and must still serve the other owners.
type owner struct{ queue, handler, deployment string }

func (c *checker) ownerOf(queue, namespace string, needs []string, isCall bool) owner {
	o := owner{queue: cmp.Or(queue, record.DefaultQueue), handler: kinds.HandlerIn(needs)}
	if d := c.state.DeploymentOf(namespace); isCall && d != nil {
		o.deployment = d.Pattern
	}
	return o
}

// liveOf returns the unfinished tasks of an owner, in any order.
func (c *checker) liveOf(o owner) (list []*expectedTask) {
	for _, k := range c.tasks {
		if k.final == 0 && c.ownerOf(k.queue, k.namespace, k.needs, k.call != nil) == o {
			list = append(list, k)
		}
	}
	return list
}

// hasBacklog reports whether the owner of a submission has unfinished tasks, apart from a few that
// only wait for their time.
func (c *checker) hasBacklog(x *record.Submit) bool {
	const largestTask = 3 << 10
	o := cmp.Or(x.Options, &record.TaskOptions{})
	live := c.liveOf(c.ownerOf(o.Queue, x.Namespace, o.Needs, isMethod(x)))
	// A task is awake if it is due, has had an attempt, or has dependencies.
	isAwake := func(k *expectedTask) bool { return k.due <= c.clock || k.highest > 0 || len(k.after) > 0 }
	return slices.ContainsFunc(live, isAwake) || uint64(len(live))*largestTask >= c.state.Memory().Max/2
}

// checkAdmission checks that a full farm refuses the mails, and nothing of an owner without a
// backlog.
func (c *checker) checkAdmission(x *record.Submit, r record.Result, percent uint64) {
	const severalShares = 8 // so many mails are certainly a large backlog
	isMail := x.Options != nil && x.Options.Queue == mailQueue
	switch {
	// From 100% on farm may refuse an owner with a backlog, and from 150% on any owner.
	case r.Full && percent < 100, r.Full && percent < 150 && !c.hasBacklog(x):
		c.w.fail("owner", "task %s has no backlog, but is refused at %d%% of the memory: %s", x.ID, percent, r.Detail)
	case r.Full:
		c.w.stats.crowdedOut++
	case r.Code == record.OK && isMail && percent >= 100 && c.queues.of(mailQueue).paused:
		if n := len(c.liveOf(owner{queue: mailQueue})); n > severalShares {
			c.w.fail("owner", "a farm at %d%% of its memory takes a mail behind %d others", percent, n)
		}
	}
}

// followDiscarded reports whether farm has discarded a successful attempt for lack of memory.
func (c *checker) followDiscarded(x *record.Complete, b priorState) bool {
	t, k := c.state.Task(x.Task), c.tasks[x.Task]
	// Farm discards attempts only from 125% of its memory on.
	if x.Status != record.Success || b.percent < 125 || t == nil || t.State == record.Succeeded {
		return false
	}
	code, _ := t.Refusal()
	waits := t.State == record.Queued && t.NotBefore > c.clock && !t.Blocked()
	// A transaction can fail instead of waiting.
	failsInLine := code == record.Limit && len(k.imports) > 0 && b.percent >= 150
	if !waits && !failsInLine && t.State != record.Cancelled {
		return false
	}
	if waits {
		if b.percent < 150 && !slices.ContainsFunc(x.Submits, c.hasBacklog) {
			c.w.fail("owner", "task %s waits for memory, although it adds to no backlog", k.id)
		}
		k.discarded, k.backedOff = t.Attempt, k.backedOff || len(k.imports) > 0
		c.w.stats.discarded++
	}
	if k.pool != nil {
		k.pool.measured[x.Worker] = true
	}
	return true
}

// countMemoryWaits returns the number of tasks whose wait for memory lasts beyond now.
func (c *checker) countMemoryWaits(now int64) (n int) {
	if c.w.stats.discarded == 0 {
		return 0
	}
	for _, k := range c.tasks {
		if k.final != 0 || k.discarded == 0 {
			continue
		}
		t := c.state.Task(k.id) // nil if its step has just removed it
		if t != nil && t.Attempt == k.discarded && t.NotBefore > now {
			n++
		}
	}
	return n
}

// advance moves the scheduler's clock at the start of an entry. It checks that farm releases the
// tasks that wait for memory: while memory is free, each second must end at least one wait.
func (c *checker) advance(now int64) {
	const second = int64(time.Second)
	waits := c.countMemoryWaits(now)
	mustRelease := waits > 0 && percentOf(c.state.Memory()) < 100
	if next := c.state.NextDeadline(); mustRelease && (next == 0 || next > c.clock+second) {
		c.w.fail("release", "%d tasks wait for memory that is free, and farm asks for no entry", waits)
	}
	c.state.Advance(now)
	switch {
	case !mustRelease || c.countMemoryWaits(now) < waits:
		c.idleSeconds = 0
	case now/second > c.clock/second:
		c.idleSeconds++
	}
	if c.idleSeconds > 3 { // a work budget can go to a task whose wait has timed out
		c.w.fail("release", "%d tasks go on waiting for memory that is free", waits)
	}
}
