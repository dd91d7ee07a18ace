package scheduler

import (
	"bytes"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
)

// finishedList is the list of finished tasks and jobs, in the order in which they ended.
// Retention removes entries at its beginning, and queries read it from the end. The records
// contain it in pages:
//
//	F            marks a farm whose list is in pages, which is each farm that has an ID
//	F/<page>     a page of pageEntries entries
//	FO           the fields of listOutcomes, from the level RetentionByOutcome on
//
// An entry keeps its number. The record "m" has the fields first, next and bytes.
type finishedList struct {
	rec         Records
	first, next uint64 // number of the oldest entry, and number that the next entry gets
	bytes       uint64 // bytes of the listed records and large results
	listOutcomes

	newest []byte   // incomplete last page, which gets the next entry; empty if the last page is full
	dirty  bool     // newest has changes that are not in the records
	oldest []listed // first entries of the list, as a cache

	lastRemoval uint64 // page at which remove looks first, as a cache
}

// listOutcomes is the part of the list that begins with the level RetentionByOutcome.
type listOutcomes struct {
	outcomesFrom uint64 // number of the first entry whose kind tells whether it belongs to a job
	results      amount // the entries for which isResult is true
	// cutTasks is the end of the newest displaced task without a job, or 0. cutResults is that of jobs and their tasks.
	cutTasks, cutResults int64
	outcomesDirty        bool
}

const outcomesKey = "FO"

// pagesMark is the key of the record that marks a farm whose list is in pages.
const pagesMark = "F"

// pageEntries is the number of entries in a page. A separate record for each entry would take a
// fifth of the time that farm needs to apply and store a task.
const pageEntries = 64

// listed is an entry of the list of finished tasks and jobs.
type listed struct {
	kind byte // listedTask or another constant below
	at   int64
	size uint64 // bytes of its record and its large result
	id   string
}

// Kinds of entries.
const (
	listedNothing = 0 // the task or job is live again or was removed
	listedTask    = 't'
	listedParked  = 'p' // parked, see retention_parked.go; can have a large result
	listedLarge   = 'T' // has a large body or result, attachments, output files or a fingerprint, and is not parked
	listedJob     = 'h'
	// From the level RetentionByOutcome on, the tasks of jobs have these kinds instead of listedTask and listedLarge.
	listedResult      = 'r'
	listedLargeResult = 'R'
)

func (l *listed) isTask() bool   { return l.kind != listedNothing && l.kind != listedJob }
func (l *listed) isLarge() bool  { return l.kind == listedLarge || l.kind == listedLargeResult }
func (l *listed) isResult() bool { return l.kind == listedResult || l.kind == listedLargeResult }

// key returns the key of the record of a finished task or job.
func (l *listed) key() string {
	if l.kind == listedJob {
		return "h/" + l.id
	}
	return "t/" + l.id
}

func (l *listed) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendInt(append(b, l.kind), l.at), l.size)
	return wire.AppendString(b, l.id)
}

func readListed(r *wire.Reader) listed {
	return listed{kind: r.Byte(), at: r.Int(), size: r.Uint(), id: r.String()}
}

func pageKey(p uint64) string {
	b := make([]byte, 0, 16)
	return string(binary.BigEndian.AppendUint64(append(b, "F/"...), p))
}

// load loads the incomplete last page and the record FO.
func (f *finishedList) load() error {
	if f.next%pageEntries != 0 {
		f.newest = slices.Clip(f.rec.Get(pageKey(f.next / pageEntries)))
	}
	b := f.rec.Get(outcomesKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of outcomes", v, recordVersion}
	}
	f.listOutcomes = listOutcomes{outcomesFrom: r.Uint(), results: amount{r.Uint(), r.Uint()}, cutTasks: r.Int(), cutResults: r.Int()}
	return r.Done()
}

// settle writes the incomplete last page and the record FO.
func (f *finishedList) settle() {
	if f.dirty {
		f.dirty = false
		f.rec.Put(pageKey(f.next/pageEntries), bytes.Clone(f.newest))
	}
	if f.outcomesDirty {
		f.outcomesDirty = false
		b := wire.AppendUint([]byte{recordVersion}, f.outcomesFrom)
		b = wire.AppendUint(wire.AppendUint(b, f.results.count), f.results.bytes)
		f.rec.Put(outcomesKey, wire.AppendInt(wire.AppendInt(b, f.cutTasks), f.cutResults))
	}
}

// beginOutcomes records that the next entry is the first one of the level RetentionByOutcome.
func (f *finishedList) beginOutcomes() { f.outcomesFrom, f.outcomesDirty = f.next, true }

// recordCut records in cutTasks or cutResults that an entry which has ended at a time was displaced.
func (f *finishedList) recordCut(cut *int64, at int64) { *cut, f.outcomesDirty = max(*cut, at), true }

// total returns the amount of all entries, including those of the kind listedNothing.
func (f *finishedList) total() amount { return amount{f.next - f.first, f.bytes} }

// count changes the totals by an entry. by is 1 or -1.
func (f *finishedList) count(l *listed, by int) {
	f.bytes += uint64(by) * l.size
	if l.isResult() {
		f.results.add(l.size, by)
		f.outcomesDirty = true
	}
}

// add appends an entry.
func (f *finishedList) add(l *listed) {
	n := f.next
	f.next++
	f.count(l, 1)
	if len(f.newest) == 0 {
		f.newest = append(f.newest, recordVersion)
	}
	f.newest = l.append(f.newest)
	f.dirty = f.next%pageEntries != 0
	if !f.dirty {
		f.rec.Put(pageKey(n/pageEntries), f.newest)
		f.newest = make([]byte, 0, cap(f.newest))
	}
}

// page returns the entries of a page.
func (f *finishedList) page(p uint64) []listed {
	out := make([]listed, 0, pageEntries)
	for r := f.pageReader(p); len(r.Rest()) > 0; {
		out = append(out, readListed(r))
	}
	return out
}

func (f *finishedList) pageReader(p uint64) *wire.Reader {
	b := f.newest
	if p != f.next/pageEntries {
		b = f.rec.Get(pageKey(p))
	}
	r := wire.NewReader(b)
	r.Byte()
	return r
}

// lookup reads entries of the list and caches the last page. The list must not change while a
// lookup is in use.
type lookup struct {
	from    *finishedList
	page    uint64
	entries []listed
}

// at returns the entry with number n.
func (k *lookup) at(n uint64) *listed {
	if p := n / pageEntries; k.entries == nil || k.page != p {
		k.page, k.entries = p, k.from.page(p)
	}
	return &k.entries[n%pageEntries]
}

// replacePage replaces all entries of a page.
func (f *finishedList) replacePage(page uint64, list []listed) {
	f.oldest = nil // the cache may contain a replaced entry
	b := []byte{recordVersion}
	for i := range list {
		b = list[i].append(b)
	}
	if page == f.next/pageEntries {
		f.newest, f.dirty = b, true
		return
	}
	f.rec.Put(pageKey(page), b)
}

// min returns the oldest entry of the list, which must not be empty. Each task that ends needs
// it, so its page is cached.
func (f *finishedList) min() *listed {
	if len(f.oldest) == 0 {
		f.oldest = f.page(f.first / pageEntries)[f.first%pageEntries:]
	}
	return &f.oldest[0]
}

// removeMin removes the oldest entry.
func (f *finishedList) removeMin() {
	f.count(f.min(), -1)
	f.oldest = f.oldest[1:]
	if f.first%pageEntries == pageEntries-1 {
		f.rec.Delete(pageKey(f.first / pageEntries))
	}
	f.first++
}

// firstSince returns the number of an entry before which all have ended earlier than at. It is at most a page too low.
func (f *finishedList) firstSince(at int64) uint64 {
	lo, hi := f.first/pageEntries, (f.next+pageEntries-1)/pageEntries
	for lo < hi { // find the first page that begins at this time or later
		mid := lo + (hi-lo)/2
		if begin := readListed(f.pageReader(mid)).at; begin < at-1 { // the end of a job is stored as at least 1
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(f.first, (max(lo, 1)-1)*pageEntries)
}

// remove removes a task or job. at is the time of its end. The entry becomes listedNothing and remains until it is the oldest.
func (f *finishedList) remove(kind byte, id string, at int64) {
	if f.removeFrom(f.lastRemoval, kind, id) { // thousands of tasks can end at the same time, and go in their order
		return
	}
	for page := f.firstSince(at) / pageEntries; page*pageEntries < f.next; page++ {
		if f.removeFrom(page, kind, id) {
			return
		}
	}
	panic("scheduler: " + id + " is finished and is not listed")
}

// removeFrom is like remove, but looks only at one page. It reports whether that page had the entry.
func (f *finishedList) removeFrom(page uint64, kind byte, id string) bool {
	isListed := page >= f.first/pageEntries && page*pageEntries < f.next
	if !isListed || !bytes.Contains(f.pageReader(page).Rest(), []byte(id)) {
		return false
	}
	list := f.page(page)
	for n := max(f.first, page*pageEntries); n < page*pageEntries+uint64(len(list)); n++ {
		if l := list[n%pageEntries]; l.id == id && l.subject() == kind {
			list[n%pageEntries] = listed{kind: listedNothing, at: l.at}
			f.replacePage(page, list)
			f.count(&l, -1)
			f.lastRemoval = page
			return true
		}
	}
	return false
}
