package value

import (
	"encoding/json"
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
func (g *graph) describeFunc(word unsafe.Pointer) (Func, error) {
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
func (g *graph) capturedPlan(c *Captured) *plan { return g.plan(c.Type, c.Value.Type()) }

func (g *graph) walkFunc(p unsafe.Pointer, depth int) error {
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

// pathInFunc is pathInValue for a function value.
func (g *graph) pathInFunc(p unsafe.Pointer, to *region) (string, bool) {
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
		w.out = append(w.out, tagNil)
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
	w.out = appendString(append(w.out, tagFunc), f.Name)
	w.uint(uint64(len(f.Captured)))
	for i := range f.Captured {
		c := &f.Captured[i]
		pl := w.g.capturedPlan(c)
		if len(pl.id) > maxTypeID {
			return w.refuse("a function with the captured variable %s, whose type has more than %d bytes of text", c.Name, maxTypeID)
		}
		w.uint(uint64(w.dynamic.add(pl)))
		if err := w.value(pl, c.Value.Addr().UnsafePointer(), depth+1); err != nil {
			return prependPath(err, "{"+c.Name+"}")
		}
	}
	return nil
}

func (d *decoder) function(pl *plan, p unsafe.Pointer, depth int) {
	switch d.byte() {
	case tagNil:
		return
	case tagFunc:
	default:
		d.fail("unknown kind of function")
	}
	e, ok := d.codec.Engine.(FuncEngine)
	if !ok {
		d.fail("a function, which only an engine can restore")
	}
	name := d.string()
	n := d.count(1)
	captured := make([]reflect.Value, 0, min(n, d.remaining()))
	for range n {
		i := d.int()
		if i >= len(d.plans) || d.plans[i].kind == kRefused {
			d.fail("a function with a captured variable of unknown type")
		}
		v := reflect.New(d.plans[i].rt).Elem()
		d.value(d.plans[i], v.Addr().UnsafePointer(), depth+1)
		captured = append(captured, v)
	}
	word, err := e.MakeFunc(pl.rt, name, captured)
	if err != nil {
		d.fail("function %s: %v", name, err)
	}
	*(*unsafe.Pointer)(p) = word
}

// skipFunc skips a function value and returns its name, or "" for nil.
func (v *unitReader) skipFunc(depth int) string {
	switch v.byte() {
	case tagNil:
		return ""
	case tagFunc:
	default:
		v.fail("unknown kind of function")
	}
	name := v.string()
	for range v.count(1) {
		t := v.int()
		if t >= len(v.descs) {
			v.fail("a function with a captured variable of unknown type")
		}
		v.skip(t, depth+1)
	}
	return name
}

// showFunc writes a function value as the name of its code.
func (v *view) showFunc() {
	name := v.skipFunc(0)
	if name == "" {
		v.put("null")
		return
	}
	b, _ := json.Marshal(name) // cannot fail for a string
	v.put(`{"$func":` + string(b) + `}`)
}

// fromEngine returns the plan of an unnamed type that only an engine can find: a type that
// contains functions, interfaces with methods, or private or embedded fields. It returns nil for
// other types.
func (m *typeMaker) fromEngine(i int) *plan {
	e, ok := m.d.codec.Engine.(FuncEngine)
	if !ok || !m.needsEngine(i, 0) {
		return nil
	}
	var b strings.Builder
	m.writeID(&b, i, 0)
	t, rt, err := e.TypeOf(b.String())
	if err != nil {
		m.d.fail("type %s: %v", b.String(), err)
	}
	return extendedPlanOf(t, rt)
}

// needsEngine reports whether this process cannot build an unnamed type by reflection.
func (m *typeMaker) needsEngine(i, depth int) bool {
	if i < m.base || i >= m.base+len(m.descs) {
		return false
	}
	if depth > maxTypeDepth {
		m.d.fail("a type that mentions itself")
	}
	d := &m.descs[i-m.base]
	switch {
	case d.name != "":
		return false
	case d.kind == kFunc, d.kind == kChan, d.kind == kInterface && d.text != "any":
		return true
	case d.kind == kMap:
		return m.needsEngine(d.key, depth+1) || m.needsEngine(d.elem, depth+1)
	case d.kind == kSlice, d.kind == kPointer, d.kind == kArray:
		return m.needsEngine(d.elem, depth+1)
	case d.kind == kStruct:
		for _, f := range d.fields {
			if f.embedded || !token.IsExported(f.name) || m.needsEngine(f.typ, depth+1) {
				return true
			}
		}
	}
	return false
}

// writeID writes the type with the same text as typeID.
func (m *typeMaker) writeID(b *strings.Builder, i, depth int) {
	if i >= m.base+len(m.descs) || depth > maxTypeDepth || b.Len() > maxTypeID {
		m.d.fail("a type that is too large")
	}
	if i < m.base {
		b.WriteString(m.d.plans[i].id)
		return
	}
	d := &m.descs[i-m.base]
	p := plan{kind: d.kind, len: d.len}
	of := func(i int) *plan {
		var sub strings.Builder
		m.writeID(&sub, i, depth+1)
		return &plan{id: sub.String()}
	}
	switch {
	case d.name != "" && d.pkg != "":
		b.WriteString(d.pkg + "." + d.name)
		return
	case d.name != "":
		b.WriteString(d.name)
		return
	case d.text != "":
		b.WriteString(d.text)
		return
	case d.kind == kMap:
		p.key, p.elem = of(d.key), of(d.elem)
	case d.kind == kSlice, d.kind == kPointer, d.kind == kArray:
		p.elem = of(d.elem)
	case d.kind == kStruct:
		for _, f := range d.fields {
			p.fields = append(p.fields, field{name: f.name, tag: f.tag, embedded: f.embedded, plan: of(f.typ)})
		}
	}
	b.WriteString(unnamedID(&p))
}
