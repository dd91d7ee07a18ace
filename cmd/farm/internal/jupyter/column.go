package jupyter

import (
	"cmp"
	"fmt"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/present"
)

// column is an argument of %plot: a variable, or one of its fields.
type column struct {
	variable string
	value    present.Value
	field    field // zero for the whole variable
}

// field has both names of a field of a struct. They are equal for the key of a map.
type field struct{ inGo, inJSON string }

// readColumn reads VARIABLE or VARIABLE.FIELD. The field can have its name in Go or in JSON.
func (r *run) readColumn(path string) (column, error) {
	name, wanted, _ := strings.Cut(path, ".")
	if err := checkName(name); err != nil {
		return column{}, err
	}
	variable, err := r.namespace().Peek(r.workCtx, name, maxPlotted)
	if err != nil {
		return column{}, err
	}
	// The warning is about fields that the JSON lacks. It is needless if the variable also has a
	// displayed form, Shown, which has these fields.
	if variable.Warning != "" && variable.Shown == "" {
		r.io.Message("warning: %s: %s", name, variable.Warning)
	}
	c := column{
		variable: name,
		value:    present.Value{JSON: variable.JSON, Type: variable.Type, Shown: variable.Shown},
		field:    field{inGo: wanted, inJSON: wanted},
	}
	if wanted == "" {
		return c, nil
	}
	scope, err := r.scope(r.currentNamespace)
	if err != nil {
		return c, err
	}
	fields := fieldsOf(scope.typeOf(name), map[types.Type]bool{})
	i := slices.IndexFunc(fields, func(f field) bool { return f.inGo == wanted })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f field) bool { return f.inJSON == wanted })
	}
	if i >= 0 {
		c.field = fields[i]
	}
	return c, nil
}

// labelType returns the type of the labels that the column gives to a bar chart, or nil. variable
// is the type of the whole variable. A list gives its elements, or one field of each. A map gives
// its keys, and isKey is then true; this applies only to numeric keys, whose order does not depend
// on their texts.
func (c column) labelType(variable types.Type) (label types.Type, isKey bool) {
	if variable == nil {
		return nil, false
	}
	switch u := variable.Underlying().(type) {
	case *types.Map:
		if key, ok := u.Key().Underlying().(*types.Basic); ok && key.Info()&types.IsNumeric != 0 {
			return u.Key(), true
		}
	case interface{ Elem() types.Type }: // a slice, an array or a pointer
		if c.field.inGo == "" {
			return u.Elem(), false
		}
		if found, _, _ := types.LookupFieldOrMethod(u.Elem(), true, nil, c.field.inGo); found != nil {
			return found.Type(), false
		}
	}
	return nil, false
}

// fieldsOf returns the fields of a struct, or of the structs in a list. Embedded fields come last.
func fieldsOf(t types.Type, seen map[types.Type]bool) (fields []field) {
	if t == nil || seen[t] {
		return nil
	}
	seen[t] = true
	switch u := t.Underlying().(type) {
	case *types.Map:
		return nil // its columns are its keys
	case interface{ Elem() types.Type }: // a slice, an array or a pointer
		return fieldsOf(u.Elem(), seen)
	case *types.Struct:
		all := jsonfields.OfChecked(u)
		slices.SortStableFunc(all, func(a, b jsonfields.Field[types.Type]) int { return cmp.Compare(len(a.Path), len(b.Path)) })
		for _, f := range all {
			fields = append(fields, field{inGo: f.Name, inJSON: f.Key})
		}
	}
	return fields
}

// texts returns the values of the column as texts, and reports whether that is possible.
func (c column) texts() ([]string, bool) { return present.TextsOf(c.value.JSON, c.field.inJSON) }

// series returns the numbers of the field, or of all fields of the variable.
func (c column) series() ([]present.Series, error) {
	all, err := present.SeriesOf(c.variable, c.value)
	if err != nil || c.field.inGo == "" {
		return all, err
	}
	// The displayed form of a value can name a field as in Go, instead of as in JSON.
	for _, name := range []string{c.field.inJSON, c.field.inGo} {
		if i := slices.IndexFunc(all, func(s present.Series) bool { return s.Name == name }); i >= 0 {
			return all[i : i+1], nil
		}
	}
	var names []string
	hint := ""
	for _, series := range all {
		names = append(names, series.Name)
		if strings.Contains(series.Name, " ") {
			hint = fmt.Sprintf(`; a name with spaces needs quotes, as in "%s.%s"`, c.variable, series.Name)
		}
	}
	return nil, fmt.Errorf("%s has no column %s with numbers; it has %s%s", c.variable, c.field.inGo, strings.Join(names, ", "), hint)
}
