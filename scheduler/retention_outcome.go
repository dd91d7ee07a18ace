package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// From the level RetentionByOutcome on, the outcome of a task decides which other tasks can displace it:
//
//	class                   place                              at its limit
//	kept failures           a lastingShelf per destination     their senders wait, see retention_lasting.go
//	tasks with Keep         keepShelf                          submissions with Keep are refused
//	parked tasks            a failureShelf for each queue      the oldest of that queue go
//	other tasks of jobs     the list, and then resultShelf     the oldest of these go
//	jobs                    jobShelf                           the oldest jobs go
//	setups of loops         the list, and then setupShelf      further ones expire as usual
//	all other tasks         the list                           the oldest of the list go
//
// An entry of a shelf costs two records, and an entry of the list almost nothing. So the tasks of jobs begin in the list
// too, and move to their shelf only if the list displaces them. So do the tasks and jobs that have ended at a lower level.
// Tasks that got their own retention period at a lower level stay in keptTasks, from which nothing is displaced any more.

// Limits of finished tasks from the level RetentionByOutcome on. MaxFinished and MaxFinishedBytes apply separately to the
// list of finished tasks, to the tasks of jobs, to jobs, and to the failed tasks of each queue.
const (
	// MaxFailed and MaxFailedBytes limit the failed tasks of all queues. Beyond them, the queue with the most loses its oldest.
	MaxFailed      = 2 * MaxFinished
	MaxFailedBytes = 2 * MaxFinishedBytes
	// MaxWithKeep and MaxWithKeepBytes are the amount of finished tasks with their own retention period from which submissions of
	// such tasks are refused. Tasks that are live at that time are kept too.
	MaxWithKeep      = 2_000_000
	MaxWithKeepBytes = 4 << 30
)

// retentionLimits has the limits of finished tasks. Only tests use other values than the constants.
type retentionLimits struct{ class, failures, keep, lasting amount }

func usualRetentionLimits() retentionLimits {
	return retentionLimits{
		class:    amount{MaxFinished, MaxFinishedBytes},
		failures: amount{MaxFailed, MaxFailedBytes},
		keep:     amount{MaxWithKeep, MaxWithKeepBytes},
		lasting:  amount{MaxKeptFailures, MaxKeptFailureBytes},
	}
}

// beginOutcomes prepares the tasks that have ended at a lower level. It reads at most MaxKept of them.
func (r *retentionStore) beginOutcomes() {
	r.finished.beginOutcomes()
	for _, k := range r.kept.byExpiry {
		if k.until-k.ended <= Retention {
			continue
		}
		t := r.task(k.id)
		if j := r.job(t.Job); j != nil && j.Created <= t.Submitted {
			r.extendKeepOfJob(t)
		}
	}
}

// Tasks that are kept for at most briefKeep can exceed the limits by 1/briefShare. Clients read some variables with such
// tasks, which must not stop because others have asked for months.
const (
	briefKeep  = 60 * second
	briefShare = 4
)

// roomToKeep refuses a submission with its own retention period if the farm cannot promise that period.
func (r *retentionStore) roomToKeep(o *TaskOptions) Result {
	if o == nil || o.Keep == 0 {
		return Result{Code: OK}
	}
	has, limit := r.shelves.total(keepShelf), r.limits.keep
	if o.Keep <= briefKeep {
		limit = limit.plus(amount{limit.count / briefShare, limit.bytes / briefShare})
	}
	if has.count < limit.count && has.bytes < limit.bytes {
		return Result{Code: OK}
	}
	return crowded("the farm cannot promise to keep the task: it has %d finished tasks of %d MiB with a retention period of their own, "+
		`and the limits are %d tasks and %d MiB; submit it without that period, wait until others expire, or use "farm task remove --force"`,
		has.count, has.bytes>>20, limit.count, limit.bytes>>20)
}

// retainByOutcome keeps a task that has just become final. l is its entry.
func (r *retentionStore) retainByOutcome(t *TaskRecord, l listed, at moment) {
	switch keep := t.timing().Keep; {
	case r.lasts(t, at.level):
		r.shelveLasting(t, l, l.at+cmp.Or(keep, Retention))
	case keep != 0:
		r.extendKeepOfJob(t)
		r.shelves.add(shelved{l, l.at + keep, keepShelf})
	case t.parked():
		r.shelveFailure(l, t.Options.queue(), at)
	case t.Job == "":
		r.retain(l.kind, l.id, l.size, at)
	case l.kind == listedLarge:
		r.retain(listedLargeResult, l.id, l.size, at)
	default:
		r.retain(listedResult, l.id, l.size, at)
	}
}

// shelveFailure keeps a parked task, and displaces older ones if a limit requires it.
func (r *retentionStore) shelveFailure(l listed, queue string, at moment) {
	own := r.shelves.add(shelved{l, l.at + Retention, r.shelves.forFailures(queue)})
	for range maxExpiredTasks {
		h := r.crowdedFailures(own)
		if h == nil || h.count == 1 { // an empty shelf would forget its cut
			return
		}
		if oldest := h.head[0]; !r.keepIfLasting(oldest, at) {
			h.cut = max(h.cut, oldest.at)
			r.unshelve(oldest, at)
		}
	}
}

// crowdedFailures returns the shelf that must lose a failed task after own has got one, or nil.
func (r *retentionStore) crowdedFailures(own *shelf) *shelf {
	switch all := r.shelves.failures; {
	case own.exceeds(r.limits.class):
		return own
	case all.count > r.limits.failures.count:
		return r.shelves.mostFailures(func(a amount) uint64 { return a.count })
	case all.bytes > r.limits.failures.bytes:
		return r.shelves.mostFailures(func(a amount) uint64 { return a.bytes })
	}
	return nil
}

// jobKeepPrefix begins the key of the record with the longest retention period of the tasks of a job. Only jobs for which
// it exceeds Retention have one.
const jobKeepPrefix = "FJ/"

func (r *retentionStore) keepOfJob(job string) int64 {
	keep, err := readNumber(r.rec.Get(jobKeepPrefix + job))
	if err != nil {
		panic("scheduler: retention period of a job: " + err.Error())
	}
	return int64(keep)
}

// extendKeepOfJob makes the job of a finished task stay as long as the task, because results are read through their job.
func (r *retentionStore) extendKeepOfJob(t *TaskRecord) {
	if keep := t.timing().Keep; t.Job != "" && keep > Retention && keep > r.keepOfJob(t.Job) {
		r.rec.Put(jobKeepPrefix+t.Job, wire.AppendUint([]byte{recordVersion}, uint64(keep)))
	}
}

// shelveJob keeps a finished job. size is that of its record.
func (r *retentionStore) shelveJob(j *Job, size uint64) {
	l := listed{kind: listedJob, at: j.Finished, size: size, id: j.ID}
	if keep := r.keepOfJob(j.ID); keep != 0 {
		r.shelves.add(shelved{l, l.at + keep, keepShelf})
		return
	}
	r.shelves.add(shelved{l, l.at + Retention, jobShelf})
}

// shelveOldest moves the oldest entry of the list, which is due, to a shelf if it must stay. It reports whether it did.
func (r *retentionStore) shelveOldest(aged bool, at moment) bool {
	f := &r.finished
	l := *f.min()
	result := l.isResult()
	switch {
	case l.kind == listedJob:
		f.removeMin()
		r.shelveJob(r.job(l.id), l.size)
		return true
	case aged || l.kind == listedNothing:
		return false
	case l.kind == listedParked:
		f.removeMin()
		r.shelveFailure(l, r.task(l.id).Options.queue(), at)
		return true
	case f.first < f.outcomesFrom:
		result = r.task(l.id).Job != ""
	}
	switch {
	case !result:
		f.recordCut(&f.cutTasks, l.at)
	case r.resultsCrowded() && r.shelves.byName[resultShelf] == nil: // it is the oldest of too many
		f.recordCut(&f.cutResults, l.at)
	default:
		f.removeMin()
		r.shelves.add(shelved{l, l.at + Retention, resultShelf})
		return true
	}
	return false
}

// results returns the amount of the tasks of jobs, in the list and on their shelf.
func (r *retentionStore) results() amount {
	return r.finished.results.plus(r.shelves.total(resultShelf))
}

func (r *retentionStore) resultsCrowded() bool { return r.results().exceeds(r.limits.class) }

// nextOffShelf returns an entry of a shelf that has expired or exceeds a limit of jobs, or nil.
func (r *retentionStore) nextOffShelf(at moment) *shelved {
	if e := r.shelves.first(); e == nil || e.until <= at.now {
		return e
	}
	if h := r.shelves.byName[resultShelf]; h != nil && r.resultsCrowded() {
		return &h.head[0]
	}
	if h := r.shelves.byName[jobShelf]; h != nil && h.exceeds(r.limits.class) {
		return &h.head[0]
	}
	return nil
}

// expireShelved removes entries of the shelves that are due, but no more than most.
func (r *retentionStore) expireShelved(most int, at moment) {
	for range most {
		e := r.nextOffShelf(at)
		if e == nil || at.paused {
			return
		}
		if e.until > at.now {
			r.finished.recordCut(&r.finished.cutResults, e.at)
		}
		if !r.unshelve(*e, at) {
			return
		}
	}
}

// unshelve removes an entry of a shelf with its task or job. It returns false if the next call must remove the rest.
func (r *retentionStore) unshelve(e shelved, at moment) bool {
	if r.keepIfLasting(e, at) {
		return true
	}
	if e.kind == listedJob && r.live.pipelines.isHeld(e.id) {
		r.shelves.remove(e)
		r.shelves.add(shelved{e.listed, max(e.until, at.now) + heldExtension, e.shelf})
		return true
	}
	if until := r.keepsSetup(&e.listed, at); until != 0 {
		r.shelves.remove(e)
		r.shelves.add(shelved{e.listed, until, setupShelf})
		return true
	}
	if !r.dismiss(&e.listed, e.until <= at.now, at) {
		return false
	}
	r.shelves.remove(e)
	return true
}

// nextExpiry returns the log time at which a finished task or job must go, or 0. The list expires in steps of a
// minute, so that it needs few log entries.
func (r *retentionStore) nextExpiry(at moment) int64 {
	const minute = 60 * second
	var times [3]int64
	due := times[:0]
	if f := &r.finished; r.listExpiresByTime(at) && f.first < f.next {
		due = append(due, (f.min().at+Retention)/minute*minute+minute)
		if at.level >= RetentionByOutcome && r.listCrowded() {
			return at.now
		}
	}
	if r.nextOffShelf(at) != nil {
		return at.now
	}
	if e := r.shelves.first(); e != nil && e.until != forever {
		due = append(due, e.until)
	}
	if len(r.kept.byExpiry) > 0 {
		due = append(due, r.kept.byExpiry[0].until)
	}
	if len(due) == 0 {
		return 0
	}
	return max(slices.Min(due), at.now)
}
