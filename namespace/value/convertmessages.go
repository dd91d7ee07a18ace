package value

import (
	"encoding/base64"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// This file converts between two versions of a protobuf message, whose fields match by their numbers. A field that has
// kept its shape stays a field, with all its sharing. Any other one joins the unknown fields in the wire format, from which
// the decoder takes what the new version knows (see learnFields).

// isMessageVersion reports whether a type is another version of a part's message. Each can be the text with which a
// message stores itself. Two messages with different names can have nothing in common, so their fields must agree.
// They need not if the user has replaced one by the other in a receiver.
func (p part) isMessageVersion(to *plan, inReceiver bool) bool {
	if !isNamedString(to) && !to.hasMessageFields() {
		return false
	}
	from := p.plan()
	switch {
	case isNamedString(from):
		return to.isMessage
	case !from.hasMessageFields():
		return false
	case isNamedString(to):
		return hasMessageCode(to.rt) || haveSameName(from, to)
	case haveSameName(from, to):
		return true
	}
	targets := messageFields(to.fields)
	return !slices.ContainsFunc(messageFields(from.fields), func(f messageField) bool {
		i := slices.IndexFunc(targets, func(g messageField) bool { return g.name == f.name })
		if i < 0 {
			return !inReceiver
		}
		return targets[i].number != f.number
	})
}

func isNamedString(pl *plan) bool { return pl.kind == kString && pl.name != "" }

// haveSameName reports whether two types have the same name, apart from the additions of programTypes.nameOf.
func haveSameName(a, b *plan) bool {
	x, y := "_"+strings.TrimSuffix(a.name, "Type"), "_"+strings.TrimSuffix(b.name, "Type")
	return strings.HasSuffix(x, y) || strings.HasSuffix(y, x)
}

// messageCache has what a converter has found out about the types of messages.
type messageCache struct {
	byNumbers map[[2]*plan]bool
	fields    map[*plan][]messageField
}

// convertsByNumbers reports whether a part is a message that needs more than the rules for structs.
func (c *converter) convertsByNumbers(p part, to *plan) bool {
	if !hasMessageText(to) && !to.hasMessageFields() {
		return false
	}
	from := p.plan()
	return cached(&c.messages.byNumbers, [2]*plan{from, to}, func() bool {
		bitsMove := from.fieldIndex(presenceField) >= 0 && !namesKeepMeaning(from, to)
		isVersion := p.isMessageVersion(to, c.evolution != nil)
		if bitsMove && !isVersion {
			c.fail("the message %s does not fit the message %s", shortID(from), describeType(to))
		}
		isSame := slices.EqualFunc(from.fields, to.fields, func(f, g field) bool {
			return f.name == g.name && f.tag == g.tag && haveSameShape(f.plan, g.plan)
		})
		isWanted := c.mode == Exact || bitsMove // the other modes follow JSON
		return isVersion && isWanted && !isSame
	})
}

// hasMessageText reports whether a type is a message that stores itself.
func hasMessageText(pl *plan) bool { return storesItself(pl) && isMessage(pl.rt) }

// haveSameShape reports whether two fields of messages have their pointers, lists and maps at the same places.
func haveSameShape(from, to *plan) bool {
	const maxLevels = 4 // as in *[]*Item
	isNumber := func(pl *plan) bool { return isReal(pl.kind) && pl.kind != kUint8 }
	for range maxLevels {
		switch {
		case isNumber(from):
			return isNumber(to)
		case from.kind != to.kind, from.kind == kInterface, isNamedString(from) != isNamedString(to):
			return false
		case from.kind == kMap && from.key.kind != to.key.kind:
			return false
		case from.elem == nil:
			return true
		}
		from, to = from.elem, to.elem
	}
	return false
}

// fieldsOfMessage returns the declared fields of a message. Generated code also reveals the members of its oneofs.
func (c *converter) fieldsOfMessage(pl *plan) []messageField {
	return cached(&c.messages.fields, pl, func() (list []messageField) {
		for _, f := range messageFields(pl.fields) {
			list = append(list, f)
			if f.number > 0 || !pl.isMessage {
				continue
			}
			for _, wrapper := range oneofWrappers() {
				if reflect.PointerTo(wrapper).Implements(f.field.plan.rt) {
					list = append(list, f.member(planOfReflect(wrapper)))
				}
			}
		}
		return list
	})
}

// member returns the member of a oneof that a struct wraps.
func (f messageField) member(wrapper *plan) messageField {
	f.field, f.wrapper = wrapper.fields[0], wrapper.rt
	f.protoTag = parseProtoTag(f.field.tag, "protobuf")
	return f
}

// oneofWrappers returns the structs that the oneofs of all linked messages can hold.
var oneofWrappers = sync.OnceValue(func() []reflect.Type {
	return slices.DeleteFunc(linkedTypes(), func(rt reflect.Type) bool {
		return rt.Kind() != reflect.Struct || rt.NumField() != 1 || protoNumber(string(rt.Field(0).Tag)) == 0
	})
})

// targetOf returns the field of a message that receives a stored field, or nil. A field also keeps its value if it has
// only got a number that was free.
func (c *converter) targetOf(f messageField, from, to *plan) *messageField {
	hasNumber := func(number int) func(messageField) bool {
		return func(g messageField) bool { return g.number == number }
	}
	targets := c.fieldsOfMessage(to)
	i := slices.IndexFunc(targets, hasNumber(f.number))
	if i < 0 {
		i = slices.IndexFunc(targets, func(g messageField) bool {
			return g.name == f.name && haveSameShape(f.field.plan, g.field.plan) && !slices.ContainsFunc(c.fieldsOfMessage(from), hasNumber(g.number))
		})
	}
	if i < 0 {
		return nil
	}
	return &targets[i]
}

// message writes a part for which convertsByNumbers is true.
func (c *converter) message(p part, to *plan) {
	if hasMessageText(to) {
		wire := c.appendMessage(nil, p, planOfReflect(to.rt), 0)
		c.put(appendString(nil, protobufFormat.prefix+base64.StdEncoding.EncodeToString(wire)))
		return
	}
	values, unknown := c.readMessage(p, to)
	kept, bits := make([]part, len(to.fields)), map[int]int{}
	for _, v := range values {
		switch {
		case c.staysField(v, to):
			kept[v.target.index] = v.holder
			if v.marked {
				bits[v.target.bit/presenceWord] |= 1 << (v.target.bit % presenceWord)
			}
		case to.isMessage:
			unknown = c.appendField(unknown, v, 0)
		default: // cells would not find the value among the unknown fields
			c.fail("%s has no field %q of that type", describeType(to), v.field.name)
		}
	}
	for i, f := range to.fields {
		switch {
		case f.name == presenceField && f.plan.kind == kArray && f.plan.elem.kind == kUint32 && f.plan.len <= len(to.fields):
			for word := range f.plan.len {
				c.uint(bits[word])
			}
		case f.name == unknownField && len(unknown) > 0:
			c.newBytes(unknown, f.plan)
		default:
			c.fieldStep(pathStep{name: f.name}, kept[i], f.plan, isPrivateField(f.name, f.embedded))
		}
	}
}

// staysField reports whether the rules for Go values convert a field of a message.
func (c *converter) staysField(v messageValue, to *plan) bool {
	if v.target == nil || v.undecoded != nil {
		return false
	}
	sameShape := haveSameShape(v.field.plan, v.target.field.plan)
	wasInOneof, isInOneof := v.holder.kind() == kInterface, v.target.wrapper != nil
	switch {
	case wasInOneof && isInOneof && c.evolution != nil: // an interface finds its type by name
		sameWrapper := c.evolution.types.planOf(v.target.wrapper).id == v.holder.resolved().plan().id
		return sameWrapper && sameShape && v.field.name == v.target.field.name
	case wasInOneof, isInOneof:
		return false
	case sameShape, to.isMessage:
		return sameShape
	}
	// The type in a namespace need not change for a field that has gained or lost "optional", unless it would lose a zero.
	x := v.value.resolved()
	return !x.isZero() && haveSameShape(x.plan(), behindPointer(v.target.field.plan))
}

func behindPointer(pl *plan) *plan {
	if pl.kind == kPointer {
		return pl.elem
	}
	return pl
}

// newBytes writes a slice that is no part of the converted unit.
func (c *converter) newBytes(b []byte, to *plan) {
	unit, err := FromGo(b)
	if err != nil || to.id != bytesPlan.id {
		c.fail("%d bytes do not fit %s", len(b), describeType(to))
	}
	first, n := openRoot(unit, 0, MarshalOptions{}).span()
	c.out = append(c.out, tagWhole)
	c.uint(n)
	c.uint(n)
	c.uint(len(c.objects))
	c.objects = append(grow(c.objects, 1), convertedObject{from: first, to: to.elem, form: formArray, count: n, parent: c.current})
}

// messageValue is a field of a stored message that is set.
type messageValue struct {
	messageField
	target    *messageField // nil if the other version lacks the field
	holder    part          // the field of the struct
	value     part          // differs from holder in a oneof
	marked    bool          // it gets a presence bit
	undecoded []byte        // instead of value: the wire format of a lazy field
}

// readMessage returns the known and the unknown fields of a stored message, with their places in another type.
func (c *converter) readMessage(p part, to *plan) (values []messageValue, unknown []byte) {
	if p.kind() == kString {
		wire, err := protobufFormat.bytesOf(p.read().string())
		if err != nil {
			c.fail("a %s is no message: %v", shortID(p.plan()), err)
		}
		return nil, wire
	}
	var holders []part
	for _, x := range p.structFields() {
		holders = append(holders, x)
	}
	bits, filled := p.fieldNamed(presenceField), map[int]string{}
	for _, f := range c.fieldsOfMessage(p.plan()) {
		v, isSet := p.messageValue(f, holders[f.index], bits)
		if !isSet {
			continue
		}
		v.target = c.targetOf(v.messageField, p.plan(), to)
		if v.target != nil {
			if other := filled[v.target.index]; other != "" {
				c.fail("the fields %s and %s are both set, but belong to one oneof now", other, v.name)
			}
			filled[v.target.index] = v.name
		}
		values = append(values, v)
	}
	return values, slices.Clone(p.fieldNamed(unknownField).byteContent())
}

// messageValue returns a field of a message, and reports whether it is set. The presence bits can be absent.
func (p part) messageValue(f messageField, holder, bits part) (v messageValue, isSet bool) {
	v = messageValue{messageField: f, holder: holder, value: holder, marked: !bits.exists() || bits.hasBit(f.bit)}
	switch {
	case f.number == 0:
		wrapper := holder.resolved()
		if len(wrapper.desc().fields) != 1 {
			return v, false
		}
		v.messageField, v.value, v.marked = f.member(wrapper.plan()), wrapper.member([]int{0}), false
		return v, true
	case !bits.exists():
		return v, !holder.isZero()
	case !v.marked: // a field with a default keeps its last value when it is cleared
		return v, !holder.isZero() && !f.hasDefault
	case holder.kind() == kPointer && holder.isNil():
		v.undecoded = wireRecords(p.fieldNamed(lazyField).fieldNamed("Protobuf").byteContent(), f.number)
		return v, v.undecoded != nil
	}
	return v, true
}

// fieldNamed returns a field of a struct, also behind a pointer. The struct and the field can be absent.
func (p part) fieldNamed(name string) part {
	if !p.exists() {
		return p
	}
	p = p.resolved()
	if i := p.plan().fieldIndex(name); i >= 0 {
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
	return first.read().bytes(n)
}

// hasBit reads a bit of presenceField.
func (p part) hasBit(bit int) bool {
	if p.kind() != kArray || bit/presenceWord >= p.desc().len {
		return false
	}
	word, _ := p.span()
	word.at = word.end(bit / presenceWord)
	return word.read().uint()>>(bit%presenceWord)&1 == 1
}
