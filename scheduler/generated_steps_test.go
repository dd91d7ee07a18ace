package scheduler_test

import (
	"fmt"
	"math"
	"slices"
	"strings"

	. "farm/scheduler/record"
)

var stepSubject = subject{
	name: "steps",
	features: []string{"step", "undo a step", "call a sender", "message", "prepared namespaces", "slow client",
		"waiting driver", "small portions", "failure"},
	frequent: []string{"burst of messages", "shared entry"},
	actions: []action{
		{"step", 4, (*history).runStep},
		{"undo a step", 3, func(h *history) bool { return h.undo(oneOf(h, "which", h.lastStep, h.lastStep, h.stepID())) }},
		{"call a sender", 1, func(h *history) bool { return h.request(h.code(h.freshID(), h.namespace())) }},
	},
}

var loopSubject = subject{
	name:     "loops",
	features: []string{"loop", "objects", "message with options", "resumption", "prepared namespaces", "failure", "late workers"},
	frequent: []string{"request", "relative deadline", "resources"},
	actions: []action{
		{"loop", 8, func(h *history) bool { return h.runLoop(h.loopID()) }},
		{"stop a loop", 1, (*history).stopLoop},
		{"remove a loop", 1, func(h *history) bool { return h.request(&ChangeStep{ID: h.loopID(), Change: RemoveStep}) }},
		{"skip a message", 1, (*history).skipMessage},
		{"receive files", 2, (*history).receiveFiles},
		{"free files", 2, (*history).freeFiles},
		{"undo a loop", 2, func(h *history) bool { return h.undo(h.loopID()) }},
	},
}

var (
	plainStepIDs = []string{"s", "s", "u", "v"}
	loopIDs      = []string{"l", "l", "m"}
	borrowedIDs  = []string{"a", "s-0", "j.0", "s", "l"}
)

func (h *history) stepID() string { return h.stepIDFrom(plainStepIDs) }

func (h *history) loopID() string { return h.stepIDFrom(loopIDs) }

func (h *history) stepIDFrom(usual []string) string {
	if h.uses("borrowed ID", 6) {
		return oneOf(h, "step", borrowedIDs...)
	}
	return oneOf(h, "step", usual...)
}

// group returns the namespaces for a new or repeated step.
func (h *history) group(id string) []string {
	if x := h.s.StepInfo(id, nil); x != nil && !h.uses("other group", 4) {
		return x.Group
	}
	all := h.family()
	return oneOf(h, "group", all[:1], all[1:2], all[:2], all[:2], all)
}

// runStep is the client of a plain step.
func (h *history) runStep() bool {
	id := h.stepID()
	old := h.s.StepDetails(id, nil)
	if old != nil && (old.Undone || len(old.Succeeded) == len(old.Group)) && h.roll("anew", 3) > 0 {
		id, old = h.freshID(), nil
	}
	c := &OpenStep{ID: id, Group: h.group(id), Resume: old != nil && h.uses("resumption", 1), Watched: h.roll("watched", 3) > 0}
	if c.Resume && c.Watched {
		c.Task = h.code("", c.Group[0])
		c.Task.Namespace = ""
	}
	if !h.request(c) {
		return false
	}
	h.lastStep = id
	for i, name := range c.Group {
		if i > 0 && h.happens("killed client", 4) {
			return true
		}
		h.using(h.nth(i), func() { h.submitPart(c, name) })
		if i < len(c.Group)-1 && h.happens("slow client", 2) {
			h.using(h.nth(i), func() { h.reportAll() })
		}
	}
	if h.uses("interrupted step", 6) && h.request(&ChangeStep{ID: id, Change: InterruptStep}) {
		h.request(&Cancel{ID: id + "-0"})
		if h.uses("repetition after Ctrl-C", 1) {
			h.reportAll()
			h.request(&OpenStep{ID: id, Group: c.Group})
		}
	}
	if h.uses("sealed step", 3) {
		h.request(&ChangeStep{ID: id, Change: SealStep})
	}
	if h.happens("waiting driver", 2) {
		h.driveOn(id)
	}
	return true
}

func (h *history) submitPart(step *OpenStep, namespace string) {
	x := h.s.StepDetails(step.ID, nil)
	if x == nil {
		return
	}
	position := slices.Index(x.Group, namespace)
	if position < 0 || slices.Contains(x.Succeeded, position) {
		return
	}
	c := h.with(h.code(x.CellIDs[position], namespace), timeOptions, relationOptions)
	c.Step = step.ID
	if h.uses("part that runs once", 3) {
		c.Options.FailAfterLosses = 1
	}
	isMessage := func(id string) bool { return strings.Contains(id, "/") }
	if slices.ContainsFunc(c.Options.After, isMessage) { // farm does not detect that the two can wait for each other
		c.Options.After, c.Options.AfterWhen = nil, 0
	}
	if step.Resume {
		h.request(&RemoveTask{ID: c.ID})
	}
	h.request(c)
}

// driveOn waits for the parts of a step, and submits the next part at once.
func (h *history) driveOn(id string) {
	x := h.s.StepDetails(id, nil)
	if x == nil {
		return
	}
	for _, partID := range x.CellIDs {
		if t := h.s.Task(partID); t != nil && !t.State.Final() && !h.canReport(t) {
			h.reportAll()
		}
		if t := h.s.Task(partID); t != nil && h.canReport(t) {
			h.report(t)
		}
	}
	h.request(h.code(h.freshID(), oneOf(h, "reader", x.Group...)))
}

// runLoop begins, continues or resumes a loop.
func (h *history) runLoop(id string) bool {
	if h.submitBelowLoop(id) {
		return true
	}
	c := &OpenStep{ID: id, Group: h.group(id), Rounds: uint64(1 + h.roll("rounds", 3))}
	for _, name := range c.Group { // the client refuses two loops in one namespace
		if _, loops := h.s.StepsIn(name); slices.ContainsFunc(loops, func(other string) bool { return other != id }) {
			return false
		}
	}
	c.Task = h.code("", c.Group[0])
	c.Task.Namespace = ""
	if h.uses("store now and then", 2) {
		c.StoreEvery = oneOf(h, "interval", second/2000, 60*second, 60*second)
		if h.uses("long interval", 2) {
			c.StoreEvery = 3600 * second
		}
	}
	if h.chooseRounds(c) {
		c.Rounds += uint64(2 + h.roll("further rounds", 8))
	}
	if x := h.s.StepInfo(id, nil); x != nil && x.Rounds > 0 {
		if x.State == Running && !h.uses("repeated loop", 4) {
			return false
		}
		c.Rounds += x.Done
		c.Resume = h.uses("resumption", 1)
		if !c.Resume || h.roll("same code", 3) == 0 {
			c.Task = x.Task
		}
	}
	return h.request(c)
}

// defaultStoreEvery is the feature without which a loop that lacks StoreEvery asks for ordinary
// rounds.
const defaultStoreEvery = "default interval"

// chooseRounds completes the command of a loop, and reports whether that loop can have store
// intervals. Any stated limit of losses prevents them, also the usual one.
func (h *history) chooseRounds(c *OpenStep) (hasStoreIntervals bool) {
	if c.StoreEvery != 0 || h.uses(defaultStoreEvery, 1) {
		return true
	}
	if o := c.Task.Options; o.FailAfterLosses <= 0 {
		o.FailAfterLosses = MaxLosses + 1
	}
	return false
}

// stopLoop stops a loop. If there is none, the user may run the script of emptySamples instead.
func (h *history) stopLoop() bool {
	id := h.loopID()
	if h.s.StepInfo(id, nil) == nil && h.uses("empty the samples", 1) {
		return h.emptySamples()
	}
	return h.request(&ChangeStep{ID: id, Change: StopStep})
}

// skipMessage lets a loop continue without its first failed task.
func (h *history) skipMessage() bool {
	x := h.s.StepDetails(h.loopID(), nil)
	return x != nil && len(x.Failed) > 0 && h.request(&ChangeStep{ID: x.Failed[0].ID, Change: SkipMessage})
}

// receiveFiles is a client that writes the files of a loop, or the first of them.
func (h *history) receiveFiles() bool {
	id := h.loopID()
	j := h.s.LoopHistory(id, nil, LoopHistoryQuery{Files: true})
	if j == nil || len(j.Bundles) == 0 {
		return false
	}
	return h.request(&ReceiveFiles{Loop: id, LoopHistory: j.Space.ID, NextBundle: oneOf(h, "bundles", j.NextBundle, j.Bundles[0].Number+1)})
}

// freeFiles is a leader whose disk is low. No bundle that nobody has received may go.
func (h *history) freeFiles() bool {
	h.nextEntry() // loop histories can expire at its beginning
	if !h.s.CanFreeFiles(h.s.Clock) {
		return false
	}
	before := h.unreceivedBundles()
	isAccepted := h.send("", &FreeFiles{Bytes: oneOf[uint64](h, "bytes", 1, 1<<30)})
	if after := h.unreceivedBundles(); after < before {
		h.fail(lostFiles, "%d of %d bundles are left", after, before)
	}
	return isAccepted
}

const lostFiles faultKind = "files give way that nobody has received"

func (h *history) unreceivedBundles() (count int) {
	for _, id := range h.s.LoopsBySpace(nil, false, math.MaxInt) {
		received := h.s.LoopHistory(id, nil, LoopHistoryQuery{}).Space.Received
		count += len(h.s.LoopHistory(id, nil, LoopHistoryQuery{Files: true, FromBundle: received}).Bundles)
	}
	return count
}

// undo takes a step back, and restores its namespaces.
func (h *history) undo(id string) bool {
	for tries := 1; !h.request(&ChangeStep{ID: id, Change: UndoStep}); tries++ {
		if tries > h.roll("patience", 4) || !h.reportAll() { // no task of the step may run
			return false
		}
	}
	x := h.s.StepDetails(id, nil)
	if x == nil {
		return true
	}
	for i, position := range x.Changed {
		if i == h.roll("last command", 2) && h.happens("killed client", 4) {
			break
		}
		h.request(&Submit{ID: fmt.Sprint(h.freshID(), "-", i), Namespace: x.Group[position], Kind: Restore, Body: UndoBody(id)})
	}
	return true
}
