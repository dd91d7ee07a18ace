package host

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"sync"

	"farm/internal/base/text/jsonfields"
	"farm/internal/run/program/protocol"
)

// JSON leaves out some fields of a struct, above all the unexported ones. This file finds the data that is lost in that way.

// CheckInput returns an error if the JSON of some arguments lacks data. They must have JSON, and so no cycle.
func CheckInput(args []any) error {
	if field := unwritten.find(reflect.ValueOf(args)); field != "" {
		return fmt.Errorf("JSON would drop the field %s: export it, give it the tag `json:\"-\"`, or send the value with farm.To", field)
	}
	return nil
}

// checkDecoded returns an error if a value that JSON has set has a field that JSON cannot set. Nothing tells
// whether the original had data there.
func checkDecoded(v any) error {
	if field := unread.find(reflect.ValueOf(v)); field != "" {
		return fmt.Errorf("farm.Result cannot set the field %s: export it, give it the tag `json:\"-\"`, or use farm.ExactResult", field)
	}
	return nil
}

// encodeForCaller returns the JSON of a deployed method's result. Unexported fields beside exported ones can be
// private on purpose, so the output only names them. If JSON has nothing but {} for some data, the call fails.
func (c *caller) encodeForCaller(v reflect.Value) protocol.Result {
	r := protocol.Result{JSON: c.directResults.JSON(v)}
	if r.JSON == nil {
		r = encode(v, false)
	}
	if r.JSON == nil { // the value can have a cycle
		return r
	}
	field := unwritten.find(v)
	if field == "" {
		return r
	}
	const text = "the JSON of the result lacks the field %s: export it, give it the tag `json:\"-\"`, or call the method with tasks.Method"
	if only := emptied.find(v); only != "" && bytes.Contains(r.JSON, []byte("{}")) { // an error has its text instead
		return protocol.Result{Error: clip(fmt.Sprintf(text, only))}
	}
	fmt.Fprintf(os.Stderr, "warning: "+text+"\n", field)
	return r
}

// lossSearch finds a field that JSON leaves out.
type lossSearch struct {
	hasMethod func(reflect.Value) bool // a method decides the JSON of the value
	// counts reports whether such a field is a loss, given all fields of its struct.
	counts func(field reflect.Value, all []jsonField) bool
}

type jsonField = jsonfields.Field[reflect.Type]

var (
	// unwritten finds a field with data.
	unwritten = lossSearch{writesItself, func(field reflect.Value, _ []jsonField) bool { return !field.IsZero() }}
	// emptied finds such a field in a struct whose JSON has no field at all.
	emptied = lossSearch{writesItself, func(field reflect.Value, all []jsonField) bool {
		return !field.IsZero() && !slices.ContainsFunc(all, func(f jsonField) bool { return f.Fate == jsonfields.Shown })
	}}
	// unread finds any field.
	unread = lossSearch{readsItself, func(reflect.Value, []jsonField) bool { return true }}
)

// find returns the name of the field, or "".
func (s lossSearch) find(v reflect.Value) (name string) {
	if !v.IsValid() || !hasParts(v.Type()) || s.hasMethod(v) {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return s.find(v.Elem())
	case reflect.Struct:
		return s.findInStruct(v)
	}
	if !hasParts(v.Type().Elem()) {
		return ""
	}
	for _, element := range v.Seq2() {
		if name := s.find(element); name != "" {
			return name
		}
	}
	return ""
}

func (s lossSearch) findInStruct(v reflect.Value) string {
	all := fieldsOf(v.Type())
	for _, f := range all {
		field, err := v.FieldByIndexErr(f.Path) // fails at a nil pointer to an embedded struct
		switch {
		case err != nil:
		case isLostData(f) && s.counts(field, all):
			return f.Name + " of " + v.Type().String()
		case f.Fate == jsonfields.Shown:
			if name := s.find(field); name != "" {
				return name
			}
		}
	}
	return ""
}

// knownFields has the results of fieldsOf by their types.
var knownFields sync.Map

func fieldsOf(t reflect.Type) []jsonField {
	fields, known := knownFields.Load(t)
	if !known {
		isInLock := func(f jsonField) bool { // as the state of an embedded sync.Mutex is
			return len(f.Path) > 1 && t.FieldByIndex(f.Path[:len(f.Path)-1]).Type.PkgPath() == "sync"
		}
		fields = slices.DeleteFunc(jsonfields.All(t, jsonfields.Reflected), isInLock)
		knownFields.Store(t, fields)
	}
	return fields.([]jsonField)
}

func isLostData(f jsonField) bool {
	isLeftOut := reflect.StructTag(f.Tag).Get("farm") == "-" || f.Type.PkgPath() == "sync" || f.Type.Size() == 0
	isStateOfMessage := f.Type.PkgPath() == "google.golang.org/protobuf/internal/impl" || f.Name == "sizeCache" || f.Name == "unknownFields"
	return f.IsLost() && !isLeftOut && !isStateOfMessage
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

func readsItself(v reflect.Value) bool {
	p := reflect.PointerTo(v.Type())
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
