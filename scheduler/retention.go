package scheduler

import (
	"cmp"

	"farm/internal/work/source"
)

// retentionStore keeps the finished tasks and jobs, and decides when they go. With each one it releases the
// checkpoints, files and chunks that it holds. It never changes a live task or an open job.
//
// Finished tasks and jobs are in one of three places:
//
//   - In a list, from which the oldest expire first (see retention_finished.go). This is the cheapest place.
//   - On a shelf, if other tasks must not displace them (see retention_outcome.go).
//   - Among the kept tasks, after their retention period (see retention_kept.go): a task that is still needed
//     remains, and so does a task of a long job.
//
// A task can move down this order, but never up. Below the level RetentionByOutcome there are no shelves, and tasks
// with a retention period of their own are kept tasks.
type retentionStore struct {
	rec      Records
	finished finishedList
	shelves  shelves
	kept     keptTasks
	parked   parkedTasks
	expired  expiredFailures
	limits   retentionLimits
	observer Observer // see State.Observe

	live        liveWork
	steps       *stepStore      // only read, see retention_setup.go
	deployments *deploymentList // only read, see retention_lasting.go

	// The parts in which finished tasks and jobs hold data.
	blobs       *blobStore
	checkpoints *checkpointList
	unfinished  unfinishedTasks
}

// liveWork has the parts of State that tell whether a finished task is still needed. retentionStore only reads them.
type liveWork struct {
	tasks       taskTable
	jobs        *jobTable
	pipelines   *Pipelines
	unfolded    map[string]bool
	folds       map[string]int // see liveList.folds
	descendants map[string]int // see liveList.descendants
	dependents  map[string]int // see dependencies.count
}

func newRetentionStore(rec Records, live liveWork, blobs *blobStore, checkpoints *checkpointList) retentionStore {
	return retentionStore{
		rec:         rec,
		finished:    finishedList{rec: rec},
		shelves:     shelves{rec: rec, byName: map[string]*shelf{}},
		kept:        keptTasks{rec: rec, byID: map[string]*kept{}},
		parked:      parkedTasks{rec: rec, byQueue: map[string]uint64{}},
		expired:     expiredFailures{rec: rec},
		limits:      usualRetentionLimits(),
		observer:    noObserver{},
		live:        live,
		blobs:       blobs,
		checkpoints: checkpoints,
		unfinished:  unfinishedTasks{rec},
	}
}

// settle writes the changed totals and the last page of the list.
func (r *retentionStore) settle() {
	r.finished.settle()
	r.shelves.settle()
}

func (r *retentionStore) task(id string) *TaskRecord { return r.live.tasks.find(id) }

func (r *retentionStore) job(id string) *Job { return r.live.jobs.find(id) }

// retainTask keeps a task that has just become final. size is the result of TaskRecord.retainedBytes.
func (r *retentionStore) retainTask(t *TaskRecord, size uint64, at moment) {
	r.observer.Retained(t)
	if t.State == Succeeded {
		r.checkpoints.remove(t.ID)
	}
	kind, keep := byte(listedTask), t.timing().Keep
	hasTie := t.Source().Tied() || t.Source() == source.Request
	isInOtherRecords := t.listingKeys() != nil || t.sequels().watched != 0
	if t.hasValues() || t.hasFurtherRecords() || isInOtherRecords || hasTie {
		kind = listedLarge
	}
	if t.parked() {
		kind = listedParked
	}
	r.parked.add(t, 1)
	for _, key := range t.listingKeys() {
		r.rec.Put(key, append([]byte{recordVersion}, t.ID...))
	}
	reusableTasks{r.rec}.add(t, at.level)
	r.dismissRepaired(t, at.level)
	if at.level >= RetentionByOutcome {
		r.retainByOutcome(t, listed{kind: kind, at: at.now, size: size, id: t.ID}, at)
		return
	}
	if keep == 0 {
		r.retain(kind, t.ID, size, at)
		return
	}
	r.kept.add(&kept{id: t.ID, ended: at.now, until: at.now + keep, size: size})
	for n := 0; n < maxExpiredTasks && r.kept.full(); n++ {
		if !r.expireSoonest(at) && at.level >= OrderedFolds {
			return
		}
	}
}

// hasValues reports whether a finished task has a large result, attachments, output files or a reusable result.
func (t *TaskRecord) hasValues() bool {
	return t.LargeResult != nil || t.holds() || t.OutputFiles() != nil || t.reusable()
}

// hasOnlyFurtherRecords reports whether a task is listed as large only because of its body or history. Limits displace it like an ordinary task.
func (t *TaskRecord) hasOnlyFurtherRecords() bool { return t.hasFurtherRecords() && !t.hasValues() }

// retainJob keeps a job that has just ended. size is that of its record.
func (r *retentionStore) retainJob(j *Job, size uint64, at moment) {
	if at.level < RetentionByOutcome {
		r.retain(listedJob, j.ID, size, at)
		return
	}
	r.shelveJob(j, size)
	r.expireShelved(displacedByOne, at)
}

// displacedByOne is the number of entries that the end of a task or job removes, to limit the work for a log entry.
const displacedByOne = 2

// retain appends a finished task or job to the list and removes the oldest ones that exceed a limit.
func (r *retentionStore) retain(kind byte, id string, size uint64, at moment) {
	l := &listed{kind: kind, at: at.now, size: size, id: id}
	r.finished.add(l)
	if l.isResult() {
		r.expireShelved(displacedByOne, at)
	}
	for range displacedByOne {
		if !r.expireOldest(at) {
			return
		}
	}
}

// listCrowded reports whether the list, which must not be empty, must lose its oldest entry whatever its age is.
func (r *retentionStore) listCrowded() bool {
	return r.finished.min().kind == listedNothing || r.finished.total().exceeds(r.limits.class)
}

// expireOldest removes the oldest entry of the list if a limit requires it. It reports whether it
// did.
func (r *retentionStore) expireOldest(at moment) bool {
	f := &r.finished
	if f.first == f.next || at.paused {
		return false
	}
	aged := f.min().at+Retention <= at.now
	if !aged && !r.listCrowded() {
		return false
	}
	if at.level >= RetentionByOutcome && r.shelveOldest(aged, at) {
		return true
	}
	if until := r.keepsSetup(f.min(), at); until != 0 {
		setup := shelved{*f.min(), until, setupShelf}
		f.removeMin()
		r.shelves.add(setup)
		return true
	}
	if !r.dismiss(f.min(), aged, at) {
		return false
	}
	f.removeMin()
	return true
}

// dismiss removes the task or job of an entry that leaves the list or a shelf. A task that must remain becomes a kept
// one. aged means that its retention period is over. dismiss returns false if the next call must remove the rest.
func (r *retentionStore) dismiss(l *listed, aged bool, at moment) bool {
	switch {
	case l.kind == listedJob:
		return r.expireJob(l.id, at)
	case l.kind == listedNothing, r.isOverwritten(l.id, l.at, at):
		return true
	}
	var forJob int64
	// A busy farm removes a task for each one that ends. It does not read the records of ordinary ones.
	mayStay := aged || (l.isLarge() && !r.task(l.id).hasOnlyFurtherRecords())
	if mayStay && r.kept.canKeepForJob(l.size) {
		forJob = r.keptForJob(l.id, at)
	}
	switch {
	case forJob > at.now:
		r.kept.add(&kept{id: l.id, ended: l.at, until: forJob, size: l.size})
	case (l.kind == listedParked || l.kind == listedLarge) && r.keptForObject(r.task(l.id), at):
		r.kept.add(&kept{id: l.id, ended: l.at, until: at.now + wantedExtension, size: l.size, wanted: true})
	case at.level >= OrderedFolds && r.needed(l.id, at), l.kind == listedLarge && r.keptForReply(r.task(l.id)):
		r.kept.add(&kept{id: l.id, ended: l.at, until: at.now + neededExtension, size: l.size})
	case l.kind == listedParked || l.isLarge():
		r.expireTask(l.id, at)
	default:
		r.checkpoints.remove(l.id)
		r.observer.Removed(l.id, l.at)
		r.rec.Delete(l.key())
	}
	return true
}

// expireJob removes the records of a finished job. It returns false if the next call must remove the rest.
func (r *retentionStore) expireJob(id string, at moment) bool {
	if !r.unfinished.removeExpired(id) {
		return false
	}
	if r.blobs.files.bytes > 0 {
		r.blobs.releaseJob(r.job(id), at.now)
	}
	r.deleteJob(id, at)
	return true
}

// deleteJob removes the record of a finished job that cannot be opened again.
func (r *retentionStore) deleteJob(id string, at moment) {
	if at.level >= StagedJobs {
		r.live.pipelines.unlink(r.job(id))
	}
	r.rec.Delete("h/" + id)
	if at.level >= RetentionByOutcome {
		r.rec.Delete(jobKeepPrefix + id)
	}
}

// maxExpiredTasks is the number of expired tasks that one log entry removes. The next entry
// removes more.
const maxExpiredTasks = 1000

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their Retention
// is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * second

// keptForJob returns the time until which a finished task remains because of its job, or 0. If the job has not
// ended, the caller must ask again at that time.
func (r *retentionStore) keptForJob(task string, at moment) int64 {
	if at.level < WholeJobs {
		return 0
	}
	if r.live.pipelines.holdsTask(task) {
		return at.now + heldExtension
	}
	t := mustTask(r.rec.Get("t/" + task))
	if t.Job == "" || t.timing().Keep != 0 {
		return 0
	}
	j := r.job(t.Job)
	if j == nil || j.Created > t.Submitted { // a later job can have the same ID
		return 0
	}
	return cmp.Or(j.Finished, at.now) + RetentionAfterJob
}

// expireKept removes the kept tasks whose time is over.
func (r *retentionStore) expireKept(at moment) {
	for n := 0; n < maxExpiredTasks && len(r.kept.byExpiry) > 0 && r.kept.byExpiry[0].until <= at.now; n++ {
		k := r.kept.byExpiry[0]
		// Unlike in isOverwritten, another end proves nothing, because k can be the only entry that is left.
		if isFoldID(k.id) && r.rec.Get("t/"+k.id) == nil {
			r.kept.remove(k)
			continue
		}
		if until := r.keptForJob(k.id, at); until > at.now {
			r.kept.extend(k, until)
			continue
		}
		r.expireSoonest(at)
	}
}

// listExpiresByTime reports whether time alone removes entries of the list. Below the level RetentionByOutcome only the
// end of a task lets older ones expire, unless the farm has files, which are too large to wait for that.
func (r *retentionStore) listExpiresByTime(at moment) bool {
	return at.level >= RetentionByOutcome || r.blobs.files.bytes > 0
}

// expire removes the finished tasks and jobs that are due.
func (r *retentionStore) expire(at moment) {
	r.expireKept(at)
	r.expireShelved(maxExpiredTasks, at)
	for n := 0; r.listExpiresByTime(at) && n < maxExpiredTasks && r.expireOldest(at); n++ {
	}
}

// neededExtension is the extension of the retention period for a task that is still needed, in
// nanoseconds.
const neededExtension = 60 * second

// expireSoonest removes the task whose own retention period ends first, and returns true. If the
// task is still needed, it extends the period and returns false.
func (r *retentionStore) expireSoonest(at moment) bool {
	k := r.kept.byExpiry[0]
	if r.keptForObject(r.task(k.id), at) {
		r.kept.extendWanted(k, max(k.until, at.now)+wantedExtension)
		return false
	}
	if r.needed(k.id, at) || r.keptForReply(r.task(k.id)) {
		r.kept.extend(k, max(k.until, at.now)+neededExtension)
		return false
	}
	r.kept.remove(k)
	r.expireTask(k.id, at)
	return true
}

// needed reports whether a finished task must be kept after its retention period: for the fold
// of its job, for a later job, or for a live task that depends on it.
func (r *retentionStore) needed(task string, at moment) bool {
	awaitsFold := r.live.unfolded[task] || r.live.hasFoldOf(task, at.level)
	return awaitsFold || r.live.pipelines.holdsTask(task) || (at.level >= KeptDependencies && r.live.dependents[task] > 0)
}

// expireTask removes a finished task that no user has asked to remove.
func (r *retentionStore) expireTask(id string, at moment) {
	t := r.removeFinished(id)
	r.expired.record(t, at)
	r.markExpiredMessage(t)
	r.releaseFinished(t, at)
}

// removeFinished removes the record of a finished task, and returns the task. Unless a retry follows, the
// caller must call releaseFinished.
func (r *retentionStore) removeFinished(id string) *TaskRecord {
	t := mustTask(r.rec.Get("t/" + id))
	r.parked.add(t, -1)
	r.deleteFinished(t)
	return t
}

// releaseFinished removes the body, history, checkpoints, attachments and output files of a removed task.
func (r *retentionStore) releaseFinished(t *TaskRecord, at moment) {
	t.deleteFurtherRecords(r.rec)
	tieRecords{r.rec}.release(t)
	r.checkpoints.remove(t.ID)
	r.blobs.releaseTask(t, at.now)
	r.blobs.files.release(t.OutputFiles(), 0)
}

// deleteFinished removes the record and the large result of a finished task.
func (r *retentionStore) deleteFinished(t *TaskRecord) {
	r.observer.Removed(t.ID, t.Finished)
	r.blobs.chunks.unpin(t.LargeResult)
	reusableTasks{r.rec}.remove(t)
	sequelList{r.rec}.unwatch(t)
	for _, key := range t.listingKeys() {
		r.rec.Delete(key)
	}
	r.rec.Delete("t/" + t.ID)
}

// removeRetained removes a finished task before its retention period ends.
func (r *retentionStore) removeRetained(t *TaskRecord) {
	if k := r.kept.byID[t.ID]; k != nil {
		followed := sequelList{r.rec}.of(t)
		r.kept.remove(k)
		r.removeFinished(t.ID) // it reads its own copy of the task, but the caller can revive t
		t.endWatch(followed)
		return
	}
	r.parked.add(t, -1)
	r.removeEntry(listedTask, t.ID, t.Finished)
	r.deleteFinished(t)
}

// removeEntry removes a task or job from its shelf or from the list. kind is listedTask or listedJob.
func (r *retentionStore) removeEntry(kind byte, id string, ended int64) {
	if !r.shelves.take(kind, id, ended) {
		r.finished.remove(kind, id, ended)
	}
}
