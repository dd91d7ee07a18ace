package retention

import (
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// MarkReplaced records that a retry of its job has replaced a finished task.
func (r *Store) MarkReplaced(t *record.Task, level uint64) {
	if level >= since.KeptFailures && t.State == record.Failed && t.Handling == record.Unhandled {
		r.setHandling(t, record.Replaced)
	}
}

// DismissFailure removes a task that its job keeps. The created files go, unless they belong to
// results.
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

// bodyBytesPerWork is the part of a large body that counts like a record, because the hash of the
// state needs its bytes.
const bodyBytesPerWork = 16 << 10

// RemoveListed searches one page of the list of finished tasks, and returns its work.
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

// RemoveClassEntry searches some tasks in the retention classes, and returns its work.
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

// RemoveKept searches some kept tasks, and returns its work.
func (r *Store) removeKept(x *active.Removal, at record.Moment) (work int) {
	keys := active.FirstKeys(r.rec, "k/", x.Key)
	for _, key := range keys {
		if work >= active.RemovalWork {
			return work
		}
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

// removeWithJob removes a finished task and leaves no spare of its attachments. It returns the work
// for its chunks, history and body.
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

// A job keeps the record of a removed failure (see record/job_end.go), but the user may have
// removed the task to free its ID. So a new task with that ID replaces the record.
//
// For example, a map submits the subtasks row-1 to row-4, so that a second map imports no row
// twice. commandSpec-3 fails, and the user removes it. From then on, whatever comes first runs the
// row: a retry of the job, or the second map. After the second map, the first job still counts a
// failure, because the new task can do other work, or fail too. Its retry finds that task gone, and
// repeats nothing.
//
// After the retry, the task row-3/r1 has the work, so row-3 keeps its ID, and the second map leaves
// that row out. If the user removes row-3/r1, a new task row-3 replaces both records.
//
// A job cannot do without its batches and folds, or without results. Such a record stays, and other
// work with its ID is refused. Below the level FreedIDs, each record keeps its ID.

// HoldOf returns answering if t is nil.
func (r *Store) HoldOf(t *record.Task, level uint64) record.IDHold {
	if level < since.FreedIDs || t == nil || t.Job == "" {
		return record.Answering
	}
	if t.State != record.Failed && t.State != record.Cancelled {
		return record.Answering
	}
	_, isBatch := record.FirstInputOf(t.ID, t.Job)
	isNeeded := isBatch || t.FoldOf != "" || t.StallsLoop()
	u, awaitsRetry := r.unfinished.Get(t.Job, t)
	switch {
	case !awaitsRetry && !isNeeded && t.Parent != "":
		return r.holdOfReplaced(t, level)
	case t.Handling != record.Dismissed:
		return record.Answering
	case isNeeded, u.HasResults():
		return record.Refusing
	case !awaitsRetry: // no record tells any more whether a client's task has results for some inputs
		return record.Refusing
	}
	return record.Yielding
}

// holdOfReplaced is HoldOf for a subtask that no retry of its job will handle.
func (r *Store) holdOfReplaced(t *record.Task, level uint64) record.IDHold {
	if t.State == record.Failed && t.Handling == record.Unhandled { // it is parked
		return record.Answering
	}
	// A cancelled task is never marked as Replaced. But a job that keeps it awaits its retry until
	// that retry has happened.
	isReplacedOrRemoved := t.Handling != record.Unhandled || r.live.Jobs.NeedsRecordOf(t, level)
	x := r.replacementsOf(t)
	switch {
	case x.removed != nil && x.areParts: // the other inputs can have results
		return record.Refusing
	case x.someStay:
		return record.Answering
	case x.removed == nil && !isReplacedOrRemoved:
		return record.Answering
	}
	return record.Yielding
}

// replacements describes the tasks that have the work of a subtask after the retries of its job.
type replacements struct {
	someStay bool         // one of them is not removed
	removed  *record.Task // one that is removed, and that a further retry would run
	areParts bool         // each has one of several inputs, with an ID such as row-3/0/r1
}

func (r *Store) replacementsOf(t *record.Task) (all replacements) {
	prefix := "t/" + t.ID + "/"
	var finished []*record.Task
	r.rec.Scan(prefix, "", func(key string, entry []byte) bool {
		x := record.MustTask(entry)
		if x.Parent != t.Parent || x.FoldOf != "" || !x.Replaces(t) {
			return true
		}
		finished = append(finished, x)
		all.areParts = strings.Contains(key[len(prefix):], "/")
		return all.areParts || x.State != record.Succeeded // its own subtasks follow, and can be many
	})
	all.someStay = r.live.HasDescendants(t.ID)
	for _, x := range finished {
		awaitsRetry := r.unfinished.Has(x.Job, x)
		isSuperseded := x.Handling != record.Unhandled || (x.State == record.Cancelled && !awaitsRetry)
		if x.Handling == record.Dismissed && awaitsRetry {
			all.removed = x
		} else if !isSuperseded {
			all.someStay = true
		}
	}
	return all
}

// YieldsID reports whether a new task can replace the record of a task, which can be nil.
func (r *Store) YieldsID(t *record.Task, level uint64) bool {
	return r.HoldOf(t, level) == record.Yielding
}

func (r *Store) HolderOf(id string, level uint64) *record.Task {
	if t := r.task(id); !r.YieldsID(t, level) {
		return t
	}
	return nil
}

// FindForClient returns the task that answers a client's submission, or else the record that the
// new task replaces. Both can be nil. A script that starts again submits all tasks of its sealed
// job once more. That job takes no new task, so its removed ones still answer.
func (r *Store) FindForClient(c *record.Submit, level uint64) (existing, replaced *record.Task) {
	t := r.task(c.ID)
	if !r.YieldsID(t, level) {
		return t, nil
	}
	j := r.live.Jobs.FindOpen(c.Job)
	takesTasks := j != nil && !j.Sealed
	if c.Job == t.Job && !takesTasks {
		return t, nil
	}
	return nil, t
}

// IsRepetition reports whether an existing task answers a client's submission.
func (r *Store) IsRepetition(c *record.Submit, level uint64) bool {
	existing, _ := r.FindForClient(c, level)
	return existing != nil
}

// FreeID removes the record that a new task replaces, unless that is nil. Call it only after all
// checks, so that a refused submission leaves the record to its job.
func (r *Store) FreeID(replaced *record.Task, at record.Moment) {
	if replaced == nil {
		return
	}
	// A further retry of the job would repeat the work of the new task.
	if x := r.replacementsOf(replaced).removed; x != nil {
		r.FreeID(x.In(r.rec), at)
	}
	r.RemoveRetained(replaced)
	r.ReleaseFinished(replaced, at)
}

// FreeIDOfSubtask is FreeID for an accepted subtask. Only a chosen ID can have a record.
func (r *Store) FreeIDOfSubtask(c *record.Submit, at record.Moment) {
	if at.Level >= since.FreedIDs && record.ValidID(c.ID, at.Level) {
		r.FreeID(r.task(c.ID), at)
	}
}

// leaveList begins the stage after active.RemovingListed.
func leaveList(x *active.Removal, level uint64) {
	x.Stage = active.RemovingKept
	if level >= since.RetentionByOutcome {
		x.Stage, x.Key = active.RemovingClassEntries, keySince(x.Created)
	}
}

// RemoveJobEntry takes a finished job out of retention, because it is opened again or removed.
func (r *Store) RemoveJobEntry(j *record.Job) { r.removeEntry(listedJob, j.ID, j.Finished) }

// FirstEntrySince returns the number of an entry of the list before which all have ended earlier
// than a log time. The removal of a job begins its search there.
func (r *Store) FirstEntrySince(at int64) uint64 { return r.list.firstSince(at) }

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
