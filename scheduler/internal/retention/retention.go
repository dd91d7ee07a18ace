package retention

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Observer follows the attempts and the finished tasks of a state, so that a node can keep an index
// of them. The state calls it in the middle of a step. It must change nothing and must not call the
// state, except for DeploymentOf and Owes.
type Observer interface {
	// Reported announces the accepted report of a running task. Unassigned follows for that task.
	Reported(t *record.Task, c *record.Complete)
	// Unassigned announces the end of the current attempt, for any reason.
	Unassigned(t *record.Task)
	// Retained announces a task that has just become final.
	Retained(t *record.Task)
	// Removed announces that a finished task has expired, or was removed or retried.
	Removed(id string, finished int64)
}

// hearingObserver is an Observer that also follows Hearing, Handling and Owes, which can change for
// a finished task.
type hearingObserver interface{ Heard(t *record.Task) }

func (r *Store) announceChange(t *record.Task) {
	if o, ok := r.Observer.(hearingObserver); ok {
		o.Heard(t)
	}
}

type NoObserver struct{}

func (NoObserver) Reported(*record.Task, *record.Complete) {}
func (NoObserver) Unassigned(*record.Task)                 {}
func (NoObserver) Retained(*record.Task)                   {}
func (NoObserver) Removed(string, int64)                   {}

// eachRecord calls check for the records with a prefix, until a check of this or an earlier call
// has failed.
type eachRecord func(prefix string, check func(key string, b []byte) error)

// Check checks that the retention classes agree with their totals, and with the finished tasks and
// jobs.
func (r *Store) Check(each eachRecord) {
	found := map[string]Amount{}
	each(record.ExpiryPrefix, func(key string, b []byte) error {
		e, err := decodeClassEntry(key, b)
		switch {
		case err != nil:
			return err
		case key != e.expiryKey() || !bytes.Equal(b, r.rec.Get(e.EndKey())):
			return errors.New("the entry does not match its key, or its record in the order of ends")
		case r.RetentionClasses.ByName[e.RetentionClass] == nil:
			return errors.New("the shelf of the entry has no record")
		}
		found[e.RetentionClass] = found[e.RetentionClass].plus(Amount{1, e.Size})
		return r.checkEnd(&e.Listed)
	})
	each(record.EndPrefix, func(key string, b []byte) error {
		e, err := decodeClassEntry(key, b)
		if err != nil {
			return err
		}
		if key != e.EndKey() || !bytes.Equal(b, r.rec.Get(e.expiryKey())) {
			return errors.New("the entry does not match its key, or its record in the order of expiry")
		}
		return nil
	})
	each(record.RetentionClassPrefix, func(key string, _ []byte) error {
		name := key[len(record.RetentionClassPrefix):]
		return checkAmount(r.RetentionClasses.Total(name), found[name])
	})
	each(JobKeepPrefix, func(key string, b []byte) error {
		job := key[len(JobKeepPrefix):]
		if r.Live.Jobs.FindOpen(job) == nil && r.rec.Get("h/"+job) == nil {
			return errors.New("the job does not exist")
		}
		_, err := blobs.ReadNumber(b)
		return err
	})
	each(OutcomesKey, func(string, []byte) error {
		var results Amount
		list := Lookup{From: &r.Finished}
		for n := r.Finished.First; n < r.Finished.Next; n++ {
			if l := list.At(n); l.IsResult() {
				results.add(l.Size, 1)
			}
		}
		return checkAmount(r.Finished.results, results)
	})
}

func checkAmount(counted, found Amount) error {
	if counted != found {
		return fmt.Errorf("it counts %d entries of %d bytes instead of %d of %d", counted.Count, counted.Bytes, found.Count, found.Bytes)
	}
	return nil
}

// checkEnd checks that the task or job of an entry exists, and has ended at its time. Their records
// must be readable.
func (r *Store) checkEnd(l *record.Listed) error {
	if record.IsFoldID(l.ID) { // see IsOverwritten; the backups of earlier releases must stay usable
		return nil
	}
	if r.rec.Get(l.Key()) == nil {
		return fmt.Errorf("record %q is missing", l.Key())
	}
	var ended int64
	if l.Kind == record.ListedJob {
		ended = r.job(l.ID).Finished
	} else {
		ended = r.task(l.ID).Finished
	}
	if ended != l.At {
		return fmt.Errorf("record %q has ended at another time", l.Key())
	}
	return nil
}

// FreeFoldID removes the fold task of an earlier task that had the ID of t.
func (r *Store) FreeFoldID(t *record.Task, at record.Moment) {
	if at.Level < since.DistinctFolds {
		return
	}
	if earlier := r.task(record.FoldID(t.ID)); earlier != nil && earlier.State.Final() {
		r.ForgetFinished(earlier, at)
	}
}

// IsOverwritten reports whether an entry of retention belongs to a fold task that has lost its
// record to another one. A missing record needs no level, because earlier releases panic when they
// read it.
func (r *Store) IsOverwritten(id string, ended int64, at record.Moment) bool {
	if !record.IsFoldID(id) {
		return false
	}
	entry := r.rec.Get("t/" + id)
	if entry == nil {
		return true
	}
	return at.Level >= since.DistinctFolds && record.MustTask(entry).Finished != ended
}

// ReplacementIDAvailable refuses an ID that remains from an earlier task with the ID of t.
// createReplacement would take that task for its own, and the job would succeed without the input.
func (r *Store) ReplacementIDAvailable(id string, t *record.Task, level uint64) record.Result {
	if level < since.DistinctReplacements {
		return record.Result{Code: record.OK}
	}
	x := r.task(id)
	if x == nil || x.Replaces(t) || r.YieldsID(x, level) {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `the retry of task %s needs the ID %s, which an earlier task has: use "farm task remove --force %[2]s", or remove its job`, t.ID, id)
}

// heldExtension is the time after which the retention asks again whether a job is held.
const heldExtension = 10 * 60 * record.Second

// YieldsToReceipt reports whether a task can give its ID to the revival of a receipt, as in the
// fork of its namespace. Its own receipt must be able to bring back all of it.
func (r *Store) YieldsToReceipt(t *record.Task, namespace string, at record.Moment) bool {
	if !t.State.Final() || t.Job != "" || r.Needed(t.ID, at) {
		return false
	}
	result := record.ResultOf(t)
	return t.Namespace == namespace || (t.Facts.HasReceipt && !result.IsLarge && !result.HadFiles)
}

// Usages returns the usage of the limits of finished tasks. The output of loops stays for as long
// as their last parts, so it counts among the kept bytes. It has its own limits, and RoomToKeep
// leaves it out.
func (r *Store) Usages(at record.Moment, loopOutput uint64) (list []record.LimitUsage) {
	add := func(name string, used, limit Amount, expires bool) {
		list = append(list,
			record.LimitUsage{Name: name + "_tasks", Used: used.Count, Max: limit.Count, Expires: expires},
			record.LimitUsage{Name: name + "_bytes", Used: used.Bytes, Max: limit.Bytes, Expires: expires})
	}
	add("finished", r.Finished.total(), r.Limits.Class, true)
	if at.Level < since.RetentionByOutcome {
		add("kept", Amount{uint64(len(r.Kept.ByID)), r.Kept.Bytes}, Amount{MaxKept, MaxKeptBytes}, true)
		return list
	}
	add("kept", r.RetentionClasses.Total(KeepRetentionClass).plus(Amount{Bytes: loopOutput}), r.Limits.Keep, false)
	add("result", r.results(), r.Limits.Class, true)
	add("failed", r.RetentionClasses.failures, r.Limits.Failures, true)
	var fullest Amount
	for _, h := range r.RetentionClasses.ByExpiry {
		if h.hasFailures() {
			fullest = Amount{max(fullest.Count, h.Count), max(fullest.Bytes, h.Bytes)}
		}
	}
	add("queue_failed", fullest, r.Limits.Class, true)
	return append(list, r.LastingUsages()...)
}

// ListPosition is a position in the sequence of finished tasks, the newest first. It consists
// of a number in the list of finished tasks, and the end and ID of a task that is not in
// that list. The next page has the tasks behind both.
type ListPosition struct {
	Below uint64
	Ended int64
	ID    string
}

func (p ListPosition) String() string { return fmt.Sprintf("%d.%d.%s", p.Below, p.Ended, p.ID) }

// UnlistedBehind returns the tasks behind a position that are not in the list, the newest first. It
// returns all of them, or more than look. Only the first look are sure to have no gaps.
func (r *Store) UnlistedBehind(p ListPosition, look int) (list []record.Listed) {
	order := func(a, b record.Listed) int { return cmp.Or(cmp.Compare(b.At, a.At), strings.Compare(a.ID, b.ID)) }
	for _, e := range r.RetentionClasses.TasksBehind(p.Ended, p.ID, min(look, math.MaxInt-1)+1) {
		list = append(list, e.Listed)
	}
	for _, k := range r.Kept.ByExpiry {
		if l := (record.Listed{Kind: record.ListedTask, At: k.ended, ID: k.ID}); order(l, record.Listed{At: p.Ended, ID: p.ID}) > 0 {
			list = append(list, l)
		}
	}
	slices.SortFunc(list, order)
	return list
}

// Store keeps the finished tasks and jobs, and decides when they go. With each one it releases the
// checkpoints, files and chunks that it holds. It never changes a live task or an open job.
//
// Finished tasks and jobs are in one of three places:
//
//   - In a list, from which the oldest expire first (see finished.go). This is the cheapest place.
//   - In a retention class, if other tasks must not displace them (see finished.go).
//   - Among the kept tasks, after their retention period (see kept.go): a task that is still needed
//     remains, and so does a task of a long job.
//
// A task can move down this order, but never up. Below the level RetentionByOutcome there are no
// retention classes, and tasks with a retention period of their own are kept tasks.
type Store struct {
	rec              record.Records
	Finished         finishedList
	RetentionClasses RetentionClasses
	Kept             keptTasks
	Parked           parkedTasks
	Expired          expiredFailures
	Limits           RetentionLimits
	Observer         Observer // see State.Observe

	Live        active.LiveWork
	Steps       *loops.Store        // only read, see retention.go
	Deployments *active.Deployments // only read, see kept.go

	// The parts in which finished tasks and jobs hold data.
	Blobs       *blobs.Store
	checkpoints *blobs.CheckpointList
	unfinished  active.UnfinishedTasks
}

func NewRetentionStore(rec record.Records, live active.LiveWork, blobs *blobs.Store, checkpoints *blobs.CheckpointList) Store {
	return Store{
		rec:              rec,
		Finished:         finishedList{rec: rec},
		RetentionClasses: RetentionClasses{rec: rec, ByName: map[string]*RetentionClass{}},
		Kept:             keptTasks{rec: rec, ByID: map[string]*Kept{}},
		Parked:           parkedTasks{rec: rec, ByQueue: map[string]uint64{}},
		Expired:          expiredFailures{rec: rec},
		Limits:           UsualRetentionLimits(),
		Observer:         NoObserver{},
		Live:             live,
		Blobs:            blobs,
		checkpoints:      checkpoints,
		unfinished:       active.NewUnfinishedTasks(rec),
	}
}

// Settle writes the changed totals and the last page of the list.
func (r *Store) Settle() {
	r.Finished.settle()
	r.RetentionClasses.settle()
}

func (r *Store) task(id string) *record.Task { return r.Live.Tasks.Find(id) }

func (r *Store) job(id string) *record.Job { return r.Live.Jobs.Find(id) }

// RetainTask keeps a task that has just become final. size is the result of Task.RetainedBytes.
func (r *Store) RetainTask(t *record.Task, size uint64, at record.Moment) {
	r.Observer.Retained(t)
	if t.State == record.Succeeded {
		r.checkpoints.Remove(t.ID)
	}
	kind, keep := byte(record.ListedTask), t.Timing().Keep
	hasBinding := t.Source().Bound() || t.Source() == source.Request
	isInOtherRecords := t.ListingKeys() != nil || t.LaterEvents().Watched != 0
	if t.HasValues() || t.HasFurtherRecords() || isInOtherRecords || hasBinding {
		kind = record.ListedLarge
	}
	if t.Parked() {
		kind = record.ListedParked
	}
	r.Parked.add(t, 1)
	for _, key := range t.ListingKeys() {
		r.rec.Put(key, append([]byte{record.RecordVersion}, t.ID...))
	}
	active.NewReusableTasks(r.rec).Add(t, at.Level)
	r.dismissRepaired(t, at.Level)
	if at.Level >= since.RetentionByOutcome {
		r.retainByOutcome(t, record.Listed{Kind: kind, At: at.Now, Size: size, ID: t.ID}, at)
		return
	}
	if keep == 0 {
		r.retain(kind, t.ID, size, at)
		return
	}
	r.Kept.add(&Kept{ID: t.ID, ended: at.Now, Until: at.Now + keep, Size: size})
	for n := 0; n < maxExpiredTasks && r.Kept.full(); n++ {
		if !r.expireSoonest(at) && at.Level >= since.OrderedFolds {
			return
		}
	}
}

// RetainJob keeps a job that has just ended. size is that of its record.
func (r *Store) RetainJob(j *record.Job, size uint64, at record.Moment) {
	if at.Level < since.RetentionByOutcome {
		r.retain(record.ListedJob, j.ID, size, at)
		return
	}
	r.retainJobInClass(j, size)
	r.expireClassEntries(displacedByOne, at)
}

// displacedByOne is the number of entries that the end of a task or job removes, to limit the work
// for a log entry.
const displacedByOne = 2

// retain appends a finished task or job to the list and removes the oldest ones that exceed a
// limit.
func (r *Store) retain(kind byte, id string, size uint64, at record.Moment) {
	l := &record.Listed{Kind: kind, At: at.Now, Size: size, ID: id}
	r.Finished.add(l)
	if l.IsResult() {
		r.expireClassEntries(displacedByOne, at)
	}
	for range displacedByOne {
		if !r.expireOldest(at) {
			return
		}
	}
}

// listCrowded reports whether the list, which must not be empty, must lose its oldest entry
// whatever its age is.
func (r *Store) listCrowded() bool {
	return r.Finished.min().Kind == record.ListedNothing || r.Finished.total().exceeds(r.Limits.Class)
}

// expireOldest removes the oldest entry of the list if a limit requires it. It reports whether it
// did.
func (r *Store) expireOldest(at record.Moment) bool {
	f := &r.Finished
	if f.First == f.Next || at.Paused {
		return false
	}
	aged := f.min().At+record.Retention <= at.Now
	if !aged && !r.listCrowded() {
		return false
	}
	if at.Level >= since.RetentionByOutcome && r.moveOldestToClass(aged, at) {
		return true
	}
	if until := r.keepsSetup(f.min(), at); until != 0 {
		setup := ClassEntry{*f.min(), until, setupRetentionClass}
		f.removeMin()
		r.RetentionClasses.Add(setup)
		return true
	}
	if !r.dismiss(f.min(), aged, at) {
		return false
	}
	f.removeMin()
	return true
}

// dismiss removes the task or job of an entry that leaves the list or a retention class. A task
// that must remain becomes a kept one. aged means that its retention period is over. dismiss
// returns false if the next call must remove the rest.
func (r *Store) dismiss(l *record.Listed, aged bool, at record.Moment) bool {
	switch {
	case l.Kind == record.ListedJob:
		return r.expireJob(l.ID, at)
	case l.Kind == record.ListedNothing, r.IsOverwritten(l.ID, l.At, at):
		return true
	}
	var forJob int64
	// A busy farm removes a task for each one that ends. It does not read the records of ordinary
	// ones.
	mayStay := aged || (l.IsLarge() && !r.task(l.ID).HasOnlyFurtherRecords())
	if mayStay && r.Kept.CanKeepForJob(l.Size) {
		forJob = r.keptForJob(l.ID, at)
	}
	switch {
	case forJob > at.Now:
		r.Kept.add(&Kept{ID: l.ID, ended: l.At, Until: forJob, Size: l.Size})
	case (l.Kind == record.ListedParked || l.Kind == record.ListedLarge) && r.keptForObject(r.task(l.ID), at):
		r.Kept.add(&Kept{ID: l.ID, ended: l.At, Until: at.Now + WantedExtension, Size: l.Size, wanted: true})
	case at.Level >= since.OrderedFolds && r.Needed(l.ID, at), l.Kind == record.ListedLarge && r.KeptForReply(r.task(l.ID)):
		r.Kept.add(&Kept{ID: l.ID, ended: l.At, Until: at.Now + NeededExtension, Size: l.Size})
	case l.Kind == record.ListedParked || l.IsLarge():
		r.expireTask(l.ID, at)
	default:
		r.checkpoints.Remove(l.ID)
		r.Observer.Removed(l.ID, l.At)
		r.rec.Delete(l.Key())
	}
	return true
}

// expireJob removes the records of a finished job. It returns false if the next call must remove
// the rest.
func (r *Store) expireJob(id string, at record.Moment) bool {
	if !r.unfinished.RemoveExpired(id) {
		return false
	}
	if r.Blobs.Files.Bytes > 0 {
		r.Blobs.ReleaseJob(r.job(id), at.Now)
	}
	r.DeleteJob(id, at)
	return true
}

// DeleteJob removes the record of a finished job that cannot be opened again.
func (r *Store) DeleteJob(id string, at record.Moment) {
	if at.Level >= since.StagedJobs {
		r.Live.Pipelines.Unlink(r.job(id))
	}
	r.rec.Delete("h/" + id)
	if at.Level >= since.RetentionByOutcome {
		r.rec.Delete(JobKeepPrefix + id)
	}
}

// maxExpiredTasks is the number of expired tasks that one log entry removes. The next entry
// removes more.
const maxExpiredTasks = 1000

// keptForJob returns the time until which a finished task remains because of its job, or 0. If the
// job has not ended, the caller must ask again at that time.
func (r *Store) keptForJob(task string, at record.Moment) int64 {
	if at.Level < since.WholeJobs {
		return 0
	}
	if r.Live.Pipelines.HoldsTask(task) {
		return at.Now + heldExtension
	}
	t := record.MustTask(r.rec.Get("t/" + task))
	if t.Job == "" || t.Timing().Keep != 0 {
		return 0
	}
	j := r.job(t.Job)
	if j == nil || j.Created > t.Submitted { // a later job can have the same ID
		return 0
	}
	return cmp.Or(j.Finished, at.Now) + record.RetentionAfterJob
}

// expireKept removes the kept tasks whose time is over.
func (r *Store) expireKept(at record.Moment) {
	for n := 0; n < maxExpiredTasks && len(r.Kept.ByExpiry) > 0 && r.Kept.ByExpiry[0].Until <= at.Now; n++ {
		k := r.Kept.ByExpiry[0]
		// Unlike in IsOverwritten, another end proves nothing, because k can be the only entry that
		// is left.
		if record.IsFoldID(k.ID) && r.rec.Get("t/"+k.ID) == nil {
			r.Kept.remove(k)
			continue
		}
		if until := r.keptForJob(k.ID, at); until > at.Now {
			r.Kept.extend(k, until)
			continue
		}
		r.expireSoonest(at)
	}
}

// listExpiresByTime reports whether time alone removes entries of the list. Below the level
// RetentionByOutcome only the end of a task lets older ones expire, unless the farm has files,
// which are too large to wait for that.
func (r *Store) listExpiresByTime(at record.Moment) bool {
	return at.Level >= since.RetentionByOutcome || r.Blobs.Files.Bytes > 0
}

// Expire removes the finished tasks and jobs that are due.
func (r *Store) Expire(at record.Moment) {
	r.expireKept(at)
	r.expireClassEntries(maxExpiredTasks, at)
	for n := 0; r.listExpiresByTime(at) && n < maxExpiredTasks && r.expireOldest(at); n++ {
	}
}

// NeededExtension is the extension of the retention period for a task that is still needed, in
// nanoseconds.
const NeededExtension = 60 * record.Second

// expireSoonest removes the task whose own retention period ends first, and returns true. If the
// task is still needed, it extends the period and returns false.
func (r *Store) expireSoonest(at record.Moment) bool {
	k := r.Kept.ByExpiry[0]
	if r.keptForObject(r.task(k.ID), at) {
		r.Kept.extendWanted(k, max(k.Until, at.Now)+WantedExtension)
		return false
	}
	if r.Needed(k.ID, at) || r.KeptForReply(r.task(k.ID)) {
		r.Kept.extend(k, max(k.Until, at.Now)+NeededExtension)
		return false
	}
	r.Kept.remove(k)
	r.expireTask(k.ID, at)
	return true
}

// Needed reports whether a finished task must be kept after its retention period: for the fold
// of its job, for a later job, or for a live task that depends on it.
func (r *Store) Needed(task string, at record.Moment) bool {
	awaitsFold := r.Live.AwaitsFoldTask(task) || r.Live.HasFoldOf(task, at.Level)
	return awaitsFold || r.Live.Pipelines.HoldsTask(task) || (at.Level >= since.KeptDependencies && r.Live.HasDependents(task))
}

// expireTask removes a finished task that no user has asked to remove.
func (r *Store) expireTask(id string, at record.Moment) {
	t := r.removeFinished(id)
	r.Expired.record(t, at)
	r.markExpiredMessage(t)
	r.ReleaseFinished(t, at)
}

// removeFinished removes the record of a finished task, and returns the task. Unless a retry
// follows, the caller must call ReleaseFinished.
func (r *Store) removeFinished(id string) *record.Task {
	t := record.MustTask(r.rec.Get("t/" + id))
	r.Parked.add(t, -1)
	r.deleteFinished(t)
	return t
}

// ReleaseFinished removes the body, history, checkpoints, attachments and output files of a removed
// task.
func (r *Store) ReleaseFinished(t *record.Task, at record.Moment) {
	t.DeleteFurtherRecords(r.rec)
	bindingRecords{r.rec}.release(t)
	r.checkpoints.Remove(t.ID)
	r.Blobs.ReleaseTask(t, at.Now)
	r.Blobs.Files.Release(t.OutputFiles(), 0)
}

// deleteFinished removes the record and the large result of a finished task.
func (r *Store) deleteFinished(t *record.Task) {
	r.Observer.Removed(t.ID, t.Finished)
	r.Blobs.Chunks.Unpin(t.LargeResult)
	active.NewReusableTasks(r.rec).Remove(t)
	record.LaterEventList{Rec: r.rec}.Unwatch(t)
	for _, key := range t.ListingKeys() {
		r.rec.Delete(key)
	}
	r.rec.Delete("t/" + t.ID)
}

// RemoveRetained removes a finished task before its retention period ends.
func (r *Store) RemoveRetained(t *record.Task) {
	if k := r.Kept.ByID[t.ID]; k != nil {
		followed := record.LaterEventList{Rec: r.rec}.Of(t)
		r.Kept.remove(k)
		r.removeFinished(t.ID) // it reads its own copy of the task, but the caller can revive t
		t.EndWatch(followed)
		return
	}
	r.Parked.add(t, -1)
	r.RemoveEntry(record.ListedTask, t.ID, t.Finished)
	r.deleteFinished(t)
}

// RemoveEntry removes a task or job from its retention class or from the list. kind is ListedTask
// or ListedJob.
func (r *Store) RemoveEntry(kind byte, id string, ended int64) {
	if !r.RetentionClasses.Take(kind, id, ended) {
		r.Finished.remove(kind, id, ended)
	}
}

// A script that starts again skips its setup, because the tasks with those IDs exist. But a task
// stays for a week, and a loop for months. On the ninth day the setup would reset the variables of
// a loop that then continues.
//
// So from the level RestartedScripts on, a named task of a client moves to the setupRetentionClass
// instead of expiring, if a later loop has marked its namespace. It must not outlast that loop
// either: the script would skip the setup, and run all rounds again on their own results. For the
// same reason, a loop with a generated ID keeps no setup: its script begins a new loop each time.

// keepsSetup returns the time until which a due entry stays on the setupRetentionClass, or 0. It is
// then due again, because its loop can have continued or ended meanwhile.
func (r *Store) keepsSetup(l *record.Listed, at record.Moment) (until int64) {
	if at.Level < since.RestartedScripts || !r.Steps.HasMarkers() || !l.MayBeSetup() {
		return 0
	}
	t := r.task(l.ID)
	if !t.IsSetup() || r.RetentionClasses.Total(setupRetentionClass).exceeds(r.Limits.Class) {
		return 0
	}
	for _, m := range r.Steps.MarkersIn(t.Namespace) {
		if m.Opened > t.Order && !group.IsGenerated(m.ID) {
			until = max(until, min(r.Steps.ExpiryOf(m.ID), at.Now+record.Retention))
		}
	}
	if until <= at.Now {
		return 0
	}
	return until
}

// A user repairs the file for which a command has failed, and runs the command again as a new job.
// Once that input has succeeded, the old failure is no problem any more. From the level
// RepairedInputs on, the success dismisses it, as "farm task remove" would. The old job keeps its
// error, and can still retry it.
//
// Both tasks have the same WorkFingerprint.Input, which leaves out the contents of files. Another
// project can have the same command line and file names, so a failure that nobody has heard needs
// the same whole fingerprint. A record lists each failed task with such a fingerprint:
//
//	gi/<input><order>   its ID

// maxRepaired is the number of failures that one success examines.
const maxRepaired = 64

// dismissRepaired dismisses the earlier failures of an input whose task has just ended, if that has
// succeeded.
func (r *Store) dismissRepaired(t *record.Task, level uint64) {
	f := t.Options.FingerprintOrNil()
	if t.State != record.Succeeded || !f.HasInput() || len(r.Parked.ByQueue) == 0 {
		return
	}
	var ids []string
	r.rec.Scan(f.FailuresOfInput(), "", func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:])) // the first byte is the format
		return len(ids) < maxRepaired
	})
	for _, id := range ids {
		failed := r.task(id)
		isEarlier := failed.Job != t.Job && failed.Finished <= t.Submitted
		isSameInput := failed.Hearing() != source.Unheard || failed.Options.Fingerprint.Sum == f.Sum
		if !isEarlier || !isSameInput {
			continue
		}
		r.rec.Delete(failed.FailedInputKey())
		if failed.Parked() && r.Live.Jobs.NeedsRecordOf(failed, level) {
			r.setHandling(failed, record.Dismissed)
		}
	}
}

// ForgetFinished removes a finished task.
func (r *Store) ForgetFinished(t *record.Task, at record.Moment) {
	r.RemoveRetained(t)
	r.ReleaseFinished(t, at)
}

// IsReplyToRemoved reports whether a failed task is the reply to an object that has been removed.
// It must never run, so a step that waited for its retry could never continue.
func (r *Store) IsReplyToRemoved(t *record.Task) bool {
	return t.Source() == source.Reply && !r.Bindings().Holds(t)
}

// ForgetPart removes the finished part of a round, unless something still needs it.
func (r *Store) ForgetPart(x *loops.Step, round uint64, position int, at record.Moment) {
	t := r.task(x.PartID(round, position))
	if t != nil && !t.StallsLoop() && !r.Needed(t.ID, at) {
		r.ForgetFinished(t, at)
	}
}

// RepairSpoilt lets the loop of a spoilt task repeat its round.
func RepairSpoilt(l *loops.Store, t *record.Task, retention *Store, at record.Moment) {
	if at.Level >= since.DefaultStoreIntervals {
		l.StepOf(t).ForgetFailedRound()
	}
	l.UncountFailure(t, at.Now)
	retention.ForgetFinished(t, at)
}

func (r *Store) Hear(c *record.Hear) record.Result {
	t := r.task(c.ID)
	if t == nil || t.Order != c.Order || t.Hearing() != source.Unheard || !t.Source().NeedsHearing() {
		return record.Result{Code: record.Duplicate}
	}
	if t.Facts.Source == 0 { // a record of an earlier level has no place for the mark
		return record.Result{Code: record.Duplicate}
	}
	t.Facts.Awaited = true // the record keeps its size, and the task stays parked
	r.rec.Put("t/"+t.ID, t.Append(nil))
	r.announceChange(t)
	return record.Result{Code: record.OK, Order: t.Order}
}

// ExplainEndedSubtasks adds a cause to a successful task if it has submitted an ID under which
// nothing will run: its own, or the ID of a failed or cancelled task.
func (r *Store) ExplainEndedSubtasks(t *record.Task, submits, children []*record.Submit, level uint64) {
	if level < since.RecordedDrops || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		switch x := r.HolderOf(c.ID, level); {
		case x == t:
			t.AddCause("dropped: a subtask has the ID of this task, so it does not run")
		case x != nil && (x.State == record.Failed || x.State == record.Cancelled):
			t.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because a %s task has this ID", c.ID, x.State))
		}
	}
}

// markExpiredMessage marks the origin of a failed message that expires. The records that list the
// failure expire with the message, so a client that asks later would take the step for a success.
// With the mark, MessagesFrom still reports that a message has failed.
//
// A task that is newer than the message has only reused the ID of the origin, and gets no mark.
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
