package value

import "farm/internal/base/text/jsonfields"

// jsonField is a struct field that encoding/json writes and reads. T identifies a type.
type jsonField[T comparable] struct {
	name      string
	path      []int // indexes of fields, outermost first, through embedded structs and pointers to them
	typ       T     // type of the field
	omitEmpty bool
	omitZero  bool
	quoted    bool // the tag option "string" applies
}

// structShape has the properties of a type that jsonFields needs.
type structShape[T comparable] struct {
	kind   kind
	named  bool
	elem   T // target of a pointer type
	fields []structField[T]
}

type structField[T comparable] struct {
	name, tag string
	embedded  bool
	typ       T
}

// jsonFields returns the fields that encoding/json writes and reads for a struct type, in order.
func jsonFields[T comparable](t T, shape func(T) structShape[T]) (fields []jsonField[T]) {
	for _, f := range allFields(t, shape) {
		if f.Fate == jsonfields.Shown {
			fields = append(fields, jsonField[T]{name: f.Key, path: f.Path, typ: f.Type,
				omitEmpty: f.OmitEmpty, omitZero: f.OmitZero, quoted: f.Quoted})
		}
	}
	return fields
}

// allFields also returns the fields that JSON lacks.
func allFields[T comparable](t T, shape func(T) structShape[T]) []jsonfields.Field[T] {
	return jsonfields.All(t, forJSON(shape))
}

// forJSON converts shapes for package jsonfields.
func forJSON[T comparable](shape func(T) structShape[T]) func(T) jsonfields.Shape[T] {
	return func(t T) (out jsonfields.Shape[T]) {
		s := shape(t)
		switch {
		case s.kind == kStruct, s.kind == kOpaque:
			out.Kind = jsonfields.Struct
		case s.kind == kPointer && !s.named:
			out.Kind, out.Elem = jsonfields.Pointer, s.elem
		case canQuote(s.kind):
			out.Kind = jsonfields.Scalar
		}
		for _, f := range s.fields {
			out.Fields = append(out.Fields, jsonfields.Declared[T]{Name: f.name, Tag: f.tag, Embedded: f.embedded, Type: f.typ})
		}
		return out
	}
}

// canQuote reports whether the tag option "string" applies to values of kind k.
func canQuote(k kind) bool { return k <= kString && k != kComplex64 && k != kComplex128 }
