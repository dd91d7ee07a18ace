package codec

import (
	"cmp"
	"math/bits"
	"slices"
	"sort"
	"unsafe"
)

// This file keeps the regions of a Graph. During the walk, a regionSet finds the regions that were
// already seen. Afterwards mergeRegions drops the regions that lie inside others, and the rest
// become the objects of units. For each reference, the writer then asks regionAt for its object,
// and stepsTo for the way into that object.
//
// A large variable has millions of regions, and each access to one misses the processor's caches.
// So the lists here repeat the addresses, and searches read only the region that they find.

// region is a piece of memory that values refer to: a root variable, the target of a pointer, the
// array behind a slice, or a map.
type region struct {
	addr   unsafe.Pointer
	plan   *Plan   // type of an element, or of the map
	parent *region // region with the first reference to this one, for error messages
	count  int     // number of elements: 1 for a single value, the capacity for an array
	id     int32   // number of the object in its unit; unnumbered before it is mentioned
	owner  int32   // index of a root that refers to the region, directly or not
	form   Form

	isRoot     bool // the variable with the index owner
	isInner    bool // mergeRegions has found it inside another region
	hasRefKeys bool // a map whose keys contain references
}

// unnumbered is the id of a region that no writer has mentioned yet.
const unnumbered = -1

// noSlice takes the place of a slice's capacity where a reference is a pointer.
const noSlice = 0

func (r *region) size() uintptr { return r.plan.Size * uintptr(r.count) }
func (r *region) end() uintptr  { return uintptr(r.addr) + r.size() }

// regionKey identifies a region. A pointer to a struct and a pointer to its first field have the
// same address and different regions, so the key includes the type.
type regionKey struct {
	addr uintptr // for an array: the address of its last element, which most slices of the array share
	plan *Plan
	form Form
}

// keyOf returns the key of the value at p, or for a slice the key of its array of sliceCap values.
func keyOf(p unsafe.Pointer, elem *Plan, sliceCap int) regionKey {
	if sliceCap == noSlice {
		return regionKey{addr: uintptr(p), plan: elem, form: FormSingle}
	}
	// The address after the last element could belong to the next object in memory.
	return regionKey{addr: uintptr(p) + uintptr(sliceCap-1)*elem.Size, plan: elem, form: FormArray}
}

func keyOfMap(m unsafe.Pointer) regionKey { return regionKey{addr: uintptr(m), form: FormMap} }

// located is a region with a copy of its address, which can be compared without reading the region.
type located struct {
	address uintptr
	*region
}

// regionSet is a hash table of regions, with linear probing. A Go map with such keys is slower and
// twice as large. The zero value is empty.
type regionSet struct {
	slots []located // with the addresses of the keys; the length is 0 or a power of two
	count int
}

// firstSlot returns the slot at which the search for an address begins. It uses Fibonacci hashing,
// whose factor is 2⁶⁴ divided by the golden ratio.
func (s *regionSet) firstSlot(addr uintptr) int {
	slot, _ := bits.Mul64(uint64(addr)*0x9e3779b97f4a7c15, uint64(len(s.slots)))
	return int(slot)
}

func (s *regionSet) next(slot int) int { return (slot + 1) & (len(s.slots) - 1) }

// find returns the region with a key, or nil.
func (s *regionSet) find(k regionKey) *region {
	if s.count == 0 {
		return nil
	}
	for i := s.firstSlot(k.addr); s.slots[i].region != nil; i = s.next(i) {
		r := s.slots[i]
		if r.address != k.addr || r.form != k.form {
			continue
		}
		if k.form == FormMap || r.plan.ID == k.plan.ID {
			return r.region
		}
	}
	return nil
}

// add adds a region whose key is new.
func (s *regionSet) add(k regionKey, r *region) {
	const minSlots = 4
	s.count++
	if old := s.slots; s.count > len(old)/4*3 { // more than three quarters are full
		s.slots = make([]located, max(2*len(old), minSlots))
		for _, moved := range old {
			if moved.region != nil {
				s.put(moved)
			}
		}
	}
	s.put(located{address: k.addr, region: r})
}

func (s *regionSet) put(r located) {
	i := s.firstSlot(r.address)
	for s.slots[i].region != nil {
		i = s.next(i)
	}
	s.slots[i] = r
}

// mergeRegions sorts the regions by address and keeps only those that no other region contains.
// It joins the groups of roots that share a region.
func (g *Graph) mergeRegions() error {
	for i, r := range g.memory {
		g.memory[i].address = uintptr(r.addr) // only now, because an array can grow at its start
	}
	if len(g.memory) < 2 {
		return nil
	}
	slices.SortFunc(g.memory, outerFirst)
	kept := g.memory[:1]
	for _, r := range g.memory[1:] {
		last := kept[len(kept)-1]
		if r.address >= last.end() {
			kept = append(kept, r)
			continue
		}
		g.current = r.region // for the path of a refusal
		r.isInner = true
		// The two regions overlap. r must lie inside last, or continue the same array.
		if r.isRoot || (r.end() > last.end() && !extendArray(last.region, r.region)) {
			return g.refuse("in the same memory as another variable or value of type %s", last.plan.ID)
		}
		g.groups.Join(last.owner, r.owner)
	}
	g.memory = kept
	return nil
}

// outerFirst orders regions by address. A region comes before the regions that it contains.
func outerFirst(a, b located) int {
	if a.address != b.address {
		return cmp.Compare(a.address, b.address)
	}
	return cmp.Or(
		cmp.Compare(b.size(), a.size()),
		cmp.Compare(b.rootIndex(), a.rootIndex()), // a root must stay an object of its own
		cmp.Compare(b.nesting(), a.nesting()),     // a struct contains its only field
		cmp.Compare(a.form, b.form),               // the rest only makes the order the same in every process
		cmp.Compare(a.plan.ID, b.plan.ID),
	)
}

// rootIndex returns the index of a root, and -1 for other regions.
func (r *region) rootIndex() int32 {
	if r.isRoot {
		return r.owner
	}
	return -1
}

// nesting returns the levels of arrays and structs in a region. FormArray has the number 1, and so
// adds one level.
func (r *region) nesting() int { return r.plan.Depth + int(r.form) }

// extendArray extends the first region to the end of the second one if both belong to one array.
// Otherwise it reports false.
func extendArray(first, second *region) bool {
	if first.isRoot {
		return false
	}
	elem := first.elemType()
	offset := uintptr(second.addr) - uintptr(first.addr)
	if !sameType(elem, second.elemType()) || elem.Size == 0 || offset%elem.Size != 0 {
		return false
	}
	first.count = int((second.end() - uintptr(first.addr)) / elem.Size)
	first.form, first.plan = FormArray, elem
	return true
}

// elemType returns the type of a region's elements if the region is seen as an array.
func (r *region) elemType() *Plan {
	if r.form == FormSingle && r.plan.Kind == Array {
		return r.plan.Elem
	}
	return r.plan
}

// sameType reports whether a reference to type b may point to memory of type a.
func sameType(a, b *Plan) bool {
	return a == b || ((a.ID == b.ID || a.Type == b.Type) && a.Size == b.Size)
}

// regionAt returns the outermost region that contains the value at p, or nil. elem and sliceCap are
// as for keyOf.
func (g *Graph) regionAt(p unsafe.Pointer, elem *Plan, sliceCap int) *region {
	if g.index != nil {
		if r := g.indexedRegion(p); r != nil {
			return r
		}
	}
	if r := g.byKey.find(keyOf(p, elem, sliceCap)); r != nil && !r.isInner && r.contains(p) {
		return r
	}
	// The value lies inside another region or in a root: find the last region that begins at or
	// before p.
	i := sort.Search(len(g.memory), func(i int) bool { return g.memory[i].address > uintptr(p) }) - 1
	if i < 0 || !g.memory[i].contains(p) {
		return nil
	}
	return g.memory[i].region
}

func (r *region) contains(p unsafe.Pointer) bool {
	return uintptr(p) >= uintptr(r.addr) && uintptr(p) < r.end()
}

// stepsTo returns the steps from the start of region r to the value of type target at p. A step is
// the index of an element or field. For a slice, the value is the first of sliceCap elements of one
// array. stepsTo reports false if the region has no such value at p.
func stepsTo(r *region, p unsafe.Pointer, target *Plan, sliceCap int) ([]int, bool) {
	var path []int
	current := r.plan                      // the type of the value that the steps have reached
	offset := uintptr(p) - uintptr(r.addr) // from the start of that value to p
	arrayLen := 0                          // if positive, that value is the first of so many elements, and an index comes next
	if r.form == FormArray {
		arrayLen = r.count
	}
	for {
		if arrayLen > 0 {
			if current.Size == 0 {
				return nil, false
			}
			i := int(offset / current.Size)
			offset %= current.Size
			path = append(path, i)
			if offset == 0 && sliceCap != noSlice && sameType(current, target) && i+sliceCap <= arrayLen {
				return path, true
			}
			// A pointer to an array can lead to consecutive elements of a longer array.
			if offset == 0 && sliceCap == noSlice && target.Kind == Array && sameType(current, target.Elem) && i+target.Len <= arrayLen {
				return path, true
			}
			arrayLen = 0
		}
		if offset == 0 && sliceCap == noSlice && sameType(current, target) {
			return path, true
		}
		switch current.Kind {
		case Array:
			current, arrayLen = current.Elem, current.Len
		case Struct:
			i := fieldAt(current, offset)
			if i < 0 {
				return nil, false
			}
			path = append(path, i)
			offset -= current.Fields[i].Offset
			current = current.Fields[i].Plan
		default:
			return nil, false
		}
		if arrayLen == 0 && current.Size == 0 {
			return nil, false
		}
	}
}

// fieldAt returns the index of the field that contains the byte at an offset, or -1.
func fieldAt(pl *Plan, off uintptr) int {
	for i, f := range pl.Fields {
		if off >= f.Offset && off < f.Offset+f.Plan.Size {
			return i
		}
	}
	return -1
}
