package value

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
)

// The JSON of a result is often all that remains of its value. So it differs from that of encoding/json where that
// would lose data without an error:
//
//   - A struct without fields in JSON is not {} if it has another form. An error and a strings.Builder are their
//     text, and a big.Int or another type whose pointer has a JSON method is the result of that method.
//   - Text that is not valid UTF-8 is an error.

// MarshalResult is MarshalWithMethods with the rules of MarshalOptions.Result.
func MarshalResult(v any, maxBytes int) (json.RawMessage, error) {
	return marshalReflected(v, maxBytes, true)
}

// textError is the error for text in a result that is not valid UTF-8.
type textError struct{ text string }

func (e *textError) Error() string {
	const context = 20 // bytes before and after the first invalid one
	at := 0
	for at < len(e.text) {
		r, size := utf8.DecodeRuneInString(e.text[at:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	return fmt.Sprintf("the value cannot be written as JSON: the text %q is not valid UTF-8; use []byte, or convert the text",
		e.text[max(at-context, 0):min(at+context, len(e.text))])
}

// checkText panics with a *textError if a result cannot have the text.
func (w *jsonWriter) checkText(text []byte) []byte {
	if w.opt.Result && w.export == nil && !utf8.Valid(text) {
		panic(&textError{string(text)})
	}
	return text
}

// emptiedValue writes a struct that encoding/json would write as {}, if it has another form. It reports false for
// all other values.
func (w *jsonWriter) emptiedValue(t int) bool {
	d, begin := &w.descs[t], w.off
	switch {
	case d.kind != kOpaque && d.kind != kStruct, len(w.typeInfo(t).fields) > 0:
		return false
	case w.specialValue(t, true):
	case d.kind == kOpaque && isBuilder(d):
		w.out = plainjson.AppendText(w.out, w.checkText(w.bytes(w.count(1))))
	case len(d.fields) > 0 && errorStructs[d.pkg+"."+d.name]:
		w.value(d.fields[0].typ, false)
		w.off = begin
		w.skip(t, 0)
	case w.isError(t):
		w.leaveToMethod(t, "Error")
	default:
		return false
	}
	return true
}

// isError reports whether a type or its pointer has the method Error.
func (w *jsonWriter) isError(t int) bool {
	d := &w.descs[t]
	if rt := stdTypes[d.pkg+"."+d.name]; rt != nil {
		return reflect.PointerTo(rt).Implements(errorType)
	}
	return w.hasMethod(t, true, "Error")
}

// isStdError reports whether the name of a pointer belongs to an error of the standard library.
func isStdError(name string) bool {
	v, known := wellKnownByName[name]
	return known && v.Type().Implements(errorType)
}

// text writes a string.
func (w *methodWriter) text(s string) error {
	if w.result && !utf8.ValidString(s) {
		return &textError{s}
	}
	w.out = plainjson.AppendText(w.out, s)
	return nil
}

// byMethod writes a value whose type has a JSON method.
func (w *methodWriter) byMethod(v reflect.Value) error {
	m, isText := reflect.TypeAssert[encoding.TextMarshaler](v)
	if !w.result || !isText || v.Type().Implements(jsonMarshaler) || v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer && v.IsNil() {
		return w.standard(v.Interface())
	}
	text, err := m.MarshalText()
	if err != nil {
		return fmt.Errorf("the value cannot be written as JSON: MarshalText of %v: %w", v.Type(), err)
	}
	return w.text(string(text))
}

// emptiedValue writes a struct without fields in JSON.
func (w *methodWriter) emptiedValue(v reflect.Value) error {
	if !v.CanAddr() {
		variable := reflect.New(v.Type()).Elem()
		variable.Set(v)
		v = variable
	}
	if marshalsItself(v.Addr().Type()) {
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
