package tasks

import (
	"reflect"
	"strings"
)

// typeName returns the name of T that the farm stores with a result. It is the same with every Go
// version, although json.RawMessage is an alias of another type in Go 1.27.
func typeName[T any]() string {
	return strings.ReplaceAll(reflect.TypeFor[T]().String(), "jsontext.Value", "json.RawMessage")
}
