package host

import (
	"encoding"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"sync"

	"farm/internal/base/text/jsonfields"
	"farm/internal/program/unsent"
	"farm/internal/run/program/protocol"
)

// farm.Input and farm.Result use JSON, which drops some fields. Such a field can be a mere cache, so they only warn.

// warned has the warnings that the process has printed.
var warned sync.Map

func warnOnce(format string, args ...any) {
	warning := fmt.Sprintf(format, args...)
	if _, isRepeated := warned.LoadOrStore(warning, true); !isRepeated {
		fmt.Fprintln(os.Stderr, "warning:", warning)
	}
}

// WarnOfDropped names a field with data that the JSON of some arguments lacks. They must have JSON, and so no cycle.
func WarnOfDropped(args []any) {
	if field := droppedValue(reflect.ValueOf(args)); field != "" {
		warnOnce("farm.Input drops the field %s: export it, give it the tag `json:\"-\"`, or send the value with farm.To", field)
	}
}

// encodeAndWarn returns the JSON of a deployed method's result, and names a field with data that it lacks. The process
// serves many callers, so each of them gets the warning.
func (c *caller) encodeAndWarn(v reflect.Value) protocol.Result {
	r := protocol.Result{JSON: c.directResults.JSON(v)}
	if r.JSON == nil {
		r = encode(v, false)
	}
	if r.JSON == nil { // the value can have a cycle
		return r
	}
	if field := droppedValue(v); field != "" {
		fmt.Fprintf(os.Stderr, "warning: the JSON of the result lacks the field %s: export it, give it the tag `json:\"-\"`, or call the method with tasks.Method\n", field)
	}
	return r
}

// warnOfUnsent names a field with data that the tag `farm:"-"` keeps out of an argument or a result.
func warnOfUnsent(what string, v reflect.Value) {
	if warning := unsent.Warning(what, v); warning != "" {
		warnOnce("%s", warning)
	}
}

// warnOfUnfilled names a field of a variable that JSON cannot set.
func warnOfUnfilled(v any) {
	if field := unfilledField(reflect.TypeOf(v), map[reflect.Type]bool{}); field != "" {
		warnOnce("farm.Result cannot set the field %s: export it, give it the tag `json:\"-\"`, or use farm.ExactResult", field)
	}
}

// droppedValue returns the name of a field that JSON does not write although it is not zero, or "".
func droppedValue(v reflect.Value) (name string) {
	if !v.IsValid() || !hasParts(v.Type()) || writesItself(v) {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return droppedValue(v.Elem())
	case reflect.Struct:
		return droppedOfStruct(v)
	}
	if !hasParts(v.Type().Elem()) {
		return ""
	}
	for _, element := range v.Seq2() {
		if name := droppedValue(element); name != "" {
			return name
		}
	}
	return ""
}

func droppedOfStruct(v reflect.Value) string {
	for _, f := range fieldsOf(v.Type()) {
		field, err := v.FieldByIndexErr(f.Path) // fails at a nil pointer to an embedded struct
		switch {
		case err != nil, field.IsZero():
		case isLostData(f):
			return f.Name + " of " + v.Type().String()
		case f.Fate == jsonfields.Shown:
			if name := droppedValue(field); name != "" {
				return name
			}
		}
	}
	return ""
}

// unfilledField returns the name of a field in a type that JSON does not read, or "".
func unfilledField(t reflect.Type, seen map[reflect.Type]bool) string {
	if t == nil || seen[t] || !hasParts(t) || t.Kind() == reflect.Interface || readsItself(t) {
		return ""
	}
	seen[t] = true
	if t.Kind() != reflect.Struct {
		return unfilledField(t.Elem(), seen)
	}
	for _, f := range fieldsOf(t) {
		switch {
		case isLostData(f):
			return f.Name + " of " + t.String()
		case f.Fate == jsonfields.Shown:
			if name := unfilledField(f.Type, seen); name != "" {
				return name
			}
		}
	}
	return ""
}

// knownFields has the results of fieldsOf by their types.
var knownFields sync.Map

func fieldsOf(t reflect.Type) []jsonfields.Field[reflect.Type] {
	fields, known := knownFields.Load(t)
	if !known {
		fields = jsonfields.All(t, jsonfields.Reflected)
		knownFields.Store(t, fields)
	}
	return fields.([]jsonfields.Field[reflect.Type])
}

func isLostData(f jsonfields.Field[reflect.Type]) bool {
	isLeftOut := reflect.StructTag(f.Tag).Get("farm") == "-" || f.Type.PkgPath() == "sync" || f.Type.Size() == 0
	isCacheOfMessage := f.Type.PkgPath() == "google.golang.org/protobuf/internal/impl" || f.Name == "sizeCache"
	return f.IsLost() && !isLeftOut && !isCacheOfMessage
}

func hasParts(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return true
	default:
		return false
	}
}

// writesItself reports whether encoding/json calls a method for a value. It finds the methods of a pointer only with an address.
func writesItself(v reflect.Value) bool {
	t := v.Type()
	if v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func readsItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
