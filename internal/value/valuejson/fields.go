package valuejson

import (
	"farm/internal/base/text/jsonfields"
	"farm/internal/value/codec"
)

// This file lists the fields that the JSON of a struct has. The package describes types in three
// ways: as plans, as numbers in the header of a unit, and as reflect.Type. So the functions are
// generic in that description T, and take a function that returns the Shape of a T.

// Field is a struct field that encoding/json writes and reads. T identifies a type.
type Field[T comparable] struct {
	Name      string
	Alias     string // the name that encoding/json writes and expects, if that is not Name
	Path      []int  // indexes of fields, outermost first, through embedded structs and pointers to them
	Type      T      // type of the field
	OmitEmpty bool
	OmitZero  bool
	Quoted    bool // the tag option "string" applies

	// gap is set for an unexported field. It is the entry in Gaps that a key for the field clears.
	gap *gap
}

// Shape has the properties of a type that Fields needs.
type Shape[T comparable] struct {
	kind   codec.Kind
	named  bool
	pkg    string // of a named type in a plan or a unit
	name   string
	elem   T // target of a pointer type
	fields []structField[T]
}

type structField[T comparable] struct {
	Name, Tag string
	Embedded  bool
	Type      T
}

// Fields returns the fields that encoding/json writes and reads for a struct type, in order.
func Fields[T comparable](t T, shape func(T) Shape[T]) (fields []Field[T]) {
	for _, f := range AllFields(t, shape) {
		if f.Fate == jsonfields.Shown {
			fields = append(fields, Field[T]{Name: f.Key, Alias: f.Alias, Path: f.Path, Type: f.Type,
				OmitEmpty: f.OmitEmpty, OmitZero: f.OmitZero, Quoted: f.Quoted})
		}
	}
	return fields
}

// indexOfKey returns the index of the field that a key fills, or -1.
func indexOfKey[T comparable](fields []Field[T], key string) int {
	best, bestMatch := -1, jsonfields.NoMatch
	for i := range fields {
		if match := jsonfields.MatchKey(key, fields[i].Name, fields[i].Alias); match > bestMatch {
			best, bestMatch = i, match
		}
	}
	return best
}

// AllFields is like Fields, but also returns the fields that JSON lacks.
func AllFields[T comparable](t T, shape func(T) Shape[T]) []jsonfields.Field[T] {
	return jsonfields.All(t, forJSON(shape))
}

// forJSON converts shapes for package jsonfields.
func forJSON[T comparable](shape func(T) Shape[T]) func(T) jsonfields.Shape[T] {
	return func(t T) (out jsonfields.Shape[T]) {
		s := shape(t)
		switch {
		case s.kind == codec.Struct, s.kind == codec.Opaque:
			out.Kind = jsonfields.Struct
		case s.kind == codec.Pointer && !s.named:
			out.Kind, out.Elem = jsonfields.Pointer, s.elem
		case canQuote(s.kind):
			out.Kind = jsonfields.Scalar
		}
		for _, f := range s.fields {
			out.Fields = append(out.Fields, jsonfields.Declared[T]{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Type: f.Type})
		}
		return out
	}
}

// canQuote reports whether the tag option "string" applies to values of kind k.
func canQuote(k codec.Kind) bool {
	return k <= codec.String && k != codec.Complex64 && k != codec.Complex128
}
