package retention

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// finishedList is the list of finished tasks and jobs, in the order in which they ended.
// Retention removes entries at its beginning, and queries read it from the end. The records
// contain it in pages:
//
//	F            marks a farm whose list is in pages, which is each farm that has an ID
//	F/<page>     a page of PageEntries entries
//	FO           the fields of listOutcomes, from the level RetentionByOutcome on
//
// An entry keeps its number. The record "m" has the fields first, next and bytes.
type finishedList struct {
	rec         record.Records
	First, Next uint64 // number of the oldest entry, and number that the next entry gets
	Bytes       uint64 // bytes of the listed records and large results
	listOutcomes

	newest []byte          // incomplete last page, which gets the next entry; empty if the last page is full
	dirty  bool            // newest has changes that are not in the records
	oldest []record.Listed // first entries of the list, as a cache

	lastRemoval uint64 // page at which remove looks first, as a cache
}

// listOutcomes is the part of the list that begins with the level RetentionByOutcome.
type listOutcomes struct {
	outcomesFrom uint64 // number of the first entry whose kind tells whether it belongs to a job
	results      Amount // the entries for which IsResult is true
	// CutTasks is the end of the newest displaced task without a job, or 0. CutResults is that of
	// jobs and their tasks.
	CutTasks, CutResults int64
	outcomesDirty        bool
}

const OutcomesKey = "FO"

// PageEntries is the number of entries in a page. A separate record for each entry would take a
// fifth of the time that farm needs to apply and store a task.
const PageEntries = 64

func readListed(r *wire.Reader) record.Listed {
	return record.Listed{Kind: r.Byte(), At: r.Int(), Size: r.Uint(), ID: r.String()}
}

func pageKey(p uint64) string {
	b := make([]byte, 0, 16)
	return string(binary.BigEndian.AppendUint64(append(b, "F/"...), p))
}

// Load loads the incomplete last page and the record FO.
func (f *finishedList) Load() error {
	if f.Next%PageEntries != 0 {
		f.newest = slices.Clip(f.rec.Get(pageKey(f.Next / PageEntries)))
	}
	b := f.rec.Get(OutcomesKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of outcomes", Got: v, Want: record.RecordVersion}
	}
	f.listOutcomes = listOutcomes{outcomesFrom: r.Uint(), results: Amount{r.Uint(), r.Uint()}, CutTasks: r.Int(), CutResults: r.Int()}
	return r.Done()
}

// settle writes the incomplete last page and the record FO.
func (f *finishedList) settle() {
	if f.dirty {
		f.dirty = false
		f.rec.Put(pageKey(f.Next/PageEntries), bytes.Clone(f.newest))
	}
	if f.outcomesDirty {
		f.outcomesDirty = false
		b := wire.AppendUint([]byte{record.RecordVersion}, f.outcomesFrom)
		b = wire.AppendUint(wire.AppendUint(b, f.results.Count), f.results.Bytes)
		f.rec.Put(OutcomesKey, wire.AppendInt(wire.AppendInt(b, f.CutTasks), f.CutResults))
	}
}

// beginOutcomes records that the next entry is the first one of the level RetentionByOutcome.
func (f *finishedList) beginOutcomes() { f.outcomesFrom, f.outcomesDirty = f.Next, true }

// recordCut records in CutTasks or CutResults that an entry which has ended at a time was
// displaced.
func (f *finishedList) recordCut(cut *int64, at int64) { *cut, f.outcomesDirty = max(*cut, at), true }

// total returns the amount of all entries, including those of the kind ListedNothing.
func (f *finishedList) total() Amount { return Amount{f.Next - f.First, f.Bytes} }

// count changes the totals by an entry. by is 1 or -1.
func (f *finishedList) count(l *record.Listed, by int) {
	f.Bytes += uint64(by) * l.Size
	if l.IsResult() {
		f.results.add(l.Size, by)
		f.outcomesDirty = true
	}
}

// add appends an entry.
func (f *finishedList) add(l *record.Listed) {
	n := f.Next
	f.Next++
	f.count(l, 1)
	if len(f.newest) == 0 {
		f.newest = append(f.newest, record.RecordVersion)
	}
	f.newest = l.Append(f.newest)
	f.dirty = f.Next%PageEntries != 0
	if !f.dirty {
		f.rec.Put(pageKey(n/PageEntries), f.newest)
		f.newest = make([]byte, 0, cap(f.newest))
	}
}

// page returns the entries of a page.
func (f *finishedList) page(p uint64) []record.Listed {
	out := make([]record.Listed, 0, PageEntries)
	for r := f.pageReader(p); len(r.Rest()) > 0; {
		out = append(out, readListed(r))
	}
	return out
}

func (f *finishedList) pageReader(p uint64) *wire.Reader {
	b := f.newest
	if p != f.Next/PageEntries {
		b = f.rec.Get(pageKey(p))
	}
	r := wire.NewReader(b)
	r.Byte()
	return r
}

// Lookup reads entries of the list and caches the last page. The list must not change while a
// lookup is in use.
type Lookup struct {
	From    *finishedList
	page    uint64
	entries []record.Listed
}

// At returns the entry with number n.
func (k *Lookup) At(n uint64) *record.Listed {
	if p := n / PageEntries; k.entries == nil || k.page != p {
		k.page, k.entries = p, k.From.page(p)
	}
	return &k.entries[n%PageEntries]
}

// replacePage replaces all entries of a page.
func (f *finishedList) replacePage(page uint64, list []record.Listed) {
	f.oldest = nil // the cache may contain a replaced entry
	b := []byte{record.RecordVersion}
	for i := range list {
		b = list[i].Append(b)
	}
	if page == f.Next/PageEntries {
		f.newest, f.dirty = b, true
		return
	}
	f.rec.Put(pageKey(page), b)
}

// min returns the oldest entry of the list, which must not be empty. Each task that ends needs
// it, so its page is cached.
func (f *finishedList) min() *record.Listed {
	if len(f.oldest) == 0 {
		f.oldest = f.page(f.First / PageEntries)[f.First%PageEntries:]
	}
	return &f.oldest[0]
}

// removeMin removes the oldest entry.
func (f *finishedList) removeMin() {
	f.count(f.min(), -1)
	f.oldest = f.oldest[1:]
	if f.First%PageEntries == PageEntries-1 {
		f.rec.Delete(pageKey(f.First / PageEntries))
	}
	f.First++
}

// FirstSince returns the number of an entry before which all have ended earlier than at. It is at
// most a page too low.
func (f *finishedList) FirstSince(at int64) uint64 {
	lo, hi := f.First/PageEntries, (f.Next+PageEntries-1)/PageEntries
	for lo < hi { // find the first page that begins at this time or later
		mid := lo + (hi-lo)/2
		if begin := readListed(f.pageReader(mid)).At; begin < at-1 { // the end of a job is stored as at least 1
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(f.First, (max(lo, 1)-1)*PageEntries)
}

// remove removes a task or job. at is the time of its end. The entry becomes ListedNothing and
// remains until it is the oldest.
func (f *finishedList) remove(kind byte, id string, at int64) {
	if f.removeFrom(f.lastRemoval, kind, id) { // thousands of tasks can end at the same time, and go in their order
		return
	}
	for page := f.FirstSince(at) / PageEntries; page*PageEntries < f.Next; page++ {
		if f.removeFrom(page, kind, id) {
			return
		}
	}
	panic("scheduler: " + id + " is finished and is not listed")
}

// removeFrom is like remove, but looks only at one page. It reports whether that page had the
// entry.
func (f *finishedList) removeFrom(page uint64, kind byte, id string) bool {
	isListed := page >= f.First/PageEntries && page*PageEntries < f.Next
	if !isListed || !bytes.Contains(f.pageReader(page).Rest(), []byte(id)) {
		return false
	}
	list := f.page(page)
	for n := max(f.First, page*PageEntries); n < page*PageEntries+uint64(len(list)); n++ {
		if l := list[n%PageEntries]; l.ID == id && l.Subject() == kind {
			list[n%PageEntries] = record.Listed{Kind: record.ListedNothing, At: l.At}
			f.replacePage(page, list)
			f.count(&l, -1)
			f.lastRemoval = page
			return true
		}
	}
	return false
}

// From the level RetentionByOutcome on, the outcome of a task decides which other tasks can
// displace it:
//
//	class                   place                                    at its limit
//	kept failures           a lastingRetentionClass per destination  their senders wait, see kept.go
//	tasks with Keep         KeepRetentionClass                       submissions with Keep are refused
//	parked tasks            a FailureRetentionClass for each queue   the oldest of that queue go
//	other tasks of jobs     the list, and then resultRetentionClass  the oldest of these go
//	jobs                    jobRetentionClass                        the oldest jobs go
//	setups of loops         the list, and then setupRetentionClass   further ones expire as usual
//	all other tasks         the list                                 the oldest of the list go
//
// An entry of a retention class costs two records, and an entry of the list almost nothing. So the
// tasks of jobs begin in the list too, and move to their class only if the list displaces them. So
// do the tasks and jobs that have ended at a lower level. Tasks that got their own retention period
// at a lower level stay in keptTasks, from which nothing is displaced any more.

// Limits of finished tasks from the level RetentionByOutcome on. MaxFinished and MaxFinishedBytes
// apply separately to the list of finished tasks, to the tasks of jobs, to jobs, and to the failed
// tasks of each queue.
const (
	// MaxFailed and MaxFailedBytes limit the failed tasks of all queues. Beyond them, the queue
	// with the most loses its oldest.
	MaxFailed      = 2 * record.MaxFinished
	MaxFailedBytes = 2 * record.MaxFinishedBytes
	// MaxWithKeep and MaxWithKeepBytes are the amount of finished tasks with their own retention
	// period from which submissions of such tasks are refused. Tasks that are live at that time are
	// kept too.
	MaxWithKeep      = 2_000_000
	MaxWithKeepBytes = 4 << 30
)

// RetentionLimits has the limits of finished tasks. Only tests use other values than the constants.
type RetentionLimits struct{ Class, Failures, Keep, Lasting Amount }

func UsualRetentionLimits() RetentionLimits {
	return RetentionLimits{
		Class:    Amount{record.MaxFinished, record.MaxFinishedBytes},
		Failures: Amount{MaxFailed, MaxFailedBytes},
		Keep:     Amount{MaxWithKeep, MaxWithKeepBytes},
		Lasting:  Amount{MaxKeptFailures, MaxKeptFailureBytes},
	}
}

// BeginOutcomes prepares the tasks that have ended at a lower level. It reads at most MaxKept of
// them.
func (r *Store) BeginOutcomes() {
	r.Finished.beginOutcomes()
	for _, k := range r.Kept.ByExpiry {
		if k.Until-k.ended <= record.Retention {
			continue
		}
		t := r.task(k.ID)
		if j := r.job(t.Job); j != nil && j.Created <= t.Submitted {
			r.extendKeepOfJob(t)
		}
	}
}

// Tasks that are kept for at most briefKeep can exceed the limits by 1/briefShare. Clients read
// some variables with such tasks, which must not stop because others have asked for months.
const (
	briefKeep  = 60 * record.Second
	briefShare = 4
)

// RoomToKeep refuses a submission with its own retention period if the farm cannot promise that
// period.
func (r *Store) RoomToKeep(o *record.TaskOptions) record.Result {
	if o == nil || o.Keep == 0 {
		return record.Result{Code: record.OK}
	}
	has, limit := r.RetentionClasses.Total(KeepRetentionClass), r.Limits.Keep
	if o.Keep <= briefKeep {
		limit = limit.plus(Amount{limit.Count / briefShare, limit.Bytes / briefShare})
	}
	if has.Count < limit.Count && has.Bytes < limit.Bytes {
		return record.Result{Code: record.OK}
	}
	return record.Crowded("the farm cannot promise to keep the task: it has %d finished tasks of %d MiB with a retention period of their own, "+
		`and the limits are %d tasks and %d MiB; submit it without that period, wait until others expire, or use "farm task remove --force"`,
		has.Count, has.Bytes>>20, limit.Count, limit.Bytes>>20)
}

// retainByOutcome keeps a task that has just become final. l is its entry.
func (r *Store) retainByOutcome(t *record.Task, l record.Listed, at record.Moment) {
	switch keep := t.Timing().Keep; {
	case r.Lasts(t, at.Level):
		r.retainLasting(t, l, l.At+cmp.Or(keep, record.Retention))
	case keep != 0:
		r.extendKeepOfJob(t)
		r.RetentionClasses.Add(ClassEntry{l, l.At + keep, KeepRetentionClass})
	case t.Parked():
		r.retainFailure(l, t.Options.QueueName(), at)
	case t.Job == "":
		r.retain(l.Kind, l.ID, l.Size, at)
	case l.Kind == record.ListedLarge:
		r.retain(record.ListedLargeResult, l.ID, l.Size, at)
	default:
		r.retain(record.ListedResult, l.ID, l.Size, at)
	}
}

// retainFailure keeps a parked task, and displaces older ones if a limit requires it.
func (r *Store) retainFailure(l record.Listed, queue string, at record.Moment) {
	own := r.RetentionClasses.Add(ClassEntry{l, l.At + record.Retention, r.RetentionClasses.forFailures(queue)})
	for range maxExpiredTasks {
		h := r.crowdedFailures(own)
		if h == nil || h.Count == 1 { // an empty retention class would forget its cut
			return
		}
		if oldest := h.head[0]; !r.keepIfLasting(oldest, at) {
			h.Cut = max(h.Cut, oldest.At)
			r.unshelve(oldest, at)
		}
	}
}

// crowdedFailures returns the retention class that must lose a failed task after own has got one,
// or nil.
func (r *Store) crowdedFailures(own *RetentionClass) *RetentionClass {
	switch all := r.RetentionClasses.failures; {
	case own.exceeds(r.Limits.Class):
		return own
	case all.Count > r.Limits.Failures.Count:
		return r.RetentionClasses.mostFailures(func(a Amount) uint64 { return a.Count })
	case all.Bytes > r.Limits.Failures.Bytes:
		return r.RetentionClasses.mostFailures(func(a Amount) uint64 { return a.Bytes })
	}
	return nil
}

// JobKeepPrefix begins the key of the record with the longest retention period of the tasks of a
// job. Only jobs for which it exceeds Retention have one.
const JobKeepPrefix = "FJ/"

func (r *Store) keepOfJob(job string) int64 {
	keep, err := blobs.ReadNumber(r.rec.Get(JobKeepPrefix + job))
	if err != nil {
		panic("scheduler: retention period of a job: " + err.Error())
	}
	return int64(keep)
}

// extendKeepOfJob makes the job of a finished task stay as long as the task, because results are
// read through their job.
func (r *Store) extendKeepOfJob(t *record.Task) {
	if keep := t.Timing().Keep; t.Job != "" && keep > record.Retention && keep > r.keepOfJob(t.Job) {
		r.rec.Put(JobKeepPrefix+t.Job, wire.AppendUint([]byte{record.RecordVersion}, uint64(keep)))
	}
}

// retainJobInClass keeps a finished job. size is that of its record.
func (r *Store) retainJobInClass(j *record.Job, size uint64) {
	l := record.Listed{Kind: record.ListedJob, At: j.Finished, Size: size, ID: j.ID}
	if keep := r.keepOfJob(j.ID); keep != 0 {
		r.RetentionClasses.Add(ClassEntry{l, l.At + keep, KeepRetentionClass})
		return
	}
	r.RetentionClasses.Add(ClassEntry{l, l.At + record.Retention, jobRetentionClass})
}

// moveOldestToClass moves the oldest entry of the list, which is due, to a retention class if it
// must stay. It reports whether it did.
func (r *Store) moveOldestToClass(aged bool, at record.Moment) bool {
	f := &r.Finished
	l := *f.min()
	result := l.IsResult()
	switch {
	case l.Kind == record.ListedJob:
		f.removeMin()
		r.retainJobInClass(r.job(l.ID), l.Size)
		return true
	case aged || l.Kind == record.ListedNothing:
		return false
	case l.Kind == record.ListedParked:
		f.removeMin()
		r.retainFailure(l, r.task(l.ID).Options.QueueName(), at)
		return true
	case f.First < f.outcomesFrom:
		result = r.task(l.ID).Job != ""
	}
	switch {
	case !result:
		f.recordCut(&f.CutTasks, l.At)
	case r.resultsCrowded() && r.RetentionClasses.ByName[resultRetentionClass] == nil: // it is the oldest of too many
		f.recordCut(&f.CutResults, l.At)
	default:
		f.removeMin()
		r.RetentionClasses.Add(ClassEntry{l, l.At + record.Retention, resultRetentionClass})
		return true
	}
	return false
}

// results returns the amount of the tasks of jobs, in the list and in their retention class.
func (r *Store) results() Amount {
	return r.Finished.results.plus(r.RetentionClasses.Total(resultRetentionClass))
}

func (r *Store) resultsCrowded() bool { return r.results().exceeds(r.Limits.Class) }

// nextToLeaveClass returns an entry of a retention class that has expired or exceeds a limit of
// jobs, or nil.
func (r *Store) nextToLeaveClass(at record.Moment) *ClassEntry {
	if e := r.RetentionClasses.First(); e == nil || e.Until <= at.Now {
		return e
	}
	if h := r.RetentionClasses.ByName[resultRetentionClass]; h != nil && r.resultsCrowded() {
		return &h.head[0]
	}
	if h := r.RetentionClasses.ByName[jobRetentionClass]; h != nil && h.exceeds(r.Limits.Class) {
		return &h.head[0]
	}
	return nil
}

// expireClassEntries removes entries of the retention classes that are due, but no more than most.
func (r *Store) expireClassEntries(most int, at record.Moment) {
	for range most {
		e := r.nextToLeaveClass(at)
		if e == nil || at.Paused {
			return
		}
		if e.Until > at.Now {
			r.Finished.recordCut(&r.Finished.CutResults, e.At)
		}
		if !r.unshelve(*e, at) {
			return
		}
	}
}

// unshelve removes an entry of a retention class with its task or job. It returns false if the next
// call must remove the rest.
func (r *Store) unshelve(e ClassEntry, at record.Moment) bool {
	if r.keepIfLasting(e, at) {
		return true
	}
	if e.Kind == record.ListedJob && r.Live.Pipelines.IsHeld(e.ID) {
		r.RetentionClasses.remove(e)
		r.RetentionClasses.Add(ClassEntry{e.Listed, max(e.Until, at.Now) + heldExtension, e.RetentionClass})
		return true
	}
	if until := r.keepsSetup(&e.Listed, at); until != 0 {
		r.RetentionClasses.remove(e)
		r.RetentionClasses.Add(ClassEntry{e.Listed, until, setupRetentionClass})
		return true
	}
	if !r.dismiss(&e.Listed, e.Until <= at.Now, at) {
		return false
	}
	r.RetentionClasses.remove(e)
	return true
}

// NextExpiry returns the log time at which a finished task or job must go, or 0. The list expires
// in steps of a minute, so that it needs few log entries.
func (r *Store) NextExpiry(at record.Moment) int64 {
	const minute = 60 * record.Second
	var times [3]int64
	due := times[:0]
	if f := &r.Finished; r.listExpiresByTime(at) && f.First < f.Next {
		due = append(due, (f.min().At+record.Retention)/minute*minute+minute)
		if at.Level >= since.RetentionByOutcome && r.listCrowded() {
			return at.Now
		}
	}
	if r.nextToLeaveClass(at) != nil {
		return at.Now
	}
	if e := r.RetentionClasses.First(); e != nil && e.Until != Forever {
		due = append(due, e.Until)
	}
	if len(r.Kept.ByExpiry) > 0 {
		due = append(due, r.Kept.ByExpiry[0].Until)
	}
	if len(due) == 0 {
		return 0
	}
	return max(slices.Min(due), at.Now)
}
