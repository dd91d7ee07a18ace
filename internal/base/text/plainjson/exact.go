package plainjson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"farm/internal/base/text/jsonfields"
)

// MarshalExact is like Marshal, but returns an error for text that is not valid UTF-8. Marshal
// replaces its bytes.
func MarshalExact(v any) ([]byte, error) {
	j, err := Marshal(v)
	if err != nil || Replacements(j) == 0 {
		return j, err
	}
	if text, found := invalidText(reflect.ValueOf(v)); found {
		return nil, fmt.Errorf("the text %.60q is not valid UTF-8; use []byte, or convert the text", text)
	}
	return j, nil
}

// Replacements returns how often a JSON text has the character U+FFFD, which encoding/json puts in
// the place of invalid text.
func Replacements(j []byte) int {
	n := bytes.Count(j, []byte("\ufffd"))
	for r, rest := nextEscape(j); r != noEscape; r, rest = nextEscape(rest) {
		if r == utf8.RuneError {
			n++
		}
	}
	return n
}

// ValidText reports whether encoding/json reads all strings of a JSON text unchanged: it is valid
// UTF-8, and each escaped surrogate belongs to a pair.
func ValidText(j []byte) bool {
	for r, rest := nextEscape(j); r != noEscape; r, rest = nextEscape(rest) {
		if !utf16.IsSurrogate(r) {
			continue
		}
		if !bytes.HasPrefix(rest, []byte(`\u`)) {
			return false
		}
		var second rune
		second, rest = nextEscape(rest)
		if utf16.DecodeRune(r, second) == utf8.RuneError {
			return false
		}
	}
	return utf8.Valid(j)
}

const noEscape rune = -1

// nextEscape returns the code of the first escape \uXXXX in a JSON text, and the text after it. The
// code is noEscape if there is none.
func nextEscape(j []byte) (code rune, rest []byte) {
	const size = len(`\u0000`)
	for {
		i := bytes.IndexByte(j, '\\')
		if i < 0 || len(j)-i < size {
			return noEscape, nil
		}
		if j[i+1] == 'u' {
			n, _ := strconv.ParseUint(string(j[i+2:i+size]), 16, 16) // callers refuse invalid JSON
			return rune(n), j[i+size:]
		}
		j = j[i+len(`\n`):] // skip an escape of two bytes
	}
}

// invalidText returns a text in the JSON of v that is not valid UTF-8. Marshal must have accepted
// v, so that v has no cycle.
func invalidText(v reflect.Value) (text string, found bool) {
	refers := v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface
	if !v.IsValid() || (refers && v.IsNil()) {
		return "", false
	}
	switch m := methodsOf(v).(type) {
	case json.Marshaler:
		return "", false
	case encoding.TextMarshaler:
		b, _ := m.MarshalText() // Marshal has got no error
		return string(b), !utf8.Valid(b)
	}
	for _, part := range partsOf(v) {
		if text, found := invalidText(part); found {
			return text, true
		}
	}
	if v.Kind() == reflect.String {
		return v.String(), !utf8.ValidString(v.String())
	}
	return "", false
}

// methodsOf returns the value on which encoding/json looks for the methods of v, or nil.
func methodsOf(v reflect.Value) any {
	switch {
	case !v.CanInterface():
		return nil
	case v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface:
		return v.Addr().Interface()
	}
	return v.Interface()
}

// partsOf returns the values in v that encoding/json writes.
func partsOf(v reflect.Value) (parts []reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return []reflect.Value{v.Elem()}
	case reflect.Map:
		for key, element := range v.Seq2() {
			parts = append(parts, key, element)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			parts = append(parts, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if jsonfields.MayShow(v.Type(), i) {
				parts = append(parts, v.Field(i))
			}
		}
	}
	return parts
}
