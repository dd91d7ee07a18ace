package codec

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"go/types"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unsafe"
)

// This file has Encode, and the writer that produces the format of doc.go. Encode first walks the
// Graph of the variables. The graph finds their regions, which are the pieces of memory that become
// objects, and the groups of variables that share regions. Then one writer encodes each group as a
// unit. The writer's methods follow from the top down: the unit, values, references and maps.
//
// A value is read straight from memory: p is its address, the plan pl describes its type, and depth
// counts the values around it.

// Root is one variable of a namespace.
type Root struct {
	Name  string
	Type  types.Type    // static type, which determines the encoding
	Value reflect.Value // the variable as the engine stores it; must be addressable
}

// Unit is the encoding of one variable, or of several variables that share memory.
type Unit struct {
	Names []string // names of the variables, sorted
	Data  []byte
	Decls []string // names of the declarations that functions in the unit need, sorted
}

// Engine converts between the values that an interpreter stores in interfaces and Go values. A
// Codec without Engine refuses values of types that cells declare. A Codec calls the methods from
// its caller's goroutine.
type Engine interface {
	// Unbox returns the type and value stored in an interface of static type iface. v is the
	// content of the interface. If the engine represents interfaces by a struct, v is that
	// struct.
	//
	// For types that a cell declares, it returns the static type and the value. For plain Go
	// values it returns (nil, v, nil), and for an empty interface (nil, reflect.Value{}, nil).
	// The text of an error completes the sentence "the variable cannot be kept: it is …".
	Unbox(iface types.Type, v reflect.Value) (types.Type, reflect.Value, error)
	// Box is the inverse of Unbox. It returns the content of an interface of static type iface
	// and reflect type rt after the assignment of value v with static type t.
	Box(iface types.Type, rt reflect.Type, t types.Type, v reflect.Value) (reflect.Value, error)
	// Named returns the type with an import path and name.
	Named(pkg, name string) (types.Type, reflect.Type, error)
}

// Codec encodes and decodes with limits and an engine. Several goroutines may use a Codec if they
// may use its Engine.
type Codec struct {
	Limits Limits
	Engine Engine // nil if no cell declares types
	Host   Host   // nil if cells use no variables of the process
	// ClipSlices makes Encode write each slice as if its capacity were its length.
	ClipSlices bool
}

// Encode encodes variables with a Codec that has no engine.
func Encode(roots []Root, lim Limits) ([]Unit, error) { return Codec{Limits: lim}.Encode(roots) }

// Encode encodes variables as units, sorted by their first name. Names must differ, and nothing
// may change the values during the call.
//
// It returns *LimitError, or *UnserializableError for the first variable, in the order of names,
// that cannot be stored.
func (c Codec) Encode(roots []Root) ([]Unit, error) {
	roots, err := SortRoots(roots)
	if err != nil {
		return nil, err
	}
	if units, ok := encodeWithoutRefs(roots, WithDefaults(c.Limits)); ok {
		return units, nil
	}
	var units []Unit
	err = WalkRoots(c, roots, func(g *Graph) (err error) {
		units, err = g.units()
		return err
	})
	return units, err
}

// WalkRoots walks the sorted roots, and calls the given function with their graph. If the walk or
// the function refuses a root, it may begin again, so the function can be called several times.
func WalkRoots(c Codec, roots []Root, encode func(*Graph) error) error {
	// Roots use extendedTypes only if they need them, so that the other roots keep their stored
	// bytes. Start without these types, and add them for each refused root.
	extended := make([]bool, len(roots))
	for {
		g := newGraph(c, roots, extended)
		err := g.walk()
		if err == nil {
			err = encode(g)
		}
		refused, ok := errors.AsType[*UnserializableError](err)
		if !ok {
			return err
		}
		i := slices.Index(g.names, refused.Variable)
		if i < 0 || extended[i] {
			return err
		}
		extended[i] = true
	}
}

// SortRoots returns the roots sorted by name. It checks that they can be encoded together.
func SortRoots(roots []Root) ([]Root, error) {
	byName := func(a, b Root) int { return strings.Compare(a.Name, b.Name) }
	if !slices.IsSortedFunc(roots, byName) {
		roots = slices.Clone(roots)
		slices.SortFunc(roots, byName)
	}
	for i := range roots {
		if i > 0 && roots[i].Name == roots[i-1].Name {
			return nil, fmt.Errorf("value: two roots are called %q", roots[i].Name)
		}
		if !roots[i].Value.CanAddr() {
			return nil, fmt.Errorf("value: root %q is not addressable", roots[i].Name)
		}
	}
	return roots, nil
}

// encodeWithoutRefs is a fast path that needs no Graph. It reports false if a root can contain
// references or cannot be encoded.
func encodeWithoutRefs(roots []Root, lim Limits) ([]Unit, bool) {
	units := make([]Unit, len(roots))
	for i := range roots {
		pl := PlanOf(roots[i].Type, roots[i].Value.Type())
		if pl.HasRefs || pl.MinSize > lim.MaxBytes {
			return nil, false
		}
		header := pl.SingleTable().Header
		const slack = 16 // for the two counts below, and for varints of several bytes
		w := writer{lim: lim, out: make([]byte, 0, len(header)+pl.MinSize+slack)}
		w.out = append(w.out, header...)
		w.out = append(w.out, 0, 0) // no interface types, no objects
		if err := w.value(pl, roots[i].Value.Addr().UnsafePointer(), 0); err != nil || len(w.out) > lim.MaxBytes {
			return nil, false // the complete encoder reports the reason
		}
		units[i] = Unit{Names: []string{roots[i].Name}, Data: w.out}
	}
	return units, true
}

// units encodes each group of roots that share memory as one unit.
func (g *Graph) units() ([]Unit, error) {
	var units []Unit
	for _, roots := range g.rootGroups() {
		w := writer{g: g, lim: g.lim, out: *getBuffer()}
		if len(g.roots) == 1 { // all regions are in this unit, so avoid growing the buffer for each
			w.out = slices.Grow(w.out, g.estimateSize())
		}
		u, err := w.namedUnit(roots)
		if err != nil {
			return nil, err
		}
		putBuffer(w.out)
		units = append(units, u)
	}
	return units, nil
}

// objectOverhead estimates the bytes of an object's entry in the table, and of a reference to it.
const objectOverhead = 16

// estimateSize estimates the size of a unit with all regions, if most of their values have a fixed
// size.
func (g *Graph) estimateSize() (size int) {
	for _, r := range g.memory {
		size += r.count*r.plan.MinSize + objectOverhead
	}
	return min(size, g.lim.MaxBytes)
}

// rootGroups returns the groups of roots that share memory, in the order of their first roots.
func (g *Graph) rootGroups() [][]*region {
	groups := make([][]*region, len(g.roots))
	for _, r := range g.roots {
		first := g.groups.First(r.owner)
		groups[first] = append(groups[first], r)
	}
	return slices.DeleteFunc(groups, func(roots []*region) bool { return roots == nil })
}

// namedUnit encodes a group of roots, and adds the names of the variables and declarations.
func (w *writer) namedUnit(roots []*region) (Unit, error) {
	data, err := w.unit(roots)
	if err != nil {
		return Unit{}, w.g.toUserError(err)
	}
	slices.Sort(w.decls)
	u := Unit{Data: data, Decls: w.decls}
	for _, r := range roots {
		u.Names = append(u.Names, w.g.names[r.owner])
	}
	return u, nil
}

// maxPooledBytes is the capacity up to which a buffer is reused.
const maxPooledBytes = 8 << 20

// bufferPool has buffers for the bodies of units. A complete unit is copied out of its buffer.
var bufferPool = sync.Pool{New: func() any { return new([]byte) }}

func getBuffer() *[]byte { return bufferPool.Get().(*[]byte) }

func putBuffer(b []byte) {
	if cap(b) <= maxPooledBytes {
		b = b[:0]
		bufferPool.Put(&b)
	}
}

// writer encodes one unit.
type writer struct {
	g           *Graph // nil if the unit has no references
	lim         Limits
	static      *TypeTable // types of the roots
	dynamic     *TypeTable // types that occur only in interfaces
	objects     []*region  // objects by number, from firstNumber on
	firstNumber int        // is 0 except in a PartWriter, whose unit already has the earlier objects
	out         []byte     // bodies of the objects
	// trialNumbers has the object numbers during a trial encoding, which finds the order of map
	// keys with pointers; nil otherwise.
	trialNumbers map[*region]int
	decls        []string // names of the declarations that functions need
}

// unit encodes the given roots, which must be sorted by name. It numbers objects in the order of
// their first mention and never by address, so that equal states have equal encodings.
func (w *writer) unit(roots []*region) ([]byte, error) {
	roots = slices.Clone(roots)
	plans := make([]*Plan, len(roots))
	for i, r := range roots {
		plans[i] = r.plan
		r.id = int32(i) // the roots are the first objects
	}
	var header []byte
	w.static, header = TableOf(plans)
	w.dynamic = NewTable(w.static)
	w.objects = roots
	if err := w.objectBodies(); err != nil {
		return nil, err
	}
	// Only now are all types and objects known, whose tables precede the bodies.
	nonRoots := len(w.objects) - len(roots)
	size := len(header) + len(w.dynamic.Data) + 8*nonRoots + 20 // an estimate of the bytes before the bodies
	pooled := cap(w.out) <= maxPooledBytes                      // the buffer will be reused, so the bodies must be copied
	if pooled {
		size += len(w.out)
	}
	data := make([]byte, 0, size)
	data = append(data, header...)
	data = binary.AppendUvarint(data, uint64(len(w.dynamic.Plans)))
	data = append(data, w.dynamic.Data...)
	data = binary.AppendUvarint(data, uint64(nonRoots))
	for _, r := range w.objects[len(roots):] {
		data = AppendObject(data, w.dynamic, r.plan, r.form, r.count)
	}
	size = len(data) + len(w.out)
	switch {
	case size > w.lim.MaxBytes:
		return nil, &LimitError{What: "MaxBytes", Limit: w.lim.MaxBytes, Got: size}
	case pooled || size > cap(w.out):
		return append(data, w.out...), nil
	}
	return slices.Insert(w.out, 0, data...), nil // a large buffer becomes the unit
}

// objectBodies encodes all objects in the order of their numbers. Encoding one object can add
// further objects.
func (w *writer) objectBodies() error {
	for i := 0; i < len(w.objects); i++ {
		if w.objects[i].hasRefKeys {
			return w.bodiesPostponingMaps(i)
		}
		w.g.current = w.objects[i]
		if err := w.objectBody(w.objects[i]); err != nil {
			return err
		}
	}
	return nil
}

// bodiesPostponingMaps continues objectBodies at the first map whose keys contain references. Such
// maps are encoded last, because the order of their entries depends on the numbers of all other
// objects. Each body is still placed in the order of object numbers.
func (w *writer) bodiesPostponingMaps(firstMap int) error {
	// By object number. The first element has all bodies so far: object 0 is a root, never a map.
	bodies := make([][]byte, firstMap)
	bodies[0], w.out = w.out, nil
	var postponed []int // numbers of the maps
	for len(bodies) < len(w.objects) || len(postponed) > 0 {
		i := len(bodies)
		if i == len(w.objects) { // only postponed maps are left
			i, postponed = postponed[0], postponed[1:]
		} else {
			bodies = append(bodies, nil) //nolint:makezero // the index is the number of the object
			if w.objects[i].hasRefKeys {
				postponed = append(postponed, i)
				continue
			}
		}
		w.g.current = w.objects[i]
		if err := w.objectBody(w.objects[i]); err != nil {
			return err
		}
		bodies[i], w.out = w.out, nil
	}
	w.out = bytes.Join(bodies, nil)
	return nil
}

// objectBody encodes the content of an object.
func (w *writer) objectBody(r *region) error {
	if r.form == FormMap {
		return w.mapEntries(r)
	}
	err := w.elements(r.plan, r.addr, r.count, 0)
	if err == nil && len(w.out) > w.lim.MaxBytes {
		err = &LimitError{What: "MaxBytes", Limit: w.lim.MaxBytes, Got: len(w.out)}
	}
	return err
}

func (w *writer) uint(n uint64) { w.out = binary.AppendUvarint(w.out, n) }
func (w *writer) int(n int64)   { w.out = binary.AppendVarint(w.out, n) }

func (w *writer) string(s string) { w.out = AppendString(w.out, s) }

// elements encodes n consecutive values in memory. It has fast paths for common basic types, and
// otherwise encodes value by value.
func (w *writer) elements(pl *Plan, p unsafe.Pointer, n int, depth int) error {
	if pl.MinSize > 0 && n > w.lim.MaxBytes/pl.MinSize {
		return &LimitError{What: "MaxBytes", Limit: w.lim.MaxBytes, Got: n * pl.MinSize}
	}
	if pl.MinSize == 0 {
		return nil
	}
	switch pl.Kind {
	case Array:
		if pl.Elem.Kind.isNumberOrBool() { // arrays of numbers are one list, in memory and in the bytes
			return w.elements(pl.Elem, p, n*pl.Len, depth+1)
		}
	case Uint8, Int8:
		w.out = append(w.out, unsafe.Slice((*byte)(p), n)...)
		return nil
	case Int:
		for _, v := range unsafe.Slice((*int)(p), n) {
			w.out = binary.AppendVarint(w.out, int64(v))
		}
		return nil
	case Float64:
		w.floats(unsafe.Slice((*float64)(p), n))
		return nil
	case Float32, Complex64, Complex128:
		if littleEndian {
			w.out = append(w.out, unsafe.Slice((*byte)(p), n*pl.MinSize)...)
			return nil
		}
	case String:
		if pl.Encoding != nil {
			break
		}
		for _, v := range unsafe.Slice((*string)(p), n) {
			w.string(v)
		}
		return nil
	}
	for i := range n {
		if err := w.value(pl, unsafe.Add(p, uintptr(i)*pl.Size), depth); err != nil {
			return err
		}
		if len(w.out) > w.lim.MaxBytes {
			return &LimitError{What: "MaxBytes", Limit: w.lim.MaxBytes, Got: len(w.out)}
		}
	}
	return nil
}

// littleEndian reports whether floats have the same bytes in memory as in the encoding.
var littleEndian = binary.NativeEndian.Uint16([]byte{1, 0}) == 1

func (w *writer) floats(list []float64) {
	if littleEndian {
		w.out = append(w.out, unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(list))), 8*len(list))...)
		return
	}
	w.out = slices.Grow(w.out, 8*len(list))
	for _, v := range list {
		w.out = binary.LittleEndian.AppendUint64(w.out, math.Float64bits(v))
	}
}

// value encodes the value at p, whose type pl describes.
func (w *writer) value(pl *Plan, p unsafe.Pointer, depth int) error {
	switch pl.Kind {
	case Bool:
		w.out = AppendBool(w.out, *(*bool)(p))
	case Int:
		w.int(int64(*(*int)(p)))
	case Int8, Uint8:
		w.out = append(w.out, *(*byte)(p))
	case Int16:
		w.int(int64(*(*int16)(p)))
	case Int32:
		w.int(int64(*(*int32)(p)))
	case Int64:
		w.int(*(*int64)(p))
	case Uint:
		w.uint(uint64(*(*uint)(p)))
	case Uint16:
		w.uint(uint64(*(*uint16)(p)))
	case Uint32:
		w.uint(uint64(*(*uint32)(p)))
	case Uint64:
		w.uint(*(*uint64)(p))
	case Uintptr:
		w.uint(uint64(*(*uintptr)(p)))
	case Float32:
		w.out = binary.LittleEndian.AppendUint32(w.out, *(*uint32)(p))
	case Float64:
		w.out = binary.LittleEndian.AppendUint64(w.out, *(*uint64)(p))
	case Complex64:
		c := (*[2]uint32)(p)
		w.out = binary.LittleEndian.AppendUint32(w.out, c[0])
		w.out = binary.LittleEndian.AppendUint32(w.out, c[1])
	case Complex128:
		c := (*[2]uint64)(p)
		w.out = binary.LittleEndian.AppendUint64(w.out, c[0])
		w.out = binary.LittleEndian.AppendUint64(w.out, c[1])
	case String:
		if pl.Encoding != nil {
			return w.opaqueValue(pl, p)
		}
		s := *(*string)(p)
		if len(s) > w.lim.MaxBytes {
			return &LimitError{What: "MaxBytes", Limit: w.lim.MaxBytes, Got: len(s)}
		}
		w.string(s)
	default:
		return w.composite(pl, p, depth)
	}
	return nil
}

// composite encodes a value whose type is not basic.
func (w *writer) composite(pl *Plan, p unsafe.Pointer, depth int) error {
	switch pl.Kind {
	case Array:
		return w.elements(pl.Elem, p, pl.Len, depth+1)
	case Struct:
		p = withoutMonotonic(pl, p) // matters only for a type such as "type Date time.Time"
		for i := range pl.Fields {
			f := &pl.Fields[i]
			if err := w.value(f.Plan, unsafe.Add(p, f.Offset), depth+1); err != nil {
				return prependPath(err, "."+f.Name)
			}
		}
	case Opaque:
		return w.opaqueValue(pl, p)
	case Pointer:
		return w.pointer(pl, *(*unsafe.Pointer)(p))
	case Slice:
		return w.slice(pl, w.g.sliceAt(p))
	case Map:
		return w.mapReference(pl, *(*unsafe.Pointer)(p))
	case Interface:
		return w.interfaceValue(pl, p, depth)
	case Function:
		return w.function(p, depth)
	case Chan, UnsafePointer: // Encode has refused values that are not nil
		w.out = append(w.out, TagNil)
	default:
		return w.refuse("%s", pl.Reason)
	}
	return nil
}

// opaqueValue encodes a value whose type has an encoding of its own.
func (w *writer) opaqueValue(pl *Plan, p unsafe.Pointer) error {
	b, err := pl.Encoding.Encode(p)
	if err != nil {
		return w.refuse("a %s, which cannot be encoded: %v", ShortID(pl), err)
	}
	w.uint(uint64(len(b)))
	w.out = append(w.out, b...)
	return nil
}

func (w *writer) refuse(format string, args ...any) error {
	if w.g == nil {
		return errors.New("value: a reference where none was expected")
	}
	return w.g.refuse(format, args...)
}

// Tags of references. The numbers are part of the format.
const (
	TagNil      = 0
	TagWhole    = 1 // reference to the start of an object: object number
	TagInterior = 2 // reference into an object: object number and steps
	TagEmpty    = 3 // reference to something without memory
	TagStd      = 4 // pointer to a variable of the standard library or the host process: name
	TagBoxed    = 5 // interface whose content the engine boxes: type, value
)

// objectNumber writes the number of an object. An object gets its number when it is first
// mentioned.
func (w *writer) objectNumber(r *region) {
	if w.trialNumbers != nil && r.id == unnumbered { // a trial must not use up a real number
		w.trialNumber(r)
		return
	}
	if r.id == unnumbered {
		r.id = int32(w.firstNumber + len(w.objects))
		w.objects = append(growIfFull(w.objects), r)
		if r.form == FormMap {
			r.count = MapValue(r.plan, r.addr).Len()
		}
	}
	w.uint(uint64(r.id))
}

// findObject returns the object that contains the value of type target at p. For a slice, that
// value is the first of sliceCap elements of an array. whole reports whether the reference leads to
// the start of an object of just that type. Otherwise path has the steps from the object's start to
// the value.
func (w *writer) findObject(p unsafe.Pointer, target *Plan, sliceCap int) (r *region, path []int, whole bool, err error) {
	r = w.g.regionAt(p, target, sliceCap)
	if r == nil {
		return nil, nil, false, w.refuse("a reference into memory of unknown type")
	}
	want := FormSingle
	if sliceCap != noSlice {
		want = FormArray
	}
	if r.addr == p && r.form == want && sameType(r.plan, target) {
		return r, nil, true, nil
	}
	path, ok := stepsTo(r, p, target, sliceCap)
	if !ok {
		return nil, nil, false, w.refuse("a reference to a %s inside memory of type %s", ShortID(target), ShortID(r.plan))
	}
	return r, path, false, nil
}

// interior writes a reference to a value inside an object.
func (w *writer) interior(r *region, path []int) {
	w.objectNumber(r)
	w.uint(uint64(len(path)))
	for _, i := range path {
		w.uint(uint64(i))
	}
}

func (w *writer) pointer(pl *Plan, target unsafe.Pointer) error {
	switch {
	case target == nil:
		w.out = append(w.out, TagNil)
	case w.g.pointerName(pl, target) != "": // such as io.EOF, which keeps its identity
		w.out = append(w.out, TagStd)
		w.out = AppendString(w.out, w.g.pointerName(pl, target))
	case pl.Elem.Size == 0:
		w.out = append(w.out, TagEmpty)
	default:
		r, path, whole, err := w.findObject(target, pl.Elem, noSlice)
		if err != nil {
			return err
		}
		if whole {
			w.out = append(w.out, TagWhole)
			w.objectNumber(r)
			return nil
		}
		w.out = append(w.out, TagInterior)
		w.interior(r, path)
	}
	return nil
}

func (w *writer) mapReference(pl *Plan, m unsafe.Pointer) error {
	if m == nil {
		w.out = append(w.out, TagNil)
		return nil
	}
	r := w.g.mapAt(m, pl)
	if r == nil {
		return w.refuse("a reference to an unknown map")
	}
	w.out = append(w.out, TagWhole)
	w.objectNumber(r)
	return nil
}

func (w *writer) slice(pl *Plan, s sliceLayout) error {
	if s.data == nil {
		w.out = append(w.out, TagNil)
		return nil
	}
	if s.cap == 0 || pl.Elem.Size == 0 {
		w.sliceExtent(TagEmpty, s)
		return nil
	}
	r, path, whole, err := w.findObject(s.data, pl.Elem, s.cap)
	if err != nil {
		return err
	}
	if whole {
		w.sliceExtent(TagWhole, s)
		w.objectNumber(r)
		return nil
	}
	w.sliceExtent(TagInterior, s)
	w.interior(r, path)
	return nil
}

// sliceExtent writes a tag and the length and capacity of a slice.
func (w *writer) sliceExtent(tag byte, s sliceLayout) {
	w.out = append(w.out, tag)
	w.uint(uint64(s.len))
	w.uint(uint64(s.cap))
}

func (w *writer) interfaceValue(pl *Plan, p unsafe.Pointer, depth int) error {
	held, err := w.g.interfaceContent(pl, p)
	if err != nil {
		return err
	}
	switch {
	case held.plan == nil:
		w.out = append(w.out, TagNil)
		return nil
	case held.boxed:
		w.out = append(w.out, TagBoxed)
	default:
		w.out = append(w.out, TagWhole)
	}
	w.uint(uint64(w.dynamic.Add(held.plan)))
	if err := w.value(held.plan, held.addr, depth+1); err != nil {
		return prependPath(err, ".("+ShortID(held.plan)+")")
	}
	return nil
}

// mapEntry is a map entry to be encoded.
type mapEntry struct {
	sortKey    []byte // the encoded map key, after a prefix that depends on the kind of key
	key, value reflect.Value
}

// mapEntries encodes a map in the order of its encoded keys.
func (w *writer) mapEntries(r *region) error {
	m := MapValue(r.plan, r.addr)
	r.count = m.Len()
	if w.commonMap(m) {
		return nil
	}
	if r.hasRefKeys {
		return w.mapByReferences(r, m)
	}
	if !r.plan.Key.HasRefs {
		return w.mapByBytes(r.plan, m)
	}
	return w.mapByTypes(r.plan, m)
}

// mapByTypes encodes a map whose keys mention no objects, but can mention types, in interfaces.
func (w *writer) mapByTypes(pl *Plan, m reflect.Value) error {
	entries := make([]mapEntry, 0, m.Len())
	keyPlan, elemPlan := pl.Key, pl.Elem
	key := reflect.New(keyPlan.Type).Elem()
	// Types must get their numbers in the final order of the keys. So encode each key first into a
	// temporary buffer and type table, only to sort it.
	realOut, realTable := w.out, w.dynamic
	w.out = nil
	for it := m.MapRange(); it.Next(); {
		key.SetIterKey(it)
		w.dynamic = NewTable(realTable)
		from := len(w.out)
		if err := w.value(keyPlan, key.Addr().UnsafePointer(), entryDepth); err != nil {
			return err
		}
		e := mapEntry{sortKey: w.sortKey(w.out[from:]), key: reflect.New(keyPlan.Type).Elem(), value: it.Value()}
		e.key.Set(key)
		entries = append(entries, e)
	}
	w.out, w.dynamic = realOut, realTable
	slices.SortFunc(entries, func(a, b mapEntry) int { return bytes.Compare(a.sortKey, b.sortKey) })
	elem := reflect.New(elemPlan.Type).Elem()
	for i := range entries {
		if i > 0 && bytes.Equal(entries[i].sortKey, entries[i-1].sortKey) {
			return w.refuse("%s", reasonEqualKeys)
		}
		if err := w.value(keyPlan, entries[i].key.Addr().UnsafePointer(), entryDepth); err != nil {
			return err
		}
		elem.Set(entries[i].value)
		if err := w.value(elemPlan, elem.Addr().UnsafePointer(), entryDepth); err != nil {
			return prependPath(err, "[key]")
		}
	}
	return nil
}

// mapByBytes encodes a map whose keys mention neither objects nor types.
func (w *writer) mapByBytes(pl *Plan, m reflect.Value) error {
	type keyRef struct {
		prefix uint64 // the first bytes of the encoded key, which decide most comparisons
		index  int    // of the entry, in the order of iteration
	}
	n := m.Len()
	order := make([]keyRef, n)
	values := reflect.MakeSlice(reflect.SliceOf(pl.Elem.Type), n, n)
	keys := writer{g: w.g, lim: w.lim} // collects all encoded keys
	offsets := make([]int, n+1)        // of each key in keys.out, and of their end
	encoded := func(i int) []byte { return keys.out[offsets[i]:offsets[i+1]] }
	key := reflect.New(pl.Key.Type).Elem()

	// Keys with a time can differ only in the address of its zone, and so have equal bytes. Decode
	// has numbered such zones, and their twinNumber breaks the tie.
	keyTime := timeIn(pl.Key, key.Addr().UnsafePointer()) // points into key; nil without a time
	var twins []int                                       // by index; nil without a time
	var checkedZone *time.Location

	for i, it := 0, m.MapRange(); it.Next(); i++ {
		key.SetIterKey(it)
		if keyTime != nil {
			twins = append(twins, twinNumber(*keyTime))
			if keyTime.Location() != checkedZone {
				checkedZone = keyTime.Location()
				if err := w.checkKeyZone(*keyTime); err != nil {
					return err
				}
			}
		}
		values.Index(i).SetIterValue(it)
		if err := keys.value(pl.Key, key.Addr().UnsafePointer(), entryDepth); err != nil {
			return err
		}
		offsets[i+1] = len(keys.out)
		var prefix [8]byte
		copy(prefix[:], encoded(i))
		order[i] = keyRef{prefix: binary.BigEndian.Uint64(prefix[:]), index: i}
	}
	compare := func(a, b keyRef) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		byBytes := bytes.Compare(encoded(a.index), encoded(b.index))
		if byBytes != 0 || twins == nil {
			return byBytes
		}
		return cmp.Compare(twins[a.index], twins[b.index])
	}
	slices.SortFunc(order, compare)
	for i, k := range order {
		if i > 0 && compare(order[i-1], k) == 0 {
			return w.refuse("%s", reasonEqualKeys)
		}
		w.out = append(w.out, encoded(k.index)...)
		if err := w.value(pl.Elem, values.Index(k.index).Addr().UnsafePointer(), entryDepth); err != nil {
			return prependPath(err, "[key]")
		}
	}
	return nil
}

// EncodeKey returns the bytes of the map key at p, which must have no references.
func EncodeKey(pl *Plan, p unsafe.Pointer, lim Limits) ([]byte, error) {
	w := writer{lim: lim}
	err := w.value(pl, p, entryDepth)
	return w.out, err
}

// sortKey returns the sort key for an encoded map key: the ids of the types that only this key
// mentions, followed by its bytes. The writer's dynamic table must be a temporary one for this key.
func (w *writer) sortKey(key []byte) []byte {
	var b []byte
	for _, pl := range w.dynamic.Plans {
		b = AppendString(b, pl.ID)
	}
	return append(b, key...)
}

// commonMap encodes maps of the most common types without reflection. It reports false for other
// types.
func (w *writer) commonMap(m reflect.Value) bool {
	p := m.Addr().UnsafePointer()
	switch m.Type() {
	case reflect.TypeFor[map[string]int]():
		forEachSorted(*(*map[string]int)(p), func(k string, v int) {
			w.out = binary.AppendVarint(AppendString(w.out, k), int64(v))
		})
	case reflect.TypeFor[map[string]string]():
		forEachSorted(*(*map[string]string)(p), func(k, v string) {
			w.out = AppendString(AppendString(w.out, k), v)
		})
	case reflect.TypeFor[map[string]float64]():
		forEachSorted(*(*map[string]float64)(p), func(k string, v float64) {
			w.out = binary.LittleEndian.AppendUint64(AppendString(w.out, k), math.Float64bits(v))
		})
	case reflect.TypeFor[map[string]bool]():
		forEachSorted(*(*map[string]bool)(p), func(k string, v bool) {
			w.out = AppendBool(AppendString(w.out, k), v)
		})
	default:
		return false
	}
	return true
}

// forEachSorted calls put for each entry, in the order of the encoded keys.
func forEachSorted[V any](m map[string]V, put func(string, V)) {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compareStrings)
	for _, k := range keys {
		put(k, m[k])
	}
}

// compareStrings compares strings in the order of their encodings, which begin with the length.
func compareStrings(a, b string) int {
	if len(a) != len(b) {
		var bufA, bufB [binary.MaxVarintLen64]byte
		sizeA := binary.PutUvarint(bufA[:], uint64(len(a)))
		sizeB := binary.PutUvarint(bufB[:], uint64(len(b)))
		return bytes.Compare(bufA[:sizeA], bufB[:sizeB])
	}
	return cmp.Compare(a, b)
}
