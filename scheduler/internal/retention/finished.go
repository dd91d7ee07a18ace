package retention

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/group"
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
	first, next uint64 // number of the oldest entry, and number that the next entry gets
	bytes       uint64 // bytes of the listed records and large results
	listOutcomes

	newest []byte      // incomplete last page, which gets the next entry; empty if the last page is full
	dirty  bool        // newest has changes that are not in the records
	oldest []listEntry // first entries of the list, as a cache

	lastRemoval uint64 // page at which remove looks first, as a cache
}

// listOutcomes is the part of the list that begins with the level RetentionByOutcome.
type listOutcomes struct {
	outcomesFrom uint64 // number of the first entry whose kind tells whether it belongs to a job
	results      Amount // the entries for which IsResult is true
	// CutTasks is the end of the newest displaced task without a job, or 0. CutResults is that of
	// jobs and their tasks.
	cutTasks, cutResults int64
	outcomesDirty        bool
}

const outcomesKey = "FO"

// PageEntries is the number of entries in a page. A separate record for each entry would take a
// fifth of the time that farm needs to apply and store a task.
const PageEntries = 64

func readListed(r *wire.Reader) listEntry {
	return listEntry{kind: r.Byte(), at: r.Int(), size: r.Uint(), id: r.String()}
}

func pageKey(p uint64) string {
	b := make([]byte, 0, 16)
	return string(binary.BigEndian.AppendUint64(append(b, "F/"...), p))
}

// Load loads the incomplete last page and the record FO.
func (f *finishedList) load() error {
	if f.next%PageEntries != 0 {
		f.newest = slices.Clip(f.rec.Get(pageKey(f.next / PageEntries)))
	}
	b := f.rec.Get(outcomesKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of outcomes", Got: v, Want: record.RecordVersion}
	}
	f.listOutcomes = listOutcomes{outcomesFrom: r.Uint(), results: Amount{r.Uint(), r.Uint()}, cutTasks: r.Int(), cutResults: r.Int()}
	return r.Done()
}

// settle writes the incomplete last page and the record FO.
func (f *finishedList) settle() {
	if f.dirty {
		f.dirty = false
		f.rec.Put(pageKey(f.next/PageEntries), bytes.Clone(f.newest))
	}
	if f.outcomesDirty {
		f.outcomesDirty = false
		b := wire.AppendUint([]byte{record.RecordVersion}, f.outcomesFrom)
		b = wire.AppendUint(wire.AppendUint(b, f.results.Count), f.results.Bytes)
		f.rec.Put(outcomesKey, wire.AppendInt(wire.AppendInt(b, f.cutTasks), f.cutResults))
	}
}

// beginOutcomes records that the next entry is the first one of the level RetentionByOutcome.
func (f *finishedList) beginOutcomes() { f.outcomesFrom, f.outcomesDirty = f.next, true }

// recordCut records in CutTasks or CutResults that an entry which has ended at a time was
// displaced.
func (f *finishedList) recordCut(cut *int64, at int64) { *cut, f.outcomesDirty = max(*cut, at), true }

// total returns the amount of all entries, including those of the kind ListedNothing.
func (f *finishedList) total() Amount { return Amount{f.next - f.first, f.bytes} }

// count changes the totals by an entry. by is 1 or -1.
func (f *finishedList) count(l *listEntry, by int) {
	f.bytes += uint64(by) * l.size
	if l.isResult() {
		f.results.add(l.size, by)
		f.outcomesDirty = true
	}
}

// add appends an entry.
func (f *finishedList) add(l *listEntry) {
	n := f.next
	f.next++
	f.count(l, 1)
	if len(f.newest) == 0 {
		f.newest = append(f.newest, record.RecordVersion)
	}
	f.newest = l.appendTo(f.newest)
	f.dirty = f.next%PageEntries != 0
	if !f.dirty {
		f.rec.Put(pageKey(n/PageEntries), f.newest)
		f.newest = make([]byte, 0, cap(f.newest))
	}
}

// page returns the entries of a page.
func (f *finishedList) page(p uint64) []listEntry {
	out := make([]listEntry, 0, PageEntries)
	for r := f.pageReader(p); len(r.Rest()) > 0; {
		out = append(out, readListed(r))
	}
	return out
}

func (f *finishedList) pageReader(p uint64) *wire.Reader {
	b := f.newest
	if p != f.next/PageEntries {
		b = f.rec.Get(pageKey(p))
	}
	r := wire.NewReader(b)
	r.Byte()
	return r
}

// Lookup reads entries of the list and caches the last page. The list must not change while a
// lookup is in use.
type listReader struct {
	from    *finishedList
	page    uint64
	entries []listEntry
}

// At returns the entry with number n.
func (k *listReader) at(n uint64) *listEntry {
	if p := n / PageEntries; k.entries == nil || k.page != p {
		k.page, k.entries = p, k.from.page(p)
	}
	return &k.entries[n%PageEntries]
}

// replacePage replaces all entries of a page.
func (f *finishedList) replacePage(page uint64, list []listEntry) {
	f.oldest = nil // the cache may contain a replaced entry
	b := []byte{record.RecordVersion}
	for i := range list {
		b = list[i].appendTo(b)
	}
	if page == f.next/PageEntries {
		f.newest, f.dirty = b, true
		return
	}
	f.rec.Put(pageKey(page), b)
}

// min returns the oldest entry of the list, which must not be empty. Each task that ends needs
// it, so its page is cached.
func (f *finishedList) oldestEntry() *listEntry {
	if len(f.oldest) == 0 {
		f.oldest = f.page(f.first / PageEntries)[f.first%PageEntries:]
	}
	return &f.oldest[0]
}

// removeMin removes the oldest entry.
func (f *finishedList) removeOldest() {
	f.count(f.oldestEntry(), -1)
	f.oldest = f.oldest[1:]
	if f.first%PageEntries == PageEntries-1 {
		f.rec.Delete(pageKey(f.first / PageEntries))
	}
	f.first++
}

// FirstSince returns the number of an entry before which all have ended earlier than at. It is at
// most a page too low.
func (f *finishedList) firstSince(at int64) uint64 {
	lo, hi := f.first/PageEntries, (f.next+PageEntries-1)/PageEntries
	for lo < hi { // find the first page that begins at this time or later
		mid := lo + (hi-lo)/2
		if begin := readListed(f.pageReader(mid)).at; begin < at-1 { // the end of a job is stored as at least 1
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(f.first, (max(lo, 1)-1)*PageEntries)
}

// remove removes a task or job. at is the time of its end. The entry becomes ListedNothing and
// remains until it is the oldest.
func (f *finishedList) remove(kind byte, id string, at int64) {
	if f.removeFrom(f.lastRemoval, kind, id) { // thousands of tasks can end at the same time, and go in their order
		return
	}
	for page := f.firstSince(at) / PageEntries; page*PageEntries < f.next; page++ {
		if f.removeFrom(page, kind, id) {
			return
		}
	}
	panic("scheduler: " + id + " is finished and is not listed")
}

// removeFrom is like remove, but looks only at one page. It reports whether that page had the
// entry.
func (f *finishedList) removeFrom(page uint64, kind byte, id string) bool {
	isListed := page >= f.first/PageEntries && page*PageEntries < f.next
	if !isListed || !bytes.Contains(f.pageReader(page).Rest(), []byte(id)) {
		return false
	}
	list := f.page(page)
	for n := max(f.first, page*PageEntries); n < page*PageEntries+uint64(len(list)); n++ {
		if l := list[n%PageEntries]; l.id == id && l.subject() == kind {
			list[n%PageEntries] = listEntry{kind: listedNothing, at: l.at}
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
type Limits struct{ Class, Failures, Keep, Lasting, Kept Amount }

func DefaultLimits() Limits {
	return Limits{
		Class:    Amount{record.MaxFinished, record.MaxFinishedBytes},
		Failures: Amount{MaxFailed, MaxFailedBytes},
		Keep:     Amount{MaxWithKeep, MaxWithKeepBytes},
		Lasting:  Amount{MaxKeptFailures, MaxKeptFailureBytes},
		Kept:     Amount{MaxKept, MaxKeptBytes},
	}
}

// BeginOutcomes prepares the tasks that have ended at a lower level. It reads at most MaxKept of
// them.
func (r *Store) BeginOutcomes() {
	r.list.beginOutcomes()
	for _, k := range r.kept.byExpiry {
		if k.until-k.ended <= record.Retention {
			continue
		}
		t := r.task(k.id)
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
func (r *Store) KeepAllowed(o *record.TaskOptions) record.Result {
	if o == nil || o.Keep == 0 {
		return record.Result{Code: record.OK}
	}
	has, limit := r.classes.total(keepClass), r.Limits.Keep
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
func (r *Store) retainByOutcome(t *record.Task, l listEntry, at record.Moment) {
	switch keep := t.Timing().Keep; {
	case r.IsKeptFailure(t, at.Level):
		r.retainLasting(t, l, l.at+cmp.Or(keep, record.Retention))
	case keep != 0:
		r.extendKeepOfJob(t)
		r.classes.add(classEntry{l, l.at + keep, keepClass})
	case t.Parked():
		r.retainFailure(l, t.Options.QueueName(), at)
	case t.Job == "":
		r.retain(l.kind, l.id, l.size, at)
	case l.kind == listedLarge:
		r.retain(listedLargeResult, l.id, l.size, at)
	default:
		r.retain(listedResult, l.id, l.size, at)
	}
}

// retainFailure keeps a parked task, and displaces older ones if a limit requires it.
func (r *Store) retainFailure(l listEntry, queue string, at record.Moment) {
	own := r.classes.add(classEntry{l, l.at + record.Retention, r.classes.forFailures(queue)})
	for range maxExpiredTasks {
		h := r.crowdedFailures(own)
		if h == nil || h.Count == 1 { // an empty retention class would forget its cut
			return
		}
		if oldest := h.head[0]; !r.keepIfLasting(oldest, at) {
			h.cut = max(h.cut, oldest.at)
			r.removeFromClass(oldest, at)
		}
	}
}

// crowdedFailures returns the retention class that must lose a failed task after own has got one,
// or nil.
func (r *Store) crowdedFailures(own *class) *class {
	switch all := r.classes.failures; {
	case own.exceeds(r.Limits.Class):
		return own
	case all.Count > r.Limits.Failures.Count:
		return r.classes.mostFailures(func(a Amount) uint64 { return a.Count })
	case all.Bytes > r.Limits.Failures.Bytes:
		return r.classes.mostFailures(func(a Amount) uint64 { return a.Bytes })
	}
	return nil
}

// JobKeepPrefix begins the key of the record with the longest retention period of the tasks of a
// job. Only jobs for which it exceeds Retention have one.
const jobKeepPrefix = "FJ/"

func (r *Store) keepOfJob(job string) int64 {
	keep, err := record.ReadNumber(r.rec.Get(jobKeepPrefix + job))
	if err != nil {
		panic("scheduler: retention period of a job: " + err.Error())
	}
	return int64(keep)
}

// extendKeepOfJob makes the job of a finished task stay as long as the task, because results are
// read through their job.
func (r *Store) extendKeepOfJob(t *record.Task) {
	if keep := t.Timing().Keep; t.Job != "" && keep > record.Retention && keep > r.keepOfJob(t.Job) {
		r.rec.Put(jobKeepPrefix+t.Job, wire.AppendUint([]byte{record.RecordVersion}, uint64(keep)))
	}
}

// retainJobInClass keeps a finished job. size is that of its record.
func (r *Store) retainJobInClass(j *record.Job, size uint64) {
	l := listEntry{kind: listedJob, at: j.Finished, size: size, id: j.ID}
	if keep := r.keepOfJob(j.ID); keep != 0 {
		r.classes.add(classEntry{l, l.at + keep, keepClass})
		return
	}
	r.classes.add(classEntry{l, l.at + record.Retention, jobClass})
}

// moveOldestToClass moves the oldest entry of the list, which is due, to a retention class if it
// must stay. It reports whether it did.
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

// nextToLeaveClass returns an entry of a retention class that has expired or exceeds a limit of
// jobs, or nil.
func (r *Store) nextToLeaveClass(at record.Moment) *classEntry {
	if e := r.classes.first(); e == nil || e.until <= at.Now {
		return e
	}
	if h := r.classes.byName[resultClass]; h != nil && r.resultsCrowded() {
		return &h.head[0]
	}
	if h := r.classes.byName[jobClass]; h != nil && h.exceeds(r.Limits.Class) {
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
		if e.until > at.Now {
			r.list.recordCut(&r.list.cutResults, e.at)
		}
		if !r.removeFromClass(*e, at) {
			return
		}
	}
}

// unshelve removes an entry of a retention class with its task or job. It returns false if the next
// call must remove the rest.
func (r *Store) removeFromClass(e classEntry, at record.Moment) bool {
	if r.keepIfLasting(e, at) {
		return true
	}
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

// Listed is an entry of the list of finished tasks and jobs.
type listEntry struct {
	kind byte // ListedTask or another constant below
	at   int64
	size uint64 // bytes of its record and its large result
	id   string
}

// Kinds of entries.
const (
	listedNothing = 0 // the task or job is live again or was removed
	listedTask    = 't'
	listedParked  = 'p' // parked, see retention/kept.go; can have a large result
	listedLarge   = 'T' // has a large body or result, attachments, output files or a fingerprint, and is not parked
	listedJob     = 'h'
	// From the level RetentionByOutcome on, the tasks of jobs have these kinds instead of
	// ListedTask and ListedLarge.
	listedResult      = 'r'
	listedLargeResult = 'R'
)

func (l *listEntry) isTask() bool { return l.kind != listedNothing && l.kind != listedJob }

func (l *listEntry) isLarge() bool { return l.kind == listedLarge || l.kind == listedLargeResult }

func (l *listEntry) isResult() bool { return l.kind == listedResult || l.kind == listedLargeResult }

// Key returns the key of the record of a finished task or job.
func (l *listEntry) key() string {
	if l.kind == listedJob {
		return "h/" + l.id
	}
	return "t/" + l.id
}

func (l *listEntry) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendInt(append(b, l.kind), l.at), l.size)
	return wire.AppendString(b, l.id)
}

// MayBeSetup rules out most tasks without reading them. No script submits a generated ID again.
func (l *listEntry) mayBeSetup() bool {
	isClientsID := !strings.Contains(l.id, "/") && !group.IsGenerated(l.id)
	return l.isTask() && !l.isResult() && isClientsID
}

const (
	classPrefix  = "FS/"
	expiryPrefix = "FX/"
	endPrefix    = "FE/"
	endedTasks   = endPrefix + "t/"
	timeBytes    = 8
)

// Subject returns the letter with which the key of the finished task or job begins.
func (l *listEntry) subject() byte {
	if l.kind == listedJob {
		return listedJob
	}
	return listedTask
}

func (l *listEntry) endKey() string {
	b := make([]byte, 0, 64)
	b = append(append(b, endPrefix...), l.subject(), '/')
	return string(append(binary.BigEndian.AppendUint64(b, uint64(l.at)), l.id...))
}

// KeySince returns the first key that a task can have which has ended at a time or later.
func keySince(at int64) string { return (&listEntry{kind: listedTask, at: at}).endKey() }
