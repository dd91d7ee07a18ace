package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// This file turns the events of a plan into faults and into calls of clients. Messages between
// clients and nodes can be lost or duplicated, so a client repeats its call until it gets an
// answer.

// clientCall is a call that a client repeats until it gets an answer.
type clientCall struct {
	name       string
	newCommand func() record.Command
	cmd        record.Command
	tries      int
	answered   bool
}

// asCallName returns the event as the name of a client's call. Only an identical event has the same
// name.
func (e *Event) asCallName() string { return strings.Join(strings.Fields(e.String()), " ") }

// inject executes one event of the plan.
//
//nolint:gocyclo // one case for each event
func (w *world) inject(e *Event) {
	w.recordEvent("-- %s", strings.Join(strings.Fields(e.String())[1:], " ")) // the event without its time
	if slices.Contains(faultVerbs, e.Do) {
		w.stats.Faults++
	}
	switch e.Do {
	case doSubmit:
		w.injectSubmit(e)
	case doDeploy, doRollback, doUndeploy, doToken, doCall, doOperate:
		w.injectForObjects(e)
	case doMemory, doShrink, doMail, doModel, doTrials:
		w.injectForMemory(e)
	case doStep, doPart, doChange, doMeddle:
		w.injectForSteps(e)
	case doStage, doRetryJob, doRemoveJob, doBreak, doLeap:
		w.injectForPipelines(e)
	case doSchedule:
		w.callFarm("schedule "+e.ID, func() record.Command {
			next := nextScheduleTime(w.checker.state.Today())
			return &record.PutSchedule{Name: e.ID, Spec: "x", CatchUp: record.CatchUpNone, Next: next,
				Task: &record.Submit{Namespace: e.NS, Kind: record.Run, Body: work{op: opAppend}.body()}}
		})
	case doCancel:
		w.callFarm("cancel "+e.ID, func() record.Command { return &record.Cancel{ID: e.ID} })
	case doOpenJob:
		w.callFarm("open "+e.ID, func() record.Command { return &record.OpenJob{ID: e.ID, Fold: e.NS} })
	case doSealJob:
		w.callFarm("seal "+e.ID, e.sealCommand)
	case doCancelJob:
		w.callFarm("cancel job "+e.ID, func() record.Command { return &record.CancelJob{ID: e.ID} })
	case doLimitJob:
		w.callFarm(e.asCallName(), func() record.Command {
			return &record.LimitJob{ID: e.ID, Concurrency: uint32(max(e.N, 0))}
		})
	case doSpeculate:
		w.callFarm(fmt.Sprint("speculate ", e.ID, " ", e.N), func() record.Command {
			return &record.SpeculateJob{ID: e.ID, Mode: record.SpeculationMode(e.N)}
		})
	case doLimitFailures:
		w.callFarm("limit failures "+e.ID, func() record.Command { return &record.LimitFailures{ID: e.ID, StopAfter: uint32(max(e.N, 0))} })
	case doRetry:
		w.callFarm(fmt.Sprintf("retry %s %s %d", e.ID, e.Arg, e.N), func() record.Command { return e.retryCommand(w.checker.finalState(e.Arg)) })
	case doQueue:
		w.callFarm(e.asCallName(), func() record.Command { return e.queueCommand() })
	case doAgain:
		w.callFarm(e.asCallName(), func() record.Command {
			return &record.Retry{ID: e.ID, Request: fmt.Sprint(e.At)}
		})
	case doRaise:
		w.raise()
	case doRead:
		w.read(e.ID, 0)
	case doDrain:
		w.callFarm("drain "+e.Who, func() record.Command { return drainCommand(e.Who) })
	case doUse:
		w.callFarm("use "+e.Who, func() record.Command { return undrainCommand(e.Who) })
	case doStop:
		w.callFarm("stop "+e.Who, func() record.Command { return &record.OrderWorker{Worker: e.Who, Order: record.OrderStop} })
	case doDepose:
		// In a plan with only planned ends, the leader first lets its loops leave the fast path.
		if n := w.leader; n != nil && w.plan.hasOnlyPlannedEnds() {
			w.afterFastPaths(n, w.now+handOverTime, func() { w.deposeNow(n) })
		} else if n != nil {
			w.deposeNow(n)
		}
	case doShutdown:
		w.shutDown(e.For)
	case doFail:
		w.plannedFailure = plannedFailure{event: e}
	case doRevoke:
		w.send(&record.RemoveToken{ID: ownerID()})
	default: // a fault of one worker or node
		if worker := w.worker(e.Who); worker != nil {
			worker.injectFault(e)
		}
		if n := w.node(e.Who); n != nil && n.up {
			n.injectFault(e)
		}
	}
}

// injectSubmit lets a client submit the task of an event. It ignores an invalid ID, which an edited
// transcript can have.
func (w *world) injectSubmit(e *Event) {
	if strings.Contains(e.ID, "/") || !record.ValidName(e.ID) {
		return
	}
	if e.Priority > 0 {
		w.finishedRounds.followUrgentTask()
	}
	w.callFarm("submit "+e.ID, func() record.Command {
		if e.Op == opCommit {
			return w.commitCommand(e)
		}
		submit := e.submitCommand(w.checker.version(e.NS))
		// Half of the clients wait for their task or job.
		submit.Awaited = hashOf(cmp.Or(e.Job, e.ID))%2 == 0
		return e.withToken(submit)
	})
}

// deposeNow ends a leadership, and lets a node win the next election.
func (w *world) deposeNow(n *node) {
	w.depose(n)
	n.after(n.messageDelay(), n.stepDown)
	w.after(w.randomDuration(w.rnd, time.Millisecond, 300*time.Millisecond), w.elect)
}

func (w *world) worker(id string) *worker {
	for _, worker := range w.workers {
		if worker.id == id {
			return worker
		}
	}
	return nil
}

func (w *world) node(id string) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

func (w *worker) injectFault(e *Event) {
	switch e.Do {
	case doKill:
		w.die(e.For)
	case doLeave:
		w.whenRunning(func() { w.leave(e.For) })
	case doRetire:
		w.retire(e.For)
	case doExpire:
		w.expire(e.For)
	case doPause:
		w.pause(e.For)
	case doCut:
		w.cutUntil = max(w.cutUntil, w.world.now+e.For)
		if w.link != nil {
			w.link.cut()
		}
	case doEcho:
		w.whenRunning(w.repeatReports)
	case doForge:
		w.whenRunning(func() { w.forgeReports(e.N) })
	case doSick:
		w.fallSick(e)
	case doSlow:
		w.slowdowns = append(w.slowdowns, e)
	case doSlots:
		if w.up {
			w.whenRunning(func() { w.resize(int(e.N)) })
		}
	}
}

func (n *node) injectFault(e *Event) {
	switch e.Do {
	case doCrash:
		isTorn := e.N == 1 // it happens during a write of the state file
		n.crash(isTorn)
		n.world.after(e.For, n.restart)
	case doLag:
		n.lagUntil = max(n.lagUntil, n.world.now+e.For)
	case doFlush:
		n.flush()
	case doSnapshot:
		n.snapshot(uint64(max(e.N, 0)))
	case doClock:
		n.skew += e.For
	case doIsolate:
		n.isolate(e.For)
	}
}

// isolate disconnects a node from all others. A leader notices this later.
func (n *node) isolate(d time.Duration) {
	if n.isolated || len(n.world.nodes) == 1 {
		return
	}
	n.isolated = true
	if n.world.leader == n {
		n.world.depose(n)
		n.world.electSoon()
		n.after(n.world.randomDuration(n.rnd, 500*time.Millisecond, 3*time.Second), n.stepDown)
	}
	n.world.after(d, n.connect)
}

// callFarm sends a command from a client until it gets an answer. A second call with the
// same name sends the same command again.
func (w *world) callFarm(name string, command func() record.Command) {
	call := w.calls[name]
	if call == nil {
		call = &clientCall{name: name, newCommand: command}
		w.calls[name] = call
		w.openCalls++
	}
	w.tryCall(call)
}

// send sends a command as a new call.
func (w *world) send(c record.Command) {
	w.sendCount++
	w.callFarm(fmt.Sprint("request ", w.sendCount), func() record.Command { return c })
}

// callAgain is like callFarm, but makes a new call if the one with that name has been answered.
func (w *world) callAgain(name string, command func() record.Command) {
	if call := w.calls[name]; call != nil && call.answered {
		delete(w.calls, name)
	}
	w.callFarm(name, command)
}

// retryAfter is the time that a client waits for an answer.
const retryAfter = 700 * time.Millisecond

// tryCall sends a call once, sometimes to a former leader, and schedules the next try.
func (w *world) tryCall(call *clientCall) {
	if call.cmd == nil {
		call.cmd = call.newCommand()
	}
	call.tries++
	target := w.leader
	for _, other := range w.nodes {
		if other.up && other.leading && w.rnd.IntN(3) == 0 {
			target = other
		}
	}
	w.after(retryAfter, func() {
		if !call.answered {
			w.tryCall(call)
		}
	})
	if target == nil || w.messageLost() {
		return
	}
	propose := func() {
		target.propose(call.cmd, func(result record.Result, err error) {
			if err == nil && !w.messageLost() {
				w.after(w.randomDuration(w.rnd, 100*time.Microsecond, 5*time.Millisecond), func() { w.receiveAnswer(call, result) })
			}
		})
	}
	// The leader first lets those loops store whose rounds the command would cost.
	send := func() { target.afterStores(call.cmd, w.now+storeTimeout, propose) }
	target.after(w.randomDuration(w.rnd, 100*time.Microsecond, 5*time.Millisecond), send)
	if !w.plan.Calm && w.rnd.IntN(10) == 0 { // the message arrives twice
		target.after(w.randomDuration(w.rnd, 100*time.Microsecond, 50*time.Millisecond), send)
	}
}

// messageLost reports whether the next message between a client and a node is lost.
func (w *world) messageLost() bool { return !w.plan.Calm && !w.faultsOver && w.rnd.IntN(12) == 0 }

func (w *world) receiveAnswer(call *clientCall, result record.Result) {
	if !call.answered {
		call.answered = true
		w.openCalls--
		w.recordEvent("%s: %s", call.name, result.Code)
		if w.operator != nil && result.Code != record.OK {
			w.operator.readRefusal(call.cmd, result.Detail)
		}
		if call.name == raiseCall || call.name == adoptCall {
			w.backfillReceipts()
		}
	}
	w.checker.checkAnswer(call.cmd, result)
}

// read reads a task linearizably: it asks a leader, which must first apply all entries that
// are committed at that time.
func (w *world) read(id string, tries int) {
	n := w.leader
	if n == nil || !n.leading || n.isolated {
		const maxTries = 20
		if tries < maxTries {
			w.after(100*time.Millisecond, func() { w.read(id, tries+1) })
		}
		return
	}
	index := uint64(len(w.log))
	result, retries := w.checker.outcome(id)
	var readWhenApplied func()
	readWhenApplied = func() {
		if n.applied < index {
			n.after(time.Millisecond, readWhenApplied)
			return
		}
		n.machine.View(func(s *scheduler.State) { w.checker.checkRead(id, s.Task(id), result, retries) })
	}
	readWhenApplied()
}
