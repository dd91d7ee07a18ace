package codec

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"unsafe"

	"farm/internal/base/wire/changes"
)

// Decode decodes a unit with a Codec that has no engine.
func Decode(data []byte, roots []Root, lim Limits) error {
	return Codec{Limits: lim}.Decode(data, roots)
}

// Decode sets variables from one unit. roots must be in the order of the unit's names, and their
// static types must be the types in data.
//
// After an error the roots are unchanged.
// The error is a *CorruptError, a *ChangedError or a *LimitError. The memory used is bounded by a
// multiple of len(data), and by MaxBytes for structs that were empty.
func (c Codec) Decode(data []byte, roots []Root) error {
	_, err := c.decode(data, roots)
	return err
}

// decode is Decode that also returns its decoder. The decoder is nil for a small value of a basic
// type.
func (c Codec) decode(data []byte, roots []Root) (d *decoder, err error) {
	lim := WithDefaults(c.Limits)
	if len(data) > lim.MaxBytes {
		return nil, &LimitError{"MaxBytes", lim.MaxBytes, len(data)}
	}
	for i := range roots {
		if !roots[i].Value.CanAddr() {
			return nil, fmt.Errorf("value: root %q is not addressable", roots[i].Name)
		}
	}
	defer RecoverError(&err)
	if len(roots) == 1 && len(data) < changes.BlockBytes {
		pl := PlanOf(roots[0].Type, roots[0].Value.Type())
		if pl.Kind <= String && pl.Encoding == nil && bytes.HasPrefix(data, pl.SingleTable().Header) {
			decodeBasic(data, pl, roots[0].Value.Addr().UnsafePointer())
			return nil, nil
		}
	}
	d = &decoder{Reader: Reader{Data: data}, codec: c, lim: lim}
	d.unit(roots)
	return d, nil
}

// decodeBasic is a fast path for a single variable of a basic type. data must begin with the
// type's header.
func decodeBasic(data []byte, pl *Plan, p unsafe.Pointer) {
	header := pl.SingleTable().Header
	d := decoder{Reader: Reader{Data: data}}
	// Two zeros must follow the header: no types in interfaces, and no further objects.
	if len(data) < len(header)+2 || data[len(header)] != 0 || data[len(header)+1] != 0 {
		d.wrongType(pl.ID)
	}
	d.Offset = len(header) + 2
	var buf [2]uint64 // the variable must not change before all data is valid
	var str string
	tmp := unsafe.Pointer(&buf)
	if pl.Kind == String {
		tmp = unsafe.Pointer(&str)
	}
	d.value(pl, tmp, 0)
	if d.Remaining() != 0 {
		d.Fail("%d bytes after the end", d.Remaining())
	}
	if pl.Kind == String {
		*(*string)(p) = str
		return
	}
	copy(unsafe.Slice((*byte)(p), pl.Size), unsafe.Slice((*byte)(tmp), pl.Size))
}

// DecodeFlat decodes n consecutive values without references to p.
func (r *Reader) DecodeFlat(pl *Plan, p unsafe.Pointer, n int, lim Limits) {
	d := decoder{Reader: *r, lim: lim}
	d.elements(pl, p, n, 0)
	r.Offset = d.Offset
}

// decoder decodes one unit.
type decoder struct {
	Reader
	codec Codec
	lim   Limits
	plans []*Plan
	objs  []Object

	static   *TypeTable // of the roots
	extended bool       // their types include extendedTypes, the standard types that release 0.1 refuses
	retyped  bool       // the data describes some type or message in an earlier form
	layouts  layouts    // pairs of old and new types that mayRefer has compared

	recordKeys []string // of the last map[string]any

	blankBytes int // bytes that the method blank has allocated

	// atEnd has the changes that need the content of all objects. They get the decoder as an
	// argument, because a closure over it would move each short-lived decoder to the heap.
	atEnd []func(*decoder)
}

// unit decodes the whole unit and then sets the roots.
func (d *decoder) unit(roots []Root) {
	pls := make([]*Plan, len(roots))
	for i := range roots {
		pls[i] = PlanOf(roots[i].Type, roots[i].Value.Type())
	}
	static, header := TableOf(pls)
	if !bytes.HasPrefix(d.Data, header) {
		for i := range roots {
			pls[i] = ExtendedPlanOf(roots[i].Type, roots[i].Value.Type())
		}
		static, header = TableOf(pls)
		// The encoder needed the types that release 0.1 refuses.
		d.extended = true
	}
	if !bytes.HasPrefix(d.Data, header) {
		// The variable's type may have changed since it was encoded.
		pls, d.retyped = d.oldRootPlans(pls), true
		static, header = TableOf(pls)
		if !bytes.HasPrefix(d.Data, header) {
			d.wrongType(pls[0].ID)
		}
	}
	d.Offset, d.static = len(header), static
	d.plans = slices.Clip(static.Plans)
	d.dynamicTypes(static)
	for i, pl := range pls {
		d.objs = append(d.objs, Object{Plan: pl, Count: 1, Addr: roots[i].Value.Addr().UnsafePointer()})
	}
	d.objects()
	// Decode into spare values, so that an error leaves the roots unchanged.
	spare := make([]reflect.Value, len(roots))
	for i, pl := range pls {
		spare[i] = reflect.New(pl.Type).Elem()
	}
	if slices.ContainsFunc(d.plans, StoresItself) {
		d.bodiesInPlace(roots, spare)
		return
	}
	d.bodies(spare)
	for i := range roots {
		roots[i].Value.Set(spare[i])
	}
}

// bodies decodes all objects. The first ones go to the given values instead of their own addresses.
func (d *decoder) bodies(instead []reflect.Value) {
	for i, o := range d.objs {
		if i < len(instead) {
			o.Addr = instead[i].Addr().UnsafePointer()
		}
		d.body(&o)
	}
	if d.Remaining() != 0 {
		d.Fail("%d bytes after the end", d.Remaining())
	}
	for _, finish := range d.atEnd {
		finish(d)
	}
}

// bodiesInPlace decodes the roots at their own addresses, because UnmarshalBinary can keep the
// address of its receiver, for example in a callback. The spare values keep the old roots in case
// of an error.
func (d *decoder) bodiesInPlace(roots []Root, spare []reflect.Value) {
	for i, root := range roots {
		spare[i].Set(root.Value)
		root.Value.SetZero()
	}
	defer func() {
		for i, old := range spare {
			roots[i].Value.Set(old)
		}
	}()
	d.bodies(nil)
	spare = nil // success: the deferred function restores nothing
}

// wrongType fails with the reason why the data does not begin with the expected header.
func (d *decoder) wrongType(want string) {
	if len(d.Data) > 0 && d.Data[0] != formatVersion {
		d.Fail("it has format version %d, and this farm reads version %d", d.Data[0], formatVersion)
	}
	if got, err := TypeString(d.Data, 0); err == nil {
		d.Fail("it holds a %s, perhaps from another declaration, not a %s", got, want)
	}
	d.Fail("it does not hold a %s", want)
}

// objects reads the table of objects and allocates their memory.
func (d *decoder) objects() {
	n := d.Count(2) // an entry has at least two bytes
	d.objs = slices.Grow(d.objs, n)
	total := 0 // least size of the bodies so far, in bytes
	for range n {
		o := Object{Form: Form(d.Byte()), Count: 1}
		i := d.Int()
		if i >= len(d.plans) || o.Form > FormMap {
			d.Fail("an object of unknown type")
		}
		o.Plan = d.plans[i]
		least := o.Plan.MinSize
		if o.Form != FormSingle {
			o.Count = d.Int()
		}
		if o.Form == FormMap {
			if o.Plan.Kind != Map {
				d.Fail("a map object of type %s", ShortID(o.Plan))
			}
			least = o.Plan.Key.MinSize + o.Plan.Elem.MinSize
		} else if o.Plan.Size == 0 || o.Plan.Kind == Refused || o.Count == 0 {
			d.Fail("an object of type %s", ShortID(o.Plan))
		}
		repeatsKey := o.Form == FormMap && least == 0 && o.Count > 1
		exceedsData := least > 0 && o.Count > (d.Remaining()-total)/least
		if repeatsKey || exceedsData {
			d.Fail("%d values of type %s do not fit", o.Count, ShortID(o.Plan))
		}
		total += o.Count * least
		d.allocate(&o)
		d.objs = append(d.objs, o)
	}
}

// allocate creates the memory of an object.
func (d *decoder) allocate(o *Object) {
	switch o.Form {
	case FormSingle:
		o.Addr = reflect.New(o.Plan.Type).UnsafePointer()
	case FormArray:
		o.Addr = reflect.MakeSlice(reflect.SliceOf(o.Plan.Type), o.Count, o.Count).UnsafePointer()
	case FormMap:
		o.Addr = reflect.MakeMapWithSize(o.Plan.Type, o.Count).UnsafePointer()
	}
}

// body decodes the content of an object.
func (d *decoder) body(o *Object) {
	if o.Form == FormMap {
		d.mapEntries(o)
		return
	}
	d.elements(o.Plan, o.Addr, o.Count, 0)
}

func (d *decoder) mapEntries(o *Object) {
	m := MapValue(o.Plan, o.Addr)
	kp, ep := o.Plan.Key, o.Plan.Elem
	if d.commonMap(o, m) {
		return
	}
	var last []byte
	twin := 0 // the number of the copied zone that separateKey has given the last key, or 0
	for i := range o.Count {
		key, elem := reflect.New(kp.Type).Elem(), reflect.New(ep.Type).Elem()
		from := d.Offset
		d.value(kp, key.Addr().UnsafePointer(), 1)
		order := bytes.Compare(last, d.Data[from:d.Offset])
		if i > 0 && order > 0 && !kp.HasRefs {
			d.Fail("map keys out of order")
		}
		last = d.Data[from:d.Offset]
		if !key.Comparable() || !key.Equal(key) {
			d.Fail("a map key that differs from itself")
		}
		// Keys that differ only in the address of a time's zone have equal bytes, and must stay
		// apart.
		if t := timeIn(kp, key.Addr().UnsafePointer()); t != nil && !kp.HasRefs {
			twin = d.separateKey(m, key, t, twin)
		}
		waiting := len(d.atEnd)
		d.value(ep, elem.Addr().UnsafePointer(), 1)
		m.SetMapIndex(key, elem)
		// The map has a copy of the element, so set it again after those changes.
		if len(d.atEnd) > waiting {
			d.atEnd = append(d.atEnd, func(*decoder) { m.SetMapIndex(key, elem) })
		}
	}
	if m.Len() != o.Count {
		d.Fail("a map with equal keys")
	}
}

// commonMap decodes maps of the most common types without reflection. It reports false for other
// types.
func (d *decoder) commonMap(o *Object, m reflect.Value) bool {
	p := m.Addr().UnsafePointer()
	switch m.Type() {
	case reflect.TypeFor[map[string]int]():
		fillMap(d, o.Count, *(*map[string]int)(p), func() int { return int(d.Varint()) })
	case reflect.TypeFor[map[string]string]():
		fillMap(d, o.Count, *(*map[string]string)(p), d.Text)
	case reflect.TypeFor[map[string]float64]():
		fillMap(d, o.Count, *(*map[string]float64)(p), func() float64 {
			return math.Float64frombits(binary.LittleEndian.Uint64(d.Bytes(8)))
		})
	case reflect.TypeFor[map[string]bool]():
		fillMap(d, o.Count, *(*map[string]bool)(p), d.Bool)
	case reflect.TypeFor[map[string]any]():
		return d.record(o, *(*map[string]any)(p))
	default:
		return false
	}
	return true
}

// fillMap decodes n entries with string keys into m. read decodes a value.
func fillMap[V any](d *decoder, n int, m map[string]V, read func() V) {
	last := ""
	for i := range n {
		k := d.Text()
		if i > 0 && compareStrings(last, k) >= 0 {
			d.Fail("map keys out of order")
		}
		last = k
		m[k] = read()
	}
}

// elements decodes n consecutive values to p.
func (d *decoder) elements(pl *Plan, p unsafe.Pointer, n int, depth int) {
	if pl.MinSize == 0 {
		return
	}
	switch pl.Kind {
	case Array:
		if pl.Elem.Kind < String { // arrays of numbers are one list, in memory and in the bytes
			d.elements(pl.Elem, p, n*pl.Len, depth+1)
			return
		}
	case Uint8, Int8:
		copy(unsafe.Slice((*byte)(p), n), d.Bytes(n))
		return
	case Float64:
		b := d.Bytes(8 * n)
		if littleEndian {
			copy(unsafe.Slice((*byte)(p), 8*n), b)
			return
		}
		for i, s := 0, unsafe.Slice((*uint64)(p), n); i < n; i++ {
			s[i] = binary.LittleEndian.Uint64(b[8*i:])
		}
		return
	case Float32, Complex64, Complex128:
		if littleEndian {
			copy(unsafe.Slice((*byte)(p), n*pl.MinSize), d.Bytes(n*pl.MinSize))
			return
		}
	case Int:
		s := unsafe.Slice((*int)(p), n)
		for i := range s {
			s[i] = int(d.Varint())
		}
		return
	case String:
		if pl.Encoding != nil {
			break
		}
		s := unsafe.Slice((*string)(p), n)
		for i := range s {
			s[i] = d.Text()
		}
		return
	}
	for i := range n {
		d.value(pl, unsafe.Add(p, uintptr(i)*pl.Size), depth)
	}
}

func (d *decoder) signed(bits int) int64 {
	n := d.Varint()
	if n<<(64-bits)>>(64-bits) != n {
		d.Fail("%d does not fit in %d bits", n, bits)
	}
	return n
}

func (d *decoder) unsigned(bits int) uint64 {
	n := d.Uint()
	if n<<(64-bits)>>(64-bits) != n {
		d.Fail("%d does not fit in %d bits", n, bits)
	}
	return n
}

// value decodes a value to p. pl describes its type.
func (d *decoder) value(pl *Plan, p unsafe.Pointer, depth int) {
	switch pl.Kind {
	case Bool:
		*(*bool)(p) = d.Bool()
	case Int:
		*(*int)(p) = int(d.signed(int(pl.Size) * 8))
	case Int8, Uint8:
		*(*byte)(p) = d.Byte()
	case Int16:
		*(*int16)(p) = int16(d.signed(16))
	case Int32:
		*(*int32)(p) = int32(d.signed(32))
	case Int64:
		*(*int64)(p) = d.Varint()
	case Uint:
		*(*uint)(p) = uint(d.unsigned(int(pl.Size) * 8))
	case Uint16:
		*(*uint16)(p) = uint16(d.unsigned(16))
	case Uint32:
		*(*uint32)(p) = uint32(d.unsigned(32))
	case Uint64:
		*(*uint64)(p) = d.Uint()
	case Uintptr:
		*(*uintptr)(p) = uintptr(d.unsigned(int(pl.Size) * 8))
	case Float32:
		*(*uint32)(p) = binary.LittleEndian.Uint32(d.Bytes(4))
	case Float64:
		*(*uint64)(p) = binary.LittleEndian.Uint64(d.Bytes(8))
	case Complex64:
		*(*[2]uint32)(p) = [2]uint32{binary.LittleEndian.Uint32(d.Bytes(4)), binary.LittleEndian.Uint32(d.Bytes(4))}
	case Complex128:
		*(*[2]uint64)(p) = [2]uint64{binary.LittleEndian.Uint64(d.Bytes(8)), binary.LittleEndian.Uint64(d.Bytes(8))}
	case String:
		if pl.Encoding != nil {
			d.opaqueValue(pl, p)
			return
		}
		*(*string)(p) = d.Text()
	default:
		d.composite(pl, p, depth)
	}
}

// composite decodes a value whose type is not basic.
func (d *decoder) composite(pl *Plan, p unsafe.Pointer, depth int) {
	if depth > d.lim.MaxDepth {
		panic(&LimitError{"MaxDepth", d.lim.MaxDepth, depth})
	}
	switch pl.Kind {
	case Array:
		d.elements(pl.Elem, p, pl.Len, depth+1)
	case Struct:
		for i := range pl.Fields {
			f := &pl.Fields[i]
			d.value(f.Plan, unsafe.Add(p, f.Offset), depth+1)
		}
		if pl.IsMessage {
			d.finishMessage(pl, p)
		}
	case Opaque:
		d.opaqueValue(pl, p)
	case Pointer:
		*(*unsafe.Pointer)(p) = d.pointer(pl)
	case Slice:
		d.slice(pl, p)
	case Map:
		switch d.Byte() {
		case TagNil:
		case TagWhole:
			o := d.objectRef()
			if o.Form != FormMap || !d.mayRefer(o.Plan, pl) {
				d.Fail("a map reference to an object of another type")
			}
			*(*unsafe.Pointer)(p) = o.Addr
		default:
			d.Fail("unknown kind of map")
		}
	case Interface:
		d.interfaceValue(pl, p, depth)
	case Function:
		d.function(pl, p, depth)
	case Chan, UnsafePointer:
		if d.Byte() != TagNil {
			d.Fail("a %s that is not nil", ShortID(pl))
		}
	default:
		d.Fail("a value of type %s", ShortID(pl))
	}
}

// opaqueValue decodes a value whose type has an encoding of its own.
func (d *decoder) opaqueValue(pl *Plan, p unsafe.Pointer) {
	if err := pl.Encoding.Decode(p, d.Bytes(d.Count(1))); err != nil {
		d.Fail("%s: %v", ShortID(pl), err)
	}
}

// objectRef reads the number of an object and returns the object.
func (d *decoder) objectRef() *Object {
	i := d.Int()
	if i >= len(d.objs) {
		d.Fail("object %d of %d", i, len(d.objs))
	}
	return &d.objs[i]
}

// maxSteps limits the number of steps to a value inside an object.
const maxSteps = MaxTypeDepth

// interior reads a reference into an object and returns the address of a value of type target. If
// n > 0, the value is the first of n elements of one array.
func (d *decoder) interior(target *Plan, n int) unsafe.Pointer {
	o := d.objectRef()
	left := d.Count(1) // steps that remain to be read
	if o.Form == FormMap || left > maxSteps {
		d.Fail("an invalid reference into an object")
	}
	// cur is the type at p. If count > 0, p is the first of count elements, and the next step is an
	// index.
	p, cur, count := o.Addr, o.Plan, 0
	if o.Form == FormArray {
		count = o.Count
	}
	for {
		if count > 0 {
			if left == 0 {
				d.Fail("a reference that stops early")
			}
			i := d.Int()
			left--
			if i >= count {
				d.Fail("element %d of %d", i, count)
			}
			p = unsafe.Add(p, uintptr(i)*cur.Size)
			if left == 0 && n > 0 && d.mayRefer(cur, target) && n <= count-i {
				return p
			}
			// A pointer to an array can lead to consecutive elements of a longer array.
			if left == 0 && n == 0 && target.Kind == Array && d.mayRefer(cur, target.Elem) && target.Len <= count-i {
				return p
			}
			count = 0
		}
		if left == 0 {
			break
		}
		switch cur.Kind {
		case Array:
			cur, count = cur.Elem, cur.Len
			if count == 0 {
				d.Fail("an element of an empty array")
			}
		case Struct:
			i := d.Int()
			left--
			if i >= len(cur.Fields) {
				d.Fail("field %d of %d", i, len(cur.Fields))
			}
			p = unsafe.Add(p, cur.Fields[i].Offset)
			cur = cur.Fields[i].Plan
		default:
			d.Fail("a reference into a %s", ShortID(cur))
		}
	}
	if n > 0 || !d.mayRefer(cur, target) {
		d.Fail("a reference to a %s that leads to a %s", ShortID(target), ShortID(cur))
	}
	return p
}

func (d *decoder) pointer(pl *Plan) unsafe.Pointer {
	switch d.Byte() {
	case TagNil:
		return nil
	case TagWhole:
		o := d.objectRef()
		if o.Form != FormSingle || !d.mayRefer(o.Plan, pl.Elem) {
			d.Fail("a pointer to a %s that leads to a %s", ShortID(pl.Elem), ShortID(o.Plan))
		}
		return o.Addr
	case TagInterior:
		return d.interior(pl.Elem, 0)
	case TagEmpty:
		if pl.Elem.Size == 0 {
			return reflect.New(pl.Elem.Type).UnsafePointer()
		}
		if d.mayBlank(pl.Elem) {
			return d.blank(pl.Elem, 1)
		}
	case TagStd:
		p, err := d.codec.namedPointer(pl.Type, d.Text())
		if err != nil {
			d.Fail("%v", err)
		}
		return p
	}
	d.Fail("unknown kind of pointer")
	return nil
}

// mayBlank reports whether each pointer to a type, and each slice of it, may get new zero values of
// its own. That concerns a struct that was empty when it was stored, and has gained a field since.
// The unit has no objects for such a struct, and does not record which pointers to it were equal.
// Only a program accepts that loss, because it is already deployed. A cell refuses the edit, and
// keeps its type.
func (d *decoder) mayBlank(pl *Plan) bool {
	_, inProgram := d.codec.Engine.(ProgramEngine)
	return inProgram && pl.MinSize == 0
}

// blank returns n zero values of a type for which mayBlank holds.
func (d *decoder) blank(pl *Plan, n int) unsafe.Pointer {
	if n > (d.lim.MaxBytes-d.blankBytes)/int(pl.Size) {
		d.Fail("the values of type %s need too much memory, now that it has fields", ShortID(pl))
	}
	d.blankBytes += n * int(pl.Size)
	WarnOfFirstField(d.codec.Engine.(ProgramEngine), pl)
	d.retyped = true // the unit lacks this object
	return reflect.MakeSlice(reflect.SliceOf(pl.Type), n, n).UnsafePointer()
}

func (d *decoder) slice(pl *Plan, p unsafe.Pointer) {
	tag := d.Byte()
	if tag == TagNil {
		return
	}
	h := sliceLayout{len: d.Int(), cap: d.Int()}
	if h.len > h.cap {
		d.Fail("a slice of length %d and capacity %d", h.len, h.cap)
	}
	switch {
	case tag == TagEmpty && (h.cap == 0 || pl.Elem.Size == 0):
		h.data = reflect.MakeSlice(reflect.SliceOf(pl.Elem.Type), 0, 0).UnsafePointer()
	case tag == TagEmpty && d.mayBlank(pl.Elem):
		h.data = d.blank(pl.Elem, h.cap)
	case tag == TagWhole && h.cap > 0:
		o := d.objectRef()
		if o.Form != FormArray || !d.mayRefer(o.Plan, pl.Elem) || h.cap > o.Count {
			d.Fail("a slice of %d %s in a %s", h.cap, ShortID(pl.Elem), ShortID(o.Plan))
		}
		h.data = o.Addr
	case tag == TagInterior && h.cap > 0:
		h.data = d.interior(pl.Elem, h.cap)
	default:
		d.Fail("unknown kind of slice")
	}
	*(*sliceLayout)(p) = h
}

func (d *decoder) interfaceValue(pl *Plan, p unsafe.Pointer, depth int) {
	tag := d.Byte()
	if tag == TagNil {
		return
	}
	if tag != TagWhole && tag != TagBoxed {
		d.Fail("unknown kind of interface")
	}
	i := d.Int()
	if i >= len(d.plans) || d.plans[i].Kind == Refused || d.plans[i].Kind == Interface {
		d.Fail("an interface with a value of unknown type")
	}
	dyn := d.plans[i]
	if dyn.MinSize > d.Remaining() {
		d.Fail("it ends too early")
	}
	if d.retyped {
		checkHeld(dyn)
	}
	v, waiting := reflect.New(dyn.Type).Elem(), len(d.atEnd)
	d.value(dyn, v.Addr().UnsafePointer(), depth+1)
	if tag == TagBoxed {
		v = d.box(pl, dyn, v)
	} else {
		v = d.withName(pl, dyn, v)
	}
	if pl.Type == reflectType {
		v = typeOfSample(v)
	}
	if !v.Type().AssignableTo(pl.Type) {
		d.Fail("a %s in an interface of type %s", ShortID(dyn), ShortID(pl))
	}
	container, content := reflect.NewAt(pl.Type, p).Elem(), v
	container.Set(content)
	// The interface has a copy of the value, so set it again after those changes.
	if len(d.atEnd) > waiting {
		d.atEnd = append(d.atEnd, func(*decoder) { container.Set(content) })
	}
}

// withName returns the content of an interface for a value that was stored without a box, the
// struct in which yaegi records the type of a value. On yaegi, a value of a declared type gets a
// box again.
func (d *decoder) withName(pl, dyn *Plan, v reflect.Value) reflect.Value {
	yaegi, onYaegi := d.codec.Engine.(*Boxer)
	if !onYaegi || !isDeclared(dyn.Static) {
		return v
	}
	b, err := yaegi.box(pl.Type, dyn.Static, v, true)
	if err != nil {
		d.Fail("%s: %v", ShortID(dyn), err)
	}
	return b
}

// box returns the content that the engine stores in an interface of type pl for value v.
func (d *decoder) box(pl, dyn *Plan, v reflect.Value) reflect.Value {
	if _, inProgram := d.codec.Engine.(ProgramEngine); inProgram {
		return v
	}
	// A type that is also a part of a library's type, as blas64.General is of mat.Dense, can have a
	// plan without a static type. A FuncEngine needs none, because its values keep their Go types.
	_, keepsGoTypes := d.codec.Engine.(FuncEngine)
	if d.codec.Engine == nil || (dyn.Static == nil && !keepsGoTypes) {
		d.Fail("a value of type %s in an interface, which only an engine can restore", ShortID(dyn))
	}
	b, err := d.codec.Engine.Box(pl.Static, pl.Type, dyn.Static, v)
	if err != nil {
		d.Fail("%s: %v", ShortID(dyn), err)
	}
	return b
}
