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

// dynamicTypes reads the types that occur only in interfaces. It finds their Go types or makes
// them.
func (d *decoder) dynamicTypes(static *TypeTable) {
	n := d.Int()
	if n == 0 {
		return
	}
	from := d.Offset
	m := typeMaker{d: d, base: len(d.plans), descs: d.ReadTypes(nil, n)}
	m.made = make([]*Plan, n)
	read := d.Data[from:d.Offset]
	for i := range n {
		d.plans = append(d.plans, m.plan(m.base+i, 0))
	}
	if matchesTable(static, d.plans[m.base:], read) {
		return
	}
	// A type may have changed since the value was encoded.
	d.retyped = true
	known := d.plans[:m.base]
	e := oldTypePlanner{r: &d.Reader, known: known, descs: m.descs, plans: map[oldTypeKey]*Plan{}}
	_, e.inProgram = d.codec.Engine.(ProgramEngine)
	for i, pl := range d.plans[m.base:] {
		d.plans[m.base+i] = e.plan(m.base+i, pl)
		if d.plans[m.base+i] == nil {
			d.Fail("a type in an interface has another declaration")
		}
	}
	FinishAll(e.plans)
	if !matchesTable(static, d.plans[m.base:], read) {
		d.Fail("a type in an interface has another declaration")
	}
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
	d     *decoder
	base  int // number of the first described type; the types before it are known
	descs []TypeDesc
	made  []*Plan
	// By type number: the plans that were found inside other types; nil before the first call of
	// part.
	parts map[int]*Plan
}

// plan returns the plan of type i.
func (m *typeMaker) plan(i, depth int) *Plan {
	if i >= m.base+len(m.descs) || depth > MaxTypeDepth {
		m.d.Fail("a type that does not exist")
	}
	if i < m.base {
		return m.d.plans[i]
	}
	desc := &m.descs[i-m.base]
	if pl := m.made[i-m.base]; pl != nil {
		return pl
	}
	if desc.state == visiting {
		m.d.Fail("a type without a name that mentions itself")
	}
	desc.state = visiting
	var pl *Plan
	if desc.Name != "" {
		pl = m.named(i, desc)
	} else {
		pl = m.fromEngine(i)
		if pl == nil && !canMake(desc) {
			pl = m.part(i)
		}
		if pl == nil {
			pl = m.unnamed(desc, depth)
		}
	}
	m.made[i-m.base] = pl
	return pl
}

// named finds a named type in the standard library or asks the engine for it.
func (m *typeMaker) named(i int, desc *TypeDesc) *Plan {
	if desc.Pkg == "" && desc.Name == "error" {
		return PlanOfReflect(ErrorType)
	}
	_, inProgram := m.d.codec.Engine.(ProgramEngine)
	// Cells have a json.RawMessage of their own.
	if m.d.codec.Engine != nil && !inProgram && desc.Pkg == celljson.Path && desc.Name == "RawMessage" {
		return PlanOfReflect(reflect.TypeFor[celljson.RawMessage]())
	}
	if rt := StdTypes[desc.Pkg+"."+desc.Name]; rt != nil {
		return PlanOfReflect(rt)
	}
	// A FuncEngine boxes the values of exported types, so it must also supply their static types.
	_, findsExported := m.d.codec.Engine.(FuncEngine)
	boxed := findsExported && token.IsExported(desc.Name)
	if rt := ErrorTypes()[desc.Pkg+"."+desc.Name]; rt != nil && !boxed {
		return PlanOfReflect(rt)
	}
	if e := m.d.codec.Engine; e != nil {
		t, rt, err := e.Named(desc.Pkg, desc.Name)
		if err != nil {
			if pl := m.part(i); pl != nil {
				return pl
			}
			m.d.Fail("type %s.%s: %v", desc.Pkg, desc.Name, err)
		}
		if t != nil {
			return ExtendedPlanOf(t, rt)
		}
		return PlanOfReflect(rt)
	}
	m.d.Fail("type %s.%s cannot be found", desc.Pkg, desc.Name)
	return nil
}

// canMake reports whether reflection can make an unnamed type from its parts.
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

// part returns the plan that type i has as a part of another type, or nil if it is no such part.
// That is the only way to find the type of some fields, such as a function, an instance of a
// generic type, or a private type of the standard library.
//
// A table lists every type that its types mention, each after the first type that mentions it. So
// the decoder only needs to find the outermost types by their descriptions. The declared types take
// precedence, wherever they are in the table.
func (m *typeMaker) part(i int) *Plan {
	if m.d.codec.Engine == nil {
		return nil
	}
	if m.parts == nil {
		m.parts = map[int]*Plan{}
		m.recordPartsOfDeclared()
	}
	if m.parts[i] == nil {
		for j, pl := range m.made {
			m.recordParts(m.base+j, pl)
		}
	}
	return m.parts[i]
}

// recordPartsOfDeclared calls recordParts for the types that the namespace declares.
func (m *typeMaker) recordPartsOfDeclared() {
	for j, desc := range m.descs {
		if desc.Pkg != DeclaredPath {
			continue
		}
		if t, rt, err := m.d.codec.Engine.Named(desc.Pkg, desc.Name); err == nil && t != nil {
			m.recordParts(m.base+j, ExtendedPlanOf(t, rt))
		}
	}
}

// recordParts records that type i has a plan, and does the same for its parts.
func (m *typeMaker) recordParts(i int, pl *Plan) {
	if i < m.base || i >= m.base+len(m.descs) || pl == nil || m.parts[i] != nil {
		return
	}
	desc := &m.descs[i-m.base]
	if desc.Kind != pl.Kind || desc.Name != pl.Name {
		return
	}
	m.parts[i] = pl
	m.recordParts(desc.Key, pl.Key)
	m.recordParts(desc.Elem, pl.Elem)
	for _, f := range desc.Fields {
		if k := slices.IndexFunc(pl.Fields, func(g Field) bool { return g.Name == f.Name }); k >= 0 {
			m.recordParts(f.Type, pl.Fields[k].Plan)
		}
	}
}

// unnamed makes an unnamed type by reflection.
func (m *typeMaker) unnamed(desc *TypeDesc, depth int) *Plan {
	p := &Plan{Kind: desc.Kind, Len: desc.Len}
	next := func(i int) *Plan { return m.plan(i, depth+1) }
	switch desc.Kind {
	case Slice:
		p.Elem = next(desc.Elem)
		p.Type = reflect.SliceOf(p.Elem.Type)
	case Pointer:
		p.Elem = next(desc.Elem)
		p.Type = reflect.PointerTo(p.Elem.Type)
	case Map:
		p.Key, p.Elem = next(desc.Key), next(desc.Elem)
		if !p.Key.Type.Comparable() {
			m.d.Fail("a map with keys of type %s", ShortID(p.Key))
		}
		p.Type = reflect.MapOf(p.Key.Type, p.Elem.Type)
	case Array:
		p.Elem = next(desc.Elem)
		p.Type = m.arrayOf(p.Len, p.Elem.Type)
	case Struct:
		m.structType(p, desc, next)
	case Interface:
		if desc.Text != "any" {
			m.d.Fail("an interface without a name")
		}
		return PlanOfReflect(AnyType)
	default:
		if int(desc.Kind) >= len(BasicTypes) || BasicTypes[desc.Kind] == nil {
			m.d.Fail("an unknown kind of type")
		}
		p.Type = BasicTypes[desc.Kind]
	}
	checkID(&m.d.Reader, p)
	p.ID = UnnamedID(p)
	p.Static = staticType(p)
	p.Finish()
	return p
}

// checkID limits the text of a type that is read from bytes. Types that mention each other twice
// double their text at every level.
func checkID(r *Reader, p *Plan) {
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
		m.d.Fail("an array of %d elements", n)
	}
	return reflect.ArrayOf(n, elem)
}

func (m *typeMaker) structType(p *Plan, desc *TypeDesc, next func(int) *Plan) {
	var fs []reflect.StructField
	for _, f := range desc.Fields {
		pl := next(f.Type)
		if f.Embedded || !token.IsIdentifier(f.Name) || !token.IsExported(f.Name) {
			m.d.Fail("a struct without a name with field %q", f.Name)
		}
		fs = append(fs, reflect.StructField{Name: f.Name, Type: pl.Type, Tag: reflect.StructTag(celljson.RuntimeTag(f.Tag))})
		p.Fields = append(p.Fields, Field{Name: f.Name, Tag: f.Tag, Plan: pl})
	}
	p.Type = m.makeStruct(fs)
	for i := range p.Fields {
		p.Fields[i].Offset = p.Type.Field(i).Offset
	}
}

func (m *typeMaker) makeStruct(fs []reflect.StructField) (t reflect.Type) {
	defer func() { // StructOf panics if it does not accept the fields
		if r := recover(); r != nil {
			m.d.Fail("a struct type that cannot be made: %v", r)
		}
	}()
	size := uintptr(0)
	for _, f := range fs {
		size += f.Type.Size()
		if size > maxArrayBytes {
			m.d.Fail("a struct of %d bytes", size)
		}
	}
	return reflect.StructOf(fs)
}

// staticType returns the static type of an unnamed plan, or nil if its components have no static
// types.
func staticType(p *Plan) types.Type {
	switch {
	case p.Kind <= String:
		for bk, k := range basicKinds {
			if k == p.Kind {
				return types.Typ[bk]
			}
		}
	case p.Kind == Struct:
		return staticStruct(p.Fields)
	case p.Elem == nil || p.Elem.Static == nil: // no static type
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
		vars, tags = append(vars, types.NewField(token.NoPos, nil, f.Name, f.Plan.Static, false)), append(tags, f.Tag)
	}
	return types.NewStruct(vars, tags)
}

// Unfindable returns the id of a type that a decoding process could not find: this type or one
// inside it. It returns "" if there is none.
func (pl *Plan) Unfindable() string {
	pl.unfindableOnce.Do(func() { pl.unfindableID = pl.findUnfindable() })
	return pl.unfindableID
}

func (pl *Plan) findUnfindable() string {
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
		if lost := pl.Key.Unfindable(); lost != "" {
			return lost
		}
		return pl.Elem.Unfindable()
	case Struct:
		for _, f := range pl.Fields {
			if f.Embedded || !token.IsExported(f.Name) {
				return ShortID(pl)
			}
			if lost := f.Plan.Unfindable(); lost != "" {
				return lost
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
	description := writer{}
	description.uint(uint64(len(table.Plans)))
	d := decoder{Reader: Reader{Data: append(description.out, table.Data...)}, codec: Codec{Engine: engine}}
	err := Caught(func() { d.dynamicTypes(NewTable(nil)) })
	return err == nil && d.plans[0].Type == p.Type
}
