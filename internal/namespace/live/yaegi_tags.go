package live

import (
	"encoding/json"
	"fmt"
	"go/token"
	"go/types"
	"math"
	"reflect"
	"regexp"
	"strings"
	"sync"
)

// The run-time types of yaegi have no names. So lowered code puts a tag on a value of the
// namespace's types that enters an empty interface, and a label into the wrapper for a standard
// interface. This file makes and reads them. The form of a value is its run-time type: an int and a
// "type ID int" have the same form. A box is the struct in which yaegi keeps a value with methods.
//
// Not all values get a tag. Stored values can lack theirs (yaegi_untagged.go), and a tagged value
// never equals an untagged one. So a run omits the tags of such types, and yaegi_doubts.go refuses
// the operations that would need them.

// tagged is a value with the name of its type. Two of them are equal if Go takes the values for
// equal.
type tagged struct {
	tag    *tag
	value  any
	boxing storedBoxing
}

// storedBoxing records whether the value would have a box without its tag. The codec stores the
// value in that form. The fact must not affect == on a tagged value, so it is no bool: it is -0
// without a box and +0 with a box, and the two are equal.
type storedBoxing float64

func storedBoxingOf(unboxed bool) storedBoxing {
	if unboxed {
		return storedBoxing(math.Copysign(0, -1))
	}
	return 0
}

func (f storedBoxing) isUnboxed() bool { return math.Signbit(float64(f)) }

// tag describes a type. A host has one tag for each name.
type tag struct {
	host *interpreterHost
	name string // as %T prints it
	// A sample box of the type, from which further boxes are copied; invalid if the type has no
	// methods.
	sampleBox reflect.Value
	hasText   bool // whether fmt or json calls one of the methods
}

// Format implements fmt.Formatter, for operands that lowered code has not opened.
func (t tagged) Format(state fmt.State, verb rune) {
	fmt.Fprintf(state, fmt.FormatString(state, verb), t.tag.host.fmtOperand(t, t.tag.host.finder()))
}

// MarshalJSON implements json.Marshaler, for values that lowered code has not opened.
func (t tagged) MarshalJSON() ([]byte, error) {
	return json.Marshal(t.tag.host.marshalOperand(t, t.tag.host.finder()))
}

// allTypes is the key in tagTable.omitted that stands for every type.
const allTypes = ""

// tagTable holds the tags of a host, and what it knows about values that lack them.
type tagTable struct {
	mu        sync.Mutex
	tags      map[string]*tag
	instances map[string]string // names of instances of generic types: in lowered code → in Go
	find      methodFinder

	// These fields belong to one run.
	types map[string]types.Type // results of typeNamed
	// By name: the types whose names yaegi would lose in the empty interfaces of the unit.
	unitTypes          map[string][]types.Type
	entered            map[reflect.Type]map[string]bool // names of the types whose values have entered empty interfaces, by form
	unseenKeyPositions []string                         // places of the map keys that the host cannot examine
	omitted            map[string]bool                  // types whose values get no tag, or allTypes
	removed            map[string]bool                  // types of which a value has lost its tag
	existing           untaggedValues                   // the values without tags that the variables had when the run began
	// For a form and a use: the declared type that puts the result in doubt, or "".
	typesInDoubt map[doubtCacheKey]string
	// The map keys without tags that the run has used, each with the name of its type, or "".
	usedKeys map[any]string
}

func (t *tagTable) beginRun() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.types, t.omitted, t.removed = map[string]types.Type{}, map[string]bool{}, map[string]bool{}
	t.existing, t.usedKeys = untaggedValues{}, map[any]string{}
	t.typesInDoubt = map[doubtCacheKey]string{}
	t.entered, t.unseenKeyPositions = map[reflect.Type]map[string]bool{}, nil
}

// withTags calls f while it holds the lock of the table.
func (h *interpreterHost) withTags(f func(t *tagTable)) {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()
	f(&h.table)
}

// tagFunctions returns the functions for tags that lowered code calls.
func (h *interpreterHost) tagFunctions() map[string]any {
	return map[string]any{
		"SetFinder":    func(find methodFinder) { h.withTags(func(t *tagTable) { t.find = find }) },
		"NameInstance": func(instance, name string) { h.withTags(func(t *tagTable) { t.instances[instance] = name }) },
		"OmitTags":     func(name string) { h.withTags(func(t *tagTable) { t.omitted[name] = true }) },
		"FindUntagged": h.findUntagged,
		"Tag":          h.tagValue,
		"TagBox":       h.tagBox,
		"TagContent":   func(v any, _ methodFinder) any { return h.tagContent(v) },
		"Key":          func(v any, _ methodFinder) any { return h.mapKey(v) },
		"Any":          func(v any, _ methodFinder) any { return v },
		"Untagged":     func(v any, _ methodFinder) any { return untagged(v) },
		"UntaggedList": untaggedList,
		"Boxed":        inYaegiForm,
		"Compiled":     forStandardAssertion,
		"RefuseMissed": h.refuseMissedAssertion,
		"Label":        addLabel,
		"Only":         h.assertionOperand,
		"NameOf":       func(v any) string { _, name := h.content(v); return name },
		"TypeName":     func(v any, _ methodFinder) any { return h.typeName(v) },
		"SameType":     func(a, b any) bool { return reflect.TypeOf(untagged(a)) == reflect.TypeOf(b) },
	}
}

func (h *interpreterHost) finder() (find methodFinder) {
	h.withTags(func(t *tagTable) { find = t.find })
	return find
}

// tagFor returns the tag for a name. It creates the tag if there is none, or if the existing one
// lacks the sample box.
func (h *interpreterHost) tagFor(name string, sampleBox reflect.Value, hasText bool) (found *tag) {
	h.withTags(func(t *tagTable) {
		if t.tags[name] == nil || (sampleBox.IsValid() && !t.tags[name].sampleBox.IsValid()) { // local types can share a name
			t.tags[name] = &tag{host: h, name: name, sampleBox: sampleBox, hasText: hasText}
		}
		found = t.tags[name]
	})
	return found
}

// omitsTag reports whether the values of the named type get no tags in this run. That is so if
// other values with the form of v have none, because a value with a tag would not equal them.
func (h *interpreterHost) omitsTag(name string, v any) (yes bool) {
	h.withTags(func(t *tagTable) { yes = t.omitted[allTypes] || t.omitted[name] || t.existing.forms[reflect.TypeOf(v)] })
	return yes
}

// mayLackTag reports whether the untagged value v can have the named type.
func (h *interpreterHost) mayLackTag(name string, v any) (wasRemoved bool) {
	h.withTags(func(t *tagTable) { wasRemoved = t.removed[name] })
	rt := reflect.TypeOf(v)
	embedsStandard := rt.NumMethod() > 0 && rt.Name() == "" // a standard interface holds it without a wrapper
	return wasRemoved || embedsStandard || h.omitsTag(name, v)
}

// recordEntered records that a value of the named type enters an empty interface.
func (h *interpreterHost) recordEntered(v any, name string) {
	rt := reflect.TypeOf(v)
	h.withTags(func(t *tagTable) {
		if rt == nil || t.entered[rt][name] {
			return
		}
		if t.entered[rt] == nil {
			t.entered[rt] = map[string]bool{}
		}
		t.entered[rt][name] = true
		clear(t.typesInDoubt)
	})
}

// tagValue adds the tag to a value of a type without methods, unless the run omits that tag.
func (h *interpreterHost) tagValue(v any, name string) any {
	v = untagged(v)
	h.recordEntered(v, name)
	if h.omitsTag(name, v) {
		return v
	}
	return tagged{tag: h.tagFor(name, reflect.Value{}, false), value: v}
}

// tagBox replaces the box of a value with methods by a tag. unboxed means that the value is
// stored without a box. If all tags are omitted, compiled code can receive the result, so only a
// type that declares methods, or has one for fmt or json, gets its tag.
func (h *interpreterHost) tagBox(v any, name string, hasText, declaresMethods, unboxed bool) any {
	b, _ := openBox(v)
	h.recordEntered(b.value, name)
	omitsAll := false
	h.withTags(func(t *tagTable) { omitsAll = t.omitted[allTypes] })
	if omitsAll && !declaresMethods && !hasText {
		return b.value
	}
	return tagged{tag: h.tagFor(name, b.outer, hasText), value: b.value, boxing: storedBoxingOf(unboxed || !declaresMethods)}
}

// tagContent converts the content of an interface that the namespace declares, so that it can enter
// an empty interface. It replaces a box of a known type by a tag.
func (h *interpreterHost) tagContent(v any) any {
	b, _ := openBox(v)
	name := h.nameOf(b)
	switch {
	case b.value == nil:
		return nil
	case name != "":
		return tagged{tag: h.tagFor(name, b.outer, hasTextMethod(h.typeOf(b))), value: b.value}
	}
	return v
}

// isCompiled reports whether v has a named type of compiled code, or points to one.
func isCompiled(v any) bool {
	rt := reflect.TypeOf(v)
	if rt.Kind() == reflect.Pointer {
		rt = rt.Elem()
	}
	return rt.PkgPath() != ""
}

func hasTextMethod(t types.Type) bool {
	return hasFormatMethod(t) || hasMethod(t, "MarshalJSON") || hasMethod(t, "MarshalText")
}

// mapKey returns v as a key for a map. It removes the tag if the stored keys of that form have
// none, because the lookup would otherwise miss them.
func (h *interpreterHost) mapKey(v any) any {
	t, ok := v.(tagged)
	if !ok {
		return v
	}
	h.withTags(func(table *tagTable) {
		if table.existing.keyForms[reflect.TypeOf(t.value)] && !table.existing.keyTags[t.tag] {
			v = t.value
			table.removed[t.tag.name] = true
		}
	})
	return v
}

// untagged returns a value without its box or tag.
func untagged(v any) any {
	b, _ := openBox(v)
	return b.value
}

func untaggedList(list []any) []any {
	values := make([]any, len(list))
	for i, v := range list {
		values[i] = untagged(v)
	}
	return values
}

// inYaegiForm returns a value in the form that yaegi knows: in a box if it has methods, and without
// a tag.
func inYaegiForm(v any) any {
	b, _ := openBox(v)
	switch {
	case b.tag == nil:
		return v
	case b.tag.sampleBox.IsValid():
		return b.asBox().Interface()
	}
	return b.value
}

// forStandardAssertion is inYaegiForm for an assertion to a standard interface, which a value of
// compiled code passes only without a box.
func forStandardAssertion(v any) any {
	if content := untagged(v); content != nil && isCompiled(content) {
		return content
	}
	return inYaegiForm(v)
}

// content returns the value in an interface, and the name of its type if that is a known type of
// the namespace.
func (h *interpreterHost) content(v any) (content any, name string) {
	b, _ := openBox(v)
	if l, ok := labelOf(b.value); ok {
		return l.value, l.name
	}
	return b.value, h.nameOf(b)
}

// nameOf returns the name of the type in a box if the namespace declares that type, or else "".
func (h *interpreterHost) nameOf(b box) (name string) {
	if b.tag != nil {
		return b.tag.name
	}
	base := strings.TrimPrefix(b.typeName, "*")
	h.withTags(func(t *tagTable) { name = t.instances[base] })
	if name != "" {
		return strings.TrimSuffix(b.typeName, base) + name
	}
	if t := h.typeOf(b); t != nil {
		return goName(t)
	}
	return ""
}

// goName returns the name of a declared type or of a pointer to one.
func goName(t types.Type) string {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		return "*" + goName(p.Elem())
	}
	return types.TypeString(types.Unalias(t), (*types.Package).Name)
}

// typeNamed returns the type with the name of a tag, or nil if it mentions a local type or another
// package.
func (h *interpreterHost) typeNamed(name string) (found types.Type) {
	h.withTags(func(t *tagTable) {
		var known bool
		found, known = t.types[name]
		if known {
			return
		}
		if tv, err := types.Eval(token.NewFileSet(), h.declared.Load(), token.NoPos, strings.ReplaceAll(name, "main.", "")); err == nil && tv.IsType() {
			found = tv.Type
		}
		if t.types != nil {
			t.types[name] = found
		}
	})
	return found
}

// otherType is a value for which each assertion fails. Without its field it would pass for each
// empty struct.
type otherType struct{ _ bool }

// assertionOperand prepares the operand of an assertion to the type with the name wantName. It
// returns the value in the interface if that can have this type. Otherwise it returns otherType,
// for which the assertion fails. For an assertion without ", ok", ifaceName is the name of the
// interface, and the function panics instead, as Go does.
func (h *interpreterHost) assertionOperand(v any, wantName, ifaceName string) any {
	content, name := h.content(v)
	_, inBox := openBox(v)
	switch {
	case content == nil:
		name = "nil"
	case name == wantName:
		return content
	case name == "": // the name is unknown, so leave the decision to yaegi if the value may fit
		if isWrapped(content) {
			return unwrapValue(content)
		}
		if (inBox && !isCompiled(content)) || h.mayLackTag(wantName, content) {
			return content
		}
		name = reflect.TypeOf(content).String()
	}
	// The value has another type.
	if ifaceName != "" {
		panic(conversionError(fmt.Sprintf("%s is %s, not %s", ifaceName, name, wantName)))
	}
	return otherType{}
}

// typeName returns the text of %T for the value in an interface.
func (h *interpreterHost) typeName(v any) string {
	content, name := h.content(v)
	if name != "" {
		return name
	}
	if content != nil && !isTypeKnown(content) {
		h.refuse("%T of this value in an interface", "the engine yaegi has not kept the name of its type: use --engine vm")
	}
	return fmt.Sprintf("%T", content)
}

// isTypeKnown reports whether the run-time type of an untagged value shows nothing of the
// interpreter.
func isTypeKnown(v any) bool {
	rt := reflect.TypeOf(v)
	text := rt.String()
	return !isWrapped(v) && !strings.Contains(text, "interp.") && !renamedField.MatchString(text)
}

// renamedField matches an unexported field in the text of a struct type, to whose name yaegi has
// added an X.
var renamedField = regexp.MustCompile(`[{;] X[\p{Ll}_]`)
