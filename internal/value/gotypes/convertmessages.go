package gotypes

import (
	"encoding/base64"
	"reflect"
	"slices"
	"strings"
	"sync"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file converts between two versions of a protobuf message, whose fields match by name or
// number. The shape of a field is its nesting of pointers, lists and maps. A field that has kept
// its shape is converted like any Go value, and keeps its shared memory. Any other field is
// appended, in the wire format, to the message's unknown fields, from which the decoder takes what
// the new version knows (see reparseUnknownFields in package codec).
//
// A message of protobuf's Opaque API has a presence bit for each field, which marks that field as
// set. An edit of the message can give a field another bit.

// isMessageVersion reports whether a type is another version of a part's message. Either side can
// be the string in which a message stores itself. Two messages with different names may be
// unrelated, so each stored field must keep its name and its number. If allowRemoved is set, a
// stored field may also be gone. That suits the fields of a receiver, where the user has replaced
// one message by the other.
func (p part) isMessageVersion(to *codec.Plan, allowRemoved bool) bool {
	if !isNamedString(to) && !to.HasMessageFields() {
		return false
	}
	from := p.plan()
	switch {
	case isNamedString(from):
		return to.IsMessage
	case !from.HasMessageFields():
		return false
	case isNamedString(to):
		return codec.HasMessageCode(to.Type) || haveSameName(from, to)
	case haveSameName(from, to):
		return true
	}
	targets := codec.MessageFields(to.Fields)
	return !slices.ContainsFunc(codec.MessageFields(from.Fields), func(f codec.MessageField) bool {
		i := slices.IndexFunc(targets, func(g codec.MessageField) bool { return g.Name == f.Name })
		if i < 0 {
			return !allowRemoved
		}
		return targets[i].Number != f.Number
	})
}

// isNamedString reports whether a type can be a message that stores itself, which a unit describes
// as a named string.
func isNamedString(pl *codec.Plan) bool { return pl.Kind == codec.String && pl.Name != "" }

// haveSameName reports whether two types have the same name, apart from the prefix and the suffix
// that a namespace can add: Order, shop_Order and OrderType agree.
func haveSameName(a, b *codec.Plan) bool {
	x, y := "_"+strings.TrimSuffix(a.Name, "Type"), "_"+strings.TrimSuffix(b.Name, "Type")
	return strings.HasSuffix(x, y) || strings.HasSuffix(y, x)
}

// messageCache has what a converter has found out about the types of messages.
type messageCache struct {
	needsRules map[[2]*codec.Plan]bool              // results of needsProtobufRules
	fields     map[*codec.Plan][]codec.MessageField // results of fieldsOfMessage
}

// needsProtobufRules reports whether a part is a message that needs more than the rules for
// structs.
func (c *converter) needsProtobufRules(p part, to *codec.Plan) bool {
	if !isSelfStoredMessage(to) && !to.HasMessageFields() {
		return false
	}
	from := p.plan()
	return cached(&c.messages.needsRules, [2]*codec.Plan{from, to}, func() bool {
		bitsMove := from.FieldIndex(codec.PresenceField) >= 0 && !codec.NamesKeepMeaning(from, to)
		isVersion := p.isMessageVersion(to, c.evolution != nil)
		if bitsMove && !isVersion {
			c.fail("the message %s does not fit the message %s", codec.ShortID(from), valuejson.DescribeType(to))
		}
		isSame := slices.EqualFunc(from.Fields, to.Fields, func(f, g codec.Field) bool {
			return f.Name == g.Name && f.Tag == g.Tag && haveSameShape(f.Plan, g.Plan)
		})
		isWanted := c.mode == Exact || bitsMove // the other modes follow JSON
		return isVersion && isWanted && !isSame
	})
}

// isSelfStoredMessage reports whether a type is a message that stores itself.
func isSelfStoredMessage(pl *codec.Plan) bool {
	return codec.StoresItself(pl) && codec.IsMessage(pl.Type)
}

// haveSameShape reports whether two fields of messages have their pointers, lists and maps at the
// same places.
func haveSameShape(from, to *codec.Plan) bool {
	const maxLevels = 4 // as in *[]*Item
	// A uint8 is the element of a bytes field, and no number of protobuf.
	isNumber := func(pl *codec.Plan) bool { return isRealKind(pl.Kind) && pl.Kind != codec.Uint8 }
	for range maxLevels {
		switch {
		case isNumber(from):
			return isNumber(to)
		case from.Kind != to.Kind, from.Kind == codec.Interface, isNamedString(from) != isNamedString(to):
			return false
		case from.Kind == codec.Map && from.Key.Kind != to.Key.Kind:
			return false
		case from.Elem == nil:
			return true
		}
		from, to = from.Elem, to.Elem
	}
	return false
}

// fieldsOfMessage returns the declared fields of a message. Generated code also reveals the members
// of its oneofs.
func (c *converter) fieldsOfMessage(pl *codec.Plan) []codec.MessageField {
	return cached(&c.messages.fields, pl, func() (list []codec.MessageField) {
		for _, f := range codec.MessageFields(pl.Fields) {
			list = append(list, f)
			if f.Number > 0 || !pl.IsMessage { // a oneof has the number 0
				continue
			}
			for _, wrapper := range oneofWrappers() {
				if reflect.PointerTo(wrapper).Implements(f.Field.Plan.Type) {
					list = append(list, oneofMember(f, codec.PlanOfReflect(wrapper)))
				}
			}
		}
		return list
	})
}

// oneofMember returns the member of a oneof that a struct wraps.
func oneofMember(f codec.MessageField, wrapper *codec.Plan) codec.MessageField {
	f.Field, f.Wrapper = wrapper.Fields[0], wrapper.Type
	f.ProtoTag = codec.ParseProtoTag(f.Field.Tag, "protobuf")
	return f
}

// oneofWrappers returns the structs that the oneofs of all linked messages can hold.
var oneofWrappers = sync.OnceValue(func() []reflect.Type {
	return slices.DeleteFunc(linkedTypes(), func(rt reflect.Type) bool {
		return rt.Kind() != reflect.Struct || rt.NumField() != 1 || codec.ProtoNumber(string(rt.Field(0).Tag)) == 0
	})
})

// targetOf returns the field of a message that receives a stored field, or nil. A field that keeps
// its name and its type keeps its value, as in any struct. Each other field follows its number.
func (c *converter) targetOf(f codec.MessageField, to *codec.Plan) *codec.MessageField {
	targets := c.fieldsOfMessage(to)
	i := slices.IndexFunc(targets, func(g codec.MessageField) bool { return g.Name == f.Name && keepsFieldType(f.Field.Plan, g.Field.Plan) })
	if i < 0 {
		i = slices.IndexFunc(targets, func(g codec.MessageField) bool { return g.Number == f.Number })
	}
	if i < 0 {
		return nil
	}
	return &targets[i]
}

// keepsFieldType reports whether two fields have the same shape apart from "optional", and no
// messages with different names.
func keepsFieldType(from, to *codec.Plan) bool {
	from, to = behindPointer(from), behindPointer(to)
	if !haveSameShape(from, to) {
		return false
	}
	if from.Elem != nil {
		from, to = behindPointer(from.Elem), behindPointer(to.Elem)
	}
	return from.Kind != codec.Struct || haveSameName(from, to)
}

// checkTarget handles a field whose name and number lead to different fields. The types do not tell
// whether the author has renumbered the fields or renamed them.
func (c *converter) checkTarget(field messageValue, from, to *codec.Plan) {
	keepsTarget := func(f codec.MessageField) bool {
		return f.Name == field.target.Name && c.targetOf(f, to) == field.target
	}
	hasOldNumber := func(g codec.MessageField) bool { return g.Number == field.Number }
	switch {
	case field.Name != field.target.Name && slices.ContainsFunc(c.fieldsOfMessage(from), keepsTarget):
		c.fail("the field %s is gone, and the field %s has taken its number", field.Name, field.target.Name)
	case field.Number == field.target.Number:
		return // nothing is in doubt
	case field.undecoded != nil:
		c.fail("the lazy field %s has another number", field.Name)
	case c.warn != nil && slices.ContainsFunc(c.fieldsOfMessage(to), hasOldNumber):
		c.warn("the field " + field.Name + " of " + valuejson.DescribeType(to) + " keeps its value, although another field has taken its number: " +
			"if values must follow their numbers, use no old name for another number")
	}
}

// writeMessage writes a part for which needsProtobufRules is true.
func (c *converter) writeMessage(p part, to *codec.Plan) {
	if isSelfStoredMessage(to) {
		wire := c.appendMessage(nil, p, codec.PlanOfReflect(to.Type), 0 /* depth */)
		c.put(codec.AppendString(nil, protobufFormat.prefix+base64.StdEncoding.EncodeToString(wire)))
		return
	}
	fields, unknown := c.readMessage(p, to)
	// Divide the stored fields into those that stay fields, and those that join the unknown ones.
	kept := make([]part, len(to.Fields)) // by the indexes of the new fields
	presenceWords := map[int]int{}
	for _, field := range fields {
		switch {
		case c.staysField(field, to):
			kept[field.target.Index] = field.container
			if field.marked {
				presenceWords[field.target.Bit/codec.PresenceWord] |= 1 << (field.target.Bit % codec.PresenceWord)
			}
		case to.IsMessage:
			unknown = c.appendField(unknown, field, 0 /* depth */)
		default: // cells would not find the value among the unknown fields
			c.fail("%s has no field %q of that type", valuejson.DescribeType(to), field.Field.Name)
		}
	}
	for i, f := range to.Fields {
		isPresence := f.Name == codec.PresenceField && f.Plan.Kind == codec.Array &&
			f.Plan.Elem.Kind == codec.Uint32 && f.Plan.Len <= len(to.Fields)
		switch {
		case isPresence:
			for word := range f.Plan.Len {
				c.putUint(presenceWords[word])
			}
		case f.Name == codec.UnknownField && len(unknown) > 0:
			c.writeNewBytes(unknown, f.Plan)
		default:
			c.writeField(pathStep{name: f.Name}, kept[i], f.Plan, isPrivateField(f.Name, f.Embedded))
		}
	}
}

// staysField reports whether the rules for Go values convert a field of a message.
func (c *converter) staysField(field messageValue, to *codec.Plan) bool {
	if field.target == nil || field.undecoded != nil {
		return false
	}
	sameShape := haveSameShape(field.Field.Plan, field.target.Field.Plan)
	wasInOneof, isInOneof := field.container.kind() == codec.Interface, field.target.Wrapper != nil
	switch {
	case wasInOneof && isInOneof && c.evolution != nil: // an interface finds its type by name
		sameWrapper := c.evolution.types.planOf(field.target.Wrapper).ID == field.container.resolved().plan().ID
		return sameWrapper && sameShape && field.Field.Name == field.target.Field.Name
	case wasInOneof, isInOneof:
		return false
	case sameShape:
		return true
	case to.IsMessage: // the field can travel among the unknown fields
		return false
	}
	// The new type is a plain struct of a namespace, which takes no unknown fields. A field that
	// has only gained or lost "optional" still fits, unless that would lose a zero.
	value := field.value.resolved()
	return !value.isZero() && haveSameShape(value.plan(), behindPointer(field.target.Field.Plan))
}

func behindPointer(pl *codec.Plan) *codec.Plan {
	if pl.Kind == codec.Pointer {
		return pl.Elem
	}
	return pl
}

// writeNewBytes writes a slice that is no part of the converted unit.
func (c *converter) writeNewBytes(b []byte, to *codec.Plan) {
	unit, err := FromGo(b)
	if err != nil || to.ID != bytesPlan.ID {
		c.fail("%d bytes do not fit %s", len(b), valuejson.DescribeType(to))
	}
	first, n := openFirstRoot(unit).span()
	c.out = append(c.out, codec.TagWhole)
	c.putUint(n)              // the length
	c.putUint(n)              // the capacity
	c.putUint(len(c.objects)) // the number of the new array
	c.objects = append(codec.Grow(c.objects, 1), convertedObject{from: first, to: to.Elem, form: codec.FormArray, count: n, parent: c.current})
}

// messageValue is a field of a stored message that is set.
type messageValue struct {
	codec.MessageField
	target    *codec.MessageField // nil if the other version lacks the field
	container part                // the field of the struct
	value     part                // differs from container in a oneof
	marked    bool                // the field gets a presence bit
	undecoded []byte              // instead of value: the wire format of a lazy field
}

// readMessage returns the known and the unknown fields of a stored message, with their places in
// another type.
func (c *converter) readMessage(p part, to *codec.Plan) (values []messageValue, unknown []byte) {
	if p.kind() == codec.String {
		wire, err := protobufFormat.bytesOf(p.reader().Text())
		if err != nil {
			c.fail("a %s is not a message: %v", codec.ShortID(p.plan()), err)
		}
		return nil, wire
	}
	var containers []part
	for _, container := range p.structFields() {
		containers = append(containers, container)
	}
	bits := p.fieldNamed(codec.PresenceField)
	sourceNames := map[int]string{} // of the stored fields, by the indexes of the new fields that they fill
	for _, declared := range c.fieldsOfMessage(p.plan()) {
		field, isSet := p.readMessageField(declared, containers[declared.Index], bits)
		if !isSet {
			continue
		}
		field.target = c.targetOf(field.MessageField, to)
		if field.target != nil {
			c.checkTarget(field, p.plan(), to)
			if other := sourceNames[field.target.Index]; other != "" {
				c.fail("the fields %s and %s are both set, but belong to one oneof now", other, field.Name)
			}
			sourceNames[field.target.Index] = field.Name
		}
		values = append(values, field)
	}
	return values, slices.Clone(p.fieldNamed(codec.UnknownField).byteContent())
}

// readMessageField returns a field of a message, and reports whether it is set. The presence bits
// can be absent.
func (p part) readMessageField(f codec.MessageField, container, bits part) (v messageValue, isSet bool) {
	v = messageValue{MessageField: f, container: container, value: container, marked: !bits.exists() || bits.hasBit(f.Bit)}
	switch {
	case f.Number == 0: // a oneof, whose interface holds a struct with one field
		wrapper := container.resolved()
		if len(wrapper.desc().Fields) != 1 {
			return v, false
		}
		v.MessageField = oneofMember(f, wrapper.plan())
		v.value = wrapper.member([]int{0})
		v.marked = false
		return v, true
	case !bits.exists(): // the message does not use the Opaque API
		return v, !container.isZero()
	case !v.marked: // a field with a default keeps its last value when it is cleared
		return v, !container.isZero() && !f.HasDefault
	// Set but nil: a lazy field that is not decoded yet.
	case container.kind() == codec.Pointer && container.isNil():
		v.undecoded = wireRecords(p.fieldNamed(codec.LazyField).fieldNamed("Protobuf").byteContent(), f.Number)
		return v, v.undecoded != nil
	}
	return v, true
}

// fieldNamed returns a field of a struct, also behind a pointer. The struct and the field can be
// absent.
func (p part) fieldNamed(name string) part {
	if !p.exists() {
		return p
	}
	p = p.resolved()
	if i := p.plan().FieldIndex(name); i >= 0 {
		return p.member([]int{i})
	}
	return part{}
}

// byteContent returns the elements of a []byte, and nil for other parts.
func (p part) byteContent() []byte {
	if !p.exists() || !p.isBytes() || p.isNil() {
		return nil
	}
	first, n := p.span()
	return first.reader().Bytes(n)
}

// hasBit reads a bit of codec.PresenceField.
func (p part) hasBit(bit int) bool {
	if p.kind() != codec.Array || bit/codec.PresenceWord >= p.desc().Len {
		return false
	}
	word, _ := p.span()
	word.start = word.end(bit / codec.PresenceWord) // skips the earlier words
	return word.reader().Uint()>>(bit%codec.PresenceWord)&1 == 1
}
