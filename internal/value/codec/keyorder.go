package codec

import (
	"bytes"
	"reflect"
	"slices"
)

// Maps with pointers as keys need an order that is the same in every process, so it cannot follow
// from addresses. Entries whose keys refer only to objects that already have numbers come first,
// in the order of these numbers. The other entries are ordered by their trial encodings: the bytes
// that an entry, and the new objects that it leads to, would have if it were written next. If two
// trial encodings are equal, the order would be arbitrary, so the map is refused.

// The first byte of a sort key, which puts the entries with numbered keys first.
const (
	keyNumbered = 0
	keyTrial    = 1
)

// trialMark precedes the trial number of an object in a trial encoding.
const trialMark = 1

// mapByReferences encodes a map whose keys contain references.
func (w *writer) mapByReferences(r *region, m reflect.Value) error {
	if w.trialNumbers != nil {
		w.uint(uint64(r.count)) // a trial encoding of such a map has only its size
		return nil
	}
	entries := make([]mapEntry, 0, r.count)
	for it := m.MapRange(); it.Next(); {
		e := mapEntry{key: reflect.New(r.plan.Key.Type).Elem(), value: reflect.New(r.plan.Elem.Type).Elem()}
		e.key.SetIterKey(it)
		e.value.SetIterValue(it)
		var err error
		if e.sortKey, err = w.trialEntry(r.plan, e); err != nil {
			return err
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b mapEntry) int { return bytes.Compare(a.sortKey, b.sortKey) })
	for i, e := range entries {
		if i > 0 && bytes.Equal(e.sortKey, entries[i-1].sortKey) {
			return w.refuse("a map with pointers to equal values as keys, which have no order")
		}
		if err := w.entry(r.plan, e); err != nil {
			return prependPath(err, "[key]")
		}
	}
	return nil
}

// entry encodes a map entry.
func (w *writer) entry(pl *Plan, e mapEntry) error {
	if err := w.value(pl.Key, e.key.Addr().UnsafePointer(), entryDepth); err != nil {
		return err
	}
	return w.value(pl.Elem, e.value.Addr().UnsafePointer(), entryDepth)
}

// trialEntry returns the sort key of an entry. It encodes the entry with a temporary writer, as if
// it were the next one after the objects numbered so far.
func (w *writer) trialEntry(pl *Plan, e mapEntry) ([]byte, error) {
	trial := writer{g: w.g, lim: w.lim, static: w.static, dynamic: NewTable(w.dynamic), trialNumbers: map[*region]int{}}
	if err := trial.value(pl.Key, e.key.Addr().UnsafePointer(), entryDepth); err != nil {
		return nil, err
	}
	if len(trial.objects) == 0 { // the key refers only to objects that have numbers
		return append([]byte{keyNumbered}, trial.sortKey(trial.out)...), nil
	}
	if err := trial.value(pl.Elem, e.value.Addr().UnsafePointer(), entryDepth); err != nil {
		return nil, err
	}
	for i := 0; i < len(trial.objects); i++ {
		// Each trial can visit the whole graph, so Limits.MaxNodes must bound their work.
		if err := w.g.countNode(0); err != nil {
			return nil, err
		}
		if err := trial.objectBody(trial.objects[i]); err != nil {
			return nil, err
		}
	}
	return append([]byte{keyTrial}, trial.sortKey(trial.out)...), nil
}

// trialNumber writes the number that an object has in this trial only.
func (w *writer) trialNumber(r *region) {
	i, ok := w.trialNumbers[r]
	if !ok {
		i = len(w.trialNumbers)
		w.trialNumbers[r] = i
		w.objects = append(w.objects, r)
	}
	w.out = append(w.out, trialMark)
	w.uint(uint64(i))
	w.uint(uint64(r.count))
}
