package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// A deployment is for a pattern of namespaces, such as acct-*. It serves all structs of its
// program, or only the one that the user names, as in acct-*=Account. This file checks the second
// case.

// narrowTo returns the description for a pattern that serves one struct. It shares the types of d.
func narrowTo(d *schema.Description, name string) (*schema.Description, error) {
	s := structNamed(d.Structs, name)
	if s == nil {
		return nil, fmt.Errorf("%s has no struct %.100q with exported methods; it has %s", d.Package, name, strings.Join(namesOf(d.Structs), ", "))
	}
	only := *d
	only.Structs = []schema.Struct{*s}
	only.Structs[0].Nested = false // the user has named it as a receiver
	return &only, CheckReceivers(&only)
}

// CompareAs is Compare for a next version that serves only the named struct, or all structs if the
// name is empty. Further structs that the present version serves are then not checked, and cause a
// warning. isRollback marks a return to code that is older than the present code.
func CompareAs(name string, present, next *schema.Description, isRollback bool) Verdict {
	if name == "" || present == nil {
		return compare(present, next, isRollback)
	}
	only, err := narrowTo(present, name)
	if err != nil { // the struct may have been renamed, so compare all
		return compare(present, next, isRollback)
	}
	v := compare(only, next, isRollback)
	others := slices.DeleteFunc(namesOf(statefulStructs(present)), func(other string) bool { return other == name })
	if len(others) > 0 {
		const text = "the pattern serves only %s from now on, so no call reaches objects of %s in its namespaces"
		v.Warnings = append(v.Warnings, fmt.Sprintf(text, name, strings.Join(others, ", ")))
	}
	return v
}

func namesOf(structs []schema.Struct) (names []string) {
	for _, s := range structs {
		names = append(names, s.Name)
	}
	return names
}

// statefulStructs returns the structs that are likely to keep their fields in namespaces.
func statefulStructs(d *schema.Description) []schema.Struct {
	return slices.DeleteFunc(slices.Clone(d.Structs), func(s schema.Struct) bool { return s.Nested || len(d.Types[s.Fields].Fields) == 0 })
}
