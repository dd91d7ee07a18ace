// Package stdlib gives yaegi the members of the packages that cells can import.
//
// yaegi has such tables too, but they cover the whole standard library, and every process fills
// them at its start. These are filled at their first use. They have the same names and types,
// because cells can print those.
package stdlib

import (
	"go/constant"
	"go/token"
	"reflect"
	"sync"
)

//go:generate go run ./gen

// Symbols returns the members of each package, by import path and name. The member "_I" is the
// wrapper of the interface I: a struct that lets an interpreted value implement it.
var Symbols = sync.OnceValue(symbols)

// Interfaces returns yaegi's table MapTypes. For a function such as fmt.Print, it has the
// interfaces that the function looks for in its arguments. For a wrapper, it has the wrappers with
// further methods that can replace it.
var Interfaces = sync.OnceValue(interfaces)

// member is a row of a generated table. Its value is a function, a typed constant, the nil pointer
// to a type, or one of the following types.
type member struct {
	name  string
	value any
}

type (
	variable struct{ address any }                    // a pointer to the variable
	integer  string                                   // an untyped integer constant, in decimal digits
	text     string                                   // an untyped string constant
	fraction struct{ numerator, denominator integer } // an untyped floating-point constant
)

func (i integer) constant() constant.Value { return constant.MakeFromLiteral(string(i), token.INT, 0) }

// byName returns members in the form that yaegi expects.
func byName(members []member) map[string]reflect.Value {
	values := make(map[string]reflect.Value, len(members))
	for _, m := range members {
		switch v := m.value.(type) {
		case variable:
			values[m.name] = reflect.ValueOf(v.address).Elem()
		case integer:
			values[m.name] = reflect.ValueOf(v.constant())
		case text:
			values[m.name] = reflect.ValueOf(constant.MakeString(string(v)))
		case fraction:
			values[m.name] = reflect.ValueOf(constant.BinaryOp(v.numerator.constant(), token.QUO, v.denominator.constant()))
		default:
			values[m.name] = reflect.ValueOf(v)
		}
	}
	return values
}
