package retention

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// parkedTasks counts the parked tasks of each queue. A parked task is a failed task that is kept,
// so that it can be retried or removed:
//
//	P            marks a farm that counts them, which is each farm that has an ID
//	P/<queue>    the number of parked tasks, if it is not 0
type parkedTasks struct {
	rec     record.Records
	byQueue map[string]uint64
}

func parkedKey(queue string) string { return "P/" + queue }

// add adds by, which is 1 or -1, to the number of parked tasks if the finished task t is parked.
func (p *parkedTasks) add(t *record.Task, by int) {
	if !t.Parked() {
		return
	}
	name := t.Options.QueueName()
	n := p.byQueue[name] + uint64(by)
	if n == 0 {
		delete(p.byQueue, name)
		p.rec.Delete(parkedKey(name))
		return
	}
	p.byQueue[name] = n
	p.rec.Put(parkedKey(name), wire.AppendUint([]byte{record.RecordVersion}, n))
}

func (p *parkedTasks) load() (err error) {
	p.rec.Scan(parkedKey(""), "", func(key string, b []byte) bool {
		r := wire.NewReader(b)
		if v := r.Byte(); v != record.RecordVersion {
			err = &record.VersionError{What: "record of parked tasks", Got: v, Want: record.RecordVersion}
			return false
		}
		p.byQueue[key[len(parkedKey("")):]] = r.Uint()
		err = r.Done()
		return err == nil
	})
	return err
}

// ParkedIn returns the number of parked tasks of a queue.
func (r *Store) ParkedIn(queue string) int { return int(r.parked.byQueue[queue]) }

// QueuesWithParked returns the names of the queues with parked tasks, sorted.
func (r *Store) QueuesWithParked() []string {
	out := make([]string, 0, len(r.parked.byQueue))
	for name := range r.parked.byQueue { // sorted below
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

// Hear records that a client has seen the failure of a task, so that the farm no longer reports it
// as unheard.
func (r *Store) Hear(c *record.Hear) record.Result {
	t := r.task(c.ID)
	if t == nil || t.Order != c.Order || t.Hearing() != source.Unheard || !t.Source().NeedsHearing() {
		return record.Result{Code: record.Duplicate}
	}
	if t.Facts.Source == 0 { // a record of an earlier level cannot store that fact
		return record.Result{Code: record.Duplicate}
	}
	t.Facts.Awaited = true // the record keeps its size, and the task stays parked
	r.rec.Put("t/"+t.ID, t.Append(nil))
	r.announceChange(t)
	return record.Result{Code: record.OK, Order: t.Order}
}

// MarkReplaced records that a retry of its job has replaced a finished task.
func (r *Store) MarkReplaced(t *record.Task, level uint64) {
	if level >= since.KeptFailures && t.State == record.Failed && t.Handling == record.Unhandled {
		r.setHandling(t, record.Replaced)
	}
}

// DismissFailure removes a failed task for its user, although the job keeps its record for a retry.
// The created files go, unless some inputs of the task have results.
func (r *Store) DismissFailure(t *record.Task) {
	if t.OutputFiles() != nil && t.InputsDone == 0 {
		r.blobs.Files.Release(t.Options.Files, 0)
		t.Options.Files = nil
	}
	r.setHandling(t, record.Dismissed)
}

// setHandling changes the record of a finished task, which keeps its place and its expiry.
func (r *Store) setHandling(t *record.Task, x record.Handling) {
	r.parked.add(t, -1)
	t.Handling = x
	r.rec.Put("t/"+t.ID, t.Append(nil))
	r.announceChange(t)
}

// A user repairs the file for which a command has failed, and runs the command again as a new job.
// Once that input has succeeded, the old failure is no problem any more. From the level
// RepairedInputs on, the success dismisses it, as "farm task remove" would. The old job keeps its
// error, and can still retry it.
//
// Both tasks have the same WorkFingerprint.Input, which leaves out the contents of files. Another
// project can have the same command line and file names, so a failure that nobody has heard needs
// the same whole fingerprint. A record lists each failed task with such a fingerprint:
//
//	gi/<input><order>   its ID

// maxRepaired is the number of failures that one success examines.
const maxRepaired = 64

// dismissRepaired dismisses the earlier failures of an input whose task has just ended, if that has
// succeeded.
func (r *Store) dismissRepaired(t *record.Task, level uint64) {
	f := t.Options.FingerprintOrNil()
	if t.State != record.Succeeded || !f.HasInput() || len(r.parked.byQueue) == 0 {
		return
	}
	var ids []string
	r.rec.Scan(f.FailuresOfInput(), "", func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:])) // the first byte is the format
		return len(ids) < maxRepaired
	})
	for _, id := range ids {
		failed := r.task(id)
		isEarlier := failed.Job != t.Job && failed.Finished <= t.Submitted
		isSameInput := failed.Hearing() != source.Unheard || failed.Options.Fingerprint.Sum == f.Sum
		if !isEarlier || !isSameInput {
			continue
		}
		r.rec.Delete(failed.FailedInputKey())
		if failed.Parked() && r.live.Jobs.NeedsRecordOf(failed, level) {
			r.setHandling(failed, record.Dismissed)
		}
	}
}

// A Keep also applies to a failed task, because users rely on it to free an ID or to erase an
// input. If it is shorter than Retention, the failure may go before anybody has seen it. So the
// state counts such tasks, and the status reports them for as long as it would have reported the
// newest one.

// expiredKey is the key of the record with all ExpiredFailures.
const expiredKey = "FK"

// MaxExpiredScopes is the number of ExpiredFailures in the state. A further one displaces the
// oldest.
const MaxExpiredScopes = 32

// expiredFailures has the ExpiredFailures in the order of their last change.
type expiredFailures struct {
	rec  record.Records
	list []record.ExpiredFailures
}

// ExpiredFailures returns the failed tasks that would still exist at a log time without their Keep.
func (r *Store) ExpiredFailures(now int64) []record.ExpiredFailures { return r.expired.current(now) }

// record counts a task that has just expired, if it has failed less than Retention ago and has a
// Keep.
func (e *expiredFailures) record(t *record.Task, at record.Moment) {
	if at.Level < since.RecordedExpiries || !t.Parked() || t.Timing().Keep == 0 || t.Finished+record.Retention <= at.Now {
		return
	}
	x := record.ExpiredFailures{By: t.By, Queue: t.Options.QueueName(), Count: 1, Task: t.ID, Ended: t.Finished}
	list := e.current(at.Now)
	if i := slices.IndexFunc(list, func(o record.ExpiredFailures) bool { return o.By == x.By && o.Queue == x.Queue }); i >= 0 {
		x.Count, x.Ended = list[i].Count+1, max(x.Ended, list[i].Ended)
		list = slices.Delete(list, i, i+1)
	}
	list = append(list, x)
	e.list = list[max(len(list)-MaxExpiredScopes, 0):]

	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(e.list)))
	for _, x := range e.list {
		b = wire.AppendUint(wire.AppendString(wire.AppendString(b, x.By), x.Queue), x.Count)
		b = wire.AppendInt(wire.AppendString(b, x.Task), x.Ended)
	}
	e.rec.Put(expiredKey, b)
}

func (e *expiredFailures) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of expired failures", Got: v, Want: record.RecordVersion}
	}
	for range r.Count() {
		e.list = append(e.list, record.ExpiredFailures{By: r.String(), Queue: r.String(), Count: r.Uint(), Task: r.String(), Ended: r.Int()})
	}
	return r.Done()
}

// current returns a copy of the list, without the failures that are older than Retention.
func (e *expiredFailures) current(now int64) []record.ExpiredFailures {
	return slices.DeleteFunc(slices.Clone(e.list), func(x record.ExpiredFailures) bool { return x.Ended+record.Retention <= now })
}
