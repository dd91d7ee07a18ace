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

// Builder encodes a unit from JSON. It numbers objects and types as Encode does.
type Builder struct {
	JSON    *Document
	Options ReadOptions
	Dynamic *codec.TypeTable
	Out     []byte
	objs    []pendingObject // a queue; the objects follow the root in this order
	current Node            // the node that is being read, for error messages
	fields  map[*codec.Plan][]Field[*codec.Plan]
	held    []heldType   // the types in interfaces so far; JSON leads to only a few
	given   []givenField // stack with the fields of the structs that are being written
	entries mapEntries

	hasFloatKeys bool // some map key may contain NaN, or equal another key with other bytes, as 0 and -0 do
}

// heldType is a type with its number in the unit.
type heldType struct {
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

// Unit encodes the complete JSON as a single root, whose type is the first one in t.
func (b *Builder) Unit(t *codec.TypeTable) []byte {
	b.Dynamic = codec.NewTable(t)
	if size := len(b.JSON.text); size >= headroom.LargeBytes { // a unit is seldom longer than its JSON
		b.Out = codec.GrowBuffer(b.Out, size)
	}
	b.value(t.Plans[0], b.JSON.Root)
	// Encoding an object can queue further objects.
	for i := 0; i < len(b.objs); i++ {
		switch o := b.objs[i]; {
		case o.other != nil && o.other.given != nil:
			b.structFields(o.plan, o.other.given, o.other.level)
		case o.other != nil:
			b.Out = codec.AppendBytes(b.Out, o.other.encoded)
		case o.form == codec.FormMap:
			count := b.mapBody(o.plan, o.node)
			b.objs[i].count = int32(count)
		case o.form == codec.FormArray:
			for _, element := range b.JSON.each(o.node) {
				b.value(o.plan, element)
			}
		default:
			b.value(o.plan, o.node)
		}
	}
	const usualObjectBytes = 4
	data := codec.Grow([]byte(nil), len(t.Header)+len(b.Dynamic.Data)+usualObjectBytes*(len(b.objs)+2)+len(b.Out))
	data = append(data, t.Header...)
	data = binary.AppendUvarint(data, uint64(len(b.Dynamic.Plans)))
	data = append(data, b.Dynamic.Data...)
	data = binary.AppendUvarint(data, uint64(len(b.objs)))
	var last heldType
	for _, o := range b.objs {
		if o.plan != last.plan {
			last.plan = o.plan
			last.number, _ = b.Dynamic.Lookup(o.plan)
		}
		data = binary.AppendUvarint(append(data, byte(o.form)), uint64(last.number))
		if o.form != codec.FormSingle {
			data = binary.AppendUvarint(data, uint64(o.count))
		}
	}
	return codec.AppendBytes(data, b.Out)
}

// fail refuses the JSON value that was read last.
func (b *Builder) fail(format string, args ...any) {
	jsonFail(b.JSON.path(b.current), format, args...)
}

// object queues an object and writes its number. Numbers begin at 1, because the root is object
// 0.
func (b *Builder) object(t pendingObject) {
	b.objs = append(codec.GrowTwice(b.objs), t)
	b.Out = binary.AppendUvarint(b.Out, uint64(len(b.objs)))
}

// value encodes JSON node n as a value of a type.
func (b *Builder) value(pl *codec.Plan, n Node) {
	b.Out = codec.GrowBuffer(b.Out, 0)
	b.current = n
	if b.JSON.IsNull(n) && pl.Kind != codec.Opaque && !IsRawMessage(pl) {
		b.Zero(pl)
		return
	}
	switch pl.Kind {
	case codec.Bool:
		c := b.JSON.FirstByte(n)
		b.requireFit(c == 't' || c == 'f', pl, n)
		b.Out = codec.AppendBool(b.Out, c == 't')
	case codec.String:
		b.stringValue(pl, n)
	case codec.Int, codec.Int8, codec.Int16, codec.Int32, codec.Int64, codec.Uint, codec.Uint8, codec.Uint16, codec.Uint32, codec.Uint64, codec.Uintptr:
		b.integer(pl, n)
	case codec.Float32:
		b.Out = binary.LittleEndian.AppendUint32(b.Out, math.Float32bits(float32(b.float(pl, n, 32))))
	case codec.Float64:
		b.Out = binary.LittleEndian.AppendUint64(b.Out, math.Float64bits(b.float(pl, n, 64)))
	case codec.Complex64, codec.Complex128:
		b.complex(pl, n)
	case codec.Pointer:
		b.pointer(pl, n)
	case codec.Slice:
		b.slice(pl, n)
	case codec.Array:
		b.array(pl, n)
	case codec.Map:
		b.mapObject(pl, n)
	case codec.Struct:
		b.structObject(pl, n)
	case codec.Interface:
		b.interfaceValue(pl, n)
	case codec.Opaque:
		b.opaque(pl, b.JSON.raw(n))
	default:
		b.requireFit(false, pl, n)
	}
}

// requireFit fails with a message about node n and the type unless ok is set.
func (b *Builder) requireFit(ok bool, pl *codec.Plan, n Node) {
	if !ok {
		b.fail("%s does not fit %s", b.JSON.describe(n), DescribeType(pl))
	}
}

// describe returns a description of a JSON value for error messages.
func (t *Document) describe(n Node) string {
	switch t.FirstByte(n) {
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
	return "the number " + Shorten(string(t.raw(n)))
}

// Shorten cuts a text to a length that suits an error message.
func Shorten(s string) string {
	if len(s) > codec.MaxKeyText {
		return strings.ToValidUTF8(s[:codec.MaxKeyText], "") + "..."
	}
	return s
}

// DescribeType returns a description of a type for error messages.
func DescribeType(pl *codec.Plan) string {
	if pl.Name != "" {
		return pl.Name
	}
	switch pl.Kind {
	case codec.Array:
		return "an array of " + strconv.Itoa(pl.Len)
	case codec.Slice:
		return "a slice"
	case codec.Struct:
		return "a struct"
	case codec.Pointer:
		return "a pointer"
	case codec.Map:
		return "a map"
	case codec.Interface, codec.Function, codec.Chan, codec.Refused:
		return codec.ShortID(pl)
	}
	return codec.KindNames[pl.Kind]
}

// IsNumber reports whether a type is json.Number.
func IsNumber(pl *codec.Plan) bool { return pl.ID == "encoding/json.Number" }

// IsRawMessage reports whether a type is json.RawMessage.
func IsRawMessage(pl *codec.Plan) bool { return pl.ID == "encoding/json.RawMessage" }

func (b *Builder) stringValue(pl *codec.Plan, n Node) {
	if IsNumber(pl) && b.JSON.IsNumber(n) {
		b.Out = codec.AppendString(b.Out, string(b.JSON.raw(n)))
		return
	}
	b.requireFit(b.JSON.FirstByte(n) == '"', pl, n)
	s := b.JSON.textBytes(n)
	if IsNumber(pl) && len(s) > 0 && !validNumber(string(s)) {
		b.fail("the string %q is not a number", Shorten(string(s)))
	}
	b.Out = appendText(b.Out, s)
}

func validNumber(s string) bool {
	return (s[0] == '-' || '0' <= s[0] && s[0] <= '9') && '0' <= s[len(s)-1] && s[len(s)-1] <= '9' && json.Valid([]byte(s))
}

// IntBits has the size of each kind of integer, in bits.
var IntBits = map[codec.Kind]int{codec.Int: strconv.IntSize, codec.Int8: 8, codec.Int16: 16, codec.Int32: 32, codec.Int64: 64,
	codec.Uint: strconv.IntSize, codec.Uint8: 8, codec.Uint16: 16, codec.Uint32: 32, codec.Uint64: 64, codec.Uintptr: strconv.IntSize}

func (b *Builder) integer(pl *codec.Plan, n Node) {
	b.requireFit(b.JSON.IsNumber(n), pl, n)
	raw := b.JSON.raw(n)
	if (pl.Kind == codec.Int || pl.Kind == codec.Int64) && isInteger(raw) { // the usual case
		i, err := strconv.Atoi(string(raw))
		if err == nil {
			b.Out = binary.AppendVarint(b.Out, int64(i))
			return
		}
	}
	out, ok := appendInteger(b.Out, pl.Kind, wholeNumber(string(raw)))
	b.requireFit(ok, pl, n)
	b.Out = out
}

// appendInteger appends the encoding of the integer in text. It reports false if kind k cannot
// hold it.
func appendInteger(out []byte, k codec.Kind, text string) ([]byte, bool) {
	if k <= codec.Int64 { // a signed kind
		i, err := strconv.ParseInt(text, 10, IntBits[k])
		if k == codec.Int8 {
			return append(out, byte(i)), err == nil
		}
		return binary.AppendVarint(out, i), err == nil
	}
	i, err := strconv.ParseUint(text, 10, IntBits[k])
	if k == codec.Uint8 {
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
func (b *Builder) float(pl *codec.Plan, n Node, bits int) float64 {
	if b.JSON.IsNumber(n) {
		f, err := strconv.ParseFloat(string(b.JSON.raw(n)), bits)
		b.requireFit(err == nil, pl, n)
		return f
	}
	switch string(b.JSON.raw(n)) {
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

func (b *Builder) complex(pl *codec.Plan, n Node) {
	s := strings.Trim(string(b.JSON.raw(n)), `"`)
	bits := 64
	if pl.Kind == codec.Complex128 {
		bits = 128
	}
	c, err := strconv.ParseComplex(s, bits)
	b.requireFit(err == nil, pl, n)
	if pl.Kind == codec.Complex64 {
		b.Out = binary.LittleEndian.AppendUint32(b.Out, math.Float32bits(float32(real(c))))
		b.Out = binary.LittleEndian.AppendUint32(b.Out, math.Float32bits(float32(imag(c))))
		return
	}
	b.Out = binary.LittleEndian.AppendUint64(b.Out, math.Float64bits(real(c)))
	b.Out = binary.LittleEndian.AppendUint64(b.Out, math.Float64bits(imag(c)))
}

func (b *Builder) pointer(pl *codec.Plan, n Node) {
	if pl.Elem.Kind == codec.Refused {
		b.fail("a value of type %s cannot be made from JSON", DescribeType(pl.Elem))
	}
	if pl.Elem.MinSize == 0 {
		b.Out = append(b.Out, codec.TagEmpty)
		return
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.object(pendingObject{plan: pl.Elem, form: codec.FormSingle, node: n})
}

func (b *Builder) slice(pl *codec.Plan, n Node) {
	switch {
	case IsRawMessage(pl):
		b.bytes(pl, b.JSON.raw(n))
		return
	case pl.Elem.Kind == codec.Uint8 && b.JSON.FirstByte(n) == '"':
		b.bytes(pl, b.base64(n))
		return
	}
	b.requireFit(b.JSON.FirstByte(n) == '[', pl, n)
	if count := b.JSON.count(n); b.SliceExtent(pl, count) {
		b.object(pendingObject{plan: pl.Elem, form: codec.FormArray, node: n, count: int32(count)})
	}
}

// SliceExtent writes the beginning of a slice with n elements. It reports false if the slice has
// no memory.
func (b *Builder) SliceExtent(pl *codec.Plan, n int) bool {
	tag := byte(codec.TagWhole)
	if n == 0 || pl.Elem.MinSize == 0 {
		tag = codec.TagEmpty
	}
	b.Out = append(b.Out, tag)
	b.Out = binary.AppendUvarint(b.Out, uint64(n))
	b.Out = binary.AppendUvarint(b.Out, uint64(n))
	return tag == codec.TagWhole
}

func (b *Builder) bytes(pl *codec.Plan, raw []byte) {
	if b.SliceExtent(pl, len(raw)) {
		b.object(pendingObject{plan: pl.Elem, form: codec.FormArray, other: &otherContent{encoded: raw}, count: int32(len(raw))})
	}
}

func (b *Builder) base64(n Node) []byte {
	raw, err := base64.StdEncoding.DecodeString(b.JSON.Text(n))
	if err != nil {
		b.fail("not base64: %v", err)
	}
	return raw
}

func (b *Builder) array(pl *codec.Plan, n Node) {
	if pl.Elem.Kind == codec.Uint8 && b.JSON.FirstByte(n) == '"' {
		raw := b.base64(n)
		if len(raw) != pl.Len {
			b.fail("%d bytes do not fit %s", len(raw), DescribeType(pl))
		}
		b.Out = append(b.Out, raw...)
		return
	}
	b.requireFit(b.JSON.FirstByte(n) == '[', pl, n)
	count := b.JSON.count(n)
	if b.Options.Strict && count != pl.Len {
		b.fail("%d elements do not fit %s", count, DescribeType(pl))
	}
	for i, element := range b.JSON.each(n) {
		if i == pl.Len {
			break
		}
		b.value(pl.Elem, element)
	}
	for range pl.Len - count {
		b.Zero(pl.Elem)
		if pl.Elem.MinSize == 0 {
			return
		}
	}
}

// mapObject reads a map from an object, or from a list of [key, value] if its keys have no text.
func (b *Builder) mapObject(pl *codec.Plan, n Node) {
	c := b.JSON.FirstByte(n)
	b.requireFit(c == '{' || c == '[', pl, n)
	b.Out = append(b.Out, codec.TagWhole)
	b.object(pendingObject{plan: pl, form: codec.FormMap, node: n})
}

// mapBody writes the entries of a map, and returns their number.
func (b *Builder) mapBody(pl *codec.Plan, n Node) int {
	e := &b.entries
	e.begin()
	if b.JSON.FirstByte(n) == '{' {
		for key, value := range b.JSON.members(n) {
			b.current = value
			if pl.Key.Kind == codec.String {
				e.add(appendText(e.keys, b.JSON.textBytes(key)), value)
			} else {
				e.add(codec.AppendBytes(e.keys, b.KeyFromText(pl.Key, b.JSON.Text(key))), value)
			}
		}
	} else {
		for _, pair := range b.JSON.each(n) {
			b.current = pair
			if b.JSON.FirstByte(pair) != '[' || b.JSON.count(pair) != 2 {
				b.fail("a map must be an object or a list of [key, value]")
			}
			both := b.JSON.children(pair)
			e.add(codec.AppendBytes(e.keys, b.key(pl.Key, b.JSON, both[0])), both[1])
		}
	}
	e.sort(pl.Key)
	for _, i := range e.order {
		b.Out = codec.AppendBytes(b.Out, e.key(i))
		b.value(pl.Elem, e.list[i].value)
	}
	return len(e.order)
}

// mapEntries has the entries of the map that is being written. The maps inside that map are written
// after it, so one mapEntries serves all maps.
type mapEntries struct {
	keys  []byte // encoded, in the order of the text
	list  []givenEntry
	order []int // indexes of the entries to write

	// The field order was computed for sortedKeys, which have the type sortedType. The records of a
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
func (b *Builder) KeyFromText(pl *codec.Plan, k string) []byte {
	read := func(j []byte) []byte {
		t := Parse(j)
		return b.key(pl, t, t.Root)
	}
	switch {
	case pl.Kind == codec.String:
		return codec.AppendString(nil, k)
	case pl.Kind == codec.Bool && (k == "true" || k == "false"):
		return codec.AppendBool(nil, k == "true")
	case pl.Kind >= codec.Int && pl.Kind <= codec.Uintptr:
		if out, ok := appendInteger(nil, pl.Kind, k); ok {
			return out
		}
	case pl.Kind == codec.Float32, pl.Kind == codec.Float64:
		if json.Valid([]byte(k)) {
			return read([]byte(k))
		}
	case pl.Kind == codec.Complex64, pl.Kind == codec.Complex128, pl.Kind == codec.Opaque && pl.Encoding != nil && pl.Encoding.FromJSON != nil:
		return read(plainjson.AppendText(nil, k))
	}
	b.fail("the key %q does not fit %s", Shorten(k), DescribeType(pl))
	return nil
}

// key encodes a map key separately.
func (b *Builder) key(pl *codec.Plan, t *Document, n Node) []byte {
	sub := Builder{JSON: t, Options: b.Options, Dynamic: codec.NewTable(b.Dynamic)}
	sub.value(pl, n)
	if len(sub.objs) > 0 || len(sub.Dynamic.Plans) > 0 {
		b.fail("map keys of type %s cannot be made from JSON", DescribeType(pl))
	}
	if string(t.raw(n)) == `"NaN"` && pl.Kind != codec.String {
		b.fail("a map key that is NaN")
	}
	// The kinds from Float32 on include the floats and all types that can contain them.
	b.hasFloatKeys = b.hasFloatKeys || pl.Kind >= codec.Float32
	return sub.Out
}

// givenField is a struct field that the JSON contains.
type givenField struct {
	*Field[*codec.Plan]
	node Node
}

// PlanShape returns the shape of a plan for Fields.
func PlanShape(pl *codec.Plan) Shape[*codec.Plan] {
	s := Shape[*codec.Plan]{kind: pl.Kind, named: pl.Name != "", pkg: pl.Pkg, name: pl.Name, elem: pl.Elem}
	for _, f := range pl.Fields {
		s.fields = append(s.fields, structField[*codec.Plan]{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Type: f.Plan})
	}
	return s
}

// structObject reads a struct.
func (b *Builder) structObject(pl *codec.Plan, n Node) {
	embedded := embeddedUnmarshaler(pl)
	fields := b.fieldsOf(pl, embedded != nil)
	if embedded != nil { // the struct has the methods of the embedded type
		b.structFields(pl, []givenField{{embedded, n}}, 0)
		return
	}
	b.requireFit(b.JSON.FirstByte(n) == '{', pl, n)
	// This struct's fields begin at b.given[base]. f is the field of the previous key.
	base, f := len(b.given), -1
	for key, value := range b.JSON.members(n) {
		name := b.JSON.textBytes(key)
		f = findField(fields, name, f+1)
		if f < 0 {
			b.current = n
			if b.Options.Strict {
				b.fail("%s has no field %q", DescribeType(pl), Shorten(string(name)))
			}
			continue
		}
		field := &fields[f]
		// A key for an unexported field shows that this field is no gap: the JSON does not forget
		// it.
		if field.fills != nil && b.Options.Gaps != nil {
			b.Options.Gaps[*field.fills], field.fills = false, nil
		}
		// If a key occurs twice, its last value counts, except for a null that the type cannot
		// hold.
		again := slices.IndexFunc(b.given[base:], func(g givenField) bool { return g.Field == field })
		switch {
		case again < 0:
			b.given = append(b.given, givenField{field, value})
		case !b.JSON.IsNull(value) || AcceptsNull(field.Type.Kind):
			b.given[base+again].node = value
		}
	}
	b.structFields(pl, b.given[base:], 0)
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
func (b *Builder) fieldsOf(pl *codec.Plan, readsOnlyEmbedded bool) []Field[*codec.Plan] {
	if fields, ok := b.fields[pl]; ok {
		return fields
	}
	if b.fields == nil {
		b.fields = map[*codec.Plan][]Field[*codec.Plan]{}
	}
	if b.Options.Unexported {
		b.fields[pl] = fieldsWithUnexported(pl, PlanShape)
	} else {
		b.fields[pl] = Fields(pl, PlanShape)
	}
	if b.Options.Gaps != nil {
		openFields(b.Options.Gaps, pl, PlanShape, func(f jsonfields.Field[*codec.Plan]) bool { return readsOnlyEmbedded || f.Fate != jsonfields.Shown })
	}
	return b.fields[pl]
}

// embeddedUnmarshaler returns an embedded standard library type that reads JSON by itself, such
// as time.Time. The outer struct then inherits its methods.
func embeddedUnmarshaler(pl *codec.Plan) *Field[*codec.Plan] {
	var found *Field[*codec.Plan]
	for i, f := range pl.Fields {
		in := f.Plan
		if in.Kind == codec.Pointer && in.Name == "" {
			in = in.Elem
		}
		if !f.Embedded || in.Kind != codec.Opaque || !hasUnmarshaler(in) {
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
func hasUnmarshaler(pl *codec.Plan) bool {
	return pl.Type != nil && plainjson.ReadsItself(pl.Type)
}

// structFields encodes a struct with the given fields. level is the number of steps at the start of
// each field's path that lead to this struct, which can be embedded.
func (b *Builder) structFields(pl *codec.Plan, given []givenField, level int) {
	for i, f := range pl.Fields {
		isInField := func(g givenField) bool { return g.Path[level] == i }
		first := slices.IndexFunc(given, isInField)
		if first < 0 {
			b.Zero(f.Plan)
			continue
		}
		if len(given[first].Path) == level+1 {
			b.field(given[first])
			continue
		}
		sub := slices.DeleteFunc(slices.Clone(given), func(g givenField) bool { return !isInField(g) })
		if f.Plan.Kind == codec.Pointer {
			b.Out = append(b.Out, codec.TagWhole)
			b.object(pendingObject{plan: f.Plan.Elem, form: codec.FormSingle, other: &otherContent{given: sub, level: level + 1}})
		} else {
			b.structFields(f.Plan, sub, level+1)
		}
	}
}

// field encodes a field. Its tag can require the value to be in quotes.
func (b *Builder) field(g givenField) {
	if !g.Quoted || b.JSON.FirstByte(g.node) != '"' {
		b.value(g.Type, g.node)
		return
	}
	b.current = g.node
	text, pl := b.JSON.Text(g.node), g.Type
	if pl.Kind == codec.Pointer {
		pl = pl.Elem
	}
	sub := Builder{Options: b.Options}
	switch {
	case json.Valid([]byte(text)):
		sub.JSON = Parse([]byte(text))
	case pl.Kind == codec.Float32 || pl.Kind == codec.Float64: // a string such as "NaN"
		sub.JSON = Parse(b.JSON.raw(g.node))
	default:
		b.fail("the tag of field %s requires a value in quotes, and %q is not one", g.Name, Shorten(text))
	}
	sub.value(pl, sub.JSON.Root)
	if g.Type.Kind != codec.Pointer {
		b.Out = append(b.Out, sub.Out...)
		return
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.object(pendingObject{plan: pl, form: codec.FormSingle, other: &otherContent{encoded: sub.Out}})
}

// maxZeroBytes limits arrays that are filled with zero values, in bytes.
const maxZeroBytes = 4 << 20

// Zero encodes the zero value of a type.
func (b *Builder) Zero(pl *codec.Plan) {
	b.Out = codec.GrowBuffer(b.Out, 0)
	switch pl.Kind {
	case codec.Array:
		if pl.Elem.MinSize == 0 {
			return
		}
		from := len(b.Out)
		for range pl.Len {
			b.Zero(pl.Elem)
			if len(b.Out)-from > maxZeroBytes {
				b.fail("arrays of more than %d bytes cannot be made from JSON", maxZeroBytes)
			}
		}
	case codec.Struct:
		for _, f := range pl.Fields {
			b.Zero(f.Plan)
		}
	case codec.Opaque:
		b.opaque(pl, nil)
	case codec.Refused:
		b.fail("a value of type %s cannot be made from JSON", DescribeType(pl))
	default:
		b.Out = append(b.Out, make([]byte, pl.MinSize)...) // zero and nil are encoded as zero bytes
	}
}

func (b *Builder) interfaceValue(pl *codec.Plan, n Node) {
	if pl.ID != "any" {
		b.fail("a value of the interface type %s cannot be made from JSON", DescribeType(pl))
	}
	dyn := b.JSON.InterfaceType(n)
	i := slices.IndexFunc(b.held, func(h heldType) bool { return h.plan == dyn })
	if i < 0 {
		i, b.held = len(b.held), append(b.held, heldType{dyn, b.Dynamic.Add(dyn)})
	}
	b.Out = binary.AppendUvarint(append(b.Out, codec.TagWhole), uint64(b.held[i].number))
	b.value(dyn, n)
}

// opaque encodes a value of a standard library type from its JSON. j is nil for the zero value.
func (b *Builder) opaque(pl *codec.Plan, j []byte) {
	if pl.Encoding == nil {
		b.fail("a value of type %s cannot be made from JSON", DescribeType(pl))
	}
	v := reflect.New(pl.Type)
	// A type without a method that reads JSON has no exported fields either, so its JSON is {}.
	// That object, or null, gives the zero value, and the whole value is a gap.
	if j != nil && (hasUnmarshaler(pl) || j[0] != '{' && j[0] != 'n') {
		if err := pl.Encoding.FromJSON(v.UnsafePointer(), j); err != nil {
			b.fail("%v", err)
		}
	} else if j != nil {
		b.Options.Gaps.open(gap{typeKey(PlanShape(pl)), wholeValue})
	}
	raw, err := pl.Encoding.Encode(v.UnsafePointer())
	if err != nil {
		b.fail("%v", err)
	}
	b.Out = codec.AppendString(b.Out, string(raw))
}
