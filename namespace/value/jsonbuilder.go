package value

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/plainjson"
)

// jsonBuilder encodes a unit from JSON. It numbers objects and types as Encode does.
type jsonBuilder struct {
	json    *jsonTree
	opt     ReadOptions
	dynamic *typeTable
	out     []byte
	objs    []pendingObject
	current int // JSON node being read, for error messages
	fields  map[*plan][]jsonField[*plan]
}

// absent is the node of a value that the JSON does not have. The value becomes the zero value.
const absent = -1

// pendingObject is an object whose content must still be encoded.
type pendingObject struct {
	plan *plan
	form form
	vals []int    // JSON nodes, or absent
	keys [][]byte // for a map: encoded keys, in order
	// Alternatives to vals: encoded content, or the fields of a struct behind a pointer.
	encoded []byte
	n       int // number of elements in encoded
	given   []givenField
	level   int // depth of the struct in the paths of given
}

// unit encodes the complete JSON as a single root, whose type is the first one in t.
func (b *jsonBuilder) unit(t *typeTable) []byte {
	b.dynamic = newTable(t)
	b.value(t.plans[0], 0)
	for i := 0; i < len(b.objs); i++ {
		o := b.objs[i]
		b.out = appendBytes(b.out, o.encoded)
		if o.given != nil {
			b.structFields(o.plan, o.given, o.level)
		}
		for k, v := range o.vals {
			if o.form != formMap {
				b.value(o.plan, v)
				continue
			}
			b.out = append(b.out, o.keys[k]...)
			b.value(o.plan.elem, v)
		}
	}
	data := append([]byte(nil), t.header...)
	data = binary.AppendUvarint(data, uint64(len(b.dynamic.plans)))
	data = append(data, b.dynamic.data...)
	data = binary.AppendUvarint(data, uint64(len(b.objs)))
	for _, o := range b.objs {
		i, _ := b.dynamic.lookup(o.plan)
		data = append(data, byte(o.form))
		data = binary.AppendUvarint(data, uint64(i))
		if o.form != formSingle {
			data = binary.AppendUvarint(data, uint64(len(o.vals)+o.n))
		}
	}
	return appendBytes(data, b.out)
}

// fail refuses the JSON value that was read last.
func (b *jsonBuilder) fail(format string, args ...any) {
	jsonFail(b.json.path(b.current), format, args...)
}

// object queues an object and writes its number. Numbers begin at 1, because the root is object
// 0.
func (b *jsonBuilder) object(t pendingObject) {
	b.objs = append(grow(b.objs, 1), t)
	b.out = binary.AppendUvarint(b.out, uint64(len(b.objs)))
}

// value encodes JSON node n as a value of a type.
func (b *jsonBuilder) value(pl *plan, n int) {
	b.out = growBuffer(b.out, 0)
	if n == absent {
		b.zero(pl)
		return
	}
	b.current = n
	if b.json.isNull(n) && pl.kind != kOpaque && !isRawMessage(pl) {
		b.zero(pl)
		return
	}
	switch pl.kind {
	case kBool:
		c := b.json.firstByte(n)
		b.requireFit(c == 't' || c == 'f', pl, n)
		b.out = appendBool(b.out, c == 't')
	case kString:
		b.stringValue(pl, n)
	case kInt, kInt8, kInt16, kInt32, kInt64, kUint, kUint8, kUint16, kUint32, kUint64, kUintptr:
		b.integer(pl, n)
	case kFloat32:
		b.out = binary.LittleEndian.AppendUint32(b.out, math.Float32bits(float32(b.float(pl, n, 32))))
	case kFloat64:
		b.out = binary.LittleEndian.AppendUint64(b.out, math.Float64bits(b.float(pl, n, 64)))
	case kComplex64, kComplex128:
		b.complex(pl, n)
	case kPointer:
		b.pointer(pl, n)
	case kSlice:
		b.slice(pl, n)
	case kArray:
		b.array(pl, n)
	case kMap:
		b.mapObject(pl, n)
	case kStruct:
		b.structObject(pl, n)
	case kInterface:
		b.interfaceValue(pl, n)
	case kOpaque:
		b.opaque(pl, b.json.raw(n))
	default:
		b.requireFit(false, pl, n)
	}
}

// requireFit fails with a message about node n and the type unless ok is set.
func (b *jsonBuilder) requireFit(ok bool, pl *plan, n int) {
	if !ok {
		b.fail("%s does not fit %s", b.json.describe(n), describeType(pl))
	}
}

// describe returns a description of a JSON value for error messages.
func (t *jsonTree) describe(n int) string {
	switch t.firstByte(n) {
	case 'n':
		return "null"
	case 't', 'f':
		return "a bool"
	case '"':
		return "a string"
	case '[':
		return "an array"
	case '{':
		return "an object"
	}
	return "the number " + shorten(string(t.raw(n)))
}

func shorten(s string) string {
	if len(s) > maxKeyText {
		return strings.ToValidUTF8(s[:maxKeyText], "") + "..."
	}
	return s
}

// describeType returns a description of a type for error messages.
func describeType(pl *plan) string {
	if pl.name != "" {
		return pl.name
	}
	switch pl.kind {
	case kArray:
		return "an array of " + strconv.Itoa(pl.len)
	case kSlice:
		return "a slice"
	case kStruct:
		return "a struct"
	case kPointer:
		return "a pointer"
	case kMap:
		return "a map"
	case kInterface, kFunc, kChan, kRefused:
		return shortID(pl)
	}
	return kindNames[pl.kind]
}

// isJSONNumber reports whether a type is json.Number. isRawMessage reports whether it is
// json.RawMessage.
func isJSONNumber(pl *plan) bool { return pl.id == "encoding/json.Number" }
func isRawMessage(pl *plan) bool { return pl.id == "encoding/json.RawMessage" }

func (b *jsonBuilder) stringValue(pl *plan, n int) {
	if isJSONNumber(pl) && b.json.isNumber(n) {
		b.out = appendString(b.out, string(b.json.raw(n)))
		return
	}
	b.requireFit(b.json.firstByte(n) == '"', pl, n)
	s := b.json.string(n)
	if isJSONNumber(pl) && s != "" && !validNumber(s) {
		b.fail("the string %q is not a number", shorten(s))
	}
	b.out = appendString(growBuffer(b.out, len(s)), s)
}

func validNumber(s string) bool {
	return (s[0] == '-' || '0' <= s[0] && s[0] <= '9') && '0' <= s[len(s)-1] && s[len(s)-1] <= '9' && json.Valid([]byte(s))
}

var intBits = map[kind]int{kInt: strconv.IntSize, kInt8: 8, kInt16: 16, kInt32: 32, kInt64: 64, kUint: strconv.IntSize,
	kUint8: 8, kUint16: 16, kUint32: 32, kUint64: 64, kUintptr: strconv.IntSize}

func (b *jsonBuilder) integer(pl *plan, n int) {
	b.requireFit(b.json.isNumber(n), pl, n)
	out, ok := appendInteger(b.out, pl.kind, wholeNumber(string(b.json.raw(n))))
	b.requireFit(ok, pl, n)
	b.out = out
}

// appendInteger appends the encoding of the integer in text. It reports false if kind k cannot
// hold it.
func appendInteger(out []byte, k kind, text string) ([]byte, bool) {
	if k <= kInt64 {
		i, err := strconv.ParseInt(text, 10, intBits[k])
		if k == kInt8 {
			return append(out, byte(i)), err == nil
		}
		return binary.AppendVarint(out, i), err == nil
	}
	i, err := strconv.ParseUint(text, 10, intBits[k])
	if k == kUint8 {
		return append(out, byte(i)), err == nil
	}
	return binary.AppendUvarint(out, i), err == nil
}

// wholeNumber converts only numbers of at most maxNumberText bytes with exponents up to
// maxExponent.
const (
	maxNumberText = 100
	maxExponent   = 30
)

// wholeNumber returns numbers like 1e3 and 2.0 as integers, without rounding. It returns other
// text unchanged.
func wholeNumber(s string) string {
	if isInteger([]byte(s)) || len(s) > maxNumberText {
		return s
	}
	if _, e, ok := strings.Cut(strings.ToLower(s), "e"); ok {
		if n, err := strconv.Atoi(e); err != nil || n > maxExponent || n < -maxExponent {
			return s
		}
	}
	if r, ok := new(big.Rat).SetString(s); ok && r.IsInt() {
		return r.Num().String()
	}
	return s
}

// float reads a number, or a string that Marshal writes for NaN and infinities.
func (b *jsonBuilder) float(pl *plan, n, bits int) float64 {
	if b.json.isNumber(n) {
		f, err := strconv.ParseFloat(string(b.json.raw(n)), bits)
		b.requireFit(err == nil, pl, n)
		return f
	}
	switch string(b.json.raw(n)) {
	case `"NaN"`:
		return math.NaN()
	case `"+Inf"`:
		return math.Inf(1)
	case `"-Inf"`:
		return math.Inf(-1)
	}
	b.requireFit(false, pl, n)
	return 0
}

func (b *jsonBuilder) complex(pl *plan, n int) {
	s := strings.Trim(string(b.json.raw(n)), `"`)
	bits := 64
	if pl.kind == kComplex128 {
		bits = 128
	}
	c, err := strconv.ParseComplex(s, bits)
	b.requireFit(err == nil, pl, n)
	if pl.kind == kComplex64 {
		b.out = binary.LittleEndian.AppendUint32(b.out, math.Float32bits(float32(real(c))))
		b.out = binary.LittleEndian.AppendUint32(b.out, math.Float32bits(float32(imag(c))))
		return
	}
	b.out = binary.LittleEndian.AppendUint64(b.out, math.Float64bits(real(c)))
	b.out = binary.LittleEndian.AppendUint64(b.out, math.Float64bits(imag(c)))
}

func (b *jsonBuilder) pointer(pl *plan, n int) {
	if pl.elem.kind == kRefused {
		b.fail("a value of type %s cannot be made from JSON", describeType(pl.elem))
	}
	if pl.elem.minSize == 0 {
		b.out = append(b.out, tagEmpty)
		return
	}
	b.out = append(b.out, tagWhole)
	b.object(pendingObject{plan: pl.elem, form: formSingle, vals: []int{n}})
}

func (b *jsonBuilder) slice(pl *plan, n int) {
	switch {
	case isRawMessage(pl):
		b.bytes(pl, b.json.raw(n))
		return
	case pl.elem.kind == kUint8 && b.json.firstByte(n) == '"':
		b.bytes(pl, b.base64(n))
		return
	}
	b.requireFit(b.json.firstByte(n) == '[', pl, n)
	vals := b.json.children(n)
	if b.sliceExtent(pl, len(vals)) {
		b.object(pendingObject{plan: pl.elem, form: formArray, vals: vals})
	}
}

// sliceExtent writes the beginning of a slice with n elements. It reports false if the slice has
// no memory.
func (b *jsonBuilder) sliceExtent(pl *plan, n int) bool {
	tag := byte(tagWhole)
	if n == 0 || pl.elem.minSize == 0 {
		tag = tagEmpty
	}
	b.out = append(b.out, tag)
	b.out = binary.AppendUvarint(b.out, uint64(n))
	b.out = binary.AppendUvarint(b.out, uint64(n))
	return tag == tagWhole
}

func (b *jsonBuilder) bytes(pl *plan, raw []byte) {
	if b.sliceExtent(pl, len(raw)) {
		b.object(pendingObject{plan: pl.elem, form: formArray, encoded: raw, n: len(raw)})
	}
}

func (b *jsonBuilder) base64(n int) []byte {
	raw, err := base64.StdEncoding.DecodeString(b.json.string(n))
	if err != nil {
		b.fail("not base64: %v", err)
	}
	return raw
}

func (b *jsonBuilder) array(pl *plan, n int) {
	if pl.elem.kind == kUint8 && b.json.firstByte(n) == '"' {
		raw := b.base64(n)
		if len(raw) != pl.len {
			b.fail("%d bytes do not fit %s", len(raw), describeType(pl))
		}
		b.out = append(b.out, raw...)
		return
	}
	b.requireFit(b.json.firstByte(n) == '[', pl, n)
	vals := b.json.children(n)
	if b.opt.Strict && len(vals) != pl.len {
		b.fail("%d elements do not fit %s", len(vals), describeType(pl))
	}
	for i := range pl.len {
		if i < len(vals) {
			b.value(pl.elem, vals[i])
		} else {
			b.zero(pl.elem)
			if pl.elem.minSize == 0 {
				return
			}
		}
	}
}

// mapObject reads a map from an object, or from a list of [key, value] if its keys have no text.
func (b *jsonBuilder) mapObject(pl *plan, n int) {
	type pair struct {
		key []byte
		val int
	}
	var pairs []pair
	switch b.json.firstByte(n) {
	case '{':
		items := b.json.children(n)
		pairs = grow(pairs, len(items)/2)
		for i := 0; i < len(items); i += 2 {
			b.current = items[i+1]
			pairs = append(pairs, pair{b.keyFromText(pl.key, b.json.string(items[i])), items[i+1]})
		}
	case '[':
		for _, e := range b.json.children(n) {
			kv := b.json.children(e)
			b.current = e
			if b.json.firstByte(e) != '[' || len(kv) != 2 {
				b.fail("a map must be an object or a list of [key, value]")
			}
			pairs = append(grow(pairs, 1), pair{b.key(pl.key, b.json, kv[0]), kv[1]})
		}
	default:
		b.requireFit(false, pl, n)
	}
	slices.SortStableFunc(pairs, func(x, y pair) int { return bytes.Compare(x.key, y.key) })
	t := pendingObject{plan: pl, form: formMap}
	t.keys, t.vals = grow(t.keys, len(pairs)), grow(t.vals, len(pairs))
	for i, p := range pairs {
		if i+1 < len(pairs) && bytes.Equal(p.key, pairs[i+1].key) {
			continue // the last of several equal keys counts
		}
		t.keys, t.vals = append(t.keys, p.key), append(t.vals, p.val)
	}
	b.out = append(b.out, tagWhole)
	b.object(t)
}

// keyFromText encodes the key of a JSON object as a map key of a type.
func (b *jsonBuilder) keyFromText(pl *plan, k string) []byte {
	quoted := func() []byte { return b.key(pl, parseJSON(plainjson.AppendText(nil, k)), 0) }
	switch {
	case pl.kind == kString:
		return appendString(nil, k)
	case pl.kind == kBool && (k == "true" || k == "false"):
		return appendBool(nil, k == "true")
	case pl.kind >= kInt && pl.kind <= kUintptr:
		if out, ok := appendInteger(nil, pl.kind, k); ok {
			return out
		}
	case pl.kind == kFloat32, pl.kind == kFloat64:
		if json.Valid([]byte(k)) {
			return b.key(pl, parseJSON([]byte(k)), 0)
		}
	case pl.kind == kComplex64, pl.kind == kComplex128, pl.kind == kOpaque && pl.opaque != nil && pl.opaque.fromJSON != nil:
		return quoted()
	}
	b.fail("the key %q does not fit %s", shorten(k), describeType(pl))
	return nil
}

// key encodes a map key separately.
func (b *jsonBuilder) key(pl *plan, t *jsonTree, n int) []byte {
	sub := jsonBuilder{json: t, opt: b.opt, dynamic: newTable(b.dynamic)}
	sub.value(pl, n)
	if len(sub.objs) > 0 || len(sub.dynamic.plans) > 0 {
		b.fail("map keys of type %s cannot be made from JSON", describeType(pl))
	}
	if string(t.raw(n)) == `"NaN"` && pl.kind != kString {
		b.fail("a map key that is NaN")
	}
	return sub.out
}

// givenField is a struct field that the JSON contains.
type givenField struct {
	*jsonField[*plan]
	node int
}

// planShape returns the shape of a plan for jsonFields.
func planShape(pl *plan) structShape[*plan] {
	s := structShape[*plan]{kind: pl.kind, named: pl.name != "", elem: pl.elem}
	for _, f := range pl.fields {
		s.fields = append(s.fields, structField[*plan]{f.name, f.tag, f.embedded, f.plan})
	}
	return s
}

// structObject reads a struct.
func (b *jsonBuilder) structObject(pl *plan, n int) {
	if f := embeddedUnmarshaler(pl); f != nil { // the struct has the methods of the embedded type
		b.structFields(pl, []givenField{{f, n}}, 0)
		return
	}
	b.requireFit(b.json.firstByte(n) == '{', pl, n)
	fields, ok := b.fields[pl]
	if !ok {
		if b.fields == nil {
			b.fields = map[*plan][]jsonField[*plan]{}
		}
		fields = jsonFields(pl, planShape)
		b.fields[pl] = fields
	}
	var given []givenField
	items := b.json.children(n)
	for i := 0; i < len(items); i += 2 {
		name := b.json.string(items[i])
		f := slices.IndexFunc(fields, func(f jsonField[*plan]) bool { return f.name == name })
		if f < 0 {
			f = slices.IndexFunc(fields, func(f jsonField[*plan]) bool { return strings.EqualFold(f.name, name) })
		}
		if f < 0 {
			b.current = n
			if b.opt.Strict {
				b.fail("%s has no field %q", describeType(pl), shorten(name))
			}
			continue
		}
		again := slices.IndexFunc(given, func(g givenField) bool { return g.jsonField == &fields[f] })
		switch {
		case again < 0:
			given = append(given, givenField{&fields[f], items[i+1]})
		case !b.json.isNull(items[i+1]) || acceptsNull(fields[f].typ.kind):
			given[again].node = items[i+1]
		}
	}
	b.structFields(pl, given, 0)
}

// embeddedUnmarshaler returns an embedded standard library type that reads JSON by itself, such
// as time.Time. The outer struct then inherits its methods.
func embeddedUnmarshaler(pl *plan) *jsonField[*plan] {
	var found *jsonField[*plan]
	for i, f := range pl.fields {
		in := f.plan
		if in.kind == kPointer && in.name == "" {
			in = in.elem
		}
		if !f.embedded || in.kind != kOpaque || !hasUnmarshaler(in) {
			continue
		}
		if found != nil { // Go does not promote a method that two fields have
			return nil
		}
		found = &jsonField[*plan]{path: []int{i}, typ: f.plan}
	}
	return found
}

// hasUnmarshaler reports whether a standard library type has a method that reads JSON.
func hasUnmarshaler(pl *plan) bool {
	if pl.rt == nil {
		return false
	}
	p := reflect.PointerTo(pl.rt)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// structFields encodes a struct with the given fields. The first level steps of their paths lead
// to this struct.
func (b *jsonBuilder) structFields(pl *plan, given []givenField, level int) {
	for i, f := range pl.fields {
		var sub []givenField
		for _, g := range given {
			if g.path[level] == i {
				sub = append(sub, g)
			}
		}
		switch {
		case len(sub) == 0:
			b.zero(f.plan)
		case len(sub[0].path) == level+1:
			b.field(sub[0])
		case f.plan.kind == kPointer:
			b.out = append(b.out, tagWhole)
			b.object(pendingObject{plan: f.plan.elem, form: formSingle, given: sub, level: level + 1})
		default:
			b.structFields(f.plan, sub, level+1)
		}
	}
}

// field encodes a field. Its tag can require the value to be in quotes.
func (b *jsonBuilder) field(g givenField) {
	if !g.quoted || b.json.firstByte(g.node) != '"' {
		b.value(g.typ, g.node)
		return
	}
	b.current = g.node
	text, pl := b.json.string(g.node), g.typ
	if pl.kind == kPointer {
		pl = pl.elem
	}
	sub := jsonBuilder{opt: b.opt}
	switch {
	case json.Valid([]byte(text)):
		sub.json = parseJSON([]byte(text))
	case pl.kind == kFloat32 || pl.kind == kFloat64: // a string such as "NaN"
		sub.json = parseJSON(b.json.raw(g.node))
	default:
		b.fail("the tag of field %s requires a value in quotes, and %q is not one", g.name, shorten(text))
	}
	sub.value(pl, 0)
	if g.typ.kind != kPointer {
		b.out = append(b.out, sub.out...)
		return
	}
	b.out = append(b.out, tagWhole)
	b.object(pendingObject{plan: pl, form: formSingle, encoded: sub.out})
}

// maxZeroBytes limits arrays that are filled with zero values, in bytes.
const maxZeroBytes = 4 << 20

// zero encodes the zero value of a type.
func (b *jsonBuilder) zero(pl *plan) {
	b.out = growBuffer(b.out, 0)
	switch pl.kind {
	case kArray:
		if pl.elem.minSize == 0 {
			return
		}
		from := len(b.out)
		for range pl.len {
			b.zero(pl.elem)
			if len(b.out)-from > maxZeroBytes {
				b.fail("arrays of more than %d bytes cannot be made from JSON", maxZeroBytes)
			}
		}
	case kStruct:
		for _, f := range pl.fields {
			b.zero(f.plan)
		}
	case kOpaque:
		b.opaque(pl, nil)
	case kRefused:
		b.fail("a value of type %s cannot be made from JSON", describeType(pl))
	default:
		b.out = append(b.out, make([]byte, pl.minSize)...)
	}
}

func (b *jsonBuilder) interfaceValue(pl *plan, n int) {
	if pl.id != "any" {
		b.fail("a value of the interface type %s cannot be made from JSON", describeType(pl))
	}
	dyn := b.json.interfaceType(n)
	b.out = append(b.out, tagWhole)
	b.out = binary.AppendUvarint(b.out, uint64(b.dynamic.add(dyn)))
	b.value(dyn, n)
}

// opaque encodes a value of a standard library type from its JSON. j is nil for the zero value.
func (b *jsonBuilder) opaque(pl *plan, j []byte) {
	if pl.opaque == nil {
		b.fail("a value of type %s cannot be made from JSON", describeType(pl))
	}
	v := reflect.New(pl.rt)
	// The other types have no exported fields, so their JSON is {}.
	if j != nil && (hasUnmarshaler(pl) || j[0] != '{' && j[0] != 'n') {
		if err := pl.opaque.fromJSON(v.UnsafePointer(), j); err != nil {
			b.fail("%v", err)
		}
	}
	raw, err := pl.opaque.encode(v.UnsafePointer())
	if err != nil {
		b.fail("%v", err)
	}
	b.out = appendString(b.out, string(raw))
}
