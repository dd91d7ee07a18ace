package tasks

import (
	"fmt"
	"reflect"
)

// hiddenData returns a warning if the JSON of a cell's result hides a part of it, and v has a field that JSON
// cannot fill. A partial sum in a struct{sum float64} would otherwise arrive as zero without a word.
func (i *Info) hiddenData(v any) string {
	if i.Shown == "" || v == nil {
		return ""
	}
	var shape jsonShape
	shape.inspect(reflect.TypeOf(v), true)
	if shape.loss == nil {
		return ""
	}
	return fmt.Sprintf("the result of a cell travels as JSON, unlike a variable that you read with Get or Pull: %v", shape.loss)
}
