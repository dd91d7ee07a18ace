package retention

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Work that has just ended gets its entry here: in the list, or in a retention class that other
// work cannot displace. doc.go has the table of these places. A task's Keep is a retention period
// that its submission has asked for, and a parked task has failed and awaits a retry or a removal.
// Each new entry can displace a few old ones, so that the limits hold without a long pause in the
// log.

// RetainTask keeps a task that has just become final. size is the result of Task.RetainedBytes.
func (r *Store) RetainTask(task *record.Task, size uint64, at record.Moment) {
	r.Observer.Retained(task)
	if task.State == record.Succeeded { // no retry will continue from a checkpoint
		r.checkpoints.Remove(task.ID)
	}
	entry := listEntry{kind: listedKind(task), at: at.Now, size: size, id: task.ID}
	r.parked.count(task, 1)
	for _, key := range task.ListingKeys() {
		r.rec.Put(key, encodeID(task.ID))
	}
	active.NewReusableTasks(r.rec).Add(task, at.Level)
	r.updateCache(task, at)
	r.dismissRepaired(task, at.Level)
	if at.Level >= since.RetentionByOutcome {
		r.retainByOutcome(task, entry, at)
	} else {
		r.retainWithoutClasses(task, entry, at)
	}
}

// listedKind returns the kind of entry for a finished task. The kind listedLarge makes the expiry
// read the task's record. It must do so if the task holds anything, and whenever other records
// refer to the task: its binding as a named timer, reply or request, or an index.
func listedKind(task *record.Task) byte {
	hasBinding := task.Source().Bound() || task.Source() == source.Request
	isInIndex := task.ListingKeys() != nil || task.LaterEvents().Watched != 0
	switch {
	case task.Parked():
		return listedParked
	case hasValues(task) || task.HasFurtherRecords() || isInIndex || hasBinding:
		return listedLarge
	}
	return listedTask
}

// hasValues reports whether a finished task has a large result, attachments, output files or a
// reusable result.
func hasValues(task *record.Task) bool {
	return task.LargeResult != nil || task.HoldsAttachments() || task.ProductFiles() != nil || task.Reusable()
}

// retainByOutcome chooses the place for l, the entry of a task that has just become final.
func (r *Store) retainByOutcome(t *record.Task, l listEntry, at record.Moment) {
	switch keep := t.Timing().Keep; {
	case r.IsKeptFailure(t, at.Level):
		r.retainKeptFailure(t, l, l.at+cmp.Or(keep, record.Retention))
	case keep != 0:
		r.extendKeepOfJob(t)
		r.classes.add(classEntry{l, l.at + keep, keepClass})
	case t.Parked():
		r.retainFailure(l, t.Options.QueueName(), at)
	case t.Job == "":
		r.retain(l.kind, l.id, l.size, at)
	case l.kind == listedLarge:
		r.retain(listedLargeResult, l.id, l.size, at)
	default:
		r.retain(listedResult, l.id, l.size, at)
	}
}

// retainWithoutClasses takes the place of retainByOutcome below the level RetentionByOutcome. A
// task with a Keep then becomes a kept task, and displaces those that would expire next.
func (r *Store) retainWithoutClasses(task *record.Task, entry listEntry, at record.Moment) {
	keep := task.Timing().Keep
	if keep == 0 {
		r.retain(entry.kind, entry.id, entry.size, at)
		return
	}
	r.kept.add(&keptTask{id: entry.id, ended: at.Now, until: at.Now + keep, size: entry.size})
	for n := 0; n < maxExpiredTasks && r.kept.total().exceeds(r.Limits.Kept); n++ {
		// From the level OrderedFolds on, a task that is still wanted or needed ends the loop.
		if removed := r.expireOrExtendKept(at); !removed && at.Level >= since.OrderedFolds {
			return
		}
	}
}

// retain appends a finished task or job to the list and removes the oldest ones that exceed a
// limit.
func (r *Store) retain(kind byte, id string, size uint64, at record.Moment) {
	entry := &listEntry{kind: kind, at: at.Now, size: size, id: id}
	r.list.add(entry)
	if entry.isResult() { // the limit of results also counts those in their class, which are older
		r.expireClassEntries(maxDisplacedAtOnce, at)
	}
	for range maxDisplacedAtOnce {
		if !r.expireOldest(at) {
			return
		}
	}
}

// maxDisplacedAtOnce is the number of entries that the end of a task or job removes, to limit the
// work for a log entry.
const maxDisplacedAtOnce = 2

// retainFailure keeps a parked task, and displaces older ones if a limit requires it.
func (r *Store) retainFailure(entry listEntry, queue string, at record.Moment) {
	grown := r.classes.add(classEntry{listEntry: entry, until: entry.at + record.Retention, class: r.classes.classOfParked(queue)})
	for range maxExpiredTasks {
		overLimit := r.failureClassOverLimit(grown)
		// The last entry stays, because an empty class is removed, and would forget its cut.
		if overLimit == nil || overLimit.Count == 1 {
			return
		}
		oldest := overLimit.head[0]
		if r.stayIfKeptFailure(oldest, at) {
			continue // it has moved to the class of its destination
		}
		overLimit.cut = max(overLimit.cut, oldest.at)
		r.removeFromClass(oldest, at)
	}
}

// failureClassOverLimit returns the class that must lose a parked task after the given class has
// grown, or nil. At the limit of all queues together, that is the class with the most.
func (r *Store) failureClassOverLimit(grown *class) *class {
	switch all := r.classes.parked; {
	case grown.exceeds(r.Limits.Class):
		return grown
	case all.Count > r.Limits.Failures.Count:
		return r.classes.largestParkedClass(func(a Amount) uint64 { return a.Count })
	case all.Bytes > r.Limits.Failures.Bytes:
		return r.classes.largestParkedClass(func(a Amount) uint64 { return a.Bytes })
	}
	return nil
}

// RetainJob keeps a job that has just ended. size is that of its record.
func (r *Store) RetainJob(job *record.Job, size uint64, at record.Moment) {
	if at.Level < since.RetentionByOutcome {
		r.retain(listedJob, job.ID, size, at)
		return
	}
	r.retainJobInClass(job, size)
	r.expireClassEntries(maxDisplacedAtOnce, at)
}

// retainJobInClass keeps a finished job. size is that of its record.
func (r *Store) retainJobInClass(job *record.Job, size uint64) {
	entry := listEntry{kind: listedJob, at: job.Finished, size: size, id: job.ID}
	if keep := r.keepOfJob(job.ID); keep != 0 {
		r.classes.add(classEntry{listEntry: entry, until: entry.at + keep, class: keepClass})
		return
	}
	r.classes.add(classEntry{listEntry: entry, until: entry.at + record.Retention, class: jobClass})
}

// jobKeepPrefix begins the key of the record with the longest retention period of the tasks of a
// job. Only jobs for which it exceeds Retention have one.
const jobKeepPrefix = "FJ/"

// keepOfJob returns the retention period of a job if it is longer than the usual one, or 0.
func (r *Store) keepOfJob(job string) int64 {
	keep, err := record.ReadNumber(r.rec.Get(jobKeepPrefix + job))
	if err != nil {
		panic("scheduler: retention period of a job: " + err.Error())
	}
	return int64(keep)
}

// extendKeepOfJob makes the job of a finished task stay as long as the task, because results are
// read through their job.
func (r *Store) extendKeepOfJob(task *record.Task) {
	if keep := task.Timing().Keep; task.Job != "" && keep > record.Retention && keep > r.keepOfJob(task.Job) {
		r.rec.Put(jobKeepPrefix+task.Job, wire.AppendUint([]byte{record.RecordVersion}, uint64(keep)))
	}
}

// Tasks that are kept for at most briefKeep can exceed the limits by 1/briefDivisor. Clients read
// some variables with such tasks, which must not stop because others have asked for months.
const (
	briefKeep    = 60 * record.Second
	briefDivisor = 4
)

// KeepAllowed refuses a submission with its own retention period if the farm cannot promise that
// period.
func (r *Store) KeepAllowed(options *record.TaskOptions) record.Result {
	if options == nil || options.Keep == 0 {
		return record.Result{Code: record.OK}
	}
	used, limit := r.classes.total(keepClass), r.Limits.Keep
	if options.Keep <= briefKeep {
		limit = limit.plus(Amount{Count: limit.Count / briefDivisor, Bytes: limit.Bytes / briefDivisor})
	}
	if !used.reaches(limit) {
		return record.Result{Code: record.OK}
	}
	return record.RefuseTemporarily("the farm cannot promise to keep the task: it has %d finished tasks of %d MiB with a retention period of their own, "+
		`and the limits are %d tasks and %d MiB; submit it without that period, wait until others expire, or use "farm task remove --force"`,
		used.Count, used.Bytes>>20, limit.Count, limit.Bytes>>20)
}

// BeginOutcomes must be called when the feature level rises to RetentionByOutcome. It lets each job
// stay as long as its kept tasks with a long Keep. It reads at most MaxKept tasks.
func (r *Store) BeginOutcomes() {
	r.list.beginOutcomes()
	for _, kept := range r.kept.byExpiry {
		if kept.until-kept.ended <= record.Retention {
			continue
		}
		task := r.task(kept.id)
		if job := r.job(task.Job); job != nil && job.Created <= task.Submitted { // a later job can have the same ID
			r.extendKeepOfJob(task)
		}
	}
}
