package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// The record of a closed loop stays for a year or more. Its journal can hold gigabytes, and so
// stays only as long as the loop's last parts. Its records are then removed in portions.

const (
	maxClosedJournals = 4096 // beyond it, the journal with the earliest expiry is removed at once
	sweptRecords      = 1024 // in one log entry
)

// journalParts begin the keys of the records that are swept.
var journalParts = []string{journalFilesPrefix, journalNamesPrefix, journalOutputPrefix, journalValuePrefix, journalWarningPrefix}

// journalExpiry is the journal of a closed or removed loop.
type journalExpiry struct {
	until int64 // log time
	journalID
}

func compareExpiries(a, b journalExpiry) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.serial, b.serial), cmp.Compare(a.firstRound, b.firstRound))
}

func (l *journalStore) insertExpiry(e journalExpiry) {
	at, _ := slices.BinarySearchFunc(l.expiring, e, compareExpiries)
	l.expiring = slices.Insert(l.expiring, at, e)
}

func (l *journalStore) addExpiry(e journalExpiry) {
	l.insertExpiry(e)
	b := wire.AppendInt([]byte{recordVersion}, e.until)
	l.rec.Put(e.key(journalExpiryPrefix), wire.AppendUint(wire.AppendUint(b, e.serial), e.firstRound))
}

func (l *journalStore) removeExpiry(e journalExpiry) {
	at, _ := slices.BinarySearchFunc(l.expiring, e, compareExpiries)
	l.expiring = slices.Delete(l.expiring, at, at+1)
	l.rec.Delete(e.key(journalExpiryPrefix))
}

func (l *journalStore) loadExpiry(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a journal", v, recordVersion}
	}
	l.insertExpiry(journalExpiry{r.Int(), journalID{r.Uint(), r.Uint()}})
	return r.Done()
}

// ofStep returns the journal of any step, or nil.
func (l *journalStore) ofStep(x *stepRecord) *journal {
	if !x.isLoop() {
		return nil
	}
	return l.find(x.serial)
}

// close lets the journal of a step expire, if the step has one.
func (l *journalStore) close(x *stepRecord, now int64) {
	if j := l.ofStep(x); j != nil {
		j.until = now + cmp.Or(x.task.Options.Keep, Retention)
		j.save()
		l.addExpiry(journalExpiry{j.until, j.journalID})
	}
}

// reopen is the opposite of close.
func (l *journalStore) reopen(x *stepRecord) {
	if j := l.ofStep(x); j != nil {
		l.removeExpiry(journalExpiry{j.until, j.journalID})
		j.until = 0
		j.save()
	}
}

// remove lets the journal of an open step expire at once.
func (l *journalStore) remove(x *stepRecord) {
	if j := l.ofStep(x); j != nil {
		l.rec.Delete(journalHeadKey(j.serial))
		l.addExpiry(journalExpiry{x.active, j.journalID})
	}
}

// nextExpiry returns the log time from which sweep has work, or 0.
func (l *journalStore) nextExpiry(now int64) int64 {
	switch {
	case len(l.expiring) == 0:
		return 0
	case len(l.expiring) > maxClosedJournals:
		return max(now, 1)
	}
	return max(l.expiring[0].until, now, 1)
}

// sweep removes a portion of the records of expired journals.
func (l *journalStore) sweep(now int64) {
	for budget := sweptRecords; budget > 0 && len(l.expiring) > 0 && l.nextExpiry(now) <= now; budget-- {
		e := l.expiring[0]
		if j := l.find(e.serial); j != nil && j.journalID == e.journalID {
			l.rec.Delete(journalHeadKey(e.serial)) // first, so that nobody sees a part of the journal
		}
		for _, prefix := range journalParts {
			budget -= l.sweepPart(e.journalID, prefix, budget)
		}
		if budget > 0 {
			l.removeExpiry(e)
		}
	}
}

// sweepPart removes at most limit records, and returns their number.
func (l *journalStore) sweepPart(id journalID, prefix string, limit int) int {
	var keys []string
	l.rec.Scan(id.key(prefix), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < limit
	})
	keys = keys[:min(len(keys), limit)]
	for _, key := range keys {
		if prefix == journalFilesPrefix {
			l.files.release(&readBundleRecord(l.rec.Get(key)).Files, 0)
		}
		l.rec.Delete(key)
	}
	return len(keys)
}
