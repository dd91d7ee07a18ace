package namespace

import (
	"fmt"
	"maps"
	"slices"

	"farm/internal/namespace/internal/item"
)

// WatchFields records the fields that some receivers have in a namespace before a cell. A receiver
// is a struct of a deployed program, whose fields are the variables. The returned function takes
// the items after the cell, and describes each variable that would make the program's methods fail.
// WatchFields is exported only for farm's worker.
func WatchFields(before Items, receivers []string) (warnings func(after Items) []string) {
	var objects []watchedObject
	for _, name := range receivers {
		if types := fieldTypesOf(before, name); len(types) > 0 {
			objects = append(objects, watchedObject{receiver: name, fieldTypes: types})
		}
	}
	return func(after Items) (texts []string) {
		for _, o := range objects {
			texts = append(texts, o.warnings(after)...)
		}
		return texts
	}
}

// watchedObject is a receiver as it was before the cell.
type watchedObject struct {
	receiver   string
	fieldTypes map[string]string // the types of the variables, by the names of the fields
}

// fieldTypesOf returns the types of the variables that Bind has declared for a struct. It returns
// nil if no method of that struct has run in the namespace.
func fieldTypesOf(items Items, receiver string) map[string]string {
	key := item.DeclPrefix + receiver
	d, err := item.ParseDecl(key, items[key])
	if err != nil {
		return nil
	}
	spec, err := parseTypeSpec(d.Source, receiver)
	if err != nil {
		return nil
	}
	types := map[string]string{}
	for name := range fieldSources(spec.Type) {
		if name == typeItself || name == "_" {
			continue
		}
		variable := items[item.VarPrefix+name]
		if variable == nil { // the struct is no receiver here, but only the type of a field
			return nil
		}
		types[name] = string(item.VarType(variable))
	}
	return types
}

// warnings returns a warning for each variable that would make the object's methods fail.
func (o watchedObject) warnings(items Items) (texts []string) {
	if items[item.VarPrefix+o.receiver] != nil {
		const text = `the variable %s has the name of the object's type, so its methods fail until you remove the variable with "farm remove"`
		texts = append(texts, fmt.Sprintf(text, o.receiver))
	}
	reported := map[string]bool{}
	for _, field := range slices.Sorted(maps.Keys(o.fieldTypes)) {
		if typ := string(item.VarType(items[item.VarPrefix+field])); typ != o.fieldTypes[field] {
			const text = `the cell has replaced the field %s, which had the type %s, so the methods of %s can fail: go back with "farm ns restore", and use another name`
			texts = append(texts, fmt.Sprintf(text, field, o.fieldTypes[field], o.receiver))
		}
		// All variables that share the field's memory must be fields too.
		owner := field
		if other := Owner(items[item.VarPrefix+field]); other != "" {
			owner = other
		}
		for _, name := range UnitNames(owner, items[item.VarPrefix+owner]) {
			if isField := o.fieldTypes[name] != ""; !isField && !reported[name] {
				const text = "the variable %s shares memory with the field %s, so all calls, messages and timers of %s fail here " +
					"until a cell sets %[1]s to a copy or to nil"
				texts = append(texts, fmt.Sprintf(text, name, field, o.receiver))
				reported[name] = true
			}
		}
	}
	return texts
}
