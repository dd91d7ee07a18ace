package jobcode

import (
	"go/types"
	"slices"

	"farm/api"
	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/jsonfit"
	"farm/internal/work/finding"
)

// ExportAdvice is the remedy for a result without exported fields.
const ExportAdvice = "JSON has only the fields whose names begin with a capital letter"

// OfResults returns the warnings about what the results of a function lack.
func OfResults(call string, sig *types.Signature) (warnings []*api.Finding) {
	if t := jsonfit.ConcreteError(sig); t != nil {
		warnings = append(warnings, finding.Warning(finding.ConcreteError, call, "%s returns %s, which counts as its error: it is not part of the results, "+
			"and an input fails unless it is nil; declare that result as error to remove this message", call, types.TypeString(t, unlessMain)))
	}
	for _, result := range jsonfit.Values(sig) {
		if t := hiddenStruct(result.Type(), map[types.Type]bool{}); t != nil {
			name := types.TypeString(t, unlessMain)
			warnings = append(warnings, finding.Warning(finding.HiddenResult, call, "%s has no exported field, so it is {} in the results of %s: %s", name, call, ExportAdvice))
			break
		}
	}
	if omitted := jsonfit.Omitted(sig); omitted != "" {
		warnings = append(warnings, finding.Warning(finding.OmittedField, call, "in the results of %s, %s", call, omitted))
	}
	return warnings
}

// unlessMain returns the name of a package, or "" for the user's package.
func unlessMain(p *types.Package) string {
	if p.Name() == "main" {
		return ""
	}
	return p.Name()
}

// hiddenStruct returns a struct in the JSON of a type that has fields, but no exported one. It
// returns nil if there is none.
func hiddenStruct(t types.Type, seen map[types.Type]bool) types.Type {
	if seen[t] || encodesItself(t) {
		return nil
	}
	seen[t] = true
	switch u := t.Underlying().(type) {
	case *types.Chan:
	case interface{ Elem() types.Type }: // a pointer, slice, array or map
		return hiddenStruct(u.Elem(), seen)
	case *types.Struct:
		fields := slices.DeleteFunc(jsonfields.OfChecked(u), isHiddenByDeclaration)
		if len(fields) == 0 && u.NumFields() > 0 {
			return t
		}
		for _, f := range fields {
			if hidden := hiddenStruct(f.Type, seen); hidden != nil {
				return hidden
			}
		}
	}
	return nil
}

// isHiddenByDeclaration reports whether its own name or tag keeps a field out of JSON. Clashes have another warning.
func isHiddenByDeclaration(f jsonfields.Field[types.Type]) bool {
	return f.Fate == jsonfields.Skipped || f.Fate == jsonfields.Unexported
}

// encodesItself reports whether a type has a method that gives its JSON.
func encodesItself(t types.Type) bool {
	for _, name := range []string{"MarshalJSON", "MarshalText"} {
		if method, _, _ := types.LookupFieldOrMethod(t, true, nil, name); method != nil {
			return true
		}
	}
	return false
}
