package value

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
	r     *reader
	known []*plan // plans of the types whose numbers precede those of descs
	descs []typeDesc
	plans map[oldTypeKey]*plan
}

// oldTypeKey identifies a pair of a described type and a current type.
type oldTypeKey struct {
	number int
	now    *plan
}

// oldRootPlans returns the plans that decode roots whose types the data describes in a previous
// form. now has the plans of the current types.
func (d *decoder) oldRootPlans(now []*plan) []*plan {
	r := reader{data: d.data}
	if r.byte() != formatVersion || r.count(1) != len(now) {
		d.wrongType(now[0].id)
	}
	descs := r.readTypes(nil, r.int())
	r.checkTypes(descs)
	e := oldTypePlanner{r: &r, descs: descs, plans: map[oldTypeKey]*plan{}}
	out := make([]*plan, len(now))
	for i, pl := range now {
		n := r.int()
		if n >= len(descs) {
			r.fail("type number out of range")
		}
		out[i] = e.plan(n, pl)
		if out[i] == nil {
			d.wrongType(pl.id)
		}
	}
	finishAll(e.plans)
	return out
}

// plan returns the plan that decodes values of described type i into memory of the current type.
// It returns nil if the two types have nothing in common.
func (e *oldTypePlanner) plan(i int, now *plan) *plan {
	if i < len(e.known) {
		return e.known[i]
	}
	i -= len(e.known)
	if i >= len(e.descs) {
		e.r.fail("type number out of range")
	}
	d := &e.descs[i]
	if p := e.plans[oldTypeKey{i, now}]; p != nil {
		return p
	}
	p := &plan{kind: d.kind, pkg: d.pkg, name: d.name, rt: now.rt, typ: now.typ, id: now.id, len: now.len,
		opaque: now.opaque, reason: now.reason, standIn: now.standIn}
	e.plans[oldTypeKey{i, now}] = p
	if d.pkg != now.pkg || d.name != now.name {
		return nil
	}
	if d.kind == kRefused { // no value of this type was stored
		p.id = d.text
		return p
	}
	if d.kind != now.kind || d.kind == kArray && d.len != now.len {
		if d.pkg == declaredPath {
			w := typeWriter{known: e.known, descs: e.descs}
			w.unnamed(d)
			panic(&ChangedError{declaredName(now.id), "it was " + declaredName(w.b.String())})
		}
		return nil
	}
	if d.kind == kStruct {
		e.matchFields(p, d, now)
	}
	if now.elem != nil {
		p.elem = e.plan(d.elem, now.elem)
		if p.elem == nil {
			return nil
		}
	}
	if now.key != nil {
		p.key = e.plan(d.key, now.key)
		if p.key == nil {
			return nil
		}
	}
	if d.name == "" {
		p.id = unnamedID(p)
	}
	return p
}

// matchFields finds the fields of the described struct in the current struct.
func (e *oldTypePlanner) matchFields(p *plan, d *typeDesc, now *plan) {
	taken := make([]bool, len(now.fields))
	for _, f := range d.fields {
		at := -1
		for i, g := range now.fields {
			if at < 0 && !taken[i] && g.name == f.name && g.embedded == f.embedded {
				at = i
			}
		}
		if at < 0 {
			panic(&ChangedError{declaredName(now.id), "field " + f.name + " is gone"})
		}
		taken[at] = true
		pl := e.plan(f.typ, now.fields[at].plan)
		if pl == nil {
			w := typeWriter{known: e.known, descs: e.descs}
			w.write(f.typ)
			was := declaredName(w.b.String())
			panic(&ChangedError{declaredName(now.id), "field " + f.name + " was " + was + " and is " + declaredName(now.fields[at].plan.id)})
		}
		p.fields = append(p.fields, field{f.name, f.tag, f.embedded, now.fields[at].offset, pl})
	}
	if !namesKeepMeaning(p, now) {
		panic(&ChangedError{declaredName(now.id), "its protobuf fields have other numbers or another order, so only a program can convert it"})
	}
}

// declaredName returns a type for messages, without "main." before the types of the namespace.
func declaredName(id string) string { return strings.ReplaceAll(id, declaredPath+".", "") }

// DeclaredTypes returns the types of the namespace that an encoded unit mentions, including types
// in interfaces. For an instance of a generic type it returns the name of the generic type.
func DeclaredTypes(data []byte) (names []string, err error) {
	defer recoverError(&err)
	r := reader{data: data}
	if r.byte() != formatVersion {
		r.fail("unknown format version")
	}
	roots := r.count(1)
	descs := r.readTypes(nil, r.int())
	for range roots {
		r.int()
	}
	descs = r.readTypes(descs, r.int())
	for _, d := range descs {
		if d.pkg == declaredPath {
			name, _, _ := strings.Cut(d.name, "[")
			names = append(names, name)
		}
	}
	return names, nil
}
