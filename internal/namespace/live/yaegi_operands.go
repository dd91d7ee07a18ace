package live

import (
	"fmt"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Compiled code cannot call the methods of a value in one of yaegi's boxes. So lowered code passes
// each operand of the packages fmt and json through this file. It replaces a boxed value by a
// stand-in that calls the interpreted String, MarshalJSON and so on. If no stand-in would give Go's
// result, it refuses the cell.

// textVerbs has the verbs for which package fmt calls a method Error or String.
const textVerbs = "vsqxX"

// fmtOperand returns an operand for package fmt. find is an interpreted function that looks up a
// method of a boxed value.
func (h *interpreterHost) fmtOperand(v any, find methodFinder) any {
	opener := &boxOpener{}
	opener.replace = func(b box, depth int) any {
		t := h.typeOf(b)
		if t == nil && b.tag != nil && b.tag.hasText {
			h.refuse("formatting a value of type "+b.tag.name+" in an interface", "the engine yaegi hides its methods: declare the type at top level")
		}
		// doubtBoxes refuses the other unknown types, but runs only if the code declares a type. So
		// a type that mentions no declared type, such as struct{ n int }, is handled here if it has
		// unexported fields.
		isUnnamed := t == nil && !strings.Contains(h.nameOf(b), "main.")
		if isUnnamed && hasRenamedField(h.anyTypeOf(b)) {
			t = h.anyTypeOf(b)
		}
		if basic, ok := h.withoutBorrowedText(b); ok {
			return basic
		}
		if t == nil || printsAsItIs(b, t) {
			return opener.withoutBoxes(b.value, depth)
		}
		p := printedBox{host: h, box: b, typ: t, find: find, plain: opener.withoutBoxes(b.value, depth)}
		kind := reflect.ValueOf(b.value).Kind()
		switch {
		case kind == reflect.String && depth == 0 && !hasMethod(t, "Format"): // fmt.Print adds no spaces around strings
			return fmt.Sprint(p)
		case kind == reflect.Pointer && depth > 0 && !hasFormatMethod(t): // only its address appears
			return b.value
		}
		return p
	}
	return opener.withoutBoxes(v, 0)
}

// printsAsItIs reports whether package fmt calls no method of a boxed value, and prints no name of
// it.
func printsAsItIs(b box, t types.Type) bool {
	if !hasFormatMethod(t) && !hasMethod(t, "GoString") {
		_, isBasic := t.Underlying().(*types.Basic)
		return isBasic
	}
	return b.tag != nil && !b.tag.sampleBox.IsValid() // the method belongs to an embedded standard type
}

// withBoxesOpened returns a value without boxes, for a package that calls no methods. It ignores
// the methodFinder, which lowered code passes to all these functions.
func withBoxesOpened(v any, _ methodFinder) any {
	opener := &boxOpener{followsNestedPointers: true}
	opener.replace = func(b box, depth int) any { return opener.withoutBoxes(b.value, depth+1) }
	return opener.withoutBoxes(v, 0)
}

// operands applies fmtOperand to the list in a call such as fmt.Println(list...).
func (h *interpreterHost) operands(list []any, find methodFinder) []any {
	opened := make([]any, len(list))
	for i, v := range list {
		opened[i] = textIfWrappedString(h.fmtOperand(v, find))
	}
	return opened
}

// operandsFor applies operandFor to the list in a call such as fmt.Printf(format, list...).
func (h *interpreterHost) operandsFor(format string, list []any, find methodFinder) []any {
	opened := make([]any, len(list))
	for i, v := range list {
		opened[i] = h.operandFor(format, i, v, find)
	}
	return opened
}

// operandFor is fmtOperand for operand i of a format. A stand-in does not help with %T and %p,
// because package fmt handles these verbs without calling a method.
func (h *interpreterHost) operandFor(format string, i int, v any, find methodFinder) any {
	if _, isBoxed := openBox(v); !isBoxed && !isWrapped(v) {
		return h.fmtOperand(v, find)
	}
	switch verbs := verbsFor(format, i); {
	case strings.Contains(verbs, "T"):
		h.refuse("%T of a value of the namespace's types in this format", "the engine yaegi has no name for it there: use a constant format and single operands, or --engine vm")
	case verbs == "p":
		return untagged(v)
	}
	return h.fmtOperand(v, find)
}

// formatVerb matches a verb of a format. Its groups are the flags and the letter.
var formatVerb = regexp.MustCompile(`%([-+# 0-9.*\[\]]*)(.)`)

// verbsFor returns the letters of the verbs that print operand i of a format.
func verbsFor(format string, i int) (letters string) {
	for _, verb := range flaggedVerbsFor(format, i) {
		letters += verb.char
	}
	return letters
}

// flaggedVerb is a verb of a format with the text between it and its percent sign.
type flaggedVerb struct{ flags, char string }

// operandChoice matches the number of an operand, or a width or precision that an operand supplies.
var operandChoice = regexp.MustCompile(`\[\d+\]|\*`)

// flaggedVerbsFor returns the verbs that print operand i of a format, or else the default verb.
func flaggedVerbsFor(format string, i int) (verbs []flaggedVerb) {
	next := 0 // index of the operand that the next verb or * takes
	for _, match := range formatVerb.FindAllStringSubmatch(format, -1) {
		flags, char := match[1], match[2]
		for _, choice := range operandChoice.FindAllString(flags, -1) {
			if number, err := strconv.Atoi(strings.Trim(choice, "[]")); err == nil {
				next = number - 1 // [n] counts from 1
			} else {
				next++ // * takes an operand
			}
		}
		if char == "%" {
			continue
		}
		if next == i {
			verbs = append(verbs, flaggedVerb{flags: flags, char: char})
		}
		next++
	}
	if verbs == nil {
		return []flaggedVerb{{char: "v"}}
	}
	return verbs
}

func hasFormatMethod(t types.Type) bool {
	return hasMethod(t, "Error") || hasMethod(t, "String") || hasMethod(t, "Format")
}

// printedBox formats a boxed value of a type of the namespace.
type printedBox struct {
	host  *interpreterHost
	box   box
	typ   types.Type
	find  methodFinder
	plain any // the value without boxes
}

// Format implements fmt.Formatter.
func (p printedBox) Format(state fmt.State, verb rune) {
	if v := reflect.ValueOf(p.box.value); v.Kind() == reflect.Pointer && v.IsNil() {
		// Package fmt prints <nil> if the method of a nil pointer panics.
		defer func() {
			if recover() != nil {
				fmt.Fprint(state, "<nil>")
			}
		}()
	}
	if format, ok := methodOf[func(fmt.State, rune)](p.box, p.typ, "Format", p.find); ok {
		format(state, verb)
		return
	}
	format := fmt.FormatString(state, verb)
	if verb == 'v' && state.Flag('#') {
		text, ok := methodOf[func() string](p.box, p.typ, "GoString", p.find)
		if !ok {
			p.host.refuseBox("%#v of", p.typ, "does not keep the type's name")
		}
		fmt.Fprint(state, text())
		return
	}
	if strings.ContainsRune(textVerbs, verb) {
		for _, name := range []string{"Error", "String"} {
			if text, ok := methodOf[func() string](p.box, p.typ, name, p.find); ok {
				fmt.Fprintf(state, format, text())
				return
			}
		}
		withFieldNames := verb == 'v' && state.Flag('+')
		p.refuseHidden(withFieldNames)
	}
	fmt.Fprintf(state, format, p.plain)
}

// refuseHidden refuses a value whose parts package fmt would print wrongly.
func (p printedBox) refuseHidden(withNames bool) {
	if isNilOrEmpty(p.box.value) {
		return
	}
	if containsPrintedType(p.typ, hasFormatMethod) {
		p.host.refuseBox("formatting", p.typ, "hides the methods of nested values: format the parts")
	}
	if withNames && hasRenamedField(p.typ) {
		p.host.refuseBox("%+v of", p.typ, "does not keep the names of unexported fields")
	}
}

// containsPrintedType is containsType for the exported fields, the elements and the map keys, whose
// methods package fmt calls.
func containsPrintedType(t types.Type, test func(types.Type) bool) bool {
	unexported := func(s *types.Struct, i int) bool { return !s.Field(i).Exported() }
	return containsType(t, unexported, func(part types.Type) bool {
		m, isMap := part.Underlying().(*types.Map)
		return test(part) || (isMap && containsType(m.Key(), unexported, test))
	})
}

// hasRenamedField reports whether t contains an unexported field, to which yaegi gives another
// name.
func hasRenamedField(t types.Type) bool {
	return containsPrintedType(t, func(part types.Type) bool { return hasField(part, isUnexported) })
}

// isNilOrEmpty reports whether v is a nil pointer, or a slice or map without elements.
func isNilOrEmpty(v any) bool {
	rv := reflect.ValueOf(v)
	hasLength := rv.Kind() == reflect.Slice || rv.Kind() == reflect.Map
	return isNil(rv) || (hasLength && rv.Len() == 0)
}

func isUnexported(f *types.Var) bool { return !f.Exported() }

// These types give compiled code one method of a boxed value.
type (
	jsonMarshaler   func() ([]byte, error)
	textMarshaler   func() ([]byte, error)
	jsonUnmarshaler func([]byte) error
	textUnmarshaler func([]byte) error
)

func (f jsonMarshaler) MarshalJSON() ([]byte, error)    { return f() }
func (f textMarshaler) MarshalText() ([]byte, error)    { return f() }
func (f *jsonUnmarshaler) UnmarshalJSON(b []byte) error { return (*f)(b) }
func (f *textUnmarshaler) UnmarshalText(b []byte) error { return (*f)(b) }

// marshalOperand returns a value for package json to encode.
func (h *interpreterHost) marshalOperand(v any, find methodFinder) any {
	opener := &boxOpener{followsNestedPointers: true}
	opener.replace = func(b box, depth int) any {
		t := h.typeOf(b)
		if v := reflect.ValueOf(b.value); v.Kind() == reflect.Pointer && v.IsNil() {
			return b.value
		}
		if m, ok := methodOf[func() ([]byte, error)](b, t, "MarshalJSON", find); ok {
			return jsonMarshaler(m)
		}
		if m, ok := methodOf[func() ([]byte, error)](b, t, "MarshalText", find); ok {
			return textMarshaler(m)
		}
		if hasOnlyUnexportedFields(t) {
			return struct{}{}
		}
		if !isNilOrEmpty(b.value) {
			h.refuseMisread(t, forMarshal, "MarshalJSON", "MarshalText")
		}
		return opener.withoutBoxes(b.value, depth+1)
	}
	return opener.withoutBoxes(v, 0)
}

// unmarshalTarget returns a target for package json to fill.
func (h *interpreterHost) unmarshalTarget(v any, find methodFinder) any {
	b, boxed := openBox(v)
	h.untagPointers(b.value)
	if !boxed || reflect.ValueOf(b.value).Kind() != reflect.Pointer || reflect.ValueOf(b.value).IsNil() {
		return b.value
	}
	t := h.typeOf(b)
	if m, ok := methodOf[func([]byte) error](b, t, "UnmarshalJSON", find); ok {
		return new(jsonUnmarshaler(m))
	}
	if m, ok := methodOf[func([]byte) error](b, t, "UnmarshalText", find); ok {
		return new(textUnmarshaler(m))
	}
	h.refuseMisread(t, forUnmarshal, "UnmarshalJSON", "UnmarshalText")
	return b.value
}

// hasOnlyUnexportedFields reports whether t is a struct, or a pointer to one, of which package json
// sees no field.
func hasOnlyUnexportedFields(t types.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	return t != nil && hasField(t, isUnexported) && !hasField(t, func(f *types.Var) bool { return f.Exported() || f.Embedded() })
}

// Values of the parameter encodes in the following functions.
const (
	forMarshal   = true
	forUnmarshal = false
)

// refuseMisread refuses the cell if package json would miss one of the methods in type t, or see
// other fields than in Go.
func (h *interpreterHost) refuseMisread(t types.Type, encodes bool, methods ...string) {
	if isMisread(t, encodes, methods...) {
		h.refuseBox("package json with", t, "does not show nested methods, embedded fields or unexported fields as Go does")
	}
}

// isMisread reports whether package json would treat a value of type t differently than in Go.
// methods lists the methods that it would look for.
func isMisread(t types.Type, encodes bool, methods ...string) bool {
	omitted := func(s *types.Struct, i int) bool { return reflect.StructTag(s.Tag(i)).Get("json") == "-" }
	misread := func(t types.Type) bool {
		hidesMethod := slices.ContainsFunc(methods, func(m string) bool { return hasMethod(types.NewPointer(t), m) })
		s, isStruct := t.Underlying().(*types.Struct)
		return hidesMethod || hasTextKeys(t, encodes) || (isStruct && hasMisreadField(s, encodes))
	}
	return containsType(t, omitted, misread)
}

// hasTextKeys reports whether t is a map whose keys package json converts with a method of the
// namespace.
func hasTextKeys(t types.Type, encodes bool) bool {
	m, isMap := t.Underlying().(*types.Map)
	if !isMap {
		return false
	}
	key, isNamed := types.Unalias(m.Key()).(*types.Named)
	if !isNamed || key.NumMethods() == 0 || key.Obj().Pkg().Path() != "main" {
		return false
	}
	if encodes {
		return key.Underlying() != types.Typ[types.String] && hasMethod(key, "MarshalText")
	}
	return hasMethod(types.NewPointer(key), "UnmarshalText")
}

// hasMisreadField reports whether package json would treat a field differently than in Go. Yaegi
// exports unexported fields under other names. Package json then encodes such a field, and also
// decodes into it if its tag has a name. Yaegi marks a field as embedded only if it is the only
// field.
func hasMisreadField(s *types.Struct, encodes bool) bool {
	for i := range s.NumFields() {
		name, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		_, isStruct := s.Field(i).Type().Underlying().(*types.Struct)
		_, isPointer := s.Field(i).Type().Underlying().(*types.Pointer)
		promotes := s.Field(i).Embedded() && name == "" && (isStruct || isPointer)
		switch {
		case name == "-": // json ignores the field in any case
			continue
		case promotes && s.NumFields() > 1:
			return true
		case !s.Field(i).Exported() && !promotes && (encodes || name != ""):
			return true
		}
	}
	return false
}
