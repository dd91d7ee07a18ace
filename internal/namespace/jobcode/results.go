package jobcode

import (
	"go/types"
	"reflect"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/jsonfit"
	"farm/internal/work/warning"
)

// ExportAdvice explains why a result without exported fields is empty.
const ExportAdvice = "JSON has only the fields whose names begin with a capital letter"

// OfResults returns a finding for each kind of data that the JSON of a function's results would
// lack. Such a finding refuses a new job. It is only a warning if folded is set, because a fold
// gets the Go values and not their JSON. A result of a concrete error type gets a warning too.
func OfResults(call string, sig *types.Signature, folded bool) (warnings []*api.Finding) {
	newFinding := warning.RefusalOfNew
	if folded {
		newFinding = warning.Finding
	}
	if t := jsonfit.ConcreteError(sig); t != nil {
		warnings = append(warnings, warning.Finding(warning.ConcreteError, call, "%s returns %s, which counts as its error: it is not part of the results, "+
			"and an input fails unless it is nil; declare that result as error to remove this message", call, types.TypeString(t, qualifierUnlessMain)))
	}
	for _, result := range jsonfit.Values(sig) {
		if t := structWithoutExportedFields(result.Type(), map[types.Type]bool{}); t != nil {
			name := types.TypeString(t, qualifierUnlessMain)
			warnings = append(warnings, newFinding(warning.HiddenResult, call, "%s has no exported field, so it is {} in the results of %s: %s. "+
				"Rename the fields, or return a type of your own with the data", name, call, ExportAdvice))
			break
		}
	}
	if omitted := jsonfit.Omitted(sig); omitted != "" {
		warnings = append(warnings, newFinding(warning.OmittedField, call, "in the results of %s, %s", call, omitted))
	}
	return warnings
}

// qualifierUnlessMain returns the name of a package, or "" for the user's package.
func qualifierUnlessMain(p *types.Package) string {
	if p.Name() == "main" {
		return ""
	}
	return p.Name()
}

// structWithoutExportedFields returns a struct in the JSON of a type that has fields, but no
// exported one. It returns nil if there is none.
func structWithoutExportedFields(t types.Type, seen map[types.Type]bool) types.Type {
	if seen[t] || encodesItself(t) {
		return nil
	}
	seen[t] = true
	switch u := t.Underlying().(type) {
	case *types.Chan: // it has an element type too, but no JSON
		return nil
	case interface{ Elem() types.Type }: // a pointer, slice, array or map
		return structWithoutExportedFields(u.Elem(), seen)
	case *types.Struct:
		fields := slices.DeleteFunc(jsonfields.OfChecked(u), isHiddenByDeclaration)
		if len(fields) == 0 && hasFieldNotOptedOut(u) { // a struct with only json:"-" is empty on purpose
			return t
		}
		for _, f := range fields {
			if hidden := structWithoutExportedFields(f.Type, seen); hidden != nil {
				return hidden
			}
		}
	}
	return nil
}

// hasFieldNotOptedOut reports whether a struct has a field that the user has not given up with the
// tag json:"-".
func hasFieldNotOptedOut(s *types.Struct) bool {
	for i := range s.NumFields() {
		if reflect.StructTag(s.Tag(i)).Get("json") != "-" {
			return true
		}
	}
	return false
}

// isHiddenByDeclaration reports whether its own name or tag keeps a field out of JSON. A field that
// is hidden by another field with the same name gets another finding.
func isHiddenByDeclaration(f jsonfields.Field[types.Type]) bool {
	return f.Fate == jsonfields.Skipped || f.Fate == jsonfields.Unexported
}

// encodesItself reports whether a type has a method that gives its JSON.
func encodesItself(t types.Type) bool {
	for _, name := range []string{"MarshalJSON", "MarshalJSONTo", "MarshalText"} {
		if method, _, _ := types.LookupFieldOrMethod(t, true, nil, name); method != nil {
			return true
		}
	}
	return false
}
