package valuejson

import "farm/internal/value/codec"

// A client sends a value with a JSON method as the JSON that this method has written. In the unit,
// that JSON has a made-up opaque type with this import path and name. No variable has this type. As
// the key of a map, its bytes are the text without quotes. In a field whose tag omits the value,
// there are no bytes.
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
