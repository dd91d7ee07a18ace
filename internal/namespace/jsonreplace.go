package namespace

import (
	"strings"

	"farm/internal/namespace/internal/item"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// JSON cannot describe every value. It says nothing about a field with the tag `json:"-"`, for
// example, which is a gap. So JSON that replaces a stored value could clear data unnoticed.

// checkReplacement returns an error if JSON would clear data in a variable, or misread a value of a
// type whose JSON methods exist only in its program. The assignment is the result of converting the
// JSON. Its data is nil if a worker has yet to read the JSON with a method of the variable's type.
func (g Given) checkReplacement(items Items, name string, variable item.Var, a assignment) error {
	if g.Unit || g.isStoredForm() {
		return nil
	}
	replacement := gotypes.Replacement{
		Stored:  variable.Data,
		JSON:    g.Value,
		Given:   a.data,
		Options: valuejson.ReadOptions{Methods: declaredMethods(items), Gaps: a.gaps},
		Reset:   "var " + name + " " + variable.Type,
	}
	return replacement.Check(hasGoFormMarks(items))
}

// hasGoFormMarks reports whether a type of the namespace has the mark gotypes.InGoForm, which means
// that its JSON methods exist only in the program that declared it.
func hasGoFormMarks(items Items) bool {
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
