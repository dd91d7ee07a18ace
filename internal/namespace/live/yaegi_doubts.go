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
// v.(ID) or %T.
//
// Lowered code calls a doubt function before each such operation. That function asks typeInDoubt
// whether the value may have a declared type that would change the result, and passes the answer to
// refuseIfInDoubt. The parameter pos is the position in the cell, and operation names the operation
// in the refusal.

// doubtFunctions returns the functions that lowered code calls with an operand and its position.
func (h *interpreterHost) doubtFunctions() map[string]any {
	return map[string]any{
		"DoubtAssertion": h.doubtAssertion,
		"DoubtKey":       h.doubtKey,
		"DoubtTypeName":  func(v any, pos string) { h.refuseIfInDoubt(pos, "%T", h.typeInDoubt(v, anyUse)) },
		"DoubtPrinted":   func(v any, pos string, format ...string) { h.doubtOperand(v, pos, strings.Join(format, ""), 0) },
		"DoubtOperand":   h.doubtOperand,
		"DoubtList":      h.doubtList,
		"DoubtOpened":    h.doubtTemplate,
		"DoubtUnseenKey": func(pos string) {
			h.withTags(func(t *tagTable) { t.unseenKeyPositions = append(t.unseenKeyPositions, pos) })
		},
		"DoubtDecoded": h.doubtUnmarshalTarget,
		"SameParts":    h.equalComposites,
		"DoubtEncoded": h.doubtMarshalOperand,

		"DoubtMethods":        h.doubtMethods,
		"DoubtPrintedWrapper": h.doubtPrintedWrapper,
		"RefuseHidden":        h.refuseHidden,
		"RefuseResult":        h.refuseResult,
	}
}

// refuseIfInDoubt refuses a result that depends on whether a value has the named type. It does
// nothing if the name is empty, as typeInDoubt returns it when there is no doubt.
func (h *interpreterHost) refuseIfInDoubt(pos, operation, name string) {
	if name != "" {
		h.refuseResult(pos, operation, whyUnknown(name))
	}
}

func whyUnknown(name string) string {
	return "does not know whether a value has the type " + name + " or only the same form"
}

// refuseResult records a refusal and panics, so that no code gets the result.
func (h *interpreterHost) refuseResult(pos, operation, why string) {
	h.keepFirstRefusal(h.doubtRefusal(pos, operation, why))
	panic(operation)
}

// doubtRefusal returns the refusal of a result that can be wrong. why continues the words
// "the engine yaegi".
func (h *interpreterHost) doubtRefusal(pos, operation, why string) *ns.NotAllowedError {
	userPos := unknownPosition
	if names := h.tracer.trace([]string{pos}); len(names) > 0 {
		userPos = strings.TrimPrefix(names[0], "cell:") + ":1"
	}
	why = "the engine yaegi " + strings.ReplaceAll(why, "main.", "") + ": use a namespace with --engine vm"
	return &ns.NotAllowedError{What: operation, Why: why, Pos: userPos}
}

// isBare reports whether v is a value without a tag, a box or a wrapper.
func isBare(v any) bool { return v != nil && !isBox(reflect.TypeOf(v)) && !isWrapped(v) }

// doubtAssertion examines the operand of an assertion or a type switch. cases has two texts for
// each case: the names of a type and of its underlying type, or "" and the methods of an interface.
func (h *interpreterHost) doubtAssertion(v any, pos string, cases ...string) {
	const operation = "the test of a type"
	if !isBare(v) {
		return
	}
	for pair := range slices.Chunk(cases, 2) {
		name, underlyingOrMethods := pair[0], pair[1]
		switch {
		case name == "": // an interface
			h.refuseIfInDoubt(pos, operation, h.typeInDoubt(v, use(underlyingOrMethods)))
		case !strings.Contains(name, "main."): // a type that the namespace does not declare
			if h.hasNamedForm(v, name) {
				h.refuseIfInDoubt(pos, operation, h.typeInDoubt(v, anyUse))
				return // this case matches, so the later ones do not count
			}
		case h.mayLackTag(name, v) && h.mayHaveForm(v, name, underlyingOrMethods):
			h.refuseIfInDoubt(pos, operation, name)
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

// equalComposites compares two structs or arrays of one type at a place in the code.
func (h *interpreterHost) equalComposites(x, y any, pos string) bool {
	a, b := untagged(x), untagged(y)
	same := a == b
	h.doubtEqual(reflect.ValueOf(a), reflect.ValueOf(b), pos)
	return same
}

// doubtEqual examines the operands of a comparison. A lost name matters if nothing else tells them
// apart.
func (h *interpreterHost) doubtEqual(a, b reflect.Value, pos string) {
	if name, mayEqual := h.decidingName(a, b); mayEqual {
		h.refuseIfInDoubt(pos, "the comparison", name)
	}
}

// decidingName reports whether two values can be equal in Go, and returns a lost name on which that
// depends, or "".
func (h *interpreterHost) decidingName(a, b reflect.Value) (name string, mayEqual bool) {
	if !a.IsValid() || !b.IsValid() || a.Type() != b.Type() {
		return "", false
	}
	// Compare a struct or an array part by part.
	var count int
	part := reflect.Value.Index
	switch {
	case a.Type() == reflect.TypeFor[any]() && a.CanInterface():
		return h.decidingNameInBoxes(a.Interface(), b.Interface())
	case a.Kind() == reflect.Struct && a.Type().Name() == "": // a struct that yaegi has made
		part, count = reflect.Value.Field, a.NumField()
	case a.Kind() == reflect.Array:
		count = a.Len()
	default:
		return "", a.Comparable() && b.Comparable() && a.Equal(b)
	}
	for i := range count {
		partName, mayEqual := h.decidingName(part(a, i), part(b, i))
		if !mayEqual {
			return "", false
		}
		name = cmp.Or(name, partName)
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
	return cmp.Or(h.typeInDoubt(x, anyUse), name), true
}

// doubtKey examines a key of a map and the empty interfaces inside it. A lost name matters if the
// key equals one that a variable has stored, or one that the run has used with another type.
// keyType is the type of the key, or "" if the code does not show it.
func (h *interpreterHost) doubtKey(v any, pos, keyType string) {
	if v == nil || h.allValuesHaveTags() || !reflect.ValueOf(untagged(v)).Comparable() {
		return
	}
	const operation = "the use of a map key"
	isStored := func(key any) (yes bool) {
		h.withTags(func(t *tagTable) { yes = t.existing.keys[key] })
		return yes
	}
	if lostName := h.typeInDoubt(v, keyUse); lostName != "" && (isStored(v) || h.recordKeyUse(v, keyType)) {
		h.refuseIfInDoubt(pos, operation, lostName)
	}
	for _, part := range comparedParts(reflect.ValueOf(untagged(v))) {
		lostName := h.typeInDoubt(untagged(part), anyUse)
		if lostName != "" && (isStored(untagged(part)) || h.recordKeyUse(part, "")) {
			h.refuseIfInDoubt(pos, operation, lostName)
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

// recordKeyUse records a map key without a tag, and reports whether the run has used an equal key
// that can have another type. If the table is full, it reports true. keyType is the type of the
// key, or "" if the code does not show it.
func (h *interpreterHost) recordKeyUse(key any, keyType string) (isAmbiguous bool) {
	if !isBare(key) {
		return false
	}
	h.withTags(func(t *tagTable) {
		earlier, seen := t.usedKeys[key]
		switch {
		case seen:
			isAmbiguous = keyType == "" || keyType != earlier
		case len(t.usedKeys) < maxRecordedKeys:
			t.usedKeys[key] = keyType
		default:
			isAmbiguous = true
		}
	})
	return isAmbiguous
}

// doubtList examines the list of operands that follows a format, and returns it.
func (h *interpreterHost) doubtList(list []any, pos, format string) []any {
	for i, v := range list {
		h.doubtOperand(v, pos, format, i)
	}
	return list
}

// doubtOperand examines operand i of a format. An empty format stands for the default one.
func (h *interpreterHost) doubtOperand(v any, pos, format string, i int) {
	const operation = "the formatted text"
	for _, verb := range flaggedVerbsFor(format, i) {
		if verb.char != "T" && verb.char != "p" {
			h.doubtPrintedWrapper(v, pos, "%"+verb.flags+verb.char)
			h.doubtVerb(v, pos, verb.char)
		}
		switch {
		case verb.char == "T":
			h.refuseIfInDoubt(pos, "%T", h.typeInDoubt(v, anyUse))
		case verb.char == "p": // an address does not depend on the type
		case verb.char == "v" && strings.Contains(verb.flags, "#"):
			h.doubtParts(v, pos, operation, goSyntaxUse)
		case verb.char == "v" && strings.Contains(verb.flags, "+"):
			h.doubtParts(v, pos, operation, fieldNamesUse)
		case strings.Contains(textVerbs, verb.char):
			h.doubtParts(v, pos, operation, printUse)
		default: // package fmt calls neither String nor Error
			h.doubtBare(v, pos, operation, printUse)
		}
	}
}

// doubtMarshalOperand examines a value for package json, which sees the fields of a wrapper instead
// of its value.
func (h *interpreterHost) doubtMarshalOperand(v any, pos string) {
	const operation = "the JSON"
	h.doubtParts(v, pos, operation, encodeUse)
	if l, ok := labelOf(v); ok && !callsSameMethod(v, h.typeNamed(l.name), "MarshalJSON", "MarshalText") {
		h.refuseHidden(pos, operation, l.name)
	}
}

// doubtUnmarshalTarget examines the pointers into which package json decodes. It also removes the
// tags from the pointers inside the target, because json cannot decode through a tag.
func (h *interpreterHost) doubtUnmarshalTarget(v any, pos string) {
	h.doubtBoxes(v, pos, "the decoded JSON", decodeUse)
	h.untagPointers(untagged(v))
	if h.allValuesHaveTags() {
		return
	}
	search := interfaceSearch{visit: func(slot reflect.Value, _ bool) {
		if slot.CanSet() && slot.Elem().Kind() == reflect.Pointer {
			h.refuseIfInDoubt(pos, "the decoded JSON", h.typeInDoubt(slot.Interface(), decodeUse))
		}
	}}
	search.searchValue(reflect.ValueOf(&v).Elem())
}

// allValuesHaveTags reports whether no value lacks its tag.
func (h *interpreterHost) allValuesHaveTags() (yes bool) {
	h.withTags(func(t *tagTable) {
		yes = len(t.existing.forms) == 0 && len(t.omitted) == 0 && len(t.removed) == 0
	})
	return yes
}

// doubtParts examines the values in the empty interfaces of an operand.
func (h *interpreterHost) doubtParts(v any, pos, operation string, u use) {
	h.doubtBoxes(v, pos, operation, u)
	h.doubtBare(v, pos, operation, u)
}

// doubtBare examines the values without tags in the empty interfaces of an operand.
func (h *interpreterHost) doubtBare(v any, pos, operation string, u use) {
	if h.allValuesHaveTags() {
		return
	}
	search := interfaceSearch{visit: func(slot reflect.Value, _ bool) {
		h.refuseIfInDoubt(pos, operation, h.typeInDoubt(slot.Interface(), u))
	}}
	search.searchValue(reflect.ValueOf(&v).Elem())
}

// use is an operation on a value. It is one of the constants, or the names of methods separated by
// spaces for an assertion to an interface. The constants begin with a dot, unlike any method.
type use string

const (
	anyUse        use = "."       // any use that depends on the type
	keyUse        use = ".key"    // as the key of a map
	printUse      use = ".fmt"    // %v
	fieldNamesUse use = ".fmt+"   // %+v
	goSyntaxUse   use = ".fmt#"   // %#v
	encodeUse     use = ".json"   // json.Marshal
	decodeUse     use = ".unjson" // json.Unmarshal
)

// dependsOnType reports whether the use gives another result for a value of type t than for its
// form.
func (u use) dependsOnType(t types.Type) bool {
	switch u {
	case anyUse:
		return !keepsName(t)
	case keyUse:
		return true
	case printUse:
		hidesMethods := containsPrintedType(t, hasFormatMethod)
		return !keepsName(t) && (hidesMethods || hasUnexportedText(t))
	case fieldNamesUse:
		return printUse.dependsOnType(t) || (!keepsName(t) && hasRenamedField(t))
	case goSyntaxUse:
		_, isBasic := t.Underlying().(*types.Basic)
		return !keepsName(t) && !isBasic
	case decodeUse:
		return isMisread(t, forUnmarshal, "UnmarshalJSON", "UnmarshalText")
	case encodeUse:
		return !keepsName(t) && (isMisread(t, forMarshal, "MarshalJSON", "MarshalText") || missesIsZero(t))
	}
	// An assertion to an interface depends on the type if t has all its methods.
	methods := slices.Collect(types.NewMethodSet(t).Methods())
	for name := range strings.FieldsSeq(string(u)) {
		if !slices.ContainsFunc(methods, func(m *types.Selection) bool { return m.Obj().Name() == name }) {
			return false
		}
	}
	return true
}

// keepsName reports whether the values of type t always have their tags, also after a variable has
// stored them. That is so if t declares a method with a value receiver.
func keepsName(t types.Type) bool {
	n, ok := t.(*types.Named)
	return ok && slices.ContainsFunc(slices.Collect(n.Methods()), func(m *types.Func) bool { return types.Identical(m.Signature().Recv().Type(), t) })
}

type doubtCacheKey struct {
	form reflect.Type
	use  use
}

// typeInDoubt looks for a declared type that the bare value v may have, and for which the use would
// give another result in Go. It returns the name of that type, or "" if there is no doubt.
func (h *interpreterHost) typeInDoubt(v any, u use) (typeName string) {
	if !isBare(v) {
		return ""
	}
	key := doubtCacheKey{form: reflect.TypeOf(v), use: u}
	var known bool
	h.withTags(func(t *tagTable) { typeName, known = t.typesInDoubt[key] })
	if known {
		return typeName
	}
	for name, t := range h.typesWithForm(key.form) {
		depends := u.dependsOnType(t) || u.callsBorrowedMethod(t, key.form, 0)
		if depends && h.mayLackTag(name, v) {
			typeName = name
			break
		}
	}
	h.withTags(func(t *tagTable) { t.typesInDoubt[key] = typeName })
	return typeName
}

// typesWithForm yields the types of the namespace and of the run whose run-time type is rt, with
// their names.
func (h *interpreterHost) typesWithForm(rt reflect.Type) iter.Seq2[string, types.Type] {
	var unitTypes map[string][]types.Type
	var entered map[string]bool
	h.withTags(func(t *tagTable) { unitTypes, entered = t.unitTypes, maps.Clone(t.entered[rt]) })
	return func(yield func(string, types.Type) bool) {
		for _, t := range typesOfForm(h.declared.Load().Scope(), rt, 0) {
			if !yield(goName(t), t) {
				return
			}
		}
		for _, name := range slices.Sorted(maps.Keys(unitTypes)) {
			for _, t := range unitTypes[name] {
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

// hasForm reports whether yaegi can use the run-time type rt for t. depth is 0 for the outermost
// type.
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

// hasFields is hasForm for the fields of a struct.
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
