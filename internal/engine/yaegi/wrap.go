package yaegi

import (
	"fmt"
	"reflect"
	"slices"
)

// To compiled code, a value of an interpreted type has no methods. So yaegi passes such a value in
// a wrapper, a compiled struct that implements one interface. For a function such as fmt.Print, it
// takes the first interface of a list that the value implements.

// withErrorType inserts the type error before fmt.Stringer in a list of interfaces that fmt looks
// for, because fmt prefers Error to String.
func withErrorType(interfaces []reflect.Type) []reflect.Type {
	for i, t := range interfaces {
		if t == reflect.TypeFor[fmt.Stringer]() {
			return slices.Concat(interfaces[:i], []reflect.Type{reflect.TypeFor[error]()}, interfaces[i:])
		}
	}
	return interfaces
}
