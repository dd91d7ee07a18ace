package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"farm/api"
	"farm/namespace/form"
	"farm/namespace/value"
)

// SetArray is like [Var.Push] for numbers whose type is only known at run time, such as the result of [ReadArray]. A new
// variable gets the type of the array. An existing variable keeps its type, and each number must fit that type exactly: 0.1 is no
// float32, and -0 is no integer. Otherwise the error is ErrInvalid, and no namespace changes.
func (v *View) SetArray(ctx context.Context, key string, array any) error {
	x, err := encodeArray(reflect.ValueOf(array))
	if err != nil {
		return err
	}
	x.isShared = len(v.names) > 1
	return v.setArrays(ctx, key, func(int) *sentValue { return x })
}

// ScatterArray is like [Var.Scatter] for a slice, with the rules of [View.SetArray].
func (v *View) ScatterArray(ctx context.Context, key string, list any) error {
	all := reflect.ValueOf(list)
	if all.Kind() != reflect.Slice {
		return fmt.Errorf("%w: a %T is not a slice, so it has no parts", ErrInvalid, list)
	}
	parts, err := v.encodeParts(all, encodeArray)
	if err != nil {
		return err
	}
	return v.setArrays(ctx, key, func(i int) *sentValue { return parts[i] })
}

// SetArrayAs is [View.SetArray] for one namespace. Unless request is empty, the call can be repeated like [Namespace.SetJSONAs].
//
// It serves farm's own tools. Other programs have a [Var].
func (n *Namespace) SetArrayAs(ctx context.Context, request, key string, array any) error {
	x, err := encodeArray(reflect.ValueOf(array))
	switch {
	case err != nil:
		return err
	case request == "":
		return n.setValue(ctx, key, x, &api.SetKey{})
	}
	return n.setAs(ctx, request, key, x)
}

func encodeArray(array reflect.Value) (*sentValue, error) {
	x, err := encode(array, value.Exact)
	if err == nil {
		x.strict = true
	}
	return x, err
}

// nothingSet returns the first cause in the error of a view, because the other namespaces have not failed themselves.
func nothingSet(err error) error {
	if e, ok := errors.AsType[*NamespaceError](err); ok {
		return fmt.Errorf("nothing was set: %w", e.Err)
	}
	return err
}

// setArrays converts the arrays for all namespaces before it sets the first one.
func (v *View) setArrays(ctx context.Context, key string, array func(i int) *sentValue) error {
	err := v.each(func(i int, n *Namespace) error {
		x, q := array(i), &api.SetKey{}
		x.describe(q, n.name, key)
		f, err := n.askForm(ctx, x, q)
		if err == nil {
			_, err = x.prepare(f)
		}
		if err == nil || errors.Is(err, form.ErrNeedsLeader) {
			return nil
		}
		return n.setError(key, valueError(err))
	})
	if err != nil {
		return nothingSet(err)
	}
	return v.setEach(ctx, key, array)
}
