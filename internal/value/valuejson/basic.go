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
// converts between their JSON and their variables without a unit in between.

// isPredeclared reports whether a type is a predeclared basic one, which has no methods.
func isPredeclared(p *codec.Plan) bool {
	return p.Kind <= codec.String && p.ID == codec.KindNames[p.Kind]
}

// setBasic sets v, a variable of a predeclared type, from JSON in its usual notation. It reports
// false for any other text, also for a wrong one, and then leaves v unchanged.
func setBasic(v reflect.Value, j []byte) bool {
	if !v.CanSet() || !plainjson.Valid(j) {
		return false
	}
	switch k := v.Kind(); {
	case v.CanInt():
		if n, err := strconv.ParseInt(string(j), 10, v.Type().Bits()); err == nil {
			v.SetInt(n)
			return true
		}
	case v.CanUint():
		if n, err := strconv.ParseUint(string(j), 10, v.Type().Bits()); err == nil {
			v.SetUint(n)
			return true
		}
	case v.CanFloat():
		if f, err := strconv.ParseFloat(string(j), v.Type().Bits()); err == nil {
			v.SetFloat(f)
			return true
		}
	case k == reflect.Bool && (string(j) == "true" || string(j) == "false"):
		v.SetBool(j[0] == 't')
		return true
	case k == reflect.String && j[0] == '"' && j[len(j)-1] == '"' && bytes.IndexByte(j, '\\') < 0 && utf8.Valid(j):
		v.SetString(string(j[1 : len(j)-1]))
		return true
	}
	return false
}

// MarshalBasic returns the JSON of a variable of static type typ, as Encode and MarshalExact do
// together. It reports false unless the type is predeclared, the JSON is exact, and both the JSON
// and the unit certainly have at most maxBytes. If typ is nil, the type follows from v.
func MarshalBasic(typ types.Type, v reflect.Value, maxBytes int) (j json.RawMessage, ok bool) {
	const unitOverhead = 64 // more than the header of a unit and the longest number together
	// The kinds up to Float64 are bool, the integers and the floats.
	if k := v.Kind(); (k > reflect.Float64 && k != reflect.String) || !isPredeclared(codec.PlanOf(typ, v.Type())) {
		return nil, false
	}
	var buf [32]byte
	switch {
	case v.CanInt():
		j = bytes.Clone(strconv.AppendInt(buf[:0], v.Int(), 10))
	case v.CanUint():
		j = bytes.Clone(strconv.AppendUint(buf[:0], v.Uint(), 10))
	case v.CanFloat():
		j = bytes.Clone(plainjson.AppendFloat(buf[:0], v.Float(), v.Type().Bits()))
		if j[0] == '"' { // not finite
			return nil, false
		}
	case v.Kind() == reflect.Bool:
		j = strconv.AppendBool(nil, v.Bool())
	case v.Len() <= maxBytes: // a string
		j = plainjson.AppendText(make([]byte, 0, v.Len()+len(`""`)), v.String())
		if bytes.Contains(j, []byte(`\ufffd`)) { // not UTF-8
			return nil, false
		}
	}
	return j, j != nil && len(j)+unitOverhead <= maxBytes
}
