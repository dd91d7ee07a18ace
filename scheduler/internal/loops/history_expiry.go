package loops

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// This file removes the histories of loops that have ended. The record of a closed loop stays for a
// year or more. Its history can hold gigabytes, and so stays only as long as the loop's last parts.
// Closing or removing a loop adds a historyExpiry, and Sweep then removes the records in portions.

// historyExpiry schedules the removal of the history of a closed or removed loop.
type historyExpiry struct {
	expiresAt int64 // log time
	historyID
}

// Limits of the expiry of loop histories.
const (
	maxClosedLoopHistories = 4096 // beyond it, the loop history with the earliest expiry is removed at once
	SweptRecords           = 1024 // in one log entry
)

// close lets the loop history of a step expire, if the step has one.
func (hs *Histories) close(step *Step, now int64) {
	if history := hs.OfStep(step); history != nil {
		history.expiresAt = now + cmp.Or(step.Task.Options.Keep, record.Retention)
		history.Save()
		hs.addExpiry(historyExpiry{expiresAt: history.expiresAt, historyID: history.historyID})
	}
}

// reopen is the opposite of close.
func (hs *Histories) reopen(step *Step) {
	if history := hs.OfStep(step); history != nil {
		hs.removeExpiry(historyExpiry{expiresAt: history.expiresAt, historyID: history.historyID})
		history.expiresAt = 0
		history.Save()
	}
}

// remove lets the loop history of an open step expire at once: its expiry is the time of the
// step's last event, which has passed.
func (hs *Histories) remove(step *Step) {
	if history := hs.OfStep(step); history != nil {
		hs.records.Delete(historyHeadKey(history.Serial))
		hs.addExpiry(historyExpiry{expiresAt: step.Active, historyID: history.historyID})
	}
}

// NextExpiry returns the log time from which Sweep has work, or 0.
func (hs *Histories) NextExpiry(now int64) int64 {
	switch {
	case len(hs.expiring) == 0:
		return 0
	case len(hs.expiring) > maxClosedLoopHistories:
		// The time 0 would mean that there is no work.
		return max(now, 1)
	}
	return max(hs.expiring[0].expiresAt, now, 1)
}

// Sweep removes a portion of the records of expired loop histories.
func (hs *Histories) Sweep(now int64) {
	// Each history costs one unit of the budget, besides one for each swept record.
	for budget := SweptRecords; budget > 0 && len(hs.expiring) > 0 && hs.NextExpiry(now) <= now; budget-- {
		expiry := hs.expiring[0]
		// The head goes first, so that nobody sees a part of the history. It stays if it belongs to
		// a newer history of the same loop.
		if history := hs.Find(expiry.Serial); history != nil && history.historyID == expiry.historyID {
			hs.records.Delete(historyHeadKey(expiry.Serial))
		}
		for _, prefix := range sweptPrefixes {
			budget -= hs.sweepPrefix(expiry.historyID, prefix, budget)
		}
		if budget > 0 { // no record is left
			hs.removeExpiry(expiry)
		}
	}
}

// sweptPrefixes begin the keys of the records that are swept.
var sweptPrefixes = []string{HistoryFilesPrefix, historyNamesPrefix, historyOutputPrefix, historyValuePrefix, historyWarningPrefix}

// sweepPrefix removes at most limit records of a history that have a prefix, and returns their
// number.
func (hs *Histories) sweepPrefix(id historyID, prefix string, limit int) int {
	var keys []string
	hs.records.Scan(id.key(prefix), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < limit
	})
	keys = keys[:min(len(keys), limit)]
	for _, key := range keys {
		if prefix == HistoryFilesPrefix {
			bundle := ReadBundleRecord(hs.records.Get(key))
			hs.files.Release(&bundle.Files, releaseAtOnce)
		}
		hs.records.Delete(key)
	}
	return len(keys)
}

func (hs *Histories) addExpiry(expiry historyExpiry) {
	hs.insertExpiry(expiry)
	b := wire.AppendInt([]byte{record.RecordVersion}, expiry.expiresAt)
	b = wire.AppendUint(b, expiry.Serial)
	b = wire.AppendUint(b, expiry.firstRound)
	hs.records.Put(expiry.key(historyExpiryPrefix), b)
}

func (hs *Histories) insertExpiry(expiry historyExpiry) {
	i, _ := slices.BinarySearchFunc(hs.expiring, expiry, compareExpiries)
	hs.expiring = slices.Insert(hs.expiring, i, expiry)
}

func (hs *Histories) removeExpiry(expiry historyExpiry) {
	i, _ := slices.BinarySearchFunc(hs.expiring, expiry, compareExpiries)
	hs.expiring = slices.Delete(hs.expiring, i, i+1)
	hs.records.Delete(expiry.key(historyExpiryPrefix))
}

func (hs *Histories) loadExpiry(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a journal", Got: v, Want: record.RecordVersion}
	}
	hs.insertExpiry(historyExpiry{expiresAt: r.Int(), historyID: historyID{Serial: r.Uint(), firstRound: r.Uint()}})
	return r.Done()
}

func compareExpiries(a, b historyExpiry) int {
	return cmp.Or(cmp.Compare(a.expiresAt, b.expiresAt), cmp.Compare(a.Serial, b.Serial), cmp.Compare(a.firstRound, b.firstRound))
}
