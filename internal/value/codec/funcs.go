package codec

import (
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

// This file stores function values, which needs a FuncEngine. A function value is the name of its
// code and its captured variables. The file has the part of the Graph, the writer, the decoder and
// the UnitReader for them, and at last the lookup of unnamed types that only such an engine knows.

// Func describes a function value: its code and the variables that it has captured.
type Func struct {
	Name     string     // name of the code; it is the same in every process that has the namespace
	Decls    []string   // names of the declarations that the code needs: f, T, T.M
	Captured []Captured // in an order that depends only on the code
}

// Captured is a captured variable. Usually its value is a pointer to a variable that others may
// share.
type Captured struct {
	Name  string // for error messages
	Type  types.Type
	Value reflect.Value // addressable copy
}

// FuncEngine is an Engine that can store function values. To decode them, it must be able to find
// any type.
type FuncEngine interface {
	Engine
	// Func describes a function value. funcValue is the pointer that a variable of a function type
	// holds, and is not nil. The text of an error completes the sentence "the variable cannot be
	// kept: it is …".
	Func(funcValue unsafe.Pointer) (Func, error)
	// MakeFunc returns a function value of reflect type rt. name and captured are those that Func
	// returned.
	MakeFunc(rt reflect.Type, name string, captured []reflect.Value) (unsafe.Pointer, error)
	// TypeOf returns the type for a type expression with complete import paths.
	TypeOf(text string) (types.Type, reflect.Type, error)
}

// tagFunc begins a function value. Its name and the captured variables follow, each with type and
// value.
const tagFunc = 6

// describeFunc asks the engine for the description of a function value.
func (g *Graph) describeFunc(funcValue unsafe.Pointer) (Func, error) {
	engine, ok := g.engine.(FuncEngine)
	if !ok {
		return Func{}, g.refuse("a func value")
	}
	fn, err := engine.Func(funcValue)
	if err != nil {
		return Func{}, g.refuse("%s", err.Error())
	}
	return fn, nil
}

// capturedPlan returns the plan for the type of a captured variable.
func (g *Graph) capturedPlan(variable *Captured) *Plan {
	return g.plan(variable.Type, variable.Value.Type())
}

// walkFunc finds the references in the captured variables of the function value at p.
func (g *Graph) walkFunc(p unsafe.Pointer, depth int) error {
	funcValue := *(*unsafe.Pointer)(p)
	if funcValue == nil {
		return nil
	}
	fn, err := g.describeFunc(funcValue)
	if err != nil {
		return err
	}
	for i := range fn.Captured {
		variable := &fn.Captured[i]
		if err := g.walkValue(g.capturedPlan(variable), variable.Value.Addr().UnsafePointer(), depth+1); err != nil {
			return prependPath(err, "{"+variable.Name+"}")
		}
	}
	return nil
}

// pathInFunc returns the path from the function value at p, through a captured variable, to a
// reference to the region to.
func (g *Graph) pathInFunc(p unsafe.Pointer, to *region) (string, bool) {
	funcValue := *(*unsafe.Pointer)(p)
	if funcValue == nil {
		return "", false
	}
	fn, err := g.describeFunc(funcValue)
	if err != nil {
		return "", false
	}
	for i := range fn.Captured {
		variable := &fn.Captured[i]
		if path, ok := g.pathInValue(g.capturedPlan(variable), variable.Value.Addr().UnsafePointer(), to); ok {
			return "{" + variable.Name + "}" + path, true
		}
	}
	return "", false
}

func (w *writer) function(p unsafe.Pointer, depth int) error {
	funcValue := *(*unsafe.Pointer)(p)
	if funcValue == nil {
		w.out = append(w.out, TagNil)
		return nil
	}
	if w.g == nil {
		return w.refuse("a func value")
	}
	fn, err := w.g.describeFunc(funcValue)
	if err != nil {
		return err
	}
	for _, decl := range fn.Decls {
		if !slices.Contains(w.decls, decl) {
			w.decls = append(w.decls, decl)
		}
	}
	w.out = AppendString(append(w.out, tagFunc), fn.Name)
	w.uint(uint64(len(fn.Captured)))
	for i := range fn.Captured {
		variable := &fn.Captured[i]
		pl := w.g.capturedPlan(variable)
		if len(pl.ID) > maxTypeID {
			return w.refuse("a function with the captured variable %s, whose type has more than %d bytes of text", variable.Name, maxTypeID)
		}
		w.uint(uint64(w.dynamic.Add(pl)))
		if err := w.value(pl, variable.Value.Addr().UnsafePointer(), depth+1); err != nil {
			return prependPath(err, "{"+variable.Name+"}")
		}
	}
	return nil
}

func (d *decoder) function(pl *Plan, p unsafe.Pointer, depth int) {
	tag := d.Byte()
	if tag == TagNil {
		return
	}
	if tag != tagFunc {
		d.Fail("unknown kind of function")
	}
	engine, ok := d.codec.Engine.(FuncEngine)
	if !ok {
		d.Fail("a function, which only an engine can restore")
	}
	name := d.Text()
	n := d.Count(1)
	captured := make([]reflect.Value, 0, min(n, d.Remaining()))
	for range n {
		typ := d.Int()
		if typ >= len(d.plans) || d.plans[typ].Kind == Refused {
			d.Fail("a function with a captured variable of unknown type")
		}
		v := reflect.New(d.plans[typ].Type).Elem()
		d.value(d.plans[typ], v.Addr().UnsafePointer(), depth+1)
		captured = append(captured, v)
	}
	funcValue, err := engine.MakeFunc(pl.Type, name, captured)
	if err != nil {
		d.Fail("function %s: %v", name, err)
	}
	*(*unsafe.Pointer)(p) = funcValue
}

// SkipFunc skips a function value and returns its name, or "" for nil.
func (u *UnitReader) SkipFunc(depth int) string {
	tag := u.Byte()
	if tag == TagNil {
		return ""
	}
	if tag != tagFunc {
		u.Fail("unknown kind of function")
	}
	name := u.Text()
	for range u.Count(1) {
		typ := u.Int()
		if typ >= len(u.Descs) {
			u.Fail("a function with a captured variable of unknown type")
		}
		u.Skip(typ, depth+1)
	}
	return name
}

// fromEngine returns the plan of an unnamed type that only an engine can find: a type that contains
// functions, interfaces with methods, or private or embedded fields. It returns nil for other
// types. If the engine lacks the type, fromEngine takes it from a type that contains it.
func (m *typeMaker) fromEngine(i int) *Plan {
	engine, ok := m.dec.codec.Engine.(FuncEngine)
	if !ok || !m.needsEngine(i, 0) {
		return nil
	}
	var b strings.Builder
	m.writeID(&b, i, 0)
	t, rt, err := engine.TypeOf(b.String())
	if err != nil {
		if pl := m.findAsComponent(i); pl != nil {
			return pl
		}
		m.dec.Fail("type %s: %v", b.String(), err)
	}
	return ExtendedPlanOf(t, rt)
}

// needsEngine reports whether this process cannot build an unnamed type by reflection.
func (m *typeMaker) needsEngine(i, depth int) bool {
	if i < m.first || i >= m.first+len(m.descs) { // a static type, or no type at all
		return false
	}
	if depth > MaxTypeDepth {
		m.dec.Fail("a type that mentions itself")
	}
	desc := &m.descs[i-m.first]
	switch {
	case desc.Name != "":
		return false
	case desc.Kind == Function, desc.Kind == Chan, desc.Kind == Interface && desc.Text != "any":
		return true
	case desc.Kind == Map:
		return m.needsEngine(desc.Key, depth+1) || m.needsEngine(desc.Elem, depth+1)
	case desc.Kind == Slice, desc.Kind == Pointer, desc.Kind == Array:
		return m.needsEngine(desc.Elem, depth+1)
	case desc.Kind == Struct:
		for _, f := range desc.Fields {
			if f.Embedded || !token.IsExported(f.Name) || m.needsEngine(f.Type, depth+1) {
				return true
			}
		}
	}
	return false
}

// writeID writes the id of type i, which is the text that typeID returns for its static type.
func (m *typeMaker) writeID(b *strings.Builder, i, depth int) {
	if i >= m.first+len(m.descs) || depth > MaxTypeDepth || b.Len() > maxTypeID {
		m.dec.Fail("a type that is too large")
	}
	if i < m.first {
		b.WriteString(m.dec.plans[i].ID)
		return
	}
	desc := &m.descs[i-m.first]
	// UnnamedID reads only the ids of the components, so their plans need nothing else.
	pl := Plan{Kind: desc.Kind, Len: desc.Len}
	componentPlan := func(i int) *Plan {
		var sub strings.Builder
		m.writeID(&sub, i, depth+1)
		return &Plan{ID: sub.String()}
	}
	switch {
	case desc.Name != "" && desc.Pkg != "":
		b.WriteString(desc.Pkg + "." + desc.Name)
		return
	case desc.Name != "":
		b.WriteString(desc.Name)
		return
	case desc.Text != "":
		b.WriteString(desc.Text)
		return
	case desc.Kind == Map:
		pl.Key, pl.Elem = componentPlan(desc.Key), componentPlan(desc.Elem)
	case desc.Kind == Slice, desc.Kind == Pointer, desc.Kind == Array:
		pl.Elem = componentPlan(desc.Elem)
	case desc.Kind == Struct:
		for _, f := range desc.Fields {
			pl.Fields = append(pl.Fields, Field{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Plan: componentPlan(f.Type)})
		}
	}
	b.WriteString(UnnamedID(&pl))
}
