package value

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
func (d *decoder) dynamicTypes(static *typeTable) {
	n := d.int()
	if n == 0 {
		return
	}
	from := d.off
	m := typeMaker{d: d, base: len(d.plans), descs: d.readTypes(nil, n)}
	m.made = make([]*plan, n)
	read := d.data[from:d.off]
	for i := range n {
		d.plans = append(d.plans, m.plan(m.base+i, 0))
	}
	if matchesTable(static, d.plans[m.base:], read) {
		return
	}
	// A type may have changed since the value was encoded.
	d.retyped = true
	known := d.plans[:m.base]
	e := oldTypePlanner{r: &d.reader, known: known, descs: m.descs, plans: map[oldTypeKey]*plan{}}
	for i, pl := range d.plans[m.base:] {
		d.plans[m.base+i] = e.plan(m.base+i, pl)
		if d.plans[m.base+i] == nil {
			d.fail("a type in an interface has another declaration")
		}
	}
	finishAll(e.plans)
	if !matchesTable(static, d.plans[m.base:], read) {
		d.fail("a type in an interface has another declaration")
	}
}

// matchesTable reports whether data is the encoded table of the given types, after the static
// types.
func matchesTable(static *typeTable, list []*plan, data []byte) bool {
	table := newTable(static)
	for _, pl := range list {
		table.add(pl)
	}
	return bytes.Equal(table.data, data)
}

// typeMaker finds or makes the types that encoded bytes describe.
type typeMaker struct {
	d     *decoder
	base  int // number of the first described type; the types before it are known
	descs []typeDesc
	made  []*plan
	parts map[int]*plan // see part
}

// plan returns the plan of type i.
func (m *typeMaker) plan(i, depth int) *plan {
	if i >= m.base+len(m.descs) || depth > maxTypeDepth {
		m.d.fail("a type that does not exist")
	}
	if i < m.base {
		return m.d.plans[i]
	}
	desc := &m.descs[i-m.base]
	if pl := m.made[i-m.base]; pl != nil {
		return pl
	}
	if desc.state == visiting {
		m.d.fail("a type without a name that mentions itself")
	}
	desc.state = visiting
	var pl *plan
	if desc.name != "" {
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
func (m *typeMaker) named(i int, desc *typeDesc) *plan {
	if desc.pkg == "" && desc.name == "error" {
		return planOfReflect(errorType)
	}
	_, inProgram := m.d.codec.Engine.(programEngine)
	if m.d.codec.Engine != nil && !inProgram && desc.pkg == celljson.Path && desc.name == "RawMessage" {
		return planOfReflect(reflect.TypeFor[celljson.RawMessage]())
	}
	if rt := stdTypes[desc.pkg+"."+desc.name]; rt != nil {
		return planOfReflect(rt)
	}
	// A FuncEngine boxes the values of exported types, so it must also supply their static types.
	_, findsExported := m.d.codec.Engine.(FuncEngine)
	boxed := findsExported && token.IsExported(desc.name)
	if rt := errorTypes()[desc.pkg+"."+desc.name]; rt != nil && !boxed {
		return planOfReflect(rt)
	}
	if e := m.d.codec.Engine; e != nil {
		t, rt, err := e.Named(desc.pkg, desc.name)
		if err != nil {
			if pl := m.part(i); pl != nil {
				return pl
			}
			m.d.fail("type %s.%s: %v", desc.pkg, desc.name, err)
		}
		if t != nil {
			return extendedPlanOf(t, rt)
		}
		return planOfReflect(rt)
	}
	m.d.fail("type %s.%s cannot be found", desc.pkg, desc.name)
	return nil
}

// canMake reports whether reflection can make an unnamed type from its parts.
func canMake(desc *typeDesc) bool {
	switch desc.kind {
	case kStruct:
		return !slices.ContainsFunc(desc.fields, func(f fieldDesc) bool { return f.embedded || !token.IsExported(f.name) })
	case kInterface:
		return desc.text == "any"
	case kFunc, kChan, kRefused, kUnsafePointer:
		return false
	}
	return true
}

// part returns the plan that type i has as a part of a declared type, or nil if it is no such part. That is the only way to
// find the type of some fields, such as a function or an instance of a generic type.
func (m *typeMaker) part(i int) *plan {
	if m.parts != nil || m.d.codec.Engine == nil {
		return m.parts[i]
	}
	m.parts = map[int]*plan{}
	for j, desc := range m.descs {
		if desc.pkg != declaredPath {
			continue
		}
		if t, rt, err := m.d.codec.Engine.Named(desc.pkg, desc.name); err == nil && t != nil {
			m.noteParts(m.base+j, extendedPlanOf(t, rt))
		}
	}
	return m.parts[i]
}

// noteParts notes that type i has a plan, and does the same for its parts.
func (m *typeMaker) noteParts(i int, pl *plan) {
	if i < m.base || i >= m.base+len(m.descs) || pl == nil || m.parts[i] != nil {
		return
	}
	desc := &m.descs[i-m.base]
	if desc.kind != pl.kind || desc.name != pl.name {
		return
	}
	m.parts[i] = pl
	m.noteParts(desc.key, pl.key)
	m.noteParts(desc.elem, pl.elem)
	for _, f := range desc.fields {
		if k := slices.IndexFunc(pl.fields, func(g field) bool { return g.name == f.name }); k >= 0 {
			m.noteParts(f.typ, pl.fields[k].plan)
		}
	}
}

// unnamed makes an unnamed type by reflection.
func (m *typeMaker) unnamed(desc *typeDesc, depth int) *plan {
	p := &plan{kind: desc.kind, len: desc.len}
	next := func(i int) *plan { return m.plan(i, depth+1) }
	switch desc.kind {
	case kSlice:
		p.elem = next(desc.elem)
		p.rt = reflect.SliceOf(p.elem.rt)
	case kPointer:
		p.elem = next(desc.elem)
		p.rt = reflect.PointerTo(p.elem.rt)
	case kMap:
		p.key, p.elem = next(desc.key), next(desc.elem)
		if !p.key.rt.Comparable() {
			m.d.fail("a map with keys of type %s", shortID(p.key))
		}
		p.rt = reflect.MapOf(p.key.rt, p.elem.rt)
	case kArray:
		p.elem = next(desc.elem)
		p.rt = m.arrayOf(p.len, p.elem.rt)
	case kStruct:
		m.structType(p, desc, next)
	case kInterface:
		if desc.text != "any" {
			m.d.fail("an interface without a name")
		}
		return planOfReflect(anyType)
	default:
		if int(desc.kind) >= len(basicTypes) || basicTypes[desc.kind] == nil {
			m.d.fail("an unknown kind of type")
		}
		p.rt = basicTypes[desc.kind]
	}
	checkID(&m.d.reader, p)
	p.id = unnamedID(p)
	p.typ = staticType(p)
	p.finish()
	return p
}

// checkID limits the text of a type that is read from bytes. Types that mention each other twice
// double their text at every level.
func checkID(r *reader, p *plan) {
	n := 0
	for _, f := range p.fields {
		n += len(f.plan.id) + len(f.name) + len(f.tag)
	}
	if p.key != nil {
		n += len(p.key.id)
	}
	if p.elem != nil {
		n += len(p.elem.id)
	}
	if n > maxTypeID {
		r.fail("a type of more than %d bytes of text", maxTypeID)
	}
}

// maxArrayBytes limits the memory of an array or struct type in an interface, in bytes.
const maxArrayBytes = 1 << 30

func (m *typeMaker) arrayOf(n int, elem reflect.Type) reflect.Type {
	if size := int(elem.Size()); size > 0 && n > maxArrayBytes/size {
		m.d.fail("an array of %d elements", n)
	}
	return reflect.ArrayOf(n, elem)
}

func (m *typeMaker) structType(p *plan, desc *typeDesc, next func(int) *plan) {
	var fs []reflect.StructField
	for _, f := range desc.fields {
		pl := next(f.typ)
		if f.embedded || !token.IsIdentifier(f.name) || !token.IsExported(f.name) {
			m.d.fail("a struct without a name with field %q", f.name)
		}
		fs = append(fs, reflect.StructField{Name: f.name, Type: pl.rt, Tag: reflect.StructTag(celljson.RuntimeTag(f.tag))})
		p.fields = append(p.fields, field{name: f.name, tag: f.tag, plan: pl})
	}
	p.rt = m.makeStruct(fs)
	for i := range p.fields {
		p.fields[i].offset = p.rt.Field(i).Offset
	}
}

func (m *typeMaker) makeStruct(fs []reflect.StructField) (t reflect.Type) {
	defer func() { // StructOf panics if it does not accept the fields
		if r := recover(); r != nil {
			m.d.fail("a struct type that cannot be made: %v", r)
		}
	}()
	size := uintptr(0)
	for _, f := range fs {
		size += f.Type.Size()
		if size > maxArrayBytes {
			m.d.fail("a struct of %d bytes", size)
		}
	}
	return reflect.StructOf(fs)
}

// staticType returns the static type of an unnamed plan, or nil if its components have no static
// types.
func staticType(p *plan) types.Type {
	switch {
	case p.kind <= kString:
		for bk, k := range basicKinds {
			if k == p.kind {
				return types.Typ[bk]
			}
		}
	case p.kind == kStruct:
		return staticStruct(p.fields)
	case p.elem == nil || p.elem.typ == nil:
	case p.kind == kPointer:
		return types.NewPointer(p.elem.typ)
	case p.kind == kSlice:
		return types.NewSlice(p.elem.typ)
	case p.kind == kArray:
		return types.NewArray(p.elem.typ, int64(p.len))
	case p.kind == kMap && p.key.typ != nil:
		return types.NewMap(p.key.typ, p.elem.typ)
	}
	return nil
}

// staticStruct is staticType for a struct, whose fields are exported and not embedded.
func staticStruct(fields []field) types.Type {
	var vars []*types.Var
	var tags []string
	for _, f := range fields {
		if f.plan.typ == nil {
			return nil
		}
		vars, tags = append(vars, types.NewField(token.NoPos, nil, f.name, f.plan.typ, false)), append(tags, f.tag)
	}
	return types.NewStruct(vars, tags)
}

// unfindable returns the id of a type that a decoding process could not find: this type or one
// inside it. It returns "" if there is none.
func (pl *plan) unfindable() string {
	pl.unfindableOnce.Do(func() { pl.unfindableID = pl.findUnfindable() })
	return pl.unfindableID
}

func (pl *plan) findUnfindable() string {
	if pl.name != "" {
		rt := cmp.Or(stdTypes[pl.id], errorTypes()[pl.id])
		renamed := rt != nil && jsonTypeNames[pl.rt] != ""
		if rt == pl.rt || renamed || pl.rt == errorType {
			return ""
		}
		return pl.id
	}
	switch pl.kind {
	case kArray, kSlice, kPointer:
		return pl.elem.unfindable()
	case kMap:
		if lost := pl.key.unfindable(); lost != "" {
			return lost
		}
		return pl.elem.unfindable()
	case kStruct:
		for _, f := range pl.fields {
			if f.embedded || !token.IsExported(f.name) {
				return shortID(pl)
			}
			if lost := f.plan.unfindable(); lost != "" {
				return lost
			}
		}
	case kInterface:
		if pl.rt != anyType {
			return shortID(pl)
		}
	case kFunc, kChan, kRefused, kUnsafePointer:
		return shortID(pl)
	}
	return ""
}

// restoresType reports whether Decode gets a type back from its description with the given engine.
func restoresType(engine Engine, p *plan) bool {
	table := newTable(nil)
	table.add(p)
	description := writer{}
	description.uint(uint64(len(table.plans)))
	d := decoder{reader: reader{data: append(description.out, table.data...)}, codec: Codec{Engine: engine}}
	err := caught(func() { d.dynamicTypes(newTable(nil)) })
	return err == nil && d.plans[0].rt == p.rt
}
