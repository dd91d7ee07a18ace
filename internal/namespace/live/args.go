package live

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strconv"

	"farm/internal/base/text/plainjson"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/value/valuejson"
)

// This file sets the parameters of a called function from one input of the run, which is JSON. The
// parameters are variables of the unit (u.In). fold.go and products.go do the same for the results
// of other tasks.

// fitInputs converts the inputs for the parameters of the function u. For example, the key
// unit_price then fills the field UnitPrice.
func (t *tx) fitInputs(u *unit) {
	if len(u.In) > 0 && slices.ContainsFunc(t.run.Inputs, records.MayNeedFit) {
		t.run.Inputs = records.FitAll(t.run.Inputs, parametersOf(u))
	}
}

// parametersOf describes the parameters of a unit's function for package records.
func parametersOf(u *unit) *records.Type {
	var list []*types.Var
	for _, v := range u.In {
		list = append(list, types.NewParam(token.NoPos, nil, v.Name, v.Type))
	}
	return records.Parameters(types.NewSignatureType(nil, nil, nil, types.NewTuple(list...), nil, false))
}

// setArgs decodes input i into the parameters of the function u.
func (t *tx) setArgs(ctx context.Context, u *unit, i int) error {
	if t.run.Message {
		return t.setMessageArgs(ctx, u)
	}
	if len(u.In) == 0 {
		return nil
	}
	return t.setJSONArgs(ctx, u, t.run.Inputs[i])
}

// setJSONArgs decodes one value for a single parameter, or an array for several.
func (t *tx) setJSONArgs(ctx context.Context, u *unit, input json.RawMessage) error {
	args := []json.RawMessage{input}
	if len(u.In) > 1 {
		list, err := plainjson.SplitArguments(input, len(u.In))
		if err != nil {
			return fmt.Errorf("%w: %w", ns.ErrBadValue, plainjson.UnfitCause(input, err))
		}
		args = list
	}
	if len(args) != len(u.In) {
		return fmt.Errorf("%w: the input has %d arguments, but the function has %d parameters", ns.ErrBadValue, len(args), len(u.In))
	}
	for i, v := range u.In {
		param := t.inst.vars[v.Name]
		param.clear()
		if err := t.setFromJSON(ctx, v, param.value, args[i]); err != nil {
			return fmt.Errorf("%w: %w", ns.ErrBadValue, plainjson.UnfitCause(input, fmt.Errorf("argument %d: %w", i, err)))
		}
	}
	return nil
}

// encodedInput returns input i in the encoding of package codec, or nil if the input is only JSON.
func (t *tx) encodedInput(i int) []byte {
	if i < len(t.run.Encoded) {
		return t.run.Encoded[i]
	}
	return nil
}

// setFromJSON sets a variable from JSON. It calls UnmarshalJSON and UnmarshalText of
// declared types if the engine supports it.
func (t *tx) setFromJSON(ctx context.Context, v cell.Var, to reflect.Value, input []byte) error {
	hasJSONMethods := t.live.jsonMethodsOf(t.env) != nil
	if !hasJSONMethods || !t.inst.eng.CompiledSeesMethods() {
		return valuejson.ReadOptions{Strict: t.run.Strict}.DecodeJSON(v.Type, to, input)
	}
	// First try encoding/json, which calls the methods.
	decodedPtr := reflect.New(to.Type())
	decoded := false
	err := t.inst.eng.CallCompiled(ctx, func() error {
		dec := json.NewDecoder(bytes.NewReader(plainjson.WithAliases(input, to.Type())))
		if t.run.Strict {
			dec.DisallowUnknownFields()
		}
		// In an interface, a number becomes a float64, which would round a long integer.
		// So decode numbers as json.Number, and afterwards turn the short ones into floats.
		if hasLongNumber(input) {
			dec.UseNumber()
			defer func() { convertNumbersToFloats(decodedPtr.Elem()) }()
		}
		decoded = dec.Decode(decodedPtr.Interface()) == nil
		return nil
	})
	if err != nil {
		return err
	}
	if decoded {
		to.Set(decodedPtr.Elem())
		return nil
	}
	// encoding/json has failed. Try package valuejson, which accepts more input, and whose errors
	// do not depend on the Go version.
	opt := valuejson.ReadOptions{Strict: t.run.Strict}
	if !valuejson.HasUnmarshaler(to.Type()) {
		return opt.DecodeJSON(v.Type, to, input)
	}
	decodedPtr.Elem().SetZero()
	if err := t.inst.eng.CallCompiled(ctx, func() error { return opt.DecodeWithMethods(decodedPtr.Elem(), input) }); err != nil {
		return err
	}
	to.Set(decodedPtr.Elem())
	return nil
}

// exactDigits is the number of decimal digits that a float64 always represents exactly.
const exactDigits = 15

// hasLongNumber reports whether text contains more than exactDigits digits in a row.
func hasLongNumber(text []byte) bool {
	digits := 0
	for _, c := range text {
		if c < '0' || c > '9' {
			digits = 0
		} else {
			digits++
			if digits > exactDigits {
				return true
			}
		}
	}
	return false
}

// convertNumbersToFloats replaces each json.Number in an interface by a float64, unless that loses
// digits.
func convertNumbersToFloats(v reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		if v.IsNil() || v.NumMethod() > 0 {
			return
		}
		if n, ok := v.Interface().(json.Number); ok {
			f, err := strconv.ParseFloat(string(n), 64)
			isInteger := !bytes.ContainsAny([]byte(n), ".eE")
			losesDigits := isInteger && strconv.FormatFloat(f, 'f', -1, 64) != string(n)
			if err == nil && !losesDigits {
				v.Set(reflect.ValueOf(f))
			}
			return
		}
		convertNumbersToFloats(v.Elem())
	case reflect.Pointer:
		if !v.IsNil() {
			convertNumbersToFloats(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() < reflect.Array { // bools and numbers contain no interfaces
			return
		}
		for i := range v.Len() {
			convertNumbersToFloats(v.Index(i))
		}
	case reflect.Map:
		for _, k := range v.MapKeys() {
			e := reflect.New(v.Type().Elem()).Elem()
			e.Set(v.MapIndex(k))
			convertNumbersToFloats(e)
			v.SetMapIndex(k, e)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				convertNumbersToFloats(v.Field(i))
			}
		}
	}
}
