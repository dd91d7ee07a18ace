package sim

import (
	"cmp"
	"fmt"
	"maps"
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

func mailOf(id string) subtask { return subtask{id: id, work: work{op: opReadOnly}, queue: mailQueue} }

const (
	mailQueue  = "mail"
	tinyLimit  = 48 << 10 // bytes of the memory budget
	modelBytes = 32 << 10
	trialCount = 10
)

// Usages of the memory budget, in percent, from which farm may refuse or discard work.
const (
	fullPercent     = 100 // it refuses the tasks of an owner with a backlog
	discardPercent  = 125 // it discards successful attempts that add to a backlog
	overfullPercent = 150 // it does both to any owner
)

// addMemory adds these events to every third plan.
func (p *planner) addMemory() {
	separate := &planner{rnd: p.separateRand(101), plan: p.plan}
	if separate.intN(3) > 0 {
		return
	}
	at := settleTime
	p.add(Event{At: at, Do: doMemory, N: tinyLimit})
	p.add(Event{At: at, Do: doQueue, ID: mailQueue, Op: opPause})
	p.add(Event{At: at, Do: doModel})
	trialOps := []string{opFork, opPatch, opRestore, opDrop}
	for n, op := range trialOps[:separate.intN(len(trialOps)+1)] {
		p.add(Event{At: at + time.Duration(n+1)*time.Second, Do: doTrials, ID: op, Op: op})
	}
	for n := range 2 { // the mails of these tasks form a backlog of subtasks
		p.add(Event{At: at + settleTime, Do: doSubmit, ID: fmt.Sprint("early", n), Op: opReceipt})
	}
	at += separate.randomTime() / 3
	p.add(Event{At: at, Do: doMail, ID: "mail", N: 24})
	p.add(Event{At: at + settleTime, Do: doShrink, N: oneOf[int64](separate, 100, 130, 130, 140, 160, 210)})
	for n := range 6 {
		namespace := oneOf(separate, "", separate.randomNamespace(), oneOf(separate, objectNames...))
		p.add(Event{At: at + settleTime + separate.randomTime()/8, Do: doSubmit, ID: fmt.Sprint(opReceipt, n), NS: namespace, Op: opReceipt})
	}
	p.add(Event{At: at + separate.randomTime()/2, Do: doOperate, Op: opAdvice})
}

// injectForMemory is inject for the verbs of this file.
func (w *world) injectForMemory(e *Event) {
	switch e.Do {
	case doMemory:
		w.setMemory(uint64(e.N))
	case doShrink:
		w.setMemory(max(w.checker.state.Memory().Used*100/uint64(max(e.N, 1)), tinyLimit/4))
	case doMail:
		body := fmt.Appendf(nil, "%-1000s", work{op: opReadOnly}.body()) // padded to 1 KB
		for i := range e.N {
			options := &record.TaskOptions{Queue: mailQueue}
			w.proposeOnce(&record.Submit{ID: fmt.Sprint(e.ID, i), Kind: record.Run, Body: body, Options: options})
		}
	case doModel:
		d := record.Delta{Put: []record.Item{{Key: doModel, Value: make([]byte, modelBytes)}}}
		w.proposeOnce(&record.Submit{ID: doModel, Namespace: doModel, Kind: record.Patch, Body: d.Encode()})
	case doTrials:
		for i := range trialCount {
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
		o.world.setMemory(2 * o.state.Memory().Max)
	}
}

// shrinkBacklog cancels the mails if farm blames them.
func (o *operator) shrinkBacklog(advice) {
	if !strings.HasSuffix(o.state.LargestBacklog(), "queue "+mailQueue) {
		return
	}
	for _, task := range o.search(&api.SearchTasks{List: &api.ListTasks{State: "queued", Queue: mailQueue}}) {
		o.world.callFarm("cancel "+task.id, func() record.Command { return &record.Cancel{ID: task.id} })
	}
}

// checkWaitsSeen checks that the status reports the tasks that wait for memory.
func (o *operator) checkWaitsSeen(problems []*api.Problem) {
	namesThem := func(p *api.Problem) bool { return strings.Contains(p.Message, "for memory of the nodes") }
	if n := o.countMemoryWaits(o.clock); n > 0 && !slices.ContainsFunc(problems, namesThem) {
		o.world.fail("unseen", "%d tasks wait for memory, but the status has %v", n, problems)
	}
}

// enlargeFullFarm adds memory at the end of a history, if the farm is full even without mails.
func (c *checker) enlargeFullFarm() {
	if m := c.state.Memory(); usedPercent(m) >= fullPercent && len(c.backlogOf(backlogOwner{queue: mailQueue})) == 0 {
		c.world.setMemory(2 * m.Max)
	}
}

// ---- checks ----

func usedPercent(usage record.LimitUsage) uint64 {
	if usage.Max == 0 {
		return 0
	}
	return usage.Used * 100 / usage.Max
}

// backlogOwner identifies a backlog: the unfinished tasks with the same queue, handler and
// deployment. A full farm refuses tasks for a large backlog, and must still serve the other owners.
type backlogOwner struct{ queue, handler, deployment string }

func (c *checker) ownerOf(queue, namespace string, needs []string, isCall bool) backlogOwner {
	o := backlogOwner{queue: cmp.Or(queue, record.DefaultQueue), handler: kinds.HandlerIn(needs)}
	if d := c.state.DeploymentOf(namespace); isCall && d != nil {
		o.deployment = d.Pattern
	}
	return o
}

// backlogOf returns the unfinished tasks of an owner, in any order.
func (c *checker) backlogOf(o backlogOwner) (list []*expectedTask) {
	for _, task := range c.tasks {
		if task.isLive() && c.ownerOf(task.queue, task.namespace, task.needs, task.call != nil) == o {
			list = append(list, task)
		}
	}
	return list
}

// hasBacklog reports whether the owner of a submission has unfinished tasks, apart from a few that
// only wait for their time.
func (c *checker) hasBacklog(submit *record.Submit) bool {
	const largestTask = 3 << 10
	options := cmp.Or(submit.Options, &record.TaskOptions{})
	live := c.backlogOf(c.ownerOf(options.Queue, submit.Namespace, options.Needs, isMethod(submit)))
	// A task is awake if it is due, has had an attempt, or has dependencies.
	isAwake := func(task *expectedTask) bool {
		return task.notBefore <= c.clock || task.hasHadAttempt() || len(task.after) > 0
	}
	return slices.ContainsFunc(live, isAwake) || uint64(len(live))*largestTask >= c.state.Memory().Max/2
}

// addsToLargePool reports whether a submission creates a namespace while the namespaces take half
// of the limit. A namespace counts from its first task on, even without content.
func (c *checker) addsToLargePool(submit *record.Submit) bool {
	if submit.Namespace == "" || c.exists(submit.Namespace) {
		return false
	}
	names := map[string]bool{}
	for name := range c.namespaces {
		if c.exists(name) {
			names[name] = true
		}
	}
	for _, task := range c.tasks {
		if task.isLive() && task.namespace != "" {
			names[task.namespace] = true
		}
	}
	nameBytes := record.TextMemory(slices.Collect(maps.Keys(names))...)
	return uint64(len(names)*record.NamespaceMemory+nameBytes) >= c.state.Memory().Max/2
}

// mayBeStopped reports whether a full farm may stop a submission below overfullPercent.
func (c *checker) mayBeStopped(submit *record.Submit) bool {
	return c.hasBacklog(submit) || c.addsToLargePool(submit)
}

// checkAdmission checks that a full farm refuses the mails, and nothing of an owner without a
// backlog, except for a new namespace among too many.
func (c *checker) checkAdmission(submit *record.Submit, result record.Result, percent uint64) {
	const severalShares = 8 // so many mails are certainly a large backlog
	isMail := submit.Options != nil && submit.Options.Queue == mailQueue
	switch {
	case result.Full && percent < fullPercent, result.Full && percent < overfullPercent && !c.mayBeStopped(submit):
		c.world.fail("owner", "task %s has no backlog, but is refused at %d%% of the memory: %s", submit.ID, percent, result.Detail)
	case result.Full:
		c.world.stats.refusedForMemory++
	case result.Code == record.OK && isMail && percent >= fullPercent && c.queues.of(mailQueue).paused:
		if n := len(c.backlogOf(backlogOwner{queue: mailQueue})); n > severalShares {
			c.world.fail("owner", "a farm at %d%% of its memory takes a mail behind %d others", percent, n)
		}
	}
}

// followDiscarded reports whether farm has discarded a successful attempt for lack of memory.
// If so, it checks that farm was allowed to, and updates what the checker expects of the task.
func (c *checker) followDiscarded(report *record.Complete, before priorState) bool {
	actual, task := c.state.Task(report.Task), c.tasks[report.Task]
	if report.Status != record.Success || before.memoryPercent < discardPercent || actual == nil || actual.State == record.Succeeded {
		return false
	}
	code, _ := actual.Refusal()
	waits := actual.State == record.Queued && actual.NotBefore > c.clock && !actual.Blocked()
	// A transaction can fail instead of waiting.
	failsInLine := code == record.Limit && task.hasImports() && before.memoryPercent >= overfullPercent
	if !waits && !failsInLine && actual.State != record.Cancelled {
		return false
	}
	if waits {
		if before.memoryPercent < overfullPercent && !slices.ContainsFunc(report.Submits, c.mayBeStopped) {
			c.world.fail("owner", "task %s waits for memory, although it adds to no backlog", task.id)
		}
		task.discardedAttempt = actual.Attempt
		task.backedOff = task.backedOff || task.hasImports() // a transaction leaves its queues to wait
		c.world.stats.discarded++
	}
	if task.pool != nil { // the call has used a slot of its deployment
		task.pool.measured[report.Worker] = true
	}
	return true
}

// countMemoryWaits returns the number of tasks whose wait for memory lasts beyond now.
func (c *checker) countMemoryWaits(now int64) (n int) {
	if c.world.stats.discarded == 0 {
		return 0
	}
	for _, task := range c.tasks {
		if !task.isLive() || task.discardedAttempt == 0 {
			continue
		}
		actual := c.state.Task(task.id) // nil if its step has just removed it
		if actual != nil && actual.Attempt == task.discardedAttempt && actual.NotBefore > now {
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
	mustRelease := waits > 0 && usedPercent(c.state.Memory()) < fullPercent
	if next := c.state.NextDeadline(); mustRelease && (next == 0 || next > c.clock+second) {
		c.world.fail("release", "%d tasks wait for memory that is free, and farm asks for no entry", waits)
	}
	c.state.Advance(now)
	switch {
	case !mustRelease || c.countMemoryWaits(now) < waits:
		c.idleSeconds = 0
	case now/second > c.clock/second: // a new second has begun without a release
		c.idleSeconds++
	}
	if c.idleSeconds > 3 { // a work budget can go to a task whose wait has timed out
		c.world.fail("release", "%d tasks go on waiting for memory that is free", waits)
	}
}
