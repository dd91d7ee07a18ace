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

// This file decodes a unit, whose format doc.go describes. decoder.unit reads the types, allocates
// every object, and only then reads the bodies, so a reference can point to an object that is still
// empty. The methods follow in that order, and end with one for each kind of value. They panic with
// the errors that Codec.decode recovers.
//
// A value is written straight to memory: p is its address, the plan pl describes its type, and
// depth counts the values around it, for Limits.MaxDepth.

// Decode decodes a unit with a Codec that has no engine.
func Decode(data []byte, roots []Root, lim Limits) error {
	return Codec{Limits: lim}.Decode(data, roots)
}

// Decode sets variables from one unit. roots must be in the order of the unit's names, and their
// static types must be the types in data.
//
// After an error the roots are unchanged.
// The error is a *CorruptError, a *ChangedError or a *LimitError. The memory used is bounded by a
// multiple of len(data), and by MaxBytes for structs that were stored without fields.
func (c Codec) Decode(data []byte, roots []Root) error {
	_, err := c.decode(data, roots)
	return err
}

// decode is Decode that also returns its decoder. The decoder is nil for a small value of a basic
// type.
func (c Codec) decode(data []byte, roots []Root) (d *decoder, err error) {
	lim := WithDefaults(c.Limits)
	if len(data) > lim.MaxBytes {
		return nil, &LimitError{What: "MaxBytes", Limit: lim.MaxBytes, Got: len(data)}
	}
	for i := range roots {
		if !roots[i].Value.CanAddr() {
			return nil, fmt.Errorf("value: root %q is not addressable", roots[i].Name)
		}
	}
	defer RecoverError(&err)
	// The fast path is only for small units, because DecodeAndPlace needs the decoder of the
	// others.
	if len(roots) == 1 && len(data) < changes.BlockBytes {
		pl := PlanOf(roots[0].Type, roots[0].Value.Type())
		if pl.Kind.isBasic() && pl.Encoding == nil && bytes.HasPrefix(data, pl.SingleTable().Header) {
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
		d.failWrongType(pl.ID)
	}
	d.Offset = len(header) + 2
	// Decode into a temporary, because the variable must not change before all data is valid.
	var buf [2]uint64 // fits any number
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
	codec   Codec
	lim     Limits
	plans   []*Plan  // by type number
	objects []Object // by object number, beginning with the roots

	static       *TypeTable // of the roots
	extended     bool       // the roots' types include extendedTypes, the standard types that release 0.1 refuses
	typesChanged bool       // the data describes some type or message in an earlier form
	layouts      layouts    // pairs of old and new types that mayRefer has compared

	recordKeys []string // of the last map[string]any

	zeroValueBytes int // bytes that newZeroValues has allocated

	// fixups run after all bodies are decoded, because they need the content of other objects. They
	// get the decoder as an argument, because a closure over it would move each short-lived decoder
	// to the heap.
	fixups []func(*decoder)
}

// unit decodes the whole unit and then sets the roots.
func (d *decoder) unit(roots []Root) {
	plans := make([]*Plan, len(roots))
	for i := range roots {
		plans[i] = PlanOf(roots[i].Type, roots[i].Value.Type())
	}
	plans = d.staticHeader(roots, plans)
	d.dynamicTypes(d.static)
	for i, pl := range plans {
		d.objects = append(d.objects, Object{Plan: pl, Count: 1, Addr: roots[i].Value.Addr().UnsafePointer()})
	}
	d.objectTable()
	// Decode into spare values, so that an error leaves the roots unchanged.
	spare := make([]reflect.Value, len(roots))
	for i, pl := range plans {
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

// staticHeader reads the types of the roots, and returns the plans that decode the roots. These are
// the first plans whose header equals the stored one, byte by byte. It tries the given plans first,
// and may overwrite them. The caller makes that slice, so that it can stay on the stack.
func (d *decoder) staticHeader(roots []Root, plans []*Plan) []*Plan {
	static, header := TableOf(plans)
	if !bytes.HasPrefix(d.Data, header) {
		// The encoder may have needed extendedTypes.
		for i := range roots {
			plans[i] = ExtendedPlanOf(roots[i].Type, roots[i].Value.Type())
		}
		static, header = TableOf(plans)
		d.extended = true
	}
	if !bytes.HasPrefix(d.Data, header) {
		// A variable's type may have changed since it was encoded.
		plans = d.oldRootPlans(plans)
		d.typesChanged = true
		static, header = TableOf(plans)
		if !bytes.HasPrefix(d.Data, header) {
			d.failWrongType(plans[0].ID)
		}
	}
	d.Offset = len(header)
	d.static = static
	d.plans = slices.Clip(static.Plans) // the table is shared, so an append must copy
	return plans
}

// bodies decodes all objects. If rootTargets is not nil, the roots go to these values instead of
// their own addresses.
func (d *decoder) bodies(rootTargets []reflect.Value) {
	for i, o := range d.objects {
		if i < len(rootTargets) {
			o.Addr = rootTargets[i].Addr().UnsafePointer()
		}
		d.body(&o)
	}
	if d.Remaining() != 0 {
		d.Fail("%d bytes after the end", d.Remaining())
	}
	for _, fixup := range d.fixups {
		fixup(d)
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

// failWrongType fails with the reason why the data does not begin with the expected header.
func (d *decoder) failWrongType(want string) {
	if len(d.Data) > 0 && d.Data[0] != formatVersion {
		d.Fail("it has format version %d, and this farm reads version %d", d.Data[0], formatVersion)
	}
	if got, err := TypeString(d.Data, 0); err == nil {
		d.Fail("it holds a %s, perhaps from another declaration, not a %s", got, want)
	}
	d.Fail("it does not hold a %s", want)
}

// objectTable reads the table of objects and allocates their memory.
func (d *decoder) objectTable() {
	n := d.Count(minObjectEntryBytes)
	d.objects = slices.Grow(d.objects, n)
	reserved := 0 // bytes of the remaining data that the bodies of the earlier objects need at least
	for range n {
		o := Object{Form: Form(d.Byte()), Count: 1}
		i := d.Int()
		if i >= len(d.plans) || o.Form > FormMap {
			d.Fail("an object of unknown type")
		}
		o.Plan = d.plans[i]
		minSize := o.Plan.MinSize
		if o.Form != FormSingle {
			o.Count = d.Int()
		}
		if o.Form == FormMap {
			if o.Plan.Kind != Map {
				d.Fail("a map object of type %s", ShortID(o.Plan))
			}
			minSize = o.Plan.Key.MinSize + o.Plan.Elem.MinSize
		} else if o.Plan.Size == 0 || o.Plan.Kind == Refused || o.Count == 0 {
			d.Fail("an object of type %s", ShortID(o.Plan))
		}
		// Check the count before the allocation. Entries without bytes all have the same key.
		repeatsKey := o.Form == FormMap && minSize == 0 && o.Count > 1
		exceedsData := minSize > 0 && o.Count > (d.Remaining()-reserved)/minSize
		if repeatsKey || exceedsData {
			d.Fail("%d values of type %s do not fit", o.Count, ShortID(o.Plan))
		}
		reserved += o.Count * minSize
		d.allocate(&o)
		d.objects = append(d.objects, o)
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

// mapEntries fills a map, and checks that its keys are distinct and in order.
func (d *decoder) mapEntries(o *Object) {
	m := MapValue(o.Plan, o.Addr)
	keyPlan, elemPlan := o.Plan.Key, o.Plan.Elem
	if d.commonMap(o, m) {
		return
	}
	var lastKey []byte
	twin := 0 // the last result of separateKey
	for i := range o.Count {
		key, elem := reflect.New(keyPlan.Type).Elem(), reflect.New(elemPlan.Type).Elem()
		keyStart := d.Offset
		d.value(keyPlan, key.Addr().UnsafePointer(), entryDepth)
		order := bytes.Compare(lastKey, d.Data[keyStart:d.Offset])
		if i > 0 && order > 0 && !keyPlan.HasRefs {
			d.Fail("map keys out of order")
		}
		lastKey = d.Data[keyStart:d.Offset]
		if !key.Comparable() || !key.Equal(key) {
			d.Fail("a map key that differs from itself")
		}
		// Old releases have stored keys that differ only in the address of a time's zone. Their
		// bytes are equal, but the entries must stay apart.
		if t := timeIn(keyPlan, key.Addr().UnsafePointer()); t != nil && !keyPlan.HasRefs {
			twin = d.separateKey(m, key, t, twin)
		}
		fixupsBefore := len(d.fixups)
		d.value(elemPlan, elem.Addr().UnsafePointer(), entryDepth)
		m.SetMapIndex(key, elem)
		// The map has a copy of the element, so set it again after the fixups of the element.
		if len(d.fixups) > fixupsBefore {
			d.fixups = append(d.fixups, func(*decoder) { m.SetMapIndex(key, elem) })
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

// elements decodes n consecutive values to p. It has fast paths for common basic types, and
// otherwise decodes value by value.
func (d *decoder) elements(pl *Plan, p unsafe.Pointer, n int, depth int) {
	if pl.MinSize == 0 {
		return
	}
	switch pl.Kind {
	case Array:
		if pl.Elem.Kind.isNumberOrBool() { // arrays of numbers are one list, in memory and in the bytes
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
		s := unsafe.Slice((*uint64)(p), n)
		for i := range s {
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

// signed reads a varint that must fit in the given number of bits.
func (d *decoder) signed(bits int) int64 {
	n := d.Varint()
	if n<<(64-bits)>>(64-bits) != n {
		d.Fail("%d does not fit in %d bits", n, bits)
	}
	return n
}

// unsigned is like signed for an unsigned varint.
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
		panic(&LimitError{What: "MaxDepth", Limit: d.lim.MaxDepth, Got: depth})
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
		d.mapReference(pl, p)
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

// mapReference decodes a value of a map type. The entries are in the body of the map's object.
func (d *decoder) mapReference(pl *Plan, p unsafe.Pointer) {
	tag := d.Byte()
	if tag == TagNil {
		return
	}
	if tag != TagWhole {
		d.Fail("unknown kind of map")
	}
	o := d.objectRef()
	if o.Form != FormMap || !d.mayRefer(o.Plan, pl) {
		d.Fail("a map reference to an object of another type")
	}
	*(*unsafe.Pointer)(p) = o.Addr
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
	if i >= len(d.objects) {
		d.Fail("object %d of %d", i, len(d.objects))
	}
	return &d.objects[i]
}

// maxSteps limits the number of steps to a value inside an object.
const maxSteps = MaxTypeDepth

// interior reads a reference into an object, which is a list of steps: indexes of elements and
// fields. It returns the address of a value of type target. For a slice, that value is the first of
// sliceCap elements of one array.
func (d *decoder) interior(target *Plan, sliceCap int) unsafe.Pointer {
	object := d.objectRef()
	stepsLeft := d.Count(1) // steps that remain to be read
	if object.Form == FormMap || stepsLeft > maxSteps {
		d.Fail("an invalid reference into an object")
	}
	p, current := object.Addr, object.Plan // the value that the steps have reached, and its type
	arrayLen := 0                          // if positive, p is the first of so many elements, and the next step is their index
	if object.Form == FormArray {
		arrayLen = object.Count
	}
	for {
		if arrayLen > 0 {
			if stepsLeft == 0 {
				d.Fail("a reference that stops early")
			}
			i := d.Int()
			stepsLeft--
			if i >= arrayLen {
				d.Fail("element %d of %d", i, arrayLen)
			}
			p = unsafe.Add(p, uintptr(i)*current.Size)
			if stepsLeft == 0 && d.spansElements(target, sliceCap, current, arrayLen-i) {
				return p
			}
			arrayLen = 0
		}
		if stepsLeft == 0 {
			break
		}
		switch current.Kind {
		case Array:
			current, arrayLen = current.Elem, current.Len
			if arrayLen == 0 {
				d.Fail("an element of an empty array")
			}
		case Struct:
			i := d.Int()
			stepsLeft--
			if i >= len(current.Fields) {
				d.Fail("field %d of %d", i, len(current.Fields))
			}
			p = unsafe.Add(p, current.Fields[i].Offset)
			current = current.Fields[i].Plan
		default:
			d.Fail("a reference into a %s", ShortID(current))
		}
	}
	if sliceCap != noSlice || !d.mayRefer(current, target) {
		d.Fail("a reference to a %s that leads to a %s", ShortID(target), ShortID(current))
	}
	return p
}

// spansElements reports whether a reference may cover some of the available elements of type elem.
// A slice can do that, and so can a pointer to an array.
func (d *decoder) spansElements(target *Plan, sliceCap int, elem *Plan, available int) bool {
	if sliceCap != noSlice {
		return d.mayRefer(elem, target) && sliceCap <= available
	}
	return target.Kind == Array && d.mayRefer(elem, target.Elem) && target.Len <= available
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
		return d.interior(pl.Elem, noSlice)
	case TagEmpty:
		if pl.Elem.Size == 0 {
			return reflect.New(pl.Elem.Type).UnsafePointer()
		}
		if d.isFormerlyEmpty(pl.Elem) {
			return d.newZeroValues(pl.Elem, 1)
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

// isFormerlyEmpty reports whether a type is a struct that was stored without fields and may be
// decoded although it has fields now. The unit has no objects for such a struct, and does not
// record which pointers to it were equal, so each pointer and slice gets zero values of its own.
// Only a program accepts that loss, because it is already deployed. A cell refuses the edit, and
// keeps its type.
func (d *decoder) isFormerlyEmpty(pl *Plan) bool {
	_, inProgram := d.codec.Engine.(ProgramEngine)
	return inProgram && pl.MinSize == 0
}

// newZeroValues returns n zero values of a type for which isFormerlyEmpty holds.
func (d *decoder) newZeroValues(pl *Plan, n int) unsafe.Pointer {
	if n > (d.lim.MaxBytes-d.zeroValueBytes)/int(pl.Size) {
		d.Fail("the values of type %s need too much memory, now that it has fields", ShortID(pl))
	}
	d.zeroValueBytes += n * int(pl.Size)
	WarnOfFirstField(d.codec.Engine.(ProgramEngine), pl)
	d.typesChanged = true // the unit lacks this object
	return reflect.MakeSlice(reflect.SliceOf(pl.Type), n, n).UnsafePointer()
}

func (d *decoder) slice(pl *Plan, p unsafe.Pointer) {
	tag := d.Byte()
	if tag == TagNil {
		return
	}
	s := sliceLayout{len: d.Int(), cap: d.Int()}
	if s.len > s.cap {
		d.Fail("a slice of length %d and capacity %d", s.len, s.cap)
	}
	switch {
	case tag == TagEmpty && (s.cap == 0 || pl.Elem.Size == 0):
		s.data = reflect.MakeSlice(reflect.SliceOf(pl.Elem.Type), 0, 0).UnsafePointer()
	case tag == TagEmpty && d.isFormerlyEmpty(pl.Elem):
		s.data = d.newZeroValues(pl.Elem, s.cap)
	case tag == TagWhole && s.cap > 0:
		o := d.objectRef()
		if o.Form != FormArray || !d.mayRefer(o.Plan, pl.Elem) || s.cap > o.Count {
			d.Fail("a slice of %d %s in a %s", s.cap, ShortID(pl.Elem), ShortID(o.Plan))
		}
		s.data = o.Addr
	case tag == TagInterior && s.cap > 0:
		s.data = d.interior(pl.Elem, s.cap)
	default:
		d.Fail("unknown kind of slice")
	}
	*(*sliceLayout)(p) = s
}

// interfaceValue decodes an interface: a tag, the number of the dynamic type, and the value.
func (d *decoder) interfaceValue(pl *Plan, p unsafe.Pointer, depth int) {
	tag := d.Byte()
	if tag == TagNil {
		return
	}
	if tag != TagWhole && tag != TagBoxed {
		d.Fail("unknown kind of interface")
	}
	typ := d.Int()
	if typ >= len(d.plans) || d.plans[typ].Kind == Refused || d.plans[typ].Kind == Interface {
		d.Fail("an interface with a value of unknown type")
	}
	dynamic := d.plans[typ]
	if dynamic.MinSize > d.Remaining() {
		d.Fail("it ends too early")
	}
	if d.typesChanged {
		checkHeld(dynamic)
	}
	v := reflect.New(dynamic.Type).Elem()
	fixupsBefore := len(d.fixups)
	d.value(dynamic, v.Addr().UnsafePointer(), depth+1)
	if tag == TagBoxed {
		v = d.box(pl, dynamic, v)
	} else {
		v = d.boxIfDeclared(pl, dynamic, v)
	}
	if pl.Type == reflectType {
		v = typeOfSample(v)
	}
	if !v.Type().AssignableTo(pl.Type) {
		d.Fail("a %s in an interface of type %s", ShortID(dynamic), ShortID(pl))
	}
	container := reflect.NewAt(pl.Type, p).Elem()
	content := v // a closure over v, which is assigned several times, would move it to the heap
	container.Set(content)
	// The interface has a copy of the value, so set it again after the fixups of the value.
	if len(d.fixups) > fixupsBefore {
		d.fixups = append(d.fixups, func(*decoder) { container.Set(content) })
	}
}

// boxIfDeclared returns the content of an interface for a value that was stored without a box, the
// struct in which yaegi records the type of a value. On yaegi, a value of a declared type gets a
// box again.
func (d *decoder) boxIfDeclared(iface, dynamic *Plan, v reflect.Value) reflect.Value {
	yaegi, onYaegi := d.codec.Engine.(*Boxer)
	if !onYaegi || !isDeclared(dynamic.Static) {
		return v
	}
	const storedUnboxed = true
	boxed, err := yaegi.box(iface.Type, dynamic.Static, v, storedUnboxed)
	if err != nil {
		d.Fail("%s: %v", ShortID(dynamic), err)
	}
	return boxed
}

// box returns the content that the engine stores for v in an interface of type iface.
func (d *decoder) box(iface, dynamic *Plan, v reflect.Value) reflect.Value {
	if _, inProgram := d.codec.Engine.(ProgramEngine); inProgram {
		return v
	}
	// A type that is also a part of a library's type, as blas64.General is of mat.Dense, can have a
	// plan without a static type. A FuncEngine needs none, because its values keep their Go types.
	_, keepsGoTypes := d.codec.Engine.(FuncEngine)
	if d.codec.Engine == nil || (dynamic.Static == nil && !keepsGoTypes) {
		d.Fail("a value of type %s in an interface, which only an engine can restore", ShortID(dynamic))
	}
	boxed, err := d.codec.Engine.Box(iface.Static, iface.Type, dynamic.Static, v)
	if err != nil {
		d.Fail("%s: %v", ShortID(dynamic), err)
	}
	return boxed
}
