package retention

import (
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// No index leads from a job to its finished tasks. So the removal of a job searches all entries
// since the creation of the job: first the list, then the classes, then the kept tasks. Entries
// move only in that direction, so none escapes the search, although it takes many log entries.

// RemoveTasksOfJob searches a portion of the finished tasks for those of a removed job, and returns
// its work. The stage of the removal tells where: in the list, in the classes, or among the kept
// tasks.
func (r *Store) RemoveTasksOfJob(x *active.Removal, at record.Moment) (work int) {
	switch x.Stage {
	case active.RemovingListed:
		return r.removeListed(x, at)
	case active.RemovingClassEntries:
		return r.removeClassEntry(x, at)
	}
	return r.removeKept(x, at)
}

// FirstEntrySince returns the number of an entry of the list before which all have ended earlier
// than a log time. The removal of a job begins its search there.
func (r *Store) FirstEntrySince(at int64) uint64 { return r.list.firstSince(at) }

// removeListed searches one page of the list of finished tasks, and returns its work.
func (r *Store) removeListed(x *active.Removal, at record.Moment) (work int) {
	f := &r.list
	x.Entry = max(x.Entry, f.first)
	if x.Entry >= f.next {
		leaveList(x, at.Level)
		return 0
	}
	page, freed := x.Entry/PageEntries, false
	list := f.page(page)
	for i := x.Entry % PageEntries; i < uint64(len(list)) && work < active.RemovalWork; i++ {
		l := &list[i]
		if l.at > x.Began {
			leaveList(x, at.Level)
			break
		}
		x.Entry++
		work++
		if l.isTask() && x.Owns(r.task(l.id), at.Level) {
			work += r.removeWithJob(l.id, at)
			f.count(l, -1)
			*l, freed = listEntry{kind: listedNothing, at: l.at}, true
		}
	}
	if freed {
		f.replacePage(page, list)
	}
	return work
}

// leaveList begins the stage after active.RemovingListed.
func leaveList(x *active.Removal, level uint64) {
	x.Stage = active.RemovingKept
	if level >= since.RetentionByOutcome {
		x.Stage, x.Key = active.RemovingClassEntries, keySince(x.Created)
	}
}

// removeClassEntry searches some tasks in the retention classes, and returns its work.
func (r *Store) removeClassEntry(x *active.Removal, at record.Moment) (work int) {
	list := r.classes.tasksFrom(x.Key, x.Began, active.KeysPerScan)
	for _, e := range list {
		if work >= active.RemovalWork {
			return work
		}
		x.Key = keyAfter(&e.listEntry)
		work++
		if x.Owns(r.task(e.id), at.Level) {
			r.classes.remove(e)
			work += r.removeWithJob(e.id, at)
		}
	}
	if len(list) < active.KeysPerScan {
		x.Stage, x.Key = active.RemovingKept, ""
	}
	return work
}

// removeKept searches some kept tasks, and returns its work.
func (r *Store) removeKept(x *active.Removal, at record.Moment) (work int) {
	keys := active.FirstKeys(r.rec, "k/", x.Key)
	for _, key := range keys {
		if work >= active.RemovalWork {
			return work
		}
		// This is the lowest key that follows.
		x.Key = key + "\x00"
		work++
		if k := r.kept.byID[key[len("k/"):]]; k.ended >= x.Created && x.Owns(r.task(k.id), at.Level) {
			r.kept.remove(k)
			work += r.removeWithJob(k.id, at)
		}
	}
	if len(keys) < active.KeysPerScan {
		x.Stage, x.Key = active.RemovingRecords, ""
	}
	return work
}

// removeWithJob removes a finished task. It also frees the attachments that would otherwise stay
// for a while as spares. It returns the work for its chunks, history and body, counted in records.
func (r *Store) removeWithJob(id string, at record.Moment) (chunks int) {
	t := r.removeFinished(id)
	r.ReleaseFinished(t, at)
	r.blobs.Files.DropSpares(t.Options.AttachedOrNil())
	for _, m := range append(t.Options.AttachedOrNil().Manifests(), t.OutputFiles(), t.LargeResult) {
		if m != nil {
			chunks += len(m.Chunks)
		}
	}
	return chunks + t.History.Outcomes() + int(t.Separate.Bytes())/bodyBytesPerWork
}

// bodyBytesPerWork is the part of a large body that counts like a record, because the hash of the
// state needs its bytes.
const bodyBytesPerWork = 16 << 10

// RemoveJobEntry takes a finished job out of retention, because it is opened again or removed.
func (r *Store) RemoveJobEntry(j *record.Job) { r.removeEntry(listedJob, j.ID, j.Finished) }

// DeleteJob removes the record of a finished job that cannot be opened again.
func (r *Store) DeleteJob(id string, at record.Moment) {
	if at.Level >= since.StagedJobs {
		r.live.Pipelines.Unlink(r.job(id))
	}
	r.rec.Delete("h/" + id)
	if at.Level >= since.RetentionByOutcome {
		r.rec.Delete(jobKeepPrefix + id)
	}
}
