package codec

import (
	"bytes"
	"cmp"
	"go/token"
	"go/types"
	"reflect"
	"slices"

	celljson "farm/internal/base/text/celljson"
)

// The caller of Decode supplies the types of the roots, but not those of the values in interfaces.
// This file gets these dynamic types from their descriptions in the unit. A typeMaker looks up
// named types in the tables of the standard library or in the engine, and makes unnamed types by
// reflection. Plan.Unfindable tells the encoder in advance which types a typeMaker without an
// engine cannot get.

// dynamicTypes reads the types that occur only in interfaces. It finds their Go types or makes
// them.
func (d *decoder) dynamicTypes(static *TypeTable) {
	n := d.Int()
	if n == 0 {
		return
	}
	from := d.Offset
	maker := typeMaker{dec: d, first: len(d.plans), descs: d.ReadTypes(nil, n)}
	maker.made = make([]*Plan, n)
	stored := d.Data[from:d.Offset]
	for i := range n {
		d.plans = append(d.plans, maker.plan(maker.first+i, 0))
	}
	// The table mentions the types of the roots only by their numbers. If one of them has changed,
	// a type that contains it needs the plan for its old form, although the table matches.
	needsOldForms := d.typesChanged && containChanged(static, d.plans[maker.first:])
	if !needsOldForms && matchesTable(static, d.plans[maker.first:], stored) {
		return
	}
	// A type may have changed since the value was encoded.
	d.typesChanged = true
	known := d.plans[:maker.first]
	planner := oldTypePlanner{r: &d.Reader, known: known, descs: maker.descs, plans: map[oldTypeKey]*Plan{}}
	_, planner.inProgram = d.codec.Engine.(ProgramEngine)
	for i, pl := range d.plans[maker.first:] {
		d.plans[maker.first+i] = planner.plan(maker.first+i, pl)
		if d.plans[maker.first+i] == nil {
			d.Fail("a type in an interface has another declaration")
		}
	}
	FinishAll(planner.plans)
	if !matchesTable(static, d.plans[maker.first:], stored) {
		d.Fail("a type in an interface has another declaration")
	}
}

// containChanged reports whether the given types contain one that the static table describes in
// another form.
func containChanged(static *TypeTable, list []*Plan) bool {
	seen := map[*Plan]bool{nil: true}
	for list = slices.Clone(list); len(list) > 0; list = list[1:] {
		pl := list[0]
		if seen[pl] {
			continue
		}
		seen[pl] = true
		if i, isStatic := static.Lookup(pl); isStatic && !bytes.Equal(static.appendType(nil, static.Plans[i]), static.appendType(nil, pl)) {
			return true
		}
		list = append(list, pl.Key, pl.Elem)
		for _, f := range pl.Fields {
			list = append(list, f.Plan)
		}
	}
	return false
}

// matchesTable reports whether data is the encoded table of the given types, after the static
// types.
func matchesTable(static *TypeTable, list []*Plan, data []byte) bool {
	table := NewTable(static)
	for _, pl := range list {
		table.Add(pl)
	}
	return bytes.Equal(table.Data, data)
}

// typeMaker finds or makes the types that encoded bytes describe.
type typeMaker struct {
	dec   *decoder // has the engine and the known types, and reports errors
	first int      // number of the first described type; the types before it are known
	descs []TypeDesc
	made  []*Plan // the plans of descs; nil until they are made
	// By type number: the plans that were found inside other types. findAsComponent fills it.
	components map[int]*Plan
}

// plan returns the plan of type i. It tries each way to get the type, and fails if none succeeds.
func (m *typeMaker) plan(i, depth int) *Plan {
	if i >= m.first+len(m.descs) || depth > MaxTypeDepth {
		m.dec.Fail("a type that does not exist")
	}
	if i < m.first {
		return m.dec.plans[i]
	}
	desc := &m.descs[i-m.first]
	if pl := m.made[i-m.first]; pl != nil {
		return pl
	}
	if desc.state == visiting {
		m.dec.Fail("a type without a name that mentions itself")
	}
	desc.state = visiting
	var pl *Plan
	if desc.Name != "" {
		pl = m.named(i, desc)
	} else {
		pl = m.fromEngine(i)
		if pl == nil && !canMake(desc) {
			pl = m.findAsComponent(i)
		}
		if pl == nil {
			pl = m.unnamed(desc, depth)
		}
	}
	m.made[i-m.first] = pl
	return pl
}

// named finds a named type in the standard library or asks the engine for it.
func (m *typeMaker) named(i int, desc *TypeDesc) *Plan {
	if desc.Pkg == "" && desc.Name == "error" {
		return PlanOfReflect(ErrorType)
	}
	_, inProgram := m.dec.codec.Engine.(ProgramEngine)
	// Cells have a json.RawMessage of their own.
	if m.dec.codec.Engine != nil && !inProgram && desc.Pkg == celljson.Path && desc.Name == "RawMessage" {
		return PlanOfReflect(reflect.TypeFor[celljson.RawMessage]())
	}
	if rt := StdTypes[desc.Pkg+"."+desc.Name]; rt != nil {
		return PlanOfReflect(rt)
	}
	// A FuncEngine boxes the values of exported types, so it must also supply their static types.
	_, isFuncEngine := m.dec.codec.Engine.(FuncEngine)
	needsStaticType := isFuncEngine && token.IsExported(desc.Name)
	if rt := ErrorTypes()[desc.Pkg+"."+desc.Name]; rt != nil && !needsStaticType {
		return PlanOfReflect(rt)
	}
	if e := m.dec.codec.Engine; e != nil {
		t, rt, err := e.Named(desc.Pkg, desc.Name)
		if err != nil {
			if pl := m.findAsComponent(i); pl != nil {
				return pl
			}
			m.dec.Fail("type %s.%s: %v", desc.Pkg, desc.Name, err)
		}
		if t != nil {
			return ExtendedPlanOf(t, rt)
		}
		return PlanOfReflect(rt)
	}
	m.dec.Fail("type %s.%s cannot be found", desc.Pkg, desc.Name)
	return nil
}

// canMake reports whether reflection can make an unnamed type from its components.
func canMake(desc *TypeDesc) bool {
	switch desc.Kind {
	case Struct:
		return !slices.ContainsFunc(desc.Fields, func(f FieldDesc) bool { return f.Embedded || !token.IsExported(f.Name) })
	case Interface:
		return desc.Text == "any"
	case Function, Chan, Refused, UnsafePointer:
		return false
	}
	return true
}

// findAsComponent returns the plan that type i has as an element or field of another type, or nil
// if it is no such component. That is the only way to find the type of some fields, such as a
// function, an instance of a generic type, or a private type of the standard library.
//
// A table lists every type that its types mention, each after the first type that mentions it. So
// the decoder only needs to find the outermost types by their descriptions. The declared types take
// precedence, wherever they are in the table.
func (m *typeMaker) findAsComponent(i int) *Plan {
	if m.dec.codec.Engine == nil {
		return nil
	}
	if m.components == nil {
		m.components = map[int]*Plan{}
		m.recordComponentsOfDeclared()
	}
	if m.components[i] == nil {
		for j, pl := range m.made {
			m.recordComponents(m.first+j, pl)
		}
	}
	return m.components[i]
}

// recordComponentsOfDeclared calls recordComponents for the types that the namespace declares.
func (m *typeMaker) recordComponentsOfDeclared() {
	for j, desc := range m.descs {
		if desc.Pkg != DeclaredPath {
			continue
		}
		if t, rt, err := m.dec.codec.Engine.Named(desc.Pkg, desc.Name); err == nil && t != nil {
			m.recordComponents(m.first+j, ExtendedPlanOf(t, rt))
		}
	}
}

// recordComponents records that type i has a plan, and does the same for its components.
func (m *typeMaker) recordComponents(i int, pl *Plan) {
	if i < m.first || i >= m.first+len(m.descs) || pl == nil || m.components[i] != nil {
		return
	}
	desc := &m.descs[i-m.first]
	if desc.Kind != pl.Kind || desc.Name != pl.Name {
		return
	}
	m.components[i] = pl
	m.recordComponents(desc.Key, pl.Key)
	m.recordComponents(desc.Elem, pl.Elem)
	for _, f := range desc.Fields {
		if k := slices.IndexFunc(pl.Fields, func(g Field) bool { return g.Name == f.Name }); k >= 0 {
			m.recordComponents(f.Type, pl.Fields[k].Plan)
		}
	}
}

// unnamed makes an unnamed type by reflection.
func (m *typeMaker) unnamed(desc *TypeDesc, depth int) *Plan {
	p := &Plan{Kind: desc.Kind, Len: desc.Len}
	planOf := func(i int) *Plan { return m.plan(i, depth+1) }
	switch desc.Kind {
	case Slice:
		p.Elem = planOf(desc.Elem)
		p.Type = reflect.SliceOf(p.Elem.Type)
	case Pointer:
		p.Elem = planOf(desc.Elem)
		p.Type = reflect.PointerTo(p.Elem.Type)
	case Map:
		p.Key, p.Elem = planOf(desc.Key), planOf(desc.Elem)
		if !p.Key.Type.Comparable() {
			m.dec.Fail("a map with keys of type %s", ShortID(p.Key))
		}
		p.Type = reflect.MapOf(p.Key.Type, p.Elem.Type)
	case Array:
		p.Elem = planOf(desc.Elem)
		p.Type = m.arrayOf(p.Len, p.Elem.Type)
	case Struct:
		m.structType(p, desc, planOf)
	case Interface:
		if desc.Text != "any" {
			m.dec.Fail("an interface without a name")
		}
		return PlanOfReflect(AnyType)
	default:
		if int(desc.Kind) >= len(BasicTypes) || BasicTypes[desc.Kind] == nil {
			m.dec.Fail("an unknown kind of type")
		}
		p.Type = BasicTypes[desc.Kind]
	}
	checkIDLength(&m.dec.Reader, p)
	p.ID = UnnamedID(p)
	p.Static = staticType(p)
	p.Finish()
	return p
}

// checkIDLength limits the text of a type that is read from bytes. Types that mention each other
// twice double their text at every level.
func checkIDLength(r *Reader, p *Plan) {
	n := 0
	for _, f := range p.Fields {
		n += len(f.Plan.ID) + len(f.Name) + len(f.Tag)
	}
	if p.Key != nil {
		n += len(p.Key.ID)
	}
	if p.Elem != nil {
		n += len(p.Elem.ID)
	}
	if n > maxTypeID {
		r.Fail("a type of more than %d bytes of text", maxTypeID)
	}
}

// maxArrayBytes limits the memory of an array or struct type in an interface, in bytes.
const maxArrayBytes = 1 << 30

func (m *typeMaker) arrayOf(n int, elem reflect.Type) reflect.Type {
	if size := int(elem.Size()); size > 0 && n > maxArrayBytes/size {
		m.dec.Fail("an array of %d elements", n)
	}
	return reflect.ArrayOf(n, elem)
}

// structType completes the plan of an unnamed struct. planOf returns the plan of a type number.
func (m *typeMaker) structType(p *Plan, desc *TypeDesc, planOf func(int) *Plan) {
	var fields []reflect.StructField
	for _, f := range desc.Fields {
		pl := planOf(f.Type)
		if f.Embedded || !token.IsIdentifier(f.Name) || !token.IsExported(f.Name) {
			m.dec.Fail("a struct without a name with field %q", f.Name)
		}
		fields = append(fields, reflect.StructField{Name: f.Name, Type: pl.Type, Tag: reflect.StructTag(celljson.RuntimeTag(f.Tag))})
		p.Fields = append(p.Fields, Field{Name: f.Name, Tag: f.Tag, Plan: pl})
	}
	p.Type = m.makeStruct(fields)
	for i := range p.Fields {
		p.Fields[i].Offset = p.Type.Field(i).Offset
	}
}

func (m *typeMaker) makeStruct(fields []reflect.StructField) (t reflect.Type) {
	defer func() { // StructOf panics if it does not accept the fields
		if r := recover(); r != nil {
			m.dec.Fail("a struct type that cannot be made: %v", r)
		}
	}()
	size := uintptr(0)
	for _, f := range fields {
		size += f.Type.Size()
		if size > maxArrayBytes {
			m.dec.Fail("a struct of %d bytes", size)
		}
	}
	return reflect.StructOf(fields)
}

// staticType returns the static type of an unnamed plan, or nil if its components have no static
// types.
func staticType(p *Plan) types.Type {
	switch {
	case p.Kind.isBasic():
		for bk, k := range basicKinds {
			if k == p.Kind {
				return types.Typ[bk]
			}
		}
	case p.Kind == Struct:
		return staticStruct(p.Fields)
	case p.Elem == nil || p.Elem.Static == nil:
		return nil
	case p.Kind == Pointer:
		return types.NewPointer(p.Elem.Static)
	case p.Kind == Slice:
		return types.NewSlice(p.Elem.Static)
	case p.Kind == Array:
		return types.NewArray(p.Elem.Static, int64(p.Len))
	case p.Kind == Map && p.Key.Static != nil:
		return types.NewMap(p.Key.Static, p.Elem.Static)
	}
	return nil
}

// staticStruct is staticType for a struct, whose fields are exported and not embedded.
func staticStruct(fields []Field) types.Type {
	var vars []*types.Var
	var tags []string
	for _, f := range fields {
		if f.Plan.Static == nil {
			return nil
		}
		const embedded = false
		vars = append(vars, types.NewField(token.NoPos, nil, f.Name, f.Plan.Static, embedded))
		tags = append(tags, f.Tag)
	}
	return types.NewStruct(vars, tags)
}

// Unfindable returns the id of a type that a decoding process could not find: this type or one
// inside it. It returns "" if there is none.
func (pl *Plan) Unfindable() string {
	pl.unfindableOnce.Do(func() { pl.unfindableID = pl.computeUnfindable() })
	return pl.unfindableID
}

func (pl *Plan) computeUnfindable() string {
	if pl.Name != "" {
		rt := cmp.Or(StdTypes[pl.ID], ErrorTypes()[pl.ID])
		// A type in jsonTypeNames has the stored name of another Go type, which the decoder finds.
		renamed := rt != nil && jsonTypeNames[pl.Type] != ""
		if rt == pl.Type || renamed || pl.Type == ErrorType {
			return ""
		}
		return pl.ID
	}
	switch pl.Kind {
	case Array, Slice, Pointer:
		return pl.Elem.Unfindable()
	case Map:
		if id := pl.Key.Unfindable(); id != "" {
			return id
		}
		return pl.Elem.Unfindable()
	case Struct:
		for _, f := range pl.Fields {
			if f.Embedded || !token.IsExported(f.Name) {
				return ShortID(pl)
			}
			if id := f.Plan.Unfindable(); id != "" {
				return id
			}
		}
	case Interface:
		if pl.Type != AnyType {
			return ShortID(pl)
		}
	case Function, Chan, Refused, UnsafePointer:
		return ShortID(pl)
	}
	return ""
}

// RestoresType reports whether Decode gets a type back from its description with the given engine.
func RestoresType(engine Engine, p *Plan) bool {
	table := NewTable(nil)
	table.Add(p)
	// Encode the type as a list of dynamic types, and decode that list.
	description := writer{}
	description.uint(uint64(len(table.Plans)))
	d := decoder{Reader: Reader{Data: append(description.out, table.Data...)}, codec: Codec{Engine: engine}}
	err := Caught(func() { d.dynamicTypes(NewTable(nil)) })
	return err == nil && d.plans[0].Type == p.Type
}
