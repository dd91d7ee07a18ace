package retention

import (
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An entry leaves its place when its time is over, or when a limit displaces it. Its task then
// either moves to a safer place, or goes with all that it holds. For example, the result of a long
// job leaves the list after a week, and becomes a kept task until three days after the end of that
// job.

// Expire removes the finished tasks and jobs that are due.
func (r *Store) Expire(at record.Moment) {
	r.expireKept(at)
	r.expireClassEntries(maxExpiredTasks, at)
	for n := 0; r.listExpiresByTime(at) && n < maxExpiredTasks && r.expireOldest(at); n++ {
	}
}

// maxExpiredTasks is the number of expired tasks that one log entry removes. The next entry
// removes more.
const maxExpiredTasks = 1000

// NextExpiry returns the log time at which a finished task or job must go, or 0. The list expires
// in steps of a minute, so that it needs few log entries.
func (r *Store) NextExpiry(at record.Moment) int64 {
	const minute = 60 * record.Second
	var times [3]int64
	due := times[:0]
	if f := &r.list; r.listExpiresByTime(at) && f.first < f.next {
		due = append(due, (f.oldestEntry().at+record.Retention)/minute*minute+minute)
		if at.Level >= since.RetentionByOutcome && r.listCrowded() {
			return at.Now
		}
	}
	if r.nextToLeaveClass(at) != nil {
		return at.Now
	}
	if e := r.classes.first(); e != nil && e.until != forever {
		due = append(due, e.until)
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

// expireOldest removes the oldest entry of the list if a limit requires it. It reports whether it
// did.
func (r *Store) expireOldest(at record.Moment) bool {
	f := &r.list
	// Nothing expires while the farm is paused after a restore.
	if f.first == f.next || at.Paused {
		return false
	}
	aged := f.oldestEntry().at+record.Retention <= at.Now
	if !aged && !r.listCrowded() {
		return false
	}
	if at.Level >= since.RetentionByOutcome && r.moveOldestToClass(aged, at) {
		return true
	}
	if until := r.keepsSetup(f.oldestEntry(), at); until != 0 {
		setup := classEntry{*f.oldestEntry(), until, setupClass}
		f.removeOldest()
		r.classes.add(setup)
		return true
	}
	if !r.dismiss(f.oldestEntry(), aged, at) {
		return false
	}
	f.removeOldest()
	return true
}

// listCrowded reports whether the list, which must not be empty, must lose its oldest entry
// whatever its age is.
func (r *Store) listCrowded() bool {
	// listedNothing is the gap that a removed or retried task has left.
	return r.list.oldestEntry().kind == listedNothing || r.list.total().exceeds(r.Limits.Class)
}

// moveOldestToClass moves the oldest entry of the list, which is due, to a retention class if it
// must stay. It reports whether it did. If the entry must go early instead, it records that cut for
// RealRetention. aged means that the retention period is over.
func (r *Store) moveOldestToClass(aged bool, at record.Moment) bool {
	f := &r.list
	l := *f.oldestEntry()
	result := l.isResult()
	switch {
	case l.kind == listedJob:
		f.removeOldest()
		r.retainJobInClass(r.job(l.id), l.size)
		return true
	case aged || l.kind == listedNothing:
		return false
	case l.kind == listedParked:
		f.removeOldest()
		r.retainFailure(l, r.task(l.id).Options.QueueName(), at)
		return true
	// The entry is from an earlier level, so its kind does not tell whether the task has a job.
	case f.first < f.outcomesFrom:
		result = r.task(l.id).Job != ""
	}
	switch {
	case !result:
		f.recordCut(&f.cutTasks, l.at)
	case r.resultsCrowded() && r.classes.byName[resultClass] == nil: // it is the oldest of too many
		f.recordCut(&f.cutResults, l.at)
	default:
		f.removeOldest()
		r.classes.add(classEntry{l, l.at + record.Retention, resultClass})
		return true
	}
	return false
}

// results returns the amount of the tasks of jobs, in the list and in their retention class.
func (r *Store) results() Amount {
	return r.list.results.plus(r.classes.total(resultClass))
}

func (r *Store) resultsCrowded() bool { return r.results().exceeds(r.Limits.Class) }

// expireClassEntries removes entries of the retention classes that are due, but no more than most.
func (r *Store) expireClassEntries(most int, at record.Moment) {
	for range most {
		e := r.nextToLeaveClass(at)
		if e == nil || at.Paused {
			return
		}
		if e.until > at.Now {
			r.list.recordCut(&r.list.cutResults, e.at)
		}
		if !r.removeFromClass(*e, at) {
			return
		}
	}
}

// nextToLeaveClass returns an entry of a retention class that has expired or exceeds a limit of
// jobs, or nil.
func (r *Store) nextToLeaveClass(at record.Moment) *classEntry {
	if e := r.classes.first(); e == nil || e.until <= at.Now {
		return e
	}
	if c := r.classes.byName[resultClass]; c != nil && r.resultsCrowded() {
		return &c.head[0]
	}
	if c := r.classes.byName[jobClass]; c != nil && c.exceeds(r.Limits.Class) {
		return &c.head[0]
	}
	return nil
}

// removeFromClass removes an entry of a retention class with its task or job. It returns false if
// the next call must remove the rest.
func (r *Store) removeFromClass(e classEntry, at record.Moment) bool {
	if r.keepIfLasting(e, at) {
		return true
	}
	// A later job of its pipeline may still need this job.
	if e.kind == listedJob && r.live.Pipelines.IsHeld(e.id) {
		r.classes.remove(e)
		r.classes.add(classEntry{e.listEntry, max(e.until, at.Now) + heldExtension, e.class})
		return true
	}
	if until := r.keepsSetup(&e.listEntry, at); until != 0 {
		r.classes.remove(e)
		r.classes.add(classEntry{e.listEntry, until, setupClass})
		return true
	}
	if !r.dismiss(&e.listEntry, e.until <= at.Now, at) {
		return false
	}
	r.classes.remove(e)
	return true
}

// dismiss removes the task or job of an entry that leaves the list or a retention class. A task
// that must remain becomes a kept one. aged means that its retention period is over. dismiss
// returns false if the next call must remove the rest.
func (r *Store) dismiss(l *listEntry, aged bool, at record.Moment) bool {
	switch {
	case l.kind == listedJob:
		return r.expireJob(l.id, at)
	case l.kind == listedNothing, r.isOverwritten(l.id, l.at, at):
		return true
	}
	var forJob int64
	// A busy farm removes a task for each one that ends. It does not read the records of ordinary
	// ones.
	mayStay := aged || (l.isLarge() && !hasOnlyFurtherRecords(r.task(l.id)))
	if mayStay && r.CanKeepForJob(l.size) {
		forJob = r.keptForJob(l.id, at)
	}
	switch {
	case forJob > at.Now:
		r.kept.add(&keptTask{id: l.id, ended: l.at, until: forJob, size: l.size})
	case (l.kind == listedParked || l.kind == listedLarge) && r.keptForObject(r.task(l.id), at):
		r.kept.add(&keptTask{id: l.id, ended: l.at, until: at.Now + WantedExtension, size: l.size, wanted: true})
	case at.Level >= since.OrderedFolds && r.Needed(l.id, at), l.kind == listedLarge && r.KeptForReply(r.task(l.id)):
		r.kept.add(&keptTask{id: l.id, ended: l.at, until: at.Now + NeededExtension, size: l.size})
	case l.kind == listedParked || l.isLarge():
		r.expireTask(l.id, at)
	default:
		r.checkpoints.Remove(l.id)
		r.Observer.Removed(l.id, l.at)
		r.rec.Delete(l.key())
	}
	return true
}

// hasOnlyFurtherRecords reports whether a task is listed as large only because of its body or
// history. Limits displace it like an ordinary task.
func hasOnlyFurtherRecords(t *record.Task) bool { return t.HasFurtherRecords() && !hasValues(t) }

// expireJob removes the records of a finished job. It returns false if the next call must remove
// the rest.
func (r *Store) expireJob(id string, at record.Moment) bool {
	if !r.unfinished.RemoveExpired(id) {
		return false
	}
	if r.blobs.Files.Bytes() > 0 {
		r.blobs.ReleaseJob(r.job(id), at.Now)
	}
	r.DeleteJob(id, at)
	return true
}

// expireTask removes a finished task that no user has asked to remove.
func (r *Store) expireTask(id string, at record.Moment) {
	t := r.removeFinished(id)
	r.expired.record(t, at)
	r.markExpiredMessage(t)
	r.ReleaseFinished(t, at)
}

// markExpiredMessage sets a flag in the origin of a failed message that expires. The records that
// list the failure expire with the message, so a client that asks later would take the step for a
// success. With the flag, State.MessagesFrom still reports that a message has failed.
//
// A task that is newer than the message has only reused the ID of the origin, and gets no flag.
func (r *Store) markExpiredMessage(t *record.Task) {
	if !t.IsFailedMessage() {
		return
	}
	origin := r.task(t.Origin())
	isSender := origin != nil && origin.State == record.Succeeded && origin.Order < t.Order
	if isSender && !origin.EnsureOptions().ExpiredMessage {
		origin.Options.ExpiredMessage = true
		r.rec.Put("t/"+origin.ID, origin.Append(nil))
	}
}

// ForgetFinished removes a finished task with all that it holds, before its retention period ends.
func (r *Store) ForgetFinished(t *record.Task, at record.Moment) {
	r.RemoveRetained(t)
	r.ReleaseFinished(t, at)
}

// RemoveRetained removes the entry and the record of a finished task before its retention period
// ends. Unless a retry follows, the caller must call ReleaseFinished.
func (r *Store) RemoveRetained(t *record.Task) {
	if k := r.kept.byID[t.ID]; k != nil {
		followed := record.LaterEventList{Rec: r.rec}.Of(t)
		r.kept.remove(k)
		r.removeFinished(t.ID) // it reads its own copy of the task, but the caller can revive t
		t.EndWatch(followed)
		return
	}
	r.parked.add(t, -1)
	r.removeEntry(listedTask, t.ID, t.Finished)
	r.deleteFinished(t)
}

// removeEntry removes a task or job from its retention class or from the list. kind is listedTask
// or listedJob.
func (r *Store) removeEntry(kind byte, id string, ended int64) {
	if !r.classes.take(kind, id, ended) {
		r.list.remove(kind, id, ended)
	}
}

// removeFinished removes the record of a finished task, and returns the task. Unless a retry
// follows, the caller must call ReleaseFinished.
func (r *Store) removeFinished(id string) *record.Task {
	t := record.MustTask(r.rec.Get("t/" + id))
	r.parked.add(t, -1)
	r.deleteFinished(t)
	return t
}

// deleteFinished removes the record and the large result of a finished task.
func (r *Store) deleteFinished(t *record.Task) {
	r.Observer.Removed(t.ID, t.Finished)
	r.blobs.Chunks.Unpin(t.LargeResult)
	active.NewReusableTasks(r.rec).Remove(t)
	record.LaterEventList{Rec: r.rec}.Unwatch(t)
	for _, key := range t.ListingKeys() {
		r.rec.Delete(key)
	}
	r.rec.Delete("t/" + t.ID)
}

// ReleaseFinished removes the body, history, checkpoints, attachments and output files of a removed
// task.
func (r *Store) ReleaseFinished(t *record.Task, at record.Moment) {
	t.DeleteFurtherRecords(r.rec)
	r.Bindings().release(t)
	r.checkpoints.Remove(t.ID)
	r.blobs.ReleaseTask(t, at.Now)
	r.blobs.Files.Release(t.OutputFiles(), 0)
}
