package record

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// SameInput reports whether two inputs are the same JSON value. Like the nodes, it ignores spaces
// and the order of an object's members.
func SameInput(a json.RawMessage, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	decode := func(text []byte, value *any) bool {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		return d.Decode(value) == nil
	}
	var valueA, valueB any
	return decode(a, &valueA) && decode(b, &valueB) && reflect.DeepEqual(valueA, valueB)
}
