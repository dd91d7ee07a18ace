package purity

import (
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// This file is the model of memory. An object has a value, which is a set of references, and each
// reference leads to a place in another object. Numbers and texts do not appear. An object that a
// package variable reaches has that variable as its owner, and is called shared. A write to a
// shared object is the change that the analysis looks for.

// object is a variable, an allocation or a function.
type object struct {
	content value
	owner   *types.Var       // the package variable to which it belongs, or nil
	opaque  bool             // it can have references that content lacks, because a library has filled it
	number  int              // counts the allocations; 0 for a package variable
	call    func(call) value // set for a function
}

// place is a part of an object. A path has one step for each field, as in "rows/[]/name/". All
// elements of an array, slice, map or channel share the step "[]/".
type place struct {
	*object
	path string
}

const (
	elementStep = "[]/"
	keyStep     = "[key]/"
	hiddenStep  = "[hidden]/" // for what a closure or a value of a library holds
)

func fieldStep(name string) string { return name + "/" }

// resultStep returns the step to one of several results of a call.
func resultStep(i int) string { return strconv.Itoa(i) + "/" }

// value is the set of references that a Go value can have. It is immutable.
type value []reference

// reference is a pointer, slice, map, channel or function in a value. One without a target only
// records a type.
type reference struct {
	path         string // at which the reference lies in its value; empty if it is the value itself
	target       place
	typ          dynamicType
	isShortSlice bool // it is a slice that ends before its array does, so append overwrites the array
}

// dynamicType is the type T or *T of a value, which decides the calls through an interface.
type dynamicType struct {
	named   *types.Named
	pointer bool
}

// A table can have thousands of similar rows, and a parser builds as many nodes. So a value keeps
// only some of the references that have the same path, type and owner.
const (
	maxSimilar = 4
	maxListed  = 200 // of functions, and of the elements of a literal
)

// with returns the union of two values.
func (v value) with(other value) value { return v.withUpTo(other, maxSimilar) }

func (v value) withUpTo(other value, limit int) value {
	if len(v) == 0 {
		return other
	}
	v = slices.Clip(v)
	for _, r := range other {
		if v.hasRoomFor(r, limit) {
			v = append(v, r)
		}
	}
	return v
}

// hasRoomFor reports whether a value lacks a reference, and has fewer similar ones than the limit.
func (v value) hasRoomFor(r reference, limit int) bool {
	if r.target.object != nil && r.target.call != nil {
		limit = maxListed
	}
	for _, known := range v {
		if known.typ != r.typ || known.owner() != r.owner() || known.path != r.path {
			continue
		}
		limit--
		if limit == 0 || known == r {
			return false
		}
	}
	return true
}

// part returns the value at a path.
func (v value) part(path string) (part value) {
	for _, r := range v {
		if rest, ok := strings.CutPrefix(r.path, path); ok {
			r.path = rest
			part = append(part, r)
		}
	}
	return part
}

// under returns a value that has v at a path.
func (v value) under(path string) value {
	v = slices.Clone(v)
	for i := range v {
		v[i].path = path + v[i].path
	}
	return v
}

func (v value) without(drop func(reference) bool) value {
	return slices.DeleteFunc(slices.Clone(v), drop)
}

// targets returns the places to which a pointer, slice, map, channel or function refers.
func (v value) targets() (places []place) {
	for _, r := range v {
		if r.path == "" && r.target.object != nil {
			places = append(places, r.target)
		}
	}
	return places
}

// withType returns the value with t as its dynamic type.
func (v value) withType(t types.Type) value {
	var d dynamicType
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		t = p.Elem()
		d.pointer = true
	}
	d.named, _ = types.Unalias(t).(*types.Named)
	// A value without a target keeps its type in an empty reference. Replace that reference.
	v = v.without(func(r reference) bool { return r.path == "" && r.target.object == nil })
	if d.named != nil && len(v.targets()) == 0 {
		v = append(v, reference{})
	}
	for i := range v {
		if v[i].path == "" {
			v[i].typ = d
		}
	}
	return v
}

// owner returns the package variable to whose memory a reference leads, or nil.
func (r reference) owner() *types.Var {
	if r.target.object == nil {
		return nil
	}
	return r.target.owner
}

func (r reference) isShared() bool { return r.owner() != nil }

func pointerTo(places []place) (v value) {
	for _, p := range places {
		v = append(v, reference{target: p})
	}
	return v
}

// partsAt returns a field or the elements of each place.
func partsAt(places []place, step string) (parts []place) {
	for _, p := range places {
		parts = append(parts, place{p.object, p.path + step})
	}
	return parts
}

// allocate returns a new object with the given content.
func (a *analysis) allocate(content value) []place {
	a.objects++
	return []place{{object: &object{content: content, number: a.objects}}}
}

// unknownValue returns a value of type t whose references lead to memory with unknown content that
// belongs to the given variable, which can be nil.
func (a *analysis) unknownValue(t types.Type, owner *types.Var) value {
	return a.load([]place{{object: &object{owner: owner, opaque: true}}}, t)
}

// load returns the value of type t in some places.
func (a *analysis) load(places []place, t types.Type) (v value) {
	if isBasic(t) {
		return nil
	}
	for _, p := range places {
		known := p.content.part(p.path)
		v = v.with(known)
		if !p.opaque {
			continue
		}
		// Opaque memory can have any reference that its type allows, so invent the missing ones.
		for _, path := range referencePaths(t) {
			if len(known.part(path)) == 0 {
				target := a.allocate(nil)[0]
				target.owner, target.opaque = p.owner, true
				v = v.with(value{{path: path, target: target}})
			}
		}
	}
	return v
}

// isBasic reports whether t is a number, a string or a bool.
func isBasic(t types.Type) bool {
	basic, ok := t.Underlying().(*types.Basic)
	return ok && basic.Kind() != types.Invalid
}

// referencePaths returns the paths of the references in a value of type t.
func referencePaths(t types.Type) (paths []string) {
	add := func(step string, part types.Type) {
		for _, path := range referencePaths(part) {
			paths = append(paths, step+path)
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		for field := range u.Fields() {
			add(fieldStep(field.Name()), field.Type())
		}
	case *types.Array:
		add(elementStep, u.Elem())
	default:
		if !isBasic(t) {
			return []string{""}
		}
	}
	return paths
}

// recordWrite records a write to some places as a change of the package variables that own them.
func (a *analysis) recordWrite(places []place) {
	for _, p := range places {
		if p.owner != nil && !a.runsOnce && a.changed[p.owner] == "" {
			a.changed[p.owner] = a.currentFunction
		}
	}
}

// store assigns a value to some places. Shared memory keeps its old references too.
//
// In local memory, the value replaces the old one. An element stands for all elements, so the
// others stay, unless they refer to a package variable: code that replaces such an element is taken
// for a deep copy, which replaces all of them.
func (a *analysis) store(places []place, v value) {
	a.recordWrite(places)
	for _, p := range places {
		if p.owner != nil {
			adopt(v, p.owner)
			p.content = p.content.with(v.under(p.path))
			continue
		}
		isElement := strings.Contains(p.path, elementStep)
		isReplaced := func(r reference) bool { return strings.HasPrefix(r.path, p.path) && (!isElement || r.isShared()) }
		a.setContent(p.object, p.content.without(isReplaced).with(v.under(p.path)))
	}
}

// adopt gives all local memory that a value reaches to a package variable.
func adopt(v value, owner *types.Var) {
	for _, r := range v {
		if r.target.object != nil && r.target.owner == nil {
			r.target.owner = owner
			adopt(r.target.content, owner)
		}
	}
}

// branch is code that runs only under a condition.
type branch struct {
	objectsBefore int               // number of the objects before it
	oldContents   map[*object]value // the old contents of those that it has set
}

// setContent replaces the content of an object. Inside a branch it saves the old content of an
// object that is older than the branch, so that runBranches can restore it.
func (a *analysis) setContent(o *object, content value) {
	if b := a.branch; b != nil && o.number <= b.objectsBefore {
		if _, saved := b.oldContents[o]; !saved {
			b.oldContents[o] = o.content
		}
	}
	o.content = content
}

// runBranches runs each branch from the present state, and continues with the union of their
// outcomes. It reports whether an existing object has gained a reference to a package variable.
func (a *analysis) runBranches(branches ...func()) (gained bool) {
	outer := a.branch
	outcomes := map[*object][]value{}
	for _, run := range branches {
		a.branch = &branch{objectsBefore: a.objects, oldContents: map[*object]value{}}
		run()
		for o, old := range a.branch.oldContents {
			outcomes[o] = append(outcomes[o], o.content)
			o.content = old
		}
	}
	a.branch = outer
	for o, contents := range outcomes {
		var union value
		if len(contents) < len(branches) { // some branch has left the object unchanged
			union = o.content
		}
		for _, content := range contents {
			union = union.with(content)
		}
		isGain := func(r reference) bool { return r.isShared() && !slices.Contains(o.content, r) }
		gained = gained || slices.ContainsFunc(union, isGain)
		a.setContent(o, union)
	}
	return gained
}
