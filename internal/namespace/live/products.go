package live

import (
	"context"
	"fmt"
	"go/types"
	"reflect"

	"farm/internal/base/wire/frame"
	ns "farm/internal/namespace"
	"farm/internal/value/arguments"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// A stage of a pipeline gets the results of earlier jobs, their products, as its arguments. Package
// arguments converts them to JSON, and adds the exact encoding where JSON lacks something.

// productInputs converts the inputs of a stage, each only when its call begins. An input can
// include a list with all results of an earlier job, which would otherwise be in memory once for
// each input.
type productInputs struct {
	run       *ns.Run
	converter *arguments.Converter

	index int // of the last converted input, or -1
	input arguments.Input
	err   error
}

func newProductInputs(run *ns.Run, u *unit) *productInputs {
	return &productInputs{run: run, converter: arguments.NewConverter(run.Stage, parametersOf(u), run.Strict), index: -1}
}

// at returns the converted input with the given index. It caches the last one.
func (p *productInputs) at(index int) (arguments.Input, error) {
	if index != p.index {
		p.index = index
		p.input, p.err = p.converter.Convert(p.run.Inputs[index])
	}
	return p.input, p.err
}

// setProducts sets the parameters from the input with the given index, in a run with a Stage. It
// first reads the JSON, and then replaces the values that also have an exact encoding.
func (b *batch) setProducts(ctx context.Context, index int) error {
	input, err := b.products.at(index)
	if err != nil || len(b.unit.In) == 0 {
		return err
	}
	if err := b.setJSONArgs(ctx, b.unit, input.JSON); err != nil {
		return err
	}
	var parameters []reflect.Value
	for _, v := range b.unit.In {
		parameters = append(parameters, b.inst.vars[v.Name].value)
	}
	// Each target is a parameter, or an element at some depth in it, with its encoded value (Unit).
	for exact := range frame.ExactTargets(input.Exact, parameters) {
		to := codec.Root{Name: "argument", Type: elementType(b.unit.In[exact.Parameter].Type, exact.Depth), Value: exact.Value}
		if !gotypes.IsTuple(exact.Unit) && b.setIfTypesAgree(to.Type, to.Value, exact.Unit) {
			continue
		}
		// A parameter of another type keeps the value from JSON, and gets what that lacks.
		if err := gotypes.Complete(b.codec(b.env, b.live.lim.Value), exact.Unit, to); err != nil {
			return fmt.Errorf("%w: argument %d: %w", ns.ErrBadValue, exact.Parameter+1, err)
		}
	}
	return nil
}

// elementType returns the type of the elements below depth levels of lists: int for [][]int and
// depth 2. It follows pointers, and stops at a type without elements, such as an interface.
func elementType(t types.Type, depth int) types.Type {
	for depth > 0 {
		switch u := t.Underlying().(type) {
		case *types.Pointer:
			t = u.Elem()
		case interface{ Elem() types.Type }:
			t, depth = u.Elem(), depth-1
		default:
			return t
		}
	}
	return t
}
