package gotypes

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/schema"
	"farm/internal/value/valuejson"
)

// This file has the converter, which reads a value from one unit and writes it into a new unit with
// another type. Throughout, p is the part that is read, and to is the type that it gets.
//
// The entry points come first, and all lead to convertRoot. writeUnit then writes one object after
// the other. writeValue chooses the rule for each value. For a reference, it writes only the number
// of an object, which writeObjectNumber queues for writeUnit. A value that does not fit ends the
// conversion with a panic in converter.fail, which the entry points turn into an error.

// Convert encodes the first root of a unit with the type of the first root of sample. The fields of
// structs match by their Go names, or else as in JSON. The error is a *codec.MismatchError, a
// *codec.LimitError, a *codec.MethodError or a *codec.CorruptError. The result can share the memory
// of unit.
func (m Mode) Convert(sample, unit []byte, opt valuejson.ReadOptions) (data []byte, err error) {
	defer codec.RecoverError(&err)
	to, err := valuejson.PlanOfSample(opt, sample, 0)
	if err != nil {
		return nil, err
	}
	p := openFirstRoot(unit)
	if err := checkWrittenForm(opt, p, to); err != nil {
		return nil, err
	}
	c := converter{mode: m, strict: opt.Strict, bitwise: opt.Strict && m == Exact}
	return c.convertRoot(p, to), nil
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
	// A slice without references is filled directly, which saves the converted copy of the unit.
	if m == Exact && to.Value.Kind() == reflect.Slice {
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
	conv := converter{mode: m, strict: m == Argument, warn: warn}
	converted := conv.convertRoot(p, codec.ExtendedPlanOf(to.Type, to.Value.Type()))
	return c.Decode(converted, []codec.Root{to})
}

// convert returns a unit with the value of a part and another type. It panics with the errors of
// Convert.
func (m Mode) convert(p part, to *codec.Plan) []byte {
	return (&converter{mode: m}).convertRoot(p, to)
}

// convertRoot converts a part to a type, and returns it as a unit with one root.
func (c *converter) convertRoot(p part, to *codec.Plan) []byte {
	table := to.SingleTable()
	c.copying = c.mode.needsCopies(p)
	c.mayHaveJSONType = c.mode != Exact || hasNoNames(p.plan()) != hasNoNames(to)
	if !c.copying && c.mode.keepsBodies(p, table) { // the types differ only in names and tags
		return withHeader(p.Data, table.Header)
	}
	defer func(before Mode) { p.mode = before }(p.mode)
	p.mode = c.mode
	if to.Kind != codec.Pointer && to.Kind != codec.Interface { // a client that sends &x means x
		p = p.resolved()
	}
	c.objects = []convertedObject{{from: p, to: to, count: 1}}
	unit := c.writeUnit(table, table.Header)
	if c.needsLinks {
		return c.writeLinkedUnit(p.openUnit, c.objects[:1], table, table.Header)
	}
	return unit
}

// writeUnit writes the result. Its roots are the objects that c.objects has at the start; writing
// them adds the others.
func (c *converter) writeUnit(table *codec.TypeTable, header []byte) []byte {
	c.roots = len(c.objects)
	c.dynamic = codec.NewTable(table)
	c.objectNumbers = map[identity]int{}
	for ; c.current < len(c.objects); c.current++ {
		c.writeObject(c.objects[c.current])
	}
	// The bodies in c.out are preceded by the static header, the types in interfaces, and the table
	// of the objects that are no roots.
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

	dynamic       *codec.TypeTable       // the types that the interfaces of the result hold
	out           []byte                 // the bodies of the objects so far
	objects       []convertedObject      // written and still unwritten, by their numbers
	objectNumbers map[identity]int       // of the values that already have an object
	current       int                    // number of the object that is being written
	path          []pathStep             // from that object to the value that is being written
	roots         int                    // number of the objects that are roots
	types         map[string]*codec.Plan // by their ids, because one type can have several plans

	warn func(message string) // can be nil

	messages messageCache

	// mayHaveJSONType reports whether the type of one side may have been inferred from JSON, such
	// as a map[string]any that stands for a struct.
	mayHaveJSONType bool

	copying bool // shared slices or pointers get separate copies
	private bool // an unexported field leads to the value that is being written

	evolution *evolution // nil unless the roots are the fields of a receiver

	// links is nil outside writeLinkedUnit, the slower conversion that keeps references into other
	// values.
	links      *links
	needsLinks bool // a reference into another value has got a copy, so writeLinkedUnit must replace the result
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
	// Collect the path backwards, from the value through its parent objects to a root.
	var steps []string
	object := convertedObject{parent: c.current, path: c.path}
	for {
		for _, step := range slices.Backward(object.path) {
			steps = append(steps, step.String())
		}
		// The path is complete once it has reached a root.
		if object.parent < c.roots {
			break
		}
		object = c.objects[object.parent]
	}
	slices.Reverse(steps)
	panic(&codec.MismatchError{Path: strings.Join(steps, ""), Reason: fmt.Sprintf(format, args...)})
}

func (c *converter) putUint(n int) { c.out = binary.AppendUvarint(c.out, uint64(n)) }

// writeObjectNumber writes the number of the object for the value with the given identity. It
// queues a new object unless the value already has one that this reference may share. References
// from unexported fields always share, and a value with the zero identity never does.
func (c *converter) writeObjectNumber(id identity, object convertedObject) {
	if id.exists() {
		// One type can have several plans, and an identity must use the same one each time.
		id.to = cached(&c.types, id.to.ID, func() *codec.Plan { return id.to })
	}
	number, known := c.objectNumbers[id]
	if known && !c.private {
		// The first exported reference takes the existing object, and only further ones get copies.
		wantsCopy := c.copying && c.mode.copiesForm(object.form) && !c.objects[number].private
		c.objects[number].private = false
		if wantsCopy {
			id = identity{} // the copy is not recorded, so nothing shares it
			known = false
		}
	}
	if !known {
		object.private = c.private
		number = len(c.objects)
		if number > maxConvertedObjects {
			panic(&codec.LimitError{What: "MaxNodes", Limit: maxConvertedObjects, Got: number})
		}
		object.parent, object.path = c.current, slices.Clone(c.path)
		c.objects = append(codec.Grow(c.objects, 1), object)
		if id.exists() {
			c.objectNumbers[id] = number
		}
	}
	c.putUint(number)
}

// writeObject writes the content of an object.
func (c *converter) writeObject(o convertedObject) {
	c.private = o.private
	switch {
	case o.given != nil:
		c.writeMembers(o.given, o.to)
	case o.form == codec.FormArray:
		c.writeElements(o.from, o.count, o.to)
	case o.form == codec.FormMap:
		count := c.writeMapEntries(o.from, o.to)
		c.objects[c.current].count = count
	default:
		c.writeValue(o.from, o.to)
	}
}

// writeChild writes a part inside the current one, and adds s to the path for error messages.
func (c *converter) writeChild(s pathStep, p part, to *codec.Plan) {
	if len(c.path) > codec.DefaultMaxDepth {
		panic(&codec.LimitError{What: "MaxDepth", Limit: codec.DefaultMaxDepth, Got: len(c.path)})
	}
	c.path = append(c.path, s)
	c.writeValue(p, to)
	c.path = c.path[:len(c.path)-1]
}

// writeField is writeChild for a field, which can be unexported.
func (c *converter) writeField(s pathStep, p part, to *codec.Plan, private bool) {
	before := c.private
	c.private = before || private
	c.writeChild(s, p, to)
	c.private = before
}

// put appends bytes of any length.
func (c *converter) put(b []byte) {
	if size := len(c.out) + len(b); size > maxSentBytes {
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxSentBytes, Got: size})
	}
	c.out = codec.AppendBytes(c.out, b)
}

// writeValue writes a part as a value of a type. For an absent part it writes the zero value.
func (c *converter) writeValue(p part, to *codec.Plan) {
	// Reserve room for the short appends below, which do not check the node's memory.
	c.out = codec.GrowBuffer(c.out, 0)
	if !p.exists() {
		b := valuejson.Builder{JSON: &valuejson.Document{}}
		c.failOnJSONError(func() { b.Zero(to) })
		c.put(b.Out)
		return
	}
	if to.Kind == codec.Interface {
		c.writeInterface(p, to)
		return
	}
	p = p.content()
	switch {
	case p.copiesBytewiseTo(to):
		c.put(p.Data[p.start:p.end(1)])
	case p.isNil() && valuejson.AcceptsNull(to.Kind):
		c.out = append(c.out, codec.TagNil)
	case p.isNil():
		c.fail("nil does not fit %s", valuejson.DescribeType(to))
	case valuejson.IsMarshaled(p.desc()): // the sender's JSON method has written the value
		c.writeViaJSON(p, to)
	case to.Kind == codec.Pointer:
		c.writePointer(p, to)
	case p.hasPointee():
		c.writeValue(c.withoutPointers(p), to)
	default:
		c.writeConcrete(p, to)
	}
}

// withoutPointers returns the value behind a pointer, for a type that has no pointer at that place.
func (c *converter) withoutPointers(p part) part {
	if p.hasPointee() && p.resolved().isNil() {
		c.fail("a pointer to nil would become nil")
	}
	return p.resolved()
}

// writeConcrete writes a part as a value of a type. Neither of the two is a pointer or an
// interface.
func (c *converter) writeConcrete(p part, to *codec.Plan) {
	isJSON := valuejson.HoldsJSON(p.desc()) || valuejson.IsRawMessage(to) || valuejson.IsNumber(to)
	switch {
	case c.bitwise && isNumberKind(p.kind()):
		c.writeBitwiseNumber(p, to)
	// A list of bytes must not become a text in base64.
	case c.bitwise && p.isList() && (isJSON || (to.Kind != codec.Slice && to.Kind != codec.Array)):
		c.fail("a %s does not fit %s", codec.ShortID(p.plan()), valuejson.DescribeType(to))
	case isJSON && p.plan().ID != to.ID:
		c.writeViaJSON(p, to)
	case c.needsProtobufRules(p, to): // two versions of a protobuf message
		c.writeMessage(p, to)
	case isRealKind(p.kind()):
		c.writeNumber(p, to)
	case p.isList() && to.Kind == codec.Slice:
		c.writeSlice(p, to)
	case p.isList() && to.Kind == codec.Array:
		c.writeArray(p, to)
	case (p.kind() == codec.Map || p.kind() == codec.Struct) && to.Kind == codec.Map:
		if p.kind() == codec.Map && c.keepsLinksOf(p) {
			c.checkMapType(p, to)
		}
		c.out = append(c.out, codec.TagWhole)
		c.writeObjectNumber(p.identityAs(to), convertedObject{from: p, to: to, form: codec.FormMap})
	case p.hasNames() && to.Kind == codec.Struct:
		c.writeStruct(p, to)
	default:
		c.writeViaJSON(p, to)
		c.checkBase64(p, to)
	}
}

// checkBase64 refuses a conversion between a string and bytes if both sides have the types of a Go
// program. writeViaJSON treats the string as base64, which a user who has only changed the type of
// a field does not intend.
func (c *converter) checkBase64(p part, to *codec.Plan) {
	toBytes := p.kind() == codec.String && to.Kind == codec.Slice
	toText := p.isList() && to.Kind == codec.String
	if c.mode == Exact && !c.mayHaveJSONType && (toBytes || toText) {
		c.fail("a %s does not fit %s: keep the old type, add a field or variable with the new one, and convert the value in your code",
			codec.ShortID(p.plan()), valuejson.DescribeType(to))
	}
}

// writeViaJSON writes the JSON of a part, and reads that JSON as the new type. This converts
// between a text and the value for which it stands in JSON, such as a time or bytes in base64.
func (c *converter) writeViaJSON(p part, to *codec.Plan) {
	if !p.survivesJSON() {
		c.fail("a %s does not fit %s", codec.ShortID(p.plan()), valuejson.DescribeType(to))
	}
	var unit []byte
	c.failOnJSONError(func() {
		b := valuejson.Builder{JSON: valuejson.ParseFromGo(p.jsonFor(to.Type)), Options: valuejson.ReadOptions{Strict: c.strict}}
		if b.JSON.IsNull(b.JSON.Root) && !valuejson.AcceptsNull(to.Kind) {
			c.fail("null does not fit %s", valuejson.DescribeType(to))
		}
		unit = b.Unit(to.SingleTable())
	})
	mode := c.mode
	c.mode = Exact // the unit has the right type already
	c.writeValue(openFirstRoot(unit), to)
	c.mode = mode
}

// failOnJSONError calls a function, and refuses the current value if that panics with a *JSONError.
func (c *converter) failOnJSONError(read func()) {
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

// writePointer writes a pointer. If the part is no pointer itself, it becomes the target.
func (c *converter) writePointer(p part, to *codec.Plan) {
	id := p.identityAs(to)
	switch {
	case p.hasPointee():
		if c.writeShared(p, to) {
			return
		}
		p = p.pointee()
		id = identity{part: p, to: to}
	case p.kind() == codec.Pointer && p.plan().ID == to.ID: // to a variable of the standard library
		c.put(p.Data[p.start:p.end(1)])
		return
	}
	if to.Elem.MinSize == 0 {
		c.out = append(c.out, codec.TagEmpty)
		c.writeValue(p, to.Elem) // writes nothing, but fails if data would be lost
		return
	}
	c.out = append(c.out, codec.TagWhole)
	c.writeObjectNumber(id, convertedObject{from: p, to: to.Elem, count: 1})
}

// writeShared writes a pointer or slice so that it still shares its memory with others. Outside
// writeLinkedUnit, it does so only for the elements of an array. It reports false if it has written
// nothing.
func (c *converter) writeShared(p part, to *codec.Plan) bool {
	if c.keepsLinksOf(p) {
		return c.writeLink(p, to)
	}
	hasOtherRoots := p.roots > c.roots // the result lacks some variables of the old unit
	if c.mode != Exact || hasOtherRoots || to.Elem.MinSize == 0 {
		return false
	}
	ref := p.ref()
	if ref.Tag == codec.TagEmpty {
		return false
	}
	array := p.Objects[ref.Object]
	leadsToElements := array.Form == codec.FormArray && array.Type == p.desc().Elem && len(ref.Steps) <= 1
	if !leadsToElements {
		if ref.Tag == codec.TagInterior {
			c.askForLinks()
		}
		return false
	}
	// The reference leads into an array: the length and capacity of a slice follow the tag, then
	// the number of the array, and then the steps to the element.
	c.out = append(c.out, ref.Tag)
	if p.kind() == codec.Slice {
		c.putUint(ref.Len)
		c.putUint(ref.Len) // the spare capacity stays behind
	}
	first := p.part(array.Type, array.Offset)
	c.writeObjectNumber(identity{part: first, len: array.Count, to: to.Elem}, convertedObject{from: first, to: to.Elem, form: codec.FormArray, count: array.Count})
	for _, index := range ref.Steps {
		c.putUint(1) // the number of steps
		c.putUint(index)
	}
	return true
}

func (c *converter) writeSlice(p part, to *codec.Plan) {
	first, n := p.span()
	// Only the fields of a receiver keep the array behind an empty slice.
	keepsArray := n > 0 || c.evolution != nil
	if keepsArray && p.kind() == codec.Slice && c.writeShared(p, to) {
		return
	}
	b := valuejson.Builder{Out: c.out}
	hasMemory := b.SliceExtent(to, n)
	c.out = b.Out
	if !hasMemory {
		c.writeElements(first, n, to.Elem) // writes nothing, but fails if data would be lost
		return
	}
	c.writeObjectNumber(identity{part: first, len: n, to: to.Elem}, convertedObject{from: first, to: to.Elem, form: codec.FormArray, count: n})
}

func (c *converter) writeArray(p part, to *codec.Plan) {
	first, n := p.span()
	mayPad := !c.strict && c.mode != Exact
	if n > to.Len || (n < to.Len && !mayPad) {
		c.fail("%d elements do not fit %s", n, valuejson.DescribeType(to))
	}
	c.writeElements(first, n, to.Elem)
	for i := n; i < to.Len && to.Elem.MinSize > 0; i++ {
		c.writeValue(part{}, to.Elem) // a zero element
	}
}

// writeElements writes n consecutive values with the element type to.
func (c *converter) writeElements(first part, n int, to *codec.Plan) {
	if first.copiesBytewiseTo(to) {
		c.put(first.Data[first.start:first.end(n)])
		return
	}
	if n > maxSentBytes-len(c.out) {
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxSentBytes, Got: len(c.out) + n})
	}
	for i, elem := range first.consecutive(n) {
		c.writeChild(pathStep{index: i}, elem, to)
	}
}

// writeMapEntries writes a map or struct as the entries of a map, and returns their number.
func (c *converter) writeMapEntries(p part, to *codec.Plan) int {
	type mapEntry struct {
		key   []byte
		step  pathStep
		value part

		private bool
	}
	var entries []mapEntry
	if p.kind() == codec.Struct {
		c.checkExcluded(p, to)
		for _, field := range p.namedParts() {
			entries = append(entries, mapEntry{key: c.keyFromText(field.name, to.Key), step: pathStep{name: field.name}, value: field.value, private: field.hidden})
		}
	} else {
		hasText := p.hasNames()
		for key, value := range p.entries() {
			entries = append(codec.Grow(entries, 1), mapEntry{key: c.encodeKey(key, to.Key, hasText), step: pathStep{key: key}, value: value})
		}
	}
	slices.SortFunc(entries, func(a, b mapEntry) int { return bytes.Compare(a.key, b.key) })
	for i, entry := range entries {
		if i > 0 && bytes.Equal(entry.key, entries[i-1].key) {
			c.fail("the keys %s and %s would become equal", entries[i-1].step, entry.step)
		}
		c.put(entry.key)
		c.writeField(entry.step, entry.value, to.Elem, entry.private)
	}
	return len(entries)
}

// encodeKey returns the encoding of a map's key. hasText reports whether JSON has a text for the
// key.
func (c *converter) encodeKey(p part, to *codec.Plan, hasText bool) []byte {
	switch {
	case p.copiesBytewiseTo(to):
		return p.Data[p.start:p.end(1)]
	case hasText && to.Kind != codec.Interface && to.Kind != codec.Pointer:
		return c.keyFromText(p.keyText(), to)
	}
	// Write the key into a buffer of its own, because the entries must still be sorted.
	out := c.out
	c.out = nil
	mode := c.mode
	c.mode = Exact // a struct in an interface must not become a map, which is no valid key
	c.writeChild(pathStep{key: p}, p, to)
	key := c.out
	c.out = out
	c.mode = mode
	return key
}

func (c *converter) keyFromText(text string, to *codec.Plan) (key []byte) {
	b := valuejson.Builder{JSON: &valuejson.Document{}, Dynamic: c.dynamic}
	c.failOnJSONError(func() { key = b.KeyFromText(to, text) })
	return key
}

// givenMember is a value for a field of a struct, or of its embedded structs.
type givenMember struct {
	path  []int // indexes of the fields that lead to the receiving field
	value part
}

// writeStruct writes a struct or map as a struct.
func (c *converter) writeStruct(p part, to *codec.Plan) {
	if c.mode == Exact && p.kind() == codec.Struct && c.writeOtherVersion(p, to) {
		return
	}
	match := p.matchFields(to)
	given := make([]givenMember, 0, len(to.Fields))
	// If the Go names match, JSON names need no look-up. A field whose tag has omitted the result
	// of its JSON method stays zero.
	if match.sameGoNames && (match.sameTags || c.mode == Argument) {
		for i, field := range p.structFields() {
			if !valuejson.IsMarshaled(field.desc()) || !field.isZero() {
				given = append(given, givenMember{path: match.targets[i : i+1], value: field})
			}
		}
		c.writeMembers(given, to)
		return
	}
	c.checkExcluded(p, to)
	for _, field := range p.namedParts() {
		if target := findMember(match.members, field); target != nil {
			given = append(given, givenMember{path: target.Path, value: field.value.unquotedFor(target)})
			continue
		}
		// The field has no place. An argument may lose a hidden field, which JSON lacks too, if
		// another field has arrived.
		onlyForSender := c.mode == Argument && field.hidden && len(given) > 0
		if onlyForSender {
			continue
		}
		if (c.strict && !field.hidden) || !field.value.content().isZero() {
			c.fail("%s has no field %q", valuejson.DescribeType(to), valuejson.Shorten(field.name))
		}
	}
	c.writeMembers(given, to)
}

// checkExcluded refuses to lose a filled field with the tag `json:"-"` in the mode Exact. Such a
// field has no name in a map.
func (c *converter) checkExcluded(p part, to *codec.Plan) {
	if c.mode != Exact {
		return
	}
	for i, field := range p.structFields() {
		switch f := p.plan().Fields[i]; {
		case reflect.StructTag(f.Tag).Get("json") == "-" && !field.isZero():
			c.fail("%s cannot hold the field %s, which has no name in JSON", valuejson.DescribeType(to), f.Name)
		case f.Embedded:
			c.checkExcluded(field, to)
		}
	}
}

// writeOtherVersion writes a struct as another version of its type, whose fields match by their Go
// names. If a filled field has no place, it refuses the value, unless the types have different
// names and c.links is nil. It then writes nothing and reports false, so that the caller can try
// the names of JSON.
func (c *converter) writeOtherVersion(p part, to *codec.Plan) bool {
	given, lost := p.appendPlaced(p.placesIn(to), make([]givenMember, 0, len(to.Fields)))
	switch {
	case lost == "":
		c.writeMembers(given, to)
	case c.links != nil:
		c.fail("field %s is gone from %s, and the line %s would discard its data", lost, valuejson.DescribeType(to), schema.RemovedField(lost))
	case p.desc().Name == to.Name:
		c.fail("%s has no field %q", valuejson.DescribeType(to), lost)
	}
	return lost == ""
}

// writeMembers writes a struct. The fields that are not given are zero.
func (c *converter) writeMembers(given []givenMember, to *codec.Plan) {
	for i, f := range to.Fields {
		var value part             // for the field as a whole
		var promoted []givenMember // for the fields of an embedded struct
		for _, candidate := range given {
			if candidate.path[0] != i {
				continue
			}
			switch {
			case len(candidate.path) > 1:
				promoted = append(promoted, givenMember{path: candidate.path[1:], value: candidate.value})
			case value.exists() && f.Name != "_":
				c.fail("the field %s would get two values", f.Name)
			default:
				value = candidate.value
			}
		}
		switch {
		case promoted == nil:
			c.writeField(pathStep{name: f.Name}, value, f.Plan, isPrivateField(f.Name, f.Embedded))
		case f.Plan.Kind != codec.Pointer:
			c.writeMembers(promoted, f.Plan)
		case f.Plan.Elem.MinSize == 0:
			c.out = append(c.out, codec.TagEmpty)
		default: // an embedded pointer, whose target becomes a new object
			c.out = append(c.out, codec.TagWhole)
			c.writeObjectNumber(identity{}, convertedObject{to: f.Plan.Elem, count: 1, given: promoted})
		}
	}
}

// writeInterface writes a part as the content of an interface, and chooses the type that the
// interface holds.
func (c *converter) writeInterface(p part, to *codec.Plan) {
	content := p.content()
	// The content of an interface is an interface only if it is nil.
	if content.kind() == codec.Interface {
		c.out = append(c.out, codec.TagNil)
		return
	}
	if c.evolution != nil {
		c.writeEvolvedInterface(p)
		return
	}
	held := content.plan()
	hasMethods := to.ID != "any"
	switch {
	case hasMethods && content.isNil():
		held = nil
	case hasMethods && !implementsInterface(p, to):
		c.fail("a %s does not fit %s", codec.ShortID(held), valuejson.DescribeType(to))
	case hasMethods, c.mode.keepsType(p):
		// The value keeps its own type.
	case c.mode == Exact && p.kind() == codec.Interface:
		c.fail("an interface holds a %s, and only its own program knows that type", codec.ShortID(held))
	default:
		content = c.withoutPointers(content)
		c.failOnJSONError(func() { held = content.looseType() })
	}
	if held == nil {
		c.out = append(c.out, codec.TagNil)
		return
	}
	if !isDecodableEverywhere(held) {
		c.fail("a %s does not fit an interface", codec.ShortID(held))
	}
	c.out = append(c.out, codec.TagWhole)
	c.putUint(c.dynamic.Add(held))
	c.writeValue(content, held)
}
