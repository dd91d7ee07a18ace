package track

import (
	"bytes"
	"runtime"
	"slices"
	"unsafe"

	"farm/internal/value/codec"
)

// mapWatch finds the keys that were set or deleted in a large map. It has a record of each table. A
// table whose hash has changed is compared with its record, slot by slot.
type mapWatch struct {
	addr   unsafe.Pointer
	plan   *codec.Plan
	layout *mapLayout
	tables map[uintptr]*tableRecord // by the address of their groups
}

// tableRecord describes the entries that a table had.
type tableRecord struct {
	sum   uint64
	slots []uint16 // the numbers of the used slots; a table has at most 1024
	sums  []uint64 // for each entry, the hash of its key and its element
	keys  []byte   // a copy of the memory of the keys; the pins keep their strings alive
	pins  pins     // keep the strings and other immutable values alive whose addresses were hashed
}

// recordedEntry is an entry in a tableRecord.
type recordedEntry struct {
	table *tableRecord
	index int
}

// watchMap begins to watch a map whose layout is known.
func watchMap(m *codec.Object, h *memoryHash) *mapWatch {
	w := &mapWatch{addr: m.Addr, plan: m.Plan, layout: layoutOfMap(m.Plan), tables: map[uintptr]*tableRecord{}}
	for t := range w.layout.tables(w.addr) {
		h.addTable(w.layout, t)
		w.tables[uintptr(t.groups)] = w.record(t, h.take(), h)
	}
	return w
}

func (w *mapWatch) record(t tableMemory, sum uint64, h *memoryHash) *tableRecord {
	n := 0
	w.layout.eachEntry(t, func(int, unsafe.Pointer, unsafe.Pointer) { n++ })
	r := &tableRecord{
		sum: sum, slots: make([]uint16, 0, n), sums: make([]uint64, 0, n),
		keys: make([]byte, 0, n*int(w.layout.key.size)), pins: make(pins, 0, n*(w.plan.Key.Pins+w.plan.Elem.Pins)),
	}
	w.layout.eachEntry(t, func(slot int, key, elem unsafe.Pointer) {
		h.addEntry(w.layout, key, elem)
		r.slots, r.sums = append(r.slots, uint16(slot)), append(r.sums, h.take())
		r.keys = append(r.keys, bytesAt(key, w.layout.key.size)...)
		r.pins.addEntry(w.plan, key, elem)
	})
	return r
}

func (w *mapWatch) keyOf(e recordedEntry) []byte {
	size := int(w.layout.key.size)
	return e.table.keys[e.index*size:][:size]
}

// written returns the encoded keys that may have been set or deleted since the last call, in
// ascending order. It reports false if they could be more than limit. The watch is then useless.
func (w *mapWatch) written(h *memoryHash, lim codec.Limits, limit int) (keys [][]byte, ok bool) {
	var before, now []recordedEntry // entries that are not in the same slot on the other side
	present := slices.AppendSeq(make([]tableMemory, 0, len(w.tables)), w.layout.tables(w.addr))
	sums := make([]uint64, len(present))
	h.eachPart(len(present), func(h *memoryHash, i int) {
		h.addTable(w.layout, present[i])
		sums[i] = h.take()
	})
	tables := make(map[uintptr]*tableRecord, len(present))
	for i, t := range present {
		sum, r := sums[i], w.tables[uintptr(t.groups)]
		if old := r; old == nil || old.sum != sum {
			r = w.record(t, sum, h)
			before, now = compareSlots(old, r, before, now)
		}
		if len(before)+len(now) > limit {
			return nil, false
		}
		tables[uintptr(t.groups)] = r
	}
	for address, old := range w.tables {
		if tables[address] == nil {
			before, now = compareSlots(old, nil, before, now)
		}
	}
	w.tables = tables
	if len(before)+len(now) > limit {
		return nil, false
	}
	for _, e := range w.withoutMoved(before, now) {
		key, err := codec.EncodeKey(w.plan.Key, unsafe.Pointer(unsafe.SliceData(w.keyOf(e))), lim)
		if err != nil {
			return nil, false
		}
		runtime.KeepAlive(e.table) // its pins keep the strings of the copied key alive
		keys = append(keys, key)
	}
	slices.SortFunc(keys, bytes.Compare)
	return keys, true
}

// compareSlots appends the entries in which two records of a table differ. Each record can be nil.
func compareSlots(old, fresh *tableRecord, before, now []recordedEntry) (_, _ []recordedEntry) {
	i, j := 0, 0
	for old != nil && fresh != nil && i < len(old.slots) {
		for ; j < len(fresh.slots) && fresh.slots[j] < old.slots[i]; j++ {
			now = append(now, recordedEntry{fresh, j})
		}
		if j < len(fresh.slots) && fresh.slots[j] == old.slots[i] && fresh.sums[j] == old.sums[i] {
			j++
		} else {
			before = append(before, recordedEntry{old, i})
		}
		i++
	}
	for ; old != nil && i < len(old.slots); i++ {
		before = append(before, recordedEntry{old, i})
	}
	for ; fresh != nil && j < len(fresh.slots); j++ {
		now = append(now, recordedEntry{fresh, j})
	}
	return before, now
}

// withoutMoved returns the entries of both lists, except for the entries that a growing table has
// only moved.
func (w *mapWatch) withoutMoved(before, now []recordedEntry) (changed []recordedEntry) {
	bySum := make(map[uint64]int, len(before))
	for i, e := range before {
		bySum[e.table.sums[e.index]] = i
	}
	moved := make([]bool, len(before))
	for _, e := range now {
		if i, found := bySum[e.table.sums[e.index]]; found && bytes.Equal(w.keyOf(before[i]), w.keyOf(e)) {
			moved[i] = true
		} else {
			changed = append(changed, e)
		}
	}
	for i, e := range before {
		if !moved[i] {
			changed = append(changed, e)
		}
	}
	return changed
}
