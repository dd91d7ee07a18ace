package codec

import (
	"bytes"
	"reflect"
	"slices"
)

// Maps with pointers as keys need an order that is the same in every process, so it cannot follow
// from addresses. Entries whose keys refer only to objects that already have numbers come first,
// in the order of these numbers. The other entries are ordered by a trial encoding, which each
// entry would have if it were the next one. If two trial encodings are equal, the order would be
// arbitrary, so the map is refused.

// First bytes of the sort keys, and in a trial encoding the mark of an object without a number.
const (
	keyNumbered = 0
	keyTrial    = 1
)

// mapByReferences encodes a map whose keys contain references.
func (w *writer) mapByReferences(r *region, m reflect.Value) error {
	if w.trialNumbers != nil {
		w.uint(uint64(r.count)) // a trial encoding of such a map has only its size
		return nil
	}
	es := make([]entry, 0, r.count)
	for it := m.MapRange(); it.Next(); {
		e := entry{key: reflect.New(r.plan.Key.Type).Elem(), value: reflect.New(r.plan.Elem.Type).Elem()}
		e.key.SetIterKey(it)
		e.value.SetIterValue(it)
		var err error
		if e.sort, err = w.trialEntry(r.plan, e); err != nil {
			return err
		}
		es = append(es, e)
	}
	slices.SortFunc(es, func(a, b entry) int { return bytes.Compare(a.sort, b.sort) })
	for i, e := range es {
		if i > 0 && bytes.Equal(e.sort, es[i-1].sort) {
			return w.refuse("a map with pointers to equal values as keys, which have no order")
		}
		if err := w.entry(r.plan, e); err != nil {
			return prependPath(err, "[key]")
		}
	}
	return nil
}

// entry encodes a map entry.
func (w *writer) entry(pl *Plan, e entry) error {
	if err := w.value(pl.Key, e.key.Addr().UnsafePointer(), 1); err != nil {
		return err
	}
	return w.value(pl.Elem, e.value.Addr().UnsafePointer(), 1)
}

// trialEntry encodes an entry as if it were the next one after the objects numbered so far.
func (w *writer) trialEntry(pl *Plan, e entry) ([]byte, error) {
	t := writer{g: w.g, lim: w.lim, static: w.static, dynamic: NewTable(w.dynamic), trialNumbers: map[*region]int{}}
	if err := t.value(pl.Key, e.key.Addr().UnsafePointer(), 1); err != nil {
		return nil, err
	}
	if len(t.objs) == 0 { // the key refers only to objects that have numbers
		return append([]byte{keyNumbered}, t.withTypes(t.out)...), nil
	}
	if err := t.value(pl.Elem, e.value.Addr().UnsafePointer(), 1); err != nil {
		return nil, err
	}
	for i := 0; i < len(t.objs); i++ {
		if err := w.g.countNode(0); err != nil {
			return nil, err
		}
		if err := t.objectBody(t.objs[i]); err != nil {
			return nil, err
		}
	}
	return append([]byte{keyTrial}, t.withTypes(t.out)...), nil
}

// trialNumber writes the number that an object has in this trial only.
func (w *writer) trialNumber(r *region) {
	i, ok := w.trialNumbers[r]
	if !ok {
		i = len(w.trialNumbers)
		w.trialNumbers[r] = i
		w.objs = append(w.objs, r)
	}
	w.out = append(w.out, keyTrial)
	w.uint(uint64(i))
	w.uint(uint64(r.count))
}
