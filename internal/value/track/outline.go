package track

import (
	"cmp"
	"slices"
	"sort"
	"unsafe"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
)

// outline relates the bytes of a unit to the memory that they describe.
type outline struct {
	codec.Unit
	codec.Placement
	index  []indexed // of the objects, by address
	frozen bool      // some map has objects in its keys, whose order depends on the rest of the unit

	front    stretch // the types in interfaces, and the number of objects
	sections []*section
}

// indexed is the place of an object in memory. The place of a map is the first byte of its header.
type indexed struct {
	addr   uintptr
	number int32
}

// stretch is a range of the bytes of a unit.
type stretch struct {
	at, length int    // place in Data; both are 0 if the stretch is new
	rewritten  bool   // the field fresh replaces the bytes in Data
	fresh      []byte // is kept only during an update
}

// section has the bytes of neighbouring small objects in one piece, or the bytes of one large
// object in several pieces.
type section struct {
	first, end int     // numbers of the objects
	head       stretch // their entries in the table of objects
	pieces     []*piece
	large      bool
	watch      *mapWatch // set for a large map
	stale      bool      // all objects must be encoded again
}

// piece is a part of the bodies of the objects that can be encoded by itself.
type piece struct {
	stretch
	edges    []edge
	types    []int // numbers of the types in its interfaces and functions, except for static types
	volatile bool  // it can change although its memory stays the same
	stale    bool  // it must be encoded again

	span codec.Object // in a large object: consecutive values, or a copy of some entries while the piece is stale
	sum  uint64       // hash of its memory, unless it belongs to a large map
	pins pins         // keep the strings and other immutable values alive whose addresses were hashed
}

// edge is a reference from one object to another.
type edge struct {
	from, to int32
	// skipped is 0 for a reference to a whole object, n for a slice that reaches from element n to
	// the end of its array, and otherwise otherPart.
	skipped int32
}

// otherPart marks a reference to a part of an object that is not the end of an array.
const otherPart = -1

// newOutline returns the outline of a unit whose objects are in memory, or nil if the unit is small
// or unfit.
func newOutline(u codec.Unit, engine codec.Engine, placed codec.Placement) *outline {
	objects, types := placed.Objects, placed.Types
	isInterface := func(pl *codec.Plan) bool { return pl.Kind == codec.Interface }
	_, onYaegi := engine.(*codec.Boxer) // it changes the values in its interfaces
	if len(u.Data) < changes.BlockBytes || (onYaegi && slices.ContainsFunc(types.Base.Plans, isInterface)) {
		return nil
	}
	o := &outline{Unit: u, Placement: placed}
	o.addToIndex(0)
	// Skip the static header: the version, the numbers of roots and types, the types, and the type
	// of each root.
	r := codec.Reader{Data: u.Data, Offset: 1}
	r.Uint()
	r.Uint()
	r.Bytes(len(types.Base.Data))
	for range u.Names {
		r.Uint()
	}
	// The front follows: the number of the types in interfaces, these types, and the number of
	// objects.
	o.front.at = r.Offset
	r.Uint()
	r.Bytes(len(types.Data))
	r.Uint()
	o.front.length = r.Offset - o.front.at

	heads := r // a second reader, which stays at the table of objects
	o.skipHeads(&r, 0, len(objects))
	s := scanner{outline: o, Reader: r, hash: new(memoryHash)}
	o.sections = s.objectSections(0, len(objects))
	for _, x := range o.sections {
		x.head.at = heads.Offset
		o.skipHeads(&heads, x.first, x.end)
		x.head.length = heads.Offset - x.head.at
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

// bytesOf returns the present bytes of a stretch.
func (o *outline) bytesOf(s *stretch) []byte {
	if s.rewritten {
		return s.fresh
	}
	return o.Data[s.at:][:s.length]
}

// volatileBytes returns the size of the pieces that each update encodes.
func (o *outline) volatileBytes() (n int) {
	for _, s := range o.sections {
		for _, x := range s.pieces {
			if x.volatile {
				n += x.length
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
	for _, s := range o.sections {
		for _, x := range s.pieces {
			for _, number := range x.types {
				if i := number - o.Types.First; !seen[i] {
					seen[i], held = true, append(held, o.Types.Plans[i])
				}
			}
		}
	}
	return held
}

// addToIndex adds the objects whose numbers are at least first to the index by address.
func (o *outline) addToIndex(first int) {
	added := make([]indexed, 0, len(o.Objects)-first)
	for i := first; i < len(o.Objects); i++ {
		if x := &o.Objects[i]; x.Size() > 0 {
			added = append(added, indexed{uintptr(x.Addr), int32(i)})
		}
	}
	slices.SortFunc(added, func(a, b indexed) int { return cmp.Compare(a.addr, b.addr) })
	if len(o.index) == 0 {
		o.index = added
		return
	}
	end := len(o.index) // of the entries that have not moved yet
	o.index = append(o.index, added...)
	for i, x := range slices.Backward(added) {
		at := countBelow(o.index[:end], x.addr)
		copy(o.index[at+i+1:], o.index[at:end])
		o.index[at+i], end = x, at
	}
}

// countBelow returns how many objects begin below an address.
func countBelow(index []indexed, addr uintptr) int {
	return sort.Search(len(index), func(i int) bool { return index[i].addr >= addr })
}

// overlapping returns the number of an object that has a part of the given memory, or -1.
func (o *outline) overlapping(p unsafe.Pointer, size uintptr) int {
	n := countBelow(o.index, uintptr(p)+size)
	if n == 0 {
		return -1
	}
	last := o.index[n-1]
	if last.addr+o.Objects[last.number].Size() <= uintptr(p) {
		return -1
	}
	return int(last.number)
}

// ObjectAt implements codec.ObjectIndex.
func (o *outline) ObjectAt(p unsafe.Pointer) (x *codec.Object, number int) {
	number = o.overlapping(p, 1)
	if number < 0 {
		return nil, 0
	}
	return &o.Objects[number], number
}

// overlaps reports whether the outline has a part of one of the objects.
func (o *outline) overlaps(others []codec.Object) bool {
	return slices.ContainsFunc(others, func(x codec.Object) bool { return o.overlapping(x.Addr, x.Size()) >= 0 })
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
		for _, x := range g.Objects() {
			used[o.overlapping(x.Addr, x.Size())] = true
		}
		unused = slices.ContainsFunc(o.index, func(x indexed) bool { return !used[int(x.number)] })
		return nil
	})
	return unused
}
