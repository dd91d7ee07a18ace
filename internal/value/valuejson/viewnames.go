package valuejson

import (
	"reflect"
	"strings"
)

// A view, the JSON that View writes for people, names struct fields as encoding/json does: by the
// json tag, or else by the Go name. It shows the fields of an embedded struct among the fields of
// the outer struct. If this would give two fields the same name, the view uses the Go name or keeps
// the embedded struct separate, so that it hides no value.

// viewField has the properties of a field that determine its name in a view.
type viewField struct {
	name, tag string
	inner     []string // names of an embedded struct's fields; nil for other fields
}

// chooseViewNames returns the name of each field in a view. The name is empty for an embedded
// struct whose fields appear among the fields of the outer struct. The second result has every name
// that appears in the object.
func chooseViewNames(fields []viewField) (names, all []string) {
	names = make([]string, len(fields))
	// taken counts the fields that claim each name, by their Go names or their tags.
	taken := map[string]int{}
	for i, f := range fields {
		names[i] = f.name
		taken[f.name]++
		if tag := tagName(f.tag); tag != "" && tag != f.name {
			taken[tag]++
		}
	}
	// A tag renames its field if no other field claims that name.
	for i, f := range fields {
		if tag := tagName(f.tag); tag != "" && taken[tag] == 1 {
			names[i] = tag
		}
	}
	// An embedded struct claims the names of its fields too, unless a tag makes it an ordinary
	// field.
	for i, f := range fields {
		if tagName(f.tag) == "" {
			for _, n := range f.inner {
				taken[n]++
			}
		} else {
			fields[i].inner = nil
		}
	}
	for i, f := range fields {
		// A field keeps a key of its own unless it is an embedded struct whose names are all
		// unique.
		keepsKey := len(f.inner) == 0
		for _, n := range f.inner {
			keepsKey = keepsKey || taken[n] > 1
		}
		if keepsKey {
			all = append(all, names[i])
			continue
		}
		names[i] = ""
		all = append(all, f.inner...)
	}
	return names, all
}

// tagName returns the name in a field's json tag, or "" if there is none.
func tagName(tag string) string {
	name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
	if name == "-" {
		return ""
	}
	return name
}
