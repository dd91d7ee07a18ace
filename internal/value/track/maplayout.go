package track

import (
	"go/version"
	"iter"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"farm/internal/value/codec"
)

// This file reads the memory of Go's maps. A map has a directory of tables, and a table has groups.
// Each group has a control word and eight slots. A small map has one group and no table.

// mapVersions has the versions of Go whose package internal/runtime/maps was compared with this
// file.
var mapVersions = []string{"go1.27"}

// mapHeader is the beginning of the runtime's type Map.
type mapHeader struct {
	used      uint64
	seed      uintptr
	directory unsafe.Pointer // the only group, or nil, if there are no tables
	tables    int            // length of the directory
}

// mapTable is the runtime's type table.
type mapTable struct {
	_         [3]uint16
	_         uint8
	_         int
	groups    unsafe.Pointer
	lastGroup uint64 // the number of groups minus 1
}

// mapDescriptor is the beginning of the runtime's description of a map type.
type mapDescriptor struct {
	_                [6]uint64
	key, elem, group unsafe.Pointer
}

const (
	groupSlots    = 8
	maxInlineSize = 128  // a slot has only the address of a larger key or element
	freeSlot      = 0x80 // set in the control byte of an empty or deleted slot
)

// mapLayout locates the entries in the maps of one type.
type mapLayout struct {
	groupSize uintptr
	key, elem slotField
}

// slotField locates the key or the element of each slot in a group.
type slotField struct {
	offset, stride, size uintptr
	indirect             bool // the slot has a pointer to the value
}

func (f slotField) at(group unsafe.Pointer, slot int) unsafe.Pointer {
	p := unsafe.Add(group, f.offset+uintptr(slot)*f.stride)
	if f.indirect {
		return *(*unsafe.Pointer)(p)
	}
	return p
}

// layoutOfMap returns the layout of a map type, or nil if this process cannot read the memory of
// such maps.
func layoutOfMap(pl *codec.Plan) *mapLayout {
	if !readsMaps() {
		return nil
	}
	layout, known := pl.MapLayout.Load().(*mapLayout)
	if !known {
		layout = findLayout(pl.Type)
		pl.MapLayout.Store(layout)
	}
	return layout
}

// readsMaps reports whether the runtime's maps have the expected layout.
var readsMaps = sync.OnceValue(func() bool {
	release, _, _ := strings.Cut(runtime.Version(), " ")
	if !slices.Contains(mapVersions, version.Lang(release)) {
		return false
	}
	type large [maxInlineSize/8 + 1]int
	// Test a map with several tables, and a map whose keys and elements are too large for its
	// slots.
	return hasLayout(func(i int) (int16, int) { return int16(i), -i }, 1200) &&
		hasLayout(func(i int) (large, large) { return large{i}, large{1, i} }, 20)
})

// hasLayout fills a map with n entries, deletes each third one, and clears it. It reports whether
// the layout shows the right entries along the way.
func hasLayout[K, V comparable](entry func(int) (K, V), n int) bool {
	m := map[K]V{}
	layout := findLayout(reflect.TypeOf(m))
	agrees := func() bool {
		found, count := map[K]V{}, 0
		for table := range layout.tables(reflect.ValueOf(m).UnsafePointer()) {
			layout.eachEntry(table, func(_ int, key, elem unsafe.Pointer) {
				found[*(*K)(key)] = *(*V)(elem)
				count++
			})
		}
		return count == len(m) && maps.Equal(found, m)
	}
	if layout == nil {
		return false
	}
	for i := range n {
		if i <= groupSlots+1 && !agrees() { // each size up to the first table
			return false
		}
		key, elem := entry(i)
		m[key] = elem
	}
	for i := 0; i < n; i += 3 {
		key, _ := entry(i)
		delete(m, key)
	}
	afterDeletes := agrees()
	clear(m)
	return afterDeletes && agrees()
}

// typeWord returns the data word of the interface *t, which points to the runtime's description of
// the type.
func typeWord(t *reflect.Type) *unsafe.Pointer { return &(*[2]unsafe.Pointer)(unsafe.Pointer(t))[1] }

// findLayout reads a layout from the struct type that the runtime has for the groups of a map. It
// returns nil if that type has an unknown form.
func findLayout(rt reflect.Type) *mapLayout {
	key, elem, group := rt.Key(), rt.Elem(), rt
	described := (*mapDescriptor)(*typeWord(&rt))
	if described.key != *typeWord(&key) || described.elem != *typeWord(&elem) {
		return nil
	}
	*typeWord(&group) = described.group // turns group into the reflect.Type of the groups
	if group.Kind() != reflect.Struct || group.NumField() != 2 {
		return nil
	}
	// A group must be a struct{control uint64; slots [groupSlots]struct{key; elem}}.
	slots := group.Field(1)
	if slots.Type.Kind() != reflect.Array || slots.Type.Len() != groupSlots {
		return nil
	}
	slot := slots.Type.Elem()
	if slot.Kind() != reflect.Struct || slot.NumField() != 2 {
		return nil
	}
	var fields [2]slotField
	for i, t := range []reflect.Type{key, elem} {
		f := slot.Field(i)
		fields[i] = slotField{offset: slots.Offset + f.Offset, stride: slot.Size(), size: t.Size(), indirect: t.Size() > maxInlineSize}
		fits := f.Type.Size() == t.Size()
		if fields[i].indirect {
			fits = f.Type.Kind() == reflect.Pointer || f.Type.Kind() == reflect.UnsafePointer
		}
		if !fits {
			return nil
		}
	}
	return &mapLayout{groupSize: group.Size(), key: fields[0], elem: fields[1]}
}

// tableMemory is the memory of the groups of one table.
type tableMemory struct {
	groups unsafe.Pointer
	size   uintptr
}

// tables yields each table of the map at m once.
func (l *mapLayout) tables(m unsafe.Pointer) iter.Seq[tableMemory] {
	return func(yield func(tableMemory) bool) {
		h := (*mapHeader)(m)
		if h.tables == 0 {
			if h.directory != nil {
				yield(tableMemory{h.directory, l.groupSize})
			}
			return
		}
		var last *mapTable // neighbours in the directory can share a table
		for _, t := range unsafe.Slice((**mapTable)(h.directory), h.tables) {
			if t != last && !yield(tableMemory{t.groups, uintptr(t.lastGroup+1) * l.groupSize}) {
				return
			}
			last = t
		}
	}
}

// eachEntry visits the entries of a table in the order of their slots.
func (l *mapLayout) eachEntry(t tableMemory, visit func(slot int, key, elem unsafe.Pointer)) {
	firstSlot := 0 // of the group
	for offset := uintptr(0); offset < t.size; offset += l.groupSize {
		group := unsafe.Add(t.groups, offset)
		control := *(*uint64)(group) // has one byte for each slot
		for slot := range groupSlots {
			if control>>(8*slot)&freeSlot == 0 {
				visit(firstSlot+slot, l.key.at(group, slot), l.elem.at(group, slot))
			}
		}
		firstSlot += groupSlots
	}
}
