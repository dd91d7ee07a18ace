package codec

import "strings"

// DescPlanner makes plans from type descriptions. The plans have no Go types, so they can only
// encode values.
type DescPlanner struct {
	r     *Reader
	descs []TypeDesc
	made  []*Plan // by type number; nil until the type is planned
}

// NewDescPlanner returns a planner for the types that a reader has read.
func NewDescPlanner(r *Reader, descs []TypeDesc) DescPlanner {
	return DescPlanner{r: r, descs: descs, made: make([]*Plan, len(descs))}
}

// PlanOf returns the plan of the type with a number. It panics with a *CorruptError.
func (dp *DescPlanner) PlanOf(number int) *Plan { return dp.plan(number, 0) }

func (dp *DescPlanner) plan(i, depth int) *Plan {
	if dp.made[i] == nil && depth <= MaxTypeDepth {
		if named := dp.namedWithin(i); named != i { // plan the named type first, because it can mention type i
			dp.plan(named, depth+1)
		}
	}
	// A plan without an id is still being built, and has no name that could end the recursion.
	if pl := dp.made[i]; pl != nil {
		if pl.ID == "" {
			dp.r.Fail("a type without a name that mentions itself")
		}
		return pl
	}
	if depth > MaxTypeDepth {
		dp.r.Fail("types nest too deeply")
	}
	desc := &dp.descs[i]
	pl := &Plan{Kind: desc.Kind, Pkg: desc.Pkg, Name: desc.Name, Len: desc.Len, Reason: desc.Text, MinSize: desc.MinSize}
	dp.made[i] = pl
	if desc.Name != "" {
		pl.ID = strings.TrimPrefix(desc.Pkg+"."+desc.Name, ".")
	}
	dp.fillComponents(pl, desc, depth+1)
	if pl.ID == "" {
		checkIDLength(dp.r, pl)
		pl.ID = UnnamedID(pl)
	}
	return pl
}

// namedWithin returns the number of the named type behind a pointer, slice, array or map type i. It
// returns i if there is none.
func (dp *DescPlanner) namedWithin(i int) int {
	inner := i
	for range MaxTypeDepth {
		desc := &dp.descs[inner]
		if desc.Name != "" {
			return inner
		}
		if desc.Kind != Pointer && desc.Kind != Slice && desc.Kind != Array && desc.Kind != Map {
			break
		}
		inner = desc.Elem
	}
	return i
}

// fillComponents sets the properties of a plan that depend on its kind, such as elements and
// fields.
func (dp *DescPlanner) fillComponents(pl *Plan, desc *TypeDesc, depth int) {
	switch desc.Kind {
	case Interface, Function, Chan, Refused:
		pl.ID = desc.Text
	case Array, Slice, Pointer:
		pl.Elem = dp.plan(desc.Elem, depth)
	case Map:
		pl.Key, pl.Elem = dp.plan(desc.Key, depth), dp.plan(desc.Elem, depth)
	case Struct:
		for _, f := range desc.Fields {
			pl.Fields = append(pl.Fields, Field{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Plan: dp.plan(f.Type, depth)})
		}
	case Opaque:
		if rt := StdTypes[desc.Pkg+"."+desc.Name]; rt != nil {
			pl.Type, pl.Encoding = rt, PlanOfReflect(rt).Encoding
		}
	}
}
