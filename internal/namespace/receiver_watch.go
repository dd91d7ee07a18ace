package namespace

import (
	"fmt"
	"maps"
	"slices"

	"farm/internal/namespace/internal/item"
)

// WatchFields records the fields that some receivers have in a namespace before a cell. A receiver
// is a struct of a deployed program, whose fields are the variables. It serves farm's worker. The
// function that it returns takes the items after the cell, and describes each variable that would
// make the program's methods fail.
func WatchFields(before Items, receivers []string) (warnings func(after Items) []string) {
	var objects []watchedObject
	for _, name := range receivers {
		if types := fieldTypesOf(before, name); len(types) > 0 {
			objects = append(objects, watchedObject{receiver: name, types: types})
		}
	}
	return func(after Items) (texts []string) {
		for _, o := range objects {
			texts = append(texts, o.obstacles(after)...)
		}
		return texts
	}
}

type watchedObject struct {
	receiver string
	types    map[string]string // of the variables of its fields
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
	for name := range fieldTexts(spec.Type) {
		switch variable := items[item.VarPrefix+name]; {
		case name == "", name == "_": // fieldTexts has "" for the word "struct"
		// A field without a variable: the struct is no receiver here, but only the type of a field.
		case variable == nil:
			return nil
		default:
			types[name] = string(item.VarType(variable))
		}
	}
	return types
}

// obstacles returns a warning for each variable that would make the object's methods fail.
func (o watchedObject) obstacles(items Items) (texts []string) {
	if items[item.VarPrefix+o.receiver] != nil {
		const text = `the variable %s has the name of the object's type, so its methods fail until you remove the variable with "farm remove"`
		texts = append(texts, fmt.Sprintf(text, o.receiver))
	}
	named := map[string]bool{}
	for _, field := range slices.Sorted(maps.Keys(o.types)) {
		if now := string(item.VarType(items[item.VarPrefix+field])); now != o.types[field] {
			const text = `the cell has replaced the field %s, which had the type %s, so the methods of %s can fail: go back with "farm ns restore", and use another name`
			texts = append(texts, fmt.Sprintf(text, field, o.types[field], o.receiver))
		}
		owner := field
		if other := Owner(items[item.VarPrefix+field]); other != "" {
			owner = other
		}
		for _, name := range UnitNames(owner, items[item.VarPrefix+owner]) {
			if o.types[name] == "" && !named[name] {
				const text = "the variable %s shares memory with the field %s, so all calls, messages and timers of %s fail here " +
					"until a cell sets %[1]s to a copy or to nil"
				texts = append(texts, fmt.Sprintf(text, name, field, o.receiver))
				named[name] = true
			}
		}
	}
	return texts
}
