package jsonfit

import (
	"fmt"
	"go/types"
)

// Omitted describes an exported field that the JSON of a function's results lacks, although no tag
// asks for that. It returns "" if there is none.
func Omitted(sig *types.Signature) string {
	seen := map[types.Type]bool{}
	for _, t := range valueTypes(sig) {
		if description := findOmitted(t, seen); description != "" {
			return description
		}
	}
	return ""
}

func findOmitted(t types.Type, seen map[types.Type]bool) string {
	t = deref(t)
	if seen[t] {
		return ""
	}
	seen[t] = true
	switch found, embedded, lost := findJSONMethod(t, "Marshal"); {
	case lost != nil:
		return describeEmbedding(t, embedded, lost)
	case found:
		return ""
	}
	switch u := t.Underlying().(type) {
	case interface{ Elem() types.Type }: // a container, such as a slice or a map
		return findOmitted(u.Elem(), seen)
	case *types.Struct:
		shown, _, clashing := fieldsOf(u)
		if len(clashing) > 0 {
			return fmt.Sprintf("%s has several fields with the name %s, so its JSON has none of them; give them different json tags", typeName(t), clashing[0].name)
		}
		for _, f := range shown {
			if description := findOmitted(f.Type(), seen); description != "" {
				return description
			}
		}
	}
	return ""
}

func describeEmbedding(t types.Type, embedded, lost *types.Var) string {
	return fmt.Sprintf("%s embeds %s, so its JSON is that value alone, without the field %s; give the embedded field a name", typeName(t), typeName(embedded.Type()), lost.Name())
}

// valueTypes returns the types of Values.
func valueTypes(sig *types.Signature) (list []types.Type) {
	for _, v := range Values(sig) {
		list = append(list, v.Type())
	}
	return list
}
