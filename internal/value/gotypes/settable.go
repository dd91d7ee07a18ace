package gotypes

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// The mark InGoForm means that a type has JSON methods which only its program can run. JSON cannot
// change a value of such a type, because it is ambiguous: for "type Cents int64", whose methods use
// dollars, 13 could be cents or dollars. Many types with JSON methods have no such doubt: an enum
// writes names, so a number can only be its stored form. Only the program can tell. So it asks for
// a second mark, such as StatusSettableInGoForm for the type Status, and JSON may set the values of
// a type with both marks.

// settableSuffix follows the name of a type in that mark.
const settableSuffix = "Settable"

// settablePrefix begins the package path with which a type that gets both marks is sent.
const settablePrefix = bypassedPrefix + "settable.json/"

// bypassedPath returns the package path with which the mode Exact sends a type that has JSON
// methods.
func bypassedPath(pl *codec.Plan) string {
	if isSettable(pl.Type) {
		return settablePrefix + pl.Pkg
	}
	return bypassedPrefix + pl.Pkg
}

// marksOf returns the names that get the mark InGoForm for a sent type with the given name in the
// namespace.
func marksOf(sent *codec.Plan, name string) []string {
	switch {
	case strings.HasPrefix(sent.Pkg, settablePrefix):
		return []string{name, name + settableSuffix}
	case isBypassed(sent.Pkg):
		return []string{name}
	}
	return nil
}

// isSettable reports whether a type with JSON methods gets the second mark: the JSON of its own
// methods cannot be mistaken for the stored form of another value.
func isSettable(rt reflect.Type) bool {
	isHidden := func(f reflect.StructField) bool { return !f.IsExported() || f.Anonymous || f.Tag.Get("json") == "-" }
	switch k := codec.ReflectKinds[rt.Kind()]; {
	case isRealKind(k):
		return isIntegerKind(k) && isEnum(rt)
	case valuejson.ImplementsMarshaler(rt):
		return k == codec.String && isEnum(rt)
	case k == codec.Struct: // it has no method that writes JSON, so its JSON must show all fields
		return !slices.ContainsFunc(slices.Collect(rt.Fields()), isHidden)
	}
	return true // it writes its stored form
}

// enums has the results of isEnum by their types.
var enums sync.Map

// isEnum reports whether an integer type writes names, or a string type its own text.
func isEnum(rt reflect.Type) bool {
	if result, known := enums.Load(rt); known {
		return result.(bool)
	}
	test := writesNames
	if rt.Kind() == reflect.String {
		test = writesItsText
	}
	result := test(rt)
	enums.Store(rt, result)
	return result
}

// writesItsText reports whether a string type leaves a sample as it is. A method that encodes,
// masks, trims or folds its text changes the sample. A method that refuses the sample may translate
// the texts that it knows, such as "p" to "paid".
func writesItsText(rt reflect.Type) bool {
	const sample = " Sample text_1"
	j, err := jsonOfSample(rt, sample)
	return err == nil && string(j) == `"`+sample+`"`
}

// writesNames reports whether an integer type writes names. Amounts such as "12.00", "$0" and
// "EUR 0,00" are no names.
func writesNames(rt reflect.Type) bool {
	j, err := jsonOfSample(rt, 0)
	if err != nil || string(j) == "null" { // many enums begin with 1
		j, err = jsonOfSample(rt, 1)
	}
	var name string
	isText := err == nil && strings.HasPrefix(string(j), `"`) && json.Unmarshal(j, &name) == nil
	first, _ := utf8.DecodeRuneInString(name)
	isName := name == "" || unicode.IsLetter(first)
	return isText && isName && !strings.ContainsAny(name, ".,")
}

func jsonOfSample(rt reflect.Type, sample any) (j []byte, err error) {
	defer recoverMethod(&err)
	pointer := reflect.New(rt)
	pointer.Elem().Set(reflect.ValueOf(sample).Convert(rt))
	return json.Marshal(pointer.Interface())
}
