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
	name     string
	make     func() record.Command
	cmd      record.Command
	tries    int
	answered bool
}

// inject executes one event of the plan.
//
//nolint:gocyclo // one case for each event
func (w *world) inject(e *Event) {
	w.record("-- %s", strings.Join(strings.Fields(e.String())[1:], " ")) // the event without its time
	if slices.Contains(faults, e.Do) {
		w.stats.Faults++
	}
	switch e.Do {
	case doSubmit:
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
			c := e.submitCommand(w.checker.version(e.NS))
			// Half of the clients wait for their task or job.
			c.Awaited = hashOf(cmp.Or(e.Job, e.ID))%2 == 0
			return e.withToken(c)
		})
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
			next := (w.checker.state.Today()/everyTick + 1) * everyTick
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
		w.callFarm(strings.Join(strings.Fields(e.String()), " "), func() record.Command {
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
		w.callFarm(strings.Join(strings.Fields(e.String()), " "), func() record.Command { return e.queueCommand() })
	case doAgain:
		w.callFarm(strings.Join(strings.Fields(e.String()), " "), func() record.Command {
			return &record.Retry{ID: e.ID, Request: fmt.Sprint(e.At)}
		})
	case doRaise:
		w.callFarm("raise", func() record.Command { return &record.RaiseLevel{Level: record.NewestLevel} })
	case doRead:
		w.read(e.ID, 0)
	case doDrain:
		w.callFarm("drain "+e.Who, func() record.Command { return drainCommand(e.Who, true) })
	case doUse:
		w.callFarm("use "+e.Who, func() record.Command { return drainCommand(e.Who, false) })
	case doStop:
		w.callFarm("stop "+e.Who, func() record.Command { return &record.OrderWorker{Worker: e.Who, Order: record.OrderStop} })
	case doDepose:
		// In a plan with only planned ends, the leader first lets its loops leave the fast path.
		if n := w.leader; n != nil && w.plan.hasOnlyPlannedEnds() {
			w.withoutFastPaths(n, w.now+handOverTime, func() { w.deposeNow(n) })
		} else if n != nil {
			w.deposeNow(n)
		}
	case doShutdown:
		w.shutDown(e.For)
	case doFail:
		w.failure = plannedFailure{event: e}
	case doRevoke:
		w.send(&record.RemoveToken{ID: ownerID()})
	default:
		if k := w.worker(e.Who); k != nil {
			k.injectFault(e)
		}
		if n := w.node(e.Who); n != nil && n.up {
			n.injectFault(e)
		}
	}
}

// deposeNow ends a leadership, and lets a node win the next election.
func (w *world) deposeNow(n *node) {
	w.depose(n)
	n.after(n.messageDelay(), n.stepDown)
	w.after(w.randomDuration(w.rnd, time.Millisecond, 300*time.Millisecond), w.elect)
}

func (w *world) worker(id string) *worker {
	for _, k := range w.workers {
		if k.id == id {
			return k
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

func (k *worker) injectFault(e *Event) {
	switch e.Do {
	case doKill:
		k.die(e.For)
	case doLeave:
		k.do(func() { k.leave(e.For) })
	case doRetire:
		k.retire(e.For)
	case doExpire:
		k.expire(e.For)
	case doPause:
		k.pause(e.For)
	case doCut:
		k.cutUntil = max(k.cutUntil, k.w.now+e.For)
		if k.link != nil {
			k.link.cut()
		}
	case doEcho:
		k.do(k.echo)
	case doForge:
		k.do(func() { k.forge(e.N) })
	case doSick:
		k.fallSick(e)
	case doSlow:
		k.slowFor = append(k.slowFor, e)
	case doSlots:
		if k.up {
			k.do(func() { k.resize(int(e.N)) })
		}
	}
}

func (n *node) injectFault(e *Event) {
	switch e.Do {
	case doCrash:
		n.crash(e.N == 1) // with N=1, during a write of the state file
		n.w.after(e.For, n.restart)
	case doLag:
		n.lagUntil = max(n.lagUntil, n.w.now+e.For)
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
	if n.isolated || len(n.w.nodes) == 1 {
		return
	}
	n.isolated = true
	if n.w.leader == n {
		n.w.depose(n)
		n.w.electSoon()
		n.after(n.w.randomDuration(n.rnd, 500*time.Millisecond, 3*time.Second), n.stepDown)
	}
	n.w.after(d, n.connect)
}

// callFarm sends a command from a client until it gets an answer. A second call with the
// same name sends the same command again.
func (w *world) callFarm(name string, command func() record.Command) {
	c := w.calls[name]
	if c == nil {
		c = &clientCall{name: name, make: command}
		w.calls[name] = c
		w.openCalls++
	}
	w.try(c)
}

// retryAfter is the time that a client waits for an answer.
const retryAfter = 700 * time.Millisecond

// try sends a call once, sometimes to a former leader, and schedules the next try.
func (w *world) try(c *clientCall) {
	if c.cmd == nil {
		c.cmd = c.make()
	}
	c.tries++
	n := w.leader
	for _, x := range w.nodes {
		if x.up && x.leading && w.rnd.IntN(3) == 0 {
			n = x
		}
	}
	w.after(retryAfter, func() {
		if !c.answered {
			w.try(c)
		}
	})
	if n == nil || w.messageLost() {
		return
	}
	propose := func() {
		n.propose(c.cmd, func(r record.Result, err error) {
			if err == nil && !w.messageLost() {
				w.after(w.randomDuration(w.rnd, 100*time.Microsecond, 5*time.Millisecond), func() { w.answer(c, r) })
			}
		})
	}
	// The leader first lets those loops store whose rounds the command would cost.
	send := func() { n.afterStores(c.cmd, w.now+storeTimeout, propose) }
	n.after(w.randomDuration(w.rnd, 100*time.Microsecond, 5*time.Millisecond), send)
	if !w.plan.Calm && w.rnd.IntN(10) == 0 { // the message arrives twice
		n.after(w.randomDuration(w.rnd, 100*time.Microsecond, 50*time.Millisecond), send)
	}
}

// messageLost reports whether the next message between a client and a node is lost.
func (w *world) messageLost() bool { return !w.plan.Calm && !w.healthy && w.rnd.IntN(12) == 0 }

func (w *world) answer(c *clientCall, r record.Result) {
	if !c.answered {
		c.answered = true
		w.openCalls--
		w.record("%s: %s", c.name, r.Code)
		if w.operator != nil && r.Code != record.OK {
			w.operator.readRefusal(c.cmd, r.Detail)
		}
	}
	w.checker.checkAnswer(c.cmd, r)
}

// read reads a task linearizably: it asks a leader, which must first apply all entries that
// are committed at that time.
func (w *world) read(id string, tries int) {
	n := w.leader
	if n == nil || !n.leading || n.isolated {
		if tries < 20 {
			w.after(100*time.Millisecond, func() { w.read(id, tries+1) })
		}
		return
	}
	index := uint64(len(w.log))
	final, lives := w.checker.outcome(id) // lives is the number of retries so far
	var look func()
	look = func() {
		if n.applied < index {
			n.after(time.Millisecond, look)
			return
		}
		n.machine.View(func(s *scheduler.State) { w.checker.checkRead(id, s.Task(id), final, lives) })
	}
	look()
}
