package tasks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"farm/internal/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/gotypes"
)

// ScatterJSON is [Var.Scatter] for values that are JSON. An existing variable keeps its type. A new
// one gets the slice type that fits all values, so cells see objects as maps. The values count as
// the rows of a data file, see [Namespace.SetJSONData].
func (v *View) ScatterJSON(ctx context.Context, key string, values []json.RawMessage) error {
	// One part could lead to another type than the whole list: the part [1] of [1, 2.5] would be a
	// []int, and an empty part has no type. So a new variable gets the type of an example.
	example := commonExample(values)
	ctx, tell := collectNamedSets(ctx, v.id, key)
	defer tell()
	return v.together(ctx, func(i int, n *Namespace) error {
		from, to := v.partRange(i, len(values))
		return n.setValue(ctx, key, &sentValue{data: jsonArray(values[from:to])}, &api.SetKey{Example: []byte(example)})
	})
}

// partRange returns the range of a list that namespace i gets.
func (v *View) partRange(i, length int) (from, to int) {
	size := length / len(v.names)
	longer := length % len(v.names) // so many of the first parts have one more element
	return i*size + min(i, longer), (i+1)*size + min(i+1, longer)
}

// scatterSlice encodes all parts before it sends one, so that an invalid element changes no
// namespace.
func (v *View) scatterSlice(ctx context.Context, key string, list reflect.Value) error {
	parts, err := v.encodeParts(list, func(part reflect.Value) (*sentValue, error) { return encode(part, gotypes.Exact) })
	if err != nil {
		return err
	}
	return v.setEach(ctx, key, func(i int) *sentValue { return parts[i] })
}

// encodeParts returns the share of a list for each namespace.
func (v *View) encodeParts(list reflect.Value, encodePart func(reflect.Value) (*sentValue, error)) ([]*sentValue, error) {
	parts := make([]*sentValue, len(v.names))
	err := v.each(func(i int, _ *Namespace) (err error) {
		parts[i], err = encodePart(list.Slice(v.partRange(i, list.Len())))
		return err
	})
	if err != nil {
		return nil, v.nothingSetInAll(err)
	}
	return parts, nil
}

// nothingSetInAll returns the first failure in an error of the view as the failure of all its
// namespaces.
func (v *View) nothingSetInAll(err error) error {
	return v.each(func(int, *Namespace) error { return fmt.Errorf("nothing was set: %w", firstFailure(err)) })
}

// firstFailure returns the error of the first namespace in an error of a view.
func firstFailure(err error) error {
	if e, ok := errors.AsType[*NamespaceError](err); ok {
		return fmt.Errorf("the part for %w", e)
	}
	return err
}

// jsonArray returns a JSON array of the values.
func jsonArray(values []json.RawMessage) json.RawMessage {
	size := len("[]")
	for _, j := range values {
		size += len(j) + len(",")
	}
	b := bytes.NewBuffer(make([]byte, 0, size))
	b.WriteByte('[')
	for i, j := range values {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(j)
	}
	b.WriteByte(']')
	return b.Bytes()
}

// An example is a JSON array from which the leader derives the type of a new variable. There is one
// for each slice type.
const (
	exampleInts    = `[0]`
	exampleFloats  = `[0.5]`
	exampleStrings = `[""]`
	exampleBools   = `[false]`
	exampleAny     = `[0,""]`
)

// exampleOfJSON returns the example for a list of JSON values like this one.
func exampleOfJSON(j json.RawMessage) string {
	j = bytes.TrimLeft(j, " \t\r\n")
	switch {
	case len(j) == 0, j[0] == 'n', j[0] == '[', j[0] == '{': // 'n' begins null
		return exampleAny
	case j[0] == '"':
		return exampleStrings
	case j[0] == 't', j[0] == 'f':
		return exampleBools
	case bytes.ContainsAny(j, ".eE"):
		return exampleFloats
	}
	return exampleInts
}

// commonExample returns exampleAny, unless all values have one example. Integers and floats
// together are floats.
func commonExample(values []json.RawMessage) string {
	isNumber := func(example string) bool { return example == exampleInts || example == exampleFloats }
	common := ""
	for _, value := range values {
		switch example := exampleOfJSON(value); {
		case example != exampleAny && (common == "" || common == example):
			common = example
		case isNumber(common) && isNumber(example):
			common = exampleFloats
		default:
			return exampleAny
		}
	}
	return cmp.Or(common, exampleAny)
}

// gather joins the parts of a slice of type S. The result is nil only if all parts are nil.
func gather[S any](ctx context.Context, v *View, key string) (list S, err error) {
	all := reflect.ValueOf(&list).Elem()
	parts := make([]slicePart, len(v.names))
	err = v.eachValue(ctx, key, func(i int, n *Namespace) error {
		parts[i] = slicePart{decoded: reflect.New(all.Type()).Elem()}
		return n.get(ctx, key, &parts[i], gotypes.Exact)
	})
	if err == nil {
		err = joinParts(all, parts)
	}
	return list, err
}

// slicePart receives a part of a slice. Plain elements stay encoded until the whole slice has its
// memory, which saves a copy.
type slicePart struct {
	decoded reflect.Value // addressable slice
	encoded int           // the number of elements that fill writes; decoded is then empty
	// fill decodes the elements into their place in the whole slice. It can be nil.
	fill func(reflect.Value) error
}

// UnmarshalJSON reads a part that arrives as JSON.
func (p *slicePart) UnmarshalJSON(j []byte) error {
	return plainjson.Unmarshal(j, p.decoded.Addr().Interface())
}

// joinParts sets a slice to the elements of all parts. It leaves the slice alone if all parts are
// nil.
func joinParts(all reflect.Value, parts []slicePart) error {
	size, isNil := 0, true
	for _, p := range parts {
		size += p.encoded + p.decoded.Len()
		isNil = isNil && p.fill == nil && p.decoded.IsNil()
	}
	if isNil {
		return nil
	}
	joined := reflect.MakeSlice(all.Type(), size, size)
	at := 0
	for _, p := range parts {
		if p.fill != nil {
			if err := p.fill(joined.Slice(at, at+p.encoded)); err != nil {
				return valueError(err)
			}
		}
		at += p.encoded + reflect.Copy(joined.Slice(at, size), p.decoded)
	}
	all.Set(joined)
	return nil
}
