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
// decoder with the descriptions of the types alone. The unit arrives in pieces, of which a sliding
// window keeps only the current bytes. Arrays of floats and bytes are valid with any bits, so Check
// skips them without looking.
//
// The rules are stricter than those of Decode, and accept only what a client can encode: one root,
// no functions, and in interfaces only the types that every process can find.

// Check returns a *CorruptError unless the pieces that next returns are a unit of the given size
// that Decode accepts for the types in its header. It also returns the errors of next, and a
// *headroom.Error.
func Check(size int, next func() ([]byte, error)) error {
	c := checker{window: window{size: size, next: next, keyStart: noKey}}
	err := Caught(c.unit)
	if c.err != nil {
		return c.err
	}
	if corrupt, ok := err.(*CorruptError); ok { //nolint:errorlint // Caught wraps nothing
		corrupt.Offset += c.base
	}
	return err
}

// HasOnlyData reports whether the types of a unit have no interfaces, functions or channels. For
// these kinds Check is stricter than Decode.
func HasOnlyData(unit []byte) (onlyData bool) {
	_ = Caught(func() { // whoever reads the value reports a damaged unit
		descs, _ := (&Reader{Data: unit}).ReadHeader()
		onlyData = !slices.ContainsFunc(descs, func(d TypeDesc) bool { return d.Kind == Interface || d.Kind == Function || d.Kind == Chan })
	})
	return onlyData
}

// window is a Reader whose Data slides over a unit. After a skip, Offset can lie beyond Data, until
// the next read fetches further pieces.
type window struct {
	Reader
	base     int // offset of Data in the unit
	size     int // of the unit
	next     func() ([]byte, error)
	err      error // of next
	keyStart int   // offset in the unit of the map key that is being read, or noKey
}

// noKey is the value of window.keyStart while no map key is being read.
const noKey = -1

// unread returns the number of unread bytes in the unit.
func (w *window) unread() int { return w.size - w.base - w.Offset }

func (w *window) skip(n int) {
	if n > w.unread() {
		w.Fail("it ends too early")
	}
	w.Offset += n
}

// need moves the window so that it has the next n bytes, or all that are left.
func (w *window) need(n int) {
	if w.Remaining() < n {
		w.fetch(n)
	}
}

// fetch reads pieces until the window has the next n bytes, or all that are left.
func (w *window) fetch(n int) {
	ownsData := false // Data is a copy, which can grow in place
	for w.Remaining() < min(n, w.unread()) {
		var piece []byte
		piece, w.err = w.next()
		if w.err != nil || len(piece) == 0 || len(piece) > w.size-w.base-len(w.Data) {
			w.Fail("its pieces do not have its size")
		}
		// Drop the bytes that were read, except for those of the current map key.
		consumed := min(w.Offset, len(w.Data))
		if w.keyStart != noKey {
			consumed = min(consumed, w.keyStart-w.base)
		}
		kept := w.Data[consumed:]
		if !ownsData {
			kept = slices.Clip(kept)
		}
		ownsData = len(kept) > 0
		if ownsData {
			piece = append(Grow(kept, len(piece)), piece...)
		}
		w.Data, w.base, w.Offset = piece, w.base+consumed, w.Offset-consumed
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
	if offset := w.Offset; offset < len(w.Data) && w.Data[offset] < 0x80 { // a varint of one byte
		w.Offset++
		return uint64(w.Data[offset])
	}
	w.need(binary.MaxVarintLen64)
	if w.Remaining() <= 0 {
		w.Fail("it ends too early")
	}
	start := w.Offset
	n := w.Uint()
	if w.keyStart != noKey && w.Offset > start+1 && w.Data[w.Offset-1] == 0 { // a needless last byte
		w.Fail("a map key with a padded integer")
	}
	return n
}

// intBelow reads a number that must be less than a limit. what describes the number in the error.
func (w *window) intBelow(limit int, what string) int {
	n := w.uint()
	if n >= uint64(limit) {
		w.Fail("%s is out of range", what)
	}
	return int(n)
}

// length reads the length of a string.
func (w *window) length() int {
	n := w.intBelow(w.size, "a length")
	if n > w.unread() {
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

	lastKey   []byte // the encoding of the latest map key
	zeroSigns []int  // offsets of the sign bytes of the zeros in the current key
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
	// needsKeyHash means that two equal keys of the type need not be neighbours with equal bytes,
	// as with 0 and -0. Only a hash of all keys finds such duplicates.
	needsKeyHash bool

	visited    bool  // deriveProperties has set the fields above
	decodePlan *Plan // result of decodePlanOf, or nil before its first call
	stdPlan    *Plan // nil unless CompiledStdType knows the name of the type
}

// checkedObject is an entry of the table of objects. It is small, because a unit can have millions.
type checkedObject struct {
	count int32
	typ   uint16
	form  Form
}

// unit checks the parts of a unit in their order: the header, the table of objects and the bodies.
func (c *checker) unit() {
	root := c.header()
	c.objects = append(c.objects, checkedObject{count: 1, typ: uint16(root)})
	c.objectTable()
	for _, o := range c.objects {
		if o.form == FormMap {
			c.mapEntries(&c.types[o.typ], int(o.count))
		} else {
			c.elements(int(o.typ), int(o.count), 0)
		}
	}
	if c.unread() != 0 {
		c.Fail("%d bytes after the end", c.unread())
	}
}

// maxCheckedHeader limits the descriptions of the types in a unit, in bytes.
const maxCheckedHeader = 4 << 20

// header reads the types, and returns the number of the root's type.
func (c *checker) header() (root int) {
	descs, roots := c.fetchHeader()
	if len(roots) != 1 {
		c.Fail("it has %d variables", len(roots))
	}
	c.setTypes(descs)
	// Decode compares the header byte by byte, so it must be the one that an encoder would write.
	planner := NewDescPlanner(&c.Reader, descs)
	static := planner.PlanOf(roots[0]).SingleTable()
	dynamic := NewTable(static)
	for i := len(static.Plans); i < len(descs); i++ {
		dynamic.Add(c.decodePlanOf(i))
	}
	count := binary.AppendUvarint(nil, uint64(len(dynamic.Plans)))
	if !bytes.Equal(c.Data[:c.Offset], slices.Concat(static.Header, count, dynamic.Data)) {
		c.Fail("its types are out of order, or have other declarations")
	}
	return roots[0]
}

// fetchHeader is ReadHeader for a window. The size of the header is unknown, so it tries again with
// twice the bytes until the header can be read.
func (c *checker) fetchHeader() (descs []TypeDesc, roots []int) {
	c.need(1)
	for {
		err := Caught(func() { descs, roots = c.readHeader(maxArrayBytes) })
		if err == nil {
			return descs, roots
		}
		if len(c.Data) >= min(c.size, maxCheckedHeader) {
			panic(err)
		}
		c.Offset = 0
		c.need(2 * len(c.Data))
	}
}

// setTypes fills c.types, and fails for a type that Go does not allow.
func (c *checker) setTypes(descs []TypeDesc) {
	c.maker = typeMaker{dec: &decoder{}, descs: slices.Clone(descs), made: make([]*Plan, len(descs))}
	c.types = make([]checkedType, len(descs))
	for i, d := range descs {
		c.types[i].TypeDesc = d
		if !IsStdPackage(d.Pkg) {
			continue
		}
		if rt := CompiledStdType(d.Pkg + "." + d.Name); rt != nil {
			c.types[i].stdPlan = PlanOfReflect(rt)
		}
	}
	for i := range c.types {
		c.deriveProperties(i)
	}
	for _, t := range c.types {
		if t.MinSize > maxArrayBytes || (t.Kind == Map && !c.types[t.Key].comparable) {
			c.Fail("a type that cannot exist")
		}
	}
}

// deriveProperties completes the checkedType of type i from its elements and fields, and returns
// it.
func (c *checker) deriveProperties(i int) *checkedType {
	t := &c.types[i]
	if t.visited {
		return t
	}
	t.visited = true
	t.anyBits = t.Fixed && t.Kind != Bool
	t.comparable = t.Kind != Slice && t.Kind != Map && t.Kind != Function
	t.isUnordered = t.Kind == Pointer || t.Kind == Interface
	t.needsKeyHash = t.isUnordered || (t.Kind >= Float32 && t.Kind <= Complex128)
	include := func(part *checkedType) {
		t.nesting = max(t.nesting, part.nesting+1)
		t.anyBits = t.anyBits && part.anyBits
		t.comparable = t.comparable && part.comparable
		t.needsKeyHash = t.needsKeyHash || part.needsKeyHash
		t.isUnordered = t.isUnordered || part.isUnordered
	}
	if t.Kind == Array {
		include(c.deriveProperties(t.Elem))
	}
	for _, f := range t.Fields {
		include(c.deriveProperties(f.Type))
	}
	return t
}

// decodePlanOf returns the plan that a decoder without an engine finds or makes for a type.
func (c *checker) decodePlanOf(i int) *Plan {
	t := &c.types[i]
	if t.decodePlan == nil {
		t.decodePlan = c.maker.plan(i, 0)
	}
	return t.decodePlan
}

func (c *checker) objectTable() {
	n := c.intBelow(c.unread()/minObjectEntryBytes+1, "the number of objects")
	c.objects = Grow(c.objects, n)
	for range n {
		object := checkedObject{form: Form(c.byte()), count: 1}
		object.typ = uint16(c.intBelow(len(c.types), "the type of an object"))
		if object.form != FormSingle {
			object.count = int32(c.intBelow(min(c.size, math.MaxInt32), "the length of an object"))
		}
		t := &c.types[object.typ]
		isValid := t.MinSize > 0 && t.Kind != Refused && object.count > 0
		if object.form == FormMap {
			isValid = t.Kind == Map
		}
		if !isValid || object.form > FormMap {
			c.Fail("an invalid object")
		}
		c.objects = append(c.objects, object)
	}
}

// elements checks n consecutive values.
func (c *checker) elements(typ, n, depth int) {
	t := &c.types[typ]
	if t.MinSize == 0 { // the values have no bytes
		return
	}
	switch {
	case n > c.unread()/t.MinSize:
		c.Fail("%d values do not fit in %d bytes", n, c.unread())
	case t.anyBits && c.keyStart == noKey && depth+t.nesting <= DefaultMaxDepth:
		c.skip(n * t.MinSize) // no check of a single value could fail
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

// float checks a float of 4 or 8 bytes. Its value matters only in a map key, where NaN is invalid
// and -0 equals 0.
func (c *checker) float(size int) {
	if c.keyStart == noKey {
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
		signByte := c.base + c.Offset - 1 // floats are little endian
		c.zeroSigns = append(c.zeroSigns, signByte-c.keyStart)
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
	if t.stdPlan == nil || t.stdPlan.Encoding == nil {
		c.skip(c.length())
		return
	}
	encoded := c.bytes(c.length())
	defer func() { // the decoders of the standard library trust their input more than this package does
		if cause := recover(); cause != nil {
			c.Fail("%s: %v", ShortID(t.stdPlan), cause)
		}
	}()
	if err := t.stdPlan.Encoding.Decode(reflect.New(t.stdPlan.Type).UnsafePointer(), encoded); err != nil {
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
		isValid = tag == TagWhole && c.interfaceContent(t, depth)
	}
	if !isValid {
		c.Fail("an invalid pointer, slice, map, interface or function")
	}
}

// object reads the number of an object and returns the object.
func (c *checker) object() checkedObject { return c.objects[c.intBelow(len(c.objects), "an object")] }

// pointer reads a pointer after its tag, and reports whether it is valid.
func (c *checker) pointer(t *checkedType, tag byte) bool {
	switch tag {
	case TagWhole:
		o := c.object()
		return o.form == FormSingle && int(o.typ) == t.Elem
	case TagInterior:
		return c.interior(t.Elem, noSlice)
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

// slice reads a slice after its tag, and reports whether it is valid.
func (c *checker) slice(t *checkedType, tag byte) bool {
	length, capacity := c.intBelow(math.MaxInt, "a length"), c.intBelow(math.MaxInt, "a capacity")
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

// interior reads a reference into an object, which is a list of steps: indexes of elements and
// fields. It reports whether the steps lead to a value of the target type. For a slice, that value
// must be the first of sliceCap elements of one array.
func (c *checker) interior(target, sliceCap int) bool {
	object, steps := c.object(), c.intBelow(maxSteps+1, "the number of steps")
	if object.form == FormMap || (object.form == FormArray && steps == 0) {
		return false
	}
	typ := int(object.typ) // of the value that the steps have reached
	following := 0         // the elements from that value to the end of its array; 0 if it is no element
	for step := range steps {
		switch t := &c.types[typ]; {
		case step == 0 && object.form == FormArray:
			following = int(object.count) - c.intBelow(int(object.count), "an element")
		case t.Kind == Array:
			typ = t.Elem
			following = t.Len - c.intBelow(t.Len, "an element")
		case t.Kind == Struct:
			typ = t.Fields[c.intBelow(len(t.Fields), "a field")].Type
			following = 0
		default:
			return false
		}
	}
	if sliceCap != noSlice {
		return typ == target && sliceCap <= following
	}
	// A pointer to an array can also lead to consecutive elements of a longer array.
	array := &c.types[target]
	return typ == target || (array.Kind == Array && array.Elem == typ && following > 0 && array.Len <= following)
}

// interfaceContent reads the content of an interface of type t, and reports whether the interface
// can hold it.
func (c *checker) interfaceContent(t *checkedType, depth int) bool {
	number := c.intBelow(len(c.types), "the type in an interface")
	content, pl := &c.types[number], c.decodePlanOf(number)
	if content.Kind == Interface || (c.keyStart != noKey && !content.comparable) {
		return false
	}
	c.value(content, depth+1)
	switch {
	case t.Text == "error":
		return pl.Type.Implements(ErrorType)
	case t.stdPlan != nil:
		return pl.Type.AssignableTo(t.stdPlan.Type)
	}
	return true // any, or an interface whose methods only its declaration shows
}

var keySeed = maphash.MakeSeed()

// mapEntries checks the body of a map.
func (c *checker) mapEntries(t *checkedType, n int) {
	key, elem := &c.types[t.Key], &c.types[t.Elem]
	if key.MinSize == 0 && n > 1 {
		c.Fail("a map with equal keys")
	}
	var hashes []uint64
	for i := range n {
		c.keyStart = c.base + c.Offset
		c.zeroSigns = c.zeroSigns[:0]
		c.value(key, entryDepth)
		c.need(0) // fetches the bytes of the key that a skip has stepped over
		encoded := c.Data[c.keyStart-c.base : c.Offset]
		c.keyStart = noKey
		if i > 0 && !key.isUnordered && bytes.Compare(c.lastKey, encoded) >= 0 {
			c.Fail("map keys out of order")
		}
		c.lastKey = AppendBytes(c.lastKey[:0], encoded)
		if key.needsKeyHash {
			hashes = append(GrowTwice(hashes), c.keyHash())
		}
		c.value(elem, entryDepth)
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
