package gotypes

import (
	"fmt"
	"reflect"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// Numbers returns a root as a Go value whose types have no names. It returns a *codec.MismatchError
// unless the type of the root consists of booleans and numbers in slices, arrays, pointers and
// interfaces. A matrix of gonum gives its rows. The result can share the memory of the unit, so it
// is only for reading.
func Numbers(unit []byte, index int) (v reflect.Value, err error) {
	defer codec.RecoverError(&err)
	descs, roots := (&codec.Reader{Data: unit}).ReadHeader()
	if index < 0 || index >= len(roots) {
		return v, &codec.CorruptError{Reason: fmt.Sprintf("root %d of %d", index, len(roots))}
	}
	if rows := valuejson.Matrix(unit, index, maxSentBytes); rows != nil {
		return reflect.ValueOf(rows), nil
	}
	rt := numbersType(descs, roots[index], 0)
	if rt == nil {
		reason := fmt.Sprintf("the type %s is not made of numbers or booleans", valuejson.Shorten(codec.TypeText(descs, roots[index])))
		return v, &codec.MismatchError{Reason: reason}
	}
	// Refuse a damaged length before the array is allocated.
	if rt.Kind() == reflect.Array && descs[roots[index]].MinSize > len(unit) {
		return v, &codec.CorruptError{Reason: "an array that is longer than the data"}
	}
	v = reflect.New(rt).Elem()
	filler := listFiller{remaining: len(unit)}
	if isPlainList(rt) && filler.fill(openRoot(unit, index, valuejson.MarshalOptions{}), v) {
		return v, nil
	}
	return v, Exact.Decode(codec.Codec{}, unit, index, codec.Root{Value: v})
}

// numbersType returns the Go type that Numbers uses for the type with the number typ, or nil if
// that type is not made of numbers or bools.
func numbersType(descs []codec.TypeDesc, typ, depth int) reflect.Type {
	d := &descs[typ]
	switch {
	case d.Kind < codec.String: // a bool or a number
		return codec.BasicTypes[d.Kind]
	case d.Kind == codec.Interface:
		return codec.AnyType
	case depth > codec.MaxTypeDepth, valuejson.HoldsJSON(d):
		return nil
	case d.Kind != codec.Slice && d.Kind != codec.Array && d.Kind != codec.Pointer:
		return nil
	}
	switch elem := numbersType(descs, d.Elem, depth+1); {
	case elem == nil:
		return nil
	case d.Kind == codec.Slice:
		return reflect.SliceOf(elem)
	case d.Kind == codec.Pointer:
		return reflect.PointerTo(elem)
	case d.Len > maxSentBytes/max(int(elem.Size()), 1):
		panic(&codec.LimitError{What: "maxSentBytes", Limit: maxSentBytes, Got: d.Len})
	default:
		return reflect.ArrayOf(d.Len, elem)
	}
}
