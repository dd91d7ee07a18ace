package live

import (
	"fmt"
	"go/types"
	"reflect"
	"runtime"
	"strings"

	"farm/internal/value/codec"
)

// Yaegi puts a value of the namespace's types into a wrapper when it becomes an error or another
// standard interface. The first field of a wrapper has the value, and each other field has a
// method. This file repairs two gaps of wrappers: they cannot hold a nil value (holdNil), and they
// lose the type and most fields of their value (addLabel).

// isNil reports whether v is a nil pointer, slice or map.
func isNil(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return v.IsNil()
	}
	return false
}

// holdNil replaces the value in a wrapper by the nil value of its type. The argument points to the
// interface. Yaegi would make an interface nil that gets a nil pointer, slice or map, so the caller
// first assigns another value, and then calls holdNil.
func holdNil(iface any) {
	slot := reflect.ValueOf(iface).Elem()
	if !codec.IsWrapper(slot.Elem().Type()) { // the methods are those of an embedded type of the standard library
		slot.Set(reflect.Zero(slot.Elem().Type()))
		return
	}
	w := reflect.New(slot.Elem().Type()).Elem()
	w.Set(slot.Elem())
	null := reflect.Zero(w.Field(0).Elem().Type())
	w.Field(0).Set(null)
	// These fields of a wrapper have the methods Error and String.
	for _, name := range []string{"WError", "WString"} {
		if f := w.FieldByName(name); f.IsValid() && null.Kind() == reflect.Pointer {
			if text, ok := f.Interface().(func() string); ok {
				f.Set(reflect.ValueOf(textOfNil(text)))
			}
		}
	}
	slot.Set(w)
}

// textOfNil adapts the method Error or String of a nil pointer. Package fmt prints <nil> if such a
// method panics, but it cannot see the pointer in a wrapper.
func textOfNil(method func() string) func() string {
	return func() (text string) {
		const callerOfWrapper = 2 // frames to skip: this function, and the method of the wrapper
		pc, _, _, _ := runtime.Caller(callerOfWrapper)
		if strings.HasPrefix(runtime.FuncForPC(pc).Name(), "fmt.") {
			defer func() {
				if recover() != nil {
					text = "<nil>"
				}
			}()
		}
		return method()
	}
}

// wrapperLabel takes the place of the value in a wrapper. It adds the name of the type and the
// whole value, both of which yaegi loses.
type wrapperLabel struct {
	name       string // of the value's type, as %T prints it
	value      any
	yaegiValue any // the value that yaegi has put into the wrapper; for a struct, that is its last field
}

// addLabel puts a label into the wrapper in an interface. iface points to that interface, value is
// what was assigned to it, and name is the name of the value's type.
func addLabel(iface, value any, name string) {
	slot := reflect.ValueOf(iface).Elem()
	if isWrapped(slot.Interface()) {
		slot.Set(withFirstField(slot.Elem(), wrapperLabel{name: name, value: value, yaegiValue: unwrapValue(slot.Interface())}))
	}
}

// withFirstField returns a copy of a wrapper that holds v.
func withFirstField(wrapper reflect.Value, v any) reflect.Value {
	w := reflect.New(wrapper.Type()).Elem()
	w.Set(wrapper)
	w.Field(0).Set(reflect.ValueOf(&v).Elem())
	return w
}

// labelOf returns the label of a wrapper. It reports false for other values.
func labelOf(v any) (l wrapperLabel, ok bool) {
	if isWrapped(v) {
		l, ok = reflect.ValueOf(v).Field(0).Interface().(wrapperLabel)
	}
	return l, ok
}

// textIfWrappedString returns the text of a wrapped string, because fmt.Print adds no spaces around
// strings.
func textIfWrappedString(v any) any {
	if l, ok := labelOf(v); ok && reflect.ValueOf(l.value).Kind() == reflect.String {
		return fmt.Sprint(v)
	}
	return v
}

func hasMethod(t types.Type, name string) bool {
	return t != nil && types.NewMethodSet(t).Lookup(nil, name) != nil
}
