package gotypes

import (
	"cmp"
	"encoding/binary"
	"math"
	"reflect"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file writes the fields of a stored protobuf message in the wire format. The code of that
// message is gone, so the tags of the stored type decide. Unlike protobuf, the converter refuses a
// value that the receiving field would cut or ignore. In the wire format, a message is a list of
// records. Each record has a key, with the number of its field and a wire type, and then one value.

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
func appendRecord(b []byte, tag codec.ProtoTag, content []byte) []byte {
	if tag.Encoding == "group" {
		b = append(appendWireKey(b, tag.Number, wireGroup), content...)
		return appendWireKey(b, tag.Number, wireGroupEnd)
	}
	return codec.AppendString(appendWireKey(b, tag.Number, wireBytes), string(content))
}

// appendMessage appends all fields of a message, for a reader of the given type.
func (c *converter) appendMessage(b []byte, p part, to *codec.Plan, depth int) []byte {
	if depth > codec.MaxMessageDepth {
		panic(&codec.CycleError{})
	}
	values, unknown := c.readMessage(p, to)
	b = append(b, unknown...)
	for _, v := range values {
		b = c.appendField(b, v, depth)
	}
	return b
}

// appendField appends a record for each element of a field.
func (c *converter) appendField(b []byte, field messageValue, depth int) []byte {
	if field.undecoded != nil {
		return append(b, field.undecoded...)
	}
	// If the new version lacks the field, the record keeps its stored number and type.
	target := cmp.Or(field.target, &field.MessageField)
	stored := field.value.resolved()
	to := elementOfField(*target)
	count := 0 // of the elements of a list or map
	switch {
	case !field.Repeated:
		c.recordRewritten(field)
		b = c.appendElement(b, stored, target.ProtoTag, to, depth)
	case stored.isNil():
		return b // a nil list or map has no records
	case stored.kind() == codec.Map:
		from := elementOfField(field.MessageField)
		for key, value := range stored.entries() {
			b = appendRecord(b, target.ProtoTag, c.encodeMapEntry([]part{key, value}, from, to, depth))
			count++
		}
	case stored.isList():
		first, n := stored.span()
		for _, element := range first.consecutive(n) {
			b = c.appendElement(b, element.resolved(), target.ProtoTag, to, depth)
		}
		count = n
	}
	if count > 1 && !target.Repeated {
		c.fail("%d elements do not fit the field %s", count, target.Name)
	}
	return b
}

// elementOfField returns the type of one record of a field. The record of a map is a message with a
// key and a value.
func elementOfField(f codec.MessageField) *codec.Plan {
	pl := behindPointer(f.Field.Plan)
	switch {
	case pl.Kind == codec.Map:
		// The generated code has the tags of the key and of the value in the tag of the map.
		entryField := func(key string, pl *codec.Plan) codec.Field {
			return codec.Field{Name: key, Tag: `protobuf:"` + reflect.StructTag(f.Field.Tag).Get(key) + `"`, Plan: pl}
		}
		fields := []codec.Field{entryField("protobuf_key", pl.Key), entryField("protobuf_val", pl.Elem)}
		return &codec.Plan{Kind: codec.Struct, ID: pl.ID, Fields: fields}
	case f.Repeated && pl.Kind == codec.Slice:
		return behindPointer(pl.Elem)
	}
	return pl
}

// encodeMapEntry returns the content of a map's record. The plans come from elementOfField.
func (c *converter) encodeMapEntry(keyAndValue []part, from, to *codec.Plan, depth int) (b []byte) {
	if isWireNumber(to.Kind) {
		c.fail("a map does not fit %s", valuejson.DescribeType(to))
	}
	for _, f := range c.fieldsOfMessage(from) {
		b = c.appendField(b, messageValue{MessageField: f, target: c.targetOf(f, to), value: keyAndValue[f.Index]}, depth+1)
	}
	return b
}

func isWireNumber(k codec.Kind) bool { return k == codec.Bool || isRealKind(k) }

// appendElement appends one record.
func (c *converter) appendElement(b []byte, value part, tag codec.ProtoTag, to *codec.Plan, depth int) []byte {
	var content []byte
	switch {
	case len(b) > maxSentBytes:
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxSentBytes, Got: len(b)})
	case isWireNumber(value.kind()) != isWireNumber(to.Kind):
		c.fail("a %s does not fit the field %s, which has the type %s", codec.ShortID(value.plan()), tag.Name, valuejson.DescribeType(to))
	case isWireNumber(to.Kind):
		return appendWireNumber(b, tag, c.wireNumber(value, tag, to))
	case value.kind() == codec.Struct, isNamedString(value.plan()): // a message can be stored as a named string
		content = c.appendMessage(nil, value, to, depth+1)
	case value.kind() == codec.String:
		content = []byte(value.reader().Text())
	default:
		content = value.byteContent() // a nil message is empty
	}
	return appendRecord(b, tag, content)
}

// wireNumber returns the bits of a number or bool in a field of the given type.
func (c *converter) wireNumber(value part, tag codec.ProtoTag, to *codec.Plan) (bits uint64) {
	var fits bool
	switch {
	case value.kind() == codec.Bool:
		bits = uint64(value.reader().Byte())
		fits = !isFloatKind(to.Kind)
	case to.Kind == codec.Bool:
		bits, fits = value.asInteger(codec.Uint8)
		fits = fits && bits <= 1
	case to.Kind == codec.Float64:
		f, exact := value.asFloat()
		bits, fits = math.Float64bits(f), exact
	case to.Kind == codec.Float32:
		f, exact := value.asFloat()
		isKept := value.kind() == codec.Float32 || float64(float32(f)) == f
		bits = uint64(math.Float32bits(float32(f)))
		fits = exact && isKept
	default:
		bits, fits = value.asInteger(to.Kind)
	}
	if !fits {
		c.fail("the value %s does not fit the field %s, which has the type %s", value.json(), tag.Name, valuejson.DescribeType(to))
	}
	return bits
}

func appendWireNumber(b []byte, tag codec.ProtoTag, bits uint64) []byte {
	switch tag.Encoding {
	case "fixed32":
		return binary.LittleEndian.AppendUint32(appendWireKey(b, tag.Number, wireFixed32), uint32(bits))
	case "fixed64":
		return binary.LittleEndian.AppendUint64(appendWireKey(b, tag.Number, wireFixed64), bits)
	case "zigzag32", "zigzag64":
		return binary.AppendVarint(appendWireKey(b, tag.Number, wireVarint), int64(bits))
	}
	return binary.AppendUvarint(appendWireKey(b, tag.Number, wireVarint), bits)
}

// wireRecords returns the records of one field in the wire format of a message.
func wireRecords(wire []byte, number int) (records []byte) {
	r := codec.Reader{Data: wire}
	start := 0  // offset of the current record
	groups := 0 // number of the open groups
	for r.Remaining() > 0 {
		key := r.Uint()
		// Skip the value of the record.
		switch wireType := key % (1 << wireTypeBits); wireType {
		case wireVarint:
			r.Uint()
		case wireFixed64:
			r.Bytes(8)
		case wireFixed32:
			r.Bytes(4)
		case wireBytes:
			r.Bytes(r.Int())
		case wireGroup:
			groups++
		case wireGroupEnd:
			groups--
		}
		if groups > 0 { // the record lasts until the end of its outermost group
			continue
		}
		if key>>wireTypeBits == uint64(number) {
			records = append(records, wire[start:r.Offset]...)
		}
		start = r.Offset
	}
	return records
}
