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
	each(expiryPrefix, func(key string, b []byte) error {
		e, err := decodeClassEntry(key, b)
		switch {
		case err != nil:
			return err
		case key != e.expiryKey() || !bytes.Equal(b, r.rec.Get(e.endKey())):
			return errors.New("the entry does not match its key, or its record in the order of ends")
		case r.classes.byName[e.class] == nil:
			return errors.New("the shelf of the entry has no record")
		}
		found[e.class] = found[e.class].plus(Amount{1, e.size})
		return r.checkEnd(&e.listEntry)
	})
	each(endPrefix, func(key string, b []byte) error {
		e, err := decodeClassEntry(key, b)
		if err != nil {
			return err
		}
		if key != e.endKey() || !bytes.Equal(b, r.rec.Get(e.expiryKey())) {
			return errors.New("the entry does not match its key, or its record in the order of expiry")
		}
		return nil
	})
	each(classPrefix, func(key string, _ []byte) error {
		name := key[len(classPrefix):]
		return checkAmount(r.classes.total(name), found[name])
	})
	each(jobKeepPrefix, func(key string, b []byte) error {
		job := key[len(jobKeepPrefix):]
		if r.live.Jobs.FindOpen(job) == nil && r.rec.Get("h/"+job) == nil {
			return errors.New("the job does not exist")
		}
		_, err := record.ReadNumber(b)
		return err
	})
	each(outcomesKey, func(string, []byte) error {
		var results Amount
		list := listReader{from: &r.list}
		for n := r.list.first; n < r.list.next; n++ {
			if l := list.at(n); l.isResult() {
				results.add(l.size, 1)
			}
		}
		return checkAmount(r.list.results, results)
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
func (r *Store) checkEnd(l *listEntry) error {
	if record.IsFoldID(l.id) { // see IsOverwritten; the backups of earlier releases must stay usable
		return nil
	}
	if r.rec.Get(l.key()) == nil {
		return fmt.Errorf("record %q is missing", l.key())
	}
	var ended int64
	if l.kind == listedJob {
		ended = r.job(l.id).Finished
	} else {
		ended = r.task(l.id).Finished
	}
	if ended != l.at {
		return fmt.Errorf("record %q has ended at another time", l.key())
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
func (r *Store) isOverwritten(id string, ended int64, at record.Moment) bool {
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
	add("finished", r.list.total(), r.Limits.Class, true)
	if at.Level < since.RetentionByOutcome {
		add("kept", r.kept.total(), r.Limits.Kept, true)
		return list
	}
	add("kept", r.classes.total(keepClass).plus(Amount{Bytes: loopOutput}), r.Limits.Keep, false)
	add("result", r.results(), r.Limits.Class, true)
	add("failed", r.classes.failures, r.Limits.Failures, true)
	var fullest Amount
	for _, h := range r.classes.byExpiry {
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
type listPosition struct {
	below uint64
	ended int64
	id    string
}

func (p listPosition) String() string { return fmt.Sprintf("%d.%d.%s", p.below, p.ended, p.id) }

// UnlistedBehind returns the tasks behind a position that are not in the list, the newest first. It
// returns all of them, or more than look. Only the first look are sure to have no gaps.
func (r *Store) unlistedBehind(p listPosition, look int) (list []listEntry) {
	order := func(a, b listEntry) int { return cmp.Or(cmp.Compare(b.at, a.at), strings.Compare(a.id, b.id)) }
	for _, e := range r.classes.tasksBehind(p.ended, p.id, min(look, math.MaxInt-1)+1) {
		list = append(list, e.listEntry)
	}
	for _, k := range r.kept.byExpiry {
		if l := (listEntry{kind: listedTask, at: k.ended, id: k.id}); order(l, listEntry{at: p.ended, id: p.id}) > 0 {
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
	rec      record.Records
	list     finishedList
	classes  classSet
	kept     keptTasks
	parked   parkedTasks
	expired  expiredFailures
	Limits   Limits
	Observer Observer // see State.Observe

	live        active.LiveWork
	steps       *loops.Store        // only read, see retention.go
	deployments *active.Deployments // only read, see kept.go

	// The parts in which finished tasks and jobs hold data.
	blobs       *blobs.Store
	checkpoints *blobs.Checkpoints
	unfinished  active.UnfinishedTasks
}

// New returns a store that has loaded none of its records. It only reads live and deployments.
func New(rec record.Records, live active.LiveWork, steps *loops.Store, deployments *active.Deployments, blobs *blobs.Store, checkpoints *blobs.Checkpoints) Store {
	return Store{
		rec:         rec,
		list:        finishedList{rec: rec},
		classes:     newClassSet(rec),
		kept:        keptTasks{rec: rec, byID: map[string]*keptTask{}},
		parked:      parkedTasks{rec: rec, byQueue: map[string]uint64{}},
		expired:     expiredFailures{rec: rec},
		Limits:      DefaultLimits(),
		Observer:    NoObserver{},
		live:        live,
		steps:       steps,
		deployments: deployments,
		blobs:       blobs,
		checkpoints: checkpoints,
		unfinished:  active.NewUnfinishedTasks(rec),
	}
}

// ListCounters returns the counters of the list, for the record "m" of the state: the numbers of
// its oldest and its next entry, and its bytes.
func (r *Store) ListCounters() (first, next, bytes *uint64) {
	return &r.list.first, &r.list.next, &r.list.bytes
}

// LoadList reads the end of the list, once the caller has set its counters.
func (r *Store) LoadList() error {
	if err := r.list.load(); err != nil {
		return fmt.Errorf("record %q: %w", outcomesKey, err)
	}
	return nil
}

// Load reads the expired failures, the kept tasks and the totals of the classes. each calls its
// function for every record with a prefix.
func (r *Store) Load(each func(prefix string, load func([]byte) error)) {
	each(expiredKey, r.expired.load)
	each("k/", r.kept.load)
	each(classPrefix, r.classes.load)
}

// Loaded completes Load with the first entries of the classes and the numbers of parked tasks.
func (r *Store) Loaded() error {
	if err := r.classes.loaded(); err != nil {
		return err
	}
	if err := r.parked.load(); err != nil {
		return fmt.Errorf("record \"P\": %w", err)
	}
	return nil
}

// Unsettled returns the number of classes that the next Settle writes.
func (r *Store) Unsettled() int { return len(r.classes.dirty) }

// Settle writes the changed totals and the last page of the list.
func (r *Store) Settle() {
	r.list.settle()
	r.classes.settle()
}

func (r *Store) task(id string) *record.Task { return r.live.Tasks.Find(id) }

func (r *Store) job(id string) *record.Job { return r.live.Jobs.Find(id) }

// RetainTask keeps a task that has just become final. size is the result of Task.RetainedBytes.
func (r *Store) RetainTask(t *record.Task, size uint64, at record.Moment) {
	r.Observer.Retained(t)
	if t.State == record.Succeeded {
		r.checkpoints.Remove(t.ID)
	}
	kind, keep := byte(listedTask), t.Timing().Keep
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

// RetainJob keeps a job that has just ended. size is that of its record.
func (r *Store) RetainJob(j *record.Job, size uint64, at record.Moment) {
	if at.Level < since.RetentionByOutcome {
		r.retain(listedJob, j.ID, size, at)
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

// listCrowded reports whether the list, which must not be empty, must lose its oldest entry
// whatever its age is.
func (r *Store) listCrowded() bool {
	return r.list.oldestEntry().kind == listedNothing || r.list.total().exceeds(r.Limits.Class)
}

// expireOldest removes the oldest entry of the list if a limit requires it. It reports whether it
// did.
func (r *Store) expireOldest(at record.Moment) bool {
	f := &r.list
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

// maxExpiredTasks is the number of expired tasks that one log entry removes. The next entry
// removes more.
const maxExpiredTasks = 1000

// keptForJob returns the time until which a finished task remains because of its job, or 0. If the
// job has not ended, the caller must ask again at that time.
func (r *Store) keptForJob(task string, at record.Moment) int64 {
	if at.Level < since.WholeJobs {
		return 0
	}
	if r.live.Pipelines.HoldsTask(task) {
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
	for n := 0; n < maxExpiredTasks && len(r.kept.byExpiry) > 0 && r.kept.byExpiry[0].until <= at.Now; n++ {
		k := r.kept.byExpiry[0]
		// Unlike in IsOverwritten, another end proves nothing, because k can be the only entry that
		// is left.
		if record.IsFoldID(k.id) && r.rec.Get("t/"+k.id) == nil {
			r.kept.remove(k)
			continue
		}
		if until := r.keptForJob(k.id, at); until > at.Now {
			r.kept.extend(k, until)
			continue
		}
		r.expireSoonest(at)
	}
}

// listExpiresByTime reports whether time alone removes entries of the list. Below the level
// RetentionByOutcome only the end of a task lets older ones expire, unless the farm has files,
// which are too large to wait for that.
func (r *Store) listExpiresByTime(at record.Moment) bool {
	return at.Level >= since.RetentionByOutcome || r.blobs.Files.Bytes() > 0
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
	k := r.kept.byExpiry[0]
	if r.keptForObject(r.task(k.id), at) {
		r.kept.extendWanted(k, max(k.until, at.Now)+WantedExtension)
		return false
	}
	if r.Needed(k.id, at) || r.KeptForReply(r.task(k.id)) {
		r.kept.extend(k, max(k.until, at.Now)+NeededExtension)
		return false
	}
	r.kept.remove(k)
	r.expireTask(k.id, at)
	return true
}

// Needed reports whether a finished task must be kept after its retention period: for the fold
// of its job, for a later job, or for a live task that depends on it.
func (r *Store) Needed(task string, at record.Moment) bool {
	awaitsFold := r.live.AwaitsFoldTask(task) || r.live.HasFoldOf(task, at.Level)
	return awaitsFold || r.live.Pipelines.HoldsTask(task) || (at.Level >= since.KeptDependencies && r.live.HasDependents(task))
}

// expireTask removes a finished task that no user has asked to remove.
func (r *Store) expireTask(id string, at record.Moment) {
	t := r.removeFinished(id)
	r.expired.record(t, at)
	r.markExpiredMessage(t)
	r.ReleaseFinished(t, at)
}

// removeFinished removes the record of a finished task, and returns the task. Unless a retry
// follows, the caller must call ReleaseFinished.
func (r *Store) removeFinished(id string) *record.Task {
	t := record.MustTask(r.rec.Get("t/" + id))
	r.parked.add(t, -1)
	r.deleteFinished(t)
	return t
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

// RemoveRetained removes a finished task before its retention period ends.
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

// RemoveEntry removes a task or job from its retention class or from the list. kind is ListedTask
// or ListedJob.
func (r *Store) removeEntry(kind byte, id string, ended int64) {
	if !r.classes.take(kind, id, ended) {
		r.list.remove(kind, id, ended)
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
func (r *Store) keepsSetup(l *listEntry, at record.Moment) (until int64) {
	if at.Level < since.RestartedScripts || !r.steps.HasMarkers() || !l.mayBeSetup() {
		return 0
	}
	t := r.task(l.id)
	if !isSetup(t) || r.classes.total(setupClass).exceeds(r.Limits.Class) {
		return 0
	}
	for _, m := range r.steps.MarkersIn(t.Namespace) {
		if m.Opened > t.Order && !group.IsGenerated(m.ID) {
			until = max(until, min(r.steps.ExpiryOf(m.ID), at.Now+record.Retention))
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
	if t.State != record.Succeeded || !f.HasInput() || len(r.parked.byQueue) == 0 {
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
		if failed.Parked() && r.live.Jobs.NeedsRecordOf(failed, level) {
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
func (r *Store) ForgetSpoilt(t *record.Task, at record.Moment) {
	if at.Level >= since.DefaultStoreIntervals {
		r.steps.StepOf(t).ForgetFailedRound()
	}
	r.steps.UncountFailure(t, at.Now)
	r.ForgetFinished(t, at)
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

// hasValues reports whether a finished task has a large result, attachments, output files or a
// reusable result.
func hasValues(t *record.Task) bool {
	return t.LargeResult != nil || t.Holds() || t.OutputFiles() != nil || t.Reusable()
}

// hasOnlyFurtherRecords reports whether a task is listed as large only because of its body or
// history. Limits displace it like an ordinary task.
func hasOnlyFurtherRecords(t *record.Task) bool { return t.HasFurtherRecords() && !hasValues(t) }

// isSetup reports whether a finished task must stay, so that its script does not run it again. That
// includes a set that has failed as outdated: a repeated request needs it to find the later try
// that has succeeded. A task with a short --keep is no setup, because its user wants it to expire.
func isSetup(t *record.Task) bool {
	hasRun := t.State == record.Succeeded || t.Outdated()
	isOfClient := t.Source() == source.Client || t.Source() == source.Call
	keep := t.Timing().Keep
	hasShortKeep := keep != 0 && keep < record.Retention
	return hasRun && isOfClient && t.Namespace != "" && !hasShortKeep
}

// lastingBytes adds the files that belong only to the task to its RetainedBytes. Large arguments
// are such files.
func lastingBytes(t *record.Task, retained uint64) uint64 {
	if a := t.Options.AttachedOrNil(); a != nil && a.Input != nil {
		retained += a.Input.Size
	}
	if files := t.OutputFiles(); files != nil {
		retained += files.Size
	}
	return retained
}

// HasLiveFold reports whether a live task folds the results of a finished one.
func (r *Store) HasLiveFold(task string, level uint64) bool { return r.live.HasFoldOf(task, level) }
