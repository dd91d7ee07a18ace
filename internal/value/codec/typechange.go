package codec

import "strings"

// A namespace can change a type while variables hold values of it. Their bytes describe the
// previous type. If the type has only gained fields, the description becomes a plan that decodes
// the previous fields into memory of the new type. The new fields are zero.

// ChangedError is returned by Decode if the type of a value has changed since it was encoded,
// other than by new fields.
type ChangedError struct {
	Type   string // "Trade"
	Reason string // for example "field Qty is gone"
}

func (e *ChangedError) Error() string { return "type " + e.Type + " has changed: " + e.Reason }

// oldTypePlanner makes plans that decode values of previous types into memory of the current
// types.
type oldTypePlanner struct {
	r     *Reader
	known []*Plan // the types of the roots, which are already planned; descs continues their numbering
	descs []TypeDesc
	plans map[oldTypeKey]*Plan

	inProgram bool // the engine is a program, which has a slower conversion for the units that Decode refuses
}

// oldTypeKey identifies a pair of a described type and a current type.
type oldTypeKey struct {
	number  int
	current *Plan
}

// oldRootPlans returns the plans that decode roots whose types the data describes in a previous
// form. current has the plans of the roots' present types.
func (d *decoder) oldRootPlans(current []*Plan) []*Plan {
	r := Reader{Data: d.Data}
	if r.Byte() != formatVersion || r.Count(1) != len(current) { // the number of roots
		d.failWrongType(current[0].ID)
	}
	descs := r.ReadTypes(nil, r.Int())
	r.checkTypes(descs, len(r.Data))
	planner := oldTypePlanner{r: &r, descs: descs, plans: map[oldTypeKey]*Plan{}}
	plans := make([]*Plan, len(current))
	for i, pl := range current {
		number := r.Int()
		if number >= len(descs) {
			r.Fail("type number out of range")
		}
		plans[i] = planner.plan(number, pl)
		if plans[i] == nil {
			d.failWrongType(pl.ID)
		}
	}
	FinishAll(planner.plans)
	return plans
}

// plan returns the plan that decodes values of described type i into memory of the current type. It
// returns nil if that is impossible, and panics with a *ChangedError if it can name the change.
func (o *oldTypePlanner) plan(i int, current *Plan) *Plan {
	if i < len(o.known) {
		if o.needsConversion(i, current) || !(layouts{}).agree(o.known[i], current) {
			return nil
		}
		return o.known[i]
	}
	i -= len(o.known)
	if i >= len(o.descs) {
		o.r.Fail("type number out of range")
	}
	desc := &o.descs[i]
	if p := o.plans[oldTypeKey{number: i, current: current}]; p != nil {
		return p
	}
	p := &Plan{Kind: desc.Kind, Pkg: desc.Pkg, Name: desc.Name, Type: current.Type, Static: current.Static, ID: current.ID, Len: current.Len,
		Encoding: current.Encoding, Reason: current.Reason, standIn: current.standIn}
	o.plans[oldTypeKey{number: i, current: current}] = p
	// A type with another name is another type.
	if desc.Pkg != current.Pkg || desc.Name != current.Name {
		return nil
	}
	if desc.Kind == Refused { // no value of this type was stored
		p.ID = desc.Text
		return p
	}
	if desc.Kind != current.Kind || (desc.Kind == Array && desc.Len != current.Len) {
		return o.mismatch(desc, current)
	}
	if desc.Kind == Struct {
		o.matchFields(p, desc, current)
	}
	if current.Elem != nil {
		p.Elem = o.plan(desc.Elem, current.Elem)
		if p.Elem == nil {
			return o.mismatch(desc, current)
		}
	}
	if current.Key != nil {
		p.Key = o.plan(desc.Key, current.Key)
		if p.Key == nil {
			return o.mismatch(desc, current)
		}
	}
	if desc.Name == "" {
		p.ID = UnnamedID(p)
		p.reshaped = desc.Kind == Struct && p.ID != current.ID
	}
	return p
}

// mismatch is the result of plan for a type whose form has changed. It panics with a *ChangedError
// if the namespace declares the type. Otherwise it returns nil, so that an outer type reports the
// change.
func (o *oldTypePlanner) mismatch(desc *TypeDesc, current *Plan) *Plan {
	if desc.Pkg == DeclaredPath {
		w := typeWriter{known: o.known, descs: o.descs}
		w.unnamed(desc)
		panic(&ChangedError{Type: DeclaredName(current.ID), Reason: "it was " + DeclaredName(w.b.String())})
	}
	return nil
}

// needsConversion reports whether a known type must count as different from the current type, even
// if their layouts agree. That holds in a program if their ids differ: otherwise a *float64 and a
// *Euros could share their target, which Encode would refuse at the end of each call. A cell needs
// no such test: it gets the refusal of Encode before its change of the types is stored, and so
// keeps its old types.
func (o *oldTypePlanner) needsConversion(i int, current *Plan) bool {
	return o.inProgram && o.known[i].ID != current.ID
}

// fieldPlan is like plan for a field of a struct. If the stored type is a known struct, it may be
// smaller than the field's present type, because the outer struct decides the size.
func (o *oldTypePlanner) fieldPlan(i int, current *Plan) *Plan {
	areStructs := i < len(o.known) && o.known[i].Kind == Struct && current.Kind == Struct
	mayStay := areStructs && current.Name == "" && !o.needsConversion(i, current)
	if mayStay && (layouts{}).fieldsAgree(o.known[i], current) {
		return o.known[i]
	}
	return o.plan(i, current)
}

// matchFields gives p the fields of the described struct, at their offsets in the current struct.
func (o *oldTypePlanner) matchFields(p *Plan, desc *TypeDesc, current *Plan) {
	taken := make([]bool, len(current.Fields)) // several fields can have the name _
	for _, stored := range desc.Fields {
		match := -1
		for i, candidate := range current.Fields {
			if !taken[i] && candidate.Name == stored.Name && candidate.Embedded == stored.Embedded {
				match = i
				break
			}
		}
		if match < 0 {
			panic(&ChangedError{Type: DeclaredName(current.ID), Reason: "field " + stored.Name + " is gone"})
		}
		taken[match] = true
		fieldPlan := o.fieldPlan(stored.Type, current.Fields[match].Plan)
		if fieldPlan == nil {
			w := typeWriter{known: o.known, descs: o.descs}
			w.write(stored.Type)
			was := DeclaredName(w.b.String())
			panic(&ChangedError{Type: DeclaredName(current.ID), Reason: "field " + stored.Name + " was " + was + " and is " + DeclaredName(current.Fields[match].Plan.ID)})
		}
		p.Fields = append(p.Fields, Field{Name: stored.Name, Tag: stored.Tag, Embedded: stored.Embedded,
			Offset: current.Fields[match].Offset, Plan: fieldPlan})
	}
	if !NamesKeepMeaning(p, current) {
		panic(&ChangedError{Type: DeclaredName(current.ID), Reason: "its protobuf fields have other numbers or another order, so only a program can convert it"})
	}
}

// DeclaredName returns a type for messages, without "main." before the types of the namespace.
func DeclaredName(id string) string { return strings.ReplaceAll(id, DeclaredPath+".", "") }

// DeclaredTypes returns the types of the namespace that an encoded unit mentions, including types
// in interfaces. For an instance of a generic type it returns the name of the generic type.
func DeclaredTypes(data []byte) (names []string, err error) {
	defer RecoverError(&err)
	r := Reader{Data: data}
	if r.Byte() != formatVersion {
		r.Fail("unknown format version")
	}
	roots := r.Count(1)
	descs := r.ReadTypes(nil, r.Int())
	for range roots { // skips the type numbers of the roots
		r.Int()
	}
	descs = r.ReadTypes(descs, r.Int())
	for _, desc := range descs {
		if desc.Pkg == DeclaredPath {
			name, _, _ := strings.Cut(desc.Name, "[")
			names = append(names, name)
		}
	}
	return names, nil
}
