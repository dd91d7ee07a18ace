package gotypes

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/schema"
	"farm/internal/value/valuejson"
)

// Convert encodes the first root of a unit with the type of the first root of sample. The fields of
// structs match by their Go names, or else as in JSON. The error is a *codec.MismatchError, a
// *codec.LimitError, a *codec.MethodError or a *codec.CorruptError. The result can share the memory
// of unit.
func (m Mode) Convert(sample, unit []byte, opt valuejson.ReadOptions) ([]byte, error) {
	return (&converter{mode: m}).convertLike(sample, 0, unit, opt)
}

// maxIgnored limits the ignored fields that a conversion names.
const maxIgnored = 8

// ConvertKnownFields is Convert that ignores the fields for which the type has no place. It returns
// the first of their names. Only clients of release 0.11 ask for it.
func (m Mode) ConvertKnownFields(sample, unit []byte, opt valuejson.ReadOptions) (data []byte, ignored []string, err error) {
	c := converter{mode: m, lenient: true}
	data, err = c.convertLike(sample, 0, unit, opt)
	return data, c.ignored, err
}

// FromUnit is Convert for clients that name no mode. index selects the root of sample.
func FromUnit(opt valuejson.ReadOptions, sample []byte, index int, unit []byte) (data []byte, err error) {
	return (&converter{mode: unstated}).convertLike(sample, index, unit, opt)
}

// convertLike converts the first root of unit to the type of the root of sample with the given
// index.
func (c *converter) convertLike(sample []byte, index int, unit []byte, opt valuejson.ReadOptions) (data []byte, err error) {
	defer codec.RecoverError(&err)
	to, err := valuejson.PlanOfSample(opt, sample, index)
	if err != nil {
		return nil, err
	}
	p := openRoot(unit, 0, valuejson.MarshalOptions{})
	if err := checkWrittenForm(opt, p, to); err != nil {
		return nil, err
	}
	c.strict, c.bitwise = opt.Strict, opt.Strict && c.mode == Exact
	return c.root(p, to), nil
}

// Decode converts a root of a unit to the type of a variable, and sets that variable. Its static
// type can be nil. After an error, the variable is unchanged.
func (m Mode) Decode(c codec.Codec, unit []byte, index int, to codec.Root) error {
	return m.DecodeAndWarn(c, unit, index, to, nil)
}

// DecodeAndWarn is Decode for a client. It calls warn, which can be nil, if the value may surprise
// its user.
func (m Mode) DecodeAndWarn(c codec.Codec, unit []byte, index int, to codec.Root, warn func(message string)) (err error) {
	defer codec.RecoverError(&err)
	p := openRoot(unit, index, valuejson.MarshalOptions{})
	if m == Exact {
		if err := checkReadForm(p, to.Value.Type()); err != nil {
			return err
		}
	}
	if m == Exact && to.Value.Kind() == reflect.Slice { // saves a copy of the unit
		if n, fill := m.Elements(unit, index, to.Value.Type(), valuejson.MarshalOptions{}); fill != nil {
			list := reflect.MakeSlice(to.Value.Type(), n, n)
			if err := fill(list); err != nil {
				return err
			}
			to.Value.Set(list)
			return nil
		}
	}
	return m.decodeSelfStored(c, p, to, warn)
}

// decode converts a part to the type of a variable, and sets that variable. It panics with the
// errors of Convert.
func (m Mode) decode(c codec.Codec, p part, to codec.Root, warn func(string)) error {
	c.Limits = sentLimits
	x := converter{mode: m, strict: m == Argument, warn: warn}
	return c.Decode(x.root(p, codec.ExtendedPlanOf(to.Type, to.Value.Type())), []codec.Root{to})
}

// convert returns a unit with the value of a part and another type. It panics with the errors of
// Convert.
func (m Mode) convert(p part, to *codec.Plan) []byte {
	return (&converter{mode: m}).root(p, to)
}

// root converts a part to a type, and returns it as a unit with one root.
func (c *converter) root(p part, to *codec.Plan) []byte {
	table := to.SingleTable()
	c.copying = c.mode.needsCopies(p)
	c.meetsJSONType = c.mode != Exact || hasNoNames(p.plan()) != hasNoNames(to)
	if !c.copying && c.mode.keepsBodies(p, table) { // the types differ only in names and tags
		return withHeader(p.Data, table.Header)
	}
	defer func(before Mode) { p.mode = before }(p.mode)
	p.mode = c.mode
	if to.Kind != codec.Pointer && to.Kind != codec.Interface { // Set(&x) means Set(x)
		p = p.resolved()
	}
	c.objects = []convertedObject{{from: p, to: to, count: 1}}
	unit := c.unit(table, table.Header)
	if c.needsLinks {
		return c.linkedUnit(p.openUnit, c.objects[:1], table, table.Header)
	}
	return unit
}

// unit writes the result. Its roots are the objects that c.objects has at the start; writing them
// adds the others.
func (c *converter) unit(table *codec.TypeTable, header []byte) []byte {
	c.roots, c.dynamic, c.made = len(c.objects), codec.NewTable(table), map[identity]int{}
	for ; c.current < len(c.objects); c.current++ {
		c.body(c.objects[c.current])
	}
	head := binary.AppendUvarint(slices.Clone(header), uint64(len(c.dynamic.Plans)))
	head = append(head, c.dynamic.Data...)
	head = binary.AppendUvarint(head, uint64(len(c.objects)-c.roots))
	for _, o := range c.objects[c.roots:] {
		head = codec.AppendObject(head, c.dynamic, o.to, o.form, o.count)
	}
	return codec.AppendBytes(head, c.out)
}

// converter encodes a value again with another type. It numbers objects and types as Encode does.
type converter struct {
	mode    Mode
	strict  bool // refuse unknown fields even if they are zero, and too few elements for an array
	bitwise bool // numbers must keep their binary value, not only their decimal digits
	dynamic *codec.TypeTable
	out     []byte
	objects []convertedObject
	made    map[identity]int       // numbers of the objects
	current int                    // number of the object that is being written
	path    []pathStep             // from that object to the value that is being written
	roots   int                    // number of the objects that are roots
	types   map[string]*codec.Plan // by their ids, because one type can have several plans

	warn func(message string) // can be nil

	messages messageCache

	lenient bool     // ignore the fields that have no place
	ignored []string // their names
	// meetsJSONType reports whether one side can have got its type from JSON, as a map[string]any
	// for a struct has.
	meetsJSONType bool

	copying bool // shared slices or pointers get separate copies
	private bool // an unexported field leads to the value that is being written

	evolution *evolution // nil unless the roots are the fields of a receiver

	// links is nil outside linkedUnit, the slower conversion that keeps references into other
	// values.
	links      *links
	needsLinks bool // a reference into another value has got a copy, so linkedUnit must replace the result
}

// convertedObject is an object of the result.
type convertedObject struct {
	from  part // for an array: its first element
	to    *codec.Plan
	form  codec.Form
	count int
	given []givenMember // instead of from: the fields of an embedded struct

	private bool // only unexported fields refer to it so far

	parent int        // object with the first reference to this one
	path   []pathStep // from the parent to that reference
}

// maxConvertedObjects limits the pointers, slices and maps in a value that changes its structure.
const maxConvertedObjects = codec.DefaultMaxNodes

// fail refuses the value that is being written.
func (c *converter) fail(format string, args ...any) {
	var steps []string
	o := convertedObject{parent: c.current, path: c.path}
	for {
		for _, s := range slices.Backward(o.path) {
			steps = append(steps, s.String())
		}
		// The path is complete once it has reached a root.
		if o.parent < c.roots {
			break
		}
		o = c.objects[o.parent]
	}
	slices.Reverse(steps)
	panic(&codec.MismatchError{Path: strings.Join(steps, ""), Reason: fmt.Sprintf(format, args...)})
}

func (c *converter) uint(n int) { c.out = binary.AppendUvarint(c.out, uint64(n)) }

// refer writes the number of the object for a value. It adds o as a new object, unless the value
// with this identity already has an object that it may share. References from unexported fields
// always share.
func (c *converter) refer(id identity, o convertedObject) {
	if id.exists() {
		// One type can have several plans, and an identity must use the same one each time.
		id.to = cached(&c.types, id.to.ID, func() *codec.Plan { return id.to })
	}
	number, known := c.made[id]
	if known && !c.private {
		wantsCopy := c.copying && c.mode.copiesForm(o.form) && !c.objects[number].private
		c.objects[number].private = false
		if wantsCopy {
			id, known = identity{}, false
		}
	}
	if !known {
		o.private = c.private
		number = len(c.objects)
		if number > maxConvertedObjects {
			panic(&codec.LimitError{What: "MaxNodes", Limit: maxConvertedObjects, Got: number})
		}
		o.parent, o.path = c.current, slices.Clone(c.path)
		c.objects = append(codec.Grow(c.objects, 1), o)
		if id.exists() {
			c.made[id] = number
		}
	}
	c.uint(number)
}

// body writes the content of an object.
func (c *converter) body(o convertedObject) {
	c.private = o.private
	switch {
	case o.given != nil:
		c.members(o.given, o.to)
	case o.form == codec.FormArray:
		c.elements(o.from, o.count, o.to)
	case o.form == codec.FormMap:
		count := c.mapBody(o.from, o.to)
		c.objects[c.current].count = count
	default:
		c.value(o.from, o.to)
	}
}

// step writes a part inside the current one, and adds s to the path for error messages.
func (c *converter) step(s pathStep, p part, to *codec.Plan) {
	if len(c.path) > codec.DefaultMaxDepth {
		panic(&codec.LimitError{What: "MaxDepth", Limit: codec.DefaultMaxDepth, Got: len(c.path)})
	}
	c.path = append(c.path, s)
	c.value(p, to)
	c.path = c.path[:len(c.path)-1]
}

// fieldStep is step for a field, which can be unexported.
func (c *converter) fieldStep(s pathStep, p part, to *codec.Plan, private bool) {
	before := c.private
	c.private = before || private
	c.step(s, p, to)
	c.private = before
}

// ignore records a field that has no place in the result.
func (c *converter) ignore(x namedPart) {
	if len(c.ignored) == maxIgnored || x.value.content().isZero() {
		return
	}
	if name := strconv.Quote(valuejson.Shorten(x.name)); !slices.Contains(c.ignored, name) {
		c.ignored = append(c.ignored, name)
	}
}

// put appends bytes of any length.
func (c *converter) put(b []byte) {
	if size := len(c.out) + len(b); size > maxSentBytes {
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxSentBytes, Got: size})
	}
	c.out = codec.AppendBytes(c.out, b)
}

// value writes a part as a value of a type. For an absent part it writes the zero value.
func (c *converter) value(p part, to *codec.Plan) {
	// Reserve room for the short appends below, which do not check the node's memory.
	c.out = codec.GrowBuffer(c.out, 0)
	if !p.exists() {
		b := valuejson.Builder{JSON: &valuejson.Document{}}
		c.withJSON(func() { b.Zero(to) })
		c.put(b.Out)
		return
	}
	if to.Kind == codec.Interface {
		c.interfaceValue(p, to)
		return
	}
	p = p.content()
	switch {
	case p.copiesTo(to):
		c.put(p.Data[p.at:p.end(1)])
	case p.isNil() && valuejson.AcceptsNull(to.Kind):
		c.out = append(c.out, codec.TagNil)
	case p.isNil():
		c.fail("nil does not fit %s", valuejson.DescribeType(to))
	case valuejson.IsMarshaled(p.desc()): // the sender's JSON method has written the value
		c.byText(p, to)
	case to.Kind == codec.Pointer:
		c.pointer(p, to)
	case p.hasPointee():
		c.value(c.withoutPointers(p), to)
	default:
		c.direct(p, to)
	}
}

// withoutPointers returns the value behind a pointer, for a type that has no pointer at that place.
func (c *converter) withoutPointers(p part) part {
	if p.hasPointee() && p.resolved().isNil() {
		c.fail("a pointer to nil would become nil")
	}
	return p.resolved()
}

// direct writes a part as a value of a type. Neither of the two is a pointer or an interface.
func (c *converter) direct(p part, to *codec.Plan) {
	isJSON := valuejson.HoldsJSON(p.desc()) || valuejson.IsRawMessage(to) || valuejson.IsNumber(to)
	switch {
	case c.bitwise && isNumberKind(p.kind()):
		c.bitwiseNumber(p, to)
	// A list of bytes must not become a text in base64.
	case c.bitwise && p.isList() && (isJSON || (to.Kind != codec.Slice && to.Kind != codec.Array)):
		c.fail("a %s does not fit %s", codec.ShortID(p.plan()), valuejson.DescribeType(to))
	case isJSON && p.plan().ID != to.ID:
		c.byText(p, to)
	case c.convertsByNumbers(p, to): // two versions of a protobuf message
		c.message(p, to)
	case isReal(p.kind()):
		c.number(p, to)
	case p.isList() && to.Kind == codec.Slice:
		c.slice(p, to)
	case p.isList() && to.Kind == codec.Array:
		c.array(p, to)
	case (p.kind() == codec.Map || p.kind() == codec.Struct) && to.Kind == codec.Map:
		if p.kind() == codec.Map && c.keepsLinksOf(p) {
			c.checkMapType(p, to)
		}
		c.out = append(c.out, codec.TagWhole)
		c.refer(p.identityAs(to), convertedObject{from: p, to: to, form: codec.FormMap})
	case p.hasNames() && to.Kind == codec.Struct:
		c.structValue(p, to)
	default:
		c.byText(p, to)
		c.checkBase64(p, to)
	}
}

// checkBase64 refuses a value that byText has converted between text and bytes, if both sides have
// the types of a Go program. A program that has only changed the type of a field does not mean
// base64.
func (c *converter) checkBase64(p part, to *codec.Plan) {
	toBytes := p.kind() == codec.String && to.Kind == codec.Slice
	toText := p.isList() && to.Kind == codec.String
	if c.mode == Exact && !c.meetsJSONType && (toBytes || toText) {
		c.fail("a %s does not fit %s: keep the old type, add a field or variable with the new one, and convert the value in your code",
			codec.ShortID(p.plan()), valuejson.DescribeType(to))
	}
}

// byText converts between a text and the value for which it stands in JSON, such as a time or bytes
// in base64.
func (c *converter) byText(p part, to *codec.Plan) {
	if !p.survivesJSON() {
		c.fail("a %s does not fit %s", codec.ShortID(p.plan()), valuejson.DescribeType(to))
	}
	var unit []byte
	c.withJSON(func() {
		b := valuejson.Builder{JSON: valuejson.ParseFromGo(p.jsonFor(to.Type)), Options: valuejson.ReadOptions{Strict: c.strict}}
		if b.JSON.IsNull(b.JSON.Root) && !valuejson.AcceptsNull(to.Kind) {
			c.fail("null does not fit %s", valuejson.DescribeType(to))
		}
		unit = b.Unit(to.SingleTable())
	})
	mode := c.mode
	c.mode = Exact // the unit has the right type already
	c.value(openRoot(unit, 0, valuejson.MarshalOptions{}), to)
	c.mode = mode
}

// withJSON calls a function, and refuses the current value if that panics with a *JSONError.
func (c *converter) withJSON(read func()) {
	err := codec.Caught(read)
	if e, ok := errors.AsType[*codec.JSONError](err); ok {
		if inner := strings.TrimPrefix(e.Path, "$"); inner != "" {
			c.path = append(c.path, pathStep{name: inner})
		}
		c.fail("%s", e.Reason)
	}
	if err != nil {
		panic(err)
	}
}

func (c *converter) pointer(p part, to *codec.Plan) {
	id := p.identityAs(to)
	switch {
	case p.hasPointee():
		if c.share(p, to) {
			return
		}
		p = p.pointee()
		id = identity{part: p, to: to}
	case p.kind() == codec.Pointer && p.plan().ID == to.ID: // to a variable of the standard library
		c.put(p.Data[p.at:p.end(1)])
		return
	}
	if to.Elem.MinSize == 0 {
		c.out = append(c.out, codec.TagEmpty)
		c.value(p, to.Elem) // writes nothing, but finds a loss
		return
	}
	c.out = append(c.out, codec.TagWhole)
	c.refer(id, convertedObject{from: p, to: to.Elem, count: 1})
}

// share writes a pointer or slice so that it still shares its memory with others. Outside
// linkedUnit, it does so only for the elements of an array. It reports false if it has written
// nothing.
func (c *converter) share(p part, to *codec.Plan) bool {
	if c.keepsLinksOf(p) {
		return c.link(p, to)
	}
	if c.mode != Exact || p.roots > c.roots || to.Elem.MinSize == 0 {
		return false
	}
	r := p.ref()
	if r.Tag == codec.TagEmpty {
		return false
	}
	o := p.Objects[r.Object]
	if o.Form != codec.FormArray || o.Type != p.desc().Elem || len(r.Steps) > 1 {
		if r.Tag == codec.TagInterior {
			c.askForLinks()
		}
		return false
	}
	// The reference leads into an array: the length and capacity of a slice follow the tag, then
	// the number of the array, and then the steps to the element.
	c.out = append(c.out, r.Tag)
	if p.kind() == codec.Slice {
		c.uint(r.Len)
		c.uint(r.Len) // the spare capacity stays behind
	}
	first := p.part(o.Type, o.Offset)
	c.refer(identity{first, o.Count, to.Elem}, convertedObject{from: first, to: to.Elem, form: codec.FormArray, count: o.Count})
	for _, index := range r.Steps {
		c.uint(1) // the number of steps
		c.uint(index)
	}
	return true
}

func (c *converter) slice(p part, to *codec.Plan) {
	first, n := p.span()
	// Only the fields of a receiver keep the array behind an empty slice.
	keepsArray := n > 0 || c.evolution != nil
	if keepsArray && p.kind() == codec.Slice && c.share(p, to) {
		return
	}
	b := valuejson.Builder{Out: c.out}
	hasMemory := b.SliceExtent(to, n)
	c.out = b.Out
	if !hasMemory {
		c.elements(first, n, to.Elem) // writes nothing, but finds a loss
		return
	}
	c.refer(identity{first, n, to.Elem}, convertedObject{from: first, to: to.Elem, form: codec.FormArray, count: n})
}

func (c *converter) array(p part, to *codec.Plan) {
	first, n := p.span()
	if n > to.Len || (n < to.Len && (c.strict || c.mode == Exact)) {
		c.fail("%d elements do not fit %s", n, valuejson.DescribeType(to))
	}
	c.elements(first, n, to.Elem)
	for i := n; i < to.Len && to.Elem.MinSize > 0; i++ {
		c.value(part{}, to.Elem) // a zero element
	}
}

func (c *converter) elements(first part, n int, to *codec.Plan) {
	if first.copiesTo(to) {
		c.put(first.Data[first.at:first.end(n)])
		return
	}
	if n > maxSentBytes-len(c.out) {
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxSentBytes, Got: len(c.out) + n})
	}
	for i, x := range first.run(n) {
		c.step(pathStep{index: i}, x, to)
	}
}

// mapBody writes a map or struct as the entries of a map, and returns their number.
func (c *converter) mapBody(p part, to *codec.Plan) int {
	type mapEntry struct {
		key   []byte
		step  pathStep
		value part

		private bool
	}
	var list []mapEntry
	if p.kind() == codec.Struct {
		c.checkExcluded(p, to)
		for _, x := range p.named() {
			if c.lenient && x.hidden && to.Elem.Kind != codec.Interface { // the map has the type of the exported fields
				c.ignore(x)
				continue
			}
			list = append(list, mapEntry{key: c.keyFromText(x.name, to.Key), step: pathStep{name: x.name}, value: x.value, private: x.hidden})
		}
	} else {
		hasText := p.hasNames()
		for key, value := range p.entries() {
			list = append(codec.Grow(list, 1), mapEntry{key: c.key(key, to.Key, hasText), step: pathStep{key: key}, value: value})
		}
	}
	slices.SortFunc(list, func(a, b mapEntry) int { return bytes.Compare(a.key, b.key) })
	for i, e := range list {
		if i > 0 && bytes.Equal(e.key, list[i-1].key) {
			c.fail("the keys %s and %s would become equal", list[i-1].step, e.step)
		}
		c.put(e.key)
		c.fieldStep(e.step, e.value, to.Elem, e.private)
	}
	return len(list)
}

// key returns the encoding of a map's key.
func (c *converter) key(p part, to *codec.Plan, hasText bool) []byte {
	switch {
	case p.copiesTo(to):
		return p.Data[p.at:p.end(1)]
	case hasText && to.Kind != codec.Interface && to.Kind != codec.Pointer:
		return c.keyFromText(p.keyText(), to)
	}
	// Write the key into a buffer of its own, because the entries must still be sorted.
	out := c.out
	c.out = nil
	mode := c.mode
	c.mode = Exact // a struct in an interface must not become a map, which is no valid key
	c.step(pathStep{key: p}, p, to)
	key := c.out
	c.out, c.mode = out, mode
	return key
}

func (c *converter) keyFromText(text string, to *codec.Plan) (key []byte) {
	b := valuejson.Builder{JSON: &valuejson.Document{}, Dynamic: c.dynamic}
	c.withJSON(func() { key = b.KeyFromText(to, text) })
	return key
}

// givenMember is a value for a field of a struct, or of its embedded structs.
type givenMember struct {
	path  []int
	value part
}

// structValue writes a struct or map as a struct.
func (c *converter) structValue(p part, to *codec.Plan) {
	if c.mode == Exact && p.kind() == codec.Struct && c.otherVersion(p, to) {
		return
	}
	match := p.match(to)
	given := make([]givenMember, 0, len(to.Fields))
	// With match.direct, the target has each field under the same Go name. JSON names then need no
	// look-up. A field that is empty and stands for the result of a JSON method stays zero.
	if match.direct && (match.sameTags || c.mode == Argument) {
		for i, x := range p.structFields() {
			if !valuejson.IsMarshaled(x.desc()) || !x.isZero() {
				given = append(given, givenMember{match.targets[i : i+1], x})
			}
		}
		c.members(given, to)
		return
	}
	c.checkExcluded(p, to)
	for _, x := range p.named() {
		m := findMember(match.members, x)
		// An argument may lose a hidden field, which JSON lacks too, if another field has arrived.
		onlyForSender := c.mode == Argument && x.hidden && len(given) > 0
		switch {
		case m != nil:
			given = append(given, givenMember{m.Path, x.value.receivedBy(m)})
		// The field is dropped silently.
		case onlyForSender, c.mode == unstated && !c.strict && !x.hidden:
		case c.lenient:
			c.ignore(x)
		case (c.strict && !x.hidden) || !x.value.content().isZero():
			c.fail("%s has no field %q", valuejson.DescribeType(to), valuejson.Shorten(x.name))
		}
	}
	c.members(given, to)
}

// checkExcluded refuses to lose a filled field with the tag `json:"-"` in the mode Exact. Such a
// field has no name in a map.
func (c *converter) checkExcluded(p part, to *codec.Plan) {
	if c.mode != Exact {
		return
	}
	for i, x := range p.structFields() {
		switch f := p.plan().Fields[i]; {
		case reflect.StructTag(f.Tag).Get("json") == "-" && !x.isZero():
			c.fail("%s cannot hold the field %s, which has no name in JSON", valuejson.DescribeType(to), f.Name)
		case f.Embedded:
			c.checkExcluded(x, to)
		}
	}
}

// otherVersion writes a struct as another version of its type. It reports false if a filled field
// has no place under its Go name, but the types have different names, so that the names of JSON may
// match.
func (c *converter) otherVersion(p part, to *codec.Plan) bool {
	given, lost := p.placed(p.placesIn(to), make([]givenMember, 0, len(to.Fields)))
	switch {
	case lost == "":
		c.members(given, to)
	case c.links != nil:
		c.fail("field %s is gone from %s, and the line %s would discard its data", lost, valuejson.DescribeType(to), schema.RemovedField(lost))
	case p.desc().Name == to.Name:
		c.fail("%s has no field %q", valuejson.DescribeType(to), lost)
	}
	return lost == ""
}

// members writes a struct. The fields that are not given are zero.
func (c *converter) members(given []givenMember, to *codec.Plan) {
	for i, f := range to.Fields {
		var own part
		var inner []givenMember
		for _, g := range given {
			switch {
			case g.path[0] != i: // it belongs to another field
			case len(g.path) > 1:
				inner = append(inner, givenMember{g.path[1:], g.value})
			case own.exists() && f.Name != "_":
				c.fail("the field %s would get two values", f.Name)
			default:
				own = g.value
			}
		}
		switch {
		case inner == nil:
			c.fieldStep(pathStep{name: f.Name}, own, f.Plan, isPrivateField(f.Name, f.Embedded))
		case f.Plan.Kind != codec.Pointer:
			c.members(inner, f.Plan)
		case f.Plan.Elem.MinSize == 0:
			c.out = append(c.out, codec.TagEmpty)
		default:
			c.out = append(c.out, codec.TagWhole)
			c.refer(identity{}, convertedObject{to: f.Plan.Elem, count: 1, given: inner})
		}
	}
}

func (c *converter) interfaceValue(p part, to *codec.Plan) {
	x := p.content()
	// The content of an interface is an interface only if it is nil.
	if x.kind() == codec.Interface {
		c.out = append(c.out, codec.TagNil)
		return
	}
	if c.evolution != nil {
		c.evolvedInterface(p)
		return
	}
	held := x.plan()
	switch {
	case to.ID != "any" && x.isNil():
		held = nil
	case to.ID != "any" && !implementsInterface(p, to):
		c.fail("a %s does not fit %s", codec.ShortID(held), valuejson.DescribeType(to))
	case to.ID != "any", c.mode.keepsType(p): // the value keeps its own type
	case c.mode == Exact && p.kind() == codec.Interface:
		c.fail("an interface holds a %s, and only its own program knows that type", codec.ShortID(held))
	default:
		x = c.withoutPointers(x)
		c.withJSON(func() { held = x.looseType() })
	}
	if held == nil {
		c.out = append(c.out, codec.TagNil)
		return
	}
	if !isKnown(held) {
		c.fail("a %s does not fit an interface", codec.ShortID(held))
	}
	c.out = append(c.out, codec.TagWhole)
	c.uint(c.dynamic.Add(held))
	c.value(x, held)
}
