package attempts

import (
	"slices"
	"time"

	"farm/internal/api"
)

// minBacklog is the number of waiting attempts from which a report can wait for others.
const minBacklog = 2

// Finish records the end of a running attempt, and sends or queues its report. If the
// attempt was removed meanwhile, Finish ignores the report. After a success, the namespace
// has its new content at once, and the next attempt does not wait for the leader.
func (t *Tracker) Finish(a *Attempt, r Report, now time.Time) {
	t.now = now
	t.leaveSlot(a)
	// The attempt has shown that its loop must store each round.
	if r.Complete != nil && a.isUndraftable(r.Ending) {
		r.Undraftable = true
	}
	if a.InStoreInterval() {
		t.finishInWorkingCopy(a, &r)
	}
	if a.OnFastPath && a.State == Running {
		t.finishCall(a, r)
		return
	}
	ns, wanted, place := a.Namespace, a.State == Running, a.Assign.GetStep()
	if !wanted || ns == nil && !r.hasUpload() {
		r.release()
	}
	if wanted {
		a.State, a.report, a.position = Reported, r, t.nextPosition()
		// If a handler ends the process, the leader blames the first attempts without a report.
		a.urgent = r.Ending != api.Ending_SUCCESS || r.Removes || a.Work.GetHandler() != ""
		a.Assign, a.Work, a.JobSpec = nil, nil, nil
		t.endCheckpointCalls(a)
	}
	if ns != nil {
		ns.running = nil
		if wanted {
			t.applyReport(a)
		}
		if a.InStoreInterval() {
			t.updateMemory(ns)
		}
		if wanted && a.mayRepeat { // its loop has store intervals
			t.nameShortage(a, place)
		}
		t.enqueue(ns)
	}
	if wanted {
		t.sendReport(a)
		a.waitsForCommit = r.hasUpload()
		if !a.waitsForCommit {
			t.passOn(a) // lets the next transaction of a series start
		}
	}
}

// endUnrun ends an attempt with a report, without giving it to an executor. The attempt must be the
// next one to run in its namespace.
func (t *Tracker) endUnrun(a *Attempt, r Report) {
	t.Start(a, nil, t.now) // it ends before anything can stop it
	a.sign(&r)
	t.Finish(a, r, t.now)
}

// sign puts the name of an attempt in a namespace on a report.
func (a *Attempt) sign(r *Report) {
	r.Task, r.Attempt, r.Epoch, r.Base = a.Task, a.Number, a.Assign.Epoch, a.Namespace.Version
}

// applyReport applies the effects of a report on its namespace.
func (t *Tracker) applyReport(a *Attempt) {
	ns, r := a.Namespace, &a.report
	ns.unsettled = append(ns.unsettled, a)
	switch {
	case r.Ending == api.Ending_FAILURE, r.Ending == api.Ending_INCOMPLETE, r.Ending == api.Ending_UNFIT, r.Ending == api.Ending_DISTURBED:
		ns.blockedBy = a
	// A removal needs the leader's answer, unless the working copy goes on after it.
	case r.Removes && !a.mayRemove:
		ns.blockedBy = a
	case a.InStoreInterval(): // the working copy has the changes
	case r.Ending == api.Ending_SUCCESS && len(r.Put)+len(r.Delete) > 0:
		undo := ns.apply(r.Changes)
		a.undo = &undo
		ns.Version++
		t.contentChanged(ns)
	}
}

// sendReport sends the report of an attempt. Reports of a namespace are sent in the order in
// which the attempts ran, so a report waits until the chunks of the earlier ones are
// uploaded.
func (t *Tracker) sendReport(a *Attempt) {
	if a.Namespace == nil {
		t.send(a)
		return
	}
	if !slices.Contains(a.Namespace.unsettled, a) {
		t.returnUndone(a)
		return
	}
	t.sendUnsettled(a.Namespace)
}

// sendUnsettled sends the reports of a namespace, up to the first one that waits for its upload.
func (t *Tracker) sendUnsettled(ns *CachedNamespace) {
	for _, b := range ns.unsettled {
		if !t.send(b) {
			return
		}
	}
}

// send sends a report, unless this stream already has it. If its chunks are not uploaded, it
// requests the upload and returns false.
//
// A report that travels alone gets a log entry of its own, which costs more than many short cells.
// So reports wait for each other while more attempts are ahead. These keep the worker busy until
// the leader answers.
//
// A step ends only with its last task, so sending its early reports only serves to get more work.
// If no work has arrived since the last sent report, the further reports wait until the queue is
// empty. 100 cells then need two messages instead of seven.
func (t *Tracker) send(a *Attempt) bool {
	r := &a.report
	backlog := minBacklog + t.held // t.held counts the reports that already wait
	if a.inStep && !t.hasNewWork && !a.uploaded {
		backlog = 1
	}
	if a.uploaded {
		backlog-- // the next attempt has left the queue during the upload
	}
	blocksSeries := a.waitsForCommit && a.follower != nil
	mayWait := !a.urgent && !blocksSeries
	hasWorkAhead := func() bool { return t.waitingBeside(a) >= backlog || a.hasBacklog(backlog) }
	switch {
	case a.sent:
		return true
	case r.hasUpload() && !a.uploaded:
		t.queueUpload(a)
		return false
	case mayWait && hasWorkAhead():
		t.held++
		t.out.ReportSoon(r.Complete)
	default:
		t.held, t.hasNewWork = 0, false
		t.out.Report(r.Complete)
	}
	a.sent = true
	return true
}

// repeatReport uploads the chunks of a report again and repeats the report, because the
// cluster has lost the chunks.
func (t *Tracker) repeatReport(a *Attempt) {
	if a != nil && a.State == Reported {
		a.uploaded, a.sent = false, false
		a.report.Chunks, a.report.inherited = append(a.report.Chunks, a.report.inherited...), nil
		t.sendReport(a)
	}
}
