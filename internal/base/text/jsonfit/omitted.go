package jsonfit

import (
	"fmt"
	"go/types"

	"farm/internal/base/text/jsonfields"
)

// Omitted describes an exported field that the JSON of a function's results lacks, although no tag
// asks for that. It returns "" if there is none.
func Omitted(sig *types.Signature) string {
	seen := map[types.Type]bool{}
	for _, v := range Values(sig) {
		if description := findOmitted(v.Type(), seen); description != "" {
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
	switch found, embedded, lost := findJSONMethod(t); {
	case lost != nil:
		return describeEmbedding(t, embedded, lost)
	case found:
		return ""
	}
	switch u := t.Underlying().(type) {
	case interface{ Elem() types.Type }: // a container, such as a slice or a map
		return findOmitted(u.Elem(), seen)
	case *types.Struct:
		for _, f := range jsonfields.OfChecked(u) {
			if f.Fate == jsonfields.Clashing {
				return fmt.Sprintf("%s has several fields with the name %s, so its JSON has none of them; give them different json tags", typeName(t), f.Key)
			}
			if f.Fate != jsonfields.Shown {
				continue
			}
			if description := findOmitted(f.Type, seen); description != "" {
				return description
			}
		}
	}
	return ""
}

func describeEmbedding(t types.Type, embedded, lost *types.Var) string {
	return fmt.Sprintf("%s embeds %s, so its JSON is that value alone, without the field %s; give the embedded field a name", typeName(t), typeName(embedded.Type()), lost.Name())
}
