package records

import (
	"slices"
	"strings"
)

// needs reports whether the records may depend on the values of a column. It errs towards yes.
func (o *ReaderOptions) needs(column string) bool {
	name := bareName(column)
	if o.Type.Kind != Struct || o.KeepAll || name == "" || name == "column" { // numbered columns fill fields in order
		return true
	}
	return slices.ContainsFunc(o.Type.Fields, func(f Field) bool {
		return strings.EqualFold(bareName(f.Name), name) || strings.EqualFold(bareName(f.Tag), name)
	})
}

// bareName returns the letters and digits of a name, without the number that tells equal names apart.
func bareName(name string) string {
	words := strings.FieldsFunc(name, func(r rune) bool { return !isAlphanumeric(r) })
	return strings.TrimRight(strings.Join(words, ""), "0123456789")
}
