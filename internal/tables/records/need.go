package records

import (
	"slices"
	"strings"
)

// Need tells a Source which values of a row, or of a part of it, the work uses, and as which types.
// A reader of Parquet can then skip the other columns. The zero Need takes everything unchanged.
type Need struct {
	typ       *Type                           // nil: unknown
	arguments func(columns []string) []string // ReaderOptions.Arguments: nil unless the work is a command
	keepsAll  bool                            // the records also have the columns without a field
	strict    bool                            // a member without a field is an error
	hasUnit   bool                            // the user has named the unit of durations
}

// need returns what the work needs of a row.
func (o *ReaderOptions) need() Need {
	n := Need{typ: o.Type, arguments: o.Arguments, keepsAll: o.KeepAll, strict: o.Strict, hasUnit: o.DurationUnit != 0}
	if o.Type.readsOwnJSON() { // it takes a row as an object
		return n.withType(&Type{Kind: Any})
	}
	return n
}

// kind returns the kind of the needed type, or Other if the type is unknown.
func (n Need) kind() Kind {
	if n.typ == nil {
		return Other
	}
	return n.typ.Kind
}

// withType returns the need of the same work for a value of a type, which can be nil.
func (n Need) withType(t *Type) Need {
	if t != nil {
		t = t.complete()
	}
	n.typ = t
	return n
}

// WholeRow returns the need of the same work for records that have all columns.
func (n Need) WholeRow() Need {
	n.keepsAll = true
	return n
}

// Columns returns those columns of a table that its records must have.
func (n Need) Columns(all []string) []string {
	if n.arguments == nil || n.keepsAll {
		return all
	}
	return n.arguments(all)
}

// Column returns the need for a column of a row, and reports whether its values matter.
func (n Need) Column(name string) (Need, bool) {
	switch {
	case n.kind().isScalar():
		return n, true
	case n.kind() == List:
		return n.Element(), true
	}
	member, used := n.Member(name)
	// Numbered columns can fill fields in their order, and the column "value" can stand for records
	// that are null.
	return member, used || bareName(name) == listColumns || name == valueColumn
}

// Member returns the need for a member of an object, and reports whether its values matter. In
// doubt, it reports true.
func (n Need) Member(name string) (Need, bool) {
	if n.kind() != Struct {
		return n.Element(), true
	}
	if f := n.typ.field(name); f != nil {
		return n.withType(f.Type), true
	}
	// The reader may still match the name with a field by its words, so keep all similar names.
	bare := bareName(name)
	i := slices.IndexFunc(n.typ.Fields, func(f Field) bool {
		return strings.EqualFold(bareName(f.Name), bare) || (f.Tag != "" && strings.EqualFold(bareName(f.Tag), bare))
	})
	if i >= 0 {
		return n.withType(n.typ.Fields[i].Type), true
	}
	// No field fits. The member still matters if the records keep it, or if it is an error. A name
	// without letters leaves nothing to compare, which is a case of doubt.
	return n.withType(nil), n.keepsAll || n.strict || bare == ""
}

// bareName returns the letters and digits of a name, without the number at its end, which tells
// equal names apart: "unit price_2" gives "unitprice".
func bareName(name string) string {
	words := strings.FieldsFunc(name, func(r rune) bool { return !isAlphanumeric(r) })
	return strings.TrimRight(strings.Join(words, ""), "0123456789")
}

// Element returns the need for the elements of a list or the values of a map.
func (n Need) Element() Need {
	switch n.kind() {
	case Any:
		return n
	case List, Map:
		return n.withType(n.typ.Elem)
	default:
		return n.withType(nil)
	}
}

// AcceptsExtraColumn reports whether the work has a place for a column that the file does not
// store, such as one that comes from the name of a folder.
func (n Need) AcceptsExtraColumn(column string) bool {
	if n.kind() == Struct {
		member, used := n.Member(column)
		return used && (member.typ != nil || n.keepsAll)
	}
	return n.kind() != List && !n.kind().isScalar()
}

// ChoosesColumns reports whether the work takes its columns by their names, and not a row as a
// whole.
func (n Need) ChoosesColumns(all []string) bool {
	if n.kind() == Struct {
		return true
	}
	// Offer a command a further column that no placeholder can name. Only a command that takes the
	// whole row asks for all columns then.
	const unnamed = "\x00"
	return n.arguments != nil && len(n.arguments(append(slices.Clip(all), unnamed))) <= len(all)
}

// AsksFor reports whether the work takes a column of a table by its name.
func (n Need) AsksFor(column string, all []string) bool {
	if n.kind() == Struct {
		return n.typ.field(column) != nil
	}
	return n.ChoosesColumns(all) && slices.Contains(n.arguments(all), column)
}

// IsCommand reports whether the value becomes an argument of a command, or a part of one.
func (n Need) IsCommand() bool { return n.arguments != nil }

// TakesAny reports whether the work takes a value of any type.
func (n Need) TakesAny() bool { return n.kind() == Any }

// TakesText reports whether the work takes a text, or a value that farm reads from one.
func (n Need) TakesText() bool { return n.kind().isScalar() && n.kind() != Bytes }

// TakesNumber reports whether the work takes a number.
func (n Need) TakesNumber() bool { return n.kind() == Integer || n.kind() == Float }

// TakesDuration reports whether the work takes a time.Duration.
func (n Need) TakesDuration() bool {
	return n.typ != nil && n.typ.isDuration()
}

// LacksUnit reports whether the work takes a time.Duration, and the user has named no unit for
// plain numbers.
func (n Need) LacksUnit() bool { return n.TakesDuration() && !n.hasUnit }
