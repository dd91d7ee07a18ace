package live

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strconv"

	"farm/internal/base/text/plainjson"
	"farm/internal/command/argv"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file sets the parameters of a called function from one input of the run. The parameters are
// variables of the unit (u.In). An input is JSON, and can also have an exact form in the encoding
// of package codec. setArgs chooses among the forms.

// fitInputs converts the inputs for the parameters of the function u, and prints the warnings about
// them. For example, the key unit_price then fills the field UnitPrice.
func (t *tx) fitInputs(u *unit) {
	if !slices.ContainsFunc(t.run.Inputs, records.MayNeedFit) {
		return
	}
	var warnings []string
	t.run.Inputs, warnings = records.FitAll(t.run.Inputs, parametersOf(u))
	for _, warning := range warnings {
		fmt.Fprintln(t.live.opt.Stderr, "warning:", warning)
	}
}

// setArgs decodes input i into the parameters of the function u.
func (t *tx) setArgs(ctx context.Context, u *unit, i int) error {
	if t.run.Message {
		return t.setMessageArgs(ctx, u)
	}
	if len(u.In) == 0 {
		return nil
	}
	if t.run.InputType == argv.OutputType { // the inputs are the outputs of commands
		return t.setOutputArgs(ctx, u, t.run.Inputs[i])
	}
	hasGoType := t.run.InputType != "" || len(t.encodedInput(i)) > 0
	if len(u.In) == 1 && hasGoType {
		if done, err := t.setEncodedArg(u.In[0], i); done || err != nil {
			return err
		}
	}
	return t.setJSONArgs(ctx, u, t.run.Inputs[i])
}

// setOutputArgs sets the parameters of a fold from the result of a command.
func (t *tx) setOutputArgs(ctx context.Context, u *unit, result json.RawMessage) error {
	var to reflect.Value
	if len(u.In) == 1 {
		param := t.inst.vars[u.In[0].Name]
		param.clear()
		to = param.value
	}
	err := argv.ReadOutput(result, to, func(j []byte) error { return t.setJSONArgs(ctx, u, j) })
	if err != nil && !errors.Is(err, ns.ErrBadValue) {
		err = fmt.Errorf("%w: %w", ns.ErrBadValue, err)
	}
	return err
}

// setJSONArgs decodes one value for a single parameter, or an array for several.
func (t *tx) setJSONArgs(ctx context.Context, u *unit, input json.RawMessage) error {
	args := []json.RawMessage{input}
	if len(u.In) > 1 {
		list, err := plainjson.SplitArguments(input, len(u.In))
		if err != nil {
			return fmt.Errorf("%w: %w", ns.ErrBadValue, err)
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
			return fmt.Errorf("%w: argument %d: %w", ns.ErrBadValue, i, err)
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

// setEncodedArg sets a parameter from the result of another task, which kept its Go type.
// done is false if the types differ; the caller then converts the value through JSON.
func (t *tx) setEncodedArg(v cell.Var, i int) (done bool, err error) {
	encoded, isAny := t.encodedInput(i), v.Expr == "any"
	if encoded == nil && !isAny {
		return false, nil
	}
	param := t.inst.vars[v.Name]
	param.clear()
	coder := t.codec(t.env, t.live.lim.Value)
	root := codec.Root{Name: "v", Type: v.Type, Value: param.value}
	engine, findsTypes := coder.Engine.(codec.FuncEngine)
	// A parameter of the type any receives a value of the result's original type. Only an engine
	// that is a FuncEngine can find that type by its name.
	keepsResultType := isAny && t.run.InputType != "" && findsTypes
	if keepsResultType { // decode into a new variable of that type
		typ, rt, err := engine.TypeOf(t.run.InputType)
		if err != nil {
			return false, err
		}
		root.Type, root.Value = typ, reflect.New(rt).Elem()
	}
	switch {
	case encoded != nil:
		err = coder.Decode(encoded, []codec.Root{root})
	case keepsResultType:
		err = valuejson.DecodeJSON(root.Type, root.Value, t.run.Inputs[i])
	default:
		return false, nil
	}
	if err == nil {
		if keepsResultType {
			param.value.Set(root.Value)
		}
		return true, nil
	}

	// Decoding has failed, so see whether the caller may try the JSON.
	if len(t.run.Inputs[i]) == 0 {
		return false, fmt.Errorf("%w: a result of type %s does not fit a parameter of type %s, and it cannot be converted through JSON", ns.ErrBadValue, t.run.InputType, v.Expr)
	}
	if !keepsResultType && hasTypeOf(encoded, v) { // JSON would silently drop what failed to decode
		return false, fmt.Errorf("%w: a result of type %s cannot be restored: %w", ns.ErrBadValue, v.Expr, err)
	}
	return false, nil
}

// hasTypeOf reports whether the type of an encoded value has the same name as that of a variable.
func hasTypeOf(encoded []byte, v cell.Var) bool {
	text, err := codec.TypeString(encoded, 0)
	return err == nil && text == types.TypeString(v.Type, (*types.Package).Name)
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
