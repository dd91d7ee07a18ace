package records

import (
	"cmp"
	"fmt"
	"go/types"
	"reflect"
	"strings"
)

// When a user loads a file into a variable again, the new data can give another inferred type. The
// functions in this file compare that type with the earlier one, and describe the differences.

// maxNamedColumns is the number of columns that one remark names.
const maxNamedColumns = 20

// Changes returns remarks about the differences between two inferred types of a variable that can
// change the results of code which compiles with both: a column has another type, or a field has
// another column.
func Changes(variable string, before, after types.Type) (remarks []string) {
	var c changes
	c.compare(variable, "", before, after)
	if len(c.retyped) > 0 {
		remarks = append(remarks, "since the last load, "+listFirst(c.retyped))
	}
	if len(c.moved) > 0 {
		remarks = append(remarks, "since the last load, "+listFirst(c.moved)+", also in the rows that other variables have kept")
	}
	return remarks
}

// changes has the parts of the remarks of Changes.
type changes struct {
	retyped []string // describes the values that have another type
	moved   []string // describes the fields that have another column
}

// compare records how the type of some values has changed. subject names the values in a remark, as
// in `the column "a"`. path is the prefix for the keys inside them, as in "a.".
func (c *changes) compare(subject, path string, before, after types.Type) {
	oldStruct, oldSource := innerStruct(before)
	newStruct, newSource := innerStruct(after)
	if oldSource != newSource {
		c.retyped = append(c.retyped, fmt.Sprintf("%s has changed from %s to %s", subject, oldSource, newSource))
	}
	if oldStruct == nil || newStruct == nil {
		return
	}
	oldFields := fieldsByColumn(before)
	oldColumns := map[string]string{} // by the name of the field
	for column, field := range oldFields {
		oldColumns[field.Name()] = column
	}
	for i := range newStruct.NumFields() {
		field, column := newStruct.Field(i), columnOf(newStruct, i)
		oldColumn, existed := oldColumns[field.Name()]
		if existed && oldColumn != column {
			c.moved = append(c.moved, fmt.Sprintf("the field %s has changed from the column %s to %s", field.Name(), quote(path+oldColumn), quote(path+column)))
		}
		// Compare with the earlier field of this column, or else with that of the same name.
		if oldField := cmp.Or(oldFields[column], oldFields[oldColumn]); oldField != nil {
			c.compare("the column "+quote(path+column), path+column+".", oldField.Type(), field.Type())
		}
	}
}

// listFirst joins the first maxNamedColumns parts of a remark, and counts the others.
func listFirst(parts []string) string {
	if more := len(parts) - maxNamedColumns; more > 0 {
		return fmt.Sprintf("%s, and %d more", strings.Join(parts[:maxNamedColumns], ", "), more)
	}
	return strings.Join(parts, ", ")
}

// elemType returns the type of the elements of a list or map. It returns nil for other types and
// for nil.
func elemType(t types.Type) types.Type {
	switch t := t.(type) {
	case *types.Slice:
		// A named type of package main is the name that the inferred struct of a row was given.
		if row, ok := t.Elem().(*types.Named); ok && row.Obj().Pkg().Name() == "main" {
			return row.Underlying()
		}
		return t.Elem()
	case *types.Map:
		return t.Elem()
	}
	return nil
}

// withoutPointer returns the type to which a pointer points, and true. It returns nil for nil and
// for an interface, which says nothing about the values. It returns other types unchanged.
func withoutPointer(t types.Type) (target types.Type, isPointer bool) {
	if p, ok := t.(*types.Pointer); ok {
		return p.Elem(), true
	}
	if t == nil || types.IsInterface(t) {
		return nil, false
	}
	return t, false
}

// isBasic reports whether a type, which can be nil, is the predeclared type of the given kind.
func isBasic(t types.Type, kind types.BasicKind) bool {
	b, ok := t.(*types.Basic)
	return ok && b.Kind() == kind
}

// innerStruct returns the struct inside the lists, maps and pointers of an inferred type, or nil.
// It also returns the Go source of the type without the fields of that struct, as in "[]*struct".
func innerStruct(t types.Type) (inner *types.Struct, source string) {
	if t == nil {
		return nil, ""
	}
	// time.Time is a struct too, but counts as a single value.
	if named, ok := t.(*types.Named); !ok || named.Obj().Pkg().Path() != "time" {
		switch u := t.Underlying().(type) {
		case *types.Struct:
			return u, "struct"
		case *types.Pointer:
			inner, source = innerStruct(u.Elem())
			return inner, "*" + source
		case *types.Slice:
			inner, source = innerStruct(u.Elem())
			return inner, "[]" + source
		case *types.Map:
			inner, source = innerStruct(u.Elem())
			return inner, "map[string]" + source
		}
	}
	return nil, types.TypeString(t, (*types.Package).Name)
}

// columnOf returns the column or key for which inferredTag has made the tag of field i.
func columnOf(s *types.Struct, i int) string {
	tag := reflect.StructTag(s.Tag(i))
	return cmp.Or(tag.Get(columnTag), strings.TrimSuffix(tag.Get("json"), ","), s.Field(i).Name())
}

// fieldsByColumn returns the fields of the struct inside an inferred type, which may be nil.
func fieldsByColumn(t types.Type) map[string]*types.Var {
	fields := map[string]*types.Var{}
	s, _ := innerStruct(t)
	for i := 0; s != nil && i < s.NumFields(); i++ {
		fields[columnOf(s, i)] = s.Field(i)
	}
	return fields
}
