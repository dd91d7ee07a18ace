package valuejson

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// The JSON of a result is often all that remains of its value. So it differs from that of
// encoding/json where that would lose data without an error:
//
//   - A struct without fields in JSON is not {} if it has another form. An error and a
//     strings.Builder are their text, and a big.Int or another type whose pointer has a JSON method
//     is the result of that method.
//   - Text that is not valid UTF-8 is an error.
//
// This file has these rules twice: for Writer, which reads encoded values, and for methodWriter,
// which reads values in memory.

// MarshalResult is MarshalWithMethods with the rules of MarshalOptions.Result.
func MarshalResult(v any, maxBytes int) (json.RawMessage, error) {
	return (&methodWriter{maxBytes: maxBytes, isResult: true}).marshal(v)
}

// checkText returns the text. It panics with the error of codec.InvalidText if the text belongs to
// a result and is not valid UTF-8. Export records a loss instead.
func (w *Writer) checkText(text []byte) []byte {
	if w.Options.Result && w.export == nil && !utf8.Valid(text) {
		panic(codec.InvalidText(string(text)))
	}
	return text
}

// fieldlessValue writes a struct that encoding/json would write as {}, if it has another form. It
// reports false for all other values.
func (w *Writer) fieldlessValue(typ int) bool {
	desc, begin := &w.Descs[typ], w.Offset
	switch {
	case desc.Kind != codec.Opaque && desc.Kind != codec.Struct, w.typeInfo(typ).hasExported:
		return false
	case w.specialValue(typ, isAddressable): // it has written the result of a JSON method
		return true
	case desc.Kind == codec.Opaque && isBuilder(desc):
		w.out = plainjson.AppendText(w.out, w.checkText(w.readBlob()))
	// The first field of these errors has their text.
	case len(desc.Fields) > 0 && errorStructs[desc.Pkg+"."+desc.Name]:
		w.value(desc.Fields[0].Type, notAddressable)
		w.Offset = begin
		w.Skip(typ, 0)
	case w.isError(typ):
		w.leaveToMethod(typ, "Error")
	default:
		return false
	}
	return true
}

// isError reports whether a type or its pointer has the method Error.
func (w *Writer) isError(typ int) bool {
	desc := &w.Descs[typ]
	if rt := codec.StdTypes[desc.Pkg+"."+desc.Name]; rt != nil {
		return reflect.PointerTo(rt).Implements(codec.ErrorType)
	}
	return w.hasMethod(typ, isAddressable, "Error")
}

// isStdError reports whether a name, such as "io.EOF", is that of an error variable of the standard
// library.
func isStdError(name string) bool {
	v, known := codec.WellKnownByName[name]
	return known && v.Type().Implements(codec.ErrorType)
}

// text writes a string.
func (w *methodWriter) text(s string) error {
	if w.isResult && !utf8.ValidString(s) {
		return codec.InvalidText(s)
	}
	w.out = plainjson.AppendText(w.out, s)
	return nil
}

// byMethod writes a value whose type has a JSON method.
func (w *methodWriter) byMethod(v reflect.Value) error {
	m, isText := reflect.TypeAssert[encoding.TextMarshaler](v)
	mayBeNull := v.Kind() == reflect.Interface || (v.Kind() == reflect.Pointer && v.IsNil())
	// encoding/json would hide invalid UTF-8 from MarshalText, so call that method here for a
	// result.
	if !w.isResult || !isText || plainjson.WritesJSON(v.Type()) || mayBeNull {
		return w.encodeStandard(v.Interface())
	}
	text, err := m.MarshalText()
	if err != nil {
		return fmt.Errorf("the value cannot be written as JSON: MarshalText of %v: %w", v.Type(), err)
	}
	return w.text(string(text))
}

// fieldlessValue writes a struct without fields in JSON.
func (w *methodWriter) fieldlessValue(v reflect.Value) error {
	if !v.CanAddr() {
		variable := reflect.New(v.Type()).Elem()
		variable.Set(v)
		v = variable
	}
	if plainjson.WritesItself(v.Addr().Type()) {
		return w.byMethod(v.Addr())
	}
	switch x := v.Addr().Interface().(type) {
	case error:
		return w.text(fmt.Sprint(x)) // fmt survives a panic of the method
	case *strings.Builder:
		return w.text(x.String())
	}
	w.out = append(w.out, "{}"...)
	return nil
}
