package retention

import (
	"bytes"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// finishedList is the list of finished tasks and jobs, in the order in which they ended. It has
// most of them, and retention classes have the rest (see doc.go). Retention removes entries at its
// beginning, and queries read it from the end. The records contain it in pages:
//
//	F            marks a farm whose list is in pages, which is each farm that has an ID
//	F/<page>     a page of PageEntries entries
//	FO           the fields of listOutcomes, from the level RetentionByOutcome on
//
// Entries are numbered from 0, and keep their numbers: entry n is on page n/PageEntries, and a
// removal from the middle leaves a gap. The record "m" has the fields first, next and bytes.
type finishedList struct {
	rec         record.Records
	first, next uint64 // number of the oldest entry, and number that the next entry gets
	bytes       uint64 // bytes of the listed records and large results
	listOutcomes

	lastPage      []byte // the encoded page that gets the next entry; empty while it has no entry
	lastPageDirty bool   // lastPage has changes that are not in the records

	oldestCache     []listEntry // the entries from first to the end of their page, or fewer
	lastRemovalPage uint64      // page at which remove looks first
}

// listOutcomes is the part of the list that begins with the level RetentionByOutcome.
type listOutcomes struct {
	outcomesFrom uint64 // number of the first entry whose kind tells whether it belongs to a job
	results      Amount // the entries for which isResult is true
	// A cut is the log time at which the newest entry that a limit has displaced had ended, or 0.
	// cutTasks is that for the tasks without a job, and cutResults for jobs and their tasks.
	cutTasks, cutResults int64
	outcomesDirty        bool // these fields have changes that are not in the records
}

// outcomesKey is the key of the record with the listOutcomes.
const outcomesKey = "FO"

// pagePrefix begins the key of a page.
const pagePrefix = "F/"

// PageEntries is the number of entries in a page. A separate record for each entry would take a
// fifth of the time that farm needs to apply and store a task.
const PageEntries = 64

// listEntry describes a finished task or job, in the list or in a retention class.
type listEntry struct {
	kind byte   // listedTask or one of its siblings
	at   int64  // log time of the end
	size uint64 // bytes of the record and the large result
	id   string
}

// The kinds of entries. A kind tells whether expiry must read the record of the task, which a busy
// farm cannot afford for each one.
const (
	listedGap    = 0 // the task or job is live again or was removed, and only the time is left
	listedTask   = 't'
	listedParked = 'p' // has failed, and awaits a retry or a removal; can have a large result
	listedLarge  = 'T' // is not parked, but holds values or is named in other records; see listedKind
	listedJob    = 'h'
	// From the level RetentionByOutcome on, the tasks of jobs have these kinds instead of
	// listedTask and listedLarge.
	listedResult      = 'r'
	listedLargeResult = 'R'
)

func (e *listEntry) isTask() bool { return e.kind != listedGap && e.kind != listedJob }

func (e *listEntry) isLarge() bool { return e.kind == listedLarge || e.kind == listedLargeResult }

// isResult reports whether the entry is for a task of a job.
func (e *listEntry) isResult() bool { return e.kind == listedResult || e.kind == listedLargeResult }

// keyLetter returns the letter with which the key of the finished task or job begins: listedTask or
// listedJob.
func (e *listEntry) keyLetter() byte {
	if e.kind == listedJob {
		return listedJob
	}
	return listedTask
}

// key returns the key of the record of a finished task or job.
func (e *listEntry) key() string {
	if e.kind == listedJob {
		return jobPrefix + e.id
	}
	return taskPrefix + e.id
}

func (e *listEntry) appendTo(b []byte) []byte {
	b = append(b, e.kind)
	b = wire.AppendInt(b, e.at)
	b = wire.AppendUint(b, e.size)
	return wire.AppendString(b, e.id)
}

func readListEntry(r *wire.Reader) listEntry {
	return listEntry{kind: r.Byte(), at: r.Int(), size: r.Uint(), id: r.String()}
}

// add appends an entry. It writes the page when that is full, and otherwise leaves it to settle.
func (f *finishedList) add(entry *listEntry) {
	page := f.next / PageEntries
	f.next++
	f.count(entry, 1)
	if len(f.lastPage) == 0 {
		f.lastPage = append(f.lastPage, record.RecordVersion)
	}
	f.lastPage = entry.appendTo(f.lastPage)
	isFull := f.next%PageEntries == 0
	f.lastPageDirty = !isFull
	if isFull {
		f.rec.Put(pageKey(page), f.lastPage)
		f.lastPage = make([]byte, 0, cap(f.lastPage))
	}
}

// count adds an entry to the totals if delta is 1, and subtracts it if delta is -1.
func (f *finishedList) count(entry *listEntry, delta int) {
	f.bytes += uint64(delta) * entry.size
	if entry.isResult() {
		f.results.add(entry.size, delta)
		f.outcomesDirty = true
	}
}

func (f *finishedList) isEmpty() bool { return f.first == f.next }

// total returns the amount of all entries, including the gaps.
func (f *finishedList) total() Amount { return Amount{Count: f.next - f.first, Bytes: f.bytes} }

// oldestEntry returns the oldest entry of the list, which must not be empty. Each task that ends
// needs it, so its page is cached.
func (f *finishedList) oldestEntry() *listEntry {
	if len(f.oldestCache) == 0 {
		f.oldestCache = f.page(f.first / PageEntries)[f.first%PageEntries:]
	}
	return &f.oldestCache[0]
}

// removeOldest removes the oldest entry, and its page if it was the last entry there.
func (f *finishedList) removeOldest() {
	f.count(f.oldestEntry(), -1)
	f.oldestCache = f.oldestCache[1:]
	if f.first%PageEntries == PageEntries-1 {
		f.rec.Delete(pageKey(f.first / PageEntries))
	}
	f.first++
}

// remove turns the entry of a task or job into a gap, which remains until it is the oldest entry.
// kind is listedTask or listedJob.
func (f *finishedList) remove(kind byte, id string, ended int64) {
	// Thousands of tasks can have the same end, so the time alone would not find their pages. But they
	// are usually removed in their order.
	if f.removeFromPage(f.lastRemovalPage, kind, id) {
		return
	}
	for page := f.firstSince(ended) / PageEntries; page*PageEntries < f.next; page++ {
		if f.removeFromPage(page, kind, id) {
			return
		}
	}
	panic("scheduler: " + id + " is finished and is not listed")
}

// removeFromPage is like remove, but looks only at one page. It reports whether that page had the
// entry.
func (f *finishedList) removeFromPage(page uint64, kind byte, id string) bool {
	pageStart := page * PageEntries
	pageExists := page >= f.first/PageEntries && pageStart < f.next
	// A search for the bytes of the ID avoids decoding most pages.
	if !pageExists || !bytes.Contains(f.pageReader(page).Rest(), []byte(id)) {
		return false
	}
	entries := f.page(page)
	for i, entry := range entries {
		hasExpired := pageStart+uint64(i) < f.first // the first page keeps such entries
		if hasExpired || entry.id != id || entry.keyLetter() != kind {
			continue
		}
		entries[i] = listEntry{kind: listedGap, at: entry.at}
		f.replacePage(page, entries)
		f.count(&entry, -1)
		f.lastRemovalPage = page
		return true
	}
	return false
}

// firstSince returns the number of an entry, such that all entries before it have ended earlier
// than a log time. It is at most a page too low.
func (f *finishedList) firstSince(at int64) uint64 {
	// A binary search finds the first page that begins at this time or later.
	lo, hi := f.first/PageEntries, (f.next+PageEntries-1)/PageEntries
	for lo < hi {
		mid := lo + (hi-lo)/2
		// The margin of 1 is for a job that has ended at the time 0, but whose record says 1.
		if pageBegin := readListEntry(f.pageReader(mid)).at; pageBegin < at-1 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	previousPage := max(lo, 1) - 1 // its last entries can be late enough too
	return max(f.first, previousPage*PageEntries)
}

// beginOutcomes records that the next entry is the first one at the level RetentionByOutcome.
func (f *finishedList) beginOutcomes() {
	f.outcomesFrom = f.next
	f.outcomesDirty = true
}

// recordCut records in cutTasks or cutResults that a limit has displaced an entry with the given
// end.
func (f *finishedList) recordCut(cut *int64, ended int64) {
	*cut = max(*cut, ended)
	f.outcomesDirty = true
}

// page returns the entries of a page.
func (f *finishedList) page(page uint64) []listEntry {
	out := make([]listEntry, 0, PageEntries)
	for r := f.pageReader(page); len(r.Rest()) > 0; {
		out = append(out, readListEntry(r))
	}
	return out
}

// pageReader returns a reader at the first entry of a page.
func (f *finishedList) pageReader(page uint64) *wire.Reader {
	b := f.lastPage
	if page != f.next/PageEntries {
		b = f.rec.Get(pageKey(page))
	}
	r := wire.NewReader(b)
	r.Byte() // the format
	return r
}

// replacePage replaces all entries of a page.
func (f *finishedList) replacePage(page uint64, entries []listEntry) {
	f.oldestCache = nil // the cache may contain a replaced entry
	b := []byte{record.RecordVersion}
	for i := range entries {
		b = entries[i].appendTo(b)
	}
	if page == f.next/PageEntries {
		f.lastPage = b
		f.lastPageDirty = true
		return
	}
	f.rec.Put(pageKey(page), b)
}

func pageKey(page uint64) string {
	b := make([]byte, 0, 16)
	return string(binary.BigEndian.AppendUint64(append(b, pagePrefix...), page))
}

// listReader reads entries of the list and caches the last page. The list must not change while a
// reader is in use.
type listReader struct {
	list    *finishedList
	page    uint64
	entries []listEntry
}

// entry returns the entry with a number.
func (r *listReader) entry(n uint64) *listEntry {
	if page := n / PageEntries; r.entries == nil || r.page != page {
		r.page = page
		r.entries = r.list.page(page)
	}
	return &r.entries[n%PageEntries]
}

// settle writes the incomplete last page and the record FO.
func (f *finishedList) settle() {
	if f.lastPageDirty {
		f.lastPageDirty = false
		f.rec.Put(pageKey(f.next/PageEntries), bytes.Clone(f.lastPage))
	}
	if f.outcomesDirty {
		f.outcomesDirty = false
		b := wire.AppendUint([]byte{record.RecordVersion}, f.outcomesFrom)
		b = wire.AppendUint(b, f.results.Count)
		b = wire.AppendUint(b, f.results.Bytes)
		b = wire.AppendInt(b, f.cutTasks)
		b = wire.AppendInt(b, f.cutResults)
		f.rec.Put(outcomesKey, b)
	}
}

// load loads the incomplete last page and the record FO.
func (f *finishedList) load() error {
	if f.next%PageEntries != 0 {
		// Clip makes the next append copy the page, instead of writing into the record's memory.
		f.lastPage = slices.Clip(f.rec.Get(pageKey(f.next / PageEntries)))
	}
	b := f.rec.Get(outcomesKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if version := r.Byte(); version != record.RecordVersion {
		return &record.VersionError{What: "record of outcomes", Got: version, Want: record.RecordVersion}
	}
	f.listOutcomes = listOutcomes{
		outcomesFrom: r.Uint(),
		results:      Amount{Count: r.Uint(), Bytes: r.Uint()},
		cutTasks:     r.Int(),
		cutResults:   r.Int(),
	}
	return r.Done()
}
