package valuejson

import (
	"bytes"
	"encoding/json"
	"go/types"
	"reflect"
	"strconv"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// The inputs and results of a map job are often single numbers, texts or booleans. This file
// converts between their JSON and their variables without the detour through a unit, the
// codec's encoding of a variable.

// isPredeclared reports whether a type is a predeclared basic one, which has no methods.
func isPredeclared(p *codec.Plan) bool {
	return p.Kind <= codec.String && p.ID == codec.KindNames[p.Kind]
}

// setBasic sets v, a variable of a predeclared type, from JSON in its usual notation. It reports
// false for any other text, also for a wrong one, and then leaves v unchanged.
func setBasic(v reflect.Value, text []byte) bool {
	if !v.CanSet() || !plainjson.Valid(text) {
		return false
	}
	switch kind := v.Kind(); {
	case v.CanInt():
		if n, err := strconv.ParseInt(string(text), 10, v.Type().Bits()); err == nil {
			v.SetInt(n)
			return true
		}
	case v.CanUint():
		if n, err := strconv.ParseUint(string(text), 10, v.Type().Bits()); err == nil {
			v.SetUint(n)
			return true
		}
	case v.CanFloat():
		if f, err := strconv.ParseFloat(string(text), v.Type().Bits()); err == nil {
			v.SetFloat(f)
			return true
		}
	case kind == reflect.Bool && (string(text) == "true" || string(text) == "false"):
		v.SetBool(text[0] == 't')
		return true
	case kind == reflect.String && isUnescapedString(text):
		v.SetString(string(text[1 : len(text)-1]))
		return true
	}
	return false
}

// isUnescapedString reports whether valid JSON is a string whose content stands literally between
// its quotes.
func isUnescapedString(text []byte) bool {
	return text[0] == '"' && text[len(text)-1] == '"' && bytes.IndexByte(text, '\\') < 0 && utf8.Valid(text)
}

// MarshalBasic returns the JSON of a variable of static type typ, as Encode and MarshalExact do
// together. It reports false unless the type is predeclared, the JSON is exact, and both the JSON
// and the unit certainly have at most maxBytes. If typ is nil, the type follows from v.
func MarshalBasic(typ types.Type, v reflect.Value, maxBytes int) (out json.RawMessage, ok bool) {
	const unitOverhead = 64                                                  // more than the header of a unit and the longest number together
	isSupported := v.Kind() <= reflect.Float64 || v.Kind() == reflect.String // bool, integers, floats, string
	if !isSupported || !isPredeclared(codec.PlanOf(typ, v.Type())) {
		return nil, false
	}
	var buf [32]byte
	switch {
	case v.CanInt():
		out = bytes.Clone(strconv.AppendInt(buf[:0], v.Int(), 10))
	case v.CanUint():
		out = bytes.Clone(strconv.AppendUint(buf[:0], v.Uint(), 10))
	case v.CanFloat():
		out = bytes.Clone(plainjson.AppendFloat(buf[:0], v.Float(), v.Type().Bits()))
		if out[0] == '"' { // NaN or an infinity, which is written as a string
			return nil, false
		}
	case v.Kind() == reflect.Bool:
		out = strconv.AppendBool(nil, v.Bool())
	case v.Len() <= maxBytes: // a string
		out = plainjson.AppendText(make([]byte, 0, v.Len()+len(`""`)), v.String())
		if bytes.Contains(out, []byte(`\ufffd`)) { // not UTF-8
			return nil, false
		}
	}
	return out, out != nil && len(out)+unitOverhead <= maxBytes
}
