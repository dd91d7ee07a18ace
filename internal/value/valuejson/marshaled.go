package valuejson

import "farm/internal/value/codec"

// A client sends a value with a JSON method as the JSON that this method has written. The encoded
// value (the unit) then has a made-up opaque type with this import path and name, which no variable
// has. The bytes of such a value are:
//
//   - usually its JSON,
//   - the text without quotes, if it is the key of a map,
//   - empty, if it is in a field whose tag omits it.
const (
	StdPath       = "encoding/json"
	MarshaledName = "marshaled"
)

// IsMarshaled reports whether the values of a type are the JSON that a method has written.
func IsMarshaled(desc *codec.TypeDesc) bool {
	return desc.Kind == codec.Opaque && desc.Pkg == StdPath && desc.Name == MarshaledName
}

// HoldsJSON reports whether the values of a type are JSON text.
func HoldsJSON(desc *codec.TypeDesc) bool {
	return IsMarshaled(desc) || (desc.Pkg == StdPath && (desc.Name == "Number" || desc.Name == "RawMessage"))
}
