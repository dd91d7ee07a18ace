package deploycheck

import (
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// This file pairs the fields of two protobuf messages by name or number, as package gotypes does. A
// message keeps the fields that its code lacks, so the description needs no former fields for it.
// The target of a stored field is the new field that receives its value. A field's Number is 0 if
// the description is from release 0.7, which has recorded none.

const remedyNumber = "keep the old field, and add a field with a new number"

// protoField is a field of a message, or a member of one of its oneofs.
type protoField struct {
	schema.Field
	oneof string
}

// isMessage reports whether a type is a message. It does not need Type.Message, which release 0.7
// lacks.
func isMessage(t schema.Type) bool {
	hasFields := fieldNamed(t, "unknownFields") != nil && fieldNamed(t, "sizeCache") != nil
	return hasFields || t.Kind == schema.KindProtobuf
}

// isOneofWrapper reports whether a type only holds the member of a oneof, which the check of its
// message covers.
func isOneofWrapper(t schema.Type) bool { return len(t.Fields) == 1 && t.Fields[0].Number > 0 }

// protoFields returns the fields that the author of a message has declared, including the members
// of its oneofs. It removes the prefix that protobuf's Opaque API gives to their names.
func (c *comparison) protoFields(t schema.Type) (list []protoField) {
	for _, f := range t.Fields {
		f.Name = strings.TrimPrefix(f.Name, "xxx_hidden_")
		switch {
		case f.Name == "unknownFields", f.Name == "sizeCache", strings.HasPrefix(f.Name, "XXX_"):
			continue // bookkeeping of the generated code
		case c.Types[f.Type].Kind == schema.KindInterface: // a oneof, with one struct for each member
			for _, held := range c.Types[f.Type].Holds {
				for _, member := range c.Types[c.Held(held)].Fields {
					list = append(list, protoField{Field: member, oneof: f.Name})
				}
			}
		default:
			list = append(list, protoField{Field: f})
		}
	}
	return list
}

func findField(list []protoField, matches func(protoField) bool) *protoField {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return &list[i]
	}
	return nil
}

// compareMessages compares two protobuf messages. It returns false if the rules for ordinary types
// apply instead: if a type is no message, or if both the name of the message and the number of a
// field have changed. Those rules also apply to arguments, because arguments can be JSON, which has
// names instead of numbers.
func (c *comparison) compareMessages(p pathPair) bool {
	old, now := c.Types[p.old], c.Types[p.now]
	if c.forArguments || !isMessage(old) || !now.Message {
		return false
	}
	oldFields, targets := c.protoFields(old), c.protoFields(now)
	renumbered := findField(oldFields, func(f protoField) bool {
		return slices.ContainsFunc(targets, func(g protoField) bool { return g.Name == f.Name && f.Number > 0 && g.Number != f.Number })
	})
	switch isRenamed := old.Text != now.Text; {
	case isRenamed && renumbered != nil: // it is another message, so the rules for structs apply
		return false
	case isRenamed:
		c.warn(p.path, "%s gets the fields of each stored %s by their numbers", now.Text, old.Text)
	}
	sourceByOneof := map[string]protoField{} // for each new oneof, the last old field that goes into it
	for _, f := range oldFields {
		target := c.targetOf(f, targets)
		c.checkTarget(p.path+"."+f.Name, f, oldFields, targets)
		if target == nil {
			continue
		}
		other, isShared := sourceByOneof[target.oneof]
		wereExclusive := f.oneof != "" && f.oneof == other.oneof
		if target.oneof != "" && isShared && !wereExclusive {
			c.refuse(p.path+"."+f.Name, "a stored message can have both this field and %s, but their oneof holds only one: %s", other.Name, remedyNumber)
		}
		sourceByOneof[target.oneof] = f
		c.compareProtoField(p.path+"."+target.Name, f.Type, target.Type)
	}
	return true
}

// targetOf returns the field that receives a stored field, or nil. The name decides if the field
// has kept its shape, and otherwise the number.
func (c *comparison) targetOf(f protoField, targets []protoField) *protoField {
	byName := findField(targets, func(g protoField) bool { return g.Name == f.Name })
	keepsType := byName != nil && c.protoShape(f.Type) == c.protoShape(byName.Type)
	if keepsType || f.Number == 0 {
		return byName
	}
	return findField(targets, func(g protoField) bool { return g.Number == f.Number })
}

// fieldShape is what a field must keep, so that its value follows its name.
type fieldShape struct {
	repeated     bool
	key, element schema.Kind // all numbers have the same element
	message      string
}

func (c *comparison) protoShape(field schema.Ref) (shape fieldShape) {
	element, repeated := c.protoElement(field)
	if t := c.Types[element]; t.Kind == schema.KindMap {
		shape.key = c.Types[t.Key].Kind
		element, _ = c.protoElement(t.Elem)
	}
	t := c.Types[element]
	shape.repeated, shape.element = repeated, t.Kind
	if _, isNumber := numberRanges[t.Kind]; isNumber {
		shape.element = "float64"
	}
	if t.Kind == schema.KindStruct {
		shape.message = t.Text
	}
	return shape
}

// checkTarget refuses or warns if the name and the number of a stored field lead to different new
// fields.
func (c *comparison) checkTarget(path string, f protoField, oldFields, targets []protoField) {
	target := c.targetOf(f, targets)
	// keepsTarget reports whether another old field has the target's name, and goes there too.
	keepsTarget := func(other protoField) bool { return other.Name == target.Name && c.targetOf(other, targets) == target }
	switch {
	case target == nil && f.Number == 0 && len(targets) > 0:
		c.refuse(path, "the field is gone or renamed. The farm that deployed it has not noted its number, so check that no field of another type or meaning has that number")
	case target == nil && slices.ContainsFunc(targets, func(g protoField) bool { return g.Name == f.Name }):
		c.refuse(path, "the field has another number and another type, so it is empty in stored messages: %s", remedyNumber)
	case target == nil, f.Number == 0:
		return // the message keeps the field as unknown, or only its name is known
	case target.Name != f.Name && slices.ContainsFunc(oldFields, keepsTarget):
		c.refuse(path, "the field is gone, and %[1]s has taken its number: give %[1]s its old number, or a name that the message has not used", target.Name)
	case target.Number != f.Number:
		c.warn(path, "the field has another number, and keeps its stored values. If they must follow the number %d, give the field a new name", f.Number)
	}
}

// compareProtoField compares the types of a stored field and its target.
func (c *comparison) compareProtoField(path string, oldField, newField schema.Ref) {
	from, wasRepeated := c.protoElement(oldField)
	to, isRepeated := c.protoElement(newField)
	old, now := c.Types[from], c.Types[to]
	oldRange, wasNumber := protoRange(old.Kind)
	newRange, isNumber := protoRange(now.Kind)
	losesElements := wasRepeated && !isRepeated
	isBoolAsFloat := old.Kind == "bool" && newRange.isFloat
	switch {
	case losesElements, wasNumber != isNumber, !newRange.holds(oldRange), isBoolAsFloat:
		c.refuse(path, "%s cannot hold each stored %s: %s", c.Types[newField].Text, c.Types[oldField].Text, remedyNumber)
	case isMessage(old) && isMessage(now):
		c.enqueue(path, from, to, outsideKey)
	case old.Kind == schema.KindMap && now.Kind == schema.KindMap:
		if mapTypes := (pair{old: from, now: to}); !c.seen[mapTypes] { // a damaged description can have a map of itself
			c.seen[mapTypes] = true
			c.compareProtoField(path+"[key]", old.Key, now.Key)
			c.compareProtoField(path+"[]", old.Elem, now.Elem)
			delete(c.seen, mapTypes)
		}
	case !isNumber && old.Kind != now.Kind && now.Kind != schema.KindSlice: // bytes hold all that is no number
		c.warn(path, "farm cannot check that each stored %s is a valid %s", c.Types[oldField].Text, c.Types[newField].Text)
	}
}

// protoElement returns the type of a field without pointers and repetition. A map stays a map.
func (c *comparison) protoElement(field schema.Ref) (element schema.Ref, repeated bool) {
	behindPointer := func(r schema.Ref) schema.Ref {
		if c.Types[r].Kind == schema.KindPointer {
			return c.Types[r].Elem
		}
		return r
	}
	element = behindPointer(field)
	t := c.Types[element]
	// A slice of bytes is one value.
	if t.Kind == schema.KindSlice && c.Types[t.Elem].Kind != "uint8" {
		return behindPointer(t.Elem), true
	}
	return element, t.Kind == schema.KindMap
}

// protoRange returns the range of a number. For protobuf, a bool is a number too.
func protoRange(k schema.Kind) (n numberRange, isNumber bool) {
	if k == "bool" {
		return numberRange{bits: 1}, true
	}
	n, isNumber = numberRanges[k]
	return n, isNumber
}
