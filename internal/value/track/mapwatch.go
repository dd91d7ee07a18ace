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
	sum   uint64   // hash of the whole table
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
		w.tables[uintptr(t.groups)] = w.record(t, h.takeSum(), h)
	}
	return w
}

// record returns the record of a table whose hash is sum.
func (w *mapWatch) record(t tableMemory, sum uint64, h *memoryHash) *tableRecord {
	n := 0
	w.layout.eachEntry(t, func(int, unsafe.Pointer, unsafe.Pointer) { n++ })
	r := &tableRecord{
		sum: sum, slots: make([]uint16, 0, n), sums: make([]uint64, 0, n),
		keys: make([]byte, 0, n*int(w.layout.key.size)), pins: make(pins, 0, n*(w.plan.Key.Pins+w.plan.Elem.Pins)),
	}
	w.layout.eachEntry(t, func(slot int, key, elem unsafe.Pointer) {
		h.addEntry(w.layout, key, elem)
		r.slots = append(r.slots, uint16(slot))
		r.sums = append(r.sums, h.takeSum())
		r.keys = append(r.keys, bytesAt(key, w.layout.key.size)...)
		r.pins.addEntry(w.plan, key, elem)
	})
	return r
}

func (w *mapWatch) keyOf(e recordedEntry) []byte {
	size := int(w.layout.key.size)
	return e.table.keys[e.index*size:][:size]
}

// writtenKeys returns the encoded keys that may have been set or deleted since the last call, in
// ascending order. It reports false if they could be more than limit. The watch is then useless.
func (w *mapWatch) writtenKeys(h *memoryHash, lim codec.Limits, limit int) (keys [][]byte, ok bool) {
	var gone, added []recordedEntry // old entries that have left their slots, and present entries that are new in theirs
	present := slices.AppendSeq(make([]tableMemory, 0, len(w.tables)), w.layout.tables(w.addr))
	sums := make([]uint64, len(present))
	h.hashInParallel(len(present), func(h *memoryHash, i int) {
		h.addTable(w.layout, present[i])
		sums[i] = h.takeSum()
	})
	tables := make(map[uintptr]*tableRecord, len(present))
	for i, table := range present {
		old := w.tables[uintptr(table.groups)]
		record := old
		if old == nil || old.sum != sums[i] {
			record = w.record(table, sums[i], h)
			gone, added = compareSlots(old, record, gone, added)
		}
		if len(gone)+len(added) > limit {
			return nil, false
		}
		tables[uintptr(table.groups)] = record
	}
	for address, old := range w.tables {
		if tables[address] == nil { // the runtime has dropped this table
			gone, added = compareSlots(old, nil, gone, added)
		}
	}
	w.tables = tables
	if len(gone)+len(added) > limit {
		return nil, false
	}
	for _, entry := range w.withoutMoved(gone, added) {
		key, err := codec.EncodeKey(w.plan.Key, unsafe.Pointer(unsafe.SliceData(w.keyOf(entry))), lim)
		if err != nil {
			return nil, false
		}
		runtime.KeepAlive(entry.table) // its pins keep the strings of the copied key alive
		keys = append(keys, key)
	}
	slices.SortFunc(keys, bytes.Compare)
	return keys, true
}

// compareSlots compares two records of a table, each of which can be nil. It appends the entries
// that only the old record has to gone, and those that only the fresh record has to added.
func compareSlots(old, fresh *tableRecord, gone, added []recordedEntry) (_, _ []recordedEntry) {
	// Merge the two ascending lists of slots. i is an index in old, and j in fresh.
	i, j := 0, 0
	for old != nil && fresh != nil && i < len(old.slots) {
		for ; j < len(fresh.slots) && fresh.slots[j] < old.slots[i]; j++ {
			added = append(added, recordedEntry{fresh, j})
		}
		isUnchanged := j < len(fresh.slots) && fresh.slots[j] == old.slots[i] && fresh.sums[j] == old.sums[i]
		if isUnchanged {
			j++
		} else {
			gone = append(gone, recordedEntry{old, i})
		}
		i++
	}
	for ; old != nil && i < len(old.slots); i++ {
		gone = append(gone, recordedEntry{old, i})
	}
	for ; fresh != nil && j < len(fresh.slots); j++ {
		added = append(added, recordedEntry{fresh, j})
	}
	return gone, added
}

// withoutMoved returns the entries of both lists, except for the entries that a growing table has
// only moved.
func (w *mapWatch) withoutMoved(gone, added []recordedEntry) (changed []recordedEntry) {
	bySum := make(map[uint64]int, len(gone))
	for i, e := range gone {
		bySum[e.table.sums[e.index]] = i
	}
	moved := make([]bool, len(gone))
	for _, e := range added {
		if i, found := bySum[e.table.sums[e.index]]; found && bytes.Equal(w.keyOf(gone[i]), w.keyOf(e)) {
			moved[i] = true
		} else {
			changed = append(changed, e)
		}
	}
	for i, e := range gone {
		if !moved[i] {
			changed = append(changed, e)
		}
	}
	return changed
}
