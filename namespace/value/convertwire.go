package value

import (
	"cmp"
	"encoding/binary"
	"math"
	"reflect"
)

// This file writes the fields of a stored protobuf message in the wire format. The code of that message is gone, so the
// tags of the stored type decide. Unlike protobuf, it refuses a value that the receiving field would cut or ignore.

// The wire types of protobuf, which are the lowest bits of a record's key.
const (
	wireVarint = iota
	wireFixed64
	wireBytes
	wireGroup
	wireGroupEnd
	wireFixed32

	wireTypeBits = 3
)

func appendWireKey(b []byte, number, wireType int) []byte {
	return binary.AppendUvarint(b, uint64(number)<<wireTypeBits|uint64(wireType))
}

// appendRecord appends a field that is no number.
func appendRecord(b []byte, tag protoTag, content []byte) []byte {
	if tag.encoding == "group" {
		b = append(appendWireKey(b, tag.number, wireGroup), content...)
		return appendWireKey(b, tag.number, wireGroupEnd)
	}
	return appendString(appendWireKey(b, tag.number, wireBytes), string(content))
}

// appendMessage appends all fields of a message, for a reader of the given type.
func (c *converter) appendMessage(b []byte, p part, to *plan, depth int) []byte {
	if depth > maxMessageDepth {
		panic(&CycleError{})
	}
	values, unknown := c.readMessage(p, to)
	b = append(b, unknown...)
	for _, v := range values {
		b = c.appendField(b, v, depth)
	}
	return b
}

// appendField appends a record for each element of a field.
func (c *converter) appendField(b []byte, v messageValue, depth int) []byte {
	if v.undecoded != nil {
		return append(b, v.undecoded...)
	}
	target, x := cmp.Or(v.target, &v.messageField), v.value.resolved()
	to, count := elementOfField(*target), 0
	switch {
	case !v.repeated:
		b = c.appendElement(b, x, target.protoTag, to, depth)
	case x.isNil():
	case x.kind() == kMap:
		from := elementOfField(v.messageField)
		for key, value := range x.entries() {
			b = appendRecord(b, target.protoTag, c.mapEntry([]part{key, value}, from, to, depth))
			count++
		}
	case x.isList():
		first, n := x.span()
		for _, element := range first.run(n) {
			b = c.appendElement(b, element.resolved(), target.protoTag, to, depth)
		}
		count = n
	}
	if count > 1 && !target.repeated {
		c.fail("%d elements do not fit the field %s", count, target.name)
	}
	return b
}

// elementOfField returns the type of one record of a field. The record of a map is a message with a key and a value.
func elementOfField(f messageField) *plan {
	pl := behindPointer(f.field.plan)
	switch {
	case pl.kind == kMap:
		entryField := func(key string, pl *plan) field {
			return field{name: key, tag: `protobuf:"` + reflect.StructTag(f.field.tag).Get(key) + `"`, plan: pl}
		}
		return &plan{kind: kStruct, id: pl.id, fields: []field{entryField("protobuf_key", pl.key), entryField("protobuf_val", pl.elem)}}
	case f.repeated && pl.kind == kSlice:
		return behindPointer(pl.elem)
	}
	return pl
}

// mapEntry returns the content of a map's record. The plans come from elementOfField.
func (c *converter) mapEntry(keyAndValue []part, from, to *plan, depth int) (b []byte) {
	if isWireNumber(to.kind) {
		c.fail("a map does not fit %s", describeType(to))
	}
	for _, f := range c.fieldsOfMessage(from) {
		b = c.appendField(b, messageValue{messageField: f, target: c.targetOf(f, from, to), value: keyAndValue[f.index]}, depth+1)
	}
	return b
}

func isWireNumber(k kind) bool { return k == kBool || isReal(k) }

// appendElement appends one record.
func (c *converter) appendElement(b []byte, x part, tag protoTag, to *plan, depth int) []byte {
	var content []byte
	switch {
	case len(b) > maxSentBytes:
		panic(&LimitError{"MaxBytes", maxSentBytes, len(b)})
	case isWireNumber(x.kind()) != isWireNumber(to.kind):
		c.fail("a %s does not fit the field %s, which has the type %s", shortID(x.plan()), tag.name, describeType(to))
	case isWireNumber(to.kind):
		return appendWireNumber(b, tag, c.wireNumber(x, tag, to))
	case x.kind() == kStruct, isNamedString(x.plan()):
		content = c.appendMessage(nil, x, to, depth+1)
	case x.kind() == kString:
		content = []byte(x.read().string())
	default:
		content = x.byteContent() // a nil message is empty
	}
	return appendRecord(b, tag, content)
}

// wireNumber returns the bits of a number or bool in a field of the given type.
func (c *converter) wireNumber(x part, tag protoTag, to *plan) (bits uint64) {
	var fits bool
	switch {
	case x.kind() == kBool:
		bits, fits = uint64(x.read().byte()), !isFloatKind(to.kind)
	case to.kind == kBool:
		bits, fits = x.asInteger(kUint8)
		fits = fits && bits <= 1
	case to.kind == kFloat64:
		f, exact := x.asFloat()
		bits, fits = math.Float64bits(f), exact
	case to.kind == kFloat32:
		f, exact := x.asFloat()
		isKept := x.kind() == kFloat32 || float64(float32(f)) == f
		bits, fits = uint64(math.Float32bits(float32(f))), exact && isKept
	default:
		bits, fits = x.asInteger(to.kind)
	}
	if !fits {
		c.fail("the value %s does not fit the field %s, which has the type %s", x.json(), tag.name, describeType(to))
	}
	return bits
}

func appendWireNumber(b []byte, tag protoTag, bits uint64) []byte {
	switch tag.encoding {
	case "fixed32":
		return binary.LittleEndian.AppendUint32(appendWireKey(b, tag.number, wireFixed32), uint32(bits))
	case "fixed64":
		return binary.LittleEndian.AppendUint64(appendWireKey(b, tag.number, wireFixed64), bits)
	case "zigzag32", "zigzag64":
		return binary.AppendVarint(appendWireKey(b, tag.number, wireVarint), int64(bits))
	}
	return binary.AppendUvarint(appendWireKey(b, tag.number, wireVarint), bits)
}

// wireRecords returns the records of one field in the wire format of a message.
func wireRecords(wire []byte, number int) (records []byte) {
	r := reader{data: wire}
	start, groups := 0, 0
	for r.remaining() > 0 {
		key := r.uint()
		switch key % (1 << wireTypeBits) {
		case wireVarint:
			r.uint()
		case wireFixed64:
			r.bytes(8)
		case wireFixed32:
			r.bytes(4)
		case wireBytes:
			r.bytes(r.int())
		case wireGroup:
			groups++
		case wireGroupEnd:
			groups--
		}
		if groups > 0 {
			continue
		}
		if key>>wireTypeBits == uint64(number) {
			records = append(records, wire[start:r.off]...)
		}
		start = r.off
	}
	return records
}
