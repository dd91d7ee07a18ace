package lower

import (
	"go/ast"
	"go/types"
	"slices"

	"farm/engine/internal/gosrc"
)

// Yaegi makes the run-time type of a struct when it first needs it. If the struct refers to itself and is first needed as
// a part of another struct, some of its fields keep a placeholder as their type. This file declares a variable directly
// after such a struct, so that the struct is first needed by itself.

// firstUses returns the source of these variables for the named types of the package.
func (l *lowerer) firstUses(names ...string) (code string) {
	for _, name := range names {
		if o, ok := l.pkg.Scope().Lookup(name).(*types.TypeName); ok && refersOnlyToItself(o) {
			code += "\nvar " + gosrc.Reserved + "first_" + name + " " + name
		}
	}
	return code
}

// localFirstUses is firstUses for a declaration in a function.
func (l *lowerer) localFirstUses(g *ast.GenDecl) (list []ast.Stmt) {
	for _, spec := range g.Specs {
		name := spec.(*ast.TypeSpec).Name
		if o, ok := l.info.Defs[name].(*types.TypeName); ok && refersOnlyToItself(o) {
			list = append(list, declareVar(l.newTemp(g.End()), name.Name, nil))
		}
	}
	return list
}

// refersOnlyToItself reports whether a struct refers to itself, and no other struct that it mentions refers back to it.
func refersOnlyToItself(o *types.TypeName) bool {
	if _, isStruct := o.Type().Underlying().(*types.Struct); !isStruct || o.IsAlias() {
		return false
	}
	parts := mentionedStructs(o.Type().Underlying())
	if !slices.Contains(parts, o.Type()) {
		return false
	}
	others := slices.DeleteFunc(parts, func(t types.Type) bool { return t == o.Type() })
	for i := 0; i < len(others); i++ {
		for _, t := range mentionedStructs(others[i].Underlying()) {
			if t == o.Type() {
				return false
			}
			if !slices.Contains(others, t) {
				others = append(others, t)
			}
		}
	}
	return true
}

// mentionedStructs returns the named structs of the namespace that a type mentions, except through one of them.
func mentionedStructs(t types.Type) (list []types.Type) {
	seen := map[*types.Named]bool{}
	w := &gosrc.TypeWriter{Param: func(*gosrc.TypeWriter, *types.TypeParam) {}, Bad: func(types.Type) {}}
	w.Named = func(w *gosrc.TypeWriter, n *types.Named) {
		if seen[n] || n.Obj().Pkg() == nil || n.Obj().Pkg().Path() != "main" || types.IsInterface(n) {
			return
		}
		seen[n] = true
		if _, isStruct := n.Underlying().(*types.Struct); isStruct {
			list = append(list, n)
		} else {
			w.WriteType(n.Underlying())
		}
	}
	w.WriteType(t)
	return list
}

// containsRecursion reports whether t mentions a struct that refers to itself, or one of the structs around it.
func containsRecursion(t types.Type, around []types.Type) bool {
	return slices.ContainsFunc(mentionedStructs(t), func(s types.Type) bool {
		return slices.Contains(around, s) || containsRecursion(s.Underlying(), append(around, s))
	})
}
