package codec

import (
	"reflect"
	"slices"
)

// HeldTypes returns the types of the values in the interfaces of a unit, except for the types that
// only an engine can find.
func HeldTypes(data []byte) (list []reflect.Type, err error) {
	defer RecoverError(&err)
	header := Reader{Data: data}
	descs, _ := header.ReadHeader()
	if !slices.ContainsFunc(descs, func(d TypeDesc) bool { return d.Kind == Interface }) {
		return nil, nil
	}
	unit := UnitReader{Reader: Reader{Data: data}}
	unit.IndexObjects() // sets IsHeld
	m := typeMaker{dec: &decoder{}, descs: descs, made: make([]*Plan, len(descs))}
	for i, d := range unit.Descs {
		if d.IsHeld {
			// Leave out a type that only an engine can find, for which the maker panics.
			_ = Caught(func() { list = append(list, m.plan(i, 0).Type) })
		}
	}
	return list, nil
}
