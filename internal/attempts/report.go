package attempts

import (
	"time"

	"farm/api"
	"farm/internal/chunk"
)

// BusyBacklog is the number of waiting attempts per slot from which reports are not urgent.
const BusyBacklog = 32

// Finish records the end of a running attempt, and sends or queues its report. If the
// attempt was removed meanwhile, Finish ignores the report. After a success, the namespace
// has its new content at once, and the next attempt does not wait for the leader.
func (t *Tracker) Finish(a *Attempt, r Report, now time.Time) {
	t.now = now
	ns, wanted := a.Namespace, a.State == Running
	if !wanted || ns == nil && r.Chunks == nil {
		r.release()
	}
	if wanted {
		a.State, a.report, a.position = Reported, r, t.nextPosition()
		a.Assign, a.Work, a.JobSpec = nil, nil, nil
		t.endCalls(a)
	}
	if ns != nil {
		ns.running = nil
		if wanted {
			t.applyReport(a)
		}
		t.enqueue(ns)
	}
	if wanted {
		t.sendReport(a)
	}
}

// applyReport applies the effects of a report on its namespace.
func (t *Tracker) applyReport(a *Attempt) {
	ns, r := a.Namespace, &a.report
	ns.unsettled = append(ns.unsettled, a)
	switch {
	case r.Ending == api.Ending_FAILURE || r.Ending == api.Ending_INCOMPLETE:
		ns.blockedBy = a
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
	for _, b := range a.Namespace.unsettled {
		if !t.send(b) {
			return
		}
	}
}

// send sends a report, unless this stream already has it. If its chunks are not uploaded, it
// requests the upload and returns false.
//
// If the worker is busy, it has enough work until the leader answers, so the report of a
// success can wait for others and share a message with them.
func (t *Tracker) send(a *Attempt) bool {
	ns, r := a.Namespace, &a.report
	switch {
	case a.sent:
		return true
	case r.Chunks != nil && !a.uploaded:
		if !a.uploadQueued {
			a.uploadQueued = true
			t.uploads = append(t.uploads, a)
		}
		return false
	case r.Ending == api.Ending_SUCCESS && (t.queue.len() >= t.slots*BusyBacklog || ns != nil && len(ns.queue) >= BusyBacklog):
		t.out.ReportSoon(r.Complete)
	default:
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
		t.sendReport(a)
	}
}

// HasUploads reports whether NextUpload would return an attempt.
func (t *Tracker) HasUploads() bool { return len(t.uploads) > 0 }

// NextUpload returns the next attempt whose chunks the worker must upload, or nil. The
// worker then calls Uploaded.
func (t *Tracker) NextUpload() *Attempt {
	if len(t.uploads) == 0 {
		return nil
	}
	a := t.uploads[0]
	t.uploads = t.uploads[1:]
	return a
}

// Chunks returns the chunks to which the report of an attempt refers. It returns nil if the
// report is no longer needed.
func (a *Attempt) Chunks() []chunk.Chunk { return a.report.Chunks }

// Uploaded records that the cluster has the chunks of an attempt, and sends the report.
func (t *Tracker) Uploaded(a *Attempt) {
	a.uploadQueued, a.uploaded = false, true
	if a.State == Reported {
		t.sendReport(a)
	}
}

// CountUploads returns the number of reports whose chunks are not uploaded.
func (t *Tracker) CountUploads() (n int) {
	for _, a := range t.attempts {
		if a.Chunks() != nil && !a.uploaded {
			n++
		}
	}
	return n
}
