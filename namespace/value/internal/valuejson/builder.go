package valuejson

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

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/namespace/value/internal/codec"
)

// Builder encodes a unit from JSON. It numbers objects and types as Encode does.
type Builder struct {
	Tree    *Tree
	Options ReadOptions
	Dynamic *codec.TypeTable
	Out     []byte
	objs    []pendingObject
	current int // JSON node being read, for error messages
	fields  map[*codec.Plan][]Field[*codec.Plan]
}

// absent is the node of a value that the JSON does not have. The value becomes the zero value.
const absent = -1

// pendingObject is an object whose content must still be encoded.
type pendingObject struct {
	plan *codec.Plan
	form codec.Form
	vals []int    // JSON nodes, or absent
	keys [][]byte // for a map: encoded keys, in order
	// Alternatives to vals: encoded content, or the fields of a struct behind a pointer.
	encoded []byte
	n       int // number of elements in encoded
	given   []givenField
	level   int // depth of the struct in the paths of given
}

// Unit encodes the complete JSON as a single root, whose type is the first one in t.
func (b *Builder) Unit(t *codec.TypeTable) []byte {
	b.Dynamic = codec.NewTable(t)
	b.value(t.Plans[0], 0)
	for i := 0; i < len(b.objs); i++ {
		o := b.objs[i]
		b.Out = codec.AppendBytes(b.Out, o.encoded)
		if o.given != nil {
			b.structFields(o.plan, o.given, o.level)
		}
		for k, v := range o.vals {
			if o.form != codec.FormMap {
				b.value(o.plan, v)
				continue
			}
			b.Out = append(b.Out, o.keys[k]...)
			b.value(o.plan.Elem, v)
		}
	}
	data := append([]byte(nil), t.Header...)
	data = binary.AppendUvarint(data, uint64(len(b.Dynamic.Plans)))
	data = append(data, b.Dynamic.Data...)
	data = binary.AppendUvarint(data, uint64(len(b.objs)))
	for _, o := range b.objs {
		i, _ := b.Dynamic.Lookup(o.plan)
		data = append(data, byte(o.form))
		data = binary.AppendUvarint(data, uint64(i))
		if o.form != codec.FormSingle {
			data = binary.AppendUvarint(data, uint64(len(o.vals)+o.n))
		}
	}
	return codec.AppendBytes(data, b.Out)
}

// fail refuses the JSON value that was read last.
func (b *Builder) fail(format string, args ...any) {
	jsonFail(b.Tree.path(b.current), format, args...)
}

// object queues an object and writes its number. Numbers begin at 1, because the root is object
// 0.
func (b *Builder) object(t pendingObject) {
	b.objs = append(codec.Grow(b.objs, 1), t)
	b.Out = binary.AppendUvarint(b.Out, uint64(len(b.objs)))
}

// value encodes JSON node n as a value of a type.
func (b *Builder) value(pl *codec.Plan, n int) {
	b.Out = codec.GrowBuffer(b.Out, 0)
	if n == absent {
		b.Zero(pl)
		return
	}
	b.current = n
	if b.Tree.IsNull(n) && pl.Kind != codec.Opaque && !IsRawMessage(pl) {
		b.Zero(pl)
		return
	}
	switch pl.Kind {
	case codec.Bool:
		c := b.Tree.FirstByte(n)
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
		b.opaque(pl, b.Tree.raw(n))
	default:
		b.requireFit(false, pl, n)
	}
}

// requireFit fails with a message about node n and the type unless ok is set.
func (b *Builder) requireFit(ok bool, pl *codec.Plan, n int) {
	if !ok {
		b.fail("%s does not fit %s", b.Tree.describe(n), DescribeType(pl))
	}
}

// describe returns a description of a JSON value for error messages.
func (t *Tree) describe(n int) string {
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

// IsNumber reports whether a type is json.Number. IsRawMessage reports whether it is
// json.RawMessage.
func IsNumber(pl *codec.Plan) bool { return pl.ID == "encoding/json.Number" }

// IsRawMessage reports whether a type is json.RawMessage.
func IsRawMessage(pl *codec.Plan) bool { return pl.ID == "encoding/json.RawMessage" }

func (b *Builder) stringValue(pl *codec.Plan, n int) {
	if IsNumber(pl) && b.Tree.IsNumber(n) {
		b.Out = codec.AppendString(b.Out, string(b.Tree.raw(n)))
		return
	}
	b.requireFit(b.Tree.FirstByte(n) == '"', pl, n)
	s := b.Tree.Text(n)
	if IsNumber(pl) && s != "" && !validNumber(s) {
		b.fail("the string %q is not a number", Shorten(s))
	}
	b.Out = codec.AppendString(codec.GrowBuffer(b.Out, len(s)), s)
}

func validNumber(s string) bool {
	return (s[0] == '-' || '0' <= s[0] && s[0] <= '9') && '0' <= s[len(s)-1] && s[len(s)-1] <= '9' && json.Valid([]byte(s))
}

// IntBits has the size of each kind of integer, in bits.
var IntBits = map[codec.Kind]int{codec.Int: strconv.IntSize, codec.Int8: 8, codec.Int16: 16, codec.Int32: 32, codec.Int64: 64,
	codec.Uint: strconv.IntSize, codec.Uint8: 8, codec.Uint16: 16, codec.Uint32: 32, codec.Uint64: 64, codec.Uintptr: strconv.IntSize}

func (b *Builder) integer(pl *codec.Plan, n int) {
	b.requireFit(b.Tree.IsNumber(n), pl, n)
	out, ok := appendInteger(b.Out, pl.Kind, wholeNumber(string(b.Tree.raw(n))))
	b.requireFit(ok, pl, n)
	b.Out = out
}

// appendInteger appends the encoding of the integer in text. It reports false if kind k cannot
// hold it.
func appendInteger(out []byte, k codec.Kind, text string) ([]byte, bool) {
	if k <= codec.Int64 {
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
func (b *Builder) float(pl *codec.Plan, n, bits int) float64 {
	if b.Tree.IsNumber(n) {
		f, err := strconv.ParseFloat(string(b.Tree.raw(n)), bits)
		b.requireFit(err == nil, pl, n)
		return f
	}
	switch string(b.Tree.raw(n)) {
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

func (b *Builder) complex(pl *codec.Plan, n int) {
	s := strings.Trim(string(b.Tree.raw(n)), `"`)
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

func (b *Builder) pointer(pl *codec.Plan, n int) {
	if pl.Elem.Kind == codec.Refused {
		b.fail("a value of type %s cannot be made from JSON", DescribeType(pl.Elem))
	}
	if pl.Elem.MinSize == 0 {
		b.Out = append(b.Out, codec.TagEmpty)
		return
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.object(pendingObject{plan: pl.Elem, form: codec.FormSingle, vals: []int{n}})
}

func (b *Builder) slice(pl *codec.Plan, n int) {
	switch {
	case IsRawMessage(pl):
		b.bytes(pl, b.Tree.raw(n))
		return
	case pl.Elem.Kind == codec.Uint8 && b.Tree.FirstByte(n) == '"':
		b.bytes(pl, b.base64(n))
		return
	}
	b.requireFit(b.Tree.FirstByte(n) == '[', pl, n)
	vals := b.Tree.children(n)
	if b.SliceExtent(pl, len(vals)) {
		b.object(pendingObject{plan: pl.Elem, form: codec.FormArray, vals: vals})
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
		b.object(pendingObject{plan: pl.Elem, form: codec.FormArray, encoded: raw, n: len(raw)})
	}
}

func (b *Builder) base64(n int) []byte {
	raw, err := base64.StdEncoding.DecodeString(b.Tree.Text(n))
	if err != nil {
		b.fail("not base64: %v", err)
	}
	return raw
}

func (b *Builder) array(pl *codec.Plan, n int) {
	if pl.Elem.Kind == codec.Uint8 && b.Tree.FirstByte(n) == '"' {
		raw := b.base64(n)
		if len(raw) != pl.Len {
			b.fail("%d bytes do not fit %s", len(raw), DescribeType(pl))
		}
		b.Out = append(b.Out, raw...)
		return
	}
	b.requireFit(b.Tree.FirstByte(n) == '[', pl, n)
	vals := b.Tree.children(n)
	if b.Options.Strict && len(vals) != pl.Len {
		b.fail("%d elements do not fit %s", len(vals), DescribeType(pl))
	}
	for i := range pl.Len {
		if i < len(vals) {
			b.value(pl.Elem, vals[i])
		} else {
			b.Zero(pl.Elem)
			if pl.Elem.MinSize == 0 {
				return
			}
		}
	}
}

// mapObject reads a map from an object, or from a list of [key, value] if its keys have no text.
func (b *Builder) mapObject(pl *codec.Plan, n int) {
	type pair struct {
		key []byte
		val int
	}
	var pairs []pair
	switch b.Tree.FirstByte(n) {
	case '{':
		items := b.Tree.children(n)
		pairs = codec.Grow(pairs, len(items)/2)
		for i := 0; i < len(items); i += 2 {
			b.current = items[i+1]
			pairs = append(pairs, pair{b.KeyFromText(pl.Key, b.Tree.Text(items[i])), items[i+1]})
		}
	case '[':
		for _, e := range b.Tree.children(n) {
			kv := b.Tree.children(e)
			b.current = e
			if b.Tree.FirstByte(e) != '[' || len(kv) != 2 {
				b.fail("a map must be an object or a list of [key, value]")
			}
			pairs = append(codec.Grow(pairs, 1), pair{b.key(pl.Key, b.Tree, kv[0]), kv[1]})
		}
	default:
		b.requireFit(false, pl, n)
	}
	slices.SortStableFunc(pairs, func(x, y pair) int { return bytes.Compare(x.key, y.key) })
	t := pendingObject{plan: pl, form: codec.FormMap}
	t.keys, t.vals = codec.Grow(t.keys, len(pairs)), codec.Grow(t.vals, len(pairs))
	for i, p := range pairs {
		if i+1 < len(pairs) && bytes.Equal(p.key, pairs[i+1].key) {
			continue // the last of several equal keys counts
		}
		t.keys, t.vals = append(t.keys, p.key), append(t.vals, p.val)
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.object(t)
}

// KeyFromText encodes the key of a JSON object as a map key of a type.
func (b *Builder) KeyFromText(pl *codec.Plan, k string) []byte {
	quoted := func() []byte { return b.key(pl, Parse(plainjson.AppendText(nil, k)), 0) }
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
			return b.key(pl, Parse([]byte(k)), 0)
		}
	case pl.Kind == codec.Complex64, pl.Kind == codec.Complex128, pl.Kind == codec.Opaque && pl.Encoding != nil && pl.Encoding.FromJSON != nil:
		return quoted()
	}
	b.fail("the key %q does not fit %s", Shorten(k), DescribeType(pl))
	return nil
}

// key encodes a map key separately.
func (b *Builder) key(pl *codec.Plan, t *Tree, n int) []byte {
	sub := Builder{Tree: t, Options: b.Options, Dynamic: codec.NewTable(b.Dynamic)}
	sub.value(pl, n)
	if len(sub.objs) > 0 || len(sub.Dynamic.Plans) > 0 {
		b.fail("map keys of type %s cannot be made from JSON", DescribeType(pl))
	}
	if string(t.raw(n)) == `"NaN"` && pl.Kind != codec.String {
		b.fail("a map key that is NaN")
	}
	return sub.Out
}

// givenField is a struct field that the JSON contains.
type givenField struct {
	*Field[*codec.Plan]
	node int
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
func (b *Builder) structObject(pl *codec.Plan, n int) {
	embedded := embeddedUnmarshaler(pl)
	fields := b.fieldsOf(pl, embedded != nil)
	if embedded != nil { // the struct has the methods of the embedded type
		b.structFields(pl, []givenField{{embedded, n}}, 0)
		return
	}
	b.requireFit(b.Tree.FirstByte(n) == '{', pl, n)
	var given []givenField
	items := b.Tree.children(n)
	for i := 0; i < len(items); i += 2 {
		name := b.Tree.Text(items[i])
		f := slices.IndexFunc(fields, func(f Field[*codec.Plan]) bool { return f.Name == name })
		if f < 0 {
			f = slices.IndexFunc(fields, func(f Field[*codec.Plan]) bool { return strings.EqualFold(f.Name, name) })
		}
		if f < 0 {
			b.current = n
			if b.Options.Strict {
				b.fail("%s has no field %q", DescribeType(pl), Shorten(name))
			}
			continue
		}
		if at := fields[f].fills; at != nil && b.Options.Gaps != nil {
			b.Options.Gaps[*at], fields[f].fills = false, nil
		}
		again := slices.IndexFunc(given, func(g givenField) bool { return g.Field == &fields[f] })
		switch {
		case again < 0:
			given = append(given, givenField{&fields[f], items[i+1]})
		case !b.Tree.IsNull(items[i+1]) || AcceptsNull(fields[f].Type.Kind):
			given[again].node = items[i+1]
		}
	}
	b.structFields(pl, given, 0)
}

// fieldsOf returns the fields that keys can fill. It records the gaps that an object without keys would leave.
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
	if pl.Type == nil {
		return false
	}
	p := reflect.PointerTo(pl.Type)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// structFields encodes a struct with the given fields. The first level steps of their paths lead
// to this struct.
func (b *Builder) structFields(pl *codec.Plan, given []givenField, level int) {
	for i, f := range pl.Fields {
		var sub []givenField
		for _, g := range given {
			if g.Path[level] == i {
				sub = append(sub, g)
			}
		}
		switch {
		case len(sub) == 0:
			b.Zero(f.Plan)
		case len(sub[0].Path) == level+1:
			b.field(sub[0])
		case f.Plan.Kind == codec.Pointer:
			b.Out = append(b.Out, codec.TagWhole)
			b.object(pendingObject{plan: f.Plan.Elem, form: codec.FormSingle, given: sub, level: level + 1})
		default:
			b.structFields(f.Plan, sub, level+1)
		}
	}
}

// field encodes a field. Its tag can require the value to be in quotes.
func (b *Builder) field(g givenField) {
	if !g.Quoted || b.Tree.FirstByte(g.node) != '"' {
		b.value(g.Type, g.node)
		return
	}
	b.current = g.node
	text, pl := b.Tree.Text(g.node), g.Type
	if pl.Kind == codec.Pointer {
		pl = pl.Elem
	}
	sub := Builder{Options: b.Options}
	switch {
	case json.Valid([]byte(text)):
		sub.Tree = Parse([]byte(text))
	case pl.Kind == codec.Float32 || pl.Kind == codec.Float64: // a string such as "NaN"
		sub.Tree = Parse(b.Tree.raw(g.node))
	default:
		b.fail("the tag of field %s requires a value in quotes, and %q is not one", g.Name, Shorten(text))
	}
	sub.value(pl, 0)
	if g.Type.Kind != codec.Pointer {
		b.Out = append(b.Out, sub.Out...)
		return
	}
	b.Out = append(b.Out, codec.TagWhole)
	b.object(pendingObject{plan: pl, form: codec.FormSingle, encoded: sub.Out})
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
		b.Out = append(b.Out, make([]byte, pl.MinSize)...)
	}
}

func (b *Builder) interfaceValue(pl *codec.Plan, n int) {
	if pl.ID != "any" {
		b.fail("a value of the interface type %s cannot be made from JSON", DescribeType(pl))
	}
	dyn := b.Tree.InterfaceType(n)
	b.Out = append(b.Out, codec.TagWhole)
	b.Out = binary.AppendUvarint(b.Out, uint64(b.Dynamic.Add(dyn)))
	b.value(dyn, n)
}

// opaque encodes a value of a standard library type from its JSON. j is nil for the zero value.
func (b *Builder) opaque(pl *codec.Plan, j []byte) {
	if pl.Encoding == nil {
		b.fail("a value of type %s cannot be made from JSON", DescribeType(pl))
	}
	v := reflect.New(pl.Type)
	// The other types have no exported fields, so their JSON is {}.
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
