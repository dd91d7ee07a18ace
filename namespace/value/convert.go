package value

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Convert encodes the first root of a unit with the type of the first root of sample. The fields of structs match
// by their Go names, or else as in JSON. The error is a *MismatchError, a *LimitError, a *MethodError or a *CorruptError.
// The result can share the memory of unit.
func (m Mode) Convert(sample, unit []byte, opt ReadOptions) ([]byte, error) {
	return (&converter{mode: m}).convertLike(sample, 0, unit, opt)
}

// maxIgnored limits the ignored fields that a conversion names.
const maxIgnored = 8

// ConvertKnownFields is Convert that ignores the fields for which the type has no place. It returns the first of their names.
func (m Mode) ConvertKnownFields(sample, unit []byte, opt ReadOptions) (data []byte, ignored []string, err error) {
	c := converter{mode: m, lenient: true}
	data, err = c.convertLike(sample, 0, unit, opt)
	return data, c.ignored, err
}

// FromUnit is Convert of the zero Mode, for any root of sample.
func (opt ReadOptions) FromUnit(sample []byte, index int, unit []byte) (data []byte, err error) {
	return (&converter{mode: unstated}).convertLike(sample, index, unit, opt)
}

func (c *converter) convertLike(sample []byte, index int, unit []byte, opt ReadOptions) (data []byte, err error) {
	defer recoverError(&err)
	to, err := opt.planOfSample(sample, index)
	if err != nil {
		return nil, err
	}
	p := openRoot(unit, 0, MarshalOptions{})
	if err := opt.checkWrittenForm(p, to); err != nil {
		return nil, err
	}
	c.strict = opt.Strict
	return c.root(p, to), nil
}

// Decode converts a root of a unit to the type of a variable, and sets that variable. Its static type can be nil.
// After an error, the variable is unchanged.
func (m Mode) Decode(c Codec, unit []byte, index int, to Root) error {
	return m.DecodeAndWarn(c, unit, index, to, nil)
}

// DecodeAndWarn is Decode for a client. It calls warn, which can be nil, if it converts between text and bytes as base64.
func (m Mode) DecodeAndWarn(c Codec, unit []byte, index int, to Root, warn func(message string)) (err error) {
	defer recoverError(&err)
	p := openRoot(unit, index, MarshalOptions{})
	if m == Exact {
		if err := checkReadForm(p, to.Value.Type()); err != nil {
			return err
		}
	}
	if m == Exact && to.Value.Kind() == reflect.Slice { // saves a copy of the unit
		if n, fill := m.Elements(unit, index, to.Value.Type(), MarshalOptions{}); fill != nil {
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

func (m Mode) decode(c Codec, p part, to Root, warn func(string)) error {
	c.Limits = sentLimits
	x := converter{mode: m, strict: m == Argument, warn: warn}
	return c.Decode(x.root(p, extendedPlanOf(to.Type, to.Value.Type())), []Root{to})
}

// convert returns a unit with the value of a part and another type. It panics with the errors of Convert.
func (m Mode) convert(p part, to *plan) []byte {
	return (&converter{mode: m}).root(p, to)
}

func (c *converter) root(p part, to *plan) []byte {
	table := to.singleTable()
	c.copying = c.mode.needsCopies(p)
	if !c.copying && c.mode.keepsBodies(p, table) {
		return withHeader(p.data, table.header)
	}
	defer func(before Mode) { p.mode = before }(p.mode)
	p.mode = c.mode
	if to.kind != kPointer && to.kind != kInterface { // Set(&x) means Set(x)
		p = p.resolved()
	}
	c.objects = []convertedObject{{from: p, to: to, count: 1}}
	unit := c.unit(table, table.header)
	if c.needsLinks {
		return c.linkedUnit(p.openUnit, c.objects[:1], table, table.header)
	}
	return unit
}

// unit returns the unit whose roots are the present objects.
func (c *converter) unit(table *typeTable, header []byte) []byte {
	c.roots, c.dynamic, c.made = len(c.objects), newTable(table), map[identity]int{}
	for ; c.current < len(c.objects); c.current++ {
		c.body(c.objects[c.current])
	}
	head := binary.AppendUvarint(slices.Clone(header), uint64(len(c.dynamic.plans)))
	head = append(head, c.dynamic.data...)
	head = binary.AppendUvarint(head, uint64(len(c.objects)-c.roots))
	for _, o := range c.objects[c.roots:] {
		head = appendObject(head, c.dynamic, o.to, o.form, o.count)
	}
	return appendBytes(head, c.out)
}

// appendObject appends the description of an object.
func appendObject(b []byte, types *typeTable, pl *plan, f form, count int) []byte {
	number, _ := types.lookup(pl)
	b = binary.AppendUvarint(append(b, byte(f)), uint64(number))
	if f != formSingle {
		b = binary.AppendUvarint(b, uint64(count))
	}
	return b
}

// keepsBodies reports whether a part is a whole unit that needs only another header. Its types and the types of
// the table may differ only in their names and tags.
func (m Mode) keepsBodies(p part, table *typeTable) bool {
	if !p.isRoot() || staticTypes(p.data) != len(table.plans) {
		return false
	}
	is := func(number int, pl *plan) bool {
		return pl == nil || (number < len(table.plans) && table.plans[number].id == pl.id)
	}
	for i, to := range table.plans {
		d := &p.descs[i]
		nameCounts := d.kind == kOpaque || d.pkg == jsonPath || to.pkg == jsonPath
		switch {
		case d.kind != to.kind, d.len != to.len, !is(d.key, to.key), !is(d.elem, to.elem):
			return false
		case nameCounts && (d.pkg != to.pkg || d.name != to.name):
			return false
		case d.kind == kFunc, d.kind == kInterface && (m != Exact || d.text != to.id):
			return false
		case !slices.EqualFunc(d.fields, to.fields, func(f fieldDesc, g field) bool { return f.name == g.name && is(f.typ, g.plan) }):
			return false
		case to.hasMessageFields() && !namesKeepMeaning(p.planner.planOf(i), to):
			return false
		}
	}
	for i := len(table.plans); i < len(p.descs); i++ {
		if !isKnown(p.planner.planOf(i)) {
			return false
		}
	}
	return true
}

// staticTypes returns the number of types in the static header of a unit with one root.
func staticTypes(unit []byte) int {
	r := reader{data: unit, off: 2}
	return r.int()
}

// withHeader replaces the static header of a unit with one root.
func withHeader(unit, header []byte) []byte {
	if bytes.HasPrefix(unit, header) {
		return unit
	}
	r := reader{data: unit, off: 2}
	r.readTypes(nil, r.int())
	r.int()
	return appendBytes(slices.Clone(header), unit[r.off:])
}

// converter encodes a value again with another type. It numbers objects and types as Encode does.
type converter struct {
	mode    Mode
	strict  bool // refuse unknown fields even if they are zero, and too few elements for an array
	dynamic *typeTable
	out     []byte
	objects []convertedObject
	made    map[identity]int // numbers of the objects
	current int              // number of the object that is being written
	path    []pathStep       // from that object to the value that is being written
	roots   int              // number of the objects that are roots
	types   map[string]*plan // by their ids, because one type can have several plans

	warn func(message string) // can be nil

	messages messageCache

	lenient bool     // ignore the fields that have no place
	ignored []string // their names
	copying bool     // see needsCopies
	private bool     // an unexported field leads to the value that is being written

	evolution *evolution // nil unless the roots are the fields of a receiver

	links      *links // nil outside linkedUnit
	needsLinks bool   // a reference into another value has got a copy, so linkedUnit must replace the result
}

// convertedObject is an object of the result.
type convertedObject struct {
	from  part // for an array: its first element
	to    *plan
	form  form
	count int
	given []givenMember // instead of from: the fields of an embedded struct

	private bool // only unexported fields refer to it so far

	parent int        // object with the first reference to this one
	path   []pathStep // from the parent to that reference
}

// maxConvertedObjects limits the pointers, slices and maps in a value that changes its structure.
const maxConvertedObjects = DefaultMaxNodes

// fail refuses the value that is being written.
func (c *converter) fail(format string, args ...any) {
	var steps []string
	o := convertedObject{parent: c.current, path: c.path}
	for {
		for _, s := range slices.Backward(o.path) {
			steps = append(steps, s.String())
		}
		if o.parent < c.roots {
			break
		}
		o = c.objects[o.parent]
	}
	slices.Reverse(steps)
	panic(&MismatchError{strings.Join(steps, ""), fmt.Sprintf(format, args...)})
}

func (c *converter) uint(n int) { c.out = binary.AppendUvarint(c.out, uint64(n)) }

// refer writes the number of an object. It adds the object unless the same value has become one before.
func (c *converter) refer(id identity, o convertedObject) {
	if id.exists() {
		id.to = cached(&c.types, id.to.id, func() *plan { return id.to })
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
			panic(&LimitError{"MaxNodes", maxConvertedObjects, number})
		}
		o.parent, o.path = c.current, slices.Clone(c.path)
		c.objects = append(grow(c.objects, 1), o)
		if id.exists() {
			c.made[id] = number
		}
	}
	c.uint(number)
}

func (c *converter) body(o convertedObject) {
	c.private = o.private
	switch {
	case o.given != nil:
		c.members(o.given, o.to)
	case o.form == formArray:
		c.elements(o.from, o.count, o.to)
	case o.form == formMap:
		count := c.mapBody(o.from, o.to)
		c.objects[c.current].count = count
	default:
		c.value(o.from, o.to)
	}
}

// step is value for a part inside the current one.
func (c *converter) step(s pathStep, p part, to *plan) {
	if len(c.path) > DefaultMaxDepth {
		panic(&LimitError{"MaxDepth", DefaultMaxDepth, len(c.path)})
	}
	c.path = append(c.path, s)
	c.value(p, to)
	c.path = c.path[:len(c.path)-1]
}

// fieldStep is step for a field, which can be unexported.
func (c *converter) fieldStep(s pathStep, p part, to *plan, private bool) {
	before := c.private
	c.private = before || private
	c.step(s, p, to)
	c.private = before
}

// ignore notes a field that has no place in the result.
func (c *converter) ignore(x namedPart) {
	if len(c.ignored) == maxIgnored || x.value.content().isZero() {
		return
	}
	if name := strconv.Quote(shorten(x.name)); !slices.Contains(c.ignored, name) {
		c.ignored = append(c.ignored, name)
	}
}

// put appends bytes of any length.
func (c *converter) put(b []byte) {
	if size := len(c.out) + len(b); size > maxSentBytes {
		panic(&LimitError{"MaxBytes", maxSentBytes, size})
	}
	c.out = appendBytes(c.out, b)
}

// value writes a part as a value of a type.
func (c *converter) value(p part, to *plan) {
	c.out = growBuffer(c.out, 0)
	if !p.exists() {
		b := jsonBuilder{json: &jsonTree{}}
		c.withJSON(func() { b.zero(to) })
		c.put(b.out)
		return
	}
	if to.kind == kInterface {
		c.interfaceValue(p, to)
		return
	}
	p = p.content()
	switch {
	case p.copiesTo(to):
		c.put(p.data[p.at:p.end(1)])
	case p.isNil() && acceptsNull(to.kind):
		c.out = append(c.out, tagNil)
	case p.isNil():
		c.fail("nil does not fit %s", describeType(to))
	case p.desc().isMarshaled():
		c.byText(p, to)
	case to.kind == kPointer:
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

// direct is value for a part and a type that are neither pointers nor interfaces.
func (c *converter) direct(p part, to *plan) {
	isJSON := p.desc().holdsJSON() || isRawMessage(to) || isJSONNumber(to)
	switch {
	case isJSON && p.plan().id != to.id:
		c.byText(p, to)
	case c.convertsByNumbers(p, to):
		c.message(p, to)
	case isReal(p.kind()):
		c.number(p, to)
	case p.isList() && to.kind == kSlice:
		c.slice(p, to)
	case p.isList() && to.kind == kArray:
		c.array(p, to)
	case (p.kind() == kMap || p.kind() == kStruct) && to.kind == kMap:
		if p.kind() == kMap && c.keepsLinksOf(p) {
			c.noteMap(p, to)
		}
		c.out = append(c.out, tagWhole)
		c.refer(p.identityAs(to), convertedObject{from: p, to: to, form: formMap})
	case p.hasNames() && to.kind == kStruct:
		c.structValue(p, to)
	default:
		c.byText(p, to)
		c.warnOfBase64(p, to)
	}
}

// warnOfBase64 names a field that byText has converted between text and bytes. That is right if JSON has stored the
// value, and wrong if a program has only changed the type of the field. The data does not tell which.
func (c *converter) warnOfBase64(p part, to *plan) {
	toBytes := p.kind() == kString && to.kind == kSlice
	toText := p.isList() && to.kind == kString
	if c.warn == nil || (!toBytes && !toText) {
		return
	}
	name := "the value"
	if len(c.path) > 0 && c.path[len(c.path)-1].name != "" {
		name = "the field " + c.path[len(c.path)-1].name
	}
	c.warn(name + " is stored as " + shortID(p.plan()) + ", and was read as " + describeType(to) + " through base64. " +
		"If the text is not meant as base64, restore the old type, and add a field with the new one")
}

// byText converts between a text and the value for which it stands in JSON, such as a time or bytes in base64.
func (c *converter) byText(p part, to *plan) {
	if !p.survivesJSON() {
		c.fail("a %s does not fit %s", shortID(p.plan()), describeType(to))
	}
	var unit []byte
	c.withJSON(func() {
		b := jsonBuilder{json: parseGoJSON(p.jsonFor(to.rt)), opt: ReadOptions{Strict: c.strict}}
		if b.json.isNull(0) && !acceptsNull(to.kind) {
			c.fail("null does not fit %s", describeType(to))
		}
		unit = b.unit(to.singleTable())
	})
	mode := c.mode
	c.mode = Exact // the unit has the right type already
	c.value(openRoot(unit, 0, MarshalOptions{}), to)
	c.mode = mode
}

// withJSON calls a function, and refuses the current value if that panics with a *JSONError.
func (c *converter) withJSON(read func()) {
	err := caught(read)
	if e, ok := errors.AsType[*JSONError](err); ok {
		if inner := strings.TrimPrefix(e.Path, "$"); inner != "" {
			c.path = append(c.path, pathStep{name: inner})
		}
		c.fail("%s", e.Reason)
	}
	if err != nil {
		panic(err)
	}
}

// caught returns the error of this package with which a function panics.
func caught(f func()) (err error) {
	defer recoverError(&err)
	f()
	return nil
}

func (c *converter) pointer(p part, to *plan) {
	id := p.identityAs(to)
	switch {
	case p.hasPointee():
		if c.share(p, to) {
			return
		}
		p = p.pointee()
		id = identity{part: p, to: to}
	case p.kind() == kPointer && p.plan().id == to.id: // to a variable of the standard library
		c.put(p.data[p.at:p.end(1)])
		return
	}
	if to.elem.minSize == 0 {
		c.out = append(c.out, tagEmpty)
		c.value(p, to.elem) // writes nothing, but finds a loss
		return
	}
	c.out = append(c.out, tagWhole)
	c.refer(id, convertedObject{from: p, to: to.elem, count: 1})
}

// share writes a pointer or slice so that it still shares its memory with others. Outside linkedUnit, it does so only for the
// elements of an array. It reports false if it has written nothing.
func (c *converter) share(p part, to *plan) bool {
	if c.keepsLinksOf(p) {
		return c.link(p, to)
	}
	if c.mode != Exact || p.roots > c.roots || to.elem.minSize == 0 {
		return false
	}
	r := p.ref()
	if r.tag == tagEmpty {
		return false
	}
	o := p.objs[r.object]
	if o.form != formArray || o.typ != p.desc().elem || len(r.steps) > 1 {
		if r.tag == tagInterior {
			c.askForLinks()
		}
		return false
	}
	c.out = append(c.out, r.tag)
	if p.kind() == kSlice {
		c.uint(r.len)
		c.uint(r.len) // the spare capacity stays behind
	}
	first := p.part(o.typ, o.offset)
	c.refer(identity{first, o.count, to.elem}, convertedObject{from: first, to: to.elem, form: formArray, count: o.count})
	for _, index := range r.steps {
		c.uint(1)
		c.uint(index)
	}
	return true
}

func (c *converter) slice(p part, to *plan) {
	first, n := p.span()
	keepsArray := n > 0 || c.evolution != nil
	if keepsArray && p.kind() == kSlice && c.share(p, to) {
		return
	}
	b := jsonBuilder{out: c.out}
	hasMemory := b.sliceExtent(to, n)
	c.out = b.out
	if !hasMemory {
		c.elements(first, n, to.elem) // writes nothing, but finds a loss
		return
	}
	c.refer(identity{first, n, to.elem}, convertedObject{from: first, to: to.elem, form: formArray, count: n})
}

func (c *converter) array(p part, to *plan) {
	first, n := p.span()
	if n > to.len || (n < to.len && (c.strict || c.mode == Exact)) {
		c.fail("%d elements do not fit %s", n, describeType(to))
	}
	c.elements(first, n, to.elem)
	for i := n; i < to.len && to.elem.minSize > 0; i++ {
		c.value(part{}, to.elem)
	}
}

func (c *converter) elements(first part, n int, to *plan) {
	if first.copiesTo(to) {
		c.put(first.data[first.at:first.end(n)])
		return
	}
	if n > maxSentBytes-len(c.out) {
		panic(&LimitError{"MaxBytes", maxSentBytes, len(c.out) + n})
	}
	for i, x := range first.run(n) {
		c.step(pathStep{index: i}, x, to)
	}
}

// mapBody writes a map or struct as the entries of a map, and returns their number.
func (c *converter) mapBody(p part, to *plan) int {
	type mapEntry struct {
		key   []byte
		step  pathStep
		value part

		private bool
	}
	var list []mapEntry
	if p.kind() == kStruct {
		c.checkExcluded(p, to)
		for _, x := range p.named() {
			if c.lenient && x.hidden && to.elem.kind != kInterface { // the map has the type of the exported fields
				c.ignore(x)
				continue
			}
			list = append(list, mapEntry{key: c.keyFromText(x.name, to.key), step: pathStep{name: x.name}, value: x.value, private: x.hidden})
		}
	} else {
		hasText := p.hasNames()
		for key, value := range p.entries() {
			list = append(grow(list, 1), mapEntry{key: c.key(key, to.key, hasText), step: pathStep{key: key}, value: value})
		}
	}
	slices.SortFunc(list, func(a, b mapEntry) int { return bytes.Compare(a.key, b.key) })
	for i, e := range list {
		if i > 0 && bytes.Equal(e.key, list[i-1].key) {
			c.fail("the keys %s and %s would become equal", list[i-1].step, e.step)
		}
		c.put(e.key)
		c.fieldStep(e.step, e.value, to.elem, e.private)
	}
	return len(list)
}

// key returns the encoding of a map's key.
func (c *converter) key(p part, to *plan, hasText bool) []byte {
	switch {
	case p.copiesTo(to):
		return p.data[p.at:p.end(1)]
	case hasText && to.kind != kInterface && to.kind != kPointer:
		return c.keyFromText(p.keyText(), to)
	}
	out := c.out
	c.out = nil
	mode := c.mode
	c.mode = Exact // a struct in an interface must not become a map, which is no valid key
	c.step(pathStep{key: p}, p, to)
	key := c.out
	c.out, c.mode = out, mode
	return key
}

func (c *converter) keyFromText(text string, to *plan) (key []byte) {
	b := jsonBuilder{json: &jsonTree{}, dynamic: c.dynamic}
	c.withJSON(func() { key = b.keyFromText(to, text) })
	return key
}

// givenMember is a value for a field of a struct, or of its embedded structs.
type givenMember struct {
	path  []int
	value part
}

// structValue writes a struct or map as a struct.
func (c *converter) structValue(p part, to *plan) {
	if c.mode == Exact && p.kind() == kStruct && c.otherVersion(p, to) {
		return
	}
	match := p.match(to)
	given := make([]givenMember, 0, len(to.fields))
	if match.direct && (match.sameTags || c.mode == Argument) {
		for i, x := range p.structFields() {
			if !x.desc().isMarshaled() || !x.isZero() {
				given = append(given, givenMember{match.targets[i : i+1], x})
			}
		}
		c.members(given, to)
		return
	}
	c.checkExcluded(p, to)
	for _, x := range p.named() {
		m := findMember(match.members, x)
		onlyForSender := c.mode == Argument && x.hidden && len(given) > 0
		switch {
		case m != nil:
			given = append(given, givenMember{m.path, x.value.receivedBy(m)})
		case onlyForSender, c.mode == unstated && !c.strict && !x.hidden:
		case c.lenient:
			c.ignore(x)
		case (c.strict && !x.hidden) || !x.value.content().isZero():
			c.fail("%s has no field %q", describeType(to), shorten(x.name))
		}
	}
	c.members(given, to)
}

// checkExcluded refuses to lose a filled field with the tag `json:"-"` in the mode Exact. Such a field has no name in a map.
func (c *converter) checkExcluded(p part, to *plan) {
	if c.mode != Exact {
		return
	}
	for i, x := range p.structFields() {
		switch f := p.plan().fields[i]; {
		case reflect.StructTag(f.tag).Get("json") == "-" && !x.isZero():
			c.fail("%s cannot hold the field %s, which has no name in JSON", describeType(to), f.name)
		case f.embedded:
			c.checkExcluded(x, to)
		}
	}
}

// otherVersion writes a struct as another version of its type. It reports false if a filled field has no place under its Go
// name, but the types have different names, so that the names of JSON may match.
func (c *converter) otherVersion(p part, to *plan) bool {
	given, lost := p.placed(p.placesIn(to), make([]givenMember, 0, len(to.fields)))
	switch {
	case lost == "":
		c.members(given, to)
	case c.links != nil:
		c.fail("field %s is gone from %s", lost, describeType(to))
	case p.desc().name == to.name:
		c.fail("%s has no field %q", describeType(to), lost)
	}
	return lost == ""
}

// members writes a struct. The fields that are not given are zero.
func (c *converter) members(given []givenMember, to *plan) {
	for i, f := range to.fields {
		var own part
		var inner []givenMember
		for _, g := range given {
			switch {
			case g.path[0] != i:
			case len(g.path) > 1:
				inner = append(inner, givenMember{g.path[1:], g.value})
			case own.exists() && f.name != "_":
				c.fail("the field %s would get two values", f.name)
			default:
				own = g.value
			}
		}
		switch {
		case inner == nil:
			c.fieldStep(pathStep{name: f.name}, own, f.plan, isPrivateField(f.name, f.embedded))
		case f.plan.kind != kPointer:
			c.members(inner, f.plan)
		case f.plan.elem.minSize == 0:
			c.out = append(c.out, tagEmpty)
		default:
			c.out = append(c.out, tagWhole)
			c.refer(identity{}, convertedObject{to: f.plan.elem, count: 1, given: inner})
		}
	}
}

func (c *converter) interfaceValue(p part, to *plan) {
	x := p.content()
	if x.kind() == kInterface {
		c.out = append(c.out, tagNil)
		return
	}
	if c.evolution != nil {
		c.evolvedInterface(p)
		return
	}
	held := x.plan()
	switch {
	case to.id != "any" && x.isNil():
		held = nil
	case to.id != "any" && !implementsInterface(p, to):
		c.fail("a %s does not fit %s", shortID(held), describeType(to))
	case to.id != "any", c.mode.keepsType(p):
	case c.mode == Exact && p.kind() == kInterface:
		c.fail("an interface holds a %s, and only its own program knows that type", shortID(held))
	default:
		x = c.withoutPointers(x)
		c.withJSON(func() { held = x.looseType() })
	}
	if held == nil {
		c.out = append(c.out, tagNil)
		return
	}
	if !isKnown(held) {
		c.fail("a %s does not fit an interface", shortID(held))
	}
	c.out = append(c.out, tagWhole)
	c.uint(c.dynamic.add(held))
	c.value(x, held)
}
