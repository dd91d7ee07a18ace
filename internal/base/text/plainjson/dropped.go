package plainjson

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/base/text/jsonfields"
)

// JSON leaves out some fields of a struct, above all the unexported ones. This file finds the data
// that is lost in that way. The functions do not detect cycles, so callers must pass only values
// that have been marshalled or decoded.

// CheckWritten returns an error if the JSON of a value lacks a field with data.
func CheckWritten(v reflect.Value) error { return droppedFields.check(v, "JSON would drop") }

// CheckArguments is CheckWritten for the arguments of a call.
func CheckArguments(args []any) error { return CheckWritten(reflect.ValueOf(args)) }

// CheckResult returns an error if a result contains a struct with data of which JSON shows nothing,
// as when all its fields are unexported. j is the JSON of the result.
func CheckResult(v reflect.Value, j []byte) error {
	if !bytes.Contains(j, []byte("{}")) {
		return nil
	}
	return emptiedStructs.check(v, "the JSON of the result would have only {} for")
}

// CheckDecoded checks a value that was decoded from JSON. It returns an error if the value has a
// field that JSON cannot set, because the original may have had data there.
func CheckDecoded(v any) error { return unsettableFields.check(reflect.ValueOf(v), "JSON cannot set") }

func (s lossSearch) check(v reflect.Value, problem string) error {
	if field := s.find(v); field != "" {
		return fmt.Errorf("%s the field %s: export it, or give it the tag `json:\"-\"`", problem, field)
	}
	return nil
}

// lossSearch finds a field that JSON leaves out.
type lossSearch struct {
	hasMethod func(reflect.Value) bool // a method decides the JSON of the value
	// isLoss reports whether a field that JSON leaves out is a loss, given all fields of its struct.
	isLoss func(field reflect.Value, all []jsonField) bool
}

type jsonField = jsonfields.Field[reflect.Type]

var (
	// droppedFields finds a field with data.
	droppedFields = lossSearch{hasMethod: writesItself, isLoss: func(field reflect.Value, _ []jsonField) bool { return !field.IsZero() }}
	// emptiedStructs finds such a field in a struct whose JSON has no field at all.
	emptiedStructs = lossSearch{hasMethod: hasFormInResults, isLoss: func(field reflect.Value, all []jsonField) bool {
		return !field.IsZero() && !slices.ContainsFunc(all, func(f jsonField) bool { return f.Fate == jsonfields.Shown })
	}}
	// unsettableFields finds any field that JSON leaves out, even a zero one.
	unsettableFields = lossSearch{hasMethod: readsItself, isLoss: func(reflect.Value, []jsonField) bool { return true }}
)

// find returns the name of the first field in v that is a loss, or "".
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
	all := FieldsOf(v.Type())
	for _, f := range all {
		field, err := v.FieldByIndexErr(f.Path)
		if err != nil { // the field lies behind a nil pointer to an embedded struct
			continue
		}
		if isLostData(f) && s.isLoss(field, all) {
			return f.Name + " of " + v.Type().String()
		}
		if f.Fate == jsonfields.Shown {
			if name := s.find(field); name != "" {
				return name
			}
		}
	}
	return ""
}

// knownFields has the results of FieldsOf by their types.
var knownFields sync.Map

// FieldsOf is jsonfields.All with the declared tags, and without the state of embedded locks.
// Callers must not change the list.
func FieldsOf(t reflect.Type) []jsonfields.Field[reflect.Type] {
	fields, known := knownFields.Load(t)
	if !known {
		isInLock := func(f jsonField) bool { // such as the state of an embedded sync.Mutex
			return len(f.Path) > 1 && t.FieldByIndex(f.Path[:len(f.Path)-1]).Type.PkgPath() == "sync"
		}
		fields = slices.DeleteFunc(jsonfields.All(t, declaredShape), isInLock)
		knownFields.Store(t, fields)
	}
	return fields.([]jsonField)
}

// declaredShape returns the shape of a type with the tags that the user wrote. The struct of a cell
// can have other tags at run time.
func declaredShape(t reflect.Type) jsonfields.Shape[reflect.Type] {
	s := jsonfields.Reflected(t)
	for i, f := range s.Fields {
		s.Fields[i].Tag = celljson.DeclaredTag(reflect.StructTag(f.Tag))
	}
	return s
}

// isLostData reports whether JSON lacks a field that can hold data of the user. Locks, empty types,
// fields with the tag `farm:"-"` and the internal state of protobuf messages hold none.
func isLostData(f jsonField) bool {
	isLeftOut := reflect.StructTag(f.Tag).Get("farm") == "-" || f.Type.PkgPath() == "sync" || f.Type.Size() == 0
	isStateOfMessage := f.Type.PkgPath() == "google.golang.org/protobuf/internal/impl" || f.Name == "sizeCache" || f.Name == "unknownFields"
	return f.IsLost() && !isLeftOut && !isStateOfMessage
}

// hasParts reports whether the values of a type can contain or point to other values.
func hasParts(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return true
	default:
		return false
	}
}

// writesItself reports whether encoding/json calls a method for a value. It finds the methods of a
// pointer only with an address.
func writesItself(v reflect.Value) bool {
	t := v.Type()
	if v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		t = reflect.PointerTo(t)
	}
	return WritesItself(t)
}

// hasFormInResults is writesItself for the JSON of results, which also has the text of an error and
// the digits of a big.Int.
func hasFormInResults(v reflect.Value) bool {
	p := reflect.PointerTo(v.Type())
	return writesItself(v) || WritesItself(p) || p.Implements(reflect.TypeFor[error]()) || v.Type() == reflect.TypeFor[strings.Builder]()
}

func readsItself(v reflect.Value) bool { return ReadsItself(v.Type()) }
