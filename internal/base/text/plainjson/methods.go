package plainjson

import (
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
)

// The interfaces MarshalerTo and UnmarshalerFrom of encoding/json/v2, whose methods encoding/json
// calls too.
var (
	marshalerTo     = reflect.TypeFor[interface{ MarshalJSONTo(*jsontext.Encoder) error }]()
	unmarshalerFrom = reflect.TypeFor[interface{ UnmarshalJSONFrom(*jsontext.Decoder) error }]()
)

// isNumber reports whether a type is json.Number or its pointer. farm has its own rules for it, in
// place of its methods.
func isNumber(t reflect.Type) bool {
	return t == reflect.TypeFor[json.Number]() || t == reflect.TypeFor[*json.Number]()
}

// WritesJSON reports whether a type has the method MarshalJSON or MarshalJSONTo.
func WritesJSON(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || (t.Implements(marshalerTo) && !isNumber(t))
}

// WritesItself reports whether a type has a method that gives its JSON. The methods of its pointer
// do not count.
func WritesItself(t reflect.Type) bool {
	return WritesJSON(t) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// ReadsJSON reports whether the pointer to a type has the method UnmarshalJSON or
// UnmarshalJSONFrom.
func ReadsJSON(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || (p.Implements(unmarshalerFrom) && !isNumber(t))
}

// ReadsItself reports whether the pointer to a type has a method that reads its JSON.
func ReadsItself(t reflect.Type) bool {
	return ReadsJSON(t) || reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
