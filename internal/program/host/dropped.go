package host

import (
	"fmt"
	"os"
	"reflect"

	"farm/internal/base/text/plainjson"
	"farm/internal/program/protocol"
)

// encodeForCaller returns the JSON of a deployed method's result. JSON drops unexported fields.
// Beside exported fields they can be private on purpose, so that is no error, and a warning names
// them.
func (c *caller) encodeForCaller(v reflect.Value) protocol.Result {
	r := protocol.Result{JSON: c.directResults.JSON(v)}
	if r.JSON == nil { // the quick encoder cannot write this value
		r = c.encode(v)
	}
	if r.JSON == nil { // it has no JSON, and may have a cycle that CheckWritten cannot follow
		return r
	}
	if err := plainjson.CheckWritten(v); err != nil {
		fmt.Fprintf(os.Stderr, "warning: in the result, %v; tasks.Method gets all fields\n", err)
	}
	return r
}
