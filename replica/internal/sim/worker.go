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

// This file has a simulated worker: its life, its stream to the leader, and its attempts. An
// attempt goes through dispatch, startAttempt and, after a simulated time, finish, where
// buildReport computes its outcome from the operation of its task.

// worker is a simulated worker. It tracks its attempts and namespaces with package attempts, as
// real workers do, but starts no child processes.
type worker struct {
	world        *world
	id           string
	initialSlots int
	slots        int
	labels       []string // its labels and handlers
	rnd          *rand.Rand

	incarnation uint64
	life        int // grows with each start and end
	up          bool
	isPaused    bool     // its process is paused until resume
	wasPaused   bool     // it has ever been paused
	isRetiring  bool     // an operator is draining it, and will then kill it
	inbox       []func() // callbacks that wait while the process is paused
	cutUntil    time.Duration
	sick        sickness
	slowdowns   []*Event      // the doSlow events that make its attempts slow
	endsAt      time.Duration // end of this life; 0: none is planned

	link        *link
	ready       bool            // the leader has accepted the worker on this stream
	resized     bool            // the number of slots has changed in this life
	nextMessage *api.FromWorker // the next message to the leader
	sending     bool            // a call of send is scheduled

	tracker     *attempts.Tracker
	running     int                        // attempts outside the slots of deployments
	stopping    map[*attempts.Attempt]bool // running attempts that were cancelled
	lastReports []*api.Complete            // last reports, also of earlier lives
}

// execution is a running attempt.
type execution struct {
	*attempts.Attempt
	worker     *worker
	work       work
	view       view          // what a transaction has read
	sickness   string        // of its worker when it started
	delay      time.Duration // time that a slow worker adds
	isFinished bool

	stageReport *api.Complete // the report of an attempt in a pipeline
}

// Cancel implements attempts.Execution.
func (e *execution) Cancel() { e.worker.stopping[e.Attempt] = true }

// Discard implements attempts.Execution. The slot becomes free a little later, when the child
// process would have ended.
func (e *execution) Discard() {
	worker := e.worker
	worker.after(worker.world.randomDuration(worker.rnd, time.Millisecond, 20*time.Millisecond), func() { worker.finish(e) })
}

func newWorker(w *world, i, slots int) *worker {
	id := fmt.Sprint("w", i)
	return &worker{world: w, id: id, initialSlots: slots, labels: w.plan.labelsOf(i), rnd: w.random(id)}
}

// after calls do after the duration d. It waits while the worker is paused, and does nothing if
// the worker has died meanwhile.
func (w *worker) after(d time.Duration, do func()) {
	life := w.life
	w.world.after(d, func() {
		if w.up && w.life == life {
			w.whenRunning(do)
		}
	})
}

// whenRunning calls fn now, or when the worker resumes.
func (w *worker) whenRunning(fn func()) {
	if !w.isPaused {
		fn()
		return
	}
	life := w.life
	w.inbox = append(w.inbox, func() {
		if w.life == life {
			fn()
		}
	})
}

func (w *worker) start() {
	if w.up {
		return
	}
	w.incarnation++
	w.life++
	w.up = true
	w.isPaused, w.inbox = false, nil
	w.slots, w.resized = w.initialSlots, false
	w.tracker = attempts.New(w, w.initialSlots)
	w.tracker.Limits = w.world.plan.workingCopyLimits()
	w.running, w.stopping = 0, map[*attempts.Attempt]bool{}
	w.setLink(nil)
	w.sending = false
	w.after(w.world.randomDuration(w.rnd, time.Millisecond, 50*time.Millisecond), w.dial)
	w.after(tickTime, w.returnLateAttempts)
	w.after(heartbeatTime, w.sendHeartbeat)
	w.scheduleEndOfLifetime()
}

// die ends the worker. A new incarnation starts after restartAfter.
func (w *worker) die(restartAfter time.Duration) {
	if !w.up {
		return
	}
	w.world.recordEvent("%s/%d dies", w.id, w.incarnation)
	w.up = false
	w.life++
	if l := w.link; l != nil { // messages that it has sent still arrive
		w.world.at(l.lastArrivalAtNode+1, l.hangUp)
	}
	w.world.after(restartAfter, w.start)
}

func (w *worker) pause(d time.Duration) {
	if !w.up || w.isPaused {
		return
	}
	w.isPaused, w.wasPaused = true, true
	w.world.recordEvent("%s is stopped for %v", w.id, d)
	life := w.life
	w.world.after(d, func() {
		if w.life == life {
			w.resume()
		}
	})
}

func (w *worker) resume() {
	if !w.isPaused {
		return
	}
	w.isPaused = false
	inbox := w.inbox
	w.inbox = nil
	for _, fn := range inbox {
		fn()
	}
}

func (w *worker) isCut() bool { return w.world.now < w.cutUntil }

func (w *worker) now() time.Time { return time.Unix(0, int64(w.world.now)) }

// ---- stream to the leader ----

// setLink replaces the stream, and drops the unsent message. l can be nil.
func (w *worker) setLink(l *link) {
	w.link, w.ready = l, false
	w.nextMessage = &api.FromWorker{}
}

// dial opens a stream to the leader and sends a Hello, or tries again later.
func (w *worker) dial() {
	if w.link != nil {
		return
	}
	target := w.world.leader
	for _, other := range w.world.nodes { // a former leader that does not know better can be asked
		if other.up && other.leading && other != target && w.rnd.IntN(3) == 0 {
			target = other
		}
	}
	if target == nil || !target.up || w.isCut() {
		w.after(w.world.randomDuration(w.rnd, 50*time.Millisecond, 300*time.Millisecond), w.dial)
		return
	}
	l := &link{node: target, worker: w, incarnation: w.incarnation, nodeLife: target.life, opened: w.now(), started: map[string]uint32{}}
	w.setLink(l)
	hello := &api.Hello{Worker: w.id, Incarnation: w.incarnation, Slots: uint32(w.initialSlots), Has: w.capabilities(), Patience: int64(w.patience())}
	w.tracker.FillHello(hello)
	w.addOffer(hello)
	l.sendToNode(&api.FromWorker{Hello: hello})
}

// unlink leaves a stream that is no longer usable, and connects again later.
func (w *worker) unlink(l *link) {
	if w.link != l || !w.up {
		return
	}
	w.setLink(nil)
	l.broken = true
	w.world.after(w.world.randomDuration(w.rnd, time.Millisecond, 10*time.Millisecond), l.breakSession)
	w.after(w.world.randomDuration(w.rnd, 50*time.Millisecond, 300*time.Millisecond), w.dial)
}

// addMessage adds to the next message. Without an accepted stream it does nothing, because welcome
// reports everything again.
func (w *worker) addMessage(put func(m *api.FromWorker)) {
	if !w.ready {
		return
	}
	put(w.nextMessage)
	if !w.sending {
		w.sending = true
		w.after(w.world.randomDuration(w.rnd, 20*time.Microsecond, time.Millisecond), w.send)
	}
}

// addCorrection is like addMessage, but also works while a Hello is on its way. The change
// may contradict the Hello and must follow it.
func (w *worker) addCorrection(put func(m *api.FromWorker)) {
	if w.link != nil && !w.ready {
		put(w.nextMessage)
		return
	}
	w.addMessage(put)
}

func (w *worker) send() {
	w.sending = false
	if w.ready {
		w.link.sendToNode(w.nextMessage)
		w.nextMessage = &api.FromWorker{}
	}
}

func (w *worker) sendHeartbeat() {
	if w.ready {
		w.link.sendToNode(&api.FromWorker{IdleDrafts: w.tracker.TakeIdleWorkingCopies(w.now())})
	}
	w.checkStopped()
	w.after(heartbeatTime, w.sendHeartbeat)
}

// welcome continues the work after the leader has accepted the worker. It repeats all reports
// that the last leader may not have received.
func (w *worker) welcome() {
	w.ready = true
	if len(w.nextMessage.Returns)+len(w.nextMessage.Forgot) > 0 {
		w.addMessage(func(*api.FromWorker) {}) // sends the corrections that are already in nextMessage
	}
	if w.resized { // the leader may have an old number
		w.reportSlots()
	}
	if w.tracker.Draining {
		w.announceDrain()
	}
	w.tracker.Resume()
}

// Started implements attempts.Outbox.
func (w *worker) Started(a *api.AttemptRef) {
	id := attemptID{worker: w.id, incarnation: w.incarnation, task: a.Task, number: a.Attempt}
	w.world.checker.started[id] = true
	w.addMessage(func(m *api.FromWorker) { m.Began = append(m.Began, a) })
}

// Report implements attempts.Outbox. A report implies the start of the attempt.
func (w *worker) Report(r *api.Complete) {
	w.addMessage(func(m *api.FromWorker) {
		m.Began = slices.DeleteFunc(m.Began, func(b *api.AttemptRef) bool { return b.Task == r.Task && b.Attempt == r.Attempt })
		m.Completes = append(m.Completes, r)
	})
}

// ReportSoon implements attempts.Outbox.
func (w *worker) ReportSoon(r *api.Complete) { w.Report(r) }

// Return implements attempts.Outbox.
func (w *worker) Return(a *api.AttemptRef) {
	w.addCorrection(func(m *api.FromWorker) { m.Returns = append(m.Returns, a) })
}

// Forgot implements attempts.Outbox.
func (w *worker) Forgot(namespace string) {
	w.addCorrection(func(m *api.FromWorker) { m.Forgot = append(m.Forgot, namespace) })
}

// ---- instructions from the leader ----

// receive handles a message of the leader. If the tracker cannot follow an instruction, the worker
// connects again.
func (w *worker) receive(l *link, instructions []*api.Instruction) {
	if w.link != l || !w.up {
		return
	}
	l.inFlight--
	w.checkVoided(l, instructions)
	allHandled := true
	for _, instruction := range instructions {
		if a := instruction.GetAssign(); a.GetJob() != "" && slices.ContainsFunc(w.labels, isHandler) {
			a.Spec = &api.JobSpec{} // the bodies of simulated tasks name no handler, so the tracker expects a program
		}
		w.world.followAssignment(instruction.GetAssign().GetStep())
		if instruction.GetWelcome() != nil {
			w.welcome()
		} else if !w.tracker.Handle(instruction, w.now()) {
			allHandled = false
		}
	}
	w.dispatch()
	if !allHandled {
		w.unlink(l)
	}
	w.checkStopped()
}

// returnAfter is the time after which a waiting attempt returns to the leader.
const returnAfter = 100 * time.Millisecond

// returnLateAttempts returns attempts that have waited too long for a slot.
func (w *worker) returnLateAttempts() {
	w.after(tickTime, w.returnLateAttempts)
	if w.running >= w.slots {
		w.tracker.ReturnWaiting(w.now().Add(-returnAfter))
	}
	for _, p := range w.tracker.Pools() {
		if p.IsFull() {
			w.tracker.ReturnWaitingIn(p, w.now().Add(-returnAfter))
		}
	}
}

// ---- attempts ----

// dispatch starts waiting attempts while slots are free.
func (w *worker) dispatch() {
	w.dispatchPools()
	for w.running < w.slots {
		a := w.tracker.Next()
		if a == nil {
			return
		}
		w.startAttempt(a)
	}
}

// startAttempt starts an attempt, tells the checks of it, and schedules its end.
func (w *worker) startAttempt(a *attempts.Attempt) {
	exec := &execution{Attempt: a, worker: w, work: workOf(a)}
	exec.delay = w.delayOf(exec)
	w.tracker.Start(a, exec, w.now())
	if !a.Pooled { // a pooled attempt uses a slot of its deployment
		w.running++
	}
	if w.world.plan.pipelines {
		w.startInStage(exec)
		return
	}
	if exec.work.isTransfer() {
		exec.view = w.viewOf(exec)
	}
	if exec.work.isOfIntervalLoop() {
		w.world.checkRepetition(exec)
		w.world.followCall(a, exec.work.op)
	} else if t := w.world.checker.state.Task(a.Task); t != nil && t.Priority > 0 {
		w.world.finishedRounds.followUrgentStart()
	}
	w.useCheckpoints(exec)
	w.world.checker.instructions[exec.id()] = a.Assign
	if w.endIfFolderUnseen(exec) || w.endIfSick(exec) {
		return
	}
	duration := w.world.randomDuration(w.rnd, w.world.plan.Task/2, 2*w.world.plan.Task)
	switch exec.work.op {
	case opSlow:
		duration *= 20
	case opStall:
		duration = stallTime
	case opLong:
		duration = time.Duration(exec.work.n) * time.Second
	case opDie: // not at once: without a report of its start, the loss would not count for this attempt
		w.after(max(duration, 10*time.Millisecond), func() {
			if a.State == attempts.Running {
				w.die(w.world.randomDuration(w.rnd, 100*time.Millisecond, 1500*time.Millisecond))
			}
		})
		return
	}
	if exec.isLongCall() {
		duration = longCallTime
	}
	w.after(duration+exec.delay, func() { w.finish(exec) })
}

// finish frees the slot of an attempt, and reports its outcome unless it was discarded.
func (w *worker) finish(exec *execution) {
	if exec.isFinished {
		return
	}
	exec.isFinished = true
	if !exec.Pooled {
		w.running--
	}
	var r attempts.Report
	if exec.State == attempts.Running {
		r = w.buildReport(exec)
	}
	delete(w.stopping, exec.Attempt)
	w.tracker.Finish(exec.Attempt, r, w.now())
	w.mayEvict()
	w.dispatch()
}

// buildReport returns the outcome of an attempt.
func (w *worker) buildReport(exec *execution) attempts.Report {
	if exec.sickness != "" && !w.stopping[exec.Attempt] {
		return w.sickReport(exec)
	}
	if exec.stageReport != nil {
		return w.reportOfStage(exec)
	}
	assign, op := exec.Assign, exec.work.op
	complete := &api.Complete{Task: exec.Task, Attempt: exec.Number, Epoch: assign.Epoch, Base: exec.Base, Took: int64(w.now().Sub(exec.Started)), Ending: api.Ending_SUCCESS, Outcome: successOutcome(exec.Task)}
	for _, sub := range subtasksOf(op, exec.Task, assign.Job) { // also after a failure, because farm must not rely on workers
		complete.Submits = append(complete.Submits, sub.submit())
	}
	if assign.Job != "" && !assign.Fold {
		complete.Done = 1
	}
	report := attempts.Report{Complete: complete}
	// Operations that fail or snooze do so in their first n attempts.
	isEarlyAttempt := int(exec.Number) <= exec.work.n
	complete.Cause = "not yet"
	if exec.work.isTransfer() { // for a transaction, the cause tells the checker what it has read
		complete.Cause = exec.view.fingerprint()
	}
	switch {
	case w.stopping[exec.Attempt]:
		complete.Ending, complete.Done = api.Ending_STOPPED, 0
	case op == opBatch:
		exec.reportBatch(complete)
	case op == opPermanent:
		complete.Ending, complete.Cause, complete.Done = api.Ending_PERMANENT, "for good", 0
	case op == opSnooze && isEarlyAttempt:
		complete.Ending, complete.Done, complete.Wait = api.Ending_SNOOZED, 0, int64(snoozeTime(exec.Task))
	case (op == opFail || op == opSpawn || exec.work.isTransfer()) && isEarlyAttempt:
		complete.Ending, complete.Done = api.Ending_FAILURE, 0
	case exec.work.isTransfer():
		exec.reportTransfer(&report)
	case op == opEffect:
		exec.runEffect(&report)
	case exec.work.isOfIntervalLoop():
		w.runInIntervalLoop(exec, &report)
	case exec.work.isOfStep():
		w.runInStep(exec, &report)
	case assign.Kind != "": // the call of a method in a program
		w.runMethod(exec, &report)
	case exec.Namespace != nil:
		addChanges(&report, w.changes(exec))
	}
	w.mayChunkResult(complete)
	w.rememberReport(complete)
	return report
}

// rememberReport keeps the last few reports for repeatReports.
func (w *worker) rememberReport(r *api.Complete) {
	const kept = 5
	w.lastReports = append(w.lastReports, r)
	w.lastReports = w.lastReports[max(0, len(w.lastReports)-kept):]
}

// changes returns the changes that a successful attempt makes to its namespace.
func (w *worker) changes(exec *execution) *record.Delta {
	name := exec.Task
	if exec.Assign.Fold {
		for _, r := range w.foldedResults(exec.Assign) {
			name = "fold-of-" + string(r)
		}
	}
	return new(changeOf(exec.work.op, name, exec.cachedItems()))
}

// cachedItems returns the items of the attempt's namespace, as its worker has them.
func (e *execution) cachedItems() map[string]string {
	items := map[string]string{}
	for key, value := range e.Namespace.Items {
		items[key] = string(value)
	}
	return items
}

// addChanges adds the changes of a cached namespace to a report.
func addChanges(r *attempts.Report, delta *record.Delta) {
	r.Put, r.Delete = putItems(delta), delta.Delete
	r.Changes = attempts.ItemDelta{Put: map[string][]byte{}, Delete: delta.Delete}
	for _, it := range delta.Put {
		r.Changes.Put[it.Key] = it.Value
	}
}

func putItems(delta *record.Delta) (items []*api.Item) {
	for _, it := range delta.Put {
		items = append(items, &api.Item{Key: it.Key, Value: it.Value})
	}
	return items
}

// mayEvict sometimes forgets a namespace, like a worker whose memory is full.
func (w *worker) mayEvict() {
	if w.world.plan.Calm || w.world.faultsOver || w.rnd.IntN(40) > 0 || w.world.plan.hasOnlyPlannedEnds() {
		return
	}
	w.tracker.Evict(w.tracker.MemoryBytes - 1) // one byte too little, so that something must go
}

// ---- wrong reports ----

// repeatReports repeats earlier reports of this life and earlier ones.
func (w *worker) repeatReports() {
	for _, r := range w.lastReports {
		w.addMessage(func(m *api.FromWorker) { m.Completes = append(m.Completes, r) })
	}
}

// forgeReports reports success for attempts that do not exist. Their tasks exist, but their numbers
// are wrong.
func (w *worker) forgeReports(offset int64) {
	for _, a := range w.tracker.Attempts() {
		r := &api.Complete{Task: a.Task, Attempt: uint32(int64(a.Number) + offset), Base: a.Base, Ending: api.Ending_SUCCESS, Outcome: successOutcome("forged"),
			Submits: []*api.Submit{{Id: "forged", Work: &api.Work{}}}}
		if ns := a.Namespace; ns != nil {
			r.Epoch, r.Base = ns.Epoch, ns.Version
			r.Put = []*api.Item{{Key: "log", Value: []byte("forged ")}}
		}
		w.addMessage(func(m *api.FromWorker) { m.Completes = append(m.Completes, r) })
	}
}
