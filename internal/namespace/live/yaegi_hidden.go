package live

import (
	"encoding"
	"encoding/json"
	"fmt"
	"go/types"
	"maps"
	"reflect"
	"slices"
)

// This file refuses results that can be wrong although the type of a value is known. Compiled code,
// such as package fmt or json, sees only yaegi's run-time type, which can lack methods of the
// declared type or have others. The file also refuses a run that would store a value without the
// name of its type, if only this run knows that name.
//
// As in yaegi_doubts.go, pos is the position in the cell, and operation names the operation in the
// refusal. A form is a run-time type, which several declared types can share. A box is the wrapper
// that records the declared type of a value in an interface (see yaegi_boxes.go). A method is
// borrowed if the form has it, and the declared type does not.

// refuseHidden refuses a result for which compiled code may see other methods or fields than the
// named type has.
func (h *interpreterHost) refuseHidden(pos, operation, name string) {
	h.refuseResult(pos, operation, "does not show the methods and fields of the type "+name+" as Go does")
}

// eachBox calls visit for the boxes in a value.
func eachBox(v any, followsPointers bool, visit func(box)) {
	opener := &boxOpener{followsNestedPointers: followsPointers}
	opener.replace = func(b box, depth int) any {
		if b.value != nil {
			visit(b)
		}
		return opener.withoutBoxes(b.value, depth+1)
	}
	opener.withoutBoxes(v, 0)
}

// anyTypeOf is typeOf that also finds the types that only the code of the run knows, such as local
// ones.
func (h *interpreterHost) anyTypeOf(b box) types.Type {
	if t := h.typeOf(b); t != nil || b.tag == nil {
		return t
	}
	var list []types.Type // local types can share a name
	h.withTags(func(t *tagTable) { list = t.unitTypes[b.tag.name] })
	i := slices.IndexFunc(list, func(t types.Type) bool { return len(list) == 1 || hasForm(t, reflect.TypeOf(b.value), 0) })
	if i < 0 {
		return nil
	}
	return list[i]
}

// doubtBoxes examines the values with types in an operand of package fmt or json. It covers the
// cases that remain after fmtOperand, marshalOperand and unmarshalTarget have opened the boxes,
// such as types that a function declares.
func (h *interpreterHost) doubtBoxes(v any, pos, operation string, u use) {
	isJSON := u == encodeUse || u == decodeUse
	followsPointers := isJSON // package fmt prints a nested pointer as an address
	eachBox(v, followsPointers, func(b box) {
		t := h.anyTypeOf(b)
		isLocal := h.typeOf(b) == nil // only the code of this run knows the type
		if t == nil || isNilOrEmpty(b.value) {
			return
		}
		_, isBasic := t.Underlying().(*types.Basic)
		// For fmt, withoutBorrowedText converts a basic value to a predeclared type.
		isConverted := isBasic && !isJSON
		// Each of these is a way in which the result would differ from that in Go.
		callsMethodThatTypeLacks := !isConverted && u.callsBorrowedMethod(t, reflect.TypeOf(b.value), 0)
		skipsIsZero := u == encodeUse && missesIsZero(t)
		callsMethodOfUnexportedField := !isJSON && printsUnexported(t, reflect.ValueOf(b.value), false, 0)
		if callsMethodThatTypeLacks || skipsIsZero || callsMethodOfUnexportedField || (isLocal && u.dependsOnType(t)) {
			h.refuseHidden(pos, operation, h.nameOf(b))
		}
	})
}

// doubtTemplate examines the data of a template, which finds no methods of the namespace's types.
// Mostly the template then fails, which needs no refusal. But it silently prints a plain value
// instead of calling String or Error, and takes the method of a map for a missing key.
func (h *interpreterHost) doubtTemplate(v any, pos string) {
	const operation = "the text of the template"
	h.doubtBare(v, pos, operation, printUse)
	isMissed := func(t types.Type) bool {
		_, isMap := t.Underlying().(*types.Map)
		return hasFormatMethod(t) || (isMap && types.NewMethodSet(t).Len() > 0)
	}
	const followsPointers = true
	eachBox(v, followsPointers, func(b box) {
		t := h.anyTypeOf(b)
		unexported := func(s *types.Struct, i int) bool { return !s.Field(i).Exported() && !s.Field(i).Embedded() }
		if t != nil && (containsType(t, unexported, isMissed) || printUse.callsBorrowedMethod(t, reflect.TypeOf(b.value), 0)) {
			h.refuseHidden(pos, operation, h.nameOf(b))
		}
	})
}

// printedMethods has the interfaces whose methods package fmt calls.
var printedMethods = []reflect.Type{reflect.TypeFor[error](), reflect.TypeFor[fmt.Stringer](), reflect.TypeFor[fmt.Formatter]()}

// calledMethods has, for each use, the interfaces that compiled code looks for. Each has one method.
var calledMethods = map[use][]reflect.Type{
	printUse:      printedMethods,
	fieldNamesUse: printedMethods,
	encodeUse:     {reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler]()},
	decodeUse:     {reflect.TypeFor[json.Unmarshaler](), reflect.TypeFor[encoding.TextUnmarshaler]()},
}

// callsBorrowedMethod reports whether the use would call a method that the run-time type rt has,
// and the declared type t lacks. For example, yaegi uses the run-time type time.Duration for "type
// D time.Duration", so package fmt would print a D with Duration.String.
func (u use) callsBorrowedMethod(t types.Type, rt reflect.Type, depth int) bool {
	n, isNamed := types.Unalias(t).(*types.Named)
	switch {
	case depth == maxFormDepth || types.IsInterface(t):
		return false
	case isNamed && n.Obj().Pkg().Path() != "main": // a compiled type has its own methods
		return false
	case slices.ContainsFunc(calledMethods[u], func(iface reflect.Type) bool { return hasMethod(t, iface.Method(0).Name) }):
		return false // t has such a method in Go too
	case rt.PkgPath() != "": // yaegi uses a compiled type for t
		return slices.ContainsFunc(calledMethods[u], reflect.PointerTo(rt).Implements)
	case !hasForm(t, rt, maxFormDepth-1): // compares only the outermost level
		return false
	}
	switch parts := t.Underlying().(type) {
	case *types.Map:
		return u.callsBorrowedMethod(parts.Key(), rt.Key(), depth+1) || u.callsBorrowedMethod(parts.Elem(), rt.Elem(), depth+1)
	case interface{ Elem() types.Type }:
		return u.callsBorrowedMethod(parts.Elem(), rt.Elem(), depth+1)
	case *types.Struct:
		for i := range parts.NumFields() {
			if u.callsBorrowedMethod(parts.Field(i).Type(), rt.Field(i).Type, depth+1) {
				return true
			}
		}
	}
	return false
}

// withoutBorrowedText converts a number or a string with a borrowed method String or Error to a
// predeclared type. It reports false for other boxes.
func (h *interpreterHost) withoutBorrowedText(b box) (_ any, ok bool) {
	v := reflect.ValueOf(b.value)
	if !v.IsValid() || v.Type().PkgPath() == "" {
		return nil, false
	}
	if t := h.anyTypeOf(b); t == nil || !printUse.callsBorrowedMethod(t, v.Type(), 0) {
		return nil, false
	}
	switch {
	case v.CanInt():
		return v.Int(), true
	case v.CanUint():
		return v.Uint(), true
	case v.Kind() == reflect.String:
		return v.String(), true
	}
	return nil, false
}

// doubtAfterRun makes the checks that must wait for the end of a run, and returns a refusal or nil.
func (h *interpreterHost) doubtAfterRun() error {
	var keyPositions []string
	var entered map[reflect.Type]map[string]bool // by form: the names of the types that the run has put into interfaces
	var existing []reflect.Type                  // the forms of the values without tags that the variables had before
	h.withTags(func(t *tagTable) {
		keyPositions, entered = t.unseenKeyPositions, maps.Clone(t.entered)
		existing = slices.Collect(maps.Keys(t.existing.forms))
	})
	if len(keyPositions) > 0 { // the check is the same for all positions, so a refusal names the first
		if err := h.doubtUnseenKey(keyPositions[0], slices.AppendSeq(existing, maps.Keys(entered))); err != nil {
			return err
		}
	}
	return h.doubtStoredValues(entered)
}

// doubtUnseenKey returns the refusal of a map key that the host could not examine, or nil. The key
// can have had any comparable form among those that occur in interfaces.
func (h *interpreterHost) doubtUnseenKey(pos string, forms []reflect.Type) error {
	for _, rt := range forms {
		if !rt.Comparable() {
			continue
		}
		if name := h.typeInDoubt(reflect.Zero(rt).Interface(), anyUse); name != "" {
			return h.doubtRefusal(pos, "the use of a map key", whyUnknown(name))
		}
	}
	return nil
}

// doubtStoredValues returns a refusal if a variable would store a value without the name of its
// type, and a later cell could not notice that. It deletes the harmless forms from entered.
func (h *interpreterHost) doubtStoredValues(entered map[reflect.Type]map[string]bool) error {
	maps.DeleteFunc(entered, func(rt reflect.Type, names map[string]bool) bool {
		// A later cell has its own doubts about a value with the form of a declared type.
		isCheckedLater := len(typesOfForm(h.declared.Load().Scope(), rt, 0)) > 0
		return isCheckedLater || h.areStoredWithNames(names)
	})
	if lost := h.storedWithoutName(entered); len(lost) > 0 {
		return h.doubtRefusal("", "this value in an interface of a variable", "would store the type "+slices.Min(lost)+" without its name")
	}
	return nil
}

// areStoredWithNames reports whether variables store the names of all these types.
func (h *interpreterHost) areStoredWithNames(names map[string]bool) bool {
	for name := range names {
		if t := h.typeNamed(name); t == nil || !keepsName(t) {
			return false
		}
	}
	return true
}

// storedWithoutName takes the names of types by their forms, and returns the names of those types
// whose values a variable holds in an empty interface. A later cell would see only the form.
func (h *interpreterHost) storedWithoutName(forms map[reflect.Type]map[string]bool) (lost []string) {
	if len(forms) == 0 {
		return nil
	}
	s := interfaceSearch{visit: func(slot reflect.Value, _ bool) {
		b, _ := openBox(slot.Interface())
		for name := range forms[reflect.TypeOf(b.value)] {
			// The value has this type if its box says so, and may have it if it has no box. The box
			// does not save the name, because the variable is stored without it.
			if h.nameOf(b) == name || (isBare(slot.Interface()) && h.mayLackTag(name, b.value)) {
				lost = append(lost, name)
			}
		}
	}}
	for _, v := range h.variables() {
		s.searchValue(v)
	}
	if s.count <= maxSearchedValues {
		return lost
	}
	for _, names := range forms { // the search has missed values
		lost = slices.AppendSeq(lost, maps.Keys(names))
	}
	return lost
}
