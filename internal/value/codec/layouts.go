package codec

import (
	"go/types"
	"slices"
)

// A unit describes each type once, and so gets one plan for it. But after a change of the
// declarations, two places that had the same type can have different ones. For example, of two
// fields of the type struct{X int} only one gains a field Y. This file keeps the decoder from using
// that one plan for memory of another type.

// layouts has the pairs of plans that agree, or whose comparison is under way. It is useless after
// a pair has disagreed.
type layouts map[[2]*Plan]bool

// agree reports whether the memory that the plan old fills is a valid and equal value for the plan
// now. If one of the plans is nil, both must be.
func (l layouts) agree(old, now *Plan) bool {
	pair := [2]*Plan{old, now}
	if old == now || l[pair] || old.Kind == Refused { // no value of a refused type was stored
		return true
	}
	l[pair] = true
	isComposite := slices.Contains([]Kind{Array, Slice, Pointer, Map, Struct}, old.Kind)
	hasEncoding := old.Encoding != nil || now.Encoding != nil
	isPlain := (isComposite || old.Kind <= String) && !hasEncoding
	switch {
	case old.ID == now.ID && (old.Name != "" || !isComposite):
		return true
	case sizedKind(old.Kind) != sizedKind(now.Kind), old.Size != now.Size, old.Len != now.Len:
		return false
	case !isPlain:
		return differOnlyInNames(old.Static, now.Static)
	case old.Kind == Struct:
		// If the memory has fields that the old plan does not fill, both Go types must have the
		// same fields.
		hasGained := max(old.Type.NumField(), now.Type.NumField()) > len(old.Fields)
		return (!hasGained || old.Type.ConvertibleTo(now.Type)) && l.fieldsAgree(old, now)
	}
	return l.agree(old.Key, now.Key) && l.agree(old.Elem, now.Elem)
}

// fieldsAgree reports whether each field of one struct has the same place in the other.
func (l layouts) fieldsAgree(old, now *Plan) bool {
	for _, f := range old.Fields {
		i := slices.IndexFunc(now.Fields, func(g Field) bool { return g.Name == f.Name && g.Offset == f.Offset })
		if i < 0 || !l.agree(f.Plan, now.Fields[i].Plan) {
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
	if !d.retyped || memory.ID != target.ID {
		return sameType(memory, target)
	}
	if d.layouts == nil {
		d.layouts = layouts{}
	}
	if !d.layouts.agree(memory, target) {
		panic(&ChangedError{DeclaredName(target.ID), "a struct without a name has other fields"})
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
		panic(&ChangedError{DeclaredName(pl.ID), "an interface holds the old form of this struct without a name"})
	}
	checkHeld(pl.Key)
	checkHeld(pl.Elem)
	for _, f := range pl.Fields {
		checkHeld(f.Plan)
	}
}
