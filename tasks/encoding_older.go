package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"farm/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/work/feature"
	"farm/namespace/value"
)

// Nodes below the feature ExactValues convert each value through JSON. This file serves farms with such nodes.

// forOlderFarm returns a value in a form that such a node reads. It refuses a value of which JSON would lose a part.
func (c *Client) forOlderFarm(ctx context.Context, v reflect.Value, exact *sentValue) (*sentValue, error) {
	if exact.mode == value.Exact {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, feature.ExactValues.Refusal())
	}
	if err := value.CheckJSON(exact.data, 0); err != nil {
		return nil, fmt.Errorf("%w: %w; %w", ErrInvalid, err, feature.ExactValues.Refusal())
	}
	var x any
	if v.IsValid() {
		x = v.Interface()
	}
	j, jsonErr := plainjson.MarshalExact(x)
	exceeds, hasInterface := mayExceedJSON(reflect.TypeOf(x))
	dropsTypes := exact.mode == value.Plain && hasInterface
	if needsUnit := jsonErr != nil || (exceeds && !dropsTypes); needsUnit && !value.ReadsJSON(x) {
		known, err := c.conn.SeemsToHave(ctx, feature.EncodedValues)
		if err != nil {
			return nil, err
		}
		if unit, err := value.FromGo(x); known && err == nil {
			return &sentValue{data: unit, unit: true}, nil
		}
	}
	if jsonErr != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, jsonErr)
	}
	return &sentValue{data: j}, nil
}

// mayExceedJSON reports whether a value of type t can contain something that JSON loses: two
// pointers to one value, one map twice, the concrete type in an interface, or the type of a
// whole float such as 2.0.
func mayExceedJSON(t reflect.Type) (exceeds, hasInterface bool) {
	if t == nil {
		return false, false
	}
	refs := 0
	seen := map[reflect.Type]bool{}
	var look func(t reflect.Type, many bool)
	look = func(t reflect.Type, many bool) {
		switch t.Kind() {
		case reflect.Interface, reflect.Float32, reflect.Float64:
			refs, hasInterface = 2, hasInterface || t.Kind() == reflect.Interface
			return
		case reflect.Pointer, reflect.Map:
			refs++
			if many {
				refs = 2
			}
		}
		if seen[t] {
			if t.Kind() == reflect.Struct && refs > 0 { // its references can occur twice
				refs = 2
			}
			return
		}
		seen[t] = true
		switch t.Kind() {
		case reflect.Pointer:
			look(t.Elem(), many)
		case reflect.Slice, reflect.Array, reflect.Map:
			look(t.Elem(), true)
		case reflect.Struct:
			for f := range t.Fields() {
				look(f.Type, many)
			}
		}
	}
	look(t, false)
	return refs > 1, hasInterface
}

// createLike sets a variable to an example unless the variable exists.
func (n *Namespace) createLike(ctx context.Context, key, example string) (created bool, err error) {
	_, err = n.read(ctx, n.getCall(key))
	switch {
	case errors.Is(err, ErrNotFound):
		return true, n.WithID("").SetJSON(ctx, key, json.RawMessage(example))
	case errors.Is(err, ErrLimit): // the variable exists, but is too large to read
		return false, nil
	}
	return false, err
}

// removalTimeout limits the removal of an example after a failed scatter.
const removalTimeout = 5 * time.Second

// setAfterExample sets a variable, which gets the type of an example if it is new. After a failure it removes the example.
func (n *Namespace) setAfterExample(ctx context.Context, key string, x *sentValue, example string) error {
	created, err := n.createLike(ctx, key, example)
	if err == nil {
		err = n.setValue(ctx, key, x, &api.SetKey{})
	}
	if err == nil || !created {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTimeout)
	defer cancel()
	if left := n.Delete(ctx, key); left != nil && !errors.Is(left, ErrNotFound) {
		return fmt.Errorf("%w; the variable may hold the placeholder %s", err, example)
	}
	return err
}
