package attempts

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// This file creates and finishes the calls of the fast path. A member is a namespace that takes
// part in a loop. In the first superstep of a round, its call runs the part: the loop's own cell or
// method. In later supersteps, its calls deliver the direct messages in its inbox, which other
// members or the member itself have sent. Protobuf names say "sprint" for a run of the fast path.

// maxMethodInError is the greatest length of a method's name in an error, in characters.
const maxMethodInError = 200

// templates has the assignment and the work for the two kinds of calls of a member: its part, and a
// direct message. A member has only one call at a time, so all its calls reuse these structs.
type templates struct {
	partAssign, messageAssign *api.Assign
	partWork, messageWork     *api.Work

	// These strings are the pieces of the calls' IDs. In run 2c, the member at position 3 has the
	// part "loop/r7-3-2c" in round 7, and its first direct message is "loop/m2c-3-1". No other task
	// has these IDs, so the IDs of their subtasks are free too.
	loopPrefix                string // with the slash
	partSuffix, messagePrefix string
	deliveredMessages         uint64             // direct messages that earlier calls of this run have delivered
	furtherTask               func(i int) string // for Attempt.FurtherTask
}

// templatesOf makes the templates from the task that has opened a run. It changes and keeps that
// task's assignment and work.
func templatesOf(assign *api.Assign, work *api.Work) templates {
	step := assign.Step
	// These fields describe only the opening task, not the calls.
	assign.Work, assign.Load = nil, nil
	assign.Order = 0
	assign.HasCheckpoint = false
	assign.OtherCode = ""
	// Keep Step out of the clone, because a copy of the group for each member would take quadratic
	// time.
	assign.Step = nil
	message := proto.CloneOf(assign)
	assign.Step, message.Step = step, step
	message.After, message.Left = nil, 0 // a message has no dependencies and no deadline
	if message.Attached != nil {
		message.Attached.Input = nil
	}
	loop, _, _ := strings.Cut(assign.Task, "/")
	runID, position := strconv.FormatUint(step.OpensSprint, 36), strconv.Itoa(int(step.Position))
	tmpl := templates{partAssign: assign, messageAssign: message, partWork: work, loopPrefix: loop + "/"}
	tmpl.partSuffix = "-" + position + "-" + runID
	tmpl.messagePrefix = tmpl.loopPrefix + "m" + runID + "-" + position + "-"
	tmpl.messageWork = &api.Work{IsMessage: true, Args: work.Args, FileAttributes: work.FileAttributes, DefaultEngine: work.DefaultEngine,
		KeepFiles: work.KeepFiles, KeepFailedFiles: work.KeepFailedFiles, Leftovers: work.Leftovers}
	step.OpensSprint = noRun // the calls do not open a run
	return tmpl
}

func (t *templates) partID(round uint64) string {
	var digits [20]byte
	return t.loopPrefix + "r" + string(strconv.AppendUint(digits[:0], round, 10)) + t.partSuffix
}

// directMessageID returns the ID of a message that the present call delivers. The first message of
// the call has the index 0.
func (t *templates) directMessageID(index int) string {
	var digits [20]byte
	return t.messagePrefix + string(strconv.AppendUint(digits[:0], t.deliveredMessages+uint64(index)+1, 36))
}

// queueCall creates the next call of a member, for its part or for its next direct messages, and
// lets the call wait for a slot.
func (t *Tracker) queueCall(m *member) {
	at, ns := m.fastPath.place, m.ns
	a := &Attempt{Namespace: ns, OnFastPath: true, Arrived: t.now, queuedAt: t.now, sequence: t.nextSequence(), inStep: true, loopHasIntervals: true}
	// As for the tasks of the loop, FallsBack decides whether the working copy survives a removal
	// of its namespace.
	a.survivesRemoval = m.partAssign.Step.FallsBack
	a.Number = 1 // a call is always a first attempt
	a.storeInterval, a.earlierTasks = ns.workingCopy.storeInterval, ns.workingCopy.tasks
	if isPart := at.Superstep == 0; isPart {
		a.Task, a.Assign, a.Work = m.partID(at.Round), m.partAssign, m.partWork
		m.partAssign.Step.Round = at.Round
	} else {
		if m.furtherTask == nil { // all calls of the member share one closure
			m.furtherTask = func(i int) string { return m.directMessageID(i + 1) }
		}
		message := &m.inbox[m.inboxDone]
		a.Task, a.Assign, a.Work = m.directMessageID(0), m.messageAssign, m.messageWork
		a.Work.Call, a.Work.Inputs, a.Work.Encoded = message.Call, message.Inputs, message.Encoded
		a.Further, a.FurtherTask = m.inbox[m.inboxDone+1:], m.furtherTask
	}
	a.Assign.Task = a.Task
	m.call = a
	t.fastPaths.calls++
	ns.insert(a)
	t.enqueue(ns)
}

// detachCall separates a member from its call. Removing the call afterwards does not lose the
// member's working copy, as it otherwise would in removeCall.
func (f *fastPaths) detachCall(m *member) {
	m.call = nil
	f.calls--
}

// IsDirectMessage reports whether the attempt delivers direct messages of a fast-path run.
func (a *Attempt) IsDirectMessage() bool { return a.FurtherTask != nil }

// memberOfCall returns the member whose present call is the given attempt, or nil.
func memberOfCall(a *Attempt) *member {
	if !a.OnFastPath {
		return nil
	}
	if m := a.Namespace.fastPathMember; m != nil && m.call == a {
		return m
	}
	return nil
}

// removeCall handles the removal of an attempt. If the attempt is an unfinished call, its member
// loses the working copy.
func (t *Tracker) removeCall(a *Attempt) {
	if m := memberOfCall(a); m != nil {
		t.fastPaths.detachCall(m)
		t.loseMember(m, "the worker has given up a call of the sprint")
	}
}

// all yields the calls of all fast-path runs.
func (f *fastPaths) all() iter.Seq[*Attempt] {
	return func(yield func(*Attempt) bool) {
		for _, run := range f.byNumber {
			for _, m := range run.members {
				if m.call != nil && !yield(m.call) {
					return
				}
			}
		}
	}
}

// finishCall is Finish for a running call. The working copy has its changes.
func (t *Tracker) finishCall(a *Attempt, r Report) {
	ns := a.Namespace
	m := ns.fastPathMember
	run := m.fastPath
	t.fastPaths.detachCall(m)
	a.State = Removed
	ns.running = nil
	t.updateMemory(ns)
	if r.Files == nil && r.Release != nil { // the next calls may wait for this memory
		r.Release()
		r.Release = nil
	}
	// A call that sends more messages than a superstep permits becomes a failure.
	if r.Ending == api.Ending_SUCCESS && len(r.Submits) > 0 {
		run.refuseFlood(&r)
	}
	m.recordCall(a, r)
	if m.inboxDone < len(m.inbox) && !m.failed {
		t.queueCall(m)
		t.stopCallIfCancelled(m)
		return
	}

	// The member has made its last call of this superstep.
	m.inbox, m.inboxDone = emptied(m.inbox), 0
	m.messageWork.Inputs, m.messageWork.Encoded = nil, nil
	run.busyMembers--
	t.answerIfDone(run)
	// The task that reports the run has been cancelled while it waited for the calls. It runs no
	// code, so it goes to the front of the queue instead of back to the leader.
	if m.isCancelled() {
		t.Requeue(m.reporter)
	}
	t.enqueue(ns)
}

// recordCall adds the result of a call to what its member has done.
func (m *member) recordCall(a *Attempt, r Report) {
	run := m.fastPath
	isPart := run.place.Superstep == 0
	m.usage.Cpu += r.Usage.GetCpu()
	m.usage.PeakMemory = max(m.usage.PeakMemory, r.Usage.GetPeakMemory())
	// Of the values, the loop history gets only the value of the part at position 0.
	m.callOutputs.add(r.Outcome, isPart && m.position == 0 && r.Ending == api.Ending_SUCCESS)
	if !isPart {
		delivered := 1 + a.FurtherBegun // a.Work, and the messages that the executor has added
		m.inboxDone += delivered
		m.deliveredMessages += uint64(delivered)
	}
	if a.spoilsWorkingCopy(&r) { // finishInWorkingCopy has given up the working copy
		if !isPart {
			m.nameDirectMessage(r.Complete, &m.inbox[m.inboxDone-1])
		}
		m.report.release()
		m.report, m.failed = r, true
		run.exitWith(superstep.Failure)
		return
	}
	m.voted = m.voted || r.VotesToStop
	m.collectSubtasks(r.Submits)
	// Only the scheduler can apply these effects, so the run must end. A misfit is a sent message
	// that does not fit its receiver.
	if r.Removes || r.Access != nil || len(r.Timers)+len(r.Replies)+len(r.Misfits) > 0 {
		run.exitWith(superstep.OtherSubtask)
	}
	if !isPart {
		m.handleRemoval(r.Complete)
		m.report.addEffects(r.Complete)
		m.keepFiles(&r)
		r.release()
		return
	}
	// The report of the part is the base of the member's report. Its subtasks are in m.sent now.
	r.Submits = nil
	m.report = r
	if r.Files != nil || r.Complete.Files != nil { // files end the run after this round
		run.exitWith(superstep.AfterRound)
	}
}

// handleRemoval handles a successful direct message that removes its namespace, or that runs after
// such a removal. A removal cancels the messages that the namespace has sent to itself, so these
// leave the inbox. The report of a run cannot show which of such messages were sent after the
// removal. If there are any, it is marked Undraftable, which means that the loop cannot run in
// store intervals.
func (m *member) handleRemoval(c *api.Complete) {
	isToSelf := func(subtask *api.Submit) bool { return subtask.Namespace == m.ns.Name }
	switch {
	case c.Removes:
		m.report.Removes, m.report.Undraftable = true, false
		rest := slices.DeleteFunc(m.inbox[m.inboxDone:], func(message superstep.DirectMessage) bool { return message.From == m.position })
		m.inbox = m.inbox[:m.inboxDone+len(rest)]
	case m.report.Removes && slices.ContainsFunc(c.Submits, isToSelf):
		m.report.Undraftable = true
	}
}

// addEffects adds the effects of a direct message other than its subtasks. The worker only passes
// them on, and the scheduler checks and applies them.
func (r *Report) addEffects(c *api.Complete) {
	if c.Access != nil {
		r.Access = c.Access
	}
	r.Timers = append(r.Timers, c.Timers...)
	r.Replies = append(r.Replies, c.Replies...)
	r.Misfits = append(r.Misfits, c.Misfits...)
}

// nameDirectMessage adds the method and the sender of a failed message to the error of its call.
// The user sees that error as the error of a part, and could otherwise not tell its source.
func (m *member) nameDirectMessage(c *api.Complete, message *superstep.DirectMessage) {
	e := c.Outcome.GetError()
	if e == nil {
		return
	}
	name := fmt.Sprintf("message %.*s from %s: ", maxMethodInError, strings.ToValidUTF8(message.Call, "?"), m.partAssign.Step.Group[message.From])
	e.Message = name + e.Message
	if text, hasKind := strings.CutPrefix(c.Cause, e.Kind+": "); hasKind {
		c.Cause = e.Kind + ": " + name + text
	}
	if len(e.Raw) > 0 {
		e.Raw = append([]byte(name), e.Raw...)
	}
}
