package live

import (
	"cmp"
	"go/types"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	ns "farm/internal/namespace"
)

// A value in an empty interface knows the name of its type only through its tag. Without the tag, a
// 7 can be an int or a "type ID int", because both have the same form, or run-time type. Workers of
// earlier releases store such bare values, and most cells that use them get the right result. So
// the functions in this file refuse a cell only when a result depends on the lost name, as with
// v.(ID) or %T. Their parameter at is the position in the cell, and result describes the operation
// for the refusal.

// doubtFunctions returns the functions that lowered code calls with an operand and its position.
func (h *interpreterHost) doubtFunctions() map[string]any {
	return map[string]any{
		"DoubtAssertion": h.doubtAssertion,
		"DoubtKey":       h.doubtKey,
		"DoubtTypeName":  func(v any, at string) { h.refuseUnknown(at, "%T", h.suspect(v, anyUse)) },
		"DoubtPrinted":   func(v any, at string, format ...string) { h.doubtOperand(v, at, strings.Join(format, ""), 0) },
		"DoubtOperand":   h.doubtOperand,
		"DoubtList":      h.doubtList,
		"DoubtOpened":    h.doubtTemplate,
		"DoubtUnseenKey": func(at string) { h.withTags(func(t *tagTable) { t.unseenKeys = append(t.unseenKeys, at) }) },
		"DoubtDecoded":   h.doubtTarget,
		"SameParts":      h.sameParts,
		"DoubtEncoded":   h.doubtEncoded,

		"DoubtMethods":        h.doubtMethods,
		"DoubtPrintedWrapper": h.doubtPrintedWrapper,
		"RefuseHidden":        h.refuseHidden,
		"RefuseResult":        h.refuseResult,
	}
}

// refuseUnknown refuses a result that depends on whether a value has the named type. It does
// nothing if the name is empty, as suspect returns it when there is no doubt.
func (h *interpreterHost) refuseUnknown(at, result, name string) {
	if name != "" {
		h.refuseResult(at, result, whyUnknown(name))
	}
}

func whyUnknown(name string) string {
	return "does not know whether a value has the type " + name + " or only the same form"
}

// refuseResult records a refusal and panics, so that no code gets the result.
func (h *interpreterHost) refuseResult(at, result, why string) {
	h.keepFirstRefusal(h.doubtRefusal(at, result, why))
	panic(result)
}

// doubtRefusal returns the refusal of a result that can be wrong. why continues the words
// "the engine yaegi".
func (h *interpreterHost) doubtRefusal(at, result, why string) *ns.NotAllowedError {
	pos := unknownPosition
	if names := h.tracer.trace([]string{at}); len(names) > 0 {
		pos = strings.TrimPrefix(names[0], "cell:") + ":1"
	}
	why = "the engine yaegi " + strings.ReplaceAll(why, "main.", "") + ": use a namespace with --engine vm"
	return &ns.NotAllowedError{What: result, Why: why, Pos: pos}
}

// isBare reports whether v is a value without a tag, a box or a wrapper.
func isBare(v any) bool { return v != nil && !isBox(reflect.TypeOf(v)) && !isWrapped(v) }

// doubtAssertion examines the operand of an assertion or a type switch. cases has two texts for
// each case: the names of a type and of its underlying type, or "" and the methods of an interface.
func (h *interpreterHost) doubtAssertion(v any, at string, cases ...string) {
	const result = "the test of a type"
	if !isBare(v) {
		return
	}
	for pair := range slices.Chunk(cases, 2) {
		name, form := pair[0], pair[1]
		switch {
		case name == "": // an interface, and form has the names of its methods
			h.refuseUnknown(at, result, h.suspect(v, use(form)))
		case !strings.Contains(name, "main."): // a type that the namespace does not declare
			if h.hasNamedForm(v, name) {
				h.refuseUnknown(at, result, h.suspect(v, anyUse))
				return
			}
		case h.mayLackTag(name, v) && h.mayHaveForm(v, name, form):
			h.refuseUnknown(at, result, name)
		}
	}
}

// hasNamedForm reports whether v has the form of the named type.
func (h *interpreterHost) hasNamedForm(v any, name string) bool {
	t := h.typeNamed(name)
	return name == reflect.TypeOf(v).String() || (t != nil && hasForm(t, reflect.TypeOf(v), 0))
}

// mayHaveForm is hasNamedForm for a type that can be local, or mention other packages.
func (h *interpreterHost) mayHaveForm(v any, name, underlying string) bool {
	switch {
	case h.typeNamed(name) != nil:
		return h.hasNamedForm(v, name)
	case h.typeNamed(underlying) != nil:
		return h.hasNamedForm(v, underlying)
	}
	kind := reflect.TypeOf(v).Kind()
	isComposite := slices.Contains([]reflect.Kind{reflect.Struct, reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, kind)
	return isComposite && !isCompiled(v)
}

// sameParts compares two structs or arrays of one type at a place in the code.
func (h *interpreterHost) sameParts(x, y any, at string) bool {
	a, b := untagged(x), untagged(y)
	same := a == b
	h.doubtEqual(reflect.ValueOf(a), reflect.ValueOf(b), at)
	return same
}

// doubtEqual examines the operands of a comparison. A lost name matters if nothing else tells them
// apart.
func (h *interpreterHost) doubtEqual(a, b reflect.Value, at string) {
	if name, mayEqual := h.decidingName(a, b); mayEqual {
		h.refuseUnknown(at, "the comparison", name)
	}
}

// decidingName reports whether two values can be equal in Go, and returns a lost name on which that
// depends, or "".
func (h *interpreterHost) decidingName(a, b reflect.Value) (name string, mayEqual bool) {
	if !a.IsValid() || !b.IsValid() || a.Type() != b.Type() {
		return "", false
	}
	var count int
	part := reflect.Value.Index
	switch {
	case a.Type() == reflect.TypeFor[any]() && a.CanInterface():
		return h.decidingNameInBoxes(a.Interface(), b.Interface())
	case a.Kind() == reflect.Struct && a.Type().Name() == "":
		part, count = reflect.Value.Field, a.NumField()
	case a.Kind() == reflect.Array:
		count = a.Len()
	default:
		return "", a.Comparable() && b.Comparable() && a.Equal(b)
	}
	for i := range count {
		found, mayEqual := h.decidingName(part(a, i), part(b, i))
		if !mayEqual {
			return "", false
		}
		name = cmp.Or(name, found)
	}
	return name, true
}

// decidingNameInBoxes is decidingName for the values of two empty interfaces.
func (h *interpreterHost) decidingNameInBoxes(x, y any) (name string, mayEqual bool) {
	a, _ := openBox(x)
	b, _ := openBox(y)
	if a.value == nil || b.value == nil {
		return "", a.value == b.value
	}
	if !h.mayShareType(a, b) {
		return "", false
	}
	name, mayEqual = h.decidingName(reflect.ValueOf(a.value), reflect.ValueOf(b.value))
	if !mayEqual {
		return "", false
	}
	if first, second := h.nameOf(a), h.nameOf(b); first != second {
		return first + second, true // one of the two names is empty
	}
	return cmp.Or(h.suspect(x, anyUse), name), true
}

// doubtKey examines a key of a map and the empty interfaces inside it. name is the type of the key,
// or "" if the code does not show it.
func (h *interpreterHost) doubtKey(v any, at, name string) {
	if v == nil || h.isSettled() || !reflect.ValueOf(untagged(v)).Comparable() {
		return
	}
	const result = "the use of a map key"
	isStored := func(key any) (yes bool) {
		h.withTags(func(t *tagTable) { yes = t.existing.keys[key] })
		return yes
	}
	if lost := h.suspect(v, keyUse); lost != "" && (isStored(v) || h.meetsTwin(v, name)) {
		h.refuseUnknown(at, result, lost)
	}
	for _, part := range comparedParts(reflect.ValueOf(untagged(v))) {
		lost := h.suspect(untagged(part), anyUse)
		if lost != "" && (isStored(untagged(part)) || h.meetsTwin(part, "")) {
			h.refuseUnknown(at, result, lost)
		}
	}
}

// comparedParts returns the values of the empty interfaces that a comparison of v reaches.
func comparedParts(v reflect.Value) (list []any) {
	switch {
	case v.Kind() == reflect.Interface && v.NumMethod() == 0 && v.CanInterface() && !v.IsNil():
		return append(comparedParts(reflect.ValueOf(untagged(v.Interface()))), v.Interface())
	case v.Kind() == reflect.Struct && v.Type().Name() == "":
		for i := range v.NumField() {
			list = append(list, comparedParts(v.Field(i))...)
		}
	case v.Kind() == reflect.Array:
		for i := range v.Len() {
			list = append(list, comparedParts(v.Index(i))...)
		}
	}
	return list
}

// maxRecordedKeys limits the keys without tags that a run remembers.
const maxRecordedKeys = 100_000

// meetsTwin records a map key without a tag, and reports whether the run has used an equal key that
// can have another type. If the table is full, it reports true. name is the type of the key, or ""
// if the code does not show it.
func (h *interpreterHost) meetsTwin(key any, name string) (yes bool) {
	if !isBare(key) {
		return false
	}
	h.withTags(func(t *tagTable) {
		earlier, seen := t.usedKeys[key]
		switch {
		case seen:
			yes = name == "" || name != earlier
		case len(t.usedKeys) < maxRecordedKeys:
			t.usedKeys[key] = name
		default:
			yes = true
		}
	})
	return yes
}

// doubtList examines the list of operands that follows a format, and returns it.
func (h *interpreterHost) doubtList(list []any, at, format string) []any {
	for i, v := range list {
		h.doubtOperand(v, at, format, i)
	}
	return list
}

// doubtOperand examines operand i of a format. An empty format stands for the default one.
func (h *interpreterHost) doubtOperand(v any, at, format string, i int) {
	const result = "the formatted text"
	for _, verb := range flaggedVerbsFor(format, i) {
		if verb.char != "T" && verb.char != "p" {
			h.doubtPrintedWrapper(v, at, "%"+verb.flags+verb.char)
			h.doubtVerb(v, at, verb.char)
		}
		switch {
		case verb.char == "T":
			h.refuseUnknown(at, "%T", h.suspect(v, anyUse))
		case verb.char == "p": // an address does not depend on the type
		case verb.char == "v" && strings.Contains(verb.flags, "#"):
			h.doubtParts(v, at, result, goSyntaxUse)
		case verb.char == "v" && strings.Contains(verb.flags, "+"):
			h.doubtParts(v, at, result, fieldNamesUse)
		case strings.Contains("vsqxX", verb.char):
			h.doubtParts(v, at, result, printUse)
		default: // package fmt calls neither String nor Error
			h.doubtBare(v, at, result, printUse)
		}
	}
}

// doubtEncoded examines a value for package json, which sees the fields of a wrapper instead of its
// value.
func (h *interpreterHost) doubtEncoded(v any, at string) {
	const result = "the JSON"
	h.doubtParts(v, at, result, encodeUse)
	if l, ok := labelOf(v); ok && !callsSameMethod(v, h.typeNamed(l.name), "MarshalJSON", "MarshalText") {
		h.refuseHidden(at, result, l.name)
	}
}

// doubtTarget examines the pointers into which package json decodes. Those inside the target lose
// their tags for that.
func (h *interpreterHost) doubtTarget(v any, at string) {
	h.doubtBoxes(v, at, "the decoded JSON", decodeUse)
	h.untagPointers(untagged(v))
	if h.isSettled() {
		return
	}
	s := interfaceSearch{visit: func(slot reflect.Value, _ bool) {
		if slot.CanSet() && slot.Elem().Kind() == reflect.Pointer {
			h.refuseUnknown(at, "the decoded JSON", h.suspect(slot.Interface(), decodeUse))
		}
	}}
	s.search(reflect.ValueOf(&v).Elem(), false)
}

// isSettled reports whether no value lacks its tag.
func (h *interpreterHost) isSettled() (yes bool) {
	h.withTags(func(t *tagTable) {
		yes = len(t.existing.forms)+len(t.omitted)+len(t.removed) == 0
	})
	return yes
}

// doubtParts examines the values in the empty interfaces of an operand.
func (h *interpreterHost) doubtParts(v any, at, result string, u use) {
	h.doubtBoxes(v, at, result, u)
	h.doubtBare(v, at, result, u)
}

// doubtBare examines the values without tags in the empty interfaces of an operand.
func (h *interpreterHost) doubtBare(v any, at, result string, u use) {
	if h.isSettled() {
		return
	}
	s := interfaceSearch{visit: func(slot reflect.Value, _ bool) { h.refuseUnknown(at, result, h.suspect(slot.Interface(), u)) }}
	s.search(reflect.ValueOf(&v).Elem(), false)
}

// use is an operation on a value. It is one of the constants, or the names of methods separated by
// spaces for an assertion to an interface. The constants begin with a dot, unlike any method.
type use string

const (
	// anyUse is any use that depends on the type. keyUse is a map key. printUse, fieldNamesUse and
	// goSyntaxUse are %v, %+v and %#v. encodeUse and decodeUse are the two directions of JSON.
	anyUse        use = "."
	keyUse        use = ".key"
	printUse      use = ".fmt"
	fieldNamesUse use = ".fmt+"
	goSyntaxUse   use = ".fmt#"
	encodeUse     use = ".json"
	decodeUse     use = ".unjson"
)

// depends reports whether the use gives another result for a value of type t than for its form.
func (u use) depends(t types.Type) bool {
	switch u {
	case anyUse:
		return !keepsName(t)
	case keyUse:
		return true
	case printUse:
		hidesMethods := somePrinted(t, hasFormatMethod)
		return !keepsName(t) && (hidesMethods || hasUnexportedText(t))
	case fieldNamesUse:
		return printUse.depends(t) || (!keepsName(t) && hasRenamedField(t))
	case goSyntaxUse:
		_, isBasic := t.Underlying().(*types.Basic)
		return !keepsName(t) && !isBasic
	case decodeUse:
		return isMisread(t, false, "UnmarshalJSON", "UnmarshalText")
	case encodeUse:
		return !keepsName(t) && (isMisread(t, true, "MarshalJSON", "MarshalText") || missesIsZero(t))
	}
	// An assertion to an interface depends on the type if t has all its methods.
	return !slices.ContainsFunc(strings.Fields(string(u)), func(name string) bool {
		return !slices.ContainsFunc(slices.Collect(types.NewMethodSet(t).Methods()), func(m *types.Selection) bool { return m.Obj().Name() == name })
	})
}

// keepsName reports whether the values of type t always have their tags, also after a variable has
// stored them. That is so if t declares a method.
func keepsName(t types.Type) bool {
	n, ok := t.(*types.Named)
	return ok && slices.ContainsFunc(slices.Collect(n.Methods()), func(m *types.Func) bool { return types.Identical(m.Signature().Recv().Type(), t) })
}

type suspectKey struct {
	form reflect.Type
	use  use
}

// suspect looks for a declared type that the bare value v may have, and for which the use would
// give another result in Go. It returns the name of that type, or "" if there is no doubt.
func (h *interpreterHost) suspect(v any, u use) (found string) {
	if !isBare(v) {
		return ""
	}
	key, known := suspectKey{reflect.TypeOf(v), u}, false
	h.withTags(func(t *tagTable) { found, known = t.suspects[key] })
	if known {
		return found
	}
	for name, t := range h.candidates(key.form) {
		// A type borrows a method if its run-time type has one that the declared type lacks.
		depends := u.depends(t) || u.borrows(t, key.form, 0)
		if depends && h.mayLackTag(name, v) {
			found = name
			break
		}
	}
	h.withTags(func(t *tagTable) { t.suspects[key] = found })
	return found
}

// candidates yields the types of the namespace and of the run whose run-time type is rt, with their
// names.
func (h *interpreterHost) candidates(rt reflect.Type) iter.Seq2[string, types.Type] {
	var tagged map[string][]types.Type
	var entered map[string]bool
	h.withTags(func(t *tagTable) { tagged, entered = t.tagged, maps.Clone(t.entered[rt]) })
	return func(yield func(string, types.Type) bool) {
		for _, t := range typesOfForm(h.declared.Load().Scope(), rt, 0) {
			if !yield(goName(t), t) {
				return
			}
		}
		for _, name := range slices.Sorted(maps.Keys(tagged)) {
			for _, t := range tagged[name] {
				if (entered[name] || hasForm(t, rt, 0)) && !yield(name, t) {
					return
				}
			}
		}
	}
}

// maxFormDepth limits the levels of a type that are compared with a form. Types can be recursive.
const maxFormDepth = 4

// typesOfForm returns the declared types whose run-time type is rt, and the pointers, slices,
// arrays and maps of them.
func typesOfForm(scope *types.Scope, rt reflect.Type, depth int) (list []types.Type) {
	for _, name := range scope.Names() {
		o, ok := scope.Lookup(name).(*types.TypeName)
		if ok && !o.IsAlias() && !types.IsInterface(o.Type()) && hasForm(o.Type(), rt, 0) {
			list = append(list, o.Type())
		}
	}
	hasElements := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, rt.Kind())
	if !hasElements || rt.Name() != "" || depth == maxFormDepth {
		return list
	}
	for _, elem := range typesOfForm(scope, rt.Elem(), depth+1) {
		switch rt.Kind() {
		case reflect.Pointer:
			list = append(list, types.NewPointer(elem))
		case reflect.Slice:
			list = append(list, types.NewSlice(elem))
		case reflect.Array:
			list = append(list, types.NewArray(elem, int64(rt.Len())))
		default:
			if key := types.Universe.Lookup(rt.Key().String()); key != nil {
				list = append(list, types.NewMap(key.Type(), elem))
			}
		}
	}
	return list
}

// hasForm reports whether yaegi can use the run-time type rt for t.
func hasForm(t types.Type, rt reflect.Type, depth int) bool {
	n, isNamed := types.Unalias(t).(*types.Named)
	_, isParameter := t.(*types.TypeParam)
	switch {
	case depth == maxFormDepth || isParameter:
		return true
	case types.IsInterface(t):
		return rt.Kind() == reflect.Interface || isBox(rt)
	case isNamed && n.Obj().Pkg().Path() != "main":
		return rt.Name() == n.Obj().Name()
	case rt.PkgPath() != "":
		return depth > 0 && strings.Contains(rt.PkgPath(), "yaegi") // it stands for a recursive type
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return rt.Kind().String() == types.Typ[u.Kind()].Name()
	case *types.Pointer:
		return rt.Kind() == reflect.Pointer && hasForm(u.Elem(), rt.Elem(), depth+1)
	case *types.Slice:
		return rt.Kind() == reflect.Slice && hasForm(u.Elem(), rt.Elem(), depth+1)
	case *types.Array:
		return rt.Kind() == reflect.Array && int64(rt.Len()) == u.Len() && hasForm(u.Elem(), rt.Elem(), depth+1)
	case *types.Map:
		return rt.Kind() == reflect.Map && hasForm(u.Key(), rt.Key(), depth+1) && hasForm(u.Elem(), rt.Elem(), depth+1)
	case *types.Chan:
		return rt.Kind() == reflect.Chan && hasForm(u.Elem(), rt.Elem(), depth+1)
	case *types.Struct:
		return rt.Kind() == reflect.Struct && hasFields(u, rt, depth)
	}
	return rt.Kind() == reflect.Func
}

func hasFields(s *types.Struct, rt reflect.Type, depth int) bool {
	if s.NumFields() != rt.NumField() {
		return false
	}
	for i := range s.NumFields() {
		name := s.Field(i).Name()
		if !s.Field(i).Exported() {
			name = "X" + name // yaegi exports the field under this name
		}
		if rt.Field(i).Name != name || !hasForm(s.Field(i).Type(), rt.Field(i).Type, depth+1) {
			return false
		}
	}
	return true
}
