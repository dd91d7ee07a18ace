package valuejson

import "farm/internal/value/codec"

// The name of the opaque type whose bytes are the JSON that a method has written. As the key of a
// map, it has the text without quotes. It has no bytes in a field whose tag omits it. No variable
// has this type.
const (
	StdPath       = "encoding/json"
	MarshaledName = "marshaled"
)

// IsMarshaled reports whether the values of a type are the JSON that a method has written.
func IsMarshaled(d *codec.TypeDesc) bool {
	return d.Kind == codec.Opaque && d.Pkg == StdPath && d.Name == MarshaledName
}

// HoldsJSON reports whether the values of a type are JSON text.
func HoldsJSON(d *codec.TypeDesc) bool {
	return IsMarshaled(d) || (d.Pkg == StdPath && (d.Name == "Number" || d.Name == "RawMessage"))
}
