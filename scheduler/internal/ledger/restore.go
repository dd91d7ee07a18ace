package ledger

import (
	"encoding/binary"
	"slices"
)

// A restore or an undo gives a namespace an earlier content, as a new version. The receipts must
// follow, so that a script runs the commands again whose effects are gone. So the ledger rolls back
// its newest entries. It keeps their receipts as "retired" records, because a later restore can
// return to a version that had them.
//
// The parameter version is always that of the namespace after the restore or undo. Stored versions
// are higher by Ledger.versionBase.

// restorableVersions is the number of versions to which a namespace can return.
const restorableVersions = 10

// versionStart is the position of the first entry with a version.
type versionStart struct{ version, position uint64 }

// recordVersionStart adds a new entry to Ledger.recentVersions, if it is the first of its version.
func (l *Ledger) recordVersionStart(entry *Receipt) {
	if n := len(l.recentVersions); n > 0 && l.recentVersions[n-1].version >= entry.version {
		return
	}
	start := versionStart{version: entry.version, position: entry.position}
	l.recentVersions = keepNewest(append(l.recentVersions, start), restorableVersions)
}

// Restore records that a task gives the namespace the content of the version target.
func (l *Ledger) Restore(task string, target uint64, changes []Change, version uint64) {
	target += l.versionBase
	returning := l.takeRetired(target, l.versionBase+version)
	isAfterTarget := func(v versionStart) bool { return v.version > target }
	if i := slices.IndexFunc(l.recentVersions, isAfterTarget); i >= 0 {
		l.rollBack(l.recentVersions[i].position, version)
	}
	for _, receipt := range returning {
		if l.Find(receipt.Key) == nil {
			l.reinstate(receipt, version)
		}
	}
	// The rollback explains the changes of the names that are now as old as the target. The other
	// changes have no entry of their own, or belong to a command of which only a part is taken
	// back. They count as work without an ID.
	isExplained := func(change Change) bool {
		index, isTracked := l.indexOf[change.Name]
		return isTracked && l.names[index].version <= target
	}
	l.ApplyOther(task, slices.DeleteFunc(slices.Clone(changes), isExplained), version)
	l.recordChangeVersions(changes, version)
}

// reinstate makes a retired receipt the newest one. It loses what it has recorded about the names,
// because that refers to its old position.
func (l *Ledger) reinstate(receipt *Receipt, version uint64) {
	receipt.accesses, receipt.writers = nil, nil
	receipt.storedBytes = 0
	l.assignPosition(receipt, version)
	l.newest, l.cursor = receipt.position, receipt.position
	l.otherWork = 0
	l.Put(receipt)
}

// Undo records that a task takes back the command of a receipt, with all that has come after it.
func (l *Ledger) Undo(receipt *Receipt, changes []Change, version uint64) {
	if receipt.IsAdopted() { // its work is older than the ledger, so the names record none of its changes
		l.Remove(receipt)
	} else {
		l.rollBack(receipt.position, version)
	}
	l.recordChangeVersions(changes, version)
}

// UndoOther is Undo for a step without a receipt. Only commands that change nothing can have
// followed that step, so their receipts stay.
func (l *Ledger) UndoOther(task string, changes []Change, version uint64) {
	for _, change := range changes {
		index, isTracked := l.indexOf[change.Name]
		if !isTracked {
			continue
		}
		name := &l.names[index]
		entry := l.entryAt(name.writer)
		isChangeOfStep := entry != nil && entry.Kind == OtherWork && entry.accessTo(index) != nil
		if isChangeOfStep && l.dropIfReverted(entry, index, change) {
			name.replayedWriter = name.writer
			l.Put(entry)
		} else { // the undo is a further change without an ID
			l.ApplyOther(task, []Change{change}, version)
		}
	}
	l.recordChangeVersions(changes, version)
}

// recordChangeVersions gives the changed names the new version.
func (l *Ledger) recordChangeVersions(changes []Change, version uint64) {
	for _, change := range changes {
		if index, isTracked := l.indexOf[change.Name]; isTracked {
			l.names[index].version = l.versionBase + version
		}
	}
	l.markDirty()
}

// rollBack removes and retires the entries from a position on, and gives the names and the
// landmarks the state that they had before.
func (l *Ledger) rollBack(position, version uint64) {
	var entries []*Receipt
	l.scanEntries(position, func(entry *Receipt) bool {
		entries = append(entries, entry)
		return true
	})
	for _, entry := range slices.Backward(entries) {
		for _, access := range entry.accesses {
			l.names[access.index].nameState = access.before
		}
		l.Remove(entry)
		l.landmarks = entry.before
		l.retire(entry, l.versionBase+version)
	}
	for i := range l.names {
		l.names[i].resetReplay()
	}
	l.cursor = l.newest
	l.recentVersions = slices.DeleteFunc(l.recentVersions, func(v versionStart) bool { return v.position >= position })
}

// retire stores a receipt that a restore takes away. An entry for work without an ID is not kept.
func (l *Ledger) retire(entry *Receipt, restoreVersion uint64) {
	if entry.Kind != OtherWork {
		l.store.rec.Put(l.key(retiredPart, restoreVersion, entry.position), entry.encode())
		l.hasRetired = true
	}
}

// takeRetired returns the retired receipts that the version target has had. It deletes the records
// of those to which no restore can return any more. Both versions include Ledger.versionBase.
func (l *Ledger) takeRetired(target, newVersion uint64) (returning []*Receipt) {
	if !l.hasRetired {
		return nil
	}
	l.hasRetired = false // unless the scan finds a record that stays
	var outdated []string
	prefix := l.key(retiredPart)
	l.store.rec.Scan(prefix, "", func(key string, b []byte) bool {
		restoreVersion := binary.BigEndian.Uint64([]byte(key[len(prefix):]))
		if restoreVersion+restorableVersions < newVersion {
			outdated = append(outdated, key)
			return true
		}
		l.hasRetired = true
		if receipt := mustDecodeReceipt(b); receipt.version <= target && target < restoreVersion {
			returning = append(returning, receipt)
		}
		return true
	})
	for _, key := range outdated {
		l.store.rec.Delete(key)
	}
	return returning
}
