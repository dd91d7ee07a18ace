package codec

import (
	"cmp"
	"math/bits"
	"slices"
	"sort"
	"unsafe"
)

// This file finds the region that has an address. A large variable has millions of regions, and
// each look at one misses the processor's caches. So the lists here repeat the addresses, and
// searches look only at the region that they find.

// region is a piece of memory that values refer to: a root variable, the target of a pointer, the
// array behind a slice, or a map.
type region struct {
	addr   unsafe.Pointer
	plan   *Plan   // type of an element, or of the map
	parent *region // region with the first reference to this one, for error messages
	count  int     // number of elements: 1 for a single value, the capacity for an array
	id     int32   // number of the object in its unit; -1 before it is mentioned
	owner  int32   // index of a root that refers to the region, directly or not
	form   Form

	isRoot  bool // the variable with the index owner
	isInner bool // mergeRegions has found it inside another region
	keyRefs bool // a map whose keys contain references
}

func (r *region) size() uintptr { return r.plan.Size * uintptr(r.count) }
func (r *region) end() uintptr  { return uintptr(r.addr) + r.size() }

// regionKey identifies a region. A pointer to a struct and a pointer to its first field have the
// same address and different regions, so the key includes the type.
type regionKey struct {
	addr uintptr // for an array: the address of its last element, which most slices of the array share
	plan *Plan
	form Form
}

// keyOf returns the key of the value at p, or of the array of n values at p if n > 0.
func keyOf(p unsafe.Pointer, elem *Plan, n int) regionKey {
	if n == 0 {
		return regionKey{uintptr(p), elem, FormSingle}
	}
	// The address after the last element could belong to the next object in memory.
	return regionKey{uintptr(p) + uintptr(n-1)*elem.Size, elem, FormArray}
}

func keyOfMap(m unsafe.Pointer) regionKey { return regionKey{addr: uintptr(m), form: FormMap} }

// located is a region with an address.
type located struct {
	at uintptr
	*region
}

// regionSet is a hash table of regions, with linear probing. A Go map with such keys is slower and
// twice as large. The zero value is empty.
type regionSet struct {
	slots []located // with the addresses of the keys; the length is 0 or a power of two
	count int
}

// home returns the first slot for an address. The factor is 2⁶⁴ divided by the golden ratio.
func (s *regionSet) home(addr uintptr) int {
	slot, _ := bits.Mul64(uint64(addr)*0x9e3779b97f4a7c15, uint64(len(s.slots)))
	return int(slot)
}

func (s *regionSet) next(slot int) int { return (slot + 1) & (len(s.slots) - 1) }

// find returns the region with a key, or nil.
func (s *regionSet) find(k regionKey) *region {
	if s.count == 0 {
		return nil
	}
	for i := s.home(k.addr); s.slots[i].region != nil; i = s.next(i) {
		r := s.slots[i]
		if r.at != k.addr || r.form != k.form {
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
	if old := s.slots; s.count > len(old)/4*3 {
		s.slots = make([]located, max(2*len(old), minSlots))
		for _, moved := range old {
			if moved.region != nil {
				s.put(moved)
			}
		}
	}
	s.put(located{k.addr, r})
}

func (s *regionSet) put(r located) {
	i := s.home(r.at)
	for s.slots[i].region != nil {
		i = s.next(i)
	}
	s.slots[i] = r
}

// mergeRegions sorts the regions by address and keeps only those that no other region contains.
// It joins the groups of roots that share a region.
func (g *Graph) mergeRegions() error {
	for i, r := range g.memory {
		g.memory[i].at = uintptr(r.addr) // only now, because an array can grow at its start
	}
	if len(g.memory) < 2 {
		return nil
	}
	slices.SortFunc(g.memory, outerFirst)
	out := g.memory[:1]
	for _, r := range g.memory[1:] {
		l := out[len(out)-1] // the last region that is kept
		if r.at >= l.end() {
			out = append(out, r)
			continue
		}
		g.current, r.isInner = r.region, true
		// The two regions overlap. r must lie inside l, or continue the same array.
		if r.isRoot || (r.end() > l.end() && !extendArray(l.region, r.region)) {
			return g.refuse("in the same memory as another variable or value of type %s", l.plan.ID)
		}
		g.groups.Join(l.owner, r.owner)
	}
	g.memory = out
	return nil
}

// outerFirst orders regions by address. A region comes before the regions that it contains.
func outerFirst(a, b located) int {
	if a.at != b.at {
		return cmp.Compare(a.at, b.at)
	}
	return cmp.Or(
		cmp.Compare(b.size(), a.size()),
		cmp.Compare(b.rootIndex(), a.rootIndex()),
		cmp.Compare(b.nesting(), a.nesting()),
		cmp.Compare(a.form, b.form),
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

// extendArray extends l to the end of r if both belong to one array. Otherwise it reports false.
func extendArray(l, r *region) bool {
	if l.isRoot {
		return false
	}
	le, _ := l.asArray()
	re, _ := r.asArray()
	if !sameType(le, re) || le.Size == 0 || (uintptr(r.addr)-uintptr(l.addr))%le.Size != 0 {
		return false
	}
	l.form, l.count, l.plan = FormArray, int((r.end()-uintptr(l.addr))/le.Size), le
	return true
}

// asArray returns the element type and length of a region as an array.
func (r *region) asArray() (*Plan, int) {
	if r.form == FormSingle && r.plan.Kind == Array {
		return r.plan.Elem, r.plan.Len
	}
	return r.plan, r.count
}

// sameType reports whether a reference to type b may point to memory of type a.
func sameType(a, b *Plan) bool {
	return a == b || ((a.ID == b.ID || a.Type == b.Type) && a.Size == b.Size)
}

// regionAt returns the outermost region that contains the value at p, or nil. elem and n are as for
// keyOf.
func (g *Graph) regionAt(p unsafe.Pointer, elem *Plan, n int) *region {
	if g.known != nil {
		if r := g.knownRegion(p); r != nil {
			return r
		}
	}
	if r := g.byKey.find(keyOf(p, elem, n)); r != nil && !r.isInner && r.contains(p) {
		return r
	}
	i := sort.Search(len(g.memory), func(i int) bool { return g.memory[i].at > uintptr(p) }) - 1
	if i < 0 || !g.memory[i].contains(p) {
		return nil
	}
	return g.memory[i].region
}

func (r *region) contains(p unsafe.Pointer) bool {
	return uintptr(p) >= uintptr(r.addr) && uintptr(p) < r.end()
}

// stepsTo returns the steps from the start of region r to the value of type target at p. A step
// is the index of an element or field. If n > 0, the value is the first of n elements of one
// array.
func stepsTo(r *region, p unsafe.Pointer, target *Plan, n int) ([]int, bool) {
	off := uintptr(p) - uintptr(r.addr)
	var path []int
	cur, count := r.plan, 0 // if count > 0, cur is the element type of an array with count elements
	if r.form == FormArray {
		count = r.count
	}
	for {
		if count > 0 {
			if cur.Size == 0 {
				return nil, false
			}
			i := int(off / cur.Size)
			off %= cur.Size
			path = append(path, i)
			if off == 0 && n > 0 && sameType(cur, target) && i+n <= count {
				return path, true
			}
			// A pointer to an array can lead to consecutive elements of a longer array.
			if off == 0 && n == 0 && target.Kind == Array && sameType(cur, target.Elem) && i+target.Len <= count {
				return path, true
			}
			count = 0
		}
		if off == 0 && n == 0 && sameType(cur, target) {
			return path, true
		}
		switch cur.Kind {
		case Array:
			cur, count = cur.Elem, cur.Len
		case Struct:
			i := fieldAt(cur, off)
			if i < 0 {
				return nil, false
			}
			path = append(path, i)
			off -= cur.Fields[i].Offset
			cur = cur.Fields[i].Plan
		default:
			return nil, false
		}
		if count == 0 && cur.Size == 0 {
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
