package frame

import (
	"iter"
	"reflect"

	"farm/internal/base/wire"
)

// JSON cannot carry everything of an argument, such as its unexported fields. Such parts of a
// call's arguments also travel in farm's own encoding, each as a unit: one value that package codec
// has encoded. This file writes and reads the list of these units. The receiver first decodes the
// JSON, and then replaces each part whose type equals that of its unit.

// AppendExact adds a unit of package codec to a list. path has the index of a parameter, and then
// those of elements.
func AppendExact(list []byte, path []int, unit []byte) []byte {
	list = wire.AppendUint(list, uint64(len(path)))
	for _, index := range path {
		list = wire.AppendUint(list, uint64(index))
	}
	return wire.AppendBytes(list, unit)
}

// ExactTarget is the place of a unit among the arguments.
type ExactTarget struct {
	Unit      []byte
	Value     reflect.Value
	Parameter int // index of the parameter that contains Value
	Depth     int // number of lists between the parameter and Value
}

// ExactTargets returns the places of a list's units. It omits those that the parameters do not
// have.
func ExactTargets(list []byte, parameters []reflect.Value) iter.Seq[ExactTarget] {
	return func(yield func(ExactTarget) bool) {
		for r := wire.NewReader(list); len(r.Rest()) > 0 && r.Err() == nil; {
			// The path has the index of the parameter, and then Depth indexes of elements.
			target := ExactTarget{Depth: r.Count() - 1}
			if i := r.Uint(); i < uint64(len(parameters)) {
				target.Parameter, target.Value = int(i), parameters[i]
			}
			for range target.Depth {
				target.Value = element(target.Value, r.Uint())
			}
			target.Unit = r.Bytes()
			if target.Value.CanSet() && !yield(target) {
				return
			}
		}
	}
}

// element returns an element of a list, or the zero Value.
func element(list reflect.Value, index uint64) reflect.Value {
	for list.Kind() == reflect.Interface || list.Kind() == reflect.Pointer {
		list = list.Elem()
	}
	isList := list.Kind() == reflect.Slice || list.Kind() == reflect.Array
	if !isList || index >= uint64(list.Len()) {
		return reflect.Value{}
	}
	return list.Index(int(index))
}
