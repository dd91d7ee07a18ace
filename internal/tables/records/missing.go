package records

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"farm/internal/base/text/jsonfields"
)

// farm invents no value for missing data. The rules in this file hold for the columns of tables and
// for the keys of JSON. An empty cell, null and a key that one record lacks all mean "no value",
// which only a string and a type that can be nil accept. A key that no record has is a missing
// column, which only an optional field accepts. The flag --zero makes further fields optional.

// isOptional reports whether a field needs no column at all. That includes a field such as a lock
// or a channel, which holds no data.
func (f *Field) isOptional() bool {
	t := f.Type
	holdsNoData := (t.Kind == Other && t.deeper == nil) || (t.Kind == Struct && len(t.Fields) == 0)
	return t.Pointer || t.Optional || f.behindPointer || holdsNoData
}

// takesEmpty reports whether the type has a value for an empty cell.
func (t *Type) takesEmpty() bool {
	return t.mayBeNull() || (t.Kind == String && t.method != unmarshalJSONMethod)
}

// needsKey reports whether each object must have a key for the field.
func (f *Field) needsKey() bool { return !f.isOptional() && !f.Type.takesEmpty() }

// missingFields returns the names of the fields that need a column, and are not among the filled
// ones.
func (t *Type) missingFields(filled []*Field) (names []string) {
	for i := range t.Fields {
		f := &t.Fields[i]
		isOptional := f.isOptional() && (!t.Tuple || f.Type.Optional) // a parameter needs its column even if it is a pointer
		if !isOptional && !slices.Contains(filled, f) {
			names = append(names, cmp.Or(f.Tag, f.Name))
		}
	}
	return names
}

// describeMissing returns the message for fields that have no column or key. noun is "column" or
// "key", and present has the names that the file does have.
func (t *Type) describeMissing(noun string, fields, present []string) string {
	what := fmt.Sprintf("no %s is called %s; the %[1]ss are %[3]s", noun, strings.Join(fields, ", "), quote(strings.Join(present, ", ")))
	if t.Tuple {
		return what
	}
	return what + suggestTag(fields, present)
}

// zeroAdvice names the flag that accepts zeros for fields.
func zeroAdvice(fields ...string) string {
	list := strings.Join(fields, ",")
	// Quote the list for a shell.
	if strings.ContainsFunc(list, func(r rune) bool { return !isAlphanumeric(r) && r != ',' && r != '_' }) {
		list = "'" + strings.ReplaceAll(list, "'", `'\''`) + "'"
	}
	return "--zero " + list + " accepts the zero value"
}

// noValueError is the error for a missing value of a type that needs one.
type noValueError struct {
	what string // begins the message, as in "the cell is empty"
	of   *Type
}

func (e *noValueError) Error() string {
	return fmt.Sprintf("%s, but %s needs a value: use *%[2]s, which is nil for missing values", e.what, e.of.Name)
}

// withZeros applies --zero. It returns a copy of t in which the named fields are optional at any
// depth, together with their elements and their own fields. t can be nil. Each string in lists has
// names with commas between them.
func (t *Type) withZeros(lists []string) *Type {
	if t == nil || len(lists) == 0 {
		return t
	}
	return t.copyWithZeros(lists, false)
}

// copyWithZeros is the recursion of withZeros. isNamed means that t is the type of a field in
// lists, or a part of that type.
func (t *Type) copyWithZeros(lists []string, isNamed bool) *Type {
	out := *t
	out.Optional = t.Optional || isNamed
	if t.deeper != nil {
		out.deeper = sync.OnceValue(func() *Type { return t.deeper().copyWithZeros(lists, isNamed) })
	}
	if t.Elem != nil {
		out.Elem = t.Elem.copyWithZeros(lists, isNamed)
	}
	out.Fields = slices.Clone(t.Fields)
	for i := range out.Fields {
		f := &out.Fields[i]
		f.Type = f.Type.copyWithZeros(lists, isNamed || slices.ContainsFunc(lists, f.isAmong))
	}
	return &out
}

// isAmong reports whether a list of names has a name of the field. A name can contain commas
// itself.
func (f *Field) isAmong(list string) bool {
	isName := func(name string) bool {
		return f.hasName(name) || jsonfields.HaveSameWords(cmp.Or(f.Tag, f.Name), name)
	}
	return slices.ContainsFunc(strings.Split(list, ","), isName) || strings.Contains(","+list+",", ","+cmp.Or(f.Tag, f.Name)+",")
}

// checkLength returns an error if a list of n elements would lose some or gain zeros in an array.
// Optional elements, as after --zero, may gain zeros.
func (t *Type) checkLength(n int) error {
	if !t.lengthDiffers(n) || (n < t.length && t.Elem.Optional) {
		return nil
	}
	return fmt.Errorf("the list has %d elements, but %s needs %d: a slice takes any number", n, t.Name, t.length)
}
