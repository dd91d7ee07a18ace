package gotypes

import (
	"fmt"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// The fields of a receiver can share memory, and their interfaces can hold the program's types.
// This file extends the converter, so that such fields keep their shared memory and the contents of
// their interfaces when their types change.

// evolution is the state of a converter that writes the fields of a receiver.
type evolution struct {
	types   *programTypes
	structs map[*codec.Plan]*codec.Plan // results of presentStruct
}

// evolve converts a stored unit to the present types of the receiver's fields. Like
// Receiver.convert, it returns neither a unit nor an error if the decoder's error explains the
// difference better.
func (r *Receiver) evolve(unit []byte, roots []codec.Root) ([]byte, error) {
	// Opening the last root checks that the unit has enough roots.
	stored := openRoot(unit, len(roots)-1, valuejson.MarshalOptions{}).openUnit
	if stored.roots != len(roots) {
		stored.Fail("%d roots instead of %d", stored.roots, len(roots))
	}
	stored.mode = Exact
	c := converter{mode: Exact, warn: r.types.Warn, evolution: &evolution{types: r.types}}
	var plans []*codec.Plan
	for i, root := range roots {
		from := stored.part(stored.Objects[i].Type, stored.Objects[i].Offset)
		to := codec.PlanOf(root.Type, nil)
		storedID := from.plan().ID
		if storedID == emptyStructID || discardsField(r.plan, root.Name) {
			// The field was or is marked as removed, so it starts with its zero value.
			from = part{}
		} else if !from.isVersionOf(to) {
			if storedID == to.ID { // "has the type T, and the field has the type T" would explain nothing
				return nil, nil
			}
			return nil, fmt.Errorf("the variable has the type %s, and the field has the type %s", codec.DeclaredName(storedID), codec.DeclaredName(to.ID))
		}
		plans = append(plans, to)
		c.objects = append(c.objects, convertedObject{from: from, to: to, count: 1})
	}
	table, header := codec.TableOf(plans)
	return c.writeLinkedUnit(stored, c.objects, table, header), nil
}

// writeEvolvedInterface writes an interface that is not nil, with the present version of its
// content's type.
func (c *converter) writeEvolvedInterface(p part) {
	content := p.content()
	held := c.presentType(content.plan())
	if !content.isVersionOf(held) {
		c.fail("an interface holds a %s, and a field of that type has another type now", codec.DeclaredName(held.ID))
	}
	// Keep the stored tag, which tells whether an engine boxes the value.
	c.out = append(c.out, p.reader().Byte())
	c.putUint(c.dynamic.Add(held))
	c.writeValue(content, held)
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
	case stored.Name != "", stored.Elem == nil: // it cannot contain a type of the program
		return stored
	}
	// The type is an unnamed pointer, slice, array or map, whose components may have changed.
	present := &codec.Plan{Kind: stored.Kind, Len: stored.Len, MinSize: stored.MinSize, Elem: c.presentType(stored.Elem)}
	if stored.Key != nil {
		present.Key = c.presentType(stored.Key)
	}
	if present.Elem == stored.Elem && present.Key == stored.Key {
		return stored
	}
	if present.Kind == codec.Array {
		present.MinSize = present.Len * present.Elem.MinSize
	}
	present.ID = codec.UnnamedID(present)
	// The converter remembers its decisions for each plan, so all values of a type need the same
	// one.
	return cached(&c.types, present.ID, func() *codec.Plan { return present })
}

// presentStruct is presentType for a struct without a name, whose fields can have the program's
// types.
func (c *converter) presentStruct(stored *codec.Plan) *codec.Plan {
	return cached(&c.evolution.structs, stored, func() *codec.Plan {
		present := &codec.Plan{Kind: codec.Struct}
		for _, f := range stored.Fields {
			f.Plan = c.presentType(f.Plan)
			present.Fields = append(present.Fields, f)
			present.MinSize += f.Plan.MinSize
		}
		present.ID = codec.UnnamedID(present)
		return present
	})
}
