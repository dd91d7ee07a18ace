package namespace

import (
	"strings"

	"farm/internal/namespace/internal/item"
	"farm/internal/value/gotypes"
)

// checkReplacement returns an error if JSON would clear data in a variable, or misread a value of a
// type whose JSON methods exist only in its program. The assignment has no data if a worker has yet
// to read the JSON.
func (x Given) checkReplacement(items Items, name string, v item.Var, a assignment) error {
	if x.Unit || x.isExact() {
		return nil
	}
	r := gotypes.Replacement{Stored: v.Data, JSON: x.Value, Given: a.data, Reset: "var " + name + " " + v.Type}
	r.Options.Methods, r.Options.Gaps = declaredMethods(items), a.gaps
	return r.Check(hasMarks(items))
}

// hasMarks reports whether a namespace holds a type without its JSON methods.
func hasMarks(items Items) bool {
	for key := range items {
		if strings.HasPrefix(key, item.DeclPrefix) && strings.HasSuffix(key, gotypes.InGoForm) {
			return true
		}
	}
	return false
}

// MayHaveGaps reports whether JSON can lack a part of a variable. Given.Set then needs its whole
// item, of which MayHaveGaps needs only the beginning.
func MayHaveGaps(variable []byte) bool {
	return gotypes.MayHaveGaps(variable[len(VariableHead(variable)):])
}
