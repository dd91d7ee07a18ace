package retention

import (
	"bytes"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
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
	results      Amount // the entries for which isResult is true
	// cutTasks is the log time at which the newest displaced task without a job had ended, or 0.
	// cutResults is the same for jobs and their tasks.
	cutTasks, cutResults int64
	outcomesDirty        bool
}

// outcomesKey is the key of the record with the listOutcomes.
const outcomesKey = "FO"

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
	listedNothing = 0 // the task or job is live again or was removed
	listedTask    = 't'
	listedParked  = 'p' // parked; can have a large result
	listedLarge   = 'T' // has a large body or result, attachments, output files or a fingerprint, and is not parked
	listedJob     = 'h'
	// From the level RetentionByOutcome on, the tasks of jobs have these kinds instead of
	// listedTask and listedLarge.
	listedResult      = 'r'
	listedLargeResult = 'R'
)

func (l *listEntry) isTask() bool { return l.kind != listedNothing && l.kind != listedJob }

func (l *listEntry) isLarge() bool { return l.kind == listedLarge || l.kind == listedLargeResult }

func (l *listEntry) isResult() bool { return l.kind == listedResult || l.kind == listedLargeResult }

// subject returns the letter with which the key of the finished task or job begins.
func (l *listEntry) subject() byte {
	if l.kind == listedJob {
		return listedJob
	}
	return listedTask
}

// key returns the key of the record of a finished task or job.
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

func readListed(r *wire.Reader) listEntry {
	return listEntry{kind: r.Byte(), at: r.Int(), size: r.Uint(), id: r.String()}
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

// count changes the totals by an entry. by is 1 or -1.
func (f *finishedList) count(l *listEntry, by int) {
	f.bytes += uint64(by) * l.size
	if l.isResult() {
		f.results.add(l.size, by)
		f.outcomesDirty = true
	}
}

// total returns the amount of all entries, including those of the kind listedNothing.
func (f *finishedList) total() Amount { return Amount{f.next - f.first, f.bytes} }

// oldestEntry returns the oldest entry of the list, which must not be empty. Each task that ends
// needs it, so its page is cached.
func (f *finishedList) oldestEntry() *listEntry {
	if len(f.oldest) == 0 {
		f.oldest = f.page(f.first / PageEntries)[f.first%PageEntries:]
	}
	return &f.oldest[0]
}

// removeOldest removes the oldest entry.
func (f *finishedList) removeOldest() {
	f.count(f.oldestEntry(), -1)
	f.oldest = f.oldest[1:]
	if f.first%PageEntries == PageEntries-1 {
		f.rec.Delete(pageKey(f.first / PageEntries))
	}
	f.first++
}

// remove removes a task or job. at is the time of its end. The entry becomes listedNothing and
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
	// A search for the bytes of the ID avoids decoding most pages.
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

// firstSince returns the number of an entry before which all have ended earlier than a log time. It
// is at most a page too low.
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

// beginOutcomes records that the next entry is the first one at the level RetentionByOutcome.
func (f *finishedList) beginOutcomes() { f.outcomesFrom, f.outcomesDirty = f.next, true }

// recordCut records in cutTasks or cutResults that a limit has displaced an entry with the end at.
func (f *finishedList) recordCut(cut *int64, at int64) { *cut, f.outcomesDirty = max(*cut, at), true }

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

func pageKey(p uint64) string {
	b := make([]byte, 0, 16)
	return string(binary.BigEndian.AppendUint64(append(b, "F/"...), p))
}

// listReader reads entries of the list and caches the last page. The list must not change while a
// reader is in use.
type listReader struct {
	from    *finishedList
	page    uint64
	entries []listEntry
}

// at returns the entry with number n.
func (k *listReader) at(n uint64) *listEntry {
	if p := n / PageEntries; k.entries == nil || k.page != p {
		k.page, k.entries = p, k.from.page(p)
	}
	return &k.entries[n%PageEntries]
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

// load loads the incomplete last page and the record FO.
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
