package attempts

import (
	"slices"
	"time"

	"farm/internal/api"
)

// When an attempt ends, the tracker applies its changes to the cached namespace at once, and sends
// its report. The report is then unsettled until the leader accepts it (Tracker.settle) or refuses
// it (Tracker.void).

// minBacklog is the number of waiting attempts from which a report can wait for others.
const minBacklog = 2

// Finish records the end of a running attempt, and sends or queues its report. If the
// attempt was removed meanwhile, Finish ignores the report. After a success, the namespace
// has its new content at once, and the next attempt does not wait for the leader.
func (t *Tracker) Finish(a *Attempt, r Report, now time.Time) {
	t.now = now
	t.leaveSlot(a)
	if r.Complete != nil && a.needsOrdinaryRounds(r.Ending) {
		r.Undraftable = true // the loop must store each round
	}
	if a.InStoreInterval() {
		t.finishInWorkingCopy(a, &r)
	}
	if a.OnFastPath && a.State == Running {
		t.finishCall(a, r)
		return
	}
	if a.State == Running {
		t.recordReport(a, r)
		return
	}
	// The attempt was removed while it ran, so only its namespace still waits for this end.
	r.release()
	if ns := a.Namespace; ns != nil {
		ns.running = nil
		if a.InStoreInterval() {
			t.updateMemory(ns)
		}
		t.enqueue(ns)
	}
}

// recordReport is the part of Finish for an attempt whose report the leader expects.
func (t *Tracker) recordReport(a *Attempt, r Report) {
	ns, step := a.Namespace, a.Assign.GetStep()
	if ns == nil && !r.hasUpload() {
		r.release()
	}
	a.State = Reported
	a.report = r
	a.sequence = t.nextSequence()
	isHandler := a.Work.GetHandler() != ""
	// The report of a handler must not wait: if a later handler ends the process, the leader blames
	// the first attempts without a report.
	a.urgent = r.Ending != api.Ending_SUCCESS || r.Removes || isHandler
	// This frees the code and the input. A handler keeps them, because it or its goroutines can
	// outlive the report, and they read the assignment without the lock.
	if !isHandler {
		a.Assign, a.Work, a.JobSpec = nil, nil, nil
	}
	t.endCheckpointCalls(a)
	if ns != nil {
		ns.running = nil
		t.applyReport(a)
		if a.InStoreInterval() {
			t.updateMemory(ns)
		}
		if a.loopHasIntervals {
			t.addShortageToReport(a, step)
		}
		t.enqueue(ns)
	}
	t.sendReport(a)
	a.waitsForCommit = r.hasUpload()
	if !a.waitsForCommit {
		t.releaseFollower(a) // lets the next transaction of a series start
	}
}

// finishWithoutExecutor ends an attempt with a report, without giving it to an executor. The
// attempt must be the next one to run in its namespace.
func (t *Tracker) finishWithoutExecutor(a *Attempt, r Report) {
	t.Start(a, nil, t.now) // it ends before anything can stop it
	a.identifyReport(&r)
	t.Finish(a, r, t.now)
}

// identifyReport fills in the fields by which the leader recognises the report of an attempt. The
// attempt must have a namespace.
func (a *Attempt) identifyReport(r *Report) {
	r.Task, r.Attempt, r.Epoch, r.Base = a.Task, a.Number, a.Assign.Epoch, a.Namespace.Version
}

// applyReport applies the effects of a report on its namespace.
func (t *Tracker) applyReport(a *Attempt) {
	ns, r := a.Namespace, &a.report
	ns.unsettled = append(ns.unsettled, a)
	switch {
	case r.Ending == api.Ending_FAILURE, r.Ending == api.Ending_INCOMPLETE, r.Ending == api.Ending_UNFIT, r.Ending == api.Ending_DISTURBED:
		ns.blockedBy = a // the leader may order a retry before the next attempts
	// A removal needs the leader's answer, unless the working copy goes on after it.
	case r.Removes && !a.survivesRemoval:
		ns.blockedBy = a
	case a.InStoreInterval():
		return // the working copy already has the changes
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
	// An attempt that has left the unsettled list was undone, so its report must not be sent.
	if isUndone := !slices.Contains(a.Namespace.unsettled, a); isUndone {
		t.returnUndone(a)
		return
	}
	t.sendUnsettled(a.Namespace)
}

// sendUnsettled sends the reports of a namespace, up to the first one that waits for its upload.
func (t *Tracker) sendUnsettled(ns *CachedNamespace) {
	for _, a := range ns.unsettled {
		if !t.send(a) {
			return
		}
	}
}

// send sends a report, unless this stream already has it. If its chunks are not uploaded, it
// requests the upload and returns false.
func (t *Tracker) send(a *Attempt) bool {
	r := &a.report
	switch {
	case a.sent:
		return true
	case r.hasUpload() && !a.uploaded:
		t.queueUpload(a)
		return false
	case t.mayDelayReport(a):
		t.delayedReports++
		t.out.ReportSoon(r.Complete)
	default:
		t.delayedReports, t.hasNewWork = 0, false
		t.out.Report(r.Complete)
	}
	a.sent = true
	return true
}

// mayDelayReport reports whether the report of an attempt can wait for further reports.
//
// A report that travels alone gets a log entry of its own, which costs more than many short cells.
// So reports wait for each other while more attempts are ahead. These keep the worker busy until
// the leader answers.
//
// A step ends only with its last task, so sending its early reports only serves to get more work.
// If no work has arrived since the last sent report, the further reports wait until the queue is
// empty. 100 cells then need two messages instead of seven.
func (t *Tracker) mayDelayReport(a *Attempt) bool {
	// In a series of transactions, the next one (the follower) may be waiting for this commit.
	blocksSeries := a.waitsForCommit && a.follower != nil
	if a.urgent || blocksSeries {
		return false
	}
	// Each report that already waits needs one more attempt in the backlog.
	neededBacklog := minBacklog + t.delayedReports
	if a.uploaded {
		neededBacklog-- // the next attempt has left the queue during the upload
	} else if a.inStep && !t.hasNewWork {
		neededBacklog = 1
	}
	return t.waitingBeside(a) >= neededBacklog || a.hasBacklog(neededBacklog)
}

// repeatReport uploads the chunks of a report again and repeats the report, because the
// cluster has lost the chunks.
func (t *Tracker) repeatReport(a *Attempt) {
	if a != nil && a.State == Reported {
		a.uploaded, a.sent = false, false
		a.report.uploadInherited()
		t.sendReport(a)
	}
}
