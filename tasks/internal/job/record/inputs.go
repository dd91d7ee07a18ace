package record

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// SameInput reports whether two inputs are the same JSON value. Like the nodes, it ignores spaces
// and the order of an object's members.
func SameInput(a json.RawMessage, b []byte) bool {
	decode := func(j []byte, v *any) bool {
		d := json.NewDecoder(bytes.NewReader(j))
		d.UseNumber()
		return d.Decode(v) == nil
	}
	if bytes.Equal(a, b) {
		return true
	}
	var x, y any
	return decode(a, &x) && decode(b, &y) && reflect.DeepEqual(x, y)
}
