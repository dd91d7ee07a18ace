package text

import (
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Check returns an error if a string in m is not valid UTF-8. The error names the field
// and quotes the string.
func Check(m proto.Message) (err error) {
	fixMessage(m.ProtoReflect(), "", func(field, s string) string {
		if err == nil {
			err = fmt.Errorf("%s is not valid UTF-8: %.100q", field, s)
		}
		return s
	})
	return err
}

// Repair returns a copy of m in which every string is valid UTF-8. See Valid.
func Repair(m proto.Message) proto.Message {
	m = proto.Clone(m)
	fixMessage(m.ProtoReflect(), "", func(_, s string) string { return Valid(s) })
	return m
}

// fixMessage replaces each string in m that is not valid UTF-8 by the result of fix. It writes
// only strings that fix changes. path is the prefix for the names of fields, such as "task.".
func fixMessage(m protoreflect.Message, path string, fix func(field, s string) string) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := path + string(field.Name())
		switch {
		case field.IsMap():
			fixMap(field, v.Map(), name, fix)
		case field.IsList():
			fixList(field, v.List(), name, fix)
		case field.Message() != nil:
			fixMessage(v.Message(), name+".", fix)
		default:
			if s, changed := fixValue(field, v, name, fix); changed {
				m.Set(field, s)
			}
		}
		return true
	})
}

func fixList(field protoreflect.FieldDescriptor, list protoreflect.List, path string, fix func(field, s string) string) {
	if field.Message() == nil && field.Kind() != protoreflect.StringKind {
		return
	}
	for i := range list.Len() {
		if field.Message() != nil {
			fixMessage(list.Get(i).Message(), path+".", fix)
		} else if s, changed := fixValue(field, list.Get(i), path, fix); changed {
			list.Set(i, s)
		}
	}
}

func fixMap(field protoreflect.FieldDescriptor, m protoreflect.Map, path string, fix func(field, s string) string) {
	type entry struct {
		old, key protoreflect.MapKey
		value    protoreflect.Value
	}
	var changes []entry // a map must not change while Range reads it
	m.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		if field.MapValue().Message() != nil {
			fixMessage(v.Message(), path+".", fix)
		}
		key, keyChanged := fixValue(field.MapKey(), k.Value(), path, fix)
		value, valueChanged := fixValue(field.MapValue(), v, path, fix)
		if keyChanged || valueChanged {
			changes = append(changes, entry{old: k, key: key.MapKey(), value: value})
		}
		return true
	})
	for _, c := range changes {
		m.Clear(c.old)
		m.Set(c.key, c.value)
	}
}

// fixValue returns the repaired form of one value, and whether it differs.
func fixValue(field protoreflect.FieldDescriptor, v protoreflect.Value, path string, fix func(field, s string) string) (protoreflect.Value, bool) {
	if field.Kind() != protoreflect.StringKind || utf8.ValidString(v.String()) {
		return v, false
	}
	s := fix(path, v.String())
	return protoreflect.ValueOfString(s), s != v.String()
}
