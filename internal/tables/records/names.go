package records

import (
	"encoding/json"
	"go/token"
	"go/types"
	"slices"
)

// A field can have one name in JSON and another as a column, through a tag such as
// `column:"Price"`. The functions in this file give results the names of the columns before they
// are written to a table.

// ColumnOfTag returns the name of the column for a field with a tag, or "" if that is its name in
// JSON.
func ColumnOfTag(tag string) string {
	// Describe a struct with one field that has this tag.
	field := types.NewField(token.NoPos, nil, "Field", types.Typ[types.Int], false)
	fields := TypeOf(types.NewStruct([]*types.Var{field}, []string{tag})).Fields
	if len(fields) == 0 {
		return ""
	}
	return fields[0].column
}

// columnName returns the column for the field that has the given name in JSON, and the type of that
// field, or nil if there is no such field. The name in JSON stays if another field claims the
// column.
func (t *Type) columnName(name string) (column string, fieldType *Type) {
	i := slices.IndexFunc(t.Fields, func(f Field) bool { return f.Name == name })
	if i < 0 {
		return name, nil
	}
	f := &t.Fields[i]
	isTaken := slices.ContainsFunc(t.Fields, func(other Field) bool {
		return other.Name != name && (other.Name == f.column || other.column == f.column)
	})
	if f.column == "" || isTaken {
		return name, f.Type
	}
	return f.column, f.Type
}

// NameColumns returns the JSON of a value of the type, in which the fields have the names of their
// columns as keys.
func (t *Type) NameColumns(value json.RawMessage) json.RawMessage {
	if !t.hasTags {
		return value
	}
	return t.appendNamed(nil, value)
}

// appendNamed appends the result of NameColumns to b. The type can be nil.
func (t *Type) appendNamed(b, value []byte) []byte {
	if !isNested(value) || t == nil || !t.hasTags {
		return append(b, value...)
	}
	b = append(b, value[0])
	start := len(b)
	for key, member := range members(value) {
		if len(b) > start {
			b = append(b, ',')
		}
		inner := t.Elem
		if key != nil && t.Kind == Struct {
			var name string
			name, inner = t.columnName(unquote(key))
			key = appendText(nil, name)
		}
		if key != nil {
			b = append(append(b, key...), ':')
		}
		b = inner.appendNamed(b, member)
	}
	return append(b, value[len(value)-1])
}

// NameSchema renames the fields of s as NameColumns renames the keys of a value. s must be the
// schema of the Go type that t describes.
func (t *Type) NameSchema(s *Schema) {
	if t == nil || s == nil || !t.hasTags {
		return
	}
	t.Elem.NameSchema(s.Elem)
	for i := range s.Fields {
		var inner *Type
		s.Fields[i].Name, inner = t.columnName(s.Fields[i].Name)
		inner.NameSchema(s.Fields[i].Schema)
	}
}
