package namespace

import (
	"strings"

	"farm/internal/namespace/internal/item"
	"farm/internal/value/gotypes"
)

// checkReplacement returns an error if JSON would clear data in a variable, or misread a value of a
// type whose JSON methods exist only in its program. a.data is nil if a worker has yet to read the
// JSON with a method of the variable's type.
func (x Given) checkReplacement(items Items, name string, v item.Var, a assignment) error {
	if x.Unit || x.isExact() {
		return nil
	}
	r := gotypes.Replacement{Stored: v.Data, JSON: x.Value, Given: a.data, Reset: "var " + name + " " + v.Type}
	r.Options.Methods, r.Options.Gaps = declaredMethods(items), a.gaps
	return r.Check(hasMarks(items))
}

// hasMarks reports whether a type of the namespace has the mark gotypes.InGoForm, which means that
// its JSON methods exist only in the program that declared it.
func hasMarks(items Items) bool {
	for key := range items {
		if strings.HasPrefix(key, item.DeclPrefix) && strings.HasSuffix(key, gotypes.InGoForm) {
			return true
		}
	}
	return false
}

// MayHaveGaps reports whether the JSON of a variable can lack a part of its value, such as a field
// with the tag `json:"-"`. Given.Set then needs the variable's whole item. MayHaveGaps itself needs
// only the beginning of the item.
func MayHaveGaps(variable []byte) bool {
	return gotypes.MayHaveGaps(variable[len(VariableHead(variable)):])
}
