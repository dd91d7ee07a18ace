package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/scheduler/record"
)

// This file has the plans with steps and loops, and their clients. Users open, stop, resume, undo
// and remove them at random times, and meddle with their single tasks. Every second plan also has
// the interval loop, which stores its variables only now and then (see intervals.go).

// Verbs of events in plans with steps.
const (
	doStep   = "step"   // open step ID with N rounds, in one namespace for each letter of NS; Op can be opResume, and Who byOwner
	doPart   = "part"   // submit the part of plain step ID for position N
	doChange = "change" // apply Op to step ID
	doMeddle = "meddle" // apply opCancel, opRetry or opRemove to task N of those in step ID that suit it
)

// Operations on steps, besides opResume and opRemove.
const (
	opSeal = "seal" // no further parts of a plain step will come
	opStop = "stop"
	opCut  = "cut" // record.CutRound, which stops a loop like opStop
	opUndo = "undo"
)

var stepChanges = map[string]record.StepChange{
	opSeal: record.SealStep, opStop: record.StopStep, opCut: record.CutRound,
	opUndo: record.UndoStep, opRemove: record.RemoveStep,
}

// drawSteps is like Draw for a farm that runs steps and loops.
func drawSteps(seed uint64) *Plan {
	p := &planner{rnd: rand.New(rand.NewPCG(seed, 99)), plan: &Plan{Seed: seed, steps: true}}
	p.plan.Nodes = oneOf(p, 1, 3, 3)
	for range 1 + p.intN(3) {
		p.plan.Slots = append(p.plan.Slots, 1+p.intN(3))
	}
	p.plan.Task = oneOf(p, time.Millisecond, 20*time.Millisecond, 100*time.Millisecond)
	p.addRaise()
	for _, name := range letters("abcdefg") {
		p.add(Event{Do: doSubmit, ID: "set-" + name, NS: name, Op: opPatch, Arg: "start"})
	}
	p.addPlainSteps()
	for _, id := range []string{"heat", "heat-1"}[:1+p.intN(2)] {
		p.addLoop(id)
	}
	for i := range p.intN(4) {
		op := oneOf(p, opAppend, opSlow, opReadOnly, opPatch, opDrop)
		p.add(Event{At: p.randomTime(), Do: doSubmit, ID: fmt.Sprint("other", i), NS: oneOf(p, "a", "e"), Op: op, Arg: "p"})
	}
	for range p.intN(12) {
		p.addFault(oneOf(p, slices.Concat(faultVerbs, []string{doCrash, doFlush, doSnapshot})...))
	}
	for range p.intN(2) * 5 { // in every second plan, an operator reads the status five times
		p.add(Event{At: p.randomTime(), Do: doOperate, Op: opAdvice})
	}
	p.addMemory()
	p.addLoopInFullFarm()
	if seed%2 == 0 {
		p.plan.defaultStoreEvery = p.intN(2) == 0
		p.plan.effects = p.intN(2) == 0
		p.plan.lacksReceipts = p.plan.lacksReceipts && !p.plan.effects // no farm without receipts had such loops
		p.addIntervalLoop()
		p.addCrashesAroundEffects()
		p.preventFastPaths()
		p.addPlannedEnds()
	}
	if seed%4 == 2 { // keep only planned ends, which must cost no store interval
		p.plan.Events = slices.DeleteFunc(p.plan.Events, isUnplanned)
	}
	slices.SortStableFunc(p.plan.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p.plan
}

// addPlainSteps adds steps whose IDs extend one another, and undoes the last ones.
func (p *planner) addPlainSteps() {
	ids := []string{"s", "s-1", "s-1-0", "s-2"}
	p.rnd.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	at := settleTime
	for _, id := range ids {
		at += p.randomTime() / 6
		open := Event{At: at, Do: doStep, ID: id, NS: oneOf(p, "b", "ab", "abc", "dcba")}
		for range 1 + p.intN(2) {
			p.addPlainClient(open)
			open.At += p.randomTime() / 4
			open.Op = oneOf(p, "", opResume)
		}
		for range p.intN(4) {
			p.add(Event{At: at + p.randomTime()/8, Do: doMeddle, ID: id, Op: oneOf(p, opCancel, opRetry), N: int64(p.intN(100))})
		}
	}
	for _, id := range slices.Backward(ids[p.intN(len(ids)):]) {
		at += p.randomTime() / 5
		p.add(Event{At: at, Do: doChange, ID: oneOf(p, id, id, id, ids[1]), Op: opUndo})
	}
}

// addPlainClient adds a client that submits its parts slowly, and sometimes gives up.
func (p *planner) addPlainClient(open Event) {
	p.add(open)
	at := open.At
	for position := range len(open.NS) - p.intN(5)/4 { // one client in five omits the last part
		at += 20*time.Millisecond + p.randomTime()/50
		p.add(Event{At: at, Do: doPart, ID: open.ID, N: int64(position)})
	}
	if p.intN(2) == 0 {
		p.add(Event{At: at + settleTime, Do: doChange, ID: open.ID, Op: opSeal})
	}
}

// addLoop adds a loop, and a user who interrupts, repairs and extends it.
func (p *planner) addLoop(id string) {
	open := Event{At: p.randomTime() / 3, Do: doStep, ID: id, NS: oneOf(p, "e", "ef", "gfe", "efgh", "ade"), N: int64(2 + p.intN(6))}
	for range 1 + p.intN(6) {
		p.add(open)
		for range p.intN(4) {
			e := Event{At: open.At + p.randomTime()/oneOf[time.Duration](p, 6, 30, 200), ID: id, N: int64(p.intN(100))}
			e.Do, e.Op = doMeddle, oneOf(p, opCancel, opCancel, opRetry, opRetry, opRemove)
			if p.intN(3) == 0 {
				e.Do, e.Op = doChange, oneOf(p, opStop, opStop, opCut, opUndo, opRemove)
			}
			p.add(e)
		}
		open.At += p.randomTime() / 5
		open.Op = oneOf(p, "", opResume)
		open.N += int64(p.intN(2))
	}
}

// addLoopInFullFarm adds a loop with which no user meddles. It runs while the limit of the memory
// shrinks, often far below the usage.
func (p *planner) addLoopInFullFarm() {
	i := slices.IndexFunc(p.plan.Events, func(e Event) bool { return e.Do == doShrink })
	if i < 0 {
		return
	}
	shrink := &p.plan.Events[i]
	shrink.N = oneOf(p, shrink.N, 400) // the usage in percent of the new limit
	p.add(Event{At: shrink.At - settleTime - tickTime, Do: doStep, ID: "full", NS: "ijk", N: 5})
}

// injectForSteps is inject for the verbs of this file.
func (w *world) injectForSteps(e *Event) {
	step := w.checker.steps[e.ID]
	switch {
	case e.Do == doStep && e.Who == byOwner:
		const resume = false
		w.send(record.WithToken(ownerID(), w.openCommand(e.ID, letters(e.NS), int(e.N), resume)))
	case e.Do == doStep:
		w.send(w.openCommand(e.ID, letters(e.NS), int(e.N), e.Op == opResume))
	case e.Do == doChange:
		w.send(&record.ChangeStep{ID: e.ID, Change: stepChanges[e.Op]})
	case step == nil: // the other verbs need a step that has been opened
		return
	case e.Do == doMeddle:
		w.meddle(step, e)
	case step.loop == nil && uint64(e.N) < uint64(len(step.group)): // doPart
		part := partCommand(step.id)
		part.ID = w.checker.state.StepDetails(step.id, nil).CellIDs[e.N]
		part.Namespace, part.Step = step.group[e.N], step.id
		w.send(part)
	}
}

// partCommand returns the task that a step runs in each member.
func partCommand(step string) *record.Submit {
	return &record.Submit{Kind: record.Run, Body: codeOf(step).body(), Retries: 1}
}

// openCommand returns the command that opens a loop, or a plain step if rounds is 0.
func (w *world) openCommand(id string, group []string, rounds int, resume bool) *record.OpenStep {
	c := &record.OpenStep{ID: id, Group: group, Rounds: uint64(rounds), Resume: resume}
	c.Watched = rounds == 0 && len(group)%2 == 1 // an arbitrary half of the plain steps
	if rounds > 0 || resume {
		c.Task = partCommand(id)
	}
	// A stated limit of losses keeps a loop from using store intervals. This value equals the
	// default.
	if id != intervalLoopID && rounds > 0 {
		c.Task.Options = &record.TaskOptions{FailAfterLosses: record.MaxLosses + 1}
	}
	if id == intervalLoopID && rounds > 0 {
		c.Task.Body = mustMarshal(&api.Work{Source: string(work{op: opTurn}.body())})
		c.StoreEvery = int64(w.plan.storeEvery())
		if w.plan.effects {
			part := methodPart()
			c.Task.Body, c.Task.Options = part.Body, part.Options
		}
	}
	return c
}

// meddle cancels an unfinished task of a step, or retries a failed one. It removes a failed task
// only from a loop.
func (w *world) meddle(step *expectedStep, e *Event) {
	list := step.failures()
	if e.Op == opCancel { // it spares the tasks of effects, because checkEffects expects them to run
		list = slices.DeleteFunc(step.unfinished(), func(task *expectedTask) bool { return task.work.op == opEffect })
	}
	if len(list) == 0 {
		return
	}
	switch id := list[uint64(e.N)%uint64(len(list))].id; {
	case e.Op == opCancel:
		w.send(&record.Cancel{ID: id})
	case e.Op == opRetry:
		w.send(&record.Retry{ID: id, Request: fmt.Sprint(e.At)})
	case step.loop != nil:
		w.send(&record.RemoveTask{ID: id})
	}
}

// repeatLoop sends the command of a loop again. With resume, its failed tasks run again.
func (w *world) repeatLoop(step *expectedStep, resume bool) {
	w.send(w.openCommand(step.id, step.group, step.loop.rounds, resume))
}

// completeSteps is the part of cleanUp for steps. It seals the steps that lack parts, and continues
// failed and stopped loops. A loop that has only lacked memory must go on by itself.
func (c *checker) completeSteps() {
	for _, step := range c.allSteps {
		if step.isGivenUp() {
			continue
		}
		const withResume = true
		switch {
		case step.loop == nil:
			lacksPart := slices.Contains(step.parts, nil) || step.resumed // a resumption expects the failed parts again
			if len(step.unfinished()) > 0 && lacksPart {
				c.world.send(&record.ChangeStep{ID: step.id, Change: record.SealStep})
			}
		case c.world.plan.undisturbed && c.state.StepInfo(step.id, nil).State == record.Running:
			continue // the loop must first fail, for checkFailedLoop
		case len(step.failures()) > 0, step.hasStoreIntervals() && c.hasLostOwner():
			c.world.repeatLoop(step, withResume)
		case step.loop.stopped && !step.loop.isComplete():
			c.world.repeatLoop(step, c.hasLostReceipt(step)) // only a resumption accepts that loss
		}
	}
}

// hasLostOwner reports whether the interval loop has failed because its token was removed.
func (c *checker) hasLostOwner() bool {
	x := c.state.StepInfo(intervalLoopID, nil)
	return x.State == record.Failed && strings.Contains(x.Refusal, ownerID())
}

// ---- the operator ----

func (o *operator) resumeLoop(a advice) {
	const resume = true
	o.world.repeatLoop(o.steps[a.subject], resume)
}

func (o *operator) stopLoop(a advice) {
	o.send(&record.ChangeStep{ID: a.argumentOf("farm task cancel"), Change: record.StopStep})
}

func (o *operator) removeLoop(a advice) {
	o.send(&record.ChangeStep{ID: a.argumentOf("farm task remove"), Change: record.RemoveStep})
}

// cancelInStep cancels the unfinished tasks of a step that cannot be undone yet.
func (o *operator) cancelInStep(a advice) {
	for _, task := range o.steps[a.subject].unfinished() {
		o.cancel(advice{task: task.id})
	}
}

// forgoUndo keeps the changes of a step that farm can never undo. No task waits for that undo.
func (*operator) forgoUndo(advice) {}

// wait follows the advice to wait for the work of others.
func (*operator) wait(advice) {}
