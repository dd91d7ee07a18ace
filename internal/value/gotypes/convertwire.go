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
// message is gone, so the tags of the stored type decide. Unlike protobuf, it refuses a value that
// the receiving field would cut or ignore.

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
func (c *converter) appendField(b []byte, v messageValue, depth int) []byte {
	if v.undecoded != nil {
		return append(b, v.undecoded...)
	}
	// If the new version lacks the field, the record keeps its stored number and type.
	target, x := cmp.Or(v.target, &v.MessageField), v.value.resolved()
	to, count := elementOfField(*target), 0
	switch {
	case !v.Repeated:
		c.recordRewritten(v)
		b = c.appendElement(b, x, target.ProtoTag, to, depth)
	case x.isNil(): // a nil list or map has no records
	case x.kind() == codec.Map:
		from := elementOfField(v.MessageField)
		for key, value := range x.entries() {
			b = appendRecord(b, target.ProtoTag, c.mapEntry([]part{key, value}, from, to, depth))
			count++
		}
	case x.isList():
		first, n := x.span()
		for _, element := range first.run(n) {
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
		entryField := func(key string, pl *codec.Plan) codec.Field {
			return codec.Field{Name: key, Tag: `protobuf:"` + reflect.StructTag(f.Field.Tag).Get(key) + `"`, Plan: pl}
		}
		return &codec.Plan{Kind: codec.Struct, ID: pl.ID, Fields: []codec.Field{entryField("protobuf_key", pl.Key), entryField("protobuf_val", pl.Elem)}}
	case f.Repeated && pl.Kind == codec.Slice:
		return behindPointer(pl.Elem)
	}
	return pl
}

// mapEntry returns the content of a map's record. The plans come from elementOfField.
func (c *converter) mapEntry(keyAndValue []part, from, to *codec.Plan, depth int) (b []byte) {
	if isWireNumber(to.Kind) {
		c.fail("a map does not fit %s", valuejson.DescribeType(to))
	}
	for _, f := range c.fieldsOfMessage(from) {
		b = c.appendField(b, messageValue{MessageField: f, target: c.targetOf(f, to), value: keyAndValue[f.Index]}, depth+1)
	}
	return b
}

func isWireNumber(k codec.Kind) bool { return k == codec.Bool || isReal(k) }

// appendElement appends one record.
func (c *converter) appendElement(b []byte, x part, tag codec.ProtoTag, to *codec.Plan, depth int) []byte {
	var content []byte
	switch {
	case len(b) > maxSentBytes:
		panic(&codec.LimitError{What: "MaxBytes", Limit: maxSentBytes, Got: len(b)})
	case isWireNumber(x.kind()) != isWireNumber(to.Kind):
		c.fail("a %s does not fit the field %s, which has the type %s", codec.ShortID(x.plan()), tag.Name, valuejson.DescribeType(to))
	case isWireNumber(to.Kind):
		return appendWireNumber(b, tag, c.wireNumber(x, tag, to))
	case x.kind() == codec.Struct, isNamedString(x.plan()):
		content = c.appendMessage(nil, x, to, depth+1)
	case x.kind() == codec.String:
		content = []byte(x.read().Text())
	default:
		content = x.byteContent() // a nil message is empty
	}
	return appendRecord(b, tag, content)
}

// wireNumber returns the bits of a number or bool in a field of the given type.
func (c *converter) wireNumber(x part, tag codec.ProtoTag, to *codec.Plan) (bits uint64) {
	var fits bool
	switch {
	case x.kind() == codec.Bool:
		bits, fits = uint64(x.read().Byte()), !isFloatKind(to.Kind)
	case to.Kind == codec.Bool:
		bits, fits = x.asInteger(codec.Uint8)
		fits = fits && bits <= 1
	case to.Kind == codec.Float64:
		f, exact := x.asFloat()
		bits, fits = math.Float64bits(f), exact
	case to.Kind == codec.Float32:
		f, exact := x.asFloat()
		isKept := x.kind() == codec.Float32 || float64(float32(f)) == f
		bits, fits = uint64(math.Float32bits(float32(f))), exact && isKept
	default:
		bits, fits = x.asInteger(to.Kind)
	}
	if !fits {
		c.fail("the value %s does not fit the field %s, which has the type %s", x.json(), tag.Name, valuejson.DescribeType(to))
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
	start, groups := 0, 0
	for r.Remaining() > 0 {
		key := r.Uint()
		switch key % (1 << wireTypeBits) {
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
