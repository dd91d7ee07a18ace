package live

import (
	"context"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"reflect"

	"farm/internal/command/argv"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// The inputs of a fold are the results of other tasks. A result is JSON, and also has an exact form
// in the encoding of package codec if the JSON lacks something. Parameters of the result's types get
// the exact form. All others get the JSON by the rules of a stage.

// foldInputs converts the results for the parameters of a fold.
type foldInputs struct {
	values     *records.Values
	parameters *records.Type
}

func newFoldInputs(run *ns.Run, u *unit) *foldInputs {
	return &foldInputs{values: records.NewValues(records.ValueOptions{Strict: run.Strict, MayLackKeys: !run.NeedsKeys}), parameters: parametersOf(u)}
}

// setFoldArgs sets the parameters of a fold from input i.
func (b *batch) setFoldArgs(ctx context.Context, i int) error {
	if len(b.unit.In) == 0 {
		return nil
	}
	err := b.readResult(ctx, i)
	if err != nil && !errors.Is(err, ns.ErrBadValue) {
		err = fmt.Errorf("%w: %w", ns.ErrBadValue, err)
	}
	return err
}

// readResult is setFoldArgs for a function with parameters.
func (b *batch) readResult(ctx context.Context, i int) error {
	in, result := b.unit.In, b.run.Inputs[i]
	readJSON := func(j []byte) error {
		fitted, err := b.fold.values.Fit(j, b.fold.parameters)
		if err != nil {
			return fmt.Errorf("the result %w", err)
		}
		return b.setJSONArgs(ctx, b.unit, fitted)
	}
	if b.run.InputType == argv.OutputType { // the result is the output of a command
		var plain reflect.Value
		if len(in) == 1 {
			param := b.inst.vars[in[0].Name]
			param.clear()
			plain = param.value
		}
		return argv.ReadOutput(result, plain, readJSON)
	}
	encoded := b.encodedInput(i)
	if len(in) == 1 && (b.run.InputType != "" || len(encoded) > 0) {
		if done, err := b.setEncodedArg(in[0], i); done || err != nil {
			return err
		}
	}
	if len(in) > 1 && b.setTuple(encoded) {
		return nil
	}
	if len(result) == 0 {
		return errors.New("the result has no JSON, so the fold must take its own types")
	}
	if err := readJSON(result); err != nil || len(encoded) == 0 {
		return err
	}
	for _, v := range in {
		argument := codec.Root{Name: "argument", Type: v.Type, Value: b.inst.vars[v.Name].value}
		if err := gotypes.Complete(b.codec(b.env, b.live.lim.Value), encoded, argument); err != nil {
			return err
		}
	}
	return nil
}

// tupleOf returns a gotypes.Tuple with the values of several variables, and its type.
func (t *tx) tupleOf(vars []cell.Var) (reflect.Value, types.Type) {
	var values []reflect.Value
	var fields []*types.Var
	for i, v := range vars {
		values = append(values, t.inst.vars[v.Name].value)
		fields = append(fields, types.NewField(token.NoPos, nil, gotypes.TupleField(i), v.Type, false))
	}
	return gotypes.Tuple(values), types.NewStruct(fields, nil)
}

// setTuple sets several parameters from the exact form of as many results, and reports whether their
// types agree.
func (b *batch) setTuple(encoded []byte) bool {
	if !gotypes.IsTuple(encoded) {
		return false
	}
	for _, v := range b.unit.In {
		b.inst.vars[v.Name].clear()
	}
	tuple, typ := b.tupleOf(b.unit.In)
	if !b.setIfTypesAgree(typ, tuple, encoded) {
		return false
	}
	for i, v := range b.unit.In {
		b.inst.vars[v.Name].value.Set(tuple.Field(i))
	}
	return true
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
