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
	unit            *openUnit
	targets         map[location][]*linkTarget // one for each new type
	mapTypes        map[int]string             // ids of the new types, by the numbers of the old maps
	rewritten       map[int]string             // names of the protobuf fields that get a copy, by the numbers of their old objects
	needsSecondPass bool                       // some target is only a part of its old object
}

// location is a value in the old unit, or with codec.FormArray all elements of an array.
type location struct {
	object int
	steps  string // as varints
	form   codec.Form
}

func locationOf(object int, steps []int, form codec.Form) location {
	var text []byte
	for _, step := range steps {
		text = binary.AppendUvarint(text, uint64(step))
	}
	return location{object: object, steps: string(text), form: form}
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

// askForLinks records that the value needs writeLinkedUnit, or refuses it if its two types are no
// versions of each other.
func (c *converter) askForLinks() {
	if root := c.objects[0]; !root.from.isOnlyRoot() || !root.from.isVersionOf(root.to) {
		c.fail("a reference into another part of the value needs types with the same fields on both sides")
	}
	c.needsLinks = true
}

// writeLinkedUnit converts the roots of an old unit to other versions of their types, and keeps all
// references into other values.
func (c *converter) writeLinkedUnit(old *openUnit, roots []convertedObject, table *codec.TypeTable, header []byte) []byte {
	c.links = &links{unit: old, targets: map[location][]*linkTarget{}, mapTypes: map[int]string{}, rewritten: map[int]string{}}
	for i, root := range roots {
		if root.from.exists() {
			c.links.targets[location{object: i}] = []*linkTarget{{from: root.from, to: root.to, count: 1, number: i}}
		}
	}
	pass := func() []byte {
		c.objects = slices.Clone(roots)
		c.current = 0
		c.out = c.out[:0]
		return c.writeUnit(table, header)
	}
	unit := pass()
	c.warnOfRewritten()
	if !c.links.needsSecondPass {
		return unit
	}
	// The second pass numbers all objects again, except for the roots.
	for _, list := range c.links.targets {
		for _, target := range list {
			if target.number >= len(roots) {
				target.number = unnumbered
			}
		}
	}
	return pass()
}

// writeLink writes a pointer or slice that is not nil. It reports false if one of the versions has
// no memory behind it.
func (c *converter) writeLink(p part, to *codec.Plan) bool {
	ref := p.ref()
	want := to.Elem                                // the new type of the value to which the reference leads
	isEmpty := want.MinSize == 0 && want.Size == 0 // a struct of caches has memory, but no bytes
	if isEmpty {
		return false
	}
	isSlice := p.kind() == codec.Slice
	if ref.Tag == codec.TagEmpty {
		hasValues := !isSlice || ref.Len > 0
		if hasValues && c.evolution != nil { // the old type had no memory, but the new one has
			codec.WarnOfFirstField(c.evolution.types, want)
		}
		return false
	}
	if isSlice && ref.Tag == codec.TagWhole {
		ref.Steps = []int{0} // such a slice begins with element 0 of its array
	}
	targetType, _ := p.SeekRef(ref)
	elem := &p.Descs[p.desc().Elem]
	pointsToArray := !isSlice && elem.Kind == codec.Array && want.Kind == codec.Array
	// A pointer that was converted from a slice: its steps lead to the first element.
	if pointsToArray && elem.Elem == targetType {
		want = want.Elem
	}
	target, steps := c.outermostTarget(ref, want)
	if target == nil {
		target, steps = c.links.addTarget(ref, want)
	}
	if isSlice && target.form == codec.FormArray && slices.Equal(steps, []int{0}) {
		steps = nil // element 0 is written as a reference to the whole array
	}
	if len(steps) == 0 {
		c.out = append(c.out, codec.TagWhole)
	} else {
		c.out = append(c.out, codec.TagInterior)
	}
	if c.evolution == nil { // only a receiver keeps spare capacity
		ref.Cap = ref.Len
	}
	if isSlice {
		c.putUint(ref.Len)
		c.putUint(ref.Cap)
	}
	c.writeTargetAndSteps(target, steps)
	return true
}

// writeTargetAndSteps writes the number of a target, and the steps into it.
func (c *converter) writeTargetAndSteps(target *linkTarget, steps []int) {
	if target.number == unnumbered {
		target.number = len(c.objects)
		c.writeObjectNumber(identity{}, convertedObject{from: target.from, to: target.to, form: target.form, count: target.count})
	} else {
		c.putUint(target.number)
	}
	if len(steps) > 0 {
		c.putUint(len(steps))
	}
	for _, step := range steps {
		c.putUint(step)
	}
}

// outermostTarget returns the outermost target that contains the value of a reference with the
// wanted new type, and the new steps from that target to the value. The target is nil if there is
// none.
func (c *converter) outermostTarget(ref codec.Reference, want *codec.Plan) (*linkTarget, []int) {
	for depth := range len(ref.Steps) + 1 {
		for _, form := range []codec.Form{codec.FormSingle, codec.FormArray} {
			for _, target := range c.links.targets[locationOf(ref.Object, ref.Steps[:depth], form)] {
				steps, newType := c.translateSteps(target, ref.Steps[depth:], want)
				if newType == nil { // the new version of this target lacks the value
					continue
				}
				if newType.ID == want.ID {
					return target, steps
				}
				c.warnOfSplit(newType.ID, want.ID)
			}
		}
	}
	return nil, nil
}

// addTarget makes a target of the value of a reference. For an element it takes the whole array,
// which other references can share.
func (l *links) addTarget(ref codec.Reference, to *codec.Plan) (target *linkTarget, steps []int) {
	target = &linkTarget{to: to, number: unnumbered}
	outer := ref.Steps // from the old object to the target
	if l.leadsToElement(ref) {
		last := len(ref.Steps) - 1
		target.form = codec.FormArray
		outer, steps = ref.Steps[:last], ref.Steps[last:]
		ref.Steps = append(slices.Clone(outer), 0) // the target begins with element 0
	}
	typ, count := l.unit.SeekRef(ref)
	target.from, target.count = l.unit.part(typ, l.unit.Offset), count
	loc := locationOf(ref.Object, outer, target.form)
	l.targets[loc] = append(l.targets[loc], target)
	if len(outer) > 0 || target.form != l.unit.Objects[ref.Object].Form {
		l.needsSecondPass = true
	}
	return target, steps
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

// translateSteps takes the steps from a target to a value in the old version. It returns the steps
// to that value in the new version, and its new type. The type is nil if the new version lacks the
// value.
func (c *converter) translateSteps(target *linkTarget, oldSteps []int, want *codec.Plan) (steps []int, to *codec.Plan) {
	if target.form == codec.FormArray {
		if len(oldSteps) == 0 {
			return nil, nil
		}
		steps = []int{oldSteps[0]}
		oldSteps = oldSteps[1:]
	}
	p, to := target.from, target.to
	for len(oldSteps) > 0 {
		if p.kind() != to.Kind {
			return nil, nil
		}
		if p.kind() == codec.Array {
			steps = append(steps, oldSteps[0]) // an index stays the same
			oldSteps = oldSteps[1:]
			p, to = p.typeOnly(p.desc().Elem), to.Elem
			continue
		}
		// Descend through the old embedded structs to the place of a field.
		fieldPlace := place{inner: c.placesOfFields(p, to)}
		for ; fieldPlace.inner != nil && len(oldSteps) > 0; oldSteps = oldSteps[1:] {
			fieldPlace = fieldPlace.inner[oldSteps[0]]
			p = p.typeOnly(p.desc().Fields[oldSteps[0]].Type)
		}
		// The reference leads to an embedded struct. Only its fields have places, and its name
		// changes with its type, so the struct is found by its new type.
		if fieldPlace.inner != nil {
			paths := pathsToEmbedded(to, want)
			// Without exactly one match, return the surrounding struct's type. It is not the wanted
			// type, so outermostTarget warns that the references no longer share memory.
			if len(paths) != 1 {
				return nil, to
			}
			fieldPlace.path = paths[0]
		}
		if fieldPlace.path == nil {
			return nil, nil
		}
		steps = append(steps, fieldPlace.path...)
		to = fieldByPath(to, fieldPlace.path)
	}
	return steps, to
}

// placesOfFields is placesIn that also follows the renamed fields of a protobuf message.
func (c *converter) placesOfFields(p part, to *codec.Plan) []place {
	if !c.needsProtobufRules(p, to) {
		return p.placesIn(to)
	}
	places := make([]place, len(p.desc().Fields))
	for _, f := range c.fieldsOfMessage(p.plan()) {
		if target := c.targetOf(f, to); f.Number > 0 && target != nil { // a oneof has the number 0
			places[f.Index].path = []int{target.Index}
		}
	}
	return places
}

// pathsToEmbedded returns the paths from pl to its embedded structs of the type want, at any depth.
func pathsToEmbedded(pl *codec.Plan, want *codec.Plan) (paths [][]int) {
	for i, f := range pl.Fields {
		if !promotesField(pl, f) {
			continue
		}
		if f.Plan.ID == want.ID {
			paths = append(paths, []int{i})
			continue
		}
		for _, inner := range pathsToEmbedded(f.Plan, want) {
			paths = append(paths, append([]int{i}, inner...))
		}
	}
	return paths
}

// keepsLinksOf reports whether a part belongs to the unit whose references the converter keeps. The
// temporary units that writeViaJSON makes from JSON do not.
func (c *converter) keepsLinksOf(p part) bool { return c.links != nil && c.links.unit == p.openUnit }

// checkMapType warns if a map gets two new types.
func (c *converter) checkMapType(p part, to *codec.Plan) {
	if first := cached(&c.links.mapTypes, p.ref().Object, func() string { return to.ID }); first != to.ID {
		c.warnOfSplit(first, to.ID)
	}
}

// warnOfSplit warns that two references to one value have different new types, which cannot share
// memory in Go. It does not refuse the value: the check of a deployment sees only types, so the new
// version is already deployed, and the object could no longer be loaded.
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
