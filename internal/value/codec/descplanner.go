package codec

import "strings"

// DescPlanner makes plans from type descriptions. The plans have no Go types, so they can only
// encode values.
type DescPlanner struct {
	r     *Reader
	descs []TypeDesc
	made  []*Plan
}

// NewDescPlanner returns a planner for the types that a reader has read.
func NewDescPlanner(r *Reader, descs []TypeDesc) DescPlanner {
	return DescPlanner{r: r, descs: descs, made: make([]*Plan, len(descs))}
}

// PlanOf returns the plan of the type with a number. It panics with a *CorruptError.
func (m *DescPlanner) PlanOf(number int) *Plan { return m.plan(number, 0) }

func (m *DescPlanner) plan(i, depth int) *Plan {
	if m.made[i] == nil && depth <= MaxTypeDepth {
		if named := m.namedWithin(i); named != i { // plan the named type first, because it can mention type i
			m.plan(named, depth+1)
		}
	}
	// A plan without an id is still being built, and has no name that could end the recursion.
	if p := m.made[i]; p != nil {
		if p.ID == "" {
			m.r.Fail("a type without a name that mentions itself")
		}
		return p
	}
	if depth > MaxTypeDepth {
		m.r.Fail("types nest too deeply")
	}
	d := &m.descs[i]
	p := &Plan{Kind: d.Kind, Pkg: d.Pkg, Name: d.Name, Len: d.Len, Reason: d.Text, MinSize: d.MinSize}
	m.made[i] = p
	if d.Name != "" {
		p.ID = strings.TrimPrefix(d.Pkg+"."+d.Name, ".")
	}
	m.fillComponents(p, d, depth+1)
	if p.ID == "" {
		checkID(m.r, p)
		p.ID = UnnamedID(p)
	}
	return p
}

// namedWithin returns the number of the named type behind a pointer, slice, array or map type i. It
// returns i if there is none.
func (m *DescPlanner) namedWithin(i int) int {
	at := i
	for range MaxTypeDepth {
		d := &m.descs[at]
		if d.Name != "" {
			return at
		}
		if d.Kind != Pointer && d.Kind != Slice && d.Kind != Array && d.Kind != Map {
			break
		}
		at = d.Elem
	}
	return i
}

func (m *DescPlanner) fillComponents(p *Plan, d *TypeDesc, depth int) {
	switch d.Kind {
	case Interface, Function, Chan, Refused:
		p.ID = d.Text
	case Array, Slice, Pointer:
		p.Elem = m.plan(d.Elem, depth)
	case Map:
		p.Key, p.Elem = m.plan(d.Key, depth), m.plan(d.Elem, depth)
	case Struct:
		for _, f := range d.Fields {
			p.Fields = append(p.Fields, Field{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Plan: m.plan(f.Type, depth)})
		}
	case Opaque:
		if rt := StdTypes[d.Pkg+"."+d.Name]; rt != nil {
			p.Type, p.Encoding = rt, PlanOfReflect(rt).Encoding
		}
	}
}
