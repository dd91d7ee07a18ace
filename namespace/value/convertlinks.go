package value

import (
	"encoding/binary"
	"slices"
)

// A pointer or slice can lead into another value, as the last element of a container/list leads to a field of its list. This
// file keeps such references between two versions of a type.
//
// Only a reference tells the new type of its target, and the converter can meet the inner reference first. So a first pass
// gives that reference a copy, and notes all targets. A second pass leads each reference into the outermost target that
// still has its value. A value in a discarded field has no such target, and remains an object of its own.

// links is the state of a converter that keeps all references.
type links struct {
	unit      *openUnit
	targets   map[location][]*linkTarget // one for each new type
	mapTypes  map[int]string             // ids of the new types, by the numbers of the old maps
	hasCopies bool                       // some target is only a part of its old object
}

// location is a value in the old unit, or with formArray all elements of an array.
type location struct {
	object int
	steps  string // as varints
	form   form
}

func locationOf(object int, steps []int, f form) location {
	var text []byte
	for _, step := range steps {
		text = binary.AppendUvarint(text, uint64(step))
	}
	return location{object, string(text), f}
}

// linkTarget is a location that can become an object of the result.
type linkTarget struct {
	from   part // for an array: its first element
	to     *plan
	form   form
	count  int
	number int // in the result, or unnumbered
}

const unnumbered = -1

// askForLinks notes that the value needs linkedUnit, or refuses it if its two types are no versions of each other.
func (c *converter) askForLinks() {
	if root := c.objects[0]; !root.from.isRoot() || !root.from.isVersionOf(root.to) {
		c.fail("a reference into another part of the value needs types with the same fields on both sides")
	}
	c.needsLinks = true
}

// linkedUnit is unit for roots whose types are versions of the types in an old unit.
func (c *converter) linkedUnit(old *openUnit, roots []convertedObject, table *typeTable, header []byte) []byte {
	c.links = &links{unit: old, targets: map[location][]*linkTarget{}, mapTypes: map[int]string{}}
	for i, root := range roots {
		if root.from.exists() {
			c.links.targets[location{object: i}] = []*linkTarget{{from: root.from, to: root.to, count: 1, number: i}}
		}
	}
	pass := func() []byte {
		c.objects, c.current, c.out = slices.Clone(roots), 0, c.out[:0]
		return c.unit(table, header)
	}
	if unit := pass(); !c.links.hasCopies {
		return unit
	}
	for _, list := range c.links.targets {
		for _, t := range list {
			if t.number >= len(roots) {
				t.number = unnumbered
			}
		}
	}
	return pass()
}

// link writes a pointer or slice that is not nil. It reports false if one of the versions has no memory behind it.
func (c *converter) link(p part, to *plan) bool {
	r, want := p.ref(), to.elem
	isEmpty := want.minSize == 0 && want.size == 0 // a struct of caches has memory, but no bytes
	if r.tag == tagEmpty || isEmpty {
		return false
	}
	isSlice := p.kind() == kSlice
	if isSlice && r.tag == tagWhole {
		r.steps = []int{0}
	}
	typ, _ := p.seekRef(r)
	elem := &p.descs[p.desc().elem]
	pointsToArray := !isSlice && elem.kind == kArray && want.kind == kArray
	if pointsToArray && elem.elem == typ { // it was converted from a slice, and its steps lead to the first element
		want = want.elem
	}
	t, steps := c.outermost(r, want)
	if t == nil {
		t, steps = c.links.add(r, want)
	}
	if isSlice && t.form == formArray && slices.Equal(steps, []int{0}) {
		steps = nil
	}
	if len(steps) == 0 {
		c.out = append(c.out, tagWhole)
	} else {
		c.out = append(c.out, tagInterior)
	}
	if c.evolution == nil { // only a receiver keeps spare capacity
		r.cap = r.len
	}
	if isSlice {
		c.uint(r.len)
		c.uint(r.cap)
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

// outermost returns the outermost target in which the value of a reference has a type, or nil, and the new steps to that value.
func (c *converter) outermost(r reference, want *plan) (*linkTarget, []int) {
	for depth := range len(r.steps) + 1 {
		for _, f := range []form{formSingle, formArray} {
			for _, t := range c.links.targets[locationOf(r.object, r.steps[:depth], f)] {
				switch steps, found := t.follow(r.steps[depth:], want); {
				case found == nil:
				case found.id == want.id:
					return t, steps
				default:
					c.warnOfSplit(found.id, want.id)
				}
			}
		}
	}
	return nil, nil
}

// add makes a target of the value of a reference. For an element it takes the whole array, which other references can share.
func (l *links) add(r reference, to *plan) (t *linkTarget, steps []int) {
	t = &linkTarget{to: to, number: unnumbered}
	outer := r.steps
	if l.leadsToElement(r) {
		last := len(r.steps) - 1
		t.form, outer, steps = formArray, r.steps[:last], r.steps[last:]
		r.steps = append(slices.Clone(outer), 0)
	}
	typ, count := l.unit.seekRef(r)
	t.from, t.count = l.unit.part(typ, l.unit.off), count
	at := locationOf(r.object, outer, t.form)
	l.targets[at] = append(l.targets[at], t)
	l.hasCopies = l.hasCopies || len(outer) > 0 || t.form != l.unit.objs[r.object].form
	return t, steps
}

// leadsToElement reports whether the last step of a reference is an index of an array.
func (l *links) leadsToElement(r reference) bool {
	switch {
	case len(r.steps) == 0:
		return false
	case len(r.steps) == 1 && l.unit.objs[r.object].form == formArray:
		return true
	}
	r.steps = r.steps[:len(r.steps)-1]
	typ, _ := l.unit.seekRef(r)
	return l.unit.descs[typ].kind == kArray
}

// follow returns the new steps and the new type of the value behind some old steps. The type is nil if the target lacks that value.
func (t *linkTarget) follow(old []int, want *plan) (steps []int, to *plan) {
	if t.form == formArray {
		if len(old) == 0 {
			return nil, nil
		}
		steps, old = []int{old[0]}, old[1:]
	}
	p, to := t.from, t.to
	for len(old) > 0 {
		if p.kind() != to.kind {
			return nil, nil
		}
		if p.kind() == kArray {
			steps, old = append(steps, old[0]), old[1:]
			p, to = p.part(p.desc().elem, 0), to.elem
			continue
		}
		at := place{inner: p.placesIn(to)}
		for ; at.inner != nil && len(old) > 0; old = old[1:] {
			at, p = at.inner[old[0]], p.part(p.desc().fields[old[0]].typ, 0)
		}
		if at.inner != nil { // only the fields of an embedded struct have places, and its name changes with its type
			paths := to.pathsToEmbedded(want)
			if len(paths) != 1 {
				return nil, to
			}
			at.path = paths[0]
		}
		if at.path == nil {
			return nil, nil
		}
		steps, to = append(steps, at.path...), to.fieldAt(at.path)
	}
	return steps, to
}

// pathsToEmbedded returns the paths to the embedded structs that have a type.
func (pl *plan) pathsToEmbedded(want *plan) (paths [][]int) {
	for i, f := range pl.fields {
		switch {
		case !pl.promotes(f):
		case f.plan.id == want.id:
			paths = append(paths, []int{i})
		default:
			for _, inner := range f.plan.pathsToEmbedded(want) {
				paths = append(paths, append([]int{i}, inner...))
			}
		}
	}
	return paths
}

// keepsLinksOf reports whether a part belongs to a unit whose references the converter keeps. byText reads other units.
func (c *converter) keepsLinksOf(p part) bool { return c.links != nil && c.links.unit == p.openUnit }

// noteMap warns if a map gets two new types.
func (c *converter) noteMap(p part, to *plan) {
	if first := cached(&c.links.mapTypes, p.ref().object, func() string { return to.id }); first != to.id {
		c.warnOfSplit(first, to.id)
	}
}

// warnOfSplit names the new types of two references to one value. Go cannot share memory between them. A refusal would
// strand the object, because the check of a deployment sees only types.
func (c *converter) warnOfSplit(one, other string) {
	if c.warn != nil {
		c.warn("two places that shared their memory now have the types " + declaredName(one) + " and " + declaredName(other) +
			", so each gets its own copy: to keep them shared, change both types in the same version")
	}
}
