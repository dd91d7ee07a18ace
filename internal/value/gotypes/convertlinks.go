package gotypes

import (
	"encoding/binary"
	"slices"

	"farm/internal/value/codec"
)

// A pointer or slice can lead into another value, as the last element of a container/list leads to
// a field of its list. This file keeps such references between two versions of a type.
//
// Only a reference tells the new type of its target, and the converter can meet the inner reference
// first. So a first pass gives that reference a copy, and records all targets. A second pass leads
// each reference into the outermost target that still has its value. A value in a discarded field
// has no such target, and remains an object of its own.

// links is the state of a converter that keeps all references.
type links struct {
	unit      *openUnit
	targets   map[location][]*linkTarget // one for each new type
	mapTypes  map[int]string             // ids of the new types, by the numbers of the old maps
	rewritten map[int]string             // names of the protobuf fields that get a copy, by the numbers of their old objects
	hasCopies bool                       // some target is only a part of its old object, so a second pass is needed
}

// location is a value in the old unit, or with codec.FormArray all elements of an array.
type location struct {
	object int
	steps  string // as varints
	form   codec.Form
}

func locationOf(object int, steps []int, f codec.Form) location {
	var text []byte
	for _, step := range steps {
		text = binary.AppendUvarint(text, uint64(step))
	}
	return location{object, string(text), f}
}

// linkTarget is a location that can become an object of the result.
type linkTarget struct {
	from   part // for an array: its first element
	to     *codec.Plan
	form   codec.Form
	count  int
	number int // in the result, or unnumbered
}

const unnumbered = -1

// askForLinks records that the value needs linkedUnit, or refuses it if its two types are no
// versions of each other.
func (c *converter) askForLinks() {
	if root := c.objects[0]; !root.from.isRoot() || !root.from.isVersionOf(root.to) {
		c.fail("a reference into another part of the value needs types with the same fields on both sides")
	}
	c.needsLinks = true
}

// linkedUnit converts the roots of an old unit to other versions of their types, and keeps all
// references into other values.
func (c *converter) linkedUnit(old *openUnit, roots []convertedObject, table *codec.TypeTable, header []byte) []byte {
	c.links = &links{unit: old, targets: map[location][]*linkTarget{}, mapTypes: map[int]string{}, rewritten: map[int]string{}}
	for i, root := range roots {
		if root.from.exists() {
			c.links.targets[location{object: i}] = []*linkTarget{{from: root.from, to: root.to, count: 1, number: i}}
		}
	}
	pass := func() []byte {
		c.objects, c.current, c.out = slices.Clone(roots), 0, c.out[:0]
		return c.unit(table, header)
	}
	unit := pass()
	c.warnOfRewritten()
	if !c.links.hasCopies {
		return unit
	}
	// The second pass numbers all objects again, except for the roots.
	for _, list := range c.links.targets {
		for _, t := range list {
			if t.number >= len(roots) {
				t.number = unnumbered
			}
		}
	}
	return pass()
}

// link writes a pointer or slice that is not nil. It reports false if one of the versions has no
// memory behind it.
func (c *converter) link(p part, to *codec.Plan) bool {
	r, want := p.ref(), to.Elem
	isEmpty := want.MinSize == 0 && want.Size == 0 // a struct of caches has memory, but no bytes
	if isEmpty {
		return false
	}
	isSlice := p.kind() == codec.Slice
	if r.Tag == codec.TagEmpty {
		hasValues := !isSlice || r.Len > 0
		if hasValues && c.evolution != nil {
			codec.WarnOfFirstField(c.evolution.types, want)
		}
		return false
	}
	if isSlice && r.Tag == codec.TagWhole {
		r.Steps = []int{0} // such a slice begins with element 0 of its array
	}
	typ, _ := p.SeekRef(r)
	elem := &p.Descs[p.desc().Elem]
	pointsToArray := !isSlice && elem.Kind == codec.Array && want.Kind == codec.Array
	// A pointer that was converted from a slice: its steps lead to the first element.
	if pointsToArray && elem.Elem == typ {
		want = want.Elem
	}
	t, steps := c.outermost(r, want)
	if t == nil {
		t, steps = c.links.add(r, want)
	}
	if isSlice && t.form == codec.FormArray && slices.Equal(steps, []int{0}) {
		steps = nil // element 0 is written as a reference to the whole array
	}
	if len(steps) == 0 {
		c.out = append(c.out, codec.TagWhole)
	} else {
		c.out = append(c.out, codec.TagInterior)
	}
	if c.evolution == nil { // only a receiver keeps spare capacity
		r.Cap = r.Len
	}
	if isSlice {
		c.uint(r.Len)
		c.uint(r.Cap)
	}
	c.referInto(t, steps)
	return true
}

// referInto writes the number of a target, and the steps into it.
func (c *converter) referInto(t *linkTarget, steps []int) {
	if t.number == unnumbered {
		t.number = len(c.objects)
		c.refer(identity{}, convertedObject{from: t.from, to: t.to, form: t.form, count: t.count})
	} else {
		c.uint(t.number)
	}
	if len(steps) > 0 {
		c.uint(len(steps))
	}
	for _, step := range steps {
		c.uint(step)
	}
}

// outermost returns the outermost target that contains the value of a reference with the wanted new
// type, and the new steps from that target to the value. The target is nil if there is none.
func (c *converter) outermost(r codec.Reference, want *codec.Plan) (*linkTarget, []int) {
	for depth := range len(r.Steps) + 1 {
		for _, f := range []codec.Form{codec.FormSingle, codec.FormArray} {
			for _, t := range c.links.targets[locationOf(r.Object, r.Steps[:depth], f)] {
				switch steps, found := c.follow(t, r.Steps[depth:], want); {
				case found == nil: // the new version of this target lacks the value
				case found.ID == want.ID:
					return t, steps
				default:
					c.warnOfSplit(found.ID, want.ID)
				}
			}
		}
	}
	return nil, nil
}

// add makes a target of the value of a reference. For an element it takes the whole array, which
// other references can share.
func (l *links) add(r codec.Reference, to *codec.Plan) (t *linkTarget, steps []int) {
	t = &linkTarget{to: to, number: unnumbered}
	outer := r.Steps
	if l.leadsToElement(r) {
		last := len(r.Steps) - 1
		t.form, outer, steps = codec.FormArray, r.Steps[:last], r.Steps[last:]
		r.Steps = append(slices.Clone(outer), 0)
	}
	typ, count := l.unit.SeekRef(r)
	t.from, t.count = l.unit.part(typ, l.unit.Offset), count
	at := locationOf(r.Object, outer, t.form)
	l.targets[at] = append(l.targets[at], t)
	l.hasCopies = l.hasCopies || len(outer) > 0 || t.form != l.unit.Objects[r.Object].Form
	return t, steps
}

// leadsToElement reports whether the last step of a reference is an index of an array.
func (l *links) leadsToElement(r codec.Reference) bool {
	switch {
	case len(r.Steps) == 0:
		return false
	case len(r.Steps) == 1 && l.unit.Objects[r.Object].Form == codec.FormArray:
		return true
	}
	r.Steps = r.Steps[:len(r.Steps)-1]
	typ, _ := l.unit.SeekRef(r)
	return l.unit.Descs[typ].Kind == codec.Array
}

// follow returns the new steps and the new type of the value behind some old steps. The type is nil
// if the target lacks that value.
func (c *converter) follow(t *linkTarget, old []int, want *codec.Plan) (steps []int, to *codec.Plan) {
	if t.form == codec.FormArray {
		if len(old) == 0 {
			return nil, nil
		}
		steps, old = []int{old[0]}, old[1:]
	}
	p, to := t.from, t.to
	for len(old) > 0 {
		if p.kind() != to.Kind {
			return nil, nil
		}
		if p.kind() == codec.Array {
			steps, old = append(steps, old[0]), old[1:]
			p, to = p.part(p.desc().Elem, 0), to.Elem
			continue
		}
		at := place{inner: c.placesOfFields(p, to)}
		for ; at.inner != nil && len(old) > 0; old = old[1:] {
			at, p = at.inner[old[0]], p.part(p.desc().Fields[old[0]].Type, 0)
		}
		// The reference leads to an embedded struct. Only its fields have places, and its name
		// changes with its type, so the struct is found by its new type.
		if at.inner != nil {
			paths := pathsToEmbedded(to, want)
			if len(paths) != 1 {
				return nil, to
			}
			at.path = paths[0]
		}
		if at.path == nil {
			return nil, nil
		}
		steps, to = append(steps, at.path...), fieldByPath(to, at.path)
	}
	return steps, to
}

// placesOfFields is placesIn that also follows the renamed fields of a protobuf message.
func (c *converter) placesOfFields(p part, to *codec.Plan) []place {
	if !c.convertsByNumbers(p, to) {
		return p.placesIn(to)
	}
	places := make([]place, len(p.desc().Fields))
	for _, f := range c.fieldsOfMessage(p.plan()) {
		if target := c.targetOf(f, to); f.Number > 0 && target != nil {
			places[f.Index].path = []int{target.Index}
		}
	}
	return places
}

// pathsToEmbedded returns the paths to the embedded structs that have a type.
func pathsToEmbedded(pl *codec.Plan, want *codec.Plan) (paths [][]int) {
	for i, f := range pl.Fields {
		switch {
		case !promotesField(pl, f):
		case f.Plan.ID == want.ID:
			paths = append(paths, []int{i})
		default:
			for _, inner := range pathsToEmbedded(f.Plan, want) {
				paths = append(paths, append([]int{i}, inner...))
			}
		}
	}
	return paths
}

// keepsLinksOf reports whether a part belongs to the unit whose references the converter keeps. The
// temporary units that byText makes from JSON do not.
func (c *converter) keepsLinksOf(p part) bool { return c.links != nil && c.links.unit == p.openUnit }

// checkMapType warns if a map gets two new types.
func (c *converter) checkMapType(p part, to *codec.Plan) {
	if first := cached(&c.links.mapTypes, p.ref().Object, func() string { return to.ID }); first != to.ID {
		c.warnOfSplit(first, to.ID)
	}
}

// warnOfSplit names the new types of two references to one value. Go cannot share memory between
// them. It does not refuse the value: the check of a deployment sees only types, so the new version
// is already deployed, and the object could no longer be loaded.
func (c *converter) warnOfSplit(one, other string) {
	if c.warn != nil {
		c.warn("two places that shared their memory now have the types " + codec.DeclaredName(one) + " and " + codec.DeclaredName(other) +
			", so each gets its own copy: to keep them shared, change both types in the same version")
	}
}

// recordRewritten records the pointer in a field of a message that reaches its new place through
// the wire format.
func (c *converter) recordRewritten(v messageValue) {
	if v.target != nil && c.keepsLinksOf(v.value) && v.value.hasPointee() {
		c.links.rewritten[v.value.ref().Object] = v.Name
	}
}

// warnOfRewritten warns of each field from recordRewritten whose old value is still the target of
// another pointer.
func (c *converter) warnOfRewritten() {
	for object, name := range c.links.rewritten {
		if c.warn != nil && len(c.links.targets[location{object: object}]) > 0 {
			c.warn("the protobuf field " + name + " has changed its shape, so it gets its own copy of a value that it has shared: set the other pointer again")
		}
	}
}
