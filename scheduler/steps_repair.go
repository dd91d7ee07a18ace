package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/source"
)

// The user repairs a failed loop with a cell or a set, for example by declaring a corrected function.
// As other work, that would end the loop's place on the trail. From the level undoneRepairs on, it
// counts as work of the loop instead, and an undo of the loop takes back both.
//
// A repair first gets an entry of its own behind the loop's entry, so that a plain step can still be
// undone alone. The two entries become one when the loop changes the namespace again. Until the
// loop has continued, the change may be no repair, and prevents the undo as any later work does.
//
// Methods, messages, timers and transactions are never repairs. They can be the work of customers,
// which goes on while the loop has failed.

// beforeRepairs returns the index of the newest entry that is no repair, or -1.
func (l *trail) beforeRepairs() int {
	at := len(l.steps) - 1
	for at >= 0 && l.steps[at].isRepair {
		at--
	}
	return at
}

// countsAsRepair reports whether a task repairs the loop that has last changed its namespace, and
// records that in the loop.
func (l *stepStore) countsAsRepair(changes *trail, t *TaskRecord, level uint64) bool {
	isCell := t.Kind == Run && !t.callsMethod() && !t.IsTransaction()
	isSet := t.Kind == Patch || t.Kind == PatchChunks
	at := changes.beforeRepairs()
	isUsersChange := t.Source() == source.Client && (isCell || isSet)
	if level < undoneRepairs || at < 0 || !isUsersChange {
		return false
	}
	i, isOpenLoop := slices.BinarySearchFunc(l.loops, changes.steps[at].serial, func(x *stepRecord, serial uint64) int {
		return cmp.Compare(x.serial, serial)
	})
	if !isOpenLoop || !l.loops[i].needsRepair() {
		return false
	}
	loop := l.loops[i]
	loop.repaired = true
	l.changed(loop, loop.active)
	return true
}

// addRepair gives the repair by a task outside all steps an entry on the trail. order is State.Order.
func (l *trail) addRepair(n *NamespaceRecord, t *TaskRecord, order uint64) {
	if t.Kind != Run {
		l.since = order // for wasReset
	}
	l.steps = append(l.steps, trailStep{serial: t.Order, base: n.Version, complete: true, isRepair: true})
}

// joinRepairs merges the repairs of a loop into its entry, if only repairs follow that entry.
func (d *namespaceStore) joinRepairs(l *trail, n *NamespaceRecord, x *stepRecord) {
	at := l.beforeRepairs()
	if at < 0 || at == len(l.steps)-1 || l.steps[at].serial != x.serial {
		return
	}
	own := d.savedItems(l, at)
	var added Delta
	for key, it := range d.contentBefore(l, at+1) { // sorted below
		if !hasItem(own, key) {
			added.Put = append(added.Put, it)
		}
	}
	added.Sort()
	repairs := trail{namespace: l.namespace, steps: slices.Clone(l.steps[at+1:])}
	l.steps = l.steps[:at+1]
	if l.newest().complete {
		d.addSaved(l, n, own, added.Put)
	}
	d.cutTrail(&repairs, 0, len(repairs.steps)) // only now, because their chunks need a reference
	d.putTrail(n, l)
}

// entryToUndo returns the index of the entry with which the undo of a step begins, or -1 if the trail
// ends with later work.
func (l *trail) entryToUndo(x *stepRecord) int {
	at, newest := l.beforeRepairs(), l.newest().serial
	hasContinued := newest < x.opened() || !x.needsRepair()
	switch {
	case newest == x.serial:
		return len(l.steps) - 1
	case at >= 0 && l.steps[at].serial == x.serial && hasContinued:
		return at
	}
	return -1
}
