package track

import (
	"cmp"
	"slices"
	"sort"
	"unsafe"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
)

// After its static header, a unit has the front, the table of objects, and the bodies of the
// objects. An outline divides the objects into sections. Each section has a head, which is its
// range of the table, and pieces, which are its ranges of the bodies.

// outline relates the bytes of a unit to the memory that they describe.
type outline struct {
	codec.Unit
	codec.Placement
	index        []indexEntry // of the objects, by address
	keysHaveRefs bool         // some map has objects in its keys, whose order depends on the rest of the unit

	front    byteRange // the types in interfaces, and the number of objects
	sections []*section
}

// indexEntry is the place of an object in memory. The place of a map is the first byte of its
// header.
type indexEntry struct {
	addr   uintptr
	number int32
}

// byteRange is a range of the bytes of a unit.
type byteRange struct {
	offset, length int    // place in Data; both are 0 if the range is new
	rewritten      bool   // newBytes replaces the bytes in Data
	newBytes       []byte // is kept only during an update
}

// section has the bytes of neighbouring small objects in one piece, or the bytes of one large
// object in several pieces.
type section struct {
	first, end int       // numbers of the objects
	head       byteRange // their entries in the table of objects
	pieces     []*piece
	large      bool      // the section is one large object
	watch      *mapWatch // set for a large map
	stale      bool      // all objects must be encoded again
}

// piece is a part of the bodies of the objects that can be encoded by itself.
type piece struct {
	byteRange
	edges    []edge // its references
	types    []int  // numbers of the types in its interfaces and functions, except for static types
	volatile bool   // it can change although its memory stays the same
	stale    bool   // it must be encoded again

	span codec.Object // in a large object: consecutive values, or a copy of some entries while the piece is stale
	sum  uint64       // hash of its memory, unless it belongs to a large map
	pins pins         // keep the strings and other immutable values alive whose addresses were hashed
}

// edge is a reference from one object to another.
type edge struct {
	from, to int32
	// skipped is the number of first elements that the reference leaves out: 0 for a reference to a
	// whole object, and n for a slice from element n to the end of its array. Any other reference
	// has interiorRef.
	skipped int32
}

// interiorRef marks a reference to a part of an object that is not the end of an array.
const interiorRef = -1

// newOutline returns the outline of a unit whose objects are in memory, or nil if the unit is
// small, or has interfaces that yaegi manages.
func newOutline(u codec.Unit, engine codec.Engine, placed codec.Placement) *outline {
	objects, types := placed.Objects, placed.Types
	isInterface := func(pl *codec.Plan) bool { return pl.Kind == codec.Interface }
	_, onYaegi := engine.(*codec.Boxer) // yaegi changes the values in its interfaces in place
	if len(u.Data) < changes.BlockBytes || (onYaegi && slices.ContainsFunc(types.Base.Plans, isInterface)) {
		return nil
	}
	o := &outline{Unit: u, Placement: placed}
	o.addToIndex(0)
	// Skip the static header, which begins with one byte for the version.
	reader := codec.Reader{Data: u.Data, Offset: 1}
	reader.Uint() // the number of roots
	reader.Uint() // the number of static types
	reader.Bytes(len(types.Base.Data))
	for range u.Names {
		reader.Uint() // the type of the root
	}
	o.front.offset = reader.Offset
	reader.Uint() // the number of the types in interfaces
	reader.Bytes(len(types.Data))
	reader.Uint() // the number of objects
	o.front.length = reader.Offset - o.front.offset

	heads := reader // a second reader, which stays at the table of objects
	o.skipHeads(&reader, 0, len(objects))
	scan := scanner{outline: o, Reader: reader, hash: new(memoryHash)}
	o.sections = scan.scanSections(0, len(objects))
	for _, sec := range o.sections {
		sec.head.offset = heads.Offset
		o.skipHeads(&heads, sec.first, sec.end)
		sec.head.length = heads.Offset - sec.head.offset
	}
	return o
}

// skipHeads skips the entries of some objects in the table of objects. The roots have no entries.
// An entry has the form, the type, and for an array or map the count.
func (o *outline) skipHeads(r *codec.Reader, first, end int) {
	for range end - max(first, len(o.Names)) {
		f := codec.Form(r.Byte())
		r.Uint()
		if f != codec.FormSingle {
			r.Uint()
		}
	}
}

// bytesOf returns the present bytes of a range.
func (o *outline) bytesOf(s *byteRange) []byte {
	if s.rewritten {
		return s.newBytes
	}
	return o.Data[s.offset:][:s.length]
}

// volatileBytes returns the size of the pieces that each update encodes.
func (o *outline) volatileBytes() (n int) {
	for _, sec := range o.sections {
		for _, pc := range sec.pieces {
			if pc.volatile {
				n += pc.length
			}
		}
	}
	return n
}

// typeAt returns the type with a number.
func (o *outline) typeAt(number int) *codec.Plan {
	if number < o.Types.First {
		return o.Types.Base.Plans[number]
	}
	return o.Types.Plans[number-o.Types.First]
}

// heldTypes returns the types that the interfaces and functions of the unit hold, except for static
// types.
func (o *outline) heldTypes() (held []*codec.Plan) {
	seen := make([]bool, len(o.Types.Plans))
	for _, sec := range o.sections {
		for _, pc := range sec.pieces {
			for _, number := range pc.types {
				if i := number - o.Types.First; !seen[i] {
					seen[i] = true
					held = append(held, o.Types.Plans[i])
				}
			}
		}
	}
	return held
}

// addToIndex adds the objects whose numbers are at least first to the index by address.
func (o *outline) addToIndex(first int) {
	added := make([]indexEntry, 0, len(o.Objects)-first)
	for i := first; i < len(o.Objects); i++ {
		if object := &o.Objects[i]; object.Size() > 0 {
			added = append(added, indexEntry{uintptr(object.Addr), int32(i)})
		}
	}
	slices.SortFunc(added, func(a, b indexEntry) int { return cmp.Compare(a.addr, b.addr) })
	if len(o.index) == 0 {
		o.index = added
		return
	}
	// Merge the new entries in from the back, so that each old entry moves only once.
	end := len(o.index) // of the entries that have not moved yet
	o.index = append(o.index, added...)
	for i, entry := range slices.Backward(added) {
		at := countBelow(o.index[:end], entry.addr)
		copy(o.index[at+i+1:], o.index[at:end])
		o.index[at+i] = entry
		end = at
	}
}

// countBelow returns how many objects begin below an address.
func countBelow(index []indexEntry, addr uintptr) int {
	return sort.Search(len(index), func(i int) bool { return index[i].addr >= addr })
}

const noObject = -1

// overlapping returns the number of an object that has a part of the given memory, or noObject.
func (o *outline) overlapping(p unsafe.Pointer, size uintptr) int {
	n := countBelow(o.index, uintptr(p)+size)
	if n == 0 {
		return noObject
	}
	last := o.index[n-1]
	if last.addr+o.Objects[last.number].Size() <= uintptr(p) {
		return noObject
	}
	return int(last.number)
}

// ObjectAt implements codec.ObjectIndex.
func (o *outline) ObjectAt(p unsafe.Pointer) (object *codec.Object, number int) {
	number = o.overlapping(p, 1)
	if number == noObject {
		return nil, 0
	}
	return &o.Objects[number], number
}

// overlaps reports whether the outline has a part of one of the objects.
func (o *outline) overlaps(others []codec.Object) bool {
	return slices.ContainsFunc(others, func(object codec.Object) bool { return o.overlapping(object.Addr, object.Size()) != noObject })
}

// decodedOutline returns the outline of a unit that has just been decoded, or nil.
func decodedOutline(c codec.Codec, data []byte, roots []codec.Root, placed codec.Placement) *outline {
	u := codec.Unit{Data: data}
	for _, r := range roots {
		u.Names = append(u.Names, r.Name)
	}
	o := newOutline(u, c.Engine, placed)
	if o == nil {
		return nil
	}
	if program, ok := c.Engine.(codec.ProgramEngine); ok && !program.DeclareHeld(o.heldTypes()) {
		return nil
	}
	if o.hasUnusedType() || o.hasUnusedObject(c, roots) {
		return nil
	}
	return o
}

// hasUnusedObject reports whether a decoded unit has an object that its roots cannot reach. No
// encoder writes such a unit, but a client can send one, and it loads. A patcher looks for garbage
// only after a change has removed a reference, so it needs a unit that begins without garbage.
func (o *outline) hasUnusedObject(c codec.Codec, roots []codec.Root) (unused bool) {
	if _, count := o.reachable(); count == len(o.Objects) {
		return false
	}
	// The other objects can be in use through references to their parts, as with overlapping slices
	// of limited capacity. Only a walk can tell. If the walk fails, a complete encoding would fail
	// too, so the outline stays.
	_ = codec.WalkRoots(c, roots, func(g *codec.Graph) error {
		used := map[int]bool{}
		for _, object := range g.Objects() {
			used[o.overlapping(object.Addr, object.Size())] = true
		}
		unused = slices.ContainsFunc(o.index, func(entry indexEntry) bool { return !used[int(entry.number)] })
		return nil
	})
	return unused
}
