package codec

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"reflect"
	"slices"
)

// A node stores units that clients have made, so it must know that Decode will accept them. It has
// neither their Go types nor the memory for their values. Check therefore follows the rules of the
// decoder with the descriptions of the types alone, and sees the bytes through a window. It steps
// over floats and bytes, of which any bits are valid, so it never fetches most pieces of an array
// of numbers.
//
// The rules are stricter than those of Decode, and accept only what a client can encode: one root,
// no functions, and in interfaces only the types that every process can find.

// Check returns a *CorruptError unless the pieces that next returns are a unit of the given size
// that Decode accepts for the types in its header. It also returns the errors of next, and a
// *headroom.Error.
func Check(size int, next func() ([]byte, error)) error {
	c := checker{window: window{size: size, next: next, keptFrom: noKey}}
	err := Caught(c.unit)
	if c.err != nil {
		return c.err
	}
	if corrupt, ok := err.(*CorruptError); ok { //nolint:errorlint // Caught wraps nothing
		corrupt.Offset += c.base
	}
	return err
}

// HasOnlyData reports whether the types of a unit exclude the kinds for which Check is stricter
// than Decode.
func HasOnlyData(unit []byte) (only bool) {
	_ = Caught(func() { // whoever reads the value reports a damaged unit
		descs, _ := (&Reader{Data: unit}).ReadHeader()
		only = !slices.ContainsFunc(descs, func(d TypeDesc) bool { return d.Kind == Interface || d.Kind == Function || d.Kind == Chan })
	})
	return only
}

// window is a Reader for a part of a unit. After a skip, its offset can lie beyond its data.
type window struct {
	Reader
	base     int // offset of Data in the unit
	size     int // of the unit
	next     func() ([]byte, error)
	err      error // of next
	keptFrom int   // offset in the unit of the map key that is being read, or noKey
}

const noKey = -1

// left returns the number of unread bytes in the unit.
func (w *window) left() int { return w.size - w.base - w.Offset }

func (w *window) skip(n int) {
	if n > w.left() {
		w.Fail("it ends too early")
	}
	w.Offset += n
}

// need moves the window so that it has the next n bytes, or all that are left.
func (w *window) need(n int) {
	if w.Remaining() < n {
		w.move(n)
	}
}

func (w *window) move(n int) {
	isOwn := false // Data is a copy, which can grow in place
	for w.Remaining() < min(n, w.left()) {
		var piece []byte
		piece, w.err = w.next()
		if w.err != nil || len(piece) == 0 || len(piece) > w.size-w.base-len(w.Data) {
			w.Fail("its pieces do not have its size")
		}
		// Drop the bytes that were read, except for those of the current map key.
		done := min(w.Offset, len(w.Data))
		if w.keptFrom != noKey {
			done = min(done, w.keptFrom-w.base)
		}
		kept := w.Data[done:]
		if !isOwn {
			kept = slices.Clip(kept)
		}
		isOwn = len(kept) > 0
		if isOwn {
			piece = append(Grow(kept, len(piece)), piece...)
		}
		w.Data, w.base, w.Offset = piece, w.base+done, w.Offset-done
	}
}

func (w *window) byte() byte {
	w.need(1)
	return w.Byte()
}

func (w *window) bytes(n int) []byte {
	w.need(n)
	return w.Bytes(n)
}

// uint reads a varint. In a map key it must have its shortest form, so that equal keys have equal
// bytes.
func (w *window) uint() uint64 {
	if at := w.Offset; at < len(w.Data) && w.Data[at] < 0x80 { // a varint of one byte
		w.Offset++
		return uint64(w.Data[at])
	}
	w.need(binary.MaxVarintLen64)
	if w.Remaining() <= 0 {
		w.Fail("it ends too early")
	}
	start := w.Offset
	n := w.Uint()
	if w.keptFrom != noKey && w.Offset > start+1 && w.Data[w.Offset-1] == 0 {
		w.Fail("a map key with a padded integer")
	}
	return n
}

// below reads a number that is less than a limit.
func (w *window) below(limit int, what string) int {
	n := w.uint()
	if n >= uint64(limit) {
		w.Fail("%s is out of range", what)
	}
	return int(n)
}

// length reads the length of a string.
func (w *window) length() int {
	n := w.below(w.size, "a length")
	if n > w.left() {
		w.Fail("it ends too early")
	}
	return n
}

// checker checks one unit. Its methods panic with a *CorruptError.
type checker struct {
	window
	types   []checkedType
	maker   typeMaker
	objects []checkedObject

	lastKey   []byte
	zeroSigns []int // offsets of the sign bytes of the zeros in the current key
}

// checkedType is the description of a type with the properties that the checks need.
type checkedType struct {
	TypeDesc
	// nesting is the number of levels of arrays and structs in the type.
	nesting int
	// anyBits means that all bytes of the right length are a value.
	anyBits bool
	// comparable means that the type can be the key of a map.
	comparable bool
	// isUnordered means that the order of the keys of the type does not follow from their bytes.
	isUnordered bool
	// hasTwins means that two equal keys of the type need not be neighbours with equal bytes, as
	// with 0 and -0. Only a hash of all keys finds such duplicates.
	hasTwins bool

	visited bool
	real    *Plan // result of realPlan, or nil before its first call
	std     *Plan // nil unless CompiledStdType knows the name of the type
}

type checkedObject struct {
	count int32
	typ   uint16
	form  Form
}

func (c *checker) unit() {
	root := c.header()
	c.objects = append(c.objects, checkedObject{count: 1, typ: uint16(root)})
	c.objectTable()
	for _, o := range c.objects {
		if o.form == FormMap {
			c.entries(&c.types[o.typ], int(o.count))
		} else {
			c.elements(int(o.typ), int(o.count), 0)
		}
	}
	if c.left() != 0 {
		c.Fail("%d bytes after the end", c.left())
	}
}

// maxCheckedHeader limits the descriptions of the types in a unit, in bytes.
const maxCheckedHeader = 4 << 20

// header reads the types, and returns the number of the root's type.
func (c *checker) header() (root int) {
	var descs []TypeDesc
	var roots []int
	// The size of the header is unknown, so try again with twice the bytes until it can be read.
	for c.need(1); ; c.need(2 * len(c.Data)) {
		err := Caught(func() { descs, roots = c.readHeader(maxArrayBytes) })
		if err == nil {
			break
		}
		if len(c.Data) >= min(c.size, maxCheckedHeader) {
			panic(err)
		}
		c.Offset = 0
	}
	if len(roots) != 1 {
		c.Fail("it has %d variables", len(roots))
	}
	c.maker = typeMaker{d: &decoder{}, descs: slices.Clone(descs), made: make([]*Plan, len(descs))}
	c.types = make([]checkedType, len(descs))
	for i, d := range descs {
		c.types[i].TypeDesc = d
		if !IsStdPackage(d.Pkg) {
			continue
		}
		if rt := CompiledStdType(d.Pkg + "." + d.Name); rt != nil {
			c.types[i].std = PlanOfReflect(rt)
		}
	}
	for i := range c.types {
		c.visit(i)
	}
	for _, t := range c.types {
		if t.MinSize > maxArrayBytes || (t.Kind == Map && !c.types[t.Key].comparable) {
			c.Fail("a type that cannot exist")
		}
	}
	// Decode compares the header byte by byte, so it must be the one that an encoder would write.
	planner := NewDescPlanner(&c.Reader, descs)
	static := planner.PlanOf(roots[0]).SingleTable()
	dynamic := NewTable(static)
	for i := len(static.Plans); i < len(descs); i++ {
		dynamic.Add(c.realPlan(i))
	}
	count := binary.AppendUvarint(nil, uint64(len(dynamic.Plans)))
	if !bytes.Equal(c.Data[:c.Offset], slices.Concat(static.Header, count, dynamic.Data)) {
		c.Fail("its types are out of order, or have other declarations")
	}
	return roots[0]
}

// visit derives the properties of a type from its parts.
func (c *checker) visit(i int) *checkedType {
	t := &c.types[i]
	if t.visited {
		return t
	}
	t.visited, t.anyBits, t.comparable = true, t.Fixed && t.Kind != Bool, t.Kind != Slice && t.Kind != Map && t.Kind != Function
	t.isUnordered = t.Kind == Pointer || t.Kind == Interface
	t.hasTwins = t.isUnordered || (t.Kind >= Float32 && t.Kind <= Complex128)
	include := func(part *checkedType) {
		t.nesting = max(t.nesting, part.nesting+1)
		t.anyBits, t.comparable = t.anyBits && part.anyBits, t.comparable && part.comparable
		t.hasTwins, t.isUnordered = t.hasTwins || part.hasTwins, t.isUnordered || part.isUnordered
	}
	if t.Kind == Array {
		include(c.visit(t.Elem))
	}
	for _, f := range t.Fields {
		include(c.visit(f.Type))
	}
	return t
}

// realPlan returns the plan that a decoder without an engine finds or makes for a type.
func (c *checker) realPlan(i int) *Plan {
	t := &c.types[i]
	if t.real == nil {
		t.real = c.maker.plan(i, 0)
	}
	return t.real
}

func (c *checker) objectTable() {
	const leastBytes = 2 // of an entry
	n := c.below(c.left()/leastBytes+1, "the number of objects")
	c.objects = Grow(c.objects, n)
	for range n {
		o := checkedObject{form: Form(c.byte()), typ: uint16(c.below(len(c.types), "the type of an object")), count: 1}
		if o.form != FormSingle {
			o.count = int32(c.below(min(c.size, math.MaxInt32), "the length of an object"))
		}
		t := &c.types[o.typ]
		isValid := t.MinSize > 0 && t.Kind != Refused && o.count > 0
		if o.form == FormMap {
			isValid = t.Kind == Map
		}
		if !isValid || o.form > FormMap {
			c.Fail("an invalid object")
		}
		c.objects = append(c.objects, o)
	}
}

// elements checks n consecutive values.
func (c *checker) elements(typ, n, depth int) {
	t := &c.types[typ]
	switch {
	case t.MinSize == 0: // the values have no bytes
	case n > c.left()/t.MinSize:
		c.Fail("%d values do not fit in %d bytes", n, c.left())
	case t.anyBits && c.keptFrom == noKey && depth+t.nesting <= DefaultMaxDepth:
		c.skip(n * t.MinSize)
	default:
		for range n {
			c.value(t, depth)
		}
	}
}

// varintBits has the size of the kinds whose varints can be too large. A zigzag varint has the same
// limit as an unsigned one.
var varintBits = [kindEnd]uint8{Int16: 16, Uint16: 16, Int32: 32, Uint32: 32}

func (c *checker) value(t *checkedType, depth int) {
	switch t.Kind {
	case Bool:
		if c.byte() > 1 {
			c.Fail("a bool is neither 0 nor 1")
		}
	case Int, Int64, Uint, Uint64, Uintptr:
		c.uint()
	case Int16, Uint16, Int32, Uint32:
		if c.uint()>>varintBits[t.Kind] != 0 {
			c.Fail("a number does not fit %s", KindNames[t.Kind])
		}
	case Int8, Uint8:
		c.skip(1)
	case Float32, Float64:
		c.float(t.MinSize)
	case Complex64, Complex128:
		c.float(t.MinSize / 2)
		c.float(t.MinSize / 2)
	case String:
		c.skip(c.length())
	default:
		c.composite(t, depth)
	}
}

func (c *checker) float(size int) {
	if c.keptFrom == noKey {
		c.skip(size)
		return
	}
	kind := Float64
	if size == 4 {
		kind = Float32
	}
	c.need(size)
	switch f := c.Float(kind); {
	case math.IsNaN(f):
		c.Fail("a map key that differs from itself")
	case f == 0:
		c.zeroSigns = append(c.zeroSigns, c.base+c.Offset-1-c.keptFrom)
	}
}

func (c *checker) composite(t *checkedType, depth int) {
	if depth > DefaultMaxDepth {
		c.Fail("values nest too deeply")
	}
	switch t.Kind {
	case Array:
		c.elements(t.Elem, t.Len, depth+1)
	case Struct:
		for i := 0; i < len(t.Fields) && t.MinSize > 0; i++ {
			c.value(&c.types[t.Fields[i].Type], depth+1)
		}
	case Opaque:
		c.opaque(t)
	case Refused:
		c.Fail("a value of type %s", t.Text)
	default:
		if tag := c.byte(); tag != TagNil {
			c.reference(t, tag, depth)
		}
	}
}

// opaque checks a value with an encoding of its own, if this process has its type.
func (c *checker) opaque(t *checkedType) {
	if t.std == nil || t.std.Encoding == nil {
		c.skip(c.length())
		return
	}
	encoded := c.bytes(c.length())
	defer func() { // the decoders of the standard library trust their input more than this package does
		if cause := recover(); cause != nil {
			c.Fail("%s: %v", ShortID(t.std), cause)
		}
	}()
	if err := t.std.Encoding.Decode(reflect.New(t.std.Type).UnsafePointer(), encoded); err != nil {
		panic(err)
	}
}

// reference checks the rest of a value that is not nil.
func (c *checker) reference(t *checkedType, tag byte, depth int) {
	isValid := false
	switch t.Kind {
	case Pointer:
		isValid = c.pointer(t, tag)
	case Slice:
		isValid = c.slice(t, tag)
	case Map:
		if tag == TagWhole {
			o := c.object()
			isValid = o.form == FormMap && &c.types[o.typ] == t
		}
	case Interface:
		isValid = tag == TagWhole && c.held(t, depth)
	}
	if !isValid {
		c.Fail("an invalid pointer, slice, map, interface or function")
	}
}

func (c *checker) object() checkedObject { return c.objects[c.below(len(c.objects), "an object")] }

func (c *checker) pointer(t *checkedType, tag byte) bool {
	switch tag {
	case TagWhole:
		o := c.object()
		return o.form == FormSingle && int(o.typ) == t.Elem
	case TagInterior:
		return c.interior(t.Elem, 0)
	case TagEmpty:
		return c.types[t.Elem].MinSize == 0
	case TagStd:
		name, target := string(c.bytes(c.length())), &c.types[t.Elem]
		if v, isKnown := WellKnownByName[name]; isKnown {
			return v.Kind() == reflect.Pointer && v.Type().Elem().PkgPath() == target.Pkg && v.Type().Elem().Name() == target.Name
		}
		_, err := parseZone(name)
		return err == nil && target.Pkg == "time" && target.Name == "Location"
	}
	return false
}

func (c *checker) slice(t *checkedType, tag byte) bool {
	length, capacity := c.below(math.MaxInt, "a length"), c.below(math.MaxInt, "a capacity")
	switch {
	case length > capacity:
		return false
	case tag == TagEmpty:
		return capacity == 0 || c.types[t.Elem].MinSize == 0
	case tag == TagWhole && capacity > 0:
		o := c.object()
		return o.form == FormArray && int(o.typ) == t.Elem && capacity <= int(o.count)
	}
	return tag == TagInterior && capacity > 0 && c.interior(t.Elem, capacity)
}

// interior checks a reference into an object. It reports whether the steps lead to a value of the
// target type. If n > 0, that value must be the first of n elements of one array.
func (c *checker) interior(target, n int) bool {
	o, steps := c.object(), c.below(maxSteps+1, "the number of steps")
	if o.form == FormMap || (o.form == FormArray && steps == 0) {
		return false
	}
	typ, following := int(o.typ), 0 // the elements from this one to the end of its array
	for step := range steps {
		switch t := &c.types[typ]; {
		case step == 0 && o.form == FormArray:
			following = int(o.count) - c.below(int(o.count), "an element")
		case t.Kind == Array:
			typ, following = t.Elem, t.Len-c.below(t.Len, "an element")
		case t.Kind == Struct:
			typ, following = t.Fields[c.below(len(t.Fields), "a field")].Type, 0
		default:
			return false
		}
	}
	if n > 0 {
		return typ == target && n <= following
	}
	// A pointer to an array can also lead to consecutive elements of a longer array.
	array := &c.types[target]
	return typ == target || (array.Kind == Array && array.Elem == typ && following > 0 && array.Len <= following)
}

// held checks the content of an interface.
func (c *checker) held(t *checkedType, depth int) bool {
	number := c.below(len(c.types), "the type in an interface")
	content, pl := &c.types[number], c.realPlan(number)
	if content.Kind == Interface || (c.keptFrom != noKey && !content.comparable) {
		return false
	}
	c.value(content, depth+1)
	switch {
	case t.Text == "error":
		return pl.Type.Implements(ErrorType)
	case t.std != nil:
		return pl.Type.AssignableTo(t.std.Type)
	}
	return true // any, or an interface whose methods only its declaration shows
}

var keySeed = maphash.MakeSeed()

// entries checks the body of a map.
func (c *checker) entries(t *checkedType, n int) {
	key, elem := &c.types[t.Key], &c.types[t.Elem]
	if key.MinSize == 0 && n > 1 {
		c.Fail("a map with equal keys")
	}
	var hashes []uint64
	for i := range n {
		c.keptFrom, c.zeroSigns = c.base+c.Offset, c.zeroSigns[:0]
		c.value(key, 1)
		c.need(0) // fetches the bytes of the key that a skip has stepped over
		encoded := c.Data[c.keptFrom-c.base : c.Offset]
		c.keptFrom = noKey
		if i > 0 && !key.isUnordered && bytes.Compare(c.lastKey, encoded) >= 0 {
			c.Fail("map keys out of order")
		}
		c.lastKey = AppendBytes(c.lastKey[:0], encoded)
		if key.hasTwins {
			hashes = append(GrowTwice(hashes), c.keyHash())
		}
		c.value(elem, 1)
	}
	slices.Sort(hashes)
	if len(slices.Compact(hashes)) < len(hashes) {
		c.Fail("a map with equal keys")
	}
}

// keyHash returns a hash of the last key, in which -0 counts as 0.
func (c *checker) keyHash() uint64 {
	key := c.lastKey
	if len(c.zeroSigns) > 0 {
		key = slices.Clone(key)
	}
	for _, sign := range c.zeroSigns {
		key[sign] = 0
	}
	return maphash.Bytes(keySeed, key)
}
