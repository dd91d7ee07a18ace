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
	known []*Plan // plans of the first types; descs continues their numbering
	descs []TypeDesc
	plans map[oldTypeKey]*Plan

	inProgram bool // the engine is a program, which converts a unit if Decode refuses it
}

// oldTypeKey identifies a pair of a described type and a current type.
type oldTypeKey struct {
	number int
	now    *Plan
}

// oldRootPlans returns the plans that decode roots whose types the data describes in a previous
// form. now has the plans of the current types.
func (d *decoder) oldRootPlans(now []*Plan) []*Plan {
	r := Reader{Data: d.Data}
	if r.Byte() != formatVersion || r.Count(1) != len(now) {
		d.wrongType(now[0].ID)
	}
	descs := r.ReadTypes(nil, r.Int())
	r.checkTypes(descs, len(r.Data))
	e := oldTypePlanner{r: &r, descs: descs, plans: map[oldTypeKey]*Plan{}}
	out := make([]*Plan, len(now))
	for i, pl := range now {
		n := r.Int()
		if n >= len(descs) {
			r.Fail("type number out of range")
		}
		out[i] = e.plan(n, pl)
		if out[i] == nil {
			d.wrongType(pl.ID)
		}
	}
	FinishAll(e.plans)
	return out
}

// plan returns the plan that decodes values of described type i into memory of the current type.
// It returns nil if the two types have nothing in common.
func (e *oldTypePlanner) plan(i int, now *Plan) *Plan {
	if i < len(e.known) {
		if e.needsConversion(i, now) || !(layouts{}).agree(e.known[i], now) {
			return nil
		}
		return e.known[i]
	}
	i -= len(e.known)
	if i >= len(e.descs) {
		e.r.Fail("type number out of range")
	}
	d := &e.descs[i]
	if p := e.plans[oldTypeKey{i, now}]; p != nil {
		return p
	}
	p := &Plan{Kind: d.Kind, Pkg: d.Pkg, Name: d.Name, Type: now.Type, Static: now.Static, ID: now.ID, Len: now.Len,
		Encoding: now.Encoding, Reason: now.Reason, standIn: now.standIn}
	e.plans[oldTypeKey{i, now}] = p
	// A type with another name is another type.
	if d.Pkg != now.Pkg || d.Name != now.Name {
		return nil
	}
	if d.Kind == Refused { // no value of this type was stored
		p.ID = d.Text
		return p
	}
	if d.Kind != now.Kind || (d.Kind == Array && d.Len != now.Len) {
		return e.misfit(d, now)
	}
	if d.Kind == Struct {
		e.matchFields(p, d, now)
	}
	if now.Elem != nil {
		p.Elem = e.plan(d.Elem, now.Elem)
		if p.Elem == nil {
			return e.misfit(d, now)
		}
	}
	if now.Key != nil {
		p.Key = e.plan(d.Key, now.Key)
		if p.Key == nil {
			return e.misfit(d, now)
		}
	}
	if d.Name == "" {
		p.ID = UnnamedID(p)
		p.reshaped = d.Kind == Struct && p.ID != now.ID
	}
	return p
}

// misfit is the result of plan for a type whose form has changed. It panics with a *ChangedError if
// the namespace declares the type. Otherwise it returns nil, so that an outer type reports the
// change.
func (e *oldTypePlanner) misfit(d *TypeDesc, now *Plan) *Plan {
	if d.Pkg == DeclaredPath {
		w := typeWriter{known: e.known, descs: e.descs}
		w.unnamed(d)
		panic(&ChangedError{DeclaredName(now.ID), "it was " + DeclaredName(w.b.String())})
	}
	return nil
}

// needsConversion reports whether a program must convert a known type even if the layouts agree.
// Otherwise a *float64 and a *Euros could share their target, which Encode would refuse at the end
// of each call. A cell needs no such test: it gets the refusal of Encode before its change of the
// types is stored, and so keeps its old types.
func (e *oldTypePlanner) needsConversion(i int, now *Plan) bool {
	return e.inProgram && e.known[i].ID != now.ID
}

// fieldPlan is like plan for a field of a struct. If the stored type is a known struct, it may be
// smaller than the field's present type, because the outer struct decides the size.
func (e *oldTypePlanner) fieldPlan(i int, now *Plan) *Plan {
	areStructs := i < len(e.known) && e.known[i].Kind == Struct && now.Kind == Struct
	mayStay := areStructs && now.Name == "" && !e.needsConversion(i, now)
	if mayStay && (layouts{}).fieldsAgree(e.known[i], now) {
		return e.known[i]
	}
	return e.plan(i, now)
}

// matchFields finds the fields of the described struct in the current struct.
func (e *oldTypePlanner) matchFields(p *Plan, d *TypeDesc, now *Plan) {
	taken := make([]bool, len(now.Fields))
	for _, f := range d.Fields {
		at := -1
		for i, g := range now.Fields {
			if at < 0 && !taken[i] && g.Name == f.Name && g.Embedded == f.Embedded {
				at = i
			}
		}
		if at < 0 {
			panic(&ChangedError{DeclaredName(now.ID), "field " + f.Name + " is gone"})
		}
		taken[at] = true
		pl := e.fieldPlan(f.Type, now.Fields[at].Plan)
		if pl == nil {
			w := typeWriter{known: e.known, descs: e.descs}
			w.write(f.Type)
			was := DeclaredName(w.b.String())
			panic(&ChangedError{DeclaredName(now.ID), "field " + f.Name + " was " + was + " and is " + DeclaredName(now.Fields[at].Plan.ID)})
		}
		p.Fields = append(p.Fields, Field{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Offset: now.Fields[at].Offset, Plan: pl})
	}
	if !NamesKeepMeaning(p, now) {
		panic(&ChangedError{DeclaredName(now.ID), "its protobuf fields have other numbers or another order, so only a program can convert it"})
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
	for _, d := range descs {
		if d.Pkg == DeclaredPath {
			name, _, _ := strings.Cut(d.Name, "[")
			names = append(names, name)
		}
	}
	return names, nil
}
