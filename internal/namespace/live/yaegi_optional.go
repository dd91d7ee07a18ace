package live

import (
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// This file refuses results for which compiled code misses an optional method of a value, or calls
// a method that Go would not call. For example, yaegi's wrapper for an error has the method Error,
// but not the Format of the value inside it.
//
// The parameter pos is the position of the operation in the cell.

// doubtMethods examines an operand in which a compiled function looks for the given methods. Only a
// wrapper with a label, which names the type of its value, can hide them.
func (h *interpreterHost) doubtMethods(v any, pos string, methods ...string) {
	label, ok := labelOf(v)
	if !ok {
		return
	}
	t := h.typeNamed(label.name)
	for _, name := range methods {
		mayHave := t == nil || hasMethod(t, name) // a local type can embed the method
		if mayHave && !reflect.ValueOf(v).MethodByName(name).IsValid() {
			h.refuseResult(pos, "the result of the call", "hides the optional method "+name+" of the type "+label.name+" from compiled code")
		}
	}
}

// doubtPrintedWrapper examines an operand of package fmt, which sees only the methods of the
// wrapper.
func (h *interpreterHost) doubtPrintedWrapper(v any, pos, verb string) {
	label, ok := labelOf(v)
	if !ok {
		return
	}
	// These are the methods that package fmt tries for the verb, in its order.
	methods := []string{"Format", "Error", "String"}
	switch char := verb[len(verb)-1:]; {
	case char == "v" && strings.Contains(verb, "#"):
		methods = []string{"Format", "GoString"}
	case !strings.Contains(textVerbs+"w", char):
		methods = []string{"Format"}
	}
	if !callsSameMethod(v, h.typeNamed(label.name), methods...) {
		h.refuseHidden(pos, "the formatted text", label.name)
	}
}

// callsSameMethod reports whether compiled code calls the same method for a wrapper as Go would for
// the wrapped value of type t. The methods are in the order in which that code looks for them. The
// result is false if the wrapper has none of them.
func callsSameMethod(wrapper any, t types.Type, methods ...string) bool {
	for _, name := range methods {
		if reflect.ValueOf(wrapper).MethodByName(name).IsValid() {
			return true
		}
		if hasMethod(t, name) {
			return false
		}
	}
	return false
}

// doubtVerb examines a number, a string or a bool in an interface. For a wrong verb, package fmt
// prints a note such as %!d(main.Name=x), which would lack the name of the type.
func (h *interpreterHost) doubtVerb(v any, pos, char string) {
	b, boxed := openBox(v)
	if !boxed || char == "v" {
		return
	}
	t := h.anyTypeOf(b)
	printsByMethod := hasMethod(t, "Format") || (hasFormatMethod(t) && strings.Contains("sqxXw", char))
	if t == nil || printsByMethod {
		return
	}
	if _, isBasic := t.Underlying().(*types.Basic); !isBasic {
		return
	}
	// Let package fmt tell whether the verb is wrong for this kind of value.
	if zero := reflect.Zero(reflect.TypeOf(b.value)); strings.HasPrefix(fmt.Sprintf("%"+char, zero), "%!") {
		h.refuseHidden(pos, "the note about a wrong verb", h.nameOf(b))
	}
}

// missesIsZero reports whether t contains a field with the option omitzero whose method IsZero
// belongs to the namespace.
func missesIsZero(t types.Type) bool {
	return containsType(t, skipsNoField, func(t types.Type) bool {
		s, ok := t.Underlying().(*types.Struct)
		if !ok {
			return false
		}
		for i := range s.NumFields() {
			field := s.Field(i).Type()
			hasIsZero := hasMethod(field, "IsZero") || hasMethod(types.NewPointer(field), "IsZero")
			omitsZero := strings.Contains(reflect.StructTag(s.Tag(i)).Get("json"), ",omitzero")
			if hasIsZero && omitsZero && strings.Contains(goName(field), "main.") {
				return true
			}
		}
		return false
	})
}

func skipsNoField(*types.Struct, int) bool { return false }

// hasUnexportedText reports whether t contains an unexported field of a standard type that has a
// method for package fmt.
func hasUnexportedText(t types.Type) bool {
	return containsType(t, skipsNoField, func(t types.Type) bool {
		return hasField(t, func(f *types.Var) bool {
			isStandard := !types.IsInterface(f.Type()) && !strings.Contains(goName(f.Type()), "main.")
			return !f.Exported() && isStandard && hasFormatMethod(f.Type())
		})
	})
}

// maxPrintedDepth limits the levels of a value that printsUnexported examines.
const maxPrintedDepth = 100

// printsUnexported reports whether package fmt would call a method of an unexported part of v,
// which it cannot do in Go, but can here because yaegi exports all fields. t is the type of v, or
// nil if it is not known. isUnexported tells whether v lies inside an unexported field.
func printsUnexported(t types.Type, v reflect.Value, isUnexported bool, depth int) bool {
	if !v.IsValid() || !v.CanInterface() || depth == maxPrintedDepth {
		return false
	}
	if v.Kind() == reflect.Interface || isBox(v.Type()) {
		b, _ := openBox(v.Interface())
		hasText := b.tag != nil && b.tag.hasText
		return isUnexported && (hasText || printsUnexported(nil, reflect.ValueOf(b.value), true, depth+1))
	}
	if isUnexported && slices.ContainsFunc(printedMethods, v.Type().Implements) {
		return v.Kind() != reflect.Pointer || !v.IsNil()
	}
	// Without t, no field is known to be unexported. With a method for fmt, v prints itself, so fmt
	// does not look inside.
	if !isUnexported && (t == nil || hasFormatMethod(t)) {
		return false
	}
	return printsUnexportedMember(t, v, isUnexported, depth)
}

// printsUnexportedMember is printsUnexported for the elements, keys and fields of v.
func printsUnexportedMember(t types.Type, v reflect.Value, isUnexported bool, depth int) bool {
	var key, elem types.Type
	var fields *types.Struct
	if t != nil {
		fields, _ = t.Underlying().(*types.Struct)
		if m, ok := t.Underlying().(*types.Map); ok {
			key = m.Key()
		}
		if u, ok := t.Underlying().(interface{ Elem() types.Type }); ok {
			elem = u.Elem()
		}
	}
	switch v.Kind() {
	case reflect.Pointer:
		// Package fmt follows only an outermost pointer.
		return depth == 0 && printsUnexported(elem, v.Elem(), isUnexported, depth+1)
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if printsUnexported(elem, v.Index(i), isUnexported, depth+1) {
				return true
			}
		}
	case reflect.Map:
		for k, e := range v.Seq2() {
			if printsUnexported(key, k, isUnexported, depth+1) || printsUnexported(elem, e, isUnexported, depth+1) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			var fieldType types.Type
			fieldIsUnexported := isUnexported
			if fields != nil && i < fields.NumFields() {
				fieldType = fields.Field(i).Type()
				fieldIsUnexported = isUnexported || !fields.Field(i).Exported()
			}
			if printsUnexported(fieldType, v.Field(i), fieldIsUnexported, depth+1) {
				return true
			}
		}
	}
	return false
}
