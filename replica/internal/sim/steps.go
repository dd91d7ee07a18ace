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
// the interval loop.

// Verbs of events in plans with steps.
const (
	doStep   = "step"   // open step ID with N rounds, in one namespace for each letter of NS; Op can be opResume, and Who byOwner
	doPart   = "part"   // submit the part of plain step ID for position N
	doChange = "change" // apply Op to step ID
	doMeddle = "meddle" // apply opCancel, opRetry or opRemove to task N of those in step ID that suit it
)

// Operations on steps, besides opResume and opRemove.
const (
	opSeal = "seal"
	opStop = "stop"
	opCut  = "cut"
	opUndo = "undo"
)

var stepChanges = map[string]record.StepChange{
	opSeal: record.SealStep, opStop: record.StopStep, opCut: record.CutRound,
	opUndo: record.UndoStep, opRemove: record.RemoveStep,
}

// drawSteps is like Draw for a farm that runs steps and loops.
func drawSteps(seed uint64) *Plan {
	d := &planner{rnd: rand.New(rand.NewPCG(seed, 99)), plan: &Plan{Seed: seed, steps: true}}
	d.plan.Nodes = oneOf(d, 1, 3, 3)
	for range 1 + d.below(3) {
		d.plan.Slots = append(d.plan.Slots, 1+d.below(3))
	}
	d.plan.Task = oneOf(d, time.Millisecond, 20*time.Millisecond, 100*time.Millisecond)
	d.addRaise()
	for _, name := range letters("abcdefg") {
		d.add(Event{Do: doSubmit, ID: "set-" + name, NS: name, Op: opPatch, Arg: "start"})
	}
	d.addPlainSteps()
	for _, id := range []string{"heat", "heat-1"}[:1+d.below(2)] {
		d.addLoop(id)
	}
	for i := range d.below(4) {
		op := oneOf(d, opAppend, opSlow, opLook, opPatch, opDrop)
		d.add(Event{At: d.at(), Do: doSubmit, ID: fmt.Sprint("other", i), NS: oneOf(d, "a", "e"), Op: op, Arg: "p"})
	}
	for range d.below(12) {
		d.addFault(oneOf(d, slices.Concat(faults, []string{doCrash, doFlush, doSnapshot})...))
	}
	for range d.below(2) * 5 {
		d.add(Event{At: d.at(), Do: doOperate, Op: opAdvice})
	}
	d.addMemory()
	d.addLoopInFullFarm()
	if seed%2 == 0 {
		d.plan.unflagged, d.plan.effects = d.below(2) == 0, d.below(2) == 0
		d.addIntervalLoop()
		d.addCrashesAroundEffects()
		d.preventFastPaths()
		d.addPlannedEnds()
	}
	if seed%4 == 2 { // keep only planned ends, which must cost no store interval
		d.plan.Events = slices.DeleteFunc(d.plan.Events, isUnplanned)
	}
	slices.SortStableFunc(d.plan.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return d.plan
}

// addPlainSteps adds steps whose IDs extend one another, and undoes the last ones.
func (d *planner) addPlainSteps() {
	ids := []string{"s", "s-1", "s-1-0", "s-2"}
	d.rnd.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	at := settling
	for _, id := range ids {
		at += d.at() / 6
		open := Event{At: at, Do: doStep, ID: id, NS: oneOf(d, "b", "ab", "abc", "dcba")}
		for range 1 + d.below(2) {
			d.addPlainClient(open)
			open.At += d.at() / 4
			open.Op = oneOf(d, "", opResume)
		}
		for range d.below(4) {
			d.add(Event{At: at + d.at()/8, Do: doMeddle, ID: id, Op: oneOf(d, opCancel, opRetry), N: int64(d.below(100))})
		}
	}
	for _, id := range slices.Backward(ids[d.below(len(ids)):]) {
		at += d.at() / 5
		d.add(Event{At: at, Do: doChange, ID: oneOf(d, id, id, id, ids[1]), Op: opUndo})
	}
}

// addPlainClient adds a client that submits its parts slowly, and sometimes gives up.
func (d *planner) addPlainClient(open Event) {
	d.add(open)
	at := open.At
	for position := range len(open.NS) - d.below(5)/4 { // one client in five omits the last part
		at += 20*time.Millisecond + d.at()/50
		d.add(Event{At: at, Do: doPart, ID: open.ID, N: int64(position)})
	}
	if d.below(2) == 0 {
		d.add(Event{At: at + settling, Do: doChange, ID: open.ID, Op: opSeal})
	}
}

// addLoop adds a loop, and a user who interrupts, repairs and extends it.
func (d *planner) addLoop(id string) {
	open := Event{At: d.at() / 3, Do: doStep, ID: id, NS: oneOf(d, "e", "ef", "gfe", "efgh", "ade"), N: int64(2 + d.below(6))}
	for range 1 + d.below(6) {
		d.add(open)
		for range d.below(4) {
			e := Event{At: open.At + d.at()/oneOf[time.Duration](d, 6, 30, 200), ID: id, N: int64(d.below(100))}
			e.Do, e.Op = doMeddle, oneOf(d, opCancel, opCancel, opRetry, opRetry, opRemove)
			if d.below(3) == 0 {
				e.Do, e.Op = doChange, oneOf(d, opStop, opStop, opCut, opUndo, opRemove)
			}
			d.add(e)
		}
		open.At += d.at() / 5
		open.Op = oneOf(d, "", opResume)
		open.N += int64(d.below(2))
	}
}

// addLoopInFullFarm adds a loop with which no user meddles. It runs while the limit of the memory
// shrinks, often far below the usage.
func (d *planner) addLoopInFullFarm() {
	i := slices.IndexFunc(d.plan.Events, func(e Event) bool { return e.Do == doShrink })
	if i < 0 {
		return
	}
	shrink := &d.plan.Events[i]
	shrink.N = oneOf(d, shrink.N, 400) // the usage in percent of the new limit
	d.add(Event{At: shrink.At - settling - tickTime, Do: doStep, ID: "full", NS: "ijk", N: 5})
}

// injectForSteps is inject for the verbs of this file.
func (w *world) injectForSteps(e *Event) {
	x := w.checker.steps[e.ID]
	switch {
	case e.Do == doStep && e.Who == byOwner:
		w.send(record.WithToken(ownerID(), w.openCommand(e.ID, letters(e.NS), int(e.N), false)))
	case e.Do == doStep:
		w.send(w.openCommand(e.ID, letters(e.NS), int(e.N), e.Op == opResume))
	case e.Do == doChange:
		w.send(&record.ChangeStep{ID: e.ID, Change: stepChanges[e.Op]})
	case x == nil: // the step has not been opened
	case e.Do == doMeddle:
		w.meddle(x, e)
	case x.loop == nil && uint64(e.N) < uint64(len(x.group)): // doPart
		part := partCommand(x.id)
		part.ID = w.checker.state.StepDetails(x.id, nil).CellIDs[e.N]
		part.Namespace, part.Step = x.group[e.N], x.id
		w.send(part)
	}
}

// send sends a command as a new call.
func (w *world) send(c record.Command) {
	w.sent++
	w.callFarm(fmt.Sprint("request ", w.sent), func() record.Command { return c })
}

func partCommand(step string) *record.Submit {
	return &record.Submit{Kind: record.Run, Body: codeOf(step).body(), Retries: 1}
}

func (w *world) openCommand(id string, group []string, rounds int, resume bool) *record.OpenStep {
	c := &record.OpenStep{ID: id, Group: group, Rounds: uint64(rounds), Resume: resume}
	c.Watched = rounds == 0 && len(group)%2 == 1
	if rounds > 0 || resume {
		c.Task = partCommand(id)
	}
	// A stated limit of losses keeps a loop from using store intervals. This value equals the
	// default.
	if id != intervalLoopID && rounds > 0 {
		c.Task.Options = &record.TaskOptions{FailAfterLosses: record.MaxLosses + 1}
	}
	if id == intervalLoopID && rounds > 0 {
		c.Task.Body, c.StoreEvery = mustMarshal(&api.Work{Source: string(work{op: opTurn}.body())}), int64(w.plan.storeEvery())
		if w.plan.effects {
			part := methodPart()
			c.Task.Body, c.Task.Options = part.Body, part.Options
		}
	}
	return c
}

// meddle cancels an unfinished task of a step, or retries or removes a failed one.
func (w *world) meddle(x *expectedStep, e *Event) {
	list := x.failures()
	if e.Op == opCancel {
		list = slices.DeleteFunc(x.unfinished(), func(k *expectedTask) bool { return k.work.op == opEffect })
	}
	if len(list) == 0 {
		return
	}
	switch id := list[uint64(e.N)%uint64(len(list))].id; {
	case e.Op == opCancel:
		w.send(&record.Cancel{ID: id})
	case e.Op == opRetry:
		w.send(&record.Retry{ID: id, Request: fmt.Sprint(e.At)})
	case x.loop != nil:
		w.send(&record.RemoveTask{ID: id})
	}
}

// repeatLoop sends the command of a loop again.
func (w *world) repeatLoop(x *expectedStep, resume bool) {
	w.send(w.openCommand(x.id, x.group, x.loop.rounds, resume))
}

// completeSteps is the part of cleanUp for steps. It seals the steps that lack parts, and continues
// failed and stopped loops. A loop that has only lacked memory must go on by itself.
func (c *checker) completeSteps() {
	for _, x := range c.allSteps {
		switch {
		case x.isGivenUp(): // undone or removed
		case x.loop == nil:
			lacksPart := slices.Contains(x.parts, nil) || x.resumed // a resumption expects the failed parts again
			if len(x.unfinished()) > 0 && lacksPart {
				c.w.send(&record.ChangeStep{ID: x.id, Change: record.SealStep})
			}
		case c.w.plan.undisturbed && c.state.StepInfo(x.id, nil).State == record.Running:
			// The loop must first fail, for checkFailedLoop.
		case len(x.failures()) > 0, x.hasStoreIntervals() && c.hasLostOwner():
			c.w.repeatLoop(x, true)
		case x.loop.stopped && !x.loop.isComplete():
			c.w.repeatLoop(x, false)
		}
	}
}

// hasLostOwner reports whether the interval loop has failed because its token was removed.
func (c *checker) hasLostOwner() bool {
	x := c.state.StepInfo(intervalLoopID, nil)
	return x.State == record.Failed && strings.Contains(x.Refusal, ownerID())
}

// ---- the operator ----

func (o *operator) resumeLoop(a advice) { o.w.repeatLoop(o.steps[a.subject], true) }

func (o *operator) stopLoop(a advice) {
	o.send(&record.ChangeStep{ID: a.argumentOf("farm task cancel"), Change: record.StopStep})
}

func (o *operator) removeLoop(a advice) {
	o.send(&record.ChangeStep{ID: a.argumentOf("farm task remove"), Change: record.RemoveStep})
}

// cancelInStep cancels the unfinished tasks of a step that cannot be undone yet.
func (o *operator) cancelInStep(a advice) {
	for _, k := range o.steps[a.subject].unfinished() {
		o.cancel(advice{task: k.id})
	}
}

// wait follows the advice to wait for the work of others.
func (*operator) wait(advice) {}
