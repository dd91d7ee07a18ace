package npy

import (
	"math"
	"reflect"
)

// convert copies numbers into a slice whose element type is one of commonTypes. It stops at the
// first number that the new type cannot hold exactly, and returns how many it has copied.
func convert(to, from reflect.Value) int {
	for i := range from.Len() {
		if !assign(to.Index(i), from.Index(i)) {
			return i
		}
	}
	return from.Len()
}

// assign converts a number to the type of a variable, stores it there, and reports whether the
// value has stayed exact.
func assign(to, from reflect.Value) bool {
	switch {
	case from.CanComplex():
		to.SetComplex(from.Complex())
		return true
	case from.CanFloat():
		return assignFloat(to, from.Float())
	case from.CanUint():
		return assignInteger(to, false, from.Uint())
	case from.Int() < 0:
		return assignInteger(to, true, -uint64(from.Int()))
	}
	return assignInteger(to, false, uint64(from.Int()))
}

// assignInteger is assign for an integer. A sign and a magnitude can express each int64 and each
// uint64.
func assignInteger(to reflect.Value, isNegative bool, magnitude uint64) bool {
	asInt, asFloat := int64(magnitude), float64(magnitude)
	isExactFloat := asFloat < 1<<64 && uint64(asFloat) == magnitude
	if isNegative {
		asInt, asFloat = -asInt, -asFloat
	}
	switch {
	case to.CanUint():
		to.SetUint(magnitude)
		return !isNegative
	case to.CanInt():
		to.SetInt(asInt)
		return (asInt < 0) == isNegative // an overflow flips the sign
	}
	return isExactFloat && assignFloat(to, asFloat)
}

// assignFloat is assign for a float.
func assignFloat(to reflect.Value, f float64) bool {
	switch {
	case to.CanFloat():
		to.SetFloat(f)
		return true
	case to.CanComplex():
		to.SetComplex(complex(f, 0))
		return true
	}
	isNegative := math.Signbit(f) // so the negative zero fits no integer
	isInteger := f == math.Trunc(f) && math.Abs(f) < 1<<64
	return isInteger && assignInteger(to, isNegative, uint64(math.Abs(f)))
}
