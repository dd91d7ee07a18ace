package tasks

import (
	"context"
	"encoding"
	"encoding/json"
	"reflect"

	"farm/api"
	"farm/internal/base/text/plainjson"
	"farm/namespace/value"
)

// Push sets a variable to the same value in each namespace, like Namespace.Set. But values in interfaces get the types of
// their JSON too: an int becomes a float64. A large value travels only once.
//
// Deprecated: Use [Var.Push]. It gives a new variable the Go type, so cells see a struct instead of a map.
// It calls no JSON methods, and refuses a variable that may hold their output. It needs feature level 6.
func (v *View) Push(ctx context.Context, key string, x any) error {
	return v.push(ctx, key, reflect.ValueOf(x), value.Plain)
}

// Pull reads a variable from each namespace of a view, like Namespace.Get. The values are in the
// order of the view. After an error there are none.
//
// Deprecated: Use [Var.Pull]. It returns ErrInvalid instead of losing a field.
// It calls no JSON methods, and refuses a variable that may hold their output.
func Pull[T any](ctx context.Context, v *View, key string) ([]T, error) {
	return pull[T](ctx, v, key, value.Loose)
}

// Scatter distributes a slice over the namespaces of a view. Each namespace gets a contiguous part
// of it as variable key, in the order of the view. Parts differ in length by at most one; the first
// ones are longer. If there are fewer values than namespaces, the last parts are empty. A repeated
// call has the same effect. The elements are copies, and share no memory.
//
// An existing variable keeps its type. A new one gets the same slice type in each namespace: the
// type that fits the JSON of T or, if T is an interface, of all values. So cells see structs as maps in a []any.
//
// Deprecated: Use [Var.Scatter]. It gives a new variable the Go type, so cells see structs instead of maps.
// It calls no JSON methods, and refuses a variable that may hold their output. It needs feature level 6.
func Scatter[T any](ctx context.Context, v *View, key string, values []T) error {
	if values == nil {
		values = []T{}
	}
	example := exampleFor(reflect.TypeFor[T]())
	if example == "" {
		example = commonExample(values, exampleOfValue)
	}
	if small, isBytes := any(values).([]byte); isBytes { // the elements are numbers, and no text in base64
		numbers := make([]uint16, len(small))
		for i, b := range small {
			numbers[i] = uint16(b)
		}
		return Scatter(ctx, v, key, numbers)
	}
	list := reflect.ValueOf(values)
	if value.ReadsJSON([]T{}) { // each element is passed by value, so methods with pointer receivers do not write its JSON
		copies := make([]any, len(values))
		for i, x := range values {
			copies[i] = x
		}
		list = reflect.ValueOf(copies)
	}
	return v.scatterSlice(ctx, key, list, value.Plain, example)
}

// Gather returns the elements of a slice that is distributed over the namespaces of a view, in the
// order of the view. It is the opposite of Scatter.
//
// Deprecated: Use [Var.Gather]. It returns ErrInvalid instead of losing a field.
// It calls no JSON methods, and refuses a variable that may hold their output.
func Gather[T any](ctx context.Context, v *View, key string) ([]T, error) {
	all, err := gather[[]T](ctx, v, key, value.Loose)
	if len(all) == 0 {
		return nil, err
	}
	return all, nil
}

// SetJSONOnce is like SetJSON, but can be repeated after an error such as ErrUnavailable. request is any text
// that names this change. Another call with the same request, key and value has no effect, even if the variable
// has changed since, for as long as farm keeps the task of the first call.
//
// Deprecated: Use [Namespace.SetJSONAs]. It also refuses the same request with another key or value.
func (n *Namespace) SetJSONOnce(ctx context.Context, request, key string, value json.RawMessage) error {
	return n.setValue(ctx, key, &sentValue{data: value}, &api.SetKey{Id: n.changeID(request, key, value)})
}

// exampleFor returns the example for values of type t, or "" if only their JSON shows the type.
func exampleFor(t reflect.Type) string {
	if t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) || t == reflect.TypeFor[json.Number]() {
		return ""
	}
	switch k := t.Kind(); {
	case k == reflect.Bool:
		return exampleBools
	case k == reflect.String:
		return exampleStrings
	case k == reflect.Float32 || k == reflect.Float64:
		return exampleFloats
	case k >= reflect.Int && k <= reflect.Uint64:
		return exampleInts
	case k != reflect.Interface:
		return exampleAny
	}
	return ""
}

// exampleOfValue returns the example for a list of Go values like this one.
func exampleOfValue[T any](x T) string {
	if v := reflect.Indirect(reflect.ValueOf(x)); v.IsValid() && exampleFor(v.Type()) == exampleFloats {
		return exampleFloats
	}
	j, err := plainjson.Marshal(x)
	if _, isBytes := any(x).([]byte); isBytes || err != nil {
		return exampleAny
	}
	return exampleOfJSON(j)
}
