package retention

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A parked task is a failed task that stays so that a user can retry or remove it. This file counts
// the parked tasks, records that somebody has seen or handled a failure, and remembers the failures
// that have expired early.

// parkedTasks counts the parked tasks of each queue, in these records:
//
//	P            marks a farm that counts them, which is each farm that has an ID
//	P/<queue>    the number of parked tasks, if it is not 0
type parkedTasks struct {
	rec     record.Records
	byQueue map[string]uint64
}

const parkedPrefix = "P/"

// count adds delta, which is 1 or -1, to the number of its queue if a finished task is parked.
func (p *parkedTasks) count(task *record.Task, delta int) {
	if !task.Parked() {
		return
	}
	queue := task.Options.QueueName()
	count := p.byQueue[queue] + uint64(delta)
	if count == 0 {
		delete(p.byQueue, queue)
		p.rec.Delete(parkedPrefix + queue)
		return
	}
	p.byQueue[queue] = count
	p.rec.Put(parkedPrefix+queue, wire.AppendUint([]byte{record.RecordVersion}, count))
}

func (p *parkedTasks) load() (err error) {
	p.rec.Scan(parkedPrefix, "", func(key string, b []byte) bool {
		r := wire.NewReader(b)
		if version := r.Byte(); version != record.RecordVersion {
			err = &record.VersionError{What: "record of parked tasks", Got: version, Want: record.RecordVersion}
			return false
		}
		p.byQueue[key[len(parkedPrefix):]] = r.Uint()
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
func (r *Store) Hear(cmd *record.Hear) record.Result {
	task := r.task(cmd.ID)
	// With another Order, the client has seen an earlier task with this ID.
	if task == nil || task.Order != cmd.Order || task.Hearing() != source.Unheard || !task.Source().NeedsHearing() {
		return record.Result{Code: record.Duplicate}
	}
	if task.Facts.Source == 0 { // a record of an earlier level has no Facts, so it cannot store Awaited
		return record.Result{Code: record.Duplicate}
	}
	task.Facts.Awaited = true // the record keeps its size, and the task stays parked
	r.putTask(task)
	r.announceChange(task)
	return record.Result{Code: record.OK, Order: task.Order}
}

// MarkReplaced records that a retry of its job has replaced a finished task.
func (r *Store) MarkReplaced(task *record.Task, level uint64) {
	if level >= since.KeptFailures && task.State == record.Failed && task.Handling == record.Unhandled {
		r.setHandling(task, record.Replaced)
	}
}

// DismissFailure removes a failed task for its user, although the job keeps its record for a retry.
// The created files go, unless some inputs of the task have results.
func (r *Store) DismissFailure(task *record.Task) {
	if task.OutputFiles() != nil && task.InputsDone == 0 {
		r.blobs.Files.Release(task.Options.Files, releaseAtOnce)
		task.Options.Files = nil
	}
	r.setHandling(task, record.Dismissed)
}

// setHandling marks a finished task as replaced or dismissed, so that it is no longer parked. Its
// entry keeps its place and its expiry.
func (r *Store) setHandling(task *record.Task, handling record.Handling) {
	r.parked.count(task, -1)
	task.Handling = handling
	r.putTask(task)
	r.announceChange(task)
}

// ---- failures that a later success repairs ----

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

// dismissRepaired dismisses the earlier failures of an input if a task has just succeeded for it.
func (r *Store) dismissRepaired(task *record.Task, level uint64) {
	fingerprint := task.Options.FingerprintOrNil()
	if task.State != record.Succeeded || !fingerprint.HasInput() || len(r.parked.byQueue) == 0 {
		return
	}
	var failedIDs []string
	r.rec.Scan(fingerprint.FailuresOfInput(), "", func(_ string, value []byte) bool {
		failedIDs = append(failedIDs, decodeID(value))
		return len(failedIDs) < maxRepaired
	})
	for _, id := range failedIDs {
		failed := r.task(id)
		isOfEarlierJob := failed.Job != task.Job && failed.Finished <= task.Submitted
		isHeardOrIdentical := failed.Hearing() != source.Unheard || failed.Options.Fingerprint.Sum == fingerprint.Sum
		if !isOfEarlierJob || !isHeardOrIdentical {
			continue
		}
		r.rec.Delete(failed.FailedInputKey())
		if failed.Parked() && r.live.Jobs.NeedsRecordOf(failed, level) {
			r.setHandling(failed, record.Dismissed)
		}
	}
}

// ---- failures that have expired early ----

// A submission can state its own retention period, its Keep. That also applies to a failed task,
// because users rely on it to free an ID or to erase an input. If it is shorter than
// record.Retention, the failure may go before anybody has seen it. So the state counts such tasks
// for each token and queue, and the status reports them for as long as it would have reported the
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
func (r *Store) ExpiredFailures(now int64) []record.ExpiredFailures {
	return r.expiredFailures.current(now)
}

// count counts a task that has just expired, if it is parked, and only its Keep has made it go
// before the usual time.
func (e *expiredFailures) count(task *record.Task, at record.Moment) {
	if at.Level < since.RecordedExpiries || !task.Parked() {
		return
	}
	if task.Timing().Keep == 0 || task.Finished+record.Retention <= at.Now {
		return
	}
	// The new item replaces the one for the same token and queue, and comes last.
	added := record.ExpiredFailures{By: task.By, Queue: task.Options.QueueName(), Count: 1, Task: task.ID, Ended: task.Finished}
	hasSameScope := func(other record.ExpiredFailures) bool { return other.By == added.By && other.Queue == added.Queue }
	list := e.current(at.Now)
	if i := slices.IndexFunc(list, hasSameScope); i >= 0 {
		added.Count += list[i].Count
		added.Ended = max(added.Ended, list[i].Ended)
		list = slices.Delete(list, i, i+1)
	}
	list = append(list, added)
	e.list = list[max(len(list)-MaxExpiredScopes, 0):]
	e.rec.Put(expiredKey, e.encode())
}

func (e *expiredFailures) encode() []byte {
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(e.list)))
	for _, failures := range e.list {
		b = wire.AppendString(b, failures.By)
		b = wire.AppendString(b, failures.Queue)
		b = wire.AppendUint(b, failures.Count)
		b = wire.AppendString(b, failures.Task)
		b = wire.AppendInt(b, failures.Ended)
	}
	return b
}

func (e *expiredFailures) load(b []byte) error {
	r := wire.NewReader(b)
	if version := r.Byte(); version != record.RecordVersion {
		return &record.VersionError{What: "record of expired failures", Got: version, Want: record.RecordVersion}
	}
	for range r.Count() {
		e.list = append(e.list, record.ExpiredFailures{By: r.String(), Queue: r.String(), Count: r.Uint(), Task: r.String(), Ended: r.Int()})
	}
	return r.Done()
}

// current returns a copy of the list, without the failures that are older than Retention.
func (e *expiredFailures) current(now int64) []record.ExpiredFailures {
	isOld := func(f record.ExpiredFailures) bool { return f.Ended+record.Retention <= now }
	return slices.DeleteFunc(slices.Clone(e.list), isOld)
}
