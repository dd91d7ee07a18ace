package ledger

import (
	"encoding/binary"
	"slices"
)

// restorableVersions is the number of versions to which a namespace can return.
const restorableVersions = 10

// versionStart is the position of the first entry with a version.
type versionStart struct{ version, position uint64 }

func (l *Ledger) noteVersion(r *Receipt) {
	if len(l.recent) == 0 || l.recent[len(l.recent)-1].version < r.version {
		l.recent = keepNewest(append(l.recent, versionStart{version: r.version, position: r.position}), restorableVersions)
	}
}

// Restore follows a task that gives the namespace the content of the version target, as its next
// version.
func (l *Ledger) Restore(task string, target uint64, changes []Change, version uint64) {
	target += l.versionBase
	// A retired receipt is one that an earlier restore has taken away. It returns if the target
	// version had it.
	returning := l.takeRetired(target, l.versionBase+version)
	if at := slices.IndexFunc(l.recent, func(v versionStart) bool { return v.version > target }); at >= 0 {
		l.takeBack(l.recent[at].position, version)
	}
	for _, r := range returning {
		if l.Find(r.Key) == nil {
			r.touches, r.writers, r.storedBytes = nil, nil, 0
			l.place(r, version)
			l.newest, l.others, l.cursor = r.position, 0, r.position
			l.Put(r)
		}
	}
	// The other changes have no entry of their own, or belong to a command of which only a part is
	// taken back.
	isExplained := func(c Change) bool {
		index, isListed := l.indexOf[c.Name]
		return isListed && l.names[index].version <= target
	}
	l.ApplyOther(task, slices.DeleteFunc(slices.Clone(changes), isExplained), version)
	l.noteChanges(changes, version)
}

// Undo follows a task that takes back the command of a receipt, with all that has come after it.
func (l *Ledger) Undo(r *Receipt, changes []Change, version uint64) {
	if r.IsAdopted() { // the names record none of its changes
		l.Remove(r)
	} else {
		l.takeBack(r.position, version)
	}
	l.noteChanges(changes, version)
}

// UndoOther is Undo for a step without a receipt. Only commands that change nothing can have
// followed that step, so their receipts stay.
func (l *Ledger) UndoOther(task string, changes []Change, version uint64) {
	for _, c := range changes {
		index, isListed := l.indexOf[c.Name]
		if !isListed {
			continue
		}
		n := &l.names[index]
		r := l.at(n.writer)
		isOfStep := r != nil && r.Kind == OtherWork && r.touchOf(index) != nil
		if !isOfStep || !l.heal(r, index, c) {
			l.ApplyOther(task, []Change{c}, version)
			continue
		}
		n.replayed = n.writer
		l.Put(r)
	}
	l.noteChanges(changes, version)
}

func (l *Ledger) noteChanges(changes []Change, version uint64) {
	for _, c := range changes {
		if index, isListed := l.indexOf[c.Name]; isListed {
			l.names[index].version = l.versionBase + version
		}
	}
	l.touch()
}

// takeBack removes the entries from a position on, and their traces in the names. version is that
// of the restore.
func (l *Ledger) takeBack(position, version uint64) {
	var entries []*Receipt
	l.entriesFrom(position, func(r *Receipt) bool {
		entries = append(entries, r)
		return true
	})
	for _, r := range slices.Backward(entries) {
		for _, t := range r.touches {
			l.names[t.index].nameState = t.before
		}
		l.Remove(r)
		l.landmarks = r.before
		l.retire(r, l.versionBase+version)
	}
	for i := range l.names {
		n := &l.names[i]
		n.replayed, n.early = n.writer, 0
	}
	l.cursor = l.newest
	l.recent = slices.DeleteFunc(l.recent, func(v versionStart) bool { return v.position >= position })
}

// retire keeps a receipt that the restore with the given version takes away, because a later
// restore can take that restore back.
func (l *Ledger) retire(r *Receipt, restore uint64) {
	if r.Kind != OtherWork {
		l.store.rec.Put(l.key(retiredPart, restore, r.position), r.record())
		l.hasRetired = true
	}
}

// takeRetired returns the retired receipts that a version has had. It deletes those to which no
// restore can return.
func (l *Ledger) takeRetired(target, version uint64) (list []*Receipt) {
	if !l.hasRetired {
		return nil
	}
	l.hasRetired = false
	var outdated []string
	prefix := l.key(retiredPart)
	l.store.rec.Scan(prefix, "", func(key string, b []byte) bool {
		restore := binary.BigEndian.Uint64([]byte(key[len(prefix):]))
		if restore+restorableVersions < version {
			outdated = append(outdated, key)
			return true
		}
		l.hasRetired = true
		if r := mustReceipt(b); r.version <= target && target < restore {
			list = append(list, r)
		}
		return true
	})
	for _, key := range outdated {
		l.store.rec.Delete(key)
	}
	return list
}
