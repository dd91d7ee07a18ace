package attempts

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/superstep"
	"farm/internal/work/taskopts"
)

// The task that reports a fast-path run runs no code. It sends the report of the member's last
// part, and adds two things from all calls of that round: their vote, and the subtasks that no
// superstep has delivered. If a call has failed, the task sends the report of that call instead.
//
// The leader can end a run during a long call. The reporting task then waits for the rest of the
// superstep, and stands in for the call: it counts as started, and its cancellation stops the call.

// ReportsFastPath reports whether the attempt reports a run of the fast path. Next returns such an
// attempt only if its messages are too large for a report. The caller then uses StartReport.
func (a *Attempt) ReportsFastPath() bool { return a.reportsRun != noRun }

// awaitCalls lets a reporting task that has just arrived wait for the call of its member, if there
// is a call.
func (t *Tracker) awaitCalls(a *Attempt) {
	m := a.Namespace.fastPathMember
	if m == nil || m.call == nil {
		return
	}
	m.reporter = a
	if m.call.State == Running {
		t.markReporterStarted(m)
	}
}

// markReporterStarted tells the leader that the reporting task of a member has started, because a
// call runs for it.
func (t *Tracker) markReporterStarted(m *member) {
	if a := m.reporter; a != nil && a.State == Waiting && !a.standsInForCall {
		a.standsInForCall = true
		t.out.Started(a.Ref())
	}
}

// stopCalls handles the cancellation of a waiting task. If the task stands in for a call, stopCalls
// stops that call and returns true.
func (t *Tracker) stopCalls(a *Attempt) bool {
	if !a.ReportsFastPath() {
		return false
	}
	m := a.Namespace.fastPathMember
	if m == nil || m.reporter != a || m.call == nil {
		return false
	}
	t.stopCallIfCancelled(m)
	return true
}

func (m *member) isCancelled() bool {
	return m.reporter != nil && m.reporter.State == Waiting && m.reporter.stopRequested
}

// stopCallIfCancelled ends the call of a member whose reporting task is cancelled. If the call has
// not started, it returns that task to the leader, and drops the member. The member can be nil.
func (t *Tracker) stopCallIfCancelled(m *member) {
	if m == nil || !m.isCancelled() {
		return
	}
	if m.call.State == Running {
		m.call.execution.Cancel()
		return
	}
	// The call still waits for a slot.
	t.Return(m.reporter)
	t.dropMember(m, "a task of the namespace was cancelled")
}

// admitReport handles a task that reports a fast-path run, when that task is next in its namespace.
// It returns true if the task needs a slot, to move large messages into chunks. Otherwise it ends
// the task at once.
func (t *Tracker) admitReport(a *Attempt) bool {
	m := a.Namespace.fastPathMember
	cause := t.whyLost(a)
	switch {
	case m != nil && m.isReportedBy(a) && m.failed: // the failure has lost the working copy, but a loss would hide the error
		t.finishWithoutExecutor(a, t.takeReport(a))
	case cause != "":
		t.finishWithoutExecutor(a, lostReport(cause))
	case m == nil || !m.isReportedBy(a):
		t.finishWithoutExecutor(a, lostReport("the worker has not heard the end of the sprint"))
	case len(m.sent) > superstep.MaxUndelivered:
		t.finishWithoutExecutor(a, tooManyMessages(len(m.sent)))
	case sizeOfSubtasks(m.sent) > taskopts.MaxSubmissionBytes:
		return true
	default:
		t.finishWithoutExecutor(a, t.takeReport(a))
	}
	if m != nil && m.ns.fastPathMember == m { // takeReport has not taken the member out of the run
		t.loseMember(m, "the sprint could not be reported")
	}
	return false
}

func (m *member) isReportedBy(a *Attempt) bool {
	run := m.fastPath
	return run.ended && run.number == a.reportsRun && run.place.Round == a.Assign.Step.Round
}

// lostReport returns the report of an attempt whose working copy is lost.
func lostReport(cause string) Report {
	return Report{Complete: &api.Complete{Ending: api.Ending_DRAFT_LOST, Cause: cause}}
}

// tooManyMessages returns a loss that makes the loop run ordinary rounds for a while.
func tooManyMessages(count int) Report {
	r := lostReport(fmt.Sprintf("it has sent %d messages", count))
	r.Oversized = true
	return r
}

func sizeOfSubtasks(list []*api.Submit) (size int) {
	for _, subtask := range list {
		size += proto.Size(subtask)
	}
	return size
}

// takeReport returns the report of a reporting task, and takes its namespace out of the run.
func (t *Tracker) takeReport(a *Attempt) Report {
	m := a.Namespace.fastPathMember
	m.joinFiles()
	r := m.report
	m.report = Report{}
	t.leaveFastPath(m)
	r.Usage = &api.Usage{Cpu: m.usage.Cpu, PeakMemory: m.usage.PeakMemory}
	if m.fastPath.answerUnused { // the leader has not used the last answer, which had the call outputs
		m.callOutputs.trimTo(maxReportedCallOutputBytes)
		r.Notes = m.callOutputs.all()
	}
	if !m.failed {
		r.Submits, r.VotesToStop = m.sent, m.voted
		a.keepStatefulProcess(&r)
	}
	a.identifyReport(&r)
	return r
}

// AttachFunc moves the arguments of the largest messages into chunks, until the subtasks have at
// most so many bytes, or no arguments are left.
type AttachFunc func(subtasks []*api.Submit, bytes int) ([]chunk.Chunk, error)

// StartReport is Start for an attempt from Next that ReportsFastPath. Its messages are too large
// for a report. The caller must pass the result of complete to Finish. The function complete can
// take long, and needs no tracker.
func (t *Tracker) StartReport(a *Attempt, attach AttachFunc, now time.Time) (complete func() Report) {
	t.Start(a, unstoppable{}, now)
	r := t.takeReport(a)
	return func() Report {
		room := taskopts.MaxSubmissionBytes
		// With so many messages, their IDs alone can fill the usual room, and their small arguments
		// are not worth a chunk.
		if len(r.Submits) > taskopts.MaxMessages {
			room *= 2
		}
		chunks, err := attach(r.Submits, room)
		if err == nil && sizeOfSubtasks(r.Submits) <= superstep.MaxUndeliveredBytes {
			r.Chunks = append(r.Chunks, chunks...)
			return r
		}
		r.release()
		loss := tooManyMessages(len(r.Submits))
		if err != nil {
			loss.Cause += ": " + err.Error()
		}
		loss.Task, loss.Attempt, loss.Epoch, loss.Base = r.Task, r.Attempt, r.Epoch, r.Base
		return loss
	}
}

// unstoppable is an execution that ends soon by itself.
type unstoppable struct{}

func (unstoppable) Cancel()  {}
func (unstoppable) Discard() {}
