package value

import "fmt"

// The fields of a receiver can share memory, and their interfaces can hold the program's types. This file extends the
// converter, so that such fields keep all of that when their types change.

// evolution is the state of a converter that writes the fields of a receiver.
type evolution struct {
	types *programTypes
}

// evolve returns a unit with the present types of its fields. It has the results of Receiver.convert.
func (r *Receiver) evolve(unit []byte, roots []Root) ([]byte, error) {
	u := openRoot(unit, len(roots)-1, MarshalOptions{}).openUnit
	if u.roots != len(roots) {
		u.fail("%d roots instead of %d", u.roots, len(roots))
	}
	u.mode = Exact
	c := converter{mode: Exact, warn: r.types.warn, evolution: &evolution{types: r.types}}
	var plans []*plan
	for i, root := range roots {
		from, to := u.part(u.objs[i].typ, u.objs[i].offset), planOf(root.Type, nil)
		switch was := from.plan().id; {
		case was == emptyStruct, r.plan.discards(root.Name):
			from = part{}
		case from.isVersionOf(to):
		case was == to.id:
			return nil, nil
		default:
			return nil, fmt.Errorf("the variable has the type %s, and the field has the type %s", declaredName(was), declaredName(to.id))
		}
		plans = append(plans, to)
		c.objects = append(c.objects, convertedObject{from: from, to: to, count: 1})
	}
	table, header := tableOf(plans)
	return c.linkedUnit(u, c.objects, table, header), nil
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
	case stored.name != "", stored.elem == nil:
		return stored
	}
	now := &plan{kind: stored.kind, len: stored.len, minSize: stored.minSize, elem: c.presentType(stored.elem)}
	if stored.key != nil {
		now.key = c.presentType(stored.key)
	}
	if now.elem == stored.elem && now.key == stored.key {
		return stored
	}
	now.id = unnamedID(now)
	// The converter remembers its decisions for each plan, so all values of a type need the same one.
	return cached(&c.types, now.id, func() *plan { return now })
}
