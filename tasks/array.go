package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"farm/internal/api"
	"farm/internal/namespace/form"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// SetArray is like [Var.Push] for numbers whose type is only known at run time, such as the result
// of [ReadArray]. A new variable gets the type of the array. An existing variable keeps its type,
// and each number must fit that type exactly: 0.1 is no float32, and -0 is no integer. Otherwise
// the error is ErrInvalid, and no namespace changes.
func (v *View) SetArray(ctx context.Context, key string, array any) error {
	sent, err := encodeArray(reflect.ValueOf(array))
	if err != nil {
		return err
	}
	sent.isShared = len(v.names) > 1 // all namespaces get the same value
	return v.setArrays(ctx, key, func(int) *sentValue { return sent })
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

// SetArrayAs is [View.SetArray] for one namespace. Unless request is empty, the call can be
// repeated like [Namespace.SetJSONAs].
//
// It serves farm's own tools. Other programs have a [Var].
func (n *Namespace) SetArrayAs(ctx context.Context, request, key string, array any) error {
	sent, err := encodeArray(reflect.ValueOf(array))
	switch {
	case err != nil:
		return err
	case request == "":
		return n.setValue(ctx, key, sent, &api.SetKey{})
	}
	return n.setAs(ctx, request, key, sent)
}

// encodeArray encodes an array for a strict set, in which each number must fit the variable's type
// exactly.
func encodeArray(array reflect.Value) (*sentValue, error) {
	sent, err := encode(array, gotypes.Exact)
	if err == nil {
		sent.strict = true
	}
	return sent, err
}

// nothingSetError reduces the error of a view to the cause in its first failed namespace, and says
// that no namespace has changed.
func nothingSetError(err error) error {
	if e, ok := errors.AsType[*NamespaceError](err); ok {
		return fmt.Errorf("nothing was set: %w", e.Err)
	}
	return err
}

// setArrays sets a variable in each namespace of the view. It first converts all arrays to the
// types of the existing variables, so that a number that does not fit leaves every namespace
// unchanged.
func (v *View) setArrays(ctx context.Context, key string, arrayOf func(i int) *sentValue) error {
	err := v.each(func(i int, n *Namespace) error {
		sent := arrayOf(i)
		q := &api.SetKey{}
		sent.fillRequest(q, n.name, key)
		wantedForm, err := n.askForm(ctx, sent, q) // the type and encoding that the existing variable requires
		if err == nil {
			_, err = sent.prepare(wantedForm)
		}
		// A value that only the leader can convert is checked when it is set.
		if err == nil || errors.Is(err, form.ErrNeedsLeader) {
			return nil
		}
		if _, ok := errors.AsType[*codec.MismatchError](err); ok {
			err = fmt.Errorf(`%w; give the array the type of the variable, or delete that variable first with "farm remove NS %s"`, err, key)
		}
		return n.setError(key, valueError(err))
	})
	if err != nil {
		return nothingSetError(err)
	}
	return v.setEach(ctx, key, arrayOf)
}
