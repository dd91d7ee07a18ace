package value

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"unsafe"

	"farm/internal/base/sys/headroom"
	"farm/internal/wire/changes"
)

// reader reads encoded bytes. Its methods panic with a *CorruptError. The exported functions turn
// the panic into an error with recoverError.
type reader struct {
	data []byte
	off  int
}

// fail panics with a *CorruptError for the current offset.
func (r *reader) fail(format string, args ...any) {
	panic(&CorruptError{Offset: r.off, Reason: fmt.Sprintf(format, args...)})
}

// recoverError turns a panic with an error of this package into a returned error. Call it with
// defer.
func recoverError(err *error) {
	switch e := recover().(type) {
	case nil:
	case *CorruptError:
		*err = e
	case *LimitError:
		*err = e
	case *JSONError:
		*err = e
	case *MismatchError:
		*err = e
	case *ChangedError:
		*err = e
	case *CycleError:
		*err = e
	case *MethodError:
		*err = e
	case *headroom.Error:
		*err = e
	case *textError:
		*err = e
	default:
		panic(e)
	}
}

func (r *reader) remaining() int { return len(r.data) - r.off }

func (r *reader) byte() byte {
	if r.off >= len(r.data) {
		r.fail("it ends too early")
	}
	r.off++
	return r.data[r.off-1]
}

func (r *reader) bool() bool {
	b := r.byte()
	if b > 1 {
		r.fail("a bool is neither 0 nor 1")
	}
	return b == 1
}

func (r *reader) uint() uint64 {
	n, k := binary.Uvarint(r.data[r.off:])
	if k <= 0 {
		r.fail("bad integer")
	}
	r.off += k
	return n
}

func (r *reader) varint() int64 {
	n, k := binary.Varint(r.data[r.off:])
	if k <= 0 {
		r.fail("bad integer")
	}
	r.off += k
	return n
}

// int reads a number that is not negative and fits an int.
func (r *reader) int() int {
	n := r.uint()
	if n > math.MaxInt {
		r.fail("integer out of range")
	}
	return int(n)
}

// count reads the number of elements that follow, each of which takes at least size bytes.
func (r *reader) count(size int) int {
	n := r.int()
	if size > 0 && n > r.remaining()/size {
		r.fail("%d elements do not fit in %d bytes", n, r.remaining())
	}
	return n
}

func (r *reader) bytes(n int) []byte {
	if n > r.remaining() {
		r.fail("it ends too early")
	}
	r.off += n
	return r.data[r.off-n : r.off : r.off]
}

func (r *reader) string() string { return string(r.bytes(r.count(1))) }

// Decode decodes a unit with a Codec that has no engine.
func Decode(data []byte, roots []Root, lim CodecLimits) error {
	return Codec{Limits: lim}.Decode(data, roots)
}

// Decode sets variables from one unit. roots must be in the order of the unit's names, and their
// static types must be the types in data.
//
// After an error the roots are unchanged.
// The error is a *CorruptError, a *ChangedError or a *LimitError. The memory used is bounded by a
// multiple of len(data).
func (c Codec) Decode(data []byte, roots []Root) error {
	_, err := c.decode(data, roots)
	return err
}

// decode is Decode that also returns its decoder. The decoder is nil for a small value of a basic type.
func (c Codec) decode(data []byte, roots []Root) (d *decoder, err error) {
	lim := c.Limits.withDefaults()
	if len(data) > lim.MaxBytes {
		return nil, &LimitError{"MaxBytes", lim.MaxBytes, len(data)}
	}
	for i := range roots {
		if !roots[i].Value.CanAddr() {
			return nil, fmt.Errorf("value: root %q is not addressable", roots[i].Name)
		}
	}
	defer recoverError(&err)
	if len(roots) == 1 && len(data) < changes.BlockBytes {
		pl := planOf(roots[0].Type, roots[0].Value.Type())
		if pl.kind <= kString && pl.opaque == nil && bytes.HasPrefix(data, pl.singleTable().header) {
			decodeBasic(data, pl, roots[0].Value.Addr().UnsafePointer())
			return nil, nil
		}
	}
	d = &decoder{reader: reader{data: data}, codec: c, lim: lim}
	d.unit(roots)
	return d, nil
}

// decodeBasic is a fast path for a single variable of a basic type. data must begin with the
// type's header.
func decodeBasic(data []byte, pl *plan, p unsafe.Pointer) {
	header := pl.singleTable().header
	d := decoder{reader: reader{data: data}}
	if len(data) < len(header)+2 || data[len(header)] != 0 || data[len(header)+1] != 0 {
		d.wrongType(pl.id)
	}
	d.off = len(header) + 2
	var buf [2]uint64 // the variable must not change before all data is valid
	var str string
	tmp := unsafe.Pointer(&buf)
	if pl.kind == kString {
		tmp = unsafe.Pointer(&str)
	}
	d.value(pl, tmp, 0)
	if d.remaining() != 0 {
		d.fail("%d bytes after the end", d.remaining())
	}
	if pl.kind == kString {
		*(*string)(p) = str
		return
	}
	copy(unsafe.Slice((*byte)(p), pl.size), unsafe.Slice((*byte)(tmp), pl.size))
}

// decodeFlat decodes n consecutive values without references to p.
func (r *reader) decodeFlat(pl *plan, p unsafe.Pointer, n int, lim CodecLimits) {
	d := decoder{reader: *r, lim: lim}
	d.elements(pl, p, n, 0)
	r.off = d.off
}

// decoder decodes one unit.
type decoder struct {
	reader
	codec Codec
	lim   CodecLimits
	plans []*plan
	objs  []object

	static   *typeTable // of the roots
	extended bool       // their types include extendedTypes
	retyped  bool       // the data describes some type or message in an earlier form

	atEnd []func() // changes that need the content of all objects
}

// object is an object of the unit, in memory.
type object struct {
	plan  *plan
	form  form
	count int
	addr  unsafe.Pointer
}

// unit decodes the whole unit and then sets the roots.
func (d *decoder) unit(roots []Root) {
	pls := make([]*plan, len(roots))
	for i := range roots {
		pls[i] = planOf(roots[i].Type, roots[i].Value.Type())
	}
	static, header := tableOf(pls)
	if !bytes.HasPrefix(d.data, header) {
		for i := range roots {
			pls[i] = extendedPlanOf(roots[i].Type, roots[i].Value.Type())
		}
		static, header = tableOf(pls)
		d.extended = true
	}
	if !bytes.HasPrefix(d.data, header) {
		// The variable's type may have changed since it was encoded.
		pls, d.retyped = d.oldRootPlans(pls), true
		static, header = tableOf(pls)
		if !bytes.HasPrefix(d.data, header) {
			d.wrongType(pls[0].id)
		}
	}
	d.off, d.static = len(header), static
	d.plans = slices.Clip(static.plans)
	d.dynamicTypes(static)
	for i, pl := range pls {
		d.objs = append(d.objs, object{plan: pl, count: 1, addr: roots[i].Value.Addr().UnsafePointer()})
	}
	d.objects()
	spare := make([]reflect.Value, len(roots))
	for i, pl := range pls {
		spare[i] = reflect.New(pl.rt).Elem()
	}
	if slices.ContainsFunc(d.plans, storesItself) {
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
			o.addr = instead[i].Addr().UnsafePointer()
		}
		d.body(&o)
	}
	if d.remaining() != 0 {
		d.fail("%d bytes after the end", d.remaining())
	}
	for _, finish := range d.atEnd {
		finish()
	}
}

// bodiesInPlace decodes the roots at their own addresses, because UnmarshalBinary can keep the address of its receiver,
// for example in a callback. The spare values keep the old roots in case of an error.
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
	spare = nil
}

// wrongType fails with the reason why the data does not begin with the expected header.
func (d *decoder) wrongType(want string) {
	if len(d.data) > 0 && d.data[0] != formatVersion {
		d.fail("it has format version %d, and this farm reads version %d", d.data[0], formatVersion)
	}
	if got, err := TypeString(d.data, 0); err == nil {
		d.fail("it holds a %s, perhaps from another declaration, not a %s", got, want)
	}
	d.fail("it does not hold a %s", want)
}

// objects reads the table of objects and allocates their memory.
func (d *decoder) objects() {
	n := d.count(2)
	d.objs = slices.Grow(d.objs, n)
	total := 0
	for range n {
		o := object{form: form(d.byte()), count: 1}
		i := d.int()
		if i >= len(d.plans) || o.form > formMap {
			d.fail("an object of unknown type")
		}
		o.plan = d.plans[i]
		least := o.plan.minSize
		if o.form != formSingle {
			o.count = d.int()
		}
		if o.form == formMap {
			if o.plan.kind != kMap {
				d.fail("a map object of type %s", shortID(o.plan))
			}
			least = o.plan.key.minSize + o.plan.elem.minSize
		} else if o.plan.size == 0 || o.plan.kind == kRefused || o.count == 0 {
			d.fail("an object of type %s", shortID(o.plan))
		}
		if o.form == formMap && least == 0 && o.count > 1 || least > 0 && o.count > (d.remaining()-total)/least {
			d.fail("%d values of type %s do not fit", o.count, shortID(o.plan))
		}
		total += o.count * least
		d.allocate(&o)
		d.objs = append(d.objs, o)
	}
}

// allocate creates the memory of an object.
func (d *decoder) allocate(o *object) {
	switch o.form {
	case formSingle:
		o.addr = reflect.New(o.plan.rt).UnsafePointer()
	case formArray:
		o.addr = reflect.MakeSlice(reflect.SliceOf(o.plan.rt), o.count, o.count).UnsafePointer()
	case formMap:
		o.addr = reflect.MakeMapWithSize(o.plan.rt, o.count).UnsafePointer()
	}
}

// body decodes the content of an object.
func (d *decoder) body(o *object) {
	if o.form == formMap {
		d.mapEntries(o)
		return
	}
	d.elements(o.plan, o.addr, o.count, 0)
}

func (d *decoder) mapEntries(o *object) {
	m := mapValue(o.plan, o.addr)
	kp, ep := o.plan.key, o.plan.elem
	if d.commonMap(o, m) {
		return
	}
	var last []byte
	twin := 0 // of the last key, see timekeys.go
	for i := range o.count {
		key, elem := reflect.New(kp.rt).Elem(), reflect.New(ep.rt).Elem()
		from := d.off
		d.value(kp, key.Addr().UnsafePointer(), 1)
		order := bytes.Compare(last, d.data[from:d.off])
		if i > 0 && order > 0 && !kp.refs {
			d.fail("map keys out of order")
		}
		last = d.data[from:d.off]
		if !key.Comparable() || !key.Equal(key) {
			d.fail("a map key that differs from itself")
		}
		if t := timeIn(kp, key.Addr().UnsafePointer()); t != nil && !kp.refs {
			twin = d.separateKey(m, key, t, twin)
		}
		waiting := len(d.atEnd)
		d.value(ep, elem.Addr().UnsafePointer(), 1)
		m.SetMapIndex(key, elem)
		if len(d.atEnd) > waiting { // the map has a copy
			d.atEnd = append(d.atEnd, func() { m.SetMapIndex(key, elem) })
		}
	}
	if m.Len() != o.count {
		d.fail("a map with equal keys")
	}
}

// commonMap decodes maps of the most common types without reflection. It reports false for other
// types.
func (d *decoder) commonMap(o *object, m reflect.Value) bool {
	p := m.Addr().UnsafePointer()
	switch m.Type() {
	case reflect.TypeFor[map[string]int]():
		fillMap(d, o.count, *(*map[string]int)(p), func() int { return int(d.varint()) })
	case reflect.TypeFor[map[string]string]():
		fillMap(d, o.count, *(*map[string]string)(p), d.string)
	case reflect.TypeFor[map[string]float64]():
		fillMap(d, o.count, *(*map[string]float64)(p), func() float64 {
			return math.Float64frombits(binary.LittleEndian.Uint64(d.bytes(8)))
		})
	case reflect.TypeFor[map[string]bool]():
		fillMap(d, o.count, *(*map[string]bool)(p), d.bool)
	default:
		return false
	}
	return true
}

// fillMap decodes n entries with string keys into m. read decodes a value.
func fillMap[V any](d *decoder, n int, m map[string]V, read func() V) {
	last := ""
	for i := range n {
		k := d.string()
		if i > 0 && compareStrings(last, k) >= 0 {
			d.fail("map keys out of order")
		}
		last = k
		m[k] = read()
	}
}

// elements decodes n consecutive values to p.
func (d *decoder) elements(pl *plan, p unsafe.Pointer, n int, depth int) {
	if pl.minSize == 0 {
		return
	}
	switch pl.kind {
	case kUint8, kInt8:
		copy(unsafe.Slice((*byte)(p), n), d.bytes(n))
		return
	case kFloat64:
		b := d.bytes(8 * n)
		if littleEndian {
			copy(unsafe.Slice((*byte)(p), 8*n), b)
			return
		}
		for i, s := 0, unsafe.Slice((*uint64)(p), n); i < n; i++ {
			s[i] = binary.LittleEndian.Uint64(b[8*i:])
		}
		return
	case kInt:
		s := unsafe.Slice((*int)(p), n)
		for i := range s {
			s[i] = int(d.varint())
		}
		return
	case kString:
		if pl.opaque != nil {
			break
		}
		s := unsafe.Slice((*string)(p), n)
		for i := range s {
			s[i] = d.string()
		}
		return
	}
	for i := range n {
		d.value(pl, unsafe.Add(p, uintptr(i)*pl.size), depth)
	}
}

func (d *decoder) signed(bits int) int64 {
	n := d.varint()
	if n<<(64-bits)>>(64-bits) != n {
		d.fail("%d does not fit in %d bits", n, bits)
	}
	return n
}

func (d *decoder) unsigned(bits int) uint64 {
	n := d.uint()
	if n<<(64-bits)>>(64-bits) != n {
		d.fail("%d does not fit in %d bits", n, bits)
	}
	return n
}

// value decodes a value to p. pl describes its type.
func (d *decoder) value(pl *plan, p unsafe.Pointer, depth int) {
	switch pl.kind {
	case kBool:
		*(*bool)(p) = d.bool()
	case kInt:
		*(*int)(p) = int(d.signed(int(pl.size) * 8))
	case kInt8, kUint8:
		*(*byte)(p) = d.byte()
	case kInt16:
		*(*int16)(p) = int16(d.signed(16))
	case kInt32:
		*(*int32)(p) = int32(d.signed(32))
	case kInt64:
		*(*int64)(p) = d.varint()
	case kUint:
		*(*uint)(p) = uint(d.unsigned(int(pl.size) * 8))
	case kUint16:
		*(*uint16)(p) = uint16(d.unsigned(16))
	case kUint32:
		*(*uint32)(p) = uint32(d.unsigned(32))
	case kUint64:
		*(*uint64)(p) = d.uint()
	case kUintptr:
		*(*uintptr)(p) = uintptr(d.unsigned(int(pl.size) * 8))
	case kFloat32:
		*(*uint32)(p) = binary.LittleEndian.Uint32(d.bytes(4))
	case kFloat64:
		*(*uint64)(p) = binary.LittleEndian.Uint64(d.bytes(8))
	case kComplex64:
		*(*[2]uint32)(p) = [2]uint32{binary.LittleEndian.Uint32(d.bytes(4)), binary.LittleEndian.Uint32(d.bytes(4))}
	case kComplex128:
		*(*[2]uint64)(p) = [2]uint64{binary.LittleEndian.Uint64(d.bytes(8)), binary.LittleEndian.Uint64(d.bytes(8))}
	case kString:
		if pl.opaque != nil {
			d.opaqueValue(pl, p)
			return
		}
		*(*string)(p) = d.string()
	default:
		d.composite(pl, p, depth)
	}
}

// composite decodes a value whose type is not basic.
func (d *decoder) composite(pl *plan, p unsafe.Pointer, depth int) {
	if depth > d.lim.MaxDepth {
		panic(&LimitError{"MaxDepth", d.lim.MaxDepth, depth})
	}
	switch pl.kind {
	case kArray:
		d.elements(pl.elem, p, pl.len, depth+1)
	case kStruct:
		for i := range pl.fields {
			f := &pl.fields[i]
			d.value(f.plan, unsafe.Add(p, f.offset), depth+1)
		}
		if pl.isMessage {
			d.finishMessage(pl, p)
		}
	case kOpaque:
		d.opaqueValue(pl, p)
	case kPointer:
		*(*unsafe.Pointer)(p) = d.pointer(pl)
	case kSlice:
		d.slice(pl, p)
	case kMap:
		switch d.byte() {
		case tagNil:
		case tagWhole:
			o := d.objectRef()
			if o.form != formMap || !sameType(o.plan, pl) {
				d.fail("a map reference to an object of another type")
			}
			*(*unsafe.Pointer)(p) = o.addr
		default:
			d.fail("unknown kind of map")
		}
	case kInterface:
		d.interfaceValue(pl, p, depth)
	case kFunc:
		d.function(pl, p, depth)
	case kChan, kUnsafePointer:
		if d.byte() != tagNil {
			d.fail("a %s that is not nil", shortID(pl))
		}
	default:
		d.fail("a value of type %s", shortID(pl))
	}
}

// opaqueValue decodes a value whose type has an encoding of its own.
func (d *decoder) opaqueValue(pl *plan, p unsafe.Pointer) {
	if err := pl.opaque.decode(p, d.bytes(d.count(1))); err != nil {
		d.fail("%s: %v", shortID(pl), err)
	}
}

// objectRef reads the number of an object and returns the object.
func (d *decoder) objectRef() *object {
	i := d.int()
	if i >= len(d.objs) {
		d.fail("object %d of %d", i, len(d.objs))
	}
	return &d.objs[i]
}

// maxSteps limits the number of steps to a value inside an object.
const maxSteps = maxTypeDepth

// interior reads a reference into an object and returns the address of a value of type target. If
// n > 0, the value is the first of n elements of one array.
func (d *decoder) interior(target *plan, n int) unsafe.Pointer {
	o := d.objectRef()
	left := d.count(1)
	if o.form == formMap || left > maxSteps {
		d.fail("an invalid reference into an object")
	}
	p, cur, count := o.addr, o.plan, 0
	if o.form == formArray {
		count = o.count
	}
	for {
		if count > 0 {
			if left == 0 {
				d.fail("a reference that stops early")
			}
			i := d.int()
			left--
			if i >= count {
				d.fail("element %d of %d", i, count)
			}
			p = unsafe.Add(p, uintptr(i)*cur.size)
			if left == 0 && n > 0 && sameType(cur, target) && n <= count-i {
				return p
			}
			if left == 0 && n == 0 && target.kind == kArray && sameType(cur, target.elem) && target.len <= count-i {
				return p
			}
			count = 0
		}
		if left == 0 {
			break
		}
		switch cur.kind {
		case kArray:
			cur, count = cur.elem, cur.len
			if count == 0 {
				d.fail("an element of an empty array")
			}
		case kStruct:
			i := d.int()
			left--
			if i >= len(cur.fields) {
				d.fail("field %d of %d", i, len(cur.fields))
			}
			p = unsafe.Add(p, cur.fields[i].offset)
			cur = cur.fields[i].plan
		default:
			d.fail("a reference into a %s", shortID(cur))
		}
	}
	if n > 0 || !sameType(cur, target) {
		d.fail("a reference to a %s that leads to a %s", shortID(target), shortID(cur))
	}
	return p
}

func (d *decoder) pointer(pl *plan) unsafe.Pointer {
	switch d.byte() {
	case tagNil:
		return nil
	case tagWhole:
		o := d.objectRef()
		if o.form != formSingle || !sameType(o.plan, pl.elem) {
			d.fail("a pointer to a %s that leads to a %s", shortID(pl.elem), shortID(o.plan))
		}
		return o.addr
	case tagInterior:
		return d.interior(pl.elem, 0)
	case tagEmpty:
		if pl.elem.size == 0 {
			return reflect.New(pl.elem.rt).UnsafePointer()
		}
	case tagStd:
		p, err := d.codec.namedPointer(pl.rt, d.string())
		if err != nil {
			d.fail("%v", err)
		}
		return p
	}
	d.fail("unknown kind of pointer")
	return nil
}

func (d *decoder) slice(pl *plan, p unsafe.Pointer) {
	tag := d.byte()
	if tag == tagNil {
		return
	}
	h := sliceLayout{len: d.int(), cap: d.int()}
	if h.len > h.cap {
		d.fail("a slice of length %d and capacity %d", h.len, h.cap)
	}
	switch {
	case tag == tagEmpty && (h.cap == 0 || pl.elem.size == 0):
		h.data = reflect.MakeSlice(reflect.SliceOf(pl.elem.rt), 0, 0).UnsafePointer()
	case tag == tagWhole && h.cap > 0:
		o := d.objectRef()
		if o.form != formArray || !sameType(o.plan, pl.elem) || h.cap > o.count {
			d.fail("a slice of %d %s in a %s", h.cap, shortID(pl.elem), shortID(o.plan))
		}
		h.data = o.addr
	case tag == tagInterior && h.cap > 0:
		h.data = d.interior(pl.elem, h.cap)
	default:
		d.fail("unknown kind of slice")
	}
	*(*sliceLayout)(p) = h
}

func (d *decoder) interfaceValue(pl *plan, p unsafe.Pointer, depth int) {
	tag := d.byte()
	if tag == tagNil {
		return
	}
	if tag != tagWhole && tag != tagBoxed {
		d.fail("unknown kind of interface")
	}
	i := d.int()
	if i >= len(d.plans) || d.plans[i].kind == kRefused || d.plans[i].kind == kInterface {
		d.fail("an interface with a value of unknown type")
	}
	dyn := d.plans[i]
	if dyn.minSize > d.remaining() {
		d.fail("it ends too early")
	}
	v, waiting := reflect.New(dyn.rt).Elem(), len(d.atEnd)
	d.value(dyn, v.Addr().UnsafePointer(), depth+1)
	if tag == tagBoxed {
		v = d.box(pl, dyn, v)
	} else {
		v = d.withName(pl, dyn, v)
	}
	if pl.rt == reflectType {
		v = typeOfSample(v)
	}
	if !v.Type().AssignableTo(pl.rt) {
		d.fail("a %s in an interface of type %s", shortID(dyn), shortID(pl))
	}
	holder, content := reflect.NewAt(pl.rt, p).Elem(), v
	holder.Set(content)
	if len(d.atEnd) > waiting { // the interface has a copy
		d.atEnd = append(d.atEnd, func() { holder.Set(content) })
	}
}

// withName returns the content of an interface for a value that was stored without a box. See Boxer.Unboxed.
func (d *decoder) withName(pl, dyn *plan, v reflect.Value) reflect.Value {
	yaegi, onYaegi := d.codec.Engine.(*Boxer)
	if !onYaegi || !isDeclared(dyn.typ) {
		return v
	}
	b, err := yaegi.box(pl.rt, dyn.typ, v, true)
	if err != nil {
		d.fail("%s: %v", shortID(dyn), err)
	}
	return b
}

// box returns the content that the engine stores in an interface of type pl for value v.
func (d *decoder) box(pl, dyn *plan, v reflect.Value) reflect.Value {
	if _, inProgram := d.codec.Engine.(programEngine); inProgram {
		return v
	}
	if d.codec.Engine == nil || dyn.typ == nil {
		d.fail("a value of type %s in an interface, which only an engine can restore", shortID(dyn))
	}
	b, err := d.codec.Engine.Box(pl.typ, pl.rt, dyn.typ, v)
	if err != nil {
		d.fail("%s: %v", shortID(dyn), err)
	}
	return b
}
