package codec

import (
	"go/types"
	"slices"
)

// A unit describes each type once, and so gets one plan for it. But after a change of the
// declarations, two places that had the same type can have different ones. For example, of two
// fields of the type struct{X int} only one gains a field Y. This file keeps the decoder from using
// that one plan for memory of another type.

// layouts has the pairs of plans that agree, or whose comparison is under way, which ends the
// comparison of recursive types. A pair stays in the set even if it disagrees, so the set must not
// be used after that.
type layouts map[[2]*Plan]bool

// agree reports whether memory that is decoded with the old plan is a valid and equal value of the
// current plan. If one of the plans is nil, both must be.
func (l layouts) agree(old, current *Plan) bool {
	pair := [2]*Plan{old, current}
	if old == current || l[pair] || old.Kind == Refused { // no value of a refused type was stored
		return true
	}
	l[pair] = true
	isComposite := slices.Contains([]Kind{Array, Slice, Pointer, Map, Struct}, old.Kind)
	hasEncoding := old.Encoding != nil || current.Encoding != nil
	isPlain := (isComposite || old.Kind.isBasic()) && !hasEncoding
	switch {
	case old.ID == current.ID && (old.Name != "" || !isComposite):
		return true // only an unnamed composite type can have changed without its id
	case sizedKind(old.Kind) != sizedKind(current.Kind), old.Size != current.Size, old.Len != current.Len:
		return false
	case !isPlain: // a function, an interface, a channel or a type with an encoding of its own
		return differOnlyInNames(old.Static, current.Static)
	case old.Kind == Struct:
		// If the memory has fields that the old plan does not fill, both Go types must have the
		// same fields.
		hasGained := max(old.Type.NumField(), current.Type.NumField()) > len(old.Fields)
		return (!hasGained || old.Type.ConvertibleTo(current.Type)) && l.fieldsAgree(old, current)
	}
	return l.agree(old.Key, current.Key) && l.agree(old.Elem, current.Elem)
}

// fieldsAgree reports whether each field of one struct has the same place in the other.
func (l layouts) fieldsAgree(old, current *Plan) bool {
	for _, f := range old.Fields {
		i := slices.IndexFunc(current.Fields, func(g Field) bool { return g.Name == f.Name && g.Offset == f.Offset })
		if i < 0 || !l.agree(f.Plan, current.Fields[i].Plan) {
			return false
		}
	}
	return true
}

// differOnlyInNames reports whether two types are the same function or interface, apart from their
// names and parameter names.
func differOnlyInNames(a, b types.Type) bool {
	if a == nil || b == nil {
		return false
	}
	switch a.Underlying().(type) {
	case *types.Signature, *types.Interface:
		return types.Identical(a.Underlying(), b.Underlying())
	}
	return false
}

// sizedKind returns Int64 for Int, and Uint64 for Uint.
func sizedKind(k Kind) Kind {
	switch k {
	case Int:
		return Int64
	case Uint:
		return Uint64
	}
	return k
}

// mayRefer reports whether a decoded reference to the type target may point to memory of the given
// type. It panics with a *ChangedError if the two types were the same only when the value was
// encoded.
func (d *decoder) mayRefer(memory, target *Plan) bool {
	if !d.typesChanged || memory.ID != target.ID {
		return sameType(memory, target)
	}
	if d.layouts == nil {
		d.layouts = layouts{}
	}
	if !d.layouts.agree(memory, target) {
		panic(&ChangedError{Type: DeclaredName(target.ID), Reason: "a struct without a name has other fields"})
	}
	return memory.Size == target.Size
}

// checkHeld panics with a *ChangedError if a plan would give the content of an interface another
// type. A named type is the same in each form. But if a field of the type struct{X int} gains a Y,
// a struct{X int} in an interface must not gain it too. The plan can be nil.
func checkHeld(pl *Plan) {
	if pl == nil || pl.Name != "" {
		return
	}
	if pl.reshaped {
		panic(&ChangedError{Type: DeclaredName(pl.ID), Reason: "an interface holds the old form of this struct without a name"})
	}
	checkHeld(pl.Key)
	checkHeld(pl.Elem)
	for _, f := range pl.Fields {
		checkHeld(f.Plan)
	}
}
