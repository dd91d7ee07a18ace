package gotypes

import (
	"fmt"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// The fields of a receiver can share memory, and their interfaces can hold the program's types.
// This file extends the converter, so that such fields keep all of that when their types change.

// evolution is the state of a converter that writes the fields of a receiver.
type evolution struct {
	types   *programTypes
	structs map[*codec.Plan]*codec.Plan // results of presentStruct
}

// evolve converts a stored unit to the present types of the receiver's fields. Like
// Receiver.convert, it returns neither a unit nor an error if the decoder's error explains the
// difference better.
func (r *Receiver) evolve(unit []byte, roots []codec.Root) ([]byte, error) {
	u := openRoot(unit, len(roots)-1, valuejson.MarshalOptions{}).openUnit
	if u.roots != len(roots) {
		u.Fail("%d roots instead of %d", u.roots, len(roots))
	}
	u.mode = Exact
	c := converter{mode: Exact, warn: r.types.Warn, evolution: &evolution{types: r.types}}
	var plans []*codec.Plan
	for i, root := range roots {
		from, to := u.part(u.Objects[i].Type, u.Objects[i].Offset), codec.PlanOf(root.Type, nil)
		switch was := from.plan().ID; {
		// The field was or is marked as removed, so it starts with its zero value.
		case was == emptyStruct, discardsField(r.plan, root.Name):
			from = part{}
		case from.isVersionOf(to): // it can be converted
		case was == to.ID: // "has the type T, and the field has the type T" would explain nothing
			return nil, nil
		default:
			return nil, fmt.Errorf("the variable has the type %s, and the field has the type %s", codec.DeclaredName(was), codec.DeclaredName(to.ID))
		}
		plans = append(plans, to)
		c.objects = append(c.objects, convertedObject{from: from, to: to, count: 1})
	}
	table, header := codec.TableOf(plans)
	return c.linkedUnit(u, c.objects, table, header), nil
}

// evolvedInterface writes an interface that is not nil, with the present version of its content's
// type.
func (c *converter) evolvedInterface(p part) {
	x := p.content()
	held := c.presentType(x.plan())
	if !x.isVersionOf(held) {
		c.fail("an interface holds a %s, and a field of that type has another type now", codec.DeclaredName(held.ID))
	}
	// The stored tag, which tells whether an engine boxes the value.
	c.out = append(c.out, p.read().Byte())
	c.uint(c.dynamic.Add(held))
	c.value(x, held)
}

// presentType returns the type that this version of the program has for a stored type in an
// interface.
func (c *converter) presentType(stored *codec.Plan) *codec.Plan {
	types := c.evolution.types
	switch {
	case stored.Pkg == codec.DeclaredPath:
		t, rt, err := types.Named(stored.Pkg, stored.Name)
		if err != nil {
			c.fail("an interface holds a %s: %v; roll back, or restore that type", stored.Name, err)
		}
		return codec.PlanOf(t, rt)
	case stored.Name == "" && stored.Kind == codec.Struct:
		return c.presentStruct(stored)
	case stored.Name != "", stored.Elem == nil:
		return stored
	}
	now := &codec.Plan{Kind: stored.Kind, Len: stored.Len, MinSize: stored.MinSize, Elem: c.presentType(stored.Elem)}
	if stored.Key != nil {
		now.Key = c.presentType(stored.Key)
	}
	if now.Elem == stored.Elem && now.Key == stored.Key {
		return stored
	}
	if now.Kind == codec.Array {
		now.MinSize = now.Len * now.Elem.MinSize
	}
	now.ID = codec.UnnamedID(now)
	// The converter remembers its decisions for each plan, so all values of a type need the same
	// one.
	return cached(&c.types, now.ID, func() *codec.Plan { return now })
}

// presentStruct is presentType for a struct without a name, whose fields can have the program's
// types.
func (c *converter) presentStruct(stored *codec.Plan) *codec.Plan {
	return cached(&c.evolution.structs, stored, func() *codec.Plan {
		now := &codec.Plan{Kind: codec.Struct}
		for _, f := range stored.Fields {
			f.Plan = c.presentType(f.Plan)
			now.Fields = append(now.Fields, f)
			now.MinSize += f.Plan.MinSize
		}
		now.ID = codec.UnnamedID(now)
		return now
	})
}
