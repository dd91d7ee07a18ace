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
	edit(m.ProtoReflect(), "", func(field, s string) string {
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
	edit(m.ProtoReflect(), "", func(_, s string) string { return Valid(s) })
	return m
}

// edit replaces each string in m that is not valid UTF-8 by the result of fix. It writes
// only strings that fix changes.
func edit(m protoreflect.Message, path string, fix func(field, s string) string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := path + string(f.Name())
		switch {
		case f.IsMap():
			editMap(f, v.Map(), name, fix)
		case f.IsList():
			editList(f, v.List(), name, fix)
		case f.Message() != nil:
			edit(v.Message(), name+".", fix)
		default:
			if s, changed := fixed(f, v, name, fix); changed {
				m.Set(f, s)
			}
		}
		return true
	})
}

func editList(f protoreflect.FieldDescriptor, list protoreflect.List, path string, fix func(field, s string) string) {
	if f.Message() == nil && f.Kind() != protoreflect.StringKind {
		return
	}
	for i := range list.Len() {
		if f.Message() != nil {
			edit(list.Get(i).Message(), path+".", fix)
		} else if s, changed := fixed(f, list.Get(i), path, fix); changed {
			list.Set(i, s)
		}
	}
}

func editMap(f protoreflect.FieldDescriptor, m protoreflect.Map, path string, fix func(field, s string) string) {
	type entry struct {
		old, key protoreflect.MapKey
		value    protoreflect.Value
	}
	var changes []entry // a map must not change while Range reads it
	m.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		if f.MapValue().Message() != nil {
			edit(v.Message(), path+".", fix)
		}
		key, keyChanged := fixed(f.MapKey(), k.Value(), path, fix)
		value, valueChanged := fixed(f.MapValue(), v, path, fix)
		if keyChanged || valueChanged {
			changes = append(changes, entry{k, key.MapKey(), value})
		}
		return true
	})
	for _, c := range changes {
		m.Clear(c.old)
		m.Set(c.key, c.value)
	}
}

// fixed returns the repaired form of one value, and whether it differs.
func fixed(f protoreflect.FieldDescriptor, v protoreflect.Value, path string, fix func(field, s string) string) (protoreflect.Value, bool) {
	if f.Kind() != protoreflect.StringKind || utf8.ValidString(v.String()) {
		return v, false
	}
	s := fix(path, v.String())
	return protoreflect.ValueOfString(s), s != v.String()
}
