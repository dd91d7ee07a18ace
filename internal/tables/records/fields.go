package records

import (
	"cmp"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/unicode15"
)

// This file describes the fields of a struct, and matches them with the columns of a table or the
// keys of a JSON object.

// Field is a field of a struct, or a parameter.
type Field struct {
	Name string // name in JSON
	Type *Type
	// Tag is the text of a column tag, or of a json tag that encoding/json does not accept as a
	// name, such as "Pay (£)". A column or key with this name belongs to the field, and the record
	// has Name.
	Tag string

	column string // the name under which a table gets the field; "": Name

	behindPointer bool // the field belongs to a struct that is embedded as a pointer
}

// columnTag is the key of the tag that names the column of a field, and leaves its name in JSON as
// it is.
const columnTag = "column"

// hasName reports whether a column or key equals Name or Tag, apart from case.
func (f *Field) hasName(name string) bool {
	return strings.EqualFold(f.Name, name) || strings.EqualFold(cmp.Or(f.Tag, f.Name), name)
}

// addFields adds the fields that encoding/json sets in a struct, including embedded ones.
func (t *Type) addFields(s *types.Struct, depth int) {
	for _, declared := range jsonfields.OfChecked(s) {
		f := Field{Name: declared.Key, behindPointer: embeddedPointerChain(s, declared.Path) != ""}
		f.readTags(reflect.StructTag(declared.Tag), declared.Tagged)
		switch declared.Fate {
		case jsonfields.Skipped: // JSON ignores the field
		case jsonfields.Unexported:
			t.Private = append(t.Private, declared.Name)
		case jsonfields.Shown:
			f.Type = describe(declared.Type, depth+1)
			f.Type.Quoted, f.Type.Optional = declared.Quoted, declared.OmitEmpty || declared.OmitZero
			t.Fields = append(t.Fields, f)
			t.hasTags = t.hasTags || f.Tag != "" || f.Type.hasTags
		default:
			// Another field has the same name in JSON.
			t.Hidden = append(t.Hidden, cmp.Or(f.Tag, f.Name))
		}
	}
}

// readTags sets Tag and column from the tags of a struct field. hasKey means that encoding/json
// accepts the name in the json tag. A tag such as `json:"Pay (£)"` or `json:"Name, first"` is meant
// as the name of a column, although encoding/json reads it differently.
func (f *Field) readTags(tags reflect.StructTag, hasKey bool) {
	tag := tags.Get("json")
	name, _, _ := strings.Cut(tag, ",")
	if whole := withoutOptions(tag); whole != name || !hasKey {
		f.Tag = whole
	}
	hasOddName := name != "" && !hasKey
	if hasOddName || strings.Contains(f.Tag, ", ") {
		f.column = f.Tag
	}
	if column := tags.Get(columnTag); column != "" {
		f.Tag, f.column = column, column
	}
}

// embeddedPointerChain returns the chain of embedded fields up to the last embedded pointer before
// a field, or "" if there is no such pointer. "A.B*" means that the struct embeds A, which embeds
// *B.
func embeddedPointerChain(s *types.Struct, path []int) string {
	var chain string
	for _, embedded := range jsonfields.Vars(s, path[:len(path)-1]) {
		end := "."
		if _, isPointer := types.Unalias(embedded.Type()).(*types.Pointer); isPointer {
			end = "*"
		}
		chain += embedded.Name() + end
	}
	return chain[:strings.LastIndex(chain, "*")+1]
}

// withoutOptions returns a json tag without the options at its end. Other commas are probably
// part of the name of a column.
func withoutOptions(tag string) string {
	for {
		i := strings.LastIndexByte(tag, ',')
		if i < 0 || !slices.Contains([]string{"omitempty", "omitzero", "string"}, tag[i+1:]) {
			return tag
		}
		tag = tag[:i]
	}
}

// isAlphanumeric reports whether c is a letter or digit of Unicode 15, so that the answer does not
// depend on the release of Go.
func isAlphanumeric(c rune) bool {
	return (unicode.IsLetter(c) || unicode.IsDigit(c)) && unicode15.Has(c)
}

// matchers are the ways in which the name of a column can fit a field, the best first.
var matchers = []func(f *Field, column string) bool{
	func(f *Field, column string) bool { return cmp.Or(f.Tag, f.Name) == column },
	func(f *Field, column string) bool { return f.Name == column },
	func(f *Field, column string) bool { return strings.EqualFold(cmp.Or(f.Tag, f.Name), column) },
	func(f *Field, column string) bool { return strings.EqualFold(f.Name, column) },
}

// field returns the field for a column or key, or nil.
func (t *Type) field(column string) *Field {
	for _, matches := range matchers {
		for i := range t.Fields {
			if matches(&t.Fields[i], column) {
				return &t.Fields[i]
			}
		}
	}
	return nil
}

// hasSameWords is jsonfields.HaveSameWords for a field and a column.
func hasSameWords(f *Field, column string) bool {
	return jsonfields.HaveSameWords(cmp.Or(f.Tag, f.Name), column)
}

// assignFields returns the field for each column, or nil. Each field gets the column that fits it
// best. A field that is left gets a column with the same words, unless that needs a choice between
// several.
func (t *Type) assignFields(columns []string) []*Field {
	fields := make([]*Field, len(columns))
	filled := make([]bool, len(t.Fields))
	for _, matches := range matchers {
		for j := range t.Fields {
			for i := 0; i < len(columns) && !filled[j]; i++ {
				if fields[i] == nil && matches(&t.Fields[j], columns[i]) {
					fields[i] = &t.Fields[j]
					filled[j] = true
				}
			}
		}
	}
	if !slices.Contains(filled, false) {
		return fields
	}
	// Collect the pairs with the same words, and count the candidates of each side.
	type pair struct{ column, field int }
	var pairs []pair
	matchesOfColumn, matchesOfField := make([]int, len(columns)), make([]int, len(t.Fields))
	for i, column := range columns {
		if fields[i] != nil || t.field(column) != nil {
			continue
		}
		for j := range t.Fields {
			if !filled[j] && hasSameWords(&t.Fields[j], column) {
				pairs = append(pairs, pair{column: i, field: j})
				matchesOfColumn[i]++
				matchesOfField[j]++
			}
		}
	}
	for _, p := range pairs {
		if matchesOfColumn[p.column] == 1 && matchesOfField[p.field] == 1 {
			fields[p.column] = &t.Fields[p.field]
		}
	}
	return fields
}

// fillsAny reports whether some column or key has got a field from assignFields.
func fillsAny(fields []*Field) bool {
	return slices.ContainsFunc(fields, func(f *Field) bool { return f != nil })
}

// whyUnsettable returns the reason why JSON cannot set the field that a name means. It returns ""
// if the struct has no such field.
func (t *Type) whyUnsettable(name string) string {
	same := func(field string) bool { return strings.EqualFold(field, name) }
	switch {
	case t.field(name) != nil: // JSON can set it
		return ""
	case slices.ContainsFunc(t.Private, same):
		return "its field is not exported: begin the name of the field with a capital letter"
	case slices.ContainsFunc(t.Hidden, same):
		return "its field has the same name in JSON as another one: give each a tag or name of its own; a tag such as `column:\"a, b\"` holds a name with a comma"
	}
	return ""
}

// suggestTag returns advice for the first field whose name differs from the name of a column only
// in spaces, punctuation and case. It returns "" if there is no such field.
func suggestTag(fields, columns []string) string {
	for _, column := range columns {
		letters := strings.Join(strings.FieldsFunc(column, func(r rune) bool { return !isAlphanumeric(r) }), "")
		for _, field := range fields {
			if !strings.EqualFold(field, letters) || strings.EqualFold(field, column) {
				continue
			}
			tag := "json:" + strconv.Quote(column)
			if strings.Contains(tag, "`") {
				return fmt.Sprintf("; give %s the tag %q", field, tag)
			}
			return fmt.Sprintf("; give %s the tag `%s`", field, tag)
		}
	}
	return ""
}

// matchFields assigns columns to the fields of a struct, or to parameters.
func (tr *tableReader) matchFields() error {
	if len(tr.columns) == 0 {
		return nil
	}
	names, line := tr.names(), max(tr.headerLine, 1)
	fields := tr.typ.assignFields(names)
	fillsNone := !fillsAny(fields)
	for i := range tr.columns {
		col := &tr.columns[i]
		// A table without names fills the fields in their order.
		if fillsNone && tr.numbered && len(tr.columns) == len(tr.typ.Fields) {
			fields[i] = &tr.typ.Fields[i]
		}
		// A column without a field has no type, and stays out of the record.
		col.typ = nil
		if f := fields[i]; f != nil {
			col.typ, col.field = f.Type, f.Name
			col.key = keyWithColon(f.Name)
		} else if why := tr.typ.whyUnsettable(col.name); why != "" {
			return errorAt(line, "has the column %s, but %s", quote(col.name), why)
		}
	}
	missing := tr.typ.missingFields(fields)
	// An inferred type has the columns of all its files, so this file may lack some.
	if tr.survey != nil {
		missing = slices.DeleteFunc(missing, func(name string) bool { return !tr.typ.field(name).needsKey() })
	}
	switch {
	case len(tr.typ.Fields) == 0:
		tr.reader.note("%s has no exported field, so the function gets none of the columns", tr.typ.Name)
		return nil
	case fillsAny(fields):
		if len(missing) == 0 {
			return nil
		}
		return errorAt(line, "is the header of a table: %s; %s", tr.typ.describeMissing("column", missing, names), zeroAdvice(missing...))
	case tr.headerLine == 0 && tr.numbered:
		return errorAt(1, "begins a %s without names, and %s needs %d: a field can choose its column with a tag such as `json:\"column1\"`", tableOf(len(tr.columns)), tr.typ.Name, len(tr.typ.Fields))
	}
	// No column fills a field.
	advice := ""
	if len(names) == len(tr.typ.Fields) && !tr.hasStoredNames {
		advice = "; if the table has no names, --header none fills the fields in their order"
	}
	return errorAt(line, "is the header of a table: %s%s", tr.typ.describeMissing("column", tr.typ.Names(), names), advice)
}
