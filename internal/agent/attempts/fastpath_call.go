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

// maxNamedMethod is the greatest length of a method's name in an error, in characters.
const maxNamedMethod = 200

// templates has the assignment and the work for the two kinds of calls of a member: its part, and a
// direct message. A member has only one call at a time, so all its calls reuse these structs.
type templates struct {
	part, message         *api.Assign
	partWork, messageWork *api.Work

	// These strings are the pieces of the calls' IDs. In run 2c, the member at position 3 has the
	// part "loop/r7-3-2c" in round 7, and its first direct message is "loop/m2c-3-1". No other task
	// has these IDs, so the IDs of their subtasks are free too.
	loop                            string // with the slash
	afterRound, beforeDirectMessage string
	numbered                        uint64             // direct messages that earlier calls of this run have delivered
	furtherTask                     func(i int) string // for Attempt.FurtherTask
}

// templatesOf makes the templates from the task that has opened a run. It changes and keeps that
// task's assignment and work.
func templatesOf(in *api.Assign, work *api.Work) templates {
	place := in.Step
	// These fields describe only the opening task, not the calls.
	in.Work, in.Load, in.Order, in.HasCheckpoint, in.OtherCode = nil, nil, 0, false, ""
	// Keep Step out of the clone, because a copy of the group for each member would take quadratic
	// time.
	in.Step = nil
	message := proto.CloneOf(in)
	in.Step, message.Step = place, place
	message.After, message.Left = nil, 0 // a message has no dependencies and no deadline
	if attached := message.Attached; attached != nil {
		attached.Input, attached.PlainInput = nil, nil
	}
	loop, _, _ := strings.Cut(in.Task, "/")
	fastPath, position := strconv.FormatUint(place.OpensSprint, 36), strconv.Itoa(int(place.Position))
	p := templates{part: in, message: message, partWork: work, loop: loop + "/"}
	p.afterRound, p.beforeDirectMessage = "-"+position+"-"+fastPath, p.loop+"m"+fastPath+"-"+position+"-"
	p.messageWork = &api.Work{IsMessage: true, Args: work.Args, FileAttributes: work.FileAttributes, DefaultEngine: work.DefaultEngine}
	p.messageWork.KeepFiles, p.messageWork.KeepFailedFiles = work.KeepFiles, work.KeepFailedFiles
	p.messageWork.Leftovers = work.Leftovers
	place.OpensSprint = 0 // the calls do not open a run
	return p
}

func (p *templates) partID(round uint64) string {
	var digits [20]byte
	return p.loop + "r" + string(strconv.AppendUint(digits[:0], round, 10)) + p.afterRound
}

// directMessageID returns the ID of a message that the present call delivers. The first message of
// the call has the index 0.
func (p *templates) directMessageID(index int) string {
	var digits [20]byte
	return p.beforeDirectMessage + string(strconv.AppendUint(digits[:0], p.numbered+uint64(index)+1, 36))
}

// queueCall creates the next call of a member, for its part or for its next direct messages, and
// lets the call wait for a slot.
func (t *Tracker) queueCall(m *member) {
	at, ns := m.fastPath.at, m.ns
	a := &Attempt{Namespace: ns, OnFastPath: true, Arrived: t.now, queuedAt: t.now, position: t.nextPosition(), inStep: true, mayRepeat: true}
	// As for the tasks of the loop, FallsBack decides whether the working copy survives a removal
	// of its namespace.
	a.mayRemove = m.part.Step.FallsBack
	// A call is always a first attempt.
	a.Number, a.storeInterval, a.workingCopy = 1, ns.workingCopy.storeInterval, ns.workingCopy.tasks
	if at.Superstep == 0 {
		a.Task, a.Assign, a.Work = m.partID(at.Round), m.part, m.partWork
		m.part.Step.Round = at.Round
	} else {
		if m.furtherTask == nil {
			m.furtherTask = func(i int) string { return m.directMessageID(i + 1) }
		}
		l := &m.inbox[m.begun]
		a.Task, a.Assign, a.Work = m.directMessageID(0), m.message, m.messageWork
		a.Work.Call, a.Work.Inputs, a.Work.Encoded = l.Call, l.Inputs, l.Encoded
		a.Further, a.FurtherTask = m.inbox[m.begun+1:], m.furtherTask
	}
	a.Assign.Task = a.Task
	m.call = a
	t.fastPaths.calls++
	ns.insert(a)
	t.enqueue(ns)
}

// takeCall separates a member from its call. Removing the call afterwards does not lose the
// member's working copy, as it otherwise would in removeCall.
func (l *fastPaths) takeCall(m *member) {
	m.call = nil
	l.calls--
}

// IsDirectMessage reports whether the attempt delivers direct messages of a fast-path run.
func (a *Attempt) IsDirectMessage() bool { return a.FurtherTask != nil }

// memberOfCall returns the member whose present call is the given attempt, or nil.
func memberOfCall(a *Attempt) *member {
	if !a.OnFastPath || a.Namespace.fastPathMember == nil || a.Namespace.fastPathMember.call != a {
		return nil
	}
	return a.Namespace.fastPathMember
}

// removeCall handles the removal of an attempt. If the attempt is an unfinished call, its member
// loses the working copy.
func (t *Tracker) removeCall(a *Attempt) {
	if m := memberOfCall(a); m != nil {
		t.fastPaths.takeCall(m)
		t.loseMember(m, "the worker has given up a call of the sprint")
	}
}

// all yields the calls of all fast-path runs.
func (l *fastPaths) all() iter.Seq[*Attempt] {
	return func(yield func(*Attempt) bool) {
		for _, s := range l.byNumber {
			for _, m := range s.members {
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
	s := m.fastPath
	t.fastPaths.takeCall(m)
	a.State, ns.running = Removed, nil
	t.updateMemory(ns)
	if r.Files == nil && r.Release != nil { // the next calls may wait for this memory
		r.Release()
		r.Release = nil
	}
	// A call that sends more messages than a superstep permits becomes a failure.
	if r.Ending == api.Ending_SUCCESS && len(r.Submits) > 0 {
		s.refuseFlood(&r)
	}
	m.record(a, r)
	if m.begun < len(m.inbox) && !m.failed {
		t.queueCall(m)
		t.followCancellation(m)
		return
	}
	m.inbox, m.begun = emptied(m.inbox), 0
	m.messageWork.Inputs, m.messageWork.Encoded = nil, nil
	s.busy--
	t.answerIfDone(s)
	// The task that reports the run has been cancelled while it waited for the calls. It runs no
	// code, so it goes to the front of the queue instead of back to the leader.
	if m.isCancelled() {
		t.Requeue(m.reporter)
	}
	t.enqueue(ns)
}

// record adds the result of a call to what its member has done.
func (m *member) record(a *Attempt, r Report) {
	s := m.fastPath
	isPart := s.at.Superstep == 0
	m.usage.Cpu += r.Usage.GetCpu()
	m.usage.PeakMemory = max(m.usage.PeakMemory, r.Usage.GetPeakMemory())
	// Of the values, the loop history gets only the value of the part at position 0.
	m.callOutputs.add(r.Outcome, isPart && m.position == 0 && r.Ending == api.Ending_SUCCESS)
	if !isPart {
		m.begun += 1 + a.FurtherBegun
		m.numbered += uint64(1 + a.FurtherBegun)
	}
	if a.spoilsWorkingCopy(&r) { // finishInWorkingCopy has given up the working copy
		if !isPart {
			m.nameDirectMessage(r.Complete, &m.inbox[m.begun-1])
		}
		m.report.release()
		m.report, m.failed = r, true
		s.exitWith(superstep.Failure)
		return
	}
	m.voted = m.voted || r.VotesToStop
	m.collect(r.Submits)
	// Only the scheduler can apply these effects, so the run must end. A misfit is a sent message
	// that does not fit its receiver.
	if r.Removes || r.Access != nil || len(r.Timers)+len(r.Replies)+len(r.Misfits) > 0 {
		s.exitWith(superstep.OtherSubtask)
	}
	if !isPart {
		m.followRemovals(r.Complete)
		m.report.addEffects(r.Complete)
		m.keepFiles(&r)
		r.release()
		return
	}
	r.Submits = nil
	m.report = r
	if r.Files != nil || r.Complete.Files != nil { // files end the run after this round
		s.exitWith(superstep.AfterRound)
	}
}

// followRemovals handles a successful direct message that removes its namespace, or that runs after
// such a removal. A removal cancels the messages that the namespace has sent to itself, so these
// leave the inbox. The report of a run cannot show which of such messages were sent after the
// removal. If there are any, it is marked Undraftable, which means that the loop cannot run in
// store intervals.
func (m *member) followRemovals(c *api.Complete) {
	isOwn := func(x *api.Submit) bool { return x.Namespace == m.ns.Name }
	switch {
	case c.Removes:
		m.report.Removes, m.report.Undraftable = true, false
		rest := slices.DeleteFunc(m.inbox[m.begun:], func(l superstep.DirectMessage) bool { return l.From == m.position })
		m.inbox = m.inbox[:m.begun+len(rest)]
	case m.report.Removes && slices.ContainsFunc(c.Submits, isOwn):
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
func (m *member) nameDirectMessage(c *api.Complete, l *superstep.DirectMessage) {
	e := c.Outcome.GetError()
	if e == nil {
		return
	}
	name := fmt.Sprintf("message %.*s from %s: ", maxNamedMethod, strings.ToValidUTF8(l.Call, "?"), m.part.Step.Group[l.From])
	e.Message = name + e.Message
	if text, hasKind := strings.CutPrefix(c.Cause, e.Kind+": "); hasKind {
		c.Cause = e.Kind + ": " + name + text
	}
	if len(e.Raw) > 0 {
		e.Raw = append([]byte(name), e.Raw...)
	}
}
