package codec

import (
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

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
	// Func describes a function value. word is the value in memory and is not nil. The text of an
	// error completes the sentence "the variable cannot be kept: it is …".
	Func(word unsafe.Pointer) (Func, error)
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
func (g *Graph) describeFunc(word unsafe.Pointer) (Func, error) {
	e, ok := g.engine.(FuncEngine)
	if !ok {
		return Func{}, g.refuse("a func value")
	}
	f, err := e.Func(word)
	if err != nil {
		return Func{}, g.refuse("%s", err.Error())
	}
	return f, nil
}

// capturedPlan returns the plan for the type of a captured variable.
func (g *Graph) capturedPlan(c *Captured) *Plan { return g.plan(c.Type, c.Value.Type()) }

// walkFunc finds the references in the captured variables of the function value at p.
func (g *Graph) walkFunc(p unsafe.Pointer, depth int) error {
	word := *(*unsafe.Pointer)(p)
	if word == nil {
		return nil
	}
	f, err := g.describeFunc(word)
	if err != nil {
		return err
	}
	for i := range f.Captured {
		c := &f.Captured[i]
		if err := g.walkValue(g.capturedPlan(c), c.Value.Addr().UnsafePointer(), depth+1); err != nil {
			return prependPath(err, "{"+c.Name+"}")
		}
	}
	return nil
}

// pathInFunc returns the path from the function value at p, through a captured variable, to a
// reference to the region to.
func (g *Graph) pathInFunc(p unsafe.Pointer, to *region) (string, bool) {
	word := *(*unsafe.Pointer)(p)
	if word == nil {
		return "", false
	}
	f, err := g.describeFunc(word)
	if err != nil {
		return "", false
	}
	for i := range f.Captured {
		c := &f.Captured[i]
		if s, ok := g.pathInValue(g.capturedPlan(c), c.Value.Addr().UnsafePointer(), to); ok {
			return "{" + c.Name + "}" + s, true
		}
	}
	return "", false
}

func (w *writer) function(p unsafe.Pointer, depth int) error {
	word := *(*unsafe.Pointer)(p)
	if word == nil {
		w.out = append(w.out, TagNil)
		return nil
	}
	if w.g == nil {
		return w.refuse("a func value")
	}
	f, err := w.g.describeFunc(word)
	if err != nil {
		return err
	}
	for _, n := range f.Decls {
		if !slices.Contains(w.decls, n) {
			w.decls = append(w.decls, n)
		}
	}
	w.out = AppendString(append(w.out, tagFunc), f.Name)
	w.uint(uint64(len(f.Captured)))
	for i := range f.Captured {
		c := &f.Captured[i]
		pl := w.g.capturedPlan(c)
		if len(pl.ID) > maxTypeID {
			return w.refuse("a function with the captured variable %s, whose type has more than %d bytes of text", c.Name, maxTypeID)
		}
		w.uint(uint64(w.dynamic.Add(pl)))
		if err := w.value(pl, c.Value.Addr().UnsafePointer(), depth+1); err != nil {
			return prependPath(err, "{"+c.Name+"}")
		}
	}
	return nil
}

func (d *decoder) function(pl *Plan, p unsafe.Pointer, depth int) {
	switch d.Byte() {
	case TagNil:
		return
	case tagFunc:
	default:
		d.Fail("unknown kind of function")
	}
	e, ok := d.codec.Engine.(FuncEngine)
	if !ok {
		d.Fail("a function, which only an engine can restore")
	}
	name := d.Text()
	n := d.Count(1)
	captured := make([]reflect.Value, 0, min(n, d.Remaining()))
	for range n {
		i := d.Int()
		if i >= len(d.plans) || d.plans[i].Kind == Refused {
			d.Fail("a function with a captured variable of unknown type")
		}
		v := reflect.New(d.plans[i].Type).Elem()
		d.value(d.plans[i], v.Addr().UnsafePointer(), depth+1)
		captured = append(captured, v)
	}
	word, err := e.MakeFunc(pl.Type, name, captured)
	if err != nil {
		d.Fail("function %s: %v", name, err)
	}
	*(*unsafe.Pointer)(p) = word
}

// SkipFunc skips a function value and returns its name, or "" for nil.
func (v *UnitReader) SkipFunc(depth int) string {
	switch v.Byte() {
	case TagNil:
		return ""
	case tagFunc:
	default:
		v.Fail("unknown kind of function")
	}
	name := v.Text()
	for range v.Count(1) {
		t := v.Int()
		if t >= len(v.Descs) {
			v.Fail("a function with a captured variable of unknown type")
		}
		v.Skip(t, depth+1)
	}
	return name
}

// fromEngine returns the plan of an unnamed type that only an engine can find: a type that contains
// functions, interfaces with methods, or private or embedded fields. It returns nil for other
// types. If the engine lacks the type, fromEngine takes it from a type that contains it.
func (m *typeMaker) fromEngine(i int) *Plan {
	e, ok := m.d.codec.Engine.(FuncEngine)
	if !ok || !m.needsEngine(i, 0) {
		return nil
	}
	var b strings.Builder
	m.writeID(&b, i, 0)
	t, rt, err := e.TypeOf(b.String())
	if err != nil {
		if pl := m.part(i); pl != nil {
			return pl
		}
		m.d.Fail("type %s: %v", b.String(), err)
	}
	return ExtendedPlanOf(t, rt)
}

// needsEngine reports whether this process cannot build an unnamed type by reflection.
func (m *typeMaker) needsEngine(i, depth int) bool {
	if i < m.base || i >= m.base+len(m.descs) { // a static type, or no type at all
		return false
	}
	if depth > MaxTypeDepth {
		m.d.Fail("a type that mentions itself")
	}
	d := &m.descs[i-m.base]
	switch {
	case d.Name != "":
		return false
	case d.Kind == Function, d.Kind == Chan, d.Kind == Interface && d.Text != "any":
		return true
	case d.Kind == Map:
		return m.needsEngine(d.Key, depth+1) || m.needsEngine(d.Elem, depth+1)
	case d.Kind == Slice, d.Kind == Pointer, d.Kind == Array:
		return m.needsEngine(d.Elem, depth+1)
	case d.Kind == Struct:
		for _, f := range d.Fields {
			if f.Embedded || !token.IsExported(f.Name) || m.needsEngine(f.Type, depth+1) {
				return true
			}
		}
	}
	return false
}

// writeID writes the type with the same text as typeID.
func (m *typeMaker) writeID(b *strings.Builder, i, depth int) {
	if i >= m.base+len(m.descs) || depth > MaxTypeDepth || b.Len() > maxTypeID {
		m.d.Fail("a type that is too large")
	}
	if i < m.base {
		b.WriteString(m.d.plans[i].ID)
		return
	}
	d := &m.descs[i-m.base]
	p := Plan{Kind: d.Kind, Len: d.Len}
	of := func(i int) *Plan {
		var sub strings.Builder
		m.writeID(&sub, i, depth+1)
		return &Plan{ID: sub.String()}
	}
	switch {
	case d.Name != "" && d.Pkg != "":
		b.WriteString(d.Pkg + "." + d.Name)
		return
	case d.Name != "":
		b.WriteString(d.Name)
		return
	case d.Text != "":
		b.WriteString(d.Text)
		return
	case d.Kind == Map:
		p.Key, p.Elem = of(d.Key), of(d.Elem)
	case d.Kind == Slice, d.Kind == Pointer, d.Kind == Array:
		p.Elem = of(d.Elem)
	case d.Kind == Struct:
		for _, f := range d.Fields {
			p.Fields = append(p.Fields, Field{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Plan: of(f.Type)})
		}
	}
	b.WriteString(UnnamedID(&p))
}
