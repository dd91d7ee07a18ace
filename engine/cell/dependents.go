package cell

import (
	"go/types"
	"maps"
	"slices"
	"strings"
)

// BrokenWithout lists the declarations (by key) and variables that become invalid when the given
// names are removed. A name can be a variable, an import, the key of a declaration, or a method
// ("T.M"). Other things with the same name do not count as users.
func (e *Env) BrokenWithout(removed map[string]bool) (decls, vars []string) {
	names, removesMethod := map[string]bool{}, false
	for k := range removed {
		for n := range strings.SplitSeq(k, ",") {
			t, m, isMethod := strings.Cut(n, ".")
			// Without a method, a type may no longer implement an interface. Code that breaks
			// because of that need not mention either of them.
			removesMethod = removesMethod || isMethod && !removed[t]
			names[t], names[m] = true, true
		}
	}
	check := func(d *Decl) bool {
		return removesMethod || slices.ContainsFunc(slices.Collect(maps.Keys(d.mentioned)), func(n string) bool { return names[n] })
	}
	imports, remainingVars := maps.Clone(e.Imports), maps.Clone(e.Vars)
	maps.DeleteFunc(imports, func(n, _ string) bool { return removed[n] })
	maps.DeleteFunc(remainingVars, func(n, _ string) bool { return removed[n] })
	rest := slices.DeleteFunc(slices.Clone(e.Decls), func(d *Decl) bool { return removed[d.Key] })
	e.compiler.startUnit()
	_, _, list := e.compiler.typecheck(e.compiler.buildFile(e.compiler.newEnv(imports, rest, remainingVars), check, nil))
	for _, x := range list {
		name := strings.TrimSuffix(e.compiler.fset.Position(x.Pos).Filename, "/"+BaseFile)
		if v, ok := strings.CutPrefix(name, varTypePrefix); ok {
			vars = append(vars, v)
		} else if e.Find(name) != nil || slices.ContainsFunc(rest, func(d *Decl) bool { return d.Key == name }) {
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
	for n := range e.Vars {
		if requiresMethod(pkg.Scope().Lookup(n).Type(), method, map[types.Type]bool{}) {
			vars = append(vars, n)
		}
	}
	return vars
}

func requiresMethod(t types.Type, method string, seen map[types.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if i, ok := t.Underlying().(*types.Interface); ok {
		for m := range i.Methods() {
			if m.Name() == method {
				return true
			}
		}
	}
	return slices.ContainsFunc(partsOf(t), func(t types.Type) bool { return requiresMethod(t, method, seen) })
}
