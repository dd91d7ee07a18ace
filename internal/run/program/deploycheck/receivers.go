package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/program/schema"
)

// This file decides which structs a pattern serves, and finds the dangers of serving several.

// narrowTo returns the description for a pattern that serves one struct. It shares the types of d.
func narrowTo(d *schema.Description, name string) (*schema.Description, error) {
	s := structNamed(d.Structs, name)
	if s == nil {
		return nil, fmt.Errorf("%s has no struct %.100q with exported methods; it has %s", d.Package, name, strings.Join(namesOf(d.Structs), ", "))
	}
	only := *d
	only.Structs = []schema.Struct{*s}
	only.Structs[0].Nested = false
	return &only, CheckReceivers(&only)
}

// CompareAs is Compare for a next version that serves only the struct with a name, unless that is empty. If the present version serves further
// structs beside that one, they leave the check.
func CompareAs(name string, present, next *schema.Description) Verdict {
	if name == "" || present == nil {
		return Compare(present, next)
	}
	only, err := narrowTo(present, name)
	if err != nil { // any present struct may be the one that was renamed
		return Compare(present, next)
	}
	v := Compare(only, next)
	others := slices.DeleteFunc(namesOf(withState(present)), func(other string) bool { return other == name })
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

// withState returns the structs that are likely to keep their fields in namespaces.
func withState(d *schema.Description) []schema.Struct {
	return slices.DeleteFunc(slices.Clone(d.Structs), func(s schema.Struct) bool { return s.Nested || len(d.Types[s.Fields].Fields) == 0 })
}

// SharingWarnings names the receivers that would harm each other if callers used them in the same namespace. removers are
// the structs whose methods can remove their namespace.
func SharingWarnings(d *schema.Description, removers []string) (warnings []string) {
	const remedy = "give each type a pattern of its own, as in --ns 'PATTERN=%s'"
	receivers := withState(d)
	for i, a := range receivers {
		for _, b := range receivers[:i] {
			if common := commonFields(d.Types[a.Fields], d.Types[b.Fields]); len(common) > 0 {
				const text = "%s and %s share the field %s if both are called in one namespace: " + remedy
				warnings = append(warnings, fmt.Sprintf(text, b.Name, a.Name, strings.Join(common, ", "), b.Name))
				break // one warning for each struct, not for each pair
			}
		}
	}
	for _, s := range d.Structs {
		others := slices.DeleteFunc(namesOf(receivers), func(other string) bool { return other == s.Name })
		isReceiver := s.Obstacle == "" && !s.Nested
		if isReceiver && len(others) > 0 && slices.Contains(removers, s.Name) {
			const text = "%s can remove its namespace, and with it the fields and timers of %s: " + remedy
			warnings = append(warnings, fmt.Sprintf(text, s.Name, strings.Join(others, ", "), s.Name))
		}
	}
	return warnings
}

func commonFields(a, b schema.Type) (names []string) {
	for _, f := range a.Fields {
		if fieldNamed(b, f.Name) != nil {
			names = append(names, f.Name)
		}
	}
	return names
}
