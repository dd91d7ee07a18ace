package retention

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Work that has just ended gets its entry here. The package documentation has the table of places.
// Each new entry can displace a few old ones, so that the limits hold without a long pause in the
// log.

// RetainTask keeps a task that has just become final. size is the result of Task.RetainedBytes.
func (r *Store) RetainTask(t *record.Task, size uint64, at record.Moment) {
	r.Observer.Retained(t)
	if t.State == record.Succeeded {
		r.checkpoints.Remove(t.ID)
	}
	kind, keep := byte(listedTask), t.Timing().Keep
	// The kind listedLarge makes the expiry read the task's record. It must do so whenever other
	// records refer to the task: its binding as a named timer, reply or request, or an index.
	hasBinding := t.Source().Bound() || t.Source() == source.Request
	isInOtherRecords := t.ListingKeys() != nil || t.LaterEvents().Watched != 0
	if hasValues(t) || t.HasFurtherRecords() || isInOtherRecords || hasBinding {
		kind = listedLarge
	}
	if t.Parked() {
		kind = listedParked
	}
	r.parked.add(t, 1)
	for _, key := range t.ListingKeys() {
		r.rec.Put(key, append([]byte{record.RecordVersion}, t.ID...))
	}
	active.NewReusableTasks(r.rec).Add(t, at.Level)
	r.dismissRepaired(t, at.Level)
	if at.Level >= since.RetentionByOutcome {
		r.retainByOutcome(t, listEntry{kind: kind, at: at.Now, size: size, id: t.ID}, at)
		return
	}
	if keep == 0 {
		r.retain(kind, t.ID, size, at)
		return
	}
	r.kept.add(&keptTask{id: t.ID, ended: at.Now, until: at.Now + keep, size: size})
	for n := 0; n < maxExpiredTasks && r.kept.total().exceeds(r.Limits.Kept); n++ {
		if !r.expireSoonest(at) && at.Level >= since.OrderedFolds {
			return
		}
	}
}

// hasValues reports whether a finished task has a large result, attachments, output files or a
// reusable result.
func hasValues(t *record.Task) bool {
	return t.LargeResult != nil || t.Holds() || t.OutputFiles() != nil || t.Reusable()
}

// retainByOutcome keeps a task that has just become final. l is its entry.
func (r *Store) retainByOutcome(t *record.Task, l listEntry, at record.Moment) {
	switch keep := t.Timing().Keep; {
	case r.IsKeptFailure(t, at.Level):
		r.retainLasting(t, l, l.at+cmp.Or(keep, record.Retention))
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

// retain appends a finished task or job to the list and removes the oldest ones that exceed a
// limit.
func (r *Store) retain(kind byte, id string, size uint64, at record.Moment) {
	l := &listEntry{kind: kind, at: at.Now, size: size, id: id}
	r.list.add(l)
	if l.isResult() {
		r.expireClassEntries(displacedByOne, at)
	}
	for range displacedByOne {
		if !r.expireOldest(at) {
			return
		}
	}
}

// displacedByOne is the number of entries that the end of a task or job removes, to limit the work
// for a log entry.
const displacedByOne = 2

// retainFailure keeps a parked task, and displaces older ones if a limit requires it.
func (r *Store) retainFailure(l listEntry, queue string, at record.Moment) {
	own := r.classes.add(classEntry{l, l.at + record.Retention, r.classes.forFailures(queue)})
	for range maxExpiredTasks {
		c := r.crowdedFailures(own)
		if c == nil || c.Count == 1 { // an empty class would forget when it has displaced a task
			return
		}
		if oldest := c.head[0]; !r.keepIfLasting(oldest, at) {
			c.cut = max(c.cut, oldest.at)
			r.removeFromClass(oldest, at)
		}
	}
}

// crowdedFailures returns the retention class that must lose a failed task after own has got one,
// or nil.
func (r *Store) crowdedFailures(own *class) *class {
	switch all := r.classes.failures; {
	case own.exceeds(r.Limits.Class):
		return own
	case all.Count > r.Limits.Failures.Count:
		return r.classes.mostFailures(func(a Amount) uint64 { return a.Count })
	case all.Bytes > r.Limits.Failures.Bytes:
		return r.classes.mostFailures(func(a Amount) uint64 { return a.Bytes })
	}
	return nil
}

// RetainJob keeps a job that has just ended. size is that of its record.
func (r *Store) RetainJob(j *record.Job, size uint64, at record.Moment) {
	if at.Level < since.RetentionByOutcome {
		r.retain(listedJob, j.ID, size, at)
		return
	}
	r.retainJobInClass(j, size)
	r.expireClassEntries(displacedByOne, at)
}

// retainJobInClass keeps a finished job. size is that of its record.
func (r *Store) retainJobInClass(j *record.Job, size uint64) {
	l := listEntry{kind: listedJob, at: j.Finished, size: size, id: j.ID}
	if keep := r.keepOfJob(j.ID); keep != 0 {
		r.classes.add(classEntry{l, l.at + keep, keepClass})
		return
	}
	r.classes.add(classEntry{l, l.at + record.Retention, jobClass})
}

// jobKeepPrefix begins the key of the record with the longest retention period of the tasks of a
// job. Only jobs for which it exceeds Retention have one.
const jobKeepPrefix = "FJ/"

func (r *Store) keepOfJob(job string) int64 {
	keep, err := record.ReadNumber(r.rec.Get(jobKeepPrefix + job))
	if err != nil {
		panic("scheduler: retention period of a job: " + err.Error())
	}
	return int64(keep)
}

// extendKeepOfJob makes the job of a finished task stay as long as the task, because results are
// read through their job.
func (r *Store) extendKeepOfJob(t *record.Task) {
	if keep := t.Timing().Keep; t.Job != "" && keep > record.Retention && keep > r.keepOfJob(t.Job) {
		r.rec.Put(jobKeepPrefix+t.Job, wire.AppendUint([]byte{record.RecordVersion}, uint64(keep)))
	}
}

// Tasks that are kept for at most briefKeep can exceed the limits by 1/briefShare. Clients read
// some variables with such tasks, which must not stop because others have asked for months.
const (
	briefKeep  = 60 * record.Second
	briefShare = 4
)

// KeepAllowed refuses a submission with its own retention period if the farm cannot promise that
// period.
func (r *Store) KeepAllowed(o *record.TaskOptions) record.Result {
	if o == nil || o.Keep == 0 {
		return record.Result{Code: record.OK}
	}
	has, limit := r.classes.total(keepClass), r.Limits.Keep
	if o.Keep <= briefKeep {
		limit = limit.plus(Amount{limit.Count / briefShare, limit.Bytes / briefShare})
	}
	if has.Count < limit.Count && has.Bytes < limit.Bytes {
		return record.Result{Code: record.OK}
	}
	return record.Crowded("the farm cannot promise to keep the task: it has %d finished tasks of %d MiB with a retention period of their own, "+
		`and the limits are %d tasks and %d MiB; submit it without that period, wait until others expire, or use "farm task remove --force"`,
		has.Count, has.Bytes>>20, limit.Count, limit.Bytes>>20)
}

// BeginOutcomes follows the rise to the level RetentionByOutcome. It lets each job stay as long as
// its kept tasks with a long Keep. It reads at most MaxKept tasks.
func (r *Store) BeginOutcomes() {
	r.list.beginOutcomes()
	for _, k := range r.kept.byExpiry {
		if k.until-k.ended <= record.Retention {
			continue
		}
		t := r.task(k.id)
		if j := r.job(t.Job); j != nil && j.Created <= t.Submitted {
			r.extendKeepOfJob(t)
		}
	}
}
