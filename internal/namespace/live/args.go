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

// fitInputs converts the inputs for the parameters of the function u, and prints the warnings about
// them. For example, the key unit_price then fills the field UnitPrice.
func (t *tx) fitInputs(u *unit) {
	if !slices.ContainsFunc(t.run.Inputs, records.MayNeedFit) {
		return
	}
	var notes []string
	t.run.Inputs, notes = records.FitAll(t.run.Inputs, parametersOf(u))
	for _, note := range notes {
		fmt.Fprintln(t.live.opt.Stderr, "warning:", note)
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
	// The inputs are the outputs of commands.
	if t.run.InputType == argv.OutputType {
		return t.setOutputArgs(ctx, u, t.run.Inputs[i])
	}
	if len(u.In) == 1 && (t.run.InputType != "" || len(t.encodedInput(i)) > 0) {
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
		s := t.inst.vars[u.In[0].Name]
		s.clear()
		to = s.v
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
		var list []json.RawMessage
		if err := json.Unmarshal(input, &list); err != nil {
			return fmt.Errorf("%w: the input must be a JSON array with %d arguments: %w", ns.ErrBadValue, len(u.In), err)
		}
		args = list
	}
	if len(args) != len(u.In) {
		return fmt.Errorf("%w: the input has %d arguments, but the function has %d parameters", ns.ErrBadValue, len(args), len(u.In))
	}
	for i, v := range u.In {
		s := t.inst.vars[v.Name]
		s.clear()
		if err := t.setFromJSON(ctx, v, s.v, args[i]); err != nil {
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
	if t.encodedInput(i) == nil && v.Expr != "any" {
		return false, nil
	}
	s := t.inst.vars[v.Name]
	s.clear()
	coder := t.codec(t.env, t.live.lim.Value)
	root := codec.Root{Name: "v", Type: v.Type, Value: s.v}
	types, ok := coder.Engine.(codec.FuncEngine)
	// A parameter of the type any receives a value of the result's original type. Only an engine
	// that is a FuncEngine can find that type by its name.
	held := v.Expr == "any" && t.run.InputType != "" && ok
	if held { // decode into a new variable of that type
		typ, rt, err := types.TypeOf(t.run.InputType)
		if err != nil {
			return false, err
		}
		root.Type, root.Value = typ, reflect.New(rt).Elem()
	}
	if enc := t.encodedInput(i); enc != nil {
		err = coder.Decode(enc, []codec.Root{root})
	} else if held {
		err = valuejson.DecodeJSON(root.Type, root.Value, t.run.Inputs[i])
	} else {
		return false, nil
	}
	if held && err == nil {
		s.v.Set(root.Value)
	}
	if err != nil && len(t.run.Inputs[i]) == 0 {
		return false, fmt.Errorf("%w: a result of type %s does not fit a parameter of type %s, and it cannot be converted through JSON", ns.ErrBadValue, t.run.InputType, v.Expr)
	}
	if err != nil && !held && hasTypeOf(t.encodedInput(i), v) { // JSON would hide the loss
		return false, fmt.Errorf("%w: a result of type %s cannot be restored: %w", ns.ErrBadValue, v.Expr, err)
	}
	return err == nil, nil
}

// hasTypeOf reports whether the type of an encoded value has the same name as that of a variable.
func hasTypeOf(encoded []byte, v cell.Var) bool {
	text, err := codec.TypeString(encoded, 0)
	return err == nil && text == types.TypeString(v.Type, (*types.Package).Name)
}

// setFromJSON sets a variable from JSON. It calls UnmarshalJSON and UnmarshalText of
// declared types if the engine supports it.
func (t *tx) setFromJSON(ctx context.Context, v cell.Var, to reflect.Value, j []byte) error {
	has := t.live.jsonMethodsOf(t.env)
	if has == nil || !t.inst.eng.CompiledSeesMethods() {
		return valuejson.ReadOptions{Strict: t.run.Strict}.DecodeJSON(v.Type, to, j)
	}
	into, decoded := reflect.New(to.Type()), false
	err := t.inst.eng.CallCompiled(ctx, func() error {
		d := json.NewDecoder(bytes.NewReader(plainjson.WithAliases(j, to.Type())))
		if t.run.Strict {
			d.DisallowUnknownFields()
		}
		// In an interface, a number becomes a float64, which would round a long integer.
		// So decode numbers as json.Number, and afterwards turn the short ones into floats.
		if long := hasLongNumber(j); long {
			d.UseNumber()
			defer func() { floatNumbers(into.Elem()) }()
		}
		decoded = d.Decode(into.Interface()) == nil
		return nil
	})
	if err != nil {
		return err
	}
	if decoded {
		to.Set(into.Elem())
		return nil
	}
	// Package valuejson accepts more input than encoding/json, whose errors depend on the Go version.
	opt := valuejson.ReadOptions{Strict: t.run.Strict}
	if !valuejson.HasUnmarshaler(to.Type()) {
		return opt.DecodeJSON(v.Type, to, j)
	}
	into.Elem().SetZero()
	if err := t.inst.eng.CallCompiled(ctx, func() error { return opt.DecodeWithMethods(into.Elem(), j) }); err != nil {
		return err
	}
	to.Set(into.Elem())
	return nil
}

// exactDigits is the number of decimal digits that a float64 always represents exactly.
const exactDigits = 15

// hasLongNumber reports whether j contains more than exactDigits digits in a row.
func hasLongNumber(j []byte) bool {
	n := 0
	for _, c := range j {
		if c < '0' || c > '9' {
			n = 0
		} else {
			n++
			if n > exactDigits {
				return true
			}
		}
	}
	return false
}

// floatNumbers replaces each json.Number in an interface by a float64, unless that loses
// digits.
func floatNumbers(v reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		if v.IsNil() || v.NumMethod() > 0 {
			return
		}
		if n, ok := v.Interface().(json.Number); ok {
			if f, err := strconv.ParseFloat(string(n), 64); err == nil && (bytes.ContainsAny([]byte(n), ".eE") || strconv.FormatFloat(f, 'f', -1, 64) == string(n)) {
				v.Set(reflect.ValueOf(f))
			}
			return
		}
		floatNumbers(v.Elem())
	case reflect.Pointer:
		if !v.IsNil() {
			floatNumbers(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		if k := v.Type().Elem().Kind(); k < reflect.Array { // elements of basic types
			return
		}
		for i := range v.Len() {
			floatNumbers(v.Index(i))
		}
	case reflect.Map:
		for _, k := range v.MapKeys() {
			e := reflect.New(v.Type().Elem()).Elem()
			e.Set(v.MapIndex(k))
			floatNumbers(e)
			v.SetMapIndex(k, e)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				floatNumbers(v.Field(i))
			}
		}
	}
}
