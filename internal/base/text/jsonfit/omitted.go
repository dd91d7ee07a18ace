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
		if description := omitted(t, seen); description != "" {
			return description
		}
	}
	return ""
}

func omitted(t types.Type, seen map[types.Type]bool) string {
	t = target(t)
	if seen[t] {
		return ""
	}
	seen[t] = true
	switch found, embedded, lost := method(t, "Marshal"); {
	case lost != nil:
		return embeddedText(t, embedded, lost)
	case found:
		return ""
	}
	switch u := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		return omitted(u.Elem(), seen)
	case *types.Struct:
		shown, _, clashing := fieldsOf(u)
		if len(clashing) > 0 {
			return fmt.Sprintf("%s has several fields with the name %s, so its JSON has none of them; give them different json tags", text(t), clashing[0].name)
		}
		for _, f := range shown {
			if description := omitted(f.Type(), seen); description != "" {
				return description
			}
		}
	}
	return ""
}

func embeddedText(t types.Type, embedded, lost *types.Var) string {
	return fmt.Sprintf("%s embeds %s, so its JSON is that value alone, without the field %s; give the embedded field a name", text(t), text(embedded.Type()), lost.Name())
}

// valueTypes returns the types of Values.
func valueTypes(sig *types.Signature) (list []types.Type) {
	for _, v := range Values(sig) {
		list = append(list, v.Type())
	}
	return list
}
