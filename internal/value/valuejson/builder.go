package valuejson

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// Builder encodes a unit from JSON. It numbers objects and types as codec.Encode does.
//
// A unit is the codec's encoding of a variable: a header with the types, a table of objects, and
// the bytes of the root and of each object. An object is a map, or the target of a pointer or
// slice. The method value walks along the plan of a type and a node of the JSON together, and
// appends to Out. For a map, pointer or slice it writes only the number of an object, which Unit
// encodes later.
type Builder struct {
	JSON      *Document
	Options   ReadOptions
	Dynamic   *codec.TypeTable // the types that the header lacks, such as those in interfaces
	Out       []byte
	pending   []pendingObject                      // a queue; the objects follow the root in this order
	current   Node                                 // the node that is being read, for error messages
	fields    map[*codec.Plan][]Field[*codec.Plan] // the cache of fieldsOf
	heldTypes []numberedType                       // the types in interfaces so far; JSON leads to only a few
	given     []givenField                         // stack with the fields of the structs that are being written
	entries   mapEntries

	hasFloatKeys bool // some map key may contain NaN, or equal another key with other bytes, as 0 and -0 do
}

// numberedType is a type with its number in the unit.
type numberedType struct {
	plan   *codec.Plan
	number int
}

// pendingObject is an object whose content must still be encoded.
type pendingObject struct {
	plan  *codec.Plan
	other *otherContent // instead of node, unless it is nil
	node  Node
	count int32 // of the elements of an array; of the entries of a map once it is encoded
	form  codec.Form
}

// otherContent is either encoded content, or the fields of a struct behind a pointer.
type otherContent struct {
	encoded []byte
	given   []givenField
	level   int // depth of the struct in the paths of given
}

// Unit encodes the complete JSON as a single root, whose type is the first one in table.
func (b *Builder) Unit(table *codec.TypeTable) []byte {
	b.Dynamic = codec.NewTable(table)
	if size := len(b.JSON.text); size >= headroom.LargeBytes { // a unit is seldom longer than its JSON
		b.Out = codec.GrowBuffer(b.Out, size)
	}
	b.value(table.Plans[0], b.JSON.Root)
	// Encoding an object can queue further objects.
	for i := 0; i < len(b.pending); i++ {
		switch object := b.pending[i]; {
		case object.other != nil && object.other.given != nil:
			b.structFields(object.plan, object.other.given, object.other.level)
		case object.other != nil:
			b.Out = codec.AppendBytes(b.Out, object.other.encoded)
		case object.form == codec.FormMap:
			count := b.mapBody(object.plan, object.node)
			b.pending[i].count = int32(count)
		case object.form == codec.FormArray:
			for _, element := range b.JSON.each(object.node) {
				b.value(object.plan, element)
			}
		default:
			b.value(object.plan, object.node)
		}
	}
	return b.assemble(table)
}

// assemble returns the unit: the header, the dynamic types, the table of objects, and b.Out.
func (b *Builder) assemble(table *codec.TypeTable) []byte {
	const usualObjectBytes = 4 // of one entry in the table of objects
	data := codec.Grow([]byte(nil), len(table.Header)+len(b.Dynamic.Data)+usualObjectBytes*(len(b.pending)+2)+len(b.Out))
	data = append(data, table.Header...)
	data = binary.AppendUvarint(data, uint64(len(b.Dynamic.Plans)))
	data = append(data, b.Dynamic.Data...)
	data = binary.AppendUvarint(data, uint64(len(b.pending)))
	var last numberedType // saves look-ups, because neighbouring objects often have one type
	for _, object := range b.pending {
		if object.plan != last.plan {
			last.plan = object.plan
			last.number, _ = b.Dynamic.Lookup(object.plan)
		}
		data = binary.AppendUvarint(append(data, byte(object.form)), uint64(last.number))
		if object.form != codec.FormSingle {
			data = binary.AppendUvarint(data, uint64(object.count))
		}
	}
	return codec.AppendBytes(data, b.Out)
}

// fail refuses the JSON value that was read last.
func (b *Builder) fail(format string, args ...any) {
	jsonFail(b.JSON.path(b.current), format, args...)
}

// queueObject queues an object and writes its number. Numbers begin at 1, because the root is
// object 0.
func (b *Builder) queueObject(object pendingObject) {
	b.pending = append(codec.GrowTwice(b.pending), object)
	b.Out = binary.AppendUvarint(b.Out, uint64(len(b.pending)))
}

// value encodes a JSON node as a value of a type.
func (b *Builder) value(plan *codec.Plan, node Node) {
	b.Out = codec.GrowBuffer(b.Out, 0)
	b.current = node
	if b.JSON.IsNull(node) && plan.Kind != codec.Opaque && !IsRawMessage(plan) {
		b.Zero(plan)
		return
	}
	switch plan.Kind {
	case codec.Bool:
		c := b.JSON.FirstByte(node)
		b.requireFit(c == 't' || c == 'f', plan, node)
		b.Out = codec.AppendBool(b.Out, c == 't')
	case codec.String:
		b.stringValue(plan, node)
	case codec.Int, codec.Int8, codec.Int16, codec.Int32, codec.Int64, codec.Uint, codec.Uint8, codec.Uint16, codec.Uint32, codec.Uint64, codec.Uintptr:
		b.integer(plan, node)
	case codec.Float32:
		b.Out = binary.LittleEndian.AppendUint32(b.Out, math.Float32bits(float32(b.float(plan, node, 32))))
	case codec.Float64:
		b.Out = binary.LittleEndian.AppendUint64(b.Out, math.Float64bits(b.float(plan, node, 64)))
	case codec.Complex64, codec.Complex128:
		b.complex(plan, node)
	case codec.Pointer:
		b.pointer(plan, node)
	case codec.Slice:
		b.slice(plan, node)
	case codec.Array:
		b.array(plan, node)
	case codec.Map:
		b.mapValue(plan, node)
	case codec.Struct:
		b.structValue(plan, node)
	case codec.Interface:
		b.interfaceValue(plan, node)
	case codec.Opaque:
		b.opaque(plan, b.JSON.raw(node))
	default:
		b.requireFit(false, plan, node)
	}
}

// requireFit fails with a message about the node and the type unless ok is set.
func (b *Builder) requireFit(ok bool, plan *codec.Plan, node Node) {
	if !ok {
		b.fail("%s does not fit %s", b.JSON.describe(node), DescribeType(plan))
	}
}

// Shorten cuts a text to a length that suits an error message.
func Shorten(s string) string {
	if len(s) > codec.MaxKeyText {
		return strings.ToValidUTF8(s[:codec.MaxKeyText], "") + "..."
	}
	return s
}

// DescribeType returns a description of a type for error messages.
func DescribeType(plan *codec.Plan) string {
	if plan.Name != "" {
		return plan.Name
	}
	switch plan.Kind {
	case codec.Array:
		return "an array of " + strconv.Itoa(plan.Len)
	case codec.Slice:
		return "a slice"
	case codec.Struct:
		return "a struct"
	case codec.Pointer:
		return "a pointer"
	case codec.Map:
		return "a map"
	case codec.Interface, codec.Function, codec.Chan, codec.Refused:
		return codec.ShortID(plan)
	}
	return codec.KindNames[plan.Kind]
}

// IsNumber reports whether a type is json.Number.
func IsNumber(plan *codec.Plan) bool { return plan.ID == "encoding/json.Number" }

// IsRawMessage reports whether a type is json.RawMessage.
func IsRawMessage(plan *codec.Plan) bool { return plan.ID == "encoding/json.RawMessage" }

func (b *Builder) stringValue(plan *codec.Plan, node Node) {
	if IsNumber(plan) && b.JSON.IsNumber(node) {
		b.Out = codec.AppendString(b.Out, string(b.JSON.raw(node)))
		return
	}
	b.requireFit(b.JSON.FirstByte(node) == '"', plan, node)
	s := b.JSON.textBytes(node)
	if IsNumber(plan) && len(s) > 0 && !validNumber(string(s)) {
		b.fail("the string %q is not a number", Shorten(string(s)))
	}
	b.Out = appendText(b.Out, s)
}

// validNumber reports whether s, which is not empty, is a JSON number without spaces around it.
func validNumber(s string) bool {
	return (s[0] == '-' || isDigit(s[0])) && isDigit(s[len(s)-1]) && json.Valid([]byte(s))
}

// IntBits has the size of each kind of integer, in bits.
var IntBits = map[codec.Kind]int{codec.Int: strconv.IntSize, codec.Int8: 8, codec.Int16: 16, codec.Int32: 32, codec.Int64: 64,
	codec.Uint: strconv.IntSize, codec.Uint8: 8, codec.Uint16: 16, codec.Uint32: 32, codec.Uint64: 64, codec.Uintptr: strconv.IntSize}

func (b *Builder) integer(plan *codec.Plan, node Node) {
	b.requireFit(b.JSON.IsNumber(node), plan, node)
	raw := b.JSON.raw(node)
	if (plan.Kind == codec.Int || plan.Kind == codec.Int64) && isInteger(raw) { // the usual case
		i, err := strconv.Atoi(string(raw))
		if err == nil {
			b.Out = binary.AppendVarint(b.Out, int64(i))
			return
		}
	}
	out, ok := appendInteger(b.Out, plan.Kind, wholeNumber(string(raw)))
	b.requireFit(ok, plan, node)
	b.Out = out
}

// appendInteger appends the encoding of the integer in text. It reports false if the kind cannot
// hold it.
func appendInteger(out []byte, kind codec.Kind, text string) ([]byte, bool) {
	if kind <= codec.Int64 { // a signed kind
		i, err := strconv.ParseInt(text, 10, IntBits[kind])
		if kind == codec.Int8 {
			return append(out, byte(i)), err == nil
		}
		return binary.AppendVarint(out, i), err == nil
	}
	i, err := strconv.ParseUint(text, 10, IntBits[kind])
	if kind == codec.Uint8 {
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
	if _, exponent, ok := strings.Cut(strings.ToLower(s), "e"); ok {
		if n, err := strconv.Atoi(exponent); err != nil || n > maxExponent || n < -maxExponent {
			return s
		}
	}
	if r, ok := new(big.Rat).SetString(s); ok && r.IsInt() {
		return r.Num().String()
	}
	return s
}

// float reads a number, or a string that Marshal writes for NaN and infinities.
func (b *Builder) float(plan *codec.Plan, node Node, bits int) float64 {
	if b.JSON.IsNumber(node) {
		f, err := strconv.ParseFloat(string(b.JSON.raw(node)), bits)
		b.requireFit(err == nil, plan, node)
		return f
	}
	switch string(b.JSON.raw(node)) {
	case `"NaN"`:
		return math.NaN()
	case `"+Inf"`:
		return math.Inf(1)
	case `"-Inf"`:
		return math.Inf(-1)
	}
	b.requireFit(false, plan, node)
	return 0
}

func (b *Builder) complex(plan *codec.Plan, node Node) {
	s := strings.Trim(string(b.JSON.raw(node)), `"`)
	bits := 64
	if plan.Kind == codec.Complex128 {
		bits = 128
	}
	c, err := strconv.ParseComplex(s, bits)
	b.requireFit(err == nil, plan, node)
	if plan.Kind == codec.Complex64 {
		b.Out = binary.LittleEndian.AppendUint32(b.Out, math.Float32bits(float32(real(c))))
		b.Out = binary.LittleEndian.AppendUint32(b.Out, math.Float32bits(float32(imag(c))))
		return
	}
	b.Out = binary.LittleEndian.AppendUint64(b.Out, math.Float64bits(real(c)))
	b.Out = binary.LittleEndian.AppendUint64(b.Out, math.Float64bits(imag(c)))
}

func (b *Builder) pointer(plan *codec.Plan, node Node) {
	if plan.Elem.Kind == codec.Refused {
		b.fail("a value of type %s cannot be made from JSON", DescribeType(plan.Elem))
	}
	if plan.Elem.MinSize == 0 {
		b.Out = append(b.Out, codec.TagEmpty)
		return
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.queueObject(pendingObject{plan: plan.Elem, form: codec.FormSingle, node: node})
}

func (b *Builder) slice(plan *codec.Plan, node Node) {
	switch {
	case IsRawMessage(plan):
		b.bytes(plan, b.JSON.raw(node))
		return
	case plan.Elem.Kind == codec.Uint8 && b.JSON.FirstByte(node) == '"':
		b.bytes(plan, b.base64(node))
		return
	}
	b.requireFit(b.JSON.FirstByte(node) == '[', plan, node)
	if count := b.JSON.count(node); b.SliceExtent(plan, count) {
		b.queueObject(pendingObject{plan: plan.Elem, form: codec.FormArray, node: node, count: int32(count)})
	}
}

// SliceExtent writes the beginning of a slice with n elements. It reports false if the slice has
// no memory.
func (b *Builder) SliceExtent(plan *codec.Plan, n int) bool {
	tag := byte(codec.TagWhole)
	if n == 0 || plan.Elem.MinSize == 0 {
		tag = codec.TagEmpty
	}
	b.Out = append(b.Out, tag)
	b.Out = binary.AppendUvarint(b.Out, uint64(n)) // length
	b.Out = binary.AppendUvarint(b.Out, uint64(n)) // capacity
	return tag == codec.TagWhole
}

func (b *Builder) bytes(plan *codec.Plan, raw []byte) {
	if b.SliceExtent(plan, len(raw)) {
		b.queueObject(pendingObject{plan: plan.Elem, form: codec.FormArray, other: &otherContent{encoded: raw}, count: int32(len(raw))})
	}
}

func (b *Builder) base64(node Node) []byte {
	raw, err := base64.StdEncoding.DecodeString(b.JSON.Text(node))
	if err != nil {
		b.fail("not base64: %v", err)
	}
	return raw
}

func (b *Builder) array(plan *codec.Plan, node Node) {
	if plan.Elem.Kind == codec.Uint8 && b.JSON.FirstByte(node) == '"' {
		raw := b.base64(node)
		if len(raw) != plan.Len {
			b.fail("%d bytes do not fit %s", len(raw), DescribeType(plan))
		}
		b.Out = append(b.Out, raw...)
		return
	}
	b.requireFit(b.JSON.FirstByte(node) == '[', plan, node)
	count := b.JSON.count(node)
	if b.Options.Strict && count != plan.Len {
		b.fail("%d elements do not fit %s", count, DescribeType(plan))
	}
	for i, element := range b.JSON.each(node) {
		if i == plan.Len {
			break
		}
		b.value(plan.Elem, element)
	}
	for range plan.Len - count {
		b.Zero(plan.Elem)
		if plan.Elem.MinSize == 0 { // further elements would add no bytes
			return
		}
	}
}

// mapValue reads a map from an object, or from a list of [key, value] if its keys have no text.
func (b *Builder) mapValue(plan *codec.Plan, node Node) {
	c := b.JSON.FirstByte(node)
	b.requireFit(c == '{' || c == '[', plan, node)
	b.Out = append(b.Out, codec.TagWhole)
	b.queueObject(pendingObject{plan: plan, form: codec.FormMap, node: node})
}

// mapBody writes the entries of a map, and returns their number.
func (b *Builder) mapBody(plan *codec.Plan, node Node) int {
	entries := &b.entries
	entries.begin()
	if b.JSON.FirstByte(node) == '{' {
		for key, value := range b.JSON.members(node) {
			b.current = value
			if plan.Key.Kind == codec.String {
				entries.add(appendText(entries.keys, b.JSON.textBytes(key)), value)
			} else {
				entries.add(codec.AppendBytes(entries.keys, b.KeyFromText(plan.Key, b.JSON.Text(key))), value)
			}
		}
	} else {
		for _, pair := range b.JSON.each(node) {
			b.current = pair
			if b.JSON.FirstByte(pair) != '[' || b.JSON.count(pair) != 2 {
				b.fail("a map must be an object or a list of [key, value]")
			}
			keyAndValue := b.JSON.children(pair)
			entries.add(codec.AppendBytes(entries.keys, b.encodeKey(plan.Key, b.JSON, keyAndValue[0])), keyAndValue[1])
		}
	}
	entries.sort(plan.Key)
	for _, i := range entries.order {
		b.Out = codec.AppendBytes(b.Out, entries.key(i))
		b.value(plan.Elem, entries.list[i].value)
	}
	return len(entries.order)
}

// mapEntries has the entries of the map that is being written. The maps inside that map are written
// after it, so one mapEntries serves all maps.
type mapEntries struct {
	keys  []byte // encoded, in the order of the text
	list  []givenEntry
	order []int // indexes of the entries to write

	// order was computed for sortedKeys, which have the type sortedType. The records of a
	// table all have the same keys, so they are sorted only once.
	sortedKeys []byte
	sortedType *codec.Plan
}

type givenEntry struct {
	keyStart, keyEnd int
	value            Node
}

func (e *mapEntries) begin() { e.keys, e.list = e.keys[:0], e.list[:0] }

// add adds an entry. keys is e.keys with the new key at its end.
func (e *mapEntries) add(keys []byte, value Node) {
	e.list = append(codec.GrowTwice(e.list), givenEntry{keyStart: len(e.keys), keyEnd: len(keys), value: value})
	e.keys = keys
}

func (e *mapEntries) key(i int) []byte { return e.keys[e.list[i].keyStart:e.list[i].keyEnd] }

// sort sets the order. The last of several equal keys counts.
func (e *mapEntries) sort(keyType *codec.Plan) {
	if keyType == e.sortedType && len(e.keys) > 0 && bytes.Equal(e.keys, e.sortedKeys) {
		return
	}
	e.sortedType, e.sortedKeys = keyType, codec.AppendBytes(e.sortedKeys[:0], e.keys)
	e.order = codec.Grow(e.order[:0], len(e.list))
	for i := range e.list {
		e.order = append(e.order, i)
	}
	// y-x puts the last of equal keys first, which CompactFunc then keeps.
	slices.SortFunc(e.order, func(x, y int) int { return cmp.Or(bytes.Compare(e.key(x), e.key(y)), y-x) })
	e.order = slices.CompactFunc(e.order, func(x, y int) bool { return bytes.Equal(e.key(x), e.key(y)) })
}

// appendText appends the encoding of a string.
func appendText(out, text []byte) []byte {
	return append(binary.AppendUvarint(codec.GrowBuffer(out, len(text)), uint64(len(text))), text...)
}

// KeyFromText encodes the key of a JSON object as a map key of a type.
func (b *Builder) KeyFromText(plan *codec.Plan, key string) []byte {
	read := func(text []byte) []byte {
		doc := Parse(text)
		return b.encodeKey(plan, doc, doc.Root)
	}
	switch {
	case plan.Kind == codec.String:
		return codec.AppendString(nil, key)
	case plan.Kind == codec.Bool && (key == "true" || key == "false"):
		return codec.AppendBool(nil, key == "true")
	case plan.Kind >= codec.Int && plan.Kind <= codec.Uintptr:
		if out, ok := appendInteger(nil, plan.Kind, key); ok {
			return out
		}
	case plan.Kind == codec.Float32, plan.Kind == codec.Float64:
		if json.Valid([]byte(key)) {
			return read([]byte(key))
		}
	case plan.Kind == codec.Complex64, plan.Kind == codec.Complex128,
		plan.Kind == codec.Opaque && plan.Encoding != nil && plan.Encoding.FromJSON != nil:
		return read(plainjson.AppendText(nil, key))
	}
	b.fail("the key %q does not fit %s", Shorten(key), DescribeType(plan))
	return nil
}

// encodeKey returns the encoding of a map key. It uses a builder of its own, because the keys are
// sorted by their bytes before they are written. Such a key cannot refer to objects or further
// types.
func (b *Builder) encodeKey(plan *codec.Plan, doc *Document, node Node) []byte {
	sub := Builder{JSON: doc, Options: b.Options, Dynamic: codec.NewTable(b.Dynamic)}
	sub.value(plan, node)
	if len(sub.pending) > 0 || len(sub.Dynamic.Plans) > 0 {
		b.fail("map keys of type %s cannot be made from JSON", DescribeType(plan))
	}
	if string(doc.raw(node)) == `"NaN"` && plan.Kind != codec.String {
		b.fail("a map key that is NaN")
	}
	// The kinds from Float32 on include the floats and all types that can contain them.
	b.hasFloatKeys = b.hasFloatKeys || plan.Kind >= codec.Float32
	return sub.Out
}

// givenField is a struct field that the JSON contains.
type givenField struct {
	*Field[*codec.Plan]
	node Node
}

// PlanShape returns the shape of a plan for Fields.
func PlanShape(plan *codec.Plan) Shape[*codec.Plan] {
	s := Shape[*codec.Plan]{kind: plan.Kind, named: plan.Name != "", pkg: plan.Pkg, name: plan.Name, elem: plan.Elem}
	for _, f := range plan.Fields {
		s.fields = append(s.fields, structField[*codec.Plan]{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Type: f.Plan})
	}
	return s
}

// structValue reads a struct.
func (b *Builder) structValue(plan *codec.Plan, node Node) {
	embedded := embeddedUnmarshaler(plan)
	fields := b.fieldsOf(plan, embedded != nil)
	if embedded != nil { // the struct has the methods of the embedded type
		b.structFields(plan, []givenField{{embedded, node}}, 0)
		return
	}
	b.requireFit(b.JSON.FirstByte(node) == '{', plan, node)
	base := len(b.given) // the fields of this struct begin here
	index := -1          // of the field of the previous key; keys usually come in the order of the fields
	for key, value := range b.JSON.members(node) {
		name := b.JSON.textBytes(key)
		index = findField(fields, name, index+1)
		if index < 0 {
			b.current = node
			if b.Options.Strict {
				b.fail("%s has no field %q", DescribeType(plan), Shorten(string(name)))
			}
			continue
		}
		field := &fields[index]
		// The JSON knows this unexported field, so the field is no gap (see Gaps). To record that
		// once is enough.
		if field.gap != nil && b.Options.Gaps != nil {
			b.Options.Gaps[*field.gap] = false
			field.gap = nil
		}
		// If a key occurs twice, its last value counts, except for a null that the type cannot
		// hold.
		earlier := slices.IndexFunc(b.given[base:], func(g givenField) bool { return g.Field == field })
		switch {
		case earlier < 0:
			b.given = append(b.given, givenField{field, value})
		case !b.JSON.IsNull(value) || AcceptsNull(field.Type.Kind):
			b.given[base+earlier].node = value
		}
	}
	b.structFields(plan, b.given[base:], 0)
	b.given = b.given[:base]
}

// findField returns the index of the field for a key, or -1. It tries the likely index first.
func findField(fields []Field[*codec.Plan], key []byte, likely int) int {
	if likely < len(fields) && fields[likely].Name == string(key) {
		return likely
	}
	for i := range fields {
		if fields[i].Name == string(key) {
			return i
		}
	}
	return indexOfKey(fields, string(key))
}

// fieldsOf returns the fields that keys can fill. It records the gaps that an object without keys
// would leave: the fields about which the JSON says nothing. readsOnlyEmbedded means that an
// embedded type reads the whole JSON.
func (b *Builder) fieldsOf(plan *codec.Plan, readsOnlyEmbedded bool) []Field[*codec.Plan] {
	if fields, ok := b.fields[plan]; ok {
		return fields
	}
	if b.fields == nil {
		b.fields = map[*codec.Plan][]Field[*codec.Plan]{}
	}
	if b.Options.Unexported {
		b.fields[plan] = fieldsWithUnexported(plan, PlanShape)
	} else {
		b.fields[plan] = Fields(plan, PlanShape)
	}
	if b.Options.Gaps != nil {
		recordFieldGaps(b.Options.Gaps, plan, PlanShape, func(f jsonfields.Field[*codec.Plan]) bool { return readsOnlyEmbedded || f.Fate != jsonfields.Shown })
	}
	return b.fields[plan]
}

// embeddedUnmarshaler returns an embedded standard library type that reads JSON by itself, such
// as time.Time. The outer struct then inherits its methods.
func embeddedUnmarshaler(plan *codec.Plan) *Field[*codec.Plan] {
	var found *Field[*codec.Plan]
	for i, f := range plan.Fields {
		inner := f.Plan
		if inner.Kind == codec.Pointer && inner.Name == "" {
			inner = inner.Elem
		}
		if !f.Embedded || inner.Kind != codec.Opaque || !hasUnmarshaler(inner) {
			continue
		}
		if found != nil { // Go does not promote a method that two fields have
			return nil
		}
		found = &Field[*codec.Plan]{Path: []int{i}, Type: f.Plan}
	}
	return found
}

// hasUnmarshaler reports whether a standard library type has a method that reads JSON.
func hasUnmarshaler(plan *codec.Plan) bool {
	return plan.Type != nil && plainjson.ReadsItself(plan.Type)
}

// structFields encodes a struct with the given fields. level is the number of steps at the start of
// each field's path that lead to this struct, which can be embedded.
func (b *Builder) structFields(plan *codec.Plan, given []givenField, level int) {
	for i, f := range plan.Fields {
		isInField := func(g givenField) bool { return g.Path[level] == i }
		first := slices.IndexFunc(given, isInField)
		if first < 0 {
			b.Zero(f.Plan)
			continue
		}
		if len(given[first].Path) == level+1 { // the JSON has the field itself
			b.field(given[first])
			continue
		}
		// The field is an embedded struct, and the JSON has some of its fields.
		promoted := slices.DeleteFunc(slices.Clone(given), func(g givenField) bool { return !isInField(g) })
		if f.Plan.Kind == codec.Pointer {
			b.Out = append(b.Out, codec.TagWhole)
			b.queueObject(pendingObject{plan: f.Plan.Elem, form: codec.FormSingle, other: &otherContent{given: promoted, level: level + 1}})
		} else {
			b.structFields(f.Plan, promoted, level+1)
		}
	}
}

// field encodes a field. Its tag can require the value to be in quotes.
func (b *Builder) field(given givenField) {
	if !given.Quoted || b.JSON.FirstByte(given.node) != '"' {
		b.value(given.Type, given.node)
		return
	}
	b.current = given.node
	text, plan := b.JSON.Text(given.node), given.Type
	if plan.Kind == codec.Pointer {
		plan = plan.Elem
	}
	sub := Builder{Options: b.Options}
	switch {
	case json.Valid([]byte(text)):
		sub.JSON = Parse([]byte(text))
	case plan.Kind == codec.Float32 || plan.Kind == codec.Float64: // a string such as "NaN"
		sub.JSON = Parse(b.JSON.raw(given.node))
	default:
		b.fail("the tag of field %s requires a value in quotes, and %q is not one", given.Name, Shorten(text))
	}
	sub.value(plan, sub.JSON.Root)
	if given.Type.Kind != codec.Pointer {
		b.Out = append(b.Out, sub.Out...)
		return
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.queueObject(pendingObject{plan: plan, form: codec.FormSingle, other: &otherContent{encoded: sub.Out}})
}

// maxZeroBytes limits arrays that are filled with zero values, in bytes.
const maxZeroBytes = 4 << 20

// Zero encodes the zero value of a type.
func (b *Builder) Zero(plan *codec.Plan) {
	b.Out = codec.GrowBuffer(b.Out, 0)
	switch plan.Kind {
	case codec.Array:
		if plan.Elem.MinSize == 0 {
			return
		}
		from := len(b.Out)
		for range plan.Len {
			b.Zero(plan.Elem)
			if len(b.Out)-from > maxZeroBytes {
				b.fail("arrays of more than %d bytes cannot be made from JSON", maxZeroBytes)
			}
		}
	case codec.Struct:
		for _, f := range plan.Fields {
			b.Zero(f.Plan)
		}
	case codec.Opaque:
		b.opaque(plan, nil)
	case codec.Refused:
		b.fail("a value of type %s cannot be made from JSON", DescribeType(plan))
	default:
		b.Out = append(b.Out, make([]byte, plan.MinSize)...) // zero and nil are encoded as zero bytes
	}
}

func (b *Builder) interfaceValue(plan *codec.Plan, node Node) {
	if plan.ID != "any" {
		b.fail("a value of the interface type %s cannot be made from JSON", DescribeType(plan))
	}
	dynamic := b.JSON.InterfaceType(node)
	i := slices.IndexFunc(b.heldTypes, func(h numberedType) bool { return h.plan == dynamic })
	if i < 0 {
		i = len(b.heldTypes)
		b.heldTypes = append(b.heldTypes, numberedType{plan: dynamic, number: b.Dynamic.Add(dynamic)})
	}
	b.Out = binary.AppendUvarint(append(b.Out, codec.TagWhole), uint64(b.heldTypes[i].number))
	b.value(dynamic, node)
}

// opaque encodes a value of a standard library type from its JSON. text is nil for the zero value.
func (b *Builder) opaque(plan *codec.Plan, text []byte) {
	if plan.Encoding == nil {
		b.fail("a value of type %s cannot be made from JSON", DescribeType(plan))
	}
	v := reflect.New(plan.Type)
	// A type without a method that reads JSON has no exported fields either, so its JSON is {}.
	// That object, or null, gives the zero value, and the whole value is a gap.
	if text != nil && (hasUnmarshaler(plan) || (text[0] != '{' && text[0] != 'n')) {
		if err := plan.Encoding.FromJSON(v.UnsafePointer(), text); err != nil {
			b.fail("%v", err)
		}
	} else if text != nil {
		b.Options.Gaps.record(gap{typeKey(PlanShape(plan)), wholeValue})
	}
	raw, err := plan.Encoding.Encode(v.UnsafePointer())
	if err != nil {
		b.fail("%v", err)
	}
	b.Out = codec.AppendString(b.Out, string(raw))
}
