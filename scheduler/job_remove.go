package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/names"
)

// The removal of a job takes effect at once: RemoveJob replaces the job's record by a record R/<job>, so that nothing
// can open the job again. Its tasks can be too many for one log entry. Each entry therefore removes some, until the
// removal has passed all its stages. Until then no new job can have the ID.

// RemoveJob removes a finished job with its tasks and everything that they hold. If the removal has begun already, the
// code is Duplicate. RemoveJob needs the level RemovedJobs.
type RemoveJob struct{ ID string }

// AppendTo implements Command.
func (c *RemoveJob) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRemoveJob), c.ID)
}

// removalWork is the number of records and chunks after which a log entry stops removing.
const removalWork = 2000

// bodyBytesPerWork is the part of a large body that counts like a record, because the hash of the state needs its bytes.
const bodyBytesPerWork = 16 << 10

// keysPerScan is large, because each scan of the records has a high fixed cost.
const keysPerScan = removalWork / 2

const removalPrefix = "R/"

// removalStage is the part of the state that a removal searches.
type removalStage uint8

// A removal searches the list, the shelves and the kept tasks in this order, because tasks never move the other way.
const (
	removingListed removalStage = iota
	removingKept
	removingRecords
	removalDone
	removingShelved // follows removingListed from the level RetentionByOutcome on
)

// removal is a job of which tasks may remain.
type removal struct {
	job, by        string
	created, began int64 // all its tasks have ended between these times
	stage          removalStage
	entry          uint64 // with removingListed: number of the next entry of the list
	key            string // with removingShelved and removingKept: the next key
}

func (x *removal) record() []byte {
	b := wire.AppendString(wire.AppendString([]byte{recordVersion}, x.job), x.by)
	b = wire.AppendInt(wire.AppendInt(b, x.created), x.began)
	return wire.AppendString(wire.AppendUint(append(b, byte(x.stage)), x.entry), x.key)
}

// removalList has the unfinished removals, by the ID of the job.
type removalList []*removal

func (l *removalList) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a removal", v, recordVersion}
	}
	l.add(&removal{r.String(), r.String(), r.Int(), r.Int(), removalStage(r.Byte()), r.Uint(), r.String()})
	return r.Done()
}

func (l *removalList) find(job string) (int, bool) {
	return slices.BinarySearchFunc(*l, job, func(x *removal, job string) int { return strings.Compare(x.job, job) })
}

func (l *removalList) add(x *removal) {
	i, _ := l.find(x.job)
	*l = slices.Insert(*l, i, x)
}

// BeingRemoved reports whether tasks of a removed job may remain.
func (s *State) BeingRemoved(job string) bool {
	_, found := s.removals.find(job)
	return found
}

// owns reports whether a task goes with the job. Tasks that its inputs have submitted do, even if they have not joined
// it: their IDs are derived from that of the job, so a new job with this ID could not submit its own. See
// job_descent.go.
func (x *removal) owns(t *TaskRecord, level uint64) bool {
	switch {
	case t == nil: // see isOverwritten
		return false
	case t.Submitted < x.created: // it belongs to an earlier job with the same ID
		return false
	case t.Job != "":
		return t.Job == x.job
	}
	return t.By == x.by && t.descendsFrom(x.job, level)
}

func (s *State) removeJob(c *RemoveJob) Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < RemovedJobs:
		return refuse(Invalid, "jobs can be removed only from feature level %d on", RemovedJobs)
	case s.BeingRemoved(c.ID):
		return Result{Code: Duplicate}
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case j.Finished == 0:
		return refuse(Conflict, "job %s has not ended: wait for it, or cancel it first", c.ID)
	case len(s.removals) >= MaxJobs:
		return noRoom("%d jobs are being removed, which is the limit", len(s.removals))
	}
	x := &removal{job: j.ID, by: j.By, created: j.Created, began: s.Clock, entry: s.retention.finished.firstSince(j.Created)}
	if r := firstRefusal(s.Pipelines.removalAllowed(j), s.removalAllowed(x)); r.Code != OK {
		return r
	}
	s.retention.removeEntry(listedJob, j.ID, j.Finished)
	s.retention.deleteJob(j.ID, s.moment())
	s.blobs.releaseJob(j, s.Clock)
	s.blobs.files.dropSpares(j.Attached)
	s.blobs.chunks.endUploadsOfJob(j.ID, s.Level)
	t := s.Task(names.BeginID(j.ID))
	beganFold := t != nil && t.State.Final() && t.Namespace == j.Fold && t.Job == "" && t.By == j.By
	if beganFold && !s.retention.needed(t.ID, s.moment()) {
		s.retention.removeRetained(t) // otherwise a new job with the ID would continue the variables of this fold
		s.retention.releaseFinished(t, s.moment())
	}
	s.removals.add(x)
	s.stepRemoval(x)
	return Result{Code: OK}
}

// removalAllowed checks that no live task would go with the job, or needs a task that would.
func (s *State) removalAllowed(x *removal) Result {
	isOwned := func(t *TaskRecord) bool { return x.owns(t, s.Level) }
	if live := s.live.where(isOwned); len(live) > 0 {
		return refuse(Conflict, "job %s has submitted task %s, which has not ended: wait for it, or cancel it first", x.job, live[0].ID)
	}
	needed := ""
	for id := range s.dependencies.count { // only maxima
		if id > needed && s.tasks.byID[id] == nil {
			if t := s.Task(id); isOwned(t) {
				needed = id
			}
		}
	}
	if needed != "" {
		return refuse(Conflict, "an unfinished task depends on task %s of job %s: wait for it, or cancel it first", needed, x.job)
	}
	return Result{Code: OK}
}

// removeMore continues the first removal.
func (s *State) removeMore() {
	if len(s.removals) > 0 {
		s.stepRemoval(s.removals[0])
	}
}

// stepRemoval does about removalWork.
func (s *State) stepRemoval(x *removal) {
	for work := 0; work < removalWork && x.stage != removalDone; {
		switch x.stage {
		case removingListed:
			work += s.retention.removeListed(x, s.moment())
		case removingShelved:
			work += s.retention.removeShelved(x, s.moment())
		case removingKept:
			work += s.retention.removeKept(x, s.moment())
		default:
			work += x.removeRecords(s.rec)
		}
	}
	if x.stage != removalDone {
		s.rec.Put(removalPrefix+x.job, x.record())
		return
	}
	s.rec.Delete(removalPrefix + x.job)
	i, _ := s.removals.find(x.job)
	s.removals = slices.Delete(s.removals, i, i+1)
}

// removeListed searches one page of the list of finished tasks, and returns its work.
func (r *retentionStore) removeListed(x *removal, at moment) (work int) {
	f := &r.finished
	x.entry = max(x.entry, f.first)
	if x.entry >= f.next {
		x.leaveList(at.level)
		return 0
	}
	page, freed := x.entry/pageEntries, false
	list := f.page(page)
	for i := x.entry % pageEntries; i < uint64(len(list)) && work < removalWork; i++ {
		l := &list[i]
		if l.at > x.began {
			x.leaveList(at.level)
			break
		}
		x.entry++
		work++
		if l.isTask() && x.owns(r.task(l.id), at.level) {
			work += r.removeWithJob(l.id, at)
			f.count(l, -1)
			*l, freed = listed{kind: listedNothing, at: l.at}, true
		}
	}
	if freed {
		f.replacePage(page, list)
	}
	return work
}

// leaveList begins the stage after removingListed.
func (x *removal) leaveList(level uint64) {
	x.stage = removingKept
	if level >= RetentionByOutcome {
		x.stage, x.key = removingShelved, keySince(x.created)
	}
}

// removeShelved searches some tasks on the shelves, and returns its work.
func (r *retentionStore) removeShelved(x *removal, at moment) (work int) {
	list := r.shelves.tasksFrom(x.key, x.began, keysPerScan)
	for _, e := range list {
		if work >= removalWork {
			return work
		}
		x.key = keyAfter(&e.listed)
		work++
		if x.owns(r.task(e.id), at.level) {
			r.shelves.remove(e)
			work += r.removeWithJob(e.id, at)
		}
	}
	if len(list) < keysPerScan {
		x.stage, x.key = removingKept, ""
	}
	return work
}

// removeKept searches some kept tasks, and returns its work.
func (r *retentionStore) removeKept(x *removal, at moment) (work int) {
	keys := firstKeys(r.rec, "k/", x.key)
	for _, key := range keys {
		if work >= removalWork {
			return work
		}
		x.key = key + "\x00"
		work++
		if k := r.kept.byID[key[len("k/"):]]; k.ended >= x.created && x.owns(r.task(k.id), at.level) {
			r.kept.remove(k)
			work += r.removeWithJob(k.id, at)
		}
	}
	if len(keys) < keysPerScan {
		x.stage, x.key = removingRecords, ""
	}
	return work
}

// removeRecords removes some of the other records of the job, and returns their number.
func (x *removal) removeRecords(rec Records) (work int) {
	for _, prefix := range []string{"e/" + x.job + "/", orderPrefix(x.job)} {
		for _, key := range firstKeys(rec, prefix, "") {
			rec.Delete(key)
			work++
		}
	}
	if work == 0 {
		x.stage = removalDone
	}
	return work
}

// firstKeys returns up to keysPerScan keys with a prefix that are not below from.
func firstKeys(rec Records, prefix, from string) (keys []string) {
	rec.Scan(prefix, from, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < keysPerScan
	})
	return keys
}

// removeWithJob removes a finished task and leaves no spare of its attachments. It returns the work for its chunks, history and body.
func (r *retentionStore) removeWithJob(id string, at moment) (chunks int) {
	t := r.removeFinished(id)
	r.releaseFinished(t, at)
	r.blobs.files.dropSpares(t.Options.attached())
	for _, m := range append(t.Options.attached().Manifests(), t.OutputFiles(), t.LargeResult) {
		if m != nil {
			chunks += len(m.Chunks)
		}
	}
	return chunks + t.history.outcomes() + int(t.separate.bytes())/bodyBytesPerWork
}

// coversRemoval checks that a token applies to a job, or to the one that is being removed.
func (s *State) coversRemoval(t *Token, job string) Result {
	if i, found := s.removals.find(job); found {
		return t.CoversJob(&Job{ID: job, By: s.removals[i].by})
	}
	return t.CoversJob(s.Job(job))
}
