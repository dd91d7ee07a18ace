package records

import (
	"fmt"
	"reflect"
)

// This file describes how the parameters of a stage take the results of earlier jobs.

// TakesNothing reports whether t, which comes from Parameters, describes a function without
// parameters.
func (t *Type) TakesNothing() bool { return t.Kind == Any && t.Name == "" }

// Arguments returns the types of count arguments, one from each earlier job. t comes from
// Parameters. A single parameter that is a list takes several arguments as its elements. A single
// argument for several parameters is an array with a value for each.
func (t *Type) Arguments(count int) ([]*Type, error) {
	parameters := []*Type{t}
	if t.Tuple && count > 1 {
		parameters = nil
		for _, f := range t.Fields {
			parameters = append(parameters, f.Type)
		}
	} else if element, isList := t.Element(); count > 1 && isList && !t.lengthDiffers(count) {
		parameters = nil
		for range count {
			parameters = append(parameters, element)
		}
	}
	if len(parameters) != count {
		return nil, fmt.Errorf("the function gets one argument from each earlier job, which makes %d, but it takes %d", count, len(parameters))
	}
	return parameters, nil
}

// Element returns the type of the elements, and reports whether the type takes a list. A nil type
// takes any JSON, and so do its elements.
func (t *Type) Element() (element *Type, isList bool) {
	if t == nil {
		return nil, true
	}
	t = t.complete()
	switch {
	case t.Kind == List, t.Kind == Bytes:
		return t.Elem, true
	case t.Kind == Any, t.readsOwnJSON():
		return anyType, true
	}
	return nil, false
}

// CheckLength returns an error if the type, which can be nil, is an array of another length.
func (t *Type) CheckLength(n int) error {
	if t == nil {
		return nil
	}
	return t.checkLength(n)
}

// NewPlain returns a new variable for a type that is a text, a slice of bytes or a number. For all
// other types it returns the zero Value.
func (t *Type) NewPlain() reflect.Value {
	var plain any
	switch {
	case t.Pointer, t.method != noMethod:
		return reflect.Value{}
	case t.Kind == String:
		plain = new(string)
	case t.Kind == Bytes && !t.isArray:
		plain = new([]byte)
	case t.Kind == Integer && t.Unsigned:
		plain = new(uint64)
	case t.Kind == Integer && t.Bits > 0: // 0 bits mean an integer of any size
		plain = new(int64)
	case t.Kind == Float && t.Name != "json.Number":
		plain = new(float64)
	}
	return reflect.Indirect(reflect.ValueOf(plain))
}
