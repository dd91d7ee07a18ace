package value

import (
	"fmt"
	"reflect"
)

// The fields of a receiver can share memory, and their interfaces can hold the program's types. This file extends the
// converter, so that such fields keep all of that when their types change.

// evolution is the state of a converter that writes the fields of a receiver.
type evolution struct {
	types     *programTypes
	converted map[int]bool // the objects of the old unit, by the offsets in their identities
}

// evolve returns a unit with the present types of its fields. It has the results of Receiver.convert.
func (r *Receiver) evolve(unit []byte, roots []Root) ([]byte, error) {
	u := openRoot(unit, len(roots)-1, MarshalOptions{}).openUnit
	if u.roots != len(roots) {
		u.fail("%d roots instead of %d", u.roots, len(roots))
	}
	u.mode = Exact
	c := converter{mode: Exact, evolution: &evolution{types: r.types, converted: map[int]bool{}}}
	var plans []*plan
	for i, root := range roots {
		from, to := u.part(u.objs[i].typ, u.objs[i].offset), planOf(root.Type, nil)
		switch was := from.plan().id; {
		case was == emptyStruct, r.plan.discards(root.Name):
			from = part{}
		case from.isVersionOf(to):
			if from.desc().minSize > 0 { // an empty root has the offset of the next object
				c.evolution.converted[from.at] = true
			}
		case was == to.id:
			return nil, nil
		default:
			return nil, fmt.Errorf("the variable has the type %s, and the field has the type %s", declaredName(was), declaredName(to.id))
		}
		plans = append(plans, to)
		c.objects = append(c.objects, convertedObject{from: from, to: to, count: 1})
	}
	return c.unit(tableOf(plans)), nil
}

// convertOnce refuses a second copy of an object, because the two references would no longer share their memory.
func (c *converter) convertOnce(id identity) {
	if c.evolution.converted[id.at] {
		c.fail("references of different types share memory, which needs types with the same fields on both sides")
	}
	c.evolution.converted[id.at] = true
}

// pointerToField writes a pointer to a whole field of the receiver. It reports false for other pointers.
func (c *converter) pointerToField(p part, to *plan) bool {
	r := p.ref()
	if r.tag != tagWhole || r.object >= p.roots || c.objects[r.object].to.id != to.elem.id {
		return false
	}
	c.out = append(c.out, tagWhole)
	c.uint(r.object)
	return true
}

// evolvedInterface writes an interface that is not nil, with the present version of its content's type.
func (c *converter) evolvedInterface(p part) {
	x := p.content()
	held := c.presentType(x.plan())
	if !x.isVersionOf(held) {
		c.fail("an interface holds a %s, and a field of that type has another type now", declaredName(held.id))
	}
	c.out = append(c.out, p.read().byte())
	c.uint(c.dynamic.add(held))
	c.value(x, held)
}

// presentType returns the program's type for a type in an interface. See programTypes.Unbox.
func (c *converter) presentType(stored *plan) *plan {
	types := c.evolution.types
	switch {
	case stored.pkg == declaredPath:
		t, rt, err := types.Named(stored.pkg, stored.name)
		if err != nil {
			c.fail("an interface holds a %s: %v", stored.name, err)
		}
		return planOf(t, rt)
	case stored.name != "", stored.kind != kPointer && stored.kind != kSlice:
		return stored
	}
	switch elem := c.presentType(stored.elem); {
	case elem == stored.elem:
		return stored
	case stored.kind == kPointer:
		return types.planOf(reflect.PointerTo(elem.rt))
	default:
		return types.planOf(reflect.SliceOf(elem.rt))
	}
}
