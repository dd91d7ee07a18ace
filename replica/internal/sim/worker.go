package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/scheduler/record"
)

// worker is a worker that records its attempts and namespaces with package attempts, like
// real workers. An attempt has no child process and ends after a simulated time.
type worker struct {
	w            *world
	id           string
	initialSlots int // initial number of slots
	slots        int
	has          []string
	rnd          *rand.Rand

	incarnation uint64
	life        int // grows with each start and end
	up          bool
	stopped     bool     // its process is stopped until resume
	wasPaused   bool     // it has ever been stopped
	isRetiring  bool     // an operator is draining it, and will then kill it
	inbox       []func() // callbacks that wait while the process is stopped
	cutUntil    time.Duration
	sick        sickness
	slowFor     []*Event      // the doSlow events that make its attempts slow
	ends        time.Duration // end of this life; 0: none is planned

	link    *link
	ready   bool            // the leader has accepted the worker on this stream
	resized bool            // the number of slots has changed in this life
	out     *api.FromWorker // the next message to the leader
	sending bool

	tracker     *attempts.Tracker
	running     int                        // attempts outside the slots of deployments
	stopping    map[*attempts.Attempt]bool // running attempts that were cancelled
	lastReports []*api.Complete            // last reports, also of earlier lives
}

// execution is a running attempt.
type execution struct {
	*attempts.Attempt
	worker   *worker
	work     work
	view     view          // what a transaction has read
	sickness string        // of its worker when it started
	delay    time.Duration // time that a slow worker adds
	slotFree bool

	ofStage *api.Complete // the report of an attempt in a pipeline
}

// Cancel implements attempts.Execution.
func (x *execution) Cancel() { x.worker.stopping[x.Attempt] = true }

// Discard implements attempts.Execution. The slot becomes free a little later, when the child
// process would have ended.
func (x *execution) Discard() {
	k := x.worker
	k.after(k.w.randomDuration(k.rnd, time.Millisecond, 20*time.Millisecond), func() { k.finish(x) })
}

func newWorker(w *world, i, slots int) *worker {
	id := fmt.Sprint("w", i)
	return &worker{w: w, id: id, initialSlots: slots, has: w.plan.has(i), rnd: w.random(id)}
}

// after calls do after the duration d. It waits while the worker is stopped, and does nothing
// if the worker has died meanwhile.
func (k *worker) after(d time.Duration, do func()) {
	life := k.life
	k.w.after(d, func() {
		if k.up && k.life == life {
			k.do(do)
		}
	})
}

// do calls fn now, or when the worker resumes.
func (k *worker) do(fn func()) {
	if !k.stopped {
		fn()
		return
	}
	life := k.life
	k.inbox = append(k.inbox, func() {
		if k.life == life {
			fn()
		}
	})
}

func (k *worker) start() {
	if k.up {
		return
	}
	k.incarnation++
	k.life++
	k.up, k.stopped, k.inbox = true, false, nil
	k.slots, k.resized = k.initialSlots, false
	k.tracker, k.stopping = attempts.New(k, k.initialSlots), map[*attempts.Attempt]bool{}
	k.tracker.Limits = k.w.plan.workingCopyLimits()
	k.running, k.link, k.ready, k.out, k.sending = 0, nil, false, &api.FromWorker{}, false
	k.after(k.w.randomDuration(k.rnd, time.Millisecond, 50*time.Millisecond), k.dial)
	k.after(tickTime, k.returnLate)
	k.after(beatTime, k.beat)
	k.planEnd()
}

// die ends the worker. A new incarnation starts after the duration back.
func (k *worker) die(back time.Duration) {
	if !k.up {
		return
	}
	k.w.record("%s/%d dies", k.id, k.incarnation)
	k.up = false
	k.life++
	if l := k.link; l != nil { // messages that it has sent still arrive
		k.w.at(l.toNode+1, l.hangUp)
	}
	k.w.after(back, k.start)
}

func (k *worker) pause(d time.Duration) {
	if !k.up || k.stopped {
		return
	}
	k.stopped, k.wasPaused = true, true
	k.w.record("%s is stopped for %v", k.id, d)
	life := k.life
	k.w.after(d, func() {
		if k.life == life {
			k.resume()
		}
	})
}

func (k *worker) resume() {
	if !k.stopped {
		return
	}
	k.stopped = false
	inbox := k.inbox
	k.inbox = nil
	for _, fn := range inbox {
		fn()
	}
}

func (k *worker) isCut() bool { return k.w.now < k.cutUntil }

func (k *worker) now() time.Time { return time.Unix(0, int64(k.w.now)) }

// ---- stream to the leader ----

func (k *worker) dial() {
	if k.link != nil {
		return
	}
	n := k.w.leader
	for _, x := range k.w.nodes { // a former leader that does not know better can be asked
		if x.up && x.leading && x != n && k.rnd.IntN(3) == 0 {
			n = x
		}
	}
	if n == nil || !n.up || k.isCut() {
		k.after(k.w.randomDuration(k.rnd, 50*time.Millisecond, 300*time.Millisecond), k.dial)
		return
	}
	l := &link{node: n, worker: k, incarnation: k.incarnation, life: n.life, opened: k.now(), started: map[string]uint32{}}
	k.link, k.ready, k.out = l, false, &api.FromWorker{}
	h := &api.Hello{Worker: k.id, Incarnation: k.incarnation, Slots: uint32(k.initialSlots), Has: k.capabilities(), Patience: int64(k.patience())}
	k.tracker.FillHello(h)
	k.offer(h)
	l.sendToNode(&api.FromWorker{Hello: h})
}

// unlink leaves a stream that is no longer usable, and connects again later.
func (k *worker) unlink(l *link) {
	if k.link != l || !k.up {
		return
	}
	k.link, k.ready, k.out = nil, false, &api.FromWorker{}
	l.broken = true
	k.w.after(k.w.randomDuration(k.rnd, time.Millisecond, 10*time.Millisecond), l.breakSession)
	k.after(k.w.randomDuration(k.rnd, 50*time.Millisecond, 300*time.Millisecond), k.dial)
}

// addMessage adds to the next message. Without an accepted stream it does nothing, because welcome
// reports everything again.
func (k *worker) addMessage(put func(m *api.FromWorker)) {
	if !k.ready {
		return
	}
	put(k.out)
	if !k.sending {
		k.sending = true
		k.after(k.w.randomDuration(k.rnd, 20*time.Microsecond, time.Millisecond), k.send)
	}
}

// addCorrection is like addMessage, but also works while a Hello is on its way. The change
// may contradict the Hello and must follow it.
func (k *worker) addCorrection(put func(m *api.FromWorker)) {
	if k.link != nil && !k.ready {
		put(k.out)
		return
	}
	k.addMessage(put)
}

func (k *worker) send() {
	k.sending = false
	if k.ready {
		k.link.sendToNode(k.out)
		k.out = &api.FromWorker{}
	}
}

func (k *worker) beat() {
	if k.ready {
		k.link.sendToNode(&api.FromWorker{IdleDrafts: k.tracker.TakeIdleWorkingCopies(k.now())})
	}
	k.checkStopped()
	k.after(beatTime, k.beat)
}

// welcome continues the work after the leader has accepted the worker. It repeats all reports
// that the last leader may not have received.
func (k *worker) welcome() {
	k.ready = true
	if len(k.out.Returns)+len(k.out.Forgot) > 0 {
		k.addMessage(func(*api.FromWorker) {}) // sends the corrections that are already in k.out
	}
	if k.resized { // the leader may have an old number
		k.reportSlots()
	}
	if k.tracker.Draining {
		k.announceEnd()
	}
	k.tracker.Resume()
}

// Started implements attempts.Outbox.
func (k *worker) Started(a *api.AttemptRef) {
	id := attemptID{worker: k.id, incarnation: k.incarnation, task: a.Task, number: a.Attempt}
	k.w.checker.started[id] = true
	k.addMessage(func(m *api.FromWorker) { m.Began = append(m.Began, a) })
}

// Report implements attempts.Outbox. A report implies the start of the attempt.
func (k *worker) Report(r *api.Complete) {
	k.addMessage(func(m *api.FromWorker) {
		m.Began = slices.DeleteFunc(m.Began, func(b *api.AttemptRef) bool { return b.Task == r.Task && b.Attempt == r.Attempt })
		m.Completes = append(m.Completes, r)
	})
}

// ReportSoon implements attempts.Outbox.
func (k *worker) ReportSoon(r *api.Complete) { k.Report(r) }

// Return implements attempts.Outbox.
func (k *worker) Return(a *api.AttemptRef) {
	k.addCorrection(func(m *api.FromWorker) { m.Returns = append(m.Returns, a) })
}

// Forgot implements attempts.Outbox.
func (k *worker) Forgot(namespace string) {
	k.addCorrection(func(m *api.FromWorker) { m.Forgot = append(m.Forgot, namespace) })
}

// ---- instructions from the leader ----

func (k *worker) receive(l *link, instructions []*api.Instruction) {
	if k.link != l || !k.up {
		return
	}
	l.onTheirWay--
	k.checkVoided(l, instructions)
	ok := true
	for _, i := range instructions {
		if a := i.GetAssign(); a.GetJob() != "" && slices.ContainsFunc(k.has, isHandler) {
			a.Spec = &api.JobSpec{} // the bodies of simulated tasks name no handler, so the tracker expects a program
		}
		k.w.followAssignment(i.GetAssign().GetStep())
		if i.GetWelcome() != nil {
			k.welcome()
		} else if !k.tracker.Handle(i, k.now()) {
			ok = false
		}
	}
	k.dispatch()
	if !ok {
		k.unlink(l)
	}
	k.checkStopped()
}

// returnAfter is the time after which a waiting attempt returns to the leader.
const returnAfter = 100 * time.Millisecond

// returnLate returns attempts that have waited too long for a slot.
func (k *worker) returnLate() {
	k.after(tickTime, k.returnLate)
	if k.running >= k.slots {
		k.tracker.ReturnWaiting(k.now().Add(-returnAfter))
	}
	for _, p := range k.tracker.Pools() {
		if p.IsFull() {
			k.tracker.ReturnWaitingIn(p, k.now().Add(-returnAfter))
		}
	}
}

// ---- attempts ----

func (k *worker) dispatch() {
	k.dispatchPools()
	for k.running < k.slots {
		a := k.tracker.Next()
		if a == nil {
			return
		}
		k.startAttempt(a)
	}
}

func (k *worker) startAttempt(a *attempts.Attempt) {
	x := &execution{Attempt: a, worker: k, work: workOf(a)}
	x.delay = k.delayOf(x)
	k.tracker.Start(a, x, k.now())
	if !a.Pooled { // a pooled attempt uses a slot of its deployment
		k.running++
	}
	if k.w.plan.pipelines {
		k.startInStage(x)
		return
	}
	if x.work.shares() {
		x.view = k.viewOf(x)
	}
	if x.work.isOfIntervalLoop() {
		k.w.checkRepetition(x)
		k.w.followCall(a, x.work.op)
	} else if t := k.w.checker.state.Task(a.Task); t != nil && t.Priority > 0 {
		k.w.finishedRounds.urgentBy = 0 // the urgent task has started in time
	}
	k.useCheckpoints(x)
	k.w.checker.instructions[x.id()] = a.Assign
	if k.blindAttempt(x) || k.sickAttempt(x) { // the worker lacks the task's folder, or is faulty
		return
	}
	d := k.w.randomDuration(k.rnd, k.w.plan.Task/2, 2*k.w.plan.Task)
	switch x.work.op {
	case opSlow:
		d *= 20
	case opStall:
		d = stallTime
	case opLong:
		d = time.Duration(x.work.n) * time.Second
	case opDie: // not at once: without a report of its start, the loss would not count for this attempt
		k.after(max(d, 10*time.Millisecond), func() {
			if a.State == attempts.Running {
				k.die(k.w.randomDuration(k.rnd, 100*time.Millisecond, 1500*time.Millisecond))
			}
		})
		return
	}
	if x.isLongCall() {
		d = longCallTime
	}
	k.after(d+x.delay, func() { k.finish(x) })
}

func (k *worker) finish(x *execution) {
	if x.slotFree {
		return
	}
	x.slotFree = true
	if !x.Pooled {
		k.running--
	}
	var r attempts.Report
	if x.State == attempts.Running {
		r = k.report(x)
	}
	delete(k.stopping, x.Attempt)
	k.tracker.Finish(x.Attempt, r, k.now())
	k.evict()
	k.dispatch()
}

// report returns the outcome of an attempt.
func (k *worker) report(x *execution) attempts.Report {
	if x.sickness != "" && !k.stopping[x.Attempt] {
		return k.sickReport(x)
	}
	if x.ofStage != nil {
		return k.reportOfStage(x)
	}
	in, op := x.Assign, x.work.op
	r := &api.Complete{Task: x.Task, Attempt: x.Number, Epoch: in.Epoch, Base: x.Base, Took: int64(k.now().Sub(x.Started)), Ending: api.Ending_SUCCESS, Outcome: outcome(x.Task)}
	for _, c := range children(op, x.Task, in.Job) { // also after a failure, because farm must not rely on workers
		r.Submits = append(r.Submits, c.submit())
	}
	if in.Job != "" && !in.Fold {
		r.Done = 1
	}
	report := attempts.Report{Complete: r}
	// Operations that fail or snooze do so in their first n attempts.
	again := int(x.Number) <= x.work.n
	r.Cause = "not yet"
	if x.work.shares() { // for a transaction, the cause tells the checker what it has read
		r.Cause = x.view.fingerprint()
	}
	switch {
	case k.stopping[x.Attempt]:
		r.Ending, r.Done = api.Ending_STOPPED, 0
	case op == opBatch:
		x.reportBatch(r)
	case op == opPermanent:
		r.Ending, r.Cause, r.Done = api.Ending_PERMANENT, "for good", 0
	case op == opSnooze && again:
		r.Ending, r.Done, r.Wait = api.Ending_SNOOZED, 0, int64(snoozeTime(x.Task))
	case (op == opFail || op == opSpawn || x.work.shares()) && again:
		r.Ending, r.Done = api.Ending_FAILURE, 0
	case x.work.shares():
		x.reportShared(&report)
	case op == opEffect:
		x.runEffect(&report)
	case x.work.isOfIntervalLoop():
		k.runInIntervalLoop(x, &report)
	case x.work.isOfStep():
		k.runInStep(x, &report)
	case in.Kind != "": // the call of a method in a program
		k.runMethod(x, &report)
	case x.Namespace != nil:
		addChanges(&report, k.changes(x))
	}
	k.enlarge(r) // sometimes turns the result into chunks
	k.lastReports = append(k.lastReports, r)
	k.lastReports = k.lastReports[max(0, len(k.lastReports)-5):]
	return report
}

// changes returns the changes that a successful attempt makes to its namespace.
func (k *worker) changes(x *execution) *record.Delta {
	name := x.Task
	if x.Assign.Fold {
		for _, r := range k.foldedResults(x.Assign) {
			name = "fold-of-" + string(r)
		}
	}
	return new(changeOf(x.work.op, name, x.cachedItems()))
}

func (x *execution) cachedItems() map[string]string {
	items := map[string]string{}
	for key, value := range x.Namespace.Items {
		items[key] = string(value)
	}
	return items
}

// addChanges adds the changes of a cached namespace to a report.
func addChanges(r *attempts.Report, c *record.Delta) {
	r.Put, r.Delete = putItems(c), c.Delete
	r.Changes = attempts.ItemDelta{Put: map[string][]byte{}, Delete: c.Delete}
	for _, it := range c.Put {
		r.Changes.Put[it.Key] = it.Value
	}
}

func putItems(c *record.Delta) (items []*api.Item) {
	for _, it := range c.Put {
		items = append(items, &api.Item{Key: it.Key, Value: it.Value})
	}
	return items
}

// evict sometimes forgets a namespace, like a worker whose memory is full.
func (k *worker) evict() {
	if k.w.plan.Calm || k.w.healthy || k.rnd.IntN(40) > 0 || k.w.plan.hasOnlyPlannedEnds() {
		return
	}
	k.tracker.Evict(k.tracker.MemoryBytes - 1) // one byte too little, so that something must go
}

// ---- wrong reports ----

// echo repeats earlier reports of this life and earlier ones.
func (k *worker) echo() {
	for _, r := range k.lastReports {
		k.addMessage(func(m *api.FromWorker) { m.Completes = append(m.Completes, r) })
	}
}

// forge reports success for attempts that do not exist. Their tasks exist, but their numbers
// are wrong.
func (k *worker) forge(by int64) {
	for _, a := range k.tracker.Attempts() {
		r := &api.Complete{Task: a.Task, Attempt: uint32(int64(a.Number) + by), Base: a.Base, Ending: api.Ending_SUCCESS, Outcome: outcome("forged"),
			Submits: []*api.Submit{{Id: "forged", Work: &api.Work{}}}}
		if ns := a.Namespace; ns != nil {
			r.Epoch, r.Base = ns.Epoch, ns.Version
			r.Put = []*api.Item{{Key: "log", Value: []byte("forged ")}}
		}
		k.addMessage(func(m *api.FromWorker) { m.Completes = append(m.Completes, r) })
	}
}
