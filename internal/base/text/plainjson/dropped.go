package plainjson

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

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

// CheckResult is CheckWritten for the result of a function, whose JSON also has the text of an error.
func CheckResult(v reflect.Value) error {
	return droppedFromResults.check(v, "the JSON of the result would drop")
}

// CheckNotEmptied returns an error if a result contains a struct with data of which JSON shows
// nothing, as when all its fields are unexported. j is the JSON of the result.
func CheckNotEmptied(v reflect.Value, j []byte) error {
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
		return lostField(problem, field)
	}
	return nil
}

// ExportAdvice ends the error about a field whose data JSON would lose.
const ExportAdvice = "export it, or give it the tag `json:\"-\"`"

func lostField(problem, field string) error {
	return fmt.Errorf("%s the field %s: %s", problem, field, ExportAdvice)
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
	// droppedFromResults finds the same in a result.
	droppedFromResults = lossSearch{hasMethod: hasFormInResults, isLoss: droppedFields.isLoss}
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

// CheckResultType returns an error if the JSON of a result can lack a field with data. It looks only
// at the structs for which isOwn reports true.
func CheckResultType(t reflect.Type, isOwn func(reflect.Type) bool) error {
	seen := map[reflect.Type]bool{}
	for pending := []reflect.Type{t}; len(pending) > 0; pending = pending[1:] {
		t := pending[0]
		if seen[t] || !hasParts(t) || t.Kind() == reflect.Interface || hasFormInResults(reflect.Zero(t)) {
			continue
		}
		seen[t] = true
		if t.Kind() != reflect.Struct {
			pending = append(pending, t.Elem())
			continue
		}
		for _, f := range FieldsOf(t) {
			owner := t
			if len(f.Path) > 1 { // the field belongs to an embedded struct
				owner = t.FieldByIndex(f.Path[:len(f.Path)-1]).Type
			}
			if f.Fate == jsonfields.Shown {
				pending = append(pending, f.Type)
			} else if isLostData(f) && isOwn(owner) {
				return lostField("JSON drops", f.Name+" of "+t.String())
			}
		}
	}
	return nil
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

// HasNamedZone reports whether a time is in a zone such as Europe/Berlin, of which JSON keeps only the
// offset.
func HasNamedZone(t time.Time) bool {
	name := t.Location().String()
	return name != "" && name != "UTC" && name != "Local"
}
