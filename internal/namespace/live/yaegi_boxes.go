package live

import (
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"farm/internal/engine/cell"
	"farm/internal/value/codec"
)

// Yaegi keeps a value with methods in a box when it is in an empty interface or in an interface of
// the namespace. This file opens the boxes for the packages fmt and json, and for comparisons. A
// value of the type tagged, which pairs a value with a tag that names its type, counts as a box.
//
// A box is an unexported struct of yaegi, which codec.IsStandIn recognises. Its field value is a
// reflect.Value with the content, and its field node leads to yaegi's description of the type. Only
// reflection and package unsafe can reach these fields.

// box is the content of one of yaegi's boxes.
type box struct {
	outer    reflect.Value // the box itself
	value    any
	typeName string // as in the code that yaegi runs, or "" if it is not known
	tag      *tag   // set for a value with a tag; outer and typeName are then empty
}

func isBox(rt reflect.Type) bool { return rt == reflect.TypeFor[tagged]() || codec.IsStandIn(rt) }

// asBox returns the box in yaegi's form. For a tagged value, it copies the tag's sample box, and
// puts the value into the copy.
func (b box) asBox() reflect.Value {
	if b.tag == nil {
		return b.outer
	}
	copied := reflect.New(b.tag.sampleBox.Type()).Elem()
	copied.Set(b.tag.sampleBox)
	*contentOfBox(copied) = reflect.ValueOf(b.value)
	return copied
}

// contentOfBox returns a pointer to the unexported field with the content of an addressable box.
func contentOfBox(addressable reflect.Value) *reflect.Value {
	return (*reflect.Value)(unsafe.Pointer(addressable.FieldByName("value").UnsafeAddr()))
}

// openBox returns the content of a box, or of nested boxes. For another value it reports false, and
// b.value is that value.
func openBox(v any) (b box, ok bool) {
	b = box{outer: reflect.ValueOf(v), value: v}
	for b.value != nil && codec.IsStandIn(reflect.TypeOf(b.value)) {
		ok = true
		copied := reflect.New(reflect.TypeOf(b.value)).Elem()
		copied.Set(reflect.ValueOf(b.value))
		b.value, b.typeName = nil, ""
		if inner := *contentOfBox(copied); inner.IsValid() {
			b.value = inner.Interface()
		}
		if node := copied.FieldByName("node"); !node.IsNil() {
			b.typeName = nameOfType(node.Elem().FieldByName("typ"))
		}
	}
	if t, isTagged := b.value.(tagged); isTagged {
		return box{value: t.value, tag: t.tag}, true
	}
	return b, ok
}

// nameOfType returns the name of one of yaegi's types. The text that yaegi has for a pointer lacks
// the name of a recursive type.
func nameOfType(t reflect.Value) string {
	if t.IsNil() {
		return ""
	}
	name := t.Elem().FieldByName("name").String()
	text := t.Elem().FieldByName("str").String()
	elem := t.Elem().FieldByName("val") // the type to which a pointer points
	switch {
	case name != "":
		return name
	case strings.HasPrefix(text, "*") && !elem.IsNil():
		return "*" + nameOfType(elem)
	}
	return text
}

// equalEmptyInterfaces implements x == y for two empty interfaces. pos is the position of the
// comparison, for a refusal.
func (h *interpreterHost) equalEmptyInterfaces(x, y any, pos string) bool {
	a, _ := openBox(x)
	b, _ := openBox(y)
	if a.value == nil || b.value == nil {
		return a.value == b.value
	}
	same := h.mayShareType(a, b) && a.value == b.value
	// The result is in doubt if a lost name could tell the values, or their parts, apart.
	if kind := reflect.TypeOf(a.value).Kind(); same || kind == reflect.Struct || kind == reflect.Array {
		h.doubtEqual(reflect.ValueOf(&x).Elem(), reflect.ValueOf(&y).Elem(), pos)
	}
	return same
}

// mayShareType reports whether two values can have the same type, as far as the names of their
// types show. A value without a name can have lost it.
func (h *interpreterHost) mayShareType(a, b box) bool {
	first, second := h.nameOf(a), h.nameOf(b)
	switch {
	case first == "" && second != "":
		return h.mayLackTag(second, a.value)
	case first != "" && second == "":
		return h.mayLackTag(first, b.value)
	}
	return first == second
}

// typeOf returns the type in a box if the namespace declares it, or else nil. For an instance of a
// generic type it returns the generic type.
func (h *interpreterHost) typeOf(b box) types.Type {
	if b.tag != nil {
		return h.typeNamed(b.tag.name)
	}
	name, pointer := strings.CutPrefix(b.typeName, "*")
	// In lowered code, an instance has the name of its generic type between cell.Reserved and a
	// last "_".
	if instance, ok := strings.CutPrefix(name, cell.Reserved); ok {
		name = instance[:max(strings.LastIndexByte(instance, '_'), 0)]
	}
	obj, ok := h.declared.Load().Scope().Lookup(name).(*types.TypeName)
	switch {
	case !ok || types.IsInterface(obj.Type()):
		return nil
	case pointer:
		return types.NewPointer(obj.Type())
	}
	return obj.Type()
}

// methodFinder is a function that package cell generates and yaegi interprets, because only
// interpreted code can get a method from a box. It receives a box, the name of a method, and a
// callback to which it passes the method.
type methodFinder any

// methodOf returns the method of a boxed value of type t, if it has one with that name and the
// signature F.
func methodOf[F any](b box, t types.Type, name string, find methodFinder) (method F, ok bool) {
	// A tag without a sample box has no interpreted methods.
	isInterpreted := b.tag == nil || b.tag.sampleBox.IsValid()
	if isInterpreted && hasMethod(t, name) {
		found := func(m any) { method, ok = m.(F) }
		reflect.ValueOf(find).Call([]reflect.Value{b.asBox(), reflect.ValueOf(name), reflect.ValueOf(found)})
	}
	return method, ok
}

// maxBoxDepth is the depth of nesting at which boxOpener takes a value for a cycle, which compiled
// code then reports.
const maxBoxDepth = 10_000

// boxOpener copies the parts of a value that contain boxes. The copies have empty interfaces in
// place of the boxes.
type boxOpener struct {
	replace               func(b box, depth int) any // returns the value that takes the place of a box
	followsNestedPointers bool                       // whether pointers inside the value are followed
	cyclic                bool                       // the search has passed maxBoxDepth
}

// open returns a copy of v without boxes. If v needs no copy, it returns nil and false.
func (o *boxOpener) open(v reflect.Value, depth int) (_ any, copied bool) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	o.cyclic = o.cyclic || depth > maxBoxDepth
	if !v.IsValid() || o.cyclic {
		return nil, false
	}
	if isBox(v.Type()) {
		b, _ := openBox(v.Interface())
		return o.replace(b, depth), true
	}
	if !mayHoldBox(v.Type()) {
		return nil, false
	}
	switch v.Kind() {
	case reflect.Pointer:
		return o.openPointer(v, depth)
	case reflect.Map:
		return o.openMap(v, depth)
	case reflect.Struct:
		return o.openStruct(v, depth)
	}
	return o.openList(v, depth)
}

// withoutBoxes is open, but returns the value itself if it has no boxes.
func (o *boxOpener) withoutBoxes(v any, depth int) any {
	if c, copied := o.open(reflect.ValueOf(v), depth); copied && !o.cyclic {
		return c
	}
	return v
}

// mayHoldBox reports whether the parts of a value must be searched. All types that yaegi makes are
// unnamed.
func mayHoldBox(rt reflect.Type) bool {
	if rt.Name() != "" {
		return isBox(rt)
	}
	switch rt.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Array:
		return mayHoldBox(rt.Elem())
	}
	return rt.Kind() == reflect.Struct || rt.Kind() == reflect.Interface
}

func (o *boxOpener) openPointer(v reflect.Value, depth int) (any, bool) {
	if depth > 0 && !o.followsNestedPointers {
		return nil, false
	}
	c, copied := o.open(v.Elem(), depth+1)
	if !copied {
		return nil, false
	}
	if c == nil || v.Elem().Kind() == reflect.Interface {
		return &c, true
	}
	p := reflect.New(reflect.TypeOf(c))
	p.Elem().Set(reflect.ValueOf(c))
	return p.Interface(), true
}

// openParts opens the n elements or fields of a value, which the function part returns. The result
// has the copies by index, and is nil if no part has a box.
func (o *boxOpener) openParts(n int, part func(int) reflect.Value, depth int) (copies map[int]any) {
	for i := range n {
		if c, copied := o.open(part(i), depth+1); copied {
			if copies == nil {
				copies = map[int]any{}
			}
			copies[i] = c
		}
	}
	return copies
}

// allParts returns the copies of openParts together with the other parts.
func allParts(n int, part func(int) reflect.Value, copies map[int]any) []any {
	list := make([]any, n)
	for i := range list {
		c, copied := copies[i]
		if !copied {
			c = part(i).Interface()
		}
		list[i] = c
	}
	return list
}

func (o *boxOpener) openList(v reflect.Value, depth int) (any, bool) {
	copies := o.openParts(v.Len(), v.Index, depth)
	if copies == nil {
		return nil, false
	}
	return allParts(v.Len(), v.Index, copies), true
}

func (o *boxOpener) openMap(v reflect.Value, depth int) (any, bool) {
	var keys, values []reflect.Value
	for k, e := range v.Seq2() {
		keys, values = append(keys, k), append(values, e)
	}
	part := func(i int) reflect.Value { return values[i] }
	copies := o.openParts(len(values), part, depth)
	if copies == nil {
		return nil, false
	}
	m := reflect.MakeMap(reflect.MapOf(v.Type().Key(), reflect.TypeFor[any]()))
	for i, e := range allParts(len(values), part, copies) {
		m.SetMapIndex(keys[i], reflect.ValueOf(&e).Elem())
	}
	return m.Interface(), true
}

func (o *boxOpener) openStruct(v reflect.Value, depth int) (any, bool) {
	fields := slices.Collect(v.Type().Fields())
	if slices.ContainsFunc(fields, func(f reflect.StructField) bool { return !f.IsExported() }) {
		return nil, false // a struct of compiled code
	}
	copies := o.openParts(len(fields), v.Field, depth)
	if copies == nil {
		return nil, false
	}
	for i := range fields {
		fields[i].Anonymous = false // reflect.StructOf cannot embed every type
		if _, copied := copies[i]; copied {
			fields[i].Type = reflect.TypeFor[any]()
		}
	}
	s := reflect.New(reflect.StructOf(fields)).Elem()
	for i := range fields {
		if c, copied := copies[i]; copied {
			s.Field(i).Set(reflect.ValueOf(&c).Elem())
		} else {
			s.Field(i).Set(v.Field(i))
		}
	}
	return s.Interface(), true
}

// containsType reports whether t, or a type of the namespace inside it, passes a test. It does not
// enter the fields for which the function skip returns true.
func containsType(t types.Type, skip func(*types.Struct, int) bool, test func(types.Type) bool) bool {
	seen := map[types.Type]bool{}
	var search func(types.Type) bool
	search = func(t types.Type) bool {
		n, named := types.Unalias(t).(*types.Named)
		foreign := named && (n.Obj().Pkg() == nil || n.Obj().Pkg().Path() != "main")
		if t == nil || seen[t] || foreign || types.IsInterface(t) {
			return false
		}
		seen[t] = true
		if test(t) {
			return true
		}
		switch u := t.Underlying().(type) {
		case *types.Struct:
			for i := range u.NumFields() {
				if !skip(u, i) && search(u.Field(i).Type()) {
					return true
				}
			}
		case interface{ Elem() types.Type }:
			return search(u.Elem())
		}
		return false
	}
	return search(t)
}

// hasField reports whether t is a struct with a field that passes a test.
func hasField(t types.Type, test func(*types.Var) bool) bool {
	s, ok := t.Underlying().(*types.Struct)
	return ok && slices.ContainsFunc(slices.Collect(s.Fields()), test)
}

// refuseBox refuses a use of a boxed value.
func (h *interpreterHost) refuseBox(use string, t types.Type, why string) {
	name := types.TypeString(t, func(*types.Package) string { return "" })
	h.refuse(fmt.Sprintf("%s a value of type %s in an interface", use, name), "the engine yaegi "+why)
}
