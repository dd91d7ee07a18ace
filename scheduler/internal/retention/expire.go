package retention

import (
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Each finished task and job has an entry in one of three places: the list, a retention class, or
// the kept tasks (see doc.go). An entry leaves its place when it has aged, which means that its
// time is over, or when a limit displaces it. Its task then either moves to a safer place, or goes
// with all that it holds. For example, the result of a long job leaves the list after a week, and
// becomes a kept task until three days after the end of that job.
//
//	expireOldest        takes the oldest entry of the list, and may move it to a class
//	expireClassEntries  takes the due entries of the classes
//	removeOrKeep        makes the task of either entry a kept task, or removes it
//	deleteFinished      removes the record, and ReleaseFinished what the task holds
//
// The kept tasks expire in kept.go.

// Expire removes the finished tasks and jobs that are due.
func (r *Store) Expire(at record.Moment) {
	r.expireKept(at)
	r.expireClassEntries(maxExpiredTasks, at)
	for range maxExpiredTasks {
		if !r.listExpiresByTime(at) || !r.expireOldest(at) {
			return
		}
	}
}

// maxExpiredTasks is the number of expired tasks that one log entry removes from each place. The
// next log entry removes more.
const maxExpiredTasks = 1000

// NextExpiry returns the log time at which a finished task or job must go, or 0. The list expires
// in steps of a minute, so that it needs few log entries.
func (r *Store) NextExpiry(at record.Moment) int64 {
	const minute = 60 * record.Second
	due := make([]int64, 0, 3) // one time for each place
	if r.listExpiresByTime(at) && !r.list.isEmpty() {
		expiry := r.list.oldestEntry().at + record.Retention
		nextFullMinute := expiry/minute*minute + minute
		due = append(due, nextFullMinute)
		if at.Level >= since.RetentionByOutcome && r.listMustShrink() {
			return at.Now
		}
	}
	if r.nextToLeaveClass(at) != nil {
		return at.Now
	}
	if entry := r.classes.first(); entry != nil && entry.until != forever {
		due = append(due, entry.until)
	}
	if len(r.kept.byExpiry) > 0 {
		due = append(due, r.kept.byExpiry[0].until)
	}
	if len(due) == 0 {
		return 0
	}
	return max(slices.Min(due), at.Now)
}

// listExpiresByTime reports whether time alone removes entries of the list. Below the level
// RetentionByOutcome only the end of a task lets older ones expire, unless the farm has files,
// which are too large to wait for that.
func (r *Store) listExpiresByTime(at record.Moment) bool {
	return at.Level >= since.RetentionByOutcome || r.blobs.Files.Bytes() > 0
}

// expireOldest takes the oldest entry out of the list if it has aged, or if a limit requires it. It
// reports whether it did.
func (r *Store) expireOldest(at record.Moment) bool {
	list := &r.list
	// Nothing expires while the farm is paused after a restore.
	if list.isEmpty() || at.Paused {
		return false
	}
	aged := list.oldestEntry().at+record.Retention <= at.Now
	if !aged && !r.listMustShrink() {
		return false
	}
	if at.Level >= since.RetentionByOutcome && r.moveOldestToClass(aged, at) {
		return true
	}
	// A task that has prepared a namespace stays as long as the loop that runs there.
	if until := r.setupKeptUntil(list.oldestEntry(), at); until != 0 {
		setup := classEntry{listEntry: *list.oldestEntry(), until: until, class: setupClass}
		list.removeOldest()
		r.classes.add(setup)
		return true
	}
	if !r.removeOrKeep(list.oldestEntry(), aged, at) {
		return false
	}
	list.removeOldest()
	return true
}

// listMustShrink reports whether the list, which must not be empty, must lose its oldest entry
// whatever its age is.
func (r *Store) listMustShrink() bool {
	return r.list.oldestEntry().kind == listedGap || r.list.total().exceeds(r.Limits.Class)
}

// moveOldestToClass moves the oldest entry of the list, which is due, to a retention class if it
// must stay. It reports whether it did. If the entry must go before it has aged, it records that
// cut for RealRetention.
func (r *Store) moveOldestToClass(aged bool, at record.Moment) bool {
	list := &r.list
	entry := *list.oldestEntry()
	// Jobs and parked tasks are in the list only if they have ended before there were classes.
	switch {
	case entry.kind == listedJob:
		list.removeOldest()
		r.retainJobInClass(r.job(entry.id), entry.size)
		return true
	case aged || entry.kind == listedGap:
		return false
	case entry.kind == listedParked:
		list.removeOldest()
		r.retainFailure(entry, r.task(entry.id).Options.QueueName(), at)
		return true
	}
	isOfJob := entry.isResult()
	if list.first < list.outcomesFrom { // the entry is from an earlier level, so its kind does not tell
		isOfJob = r.task(entry.id).Job != ""
	}
	if !isOfJob {
		list.recordCut(&list.cutTasks, entry.at)
		return false
	}
	// If the results exceed their limit, the oldest must go. That is this one if their class is empty.
	if r.resultsExceedLimit() && r.classes.byName[resultClass] == nil {
		list.recordDisplacedResult(&entry)
		return false
	}
	list.removeOldest()
	r.classes.add(classEntry{listEntry: entry, until: entry.at + record.Retention, class: resultClass})
	return true
}

// recordDisplacedResult records for RealRetention that a limit has displaced the task of a job.
func (f *finishedList) recordDisplacedResult(l *listEntry) { f.recordCut(&f.cutResults, l.at) }

// resultsTotal returns the amount of the tasks of jobs, in the list and in their retention class.
func (r *Store) resultsTotal() Amount {
	return r.list.results.plus(r.classes.total(resultClass))
}

func (r *Store) resultsExceedLimit() bool { return r.resultsTotal().exceeds(r.Limits.Class) }

// expireClassEntries removes up to limit entries of the retention classes that are due.
func (r *Store) expireClassEntries(limit int, at record.Moment) {
	for range limit {
		entry := r.nextToLeaveClass(at)
		if entry == nil || at.Paused {
			return
		}
		if entry.until > at.Now { // a limit displaces this job or result
			r.list.recordCut(&r.list.cutResults, entry.at)
		}
		if !r.removeFromClass(*entry, at) {
			return
		}
	}
}

// nextToLeaveClass returns an entry of a retention class that has expired, or that exceeds the
// limit of jobs or of their tasks. It returns nil if there is none.
func (r *Store) nextToLeaveClass(at record.Moment) *classEntry {
	if entry := r.classes.first(); entry == nil || entry.until <= at.Now {
		return entry
	}
	if c := r.classes.byName[resultClass]; c != nil && r.resultsExceedLimit() {
		return &c.head[0]
	}
	if c := r.classes.byName[jobClass]; c != nil && c.exceeds(r.Limits.Class) {
		return &c.head[0]
	}
	return nil
}

// removeFromClass removes a due entry of a retention class with its task or job. If that must stay,
// it gets a new entry instead. done is false if a job is so large that a further call must remove
// the rest.
func (r *Store) removeFromClass(entry classEntry, at record.Moment) (done bool) {
	if r.stayIfKeptFailure(entry, at) {
		return true
	}
	// A later job of its pipeline may still need this job.
	if entry.kind == listedJob && r.live.Pipelines.IsHeld(entry.id) {
		r.classes.remove(entry)
		entry.until = max(entry.until, at.Now) + heldExtension
		r.classes.add(entry)
		return true
	}
	if until := r.setupKeptUntil(&entry.listEntry, at); until != 0 {
		r.classes.remove(entry)
		r.classes.add(classEntry{listEntry: entry.listEntry, until: until, class: setupClass})
		return true
	}
	aged := entry.until <= at.Now
	if !r.removeOrKeep(&entry.listEntry, aged, at) {
		return false
	}
	r.classes.remove(entry)
	return true
}

// removeOrKeep removes the task or job of an entry that leaves the list or a retention class. A
// task that must remain becomes a kept task instead. done is as for removeFromClass.
//
// A busy farm removes a task for each one that ends. So the record of the task is read only if the
// kind of the entry shows a reason for that.
func (r *Store) removeOrKeep(entry *listEntry, aged bool, at record.Moment) (done bool) {
	if entry.kind == listedJob {
		return r.expireJob(entry.id, at)
	}
	if entry.kind == listedGap || r.isOverwritten(entry.id, entry.at, at) { // there is no record
		return true
	}
	if until, isWanted := r.keptUntil(entry, aged, at); until != 0 {
		r.kept.add(&keptTask{id: entry.id, ended: entry.at, until: until, size: entry.size, wanted: isWanted})
		return true
	}
	if entry.kind == listedParked || entry.isLarge() {
		r.expireTask(entry.id, at)
		return true
	}
	// An ordinary task holds nothing but checkpoints.
	r.checkpoints.Remove(entry.id)
	r.Observer.Removed(entry.id, entry.at)
	r.rec.Delete(entry.key())
	return true
}

// keptUntil returns the log time until which the task of a leaving entry becomes a kept task, or 0
// if it can go. isWanted means that an object or a loop waits for its repair.
func (r *Store) keptUntil(entry *listEntry, aged bool, at record.Moment) (until int64, isWanted bool) {
	// A task stays for its job if it has aged. If a limit displaces it, it stays only if it holds
	// values.
	mayStayForJob := aged || (entry.isLarge() && !hasOnlyFurtherRecords(r.task(entry.id)))
	if mayStayForJob && r.CanKeepForJob(entry.size) {
		if forJob := r.keptForJobUntil(entry.id, at); forJob > at.Now {
			return forJob, false
		}
	}
	// Timers, replies and requests have the kind listedLarge unless they are parked.
	if (entry.kind == listedParked || entry.kind == listedLarge) && r.isWanted(r.task(entry.id), at) {
		return at.Now + WantedExtension, true
	}
	isNeeded := at.Level >= since.OrderedFolds && r.Needed(entry.id, at)
	if isNeeded || (entry.kind == listedLarge && r.KeptForReply(r.task(entry.id))) {
		return at.Now + NeededExtension, false
	}
	return 0, false
}

// hasOnlyFurtherRecords reports whether a task is listed as large because its body or history has
// records of its own, and holds no values. Limits displace it like an ordinary task.
func hasOnlyFurtherRecords(task *record.Task) bool {
	return task.HasFurtherRecords() && !hasValues(task)
}

// expireJob removes the records of a finished job. done is false if a further call must remove the
// rest.
func (r *Store) expireJob(id string, at record.Moment) (done bool) {
	if !r.unfinished.RemoveExpired(id) {
		return false
	}
	if r.blobs.Files.Bytes() > 0 { // in a farm without files, the job need not be read
		r.blobs.ReleaseJob(r.job(id), at.Now)
	}
	r.DeleteJob(id, at)
	return true
}

// expireTask removes a finished task that no user has asked to remove.
func (r *Store) expireTask(id string, at record.Moment) {
	r.cacheResult(id, at)
	task := r.removeFinished(id)
	r.expiredFailures.count(task, at)
	r.markExpiredMessage(task)
	r.ReleaseFinished(task, at)
}

// markExpiredMessage sets a flag in the origin of a failed message that expires. The origin is the
// client's task that has caused the message. The records that list the failure expire with the
// message, so a client that asks later would take the step for a success. With the flag,
// State.MessagesFrom still reports that a message has failed.
//
// A task that is newer than the message has only reused the ID of the origin, and gets no flag.
func (r *Store) markExpiredMessage(task *record.Task) {
	if !task.IsFailedMessage() {
		return
	}
	origin := r.task(task.Origin())
	isSender := origin != nil && origin.State == record.Succeeded && origin.Order < task.Order
	if isSender && !origin.EnsureOptions().ExpiredMessage {
		origin.Options.ExpiredMessage = true
		r.putTask(origin)
	}
}

// ForgetFinished removes a finished task with all that it holds, before its retention period ends.
func (r *Store) ForgetFinished(task *record.Task, at record.Moment) {
	r.RemoveRetained(task)
	r.ReleaseFinished(task, at)
}

// RemoveRetained removes the entry and the record of a finished task before its retention period
// ends. Unless a retry follows, the caller must call ReleaseFinished.
func (r *Store) RemoveRetained(task *record.Task) {
	if kept := r.kept.byID[task.ID]; kept != nil {
		// removeFinished reads its own copy of the task, and saves the later events in that copy. The
		// caller can revive the given task, which therefore needs these events too.
		laterEvents := record.LaterEventList{Rec: r.rec}.Of(task)
		r.kept.remove(kept)
		r.removeFinished(task.ID)
		task.EndWatch(laterEvents)
		return
	}
	r.parked.count(task, -1)
	r.removeEntry(listedTask, task.ID, task.Finished)
	r.deleteFinished(task)
}

// removeEntry removes a task or job from its retention class or from the list. kind is listedTask
// or listedJob.
func (r *Store) removeEntry(kind byte, id string, ended int64) {
	if !r.classes.removeIfPresent(kind, id, ended) {
		r.list.remove(kind, id, ended)
	}
}

// removeFinished removes the record of a finished task, and returns the task. Unless a retry
// follows, the caller must call ReleaseFinished.
func (r *Store) removeFinished(id string) *record.Task {
	task := record.MustDecodeTask(r.rec.Get(taskPrefix + id))
	r.parked.count(task, -1)
	r.deleteFinished(task)
	return task
}

// deleteFinished removes the record and the large result of a finished task, and takes the task out
// of the indexes that list it.
func (r *Store) deleteFinished(t *record.Task) {
	r.Observer.Removed(t.ID, t.Finished)
	r.blobs.Chunks.Unpin(t.LargeResult)
	active.NewReusableTasks(r.rec).Remove(t)
	record.LaterEventList{Rec: r.rec}.Unwatch(t)
	for _, key := range t.ListingKeys() {
		r.rec.Delete(key)
	}
	r.rec.Delete(taskPrefix + t.ID)
}

// ReleaseFinished removes the body, history, checkpoints, attachments and output files of a removed
// task.
func (r *Store) ReleaseFinished(task *record.Task, at record.Moment) {
	task.DeleteFurtherRecords(r.rec)
	r.Bindings().release(task)
	r.checkpoints.Remove(task.ID)
	r.blobs.ReleaseTask(task, at.Now)
	r.blobs.ReleaseProduct(task)
}
