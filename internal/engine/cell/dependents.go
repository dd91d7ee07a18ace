package cell

import (
	"go/types"
	"maps"
	"slices"
	"strings"
)

// BrokenWithout lists the declarations (by key) and variables that become invalid when the given
// names are removed. A name can be a variable, an import, the key of a declaration, or a method
// ("T.M"). The type checker decides, so code that only has a field or a local variable with such a
// name is not listed.
func (e *Env) BrokenWithout(removed map[string]bool) (decls, vars []string) {
	removedNames := map[string]bool{}
	removesMethod := false // whether a type stays, but loses a method
	for key := range removed {
		for name := range strings.SplitSeq(key, ",") {
			topLevel, method, isMethod := strings.Cut(name, ".")
			// Without a method, a type may no longer implement an interface. Code that breaks
			// because of that need not mention either of them.
			removesMethod = removesMethod || (isMethod && !removed[topLevel])
			removedNames[topLevel], removedNames[method] = true, true
		}
	}
	// mayBreak selects the declarations whose bodies must be type-checked.
	mayBreak := func(d *Decl) bool {
		return removesMethod || slices.ContainsFunc(slices.Collect(maps.Keys(d.mentioned)), func(name string) bool { return removedNames[name] })
	}
	rest := e.without(removed)
	e.compiler.startUnit()
	_, _, typeErrs := e.compiler.typecheck(e.compiler.buildFile(rest, mayBreak, nil))
	return rest.faultyParts(typeErrs)
}

// without returns the namespace without some imports, variables and declarations (by key).
func (e *Env) without(removed map[string]bool) *Env {
	if len(removed) == 0 {
		return e
	}
	imports, vars := maps.Clone(e.Imports), maps.Clone(e.Vars)
	maps.DeleteFunc(imports, func(n, _ string) bool { return removed[n] })
	maps.DeleteFunc(vars, func(n, _ string) bool { return removed[n] })
	decls := slices.DeleteFunc(slices.Clone(e.Decls), func(d *Decl) bool { return removed[d.Key] })
	return e.compiler.newEnv(imports, decls, vars)
}

// faultyParts lists the declarations (by key) and the variables that contain the given errors of
// the type checker. It finds them by the file names in the positions.
func (e *Env) faultyParts(typeErrs []types.Error) (decls, vars []string) {
	for _, typeErr := range typeErrs {
		name := strings.TrimSuffix(e.compiler.fset.Position(typeErr.Pos).Filename, "/"+BaseFile)
		if v, ok := strings.CutPrefix(name, varTypePrefix); ok {
			vars = append(vars, v)
		} else if e.findKey(name) != nil {
			decls = append(decls, name)
		}
	}
	slices.Sort(decls)
	slices.Sort(vars)
	return slices.Compact(decls), slices.Compact(vars)
}

// VarsRequiringMethod lists the variables whose types contain an interface with the given method.
func (e *Env) VarsRequiringMethod(method string) (vars []string) {
	pkg, err := e.Types()
	if err != nil {
		return nil
	}
	requires := func(t types.Type) bool {
		iface, ok := t.Underlying().(*types.Interface)
		return ok && slices.ContainsFunc(slices.Collect(iface.Methods()), func(m *types.Func) bool { return m.Name() == method })
	}
	for name := range e.Vars {
		if containsType(pkg.Scope().Lookup(name).Type(), requires, map[types.Type]bool{}) {
			vars = append(vars, name)
		}
	}
	return vars
}

// containsType reports whether a type or one of its parts matches.
func containsType(t types.Type, match func(types.Type) bool, seen map[types.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	return match(t) || slices.ContainsFunc(partsOf(t), func(t types.Type) bool { return containsType(t, match, seen) })
}

// MayHoldCode reports whether the type of a variable contains functions or interfaces. Only then
// can its value depend on declarations that the type does not name.
func (e *Env) MayHoldCode(name string) bool {
	pkg, err := e.Types()
	return err != nil || containsType(pkg.Scope().Lookup(name).Type(), isCode, map[types.Type]bool{})
}

func isCode(t types.Type) bool {
	_, isFunc := t.(*types.Signature)
	return isFunc || types.IsInterface(t)
}
