package scheduler_test

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	. "farm/scheduler"
	. "farm/scheduler/record"
)

const (
	overtakenBySender faultKind = "the messages of one sender change their order"
	overtakenByClient faultKind = "a task overtakes the messages of a step that has ended"
	lostMessage       faultKind = "a sender's change stays, but its message is gone"
)

// sentMark begins a variable that each sender sets. It shows whether the sender's change stays.
const sentMark = "v/sent"

// mail follows each message from its sending to its success.
type mail struct {
	open  []*message            // in the order of sending
	parts map[string]string     // the step of each part that a client has submitted
	ahead map[string][]*message // the messages that must run before a client's task
}

type message struct {
	id, from, to string
	origin       string // the client's task or the loop's part that has caused it, or empty
	step         string // the plain step whose part has sent it, or empty
	mark         string // see sentMark; empty once somebody has given the message up

	inOrder   bool   // it is live, and nothing of its own lets it leave its place
	ended     int64  // when it has failed or was cancelled, or 0
	stalledIn string // see followLoopFailure: the beginning of the origins in its loop, or empty
	undo      string // the step whose undo has yet to restore the sender, or empty

	mayPass []*message // see behindOtherLoops
}

func newMail() *mail { return &mail{parts: map[string]string{}, ahead: map[string][]*message{}} }

func (m *mail) follow(h *history, e *event) {
	if e.result.Code == OK {
		m.followCommand(h, e)
	}
	for _, x := range e.effects {
		if x.Kind == TaskEnded {
			m.followEnd(h, x.Task)
		}
	}
	m.open = slices.DeleteFunc(m.open, func(k *message) bool { return k.ended != 0 && k.isSettled(h) })
}

func (m *mail) followCommand(h *history, e *event) {
	switch c := e.command.(type) {
	case *Submit:
		m.parts[c.ID], m.ahead[c.ID] = c.Step, m.ofEndedSteps(h, c.Namespace)
		isForPart := func(k *message) bool { return k.to == c.Namespace && m.parts[k.origin] == c.Step }
		if i := slices.IndexFunc(m.open, isForPart); c.Step != "" && i >= 0 { // the part takes the place of that message
			isLater := func(k *message) bool { return slices.Contains(m.open[i:], k) }
			m.ahead[c.ID] = slices.DeleteFunc(m.ahead[c.ID], isLater)
		}
	case *Complete:
		m.followReport(h, c, e.effects)
	case *Cancel:
		m.giveUp(func(k *message) bool { return k.id == c.ID })
	case *RemoveTask:
		m.giveUp(func(k *message) bool { return k.id == c.ID })
	case *PurgeTask:
		m.giveUp(func(k *message) bool { return k.id == c.ID })
	case *RemoveDeployment, *Deploy:
		m.giveUp(func(k *message) bool { return isObject(k.to) })
	case *RemoveJob: // with the subtasks of its inputs
		m.giveUp(func(k *message) bool { return strings.HasPrefix(k.id, c.ID+".") })
	case *ChangeStep:
		m.followStep(h, c)
	}
	for _, x := range e.effects {
		if x.Kind == TaskEnded && x.Task.Kind == Drop {
			m.giveUp(func(k *message) bool { return k.to == x.Task.Namespace })
		}
	}
}

// giveUp allows the farm to drop messages, because a user has asked for that.
func (m *mail) giveUp(selects func(*message) bool) {
	for _, k := range m.open {
		if selects(k) {
			k.mark = ""
		}
	}
}

func (m *mail) followStep(h *history, c *ChangeStep) {
	switch c.Change {
	case SkipMessage:
		m.giveUp(func(k *message) bool { return k.id == c.ID })
	case RemoveStep:
		m.giveUp(func(k *message) bool { return strings.HasPrefix(k.origin, c.ID+"/r") })
	case UndoStep:
		x := h.s.StepInfo(c.ID, nil)
		for _, k := range m.open {
			if k.undo == "" && slices.Contains(x.Group, k.from) {
				k.undo = c.ID
			}
		}
	}
}

func (m *mail) followReport(h *history, c *Complete, effects []Effect) {
	if i := m.find(c.Task); i >= 0 && (c.Status == Blocked || c.Status == Incomplete) {
		m.open[i].inOrder = false
	}
	i := slices.IndexFunc(effects, func(x Effect) bool { return x.Kind == TaskEnded && x.Task.ID == c.Task })
	if i < 0 || effects[i].Task.State != Succeeded || effects[i].Task.Namespace == "" {
		return
	}
	sender := effects[i].Task
	for _, child := range c.Submits {
		if t := h.s.Task(child.ID); isPlainMessage(t, sender) && len(child.Options.After) == 0 {
			m.add(h, t, child, sender, c)
		}
	}
	if c.Removes {
		m.giveUp(func(k *message) bool { return k.to == sender.Namespace })
	}
}

// isPlainMessage reports whether a task, which can be nil, is a new message and no named timer.
func isPlainMessage(t, sender *Task) bool {
	if t == nil || t.Parent != sender.ID || t.Submitted != sender.Finished {
		return false
	}
	timer, _, _ := t.Bindings()
	return t.Namespace != "" && t.Job == "" && timer == ""
}

func (m *mail) add(h *history, t *Task, asked *Submit, sender *Task, report *Complete) {
	if m.find(t.ID) >= 0 { // the report has repeated an ID
		return
	}
	k := &message{id: t.ID, from: sender.Namespace, to: t.Namespace, origin: t.Origin()}
	if StepOf(t) == "" && strings.Contains(k.origin, "/r") { // its sender has outlasted the undo of its loop
		k.origin = ""
	}
	k.inOrder = asked.Delay == 0 && asked.Options.At == 0 && asked.Options.Sharing == nil
	if sender.Parent == "" {
		k.step = m.parts[sender.ID]
	}
	for _, it := range report.Delta.Put {
		if strings.HasPrefix(it.Key, sentMark) {
			k.mark = it.Key
		}
	}
	k.mayPass = m.behindOtherLoops(h, k)
	m.open = append(m.open, k)
}

func (m *mail) find(id string) int {
	return slices.IndexFunc(m.open, func(k *message) bool { return k.id == id })
}

// ofEndedSteps returns the messages to a namespace from the parts of steps that have ended.
func (m *mail) ofEndedSteps(h *history, namespace string) (list []*message) {
	if len(m.unknownOfLoops(h, namespace)) > 0 {
		return nil
	}
	behindLoop := map[string]bool{} // by sender; the manual allows other tasks to pass such messages
	for _, k := range m.open {
		if k.to != namespace {
			continue
		}
		if strings.Contains(k.origin, "/r") && h.s.IsLive(k.id) {
			behindLoop[k.from] = true
		}
		if k.step == "" || !k.inOrder || behindLoop[k.from] {
			continue
		}
		if x := h.s.StepDetails(k.step, nil); x != nil && x.Cells == 0 && len(x.Succeeded) == len(x.Group) {
			list = append(list, k)
		}
	}
	return list
}

// unknownOfLoops returns the live messages of loops to a namespace whose senders are unknown,
// because they have a dependency, or are older than a restore.
func (m *mail) unknownOfLoops(h *history, namespace string) (list []*message) {
	for _, t := range h.live() {
		if t.Namespace == namespace && strings.Contains(t.Origin(), "/r") && m.find(t.ID) < 0 {
			list = append(list, &message{id: t.ID, to: namespace, origin: t.Origin()})
		}
	}
	return list
}

func (m *mail) followEnd(h *history, t *Task) {
	if t.State == Succeeded {
		m.followSuccess(h, t)
	} else if i := m.find(t.ID); i >= 0 {
		m.open[i].inOrder, m.open[i].ended = false, t.Finished
		mayExpire := h.crowded || (t.Options != nil && t.Options.Keep != 0)
		if (t.State == Failed && mayExpire) || isAnsweredByCut(h, t) {
			m.open[i].mark = ""
		}
	}
	delete(m.ahead, t.ID)
	if t.State != Succeeded {
		m.followLoopFailure(t)
	}
}

// isAnsweredByCut reports whether a task is a request that a stopping loop has cancelled, and whose
// reply tells that to the sender. A cut also cancels the requests that are sent while it lasts.
func isAnsweredByCut(h *history, t *Task) bool {
	loop, _, isOfLoop := strings.Cut(t.Origin(), "/r")
	if !isOfLoop || t.State != Cancelled || !t.Binding().Replied {
		return false
	}
	x := h.s.StepInfo(loop, nil)
	return x != nil && x.Stopping
}

// followLoopFailure allows for the documented exception: after a failure, a loop takes its later
// messages out of that namespace queue until the repair, and messages from outside the loop can
// then pass them.
func (m *mail) followLoopFailure(failed *Task) {
	loop, _, isOfLoop := strings.Cut(cmp.Or(failed.Origin(), failed.ID), "/r")
	for _, k := range m.open {
		if isOfLoop && k.to == failed.Namespace && strings.HasPrefix(k.origin, loop+"/r") {
			k.stalledIn = loop + "/r"
		}
	}
}

func (m *mail) followSuccess(h *history, t *Task) {
	for _, k := range m.ahead[t.ID] {
		if k.inOrder {
			h.fail(overtakenByClient, "%s has run in %s before the message %s of step %s", t.ID, k.to, k.id, k.step)
		}
	}
	for _, k := range m.open {
		if t.Kind == Restore && k.from == t.Namespace && bytes.Equal(t.Body, UndoBody(k.undo)) {
			k.undo = ""
		}
	}
	i := m.find(t.ID)
	if i < 0 {
		return
	}
	arrived := m.open[i]
	for _, k := range m.open[:i] {
		if k.from != arrived.from || k.to != arrived.to {
			continue
		}
		if areOfTwoLoops(k, arrived) || slices.Contains(arrived.mayPass, k) {
			continue
		}
		mustLead := k.inOrder && strings.HasPrefix(arrived.origin, k.stalledIn)
		if mustLead && arrived.inOrder {
			h.fail(overtakenBySender, "%s has sent %s and then %s to %s, but the latter has run first", k.from, k.id, t.ID, k.to)
		}
	}
	arrived.inOrder = false
	m.open = slices.Delete(m.open, i, i+1)
}

// behindOtherLoops returns the messages outside all loops that can be waiting behind another loop
// than that of a new message with their sender and receiver. The new message passes them together
// with that loop, and stays ahead even if that loop's message is cancelled afterwards.
func (m *mail) behindOtherLoops(h *history, sent *message) (list []*message) {
	isOfOtherLoop := func(k *message) bool { return areOfTwoLoops(k, sent) }
	isBehind := slices.ContainsFunc(m.unknownOfLoops(h, sent.to), isOfOtherLoop)
	for _, k := range m.open {
		if k.from != sent.from || k.to != sent.to {
			continue
		}
		isBehind = isBehind || isOfOtherLoop(k)
		if isBehind && !strings.Contains(k.origin, "/r") {
			list = append(list, k)
		}
	}
	return list
}

// areOfTwoLoops reports whether two messages belong to different loops, which do not wait for each
// other.
func areOfTwoLoops(a, b *message) bool {
	first, _, isOfLoop := strings.Cut(a.origin, "/r")
	second, _, alsoOfLoop := strings.Cut(b.origin, "/r")
	return isOfLoop && alsoOfLoop && first != second
}

// failsItsLoop reports whether a cancelled message waits for the repair of its loop, as after a
// cut.
func failsItsLoop(h *history, t *Task) bool {
	x := h.s.StepInfo(StepOf(t), nil)
	return x != nil && x.Rounds > 0 && x.Failures > 0
}

// isSettled checks a message that has failed or was cancelled, and reports whether it needs no
// further checks. A failed message is not lost, because the user sees it and can retry it.
func (k *message) isSettled(h *history) bool {
	if k.mark == "" || h.s.Clock > k.ended+day {
		return true
	}
	t := h.s.Task(k.id)
	if k.undo != "" || (t != nil && (t.State != Cancelled || failsItsLoop(h, t))) {
		return false
	}
	if value, _ := h.s.Item(k.from, k.mark); value != nil {
		h.fail(lostMessage, "%s has sent %s to %s, and still has %s", k.from, k.id, k.to, k.mark)
	}
	return true
}
