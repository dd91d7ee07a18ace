package yaegi

import (
	"fmt"
	"reflect"
)

// withErrorType inserts the type error before fmt.Stringer in a list of interfaces that fmt looks
// for, because fmt prefers Error to String.
func withErrorType(ts []reflect.Type) []reflect.Type {
	for i, t := range ts {
		if t == reflect.TypeFor[fmt.Stringer]() {
			return append(append(ts[:i:i], reflect.TypeFor[error]()), ts[i:]...)
		}
	}
	return ts
}
