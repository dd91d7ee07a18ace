package gotypes

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"farm/internal/value/codec"
)

// If a client has not declared a variable, the exported data of its value travels as a tree, as it
// would in JSON: each reference gets its own copy of the target. So two rows that begin with the
// same slice can change independently. The mode Loose copies slices, and the mode Plain also copies
// pointers and maps. A value with a cycle has no tree, and unexported fields have no JSON, so both
// keep their references. So does a value whose tree is too large.
//
// The converter makes the copies. This file decides whether a value gets any, and warns of them.

// maxCopiedBytes limits the size that copies add to a value. No release has stored a larger tree.
const maxCopiedBytes = 128 << 20

// copiesForm reports whether each reference to an object of some form gets its own copy.
func (m Mode) copiesForm(f codec.Form) bool {
	return m == Plain || (m == Loose && f == codec.FormArray)
}

// needsCopies reports whether the exported data of a part reaches an object twice, and can be
// expanded to a tree.
func (m Mode) needsCopies(p part) bool {
	w := m.walkSharing(p, nil)
	return w.hasTree && w.needsCopy
}

// sharingWarning returns a warning if the stored value will share memory in another way than its
// sender may expect, and otherwise "". rt is the Go type that the unit encodes.
func (m Mode) sharingWarning(unit []byte, rt reflect.Type) string {
	var walk sharingWalk
	var ranges arrayRanges
	// The node reports a unit that it cannot read.
	_ = codec.Caught(func() { walk = m.walkSharing(openFirstRoot(unit), &ranges) })
	switch {
	case walk.remaining < 0: // the copies would exceed maxCopiedBytes
		const text = "the parts of a %v share too much memory for copies, so a change of one part also changes the others: " +
			"copy the parts that cells change, and declare the variable with tasks.DeclareVar"
		return fmt.Sprintf(text, rt)
	case walk.hasTree && walk.copiesPointerOrMap:
		const text = "a %v has the same pointer or map in several places, and each place gets its own copy: " +
			"to keep them shared, declare the variable with tasks.DeclareVar"
		return fmt.Sprintf(text, rt)
	case walk.hasTree && walk.needsCopy && ranges.overlap():
		const text = "a %v has slices that overlap, or a pointer into a slice, and each of them gets its own copy: " +
			"to keep them shared, declare the variable with tasks.DeclareVar"
		return fmt.Sprintf(text, rt)
	}
	return ""
}

// arrayRanges has the elements of arrays to which references lead. Most slices of one array do not
// overlap, and then nobody notices their copies.
type arrayRanges []arrayRange

type arrayRange struct{ object, first, end int }

// add adds a reference into an array.
func (a *arrayRanges) add(r codec.Reference, isSlice bool) {
	first, n := 0, 1 // a pointer covers one element, and so does a slice of an array inside an element
	if len(r.Steps) > 0 {
		first = r.Steps[0]
	}
	if isSlice && len(r.Steps) <= 1 {
		n = r.Len
	}
	if n > 0 {
		*a = append(*a, arrayRange{object: r.Object, first: first, end: first + n})
	}
}

// overlap reports whether two ranges have a common element.
func (a *arrayRanges) overlap() bool {
	list := *a
	slices.SortFunc(list, func(x, y arrayRange) int { return cmp.Or(x.object-y.object, x.first-y.first) })
	for i := 1; i < len(list); i++ {
		if list[i].object == list[i-1].object && list[i].first < list[i-1].end {
			return true
		}
	}
	return false
}

// walkSharing walks the exported data of a part. It fills the ranges unless they are nil. It skips
// the walk if the mode copies nothing, or if the root is the only object.
func (m Mode) walkSharing(p part, ranges *arrayRanges) (w sharingWalk) {
	if !m.copiesForm(codec.FormArray) || len(p.Objects) == 1 {
		return w
	}
	w = sharingWalk{mode: m, ranges: ranges, sizes: map[identity]int{}, reached: make([]bool, len(p.Objects)), remaining: len(p.Data) + maxCopiedBytes}
	w.hasTree = w.visitPart(p, 0)
	return w
}

// sharingWalk finds shared objects in the exported data of a unit, and measures the tree that their
// copies would make.
type sharingWalk struct {
	mode      Mode
	ranges    *arrayRanges     // can be nil
	sizes     map[identity]int // of the trees behind references, or openTarget
	reached   []bool           // by the numbers of the objects
	remaining int              // bytes that are left for the tree; the walk ends if it is negative

	hasTree            bool // the data has no cycle, and its copies are within the limit
	needsCopy          bool // some reference needs a copy
	copiesPointerOrMap bool // some pointer or map needs a copy
}

// openTarget is the size of a target that the walk has not left yet.
const openTarget = -1

// visitPart walks the exported data of a part. It reports whether that data has no cycle, and its
// tree fits the remaining bytes.
func (w *sharingWalk) visitPart(p part, depth int) bool {
	p = p.content()
	switch {
	case depth > codec.MaxJSONDepth:
		return false
	case p.kind() == codec.Struct:
		for i, field := range p.structFields() {
			if f := p.desc().Fields[i]; !isPrivateField(f.Name, f.Embedded) && !w.visitPart(field, depth+1) {
				return false
			}
		}
	case p.kind() == codec.Array:
		return w.visitContent(p, depth)
	case p.kind() == codec.Pointer, p.kind() == codec.Slice, p.kind() == codec.Map:
		return p.isNil() || w.visitReference(p, depth)
	}
	return true
}

// visitContent is visitPart for the content of a list or map, or for the target of a pointer.
func (w *sharingWalk) visitContent(p part, depth int) bool {
	switch {
	case !p.typeOnly(p.desc().Elem).mayHaveReferences():
		return true
	case p.kind() == codec.Pointer:
		return w.visitPart(p.pointee(), depth+1)
	case p.kind() == codec.Map:
		for _, elem := range p.entries() {
			if !w.visitPart(elem, depth+1) {
				return false
			}
		}
	default:
		first, n := p.span()
		for _, elem := range first.consecutive(n) {
			if !w.visitPart(elem, depth+1) {
				return false
			}
		}
	}
	return true
}

// visitReference is visitPart for a reference that is not nil.
func (w *sharingWalk) visitReference(p part, depth int) bool {
	ref := p.ref()
	if ref.Tag != codec.TagWhole && ref.Tag != codec.TagInterior { // it leads to no object
		return true
	}
	form := p.Objects[ref.Object].Form
	wasReached := w.reached[ref.Object]
	isCopy := wasReached && w.mode.copiesForm(form)
	w.reached[ref.Object] = true
	if w.ranges != nil && form == codec.FormArray {
		w.ranges.add(ref, p.kind() == codec.Slice)
	}
	w.needsCopy = w.needsCopy || isCopy
	w.copiesPointerOrMap = w.copiesPointerOrMap || (isCopy && form != codec.FormArray)
	takesSpace := isCopy || !wasReached
	if takesSpace && !w.spend(p.targetBytes(ref)) {
		return false
	}
	// Visit the references inside the target, once for each target.
	id := p.identityAs(nil)
	switch {
	case !p.typeOnly(p.desc().Elem).mayHaveReferences():
		return true
	case p.kind() == codec.Pointer:
		id.part = p.pointee()
	case p.kind() == codec.Slice:
		id.part, id.len = p.span()
	}
	// A target that is still open closes a cycle. A further copy of a finished target costs its
	// size.
	if size, known := w.sizes[id]; known {
		if size == openTarget {
			return false
		}
		return !isCopy || w.spend(size)
	}
	before := w.remaining
	w.sizes[id] = openTarget
	hasTree := w.visitContent(p, depth)
	w.sizes[id] = before - w.remaining
	return hasTree
}

// spend subtracts from the remaining bytes, and reports whether they have sufficed.
func (w *sharingWalk) spend(bytes int) bool {
	w.remaining -= bytes
	return w.remaining >= 0
}

// targetBytes estimates the size of a copy of a reference's target, without the objects that the
// target refers to.
func (p part) targetBytes(r codec.Reference) int {
	const objectBytes = 16 // keeps the number of copies within maxConvertedObjects
	o, end := p.Objects[r.Object], len(p.Data)
	if r.Object+1 < len(p.Objects) {
		end = p.Objects[r.Object+1].Offset
	}
	switch size := end - o.Offset; {
	case o.Form == codec.FormArray && o.Count > 0:
		return objectBytes + size/o.Count*max(r.Len, 1)
	case r.Tag == codec.TagInterior: // a field, which is usually far smaller than its object
		return objectBytes
	default:
		return objectBytes + size
	}
}

// mayHaveReferences reports whether the type of a part has references. Only a type without
// references can be copied byte by byte, which copiesBytewiseTo tests.
func (p part) mayHaveReferences() bool {
	return p.kind() != codec.Opaque && !p.copiesBytewiseTo(p.plan())
}
