package retention

import (
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The removal of a job also removes its finished tasks, but no index leads from the job to them.
// Each has an entry in the list, in a retention class or among the kept tasks (see doc.go). So the
// removal searches all entries since the creation of the job, in this order of the places. Entries
// move only in that direction, so none escapes the search, although it takes many log entries.
//
// An active.Removal has the progress of the search. Each function here does one portion, and
// returns its work: about the number of records that it has touched, up to active.RemovalWork.

// RemoveTasksOfJob searches a portion of the finished tasks for those of a removed job, and removes
// them.
func (r *Store) RemoveTasksOfJob(removal *active.Removal, at record.Moment) (work int) {
	switch removal.Stage {
	case active.RemovingListed:
		return r.removeListed(removal, at)
	case active.RemovingClassEntries:
		return r.removeClassEntries(removal, at)
	}
	return r.removeKept(removal, at)
}

// FirstEntrySince returns the number of a list entry, such that all entries before it have ended
// earlier than a log time. The removal of a job begins its search there.
func (r *Store) FirstEntrySince(at int64) uint64 { return r.list.firstSince(at) }

// removeListed searches one page of the list of finished tasks.
func (r *Store) removeListed(removal *active.Removal, at record.Moment) (work int) {
	list := &r.list
	removal.Entry = max(removal.Entry, list.first)
	if removal.Entry >= list.next {
		advanceBeyondList(removal, at.Level)
		return 0
	}
	page := removal.Entry / PageEntries
	entries := list.page(page)
	isPageChanged := false
	for i := removal.Entry % PageEntries; i < uint64(len(entries)) && work < active.RemovalWork; i++ {
		entry := &entries[i]
		if entry.at > removal.Began { // all tasks of the job have ended earlier
			advanceBeyondList(removal, at.Level)
			break
		}
		removal.Entry++
		work++
		if entry.isTask() && removal.Owns(r.task(entry.id), at.Level) {
			work += r.removeWithJob(entry.id, at)
			list.count(entry, -1)
			*entry = listEntry{kind: listedGap, at: entry.at}
			isPageChanged = true
		}
	}
	if isPageChanged {
		list.replacePage(page, entries)
	}
	return work
}

// advanceBeyondList begins the stage after active.RemovingListed.
func advanceBeyondList(removal *active.Removal, level uint64) {
	if level < since.RetentionByOutcome { // there are no classes yet
		removal.Stage = active.RemovingKept
		return
	}
	removal.Stage = active.RemovingClassEntries
	removal.Key = keySince(removal.Created)
}

// removeClassEntries searches some tasks in the retention classes.
func (r *Store) removeClassEntries(removal *active.Removal, at record.Moment) (work int) {
	entries := r.classes.tasksFrom(removal.Key, removal.Began, active.KeysPerScan)
	for _, entry := range entries {
		if work >= active.RemovalWork {
			return work
		}
		removal.Key = keyAfter(&entry.listEntry)
		work++
		if removal.Owns(r.task(entry.id), at.Level) {
			r.classes.remove(entry)
			work += r.removeWithJob(entry.id, at)
		}
	}
	if len(entries) < active.KeysPerScan { // these were the last ones
		removal.Stage = active.RemovingKept
		removal.Key = ""
	}
	return work
}

// removeKept searches some kept tasks.
func (r *Store) removeKept(removal *active.Removal, at record.Moment) (work int) {
	keys := active.FirstKeys(r.rec, keptPrefix, removal.Key)
	for _, key := range keys {
		if work >= active.RemovalWork {
			return work
		}
		removal.Key = key + "\x00" // the lowest key that follows
		work++
		kept := r.kept.byID[key[len(keptPrefix):]]
		if kept.ended >= removal.Created && removal.Owns(r.task(kept.id), at.Level) {
			r.kept.remove(kept)
			work += r.removeWithJob(kept.id, at)
		}
	}
	if len(keys) < active.KeysPerScan { // these were the last ones
		removal.Stage = active.RemovingRecords
		removal.Key = ""
	}
	return work
}

// removeWithJob removes a finished task. It also frees the attachments at once, which would
// otherwise stay for a while as spares for later tasks. It returns the work for the task's chunks,
// history and body.
func (r *Store) removeWithJob(id string, at record.Moment) (work int) {
	task := r.removeFinished(id)
	r.ReleaseFinished(task, at)
	attached := task.Options.AttachedOrNil()
	r.blobs.Files.DropSpares(attached)
	for _, manifest := range append(attached.Manifests(), task.OutputFiles(), task.LargeResult) {
		if manifest != nil {
			work += len(manifest.Chunks)
		}
	}
	return work + task.History.Outcomes() + int(task.Separate.Bytes())/bodyBytesPerWork
}

// bodyBytesPerWork is the number of bytes of a large body that count like one record. Their removal
// takes time, because it must update the hash of the state with these bytes.
const bodyBytesPerWork = 16 << 10

// RemoveJobEntry takes a finished job out of retention, because it is opened again or removed.
func (r *Store) RemoveJobEntry(job *record.Job) { r.removeEntry(listedJob, job.ID, job.Finished) }

// DeleteJob removes the record of a finished job that cannot be opened again.
func (r *Store) DeleteJob(id string, at record.Moment) {
	if at.Level >= since.StagedJobs {
		job := r.job(id)
		r.live.Pipelines.Unlink(job)
		if at.Level >= since.CachedResults {
			r.rec.Delete(spentKey(job))
		}
	}
	r.rec.Delete(jobPrefix + id)
	if at.Level >= since.RetentionByOutcome {
		r.rec.Delete(jobKeepPrefix + id)
	}
}
