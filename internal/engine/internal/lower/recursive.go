package lower

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// Yaegi makes the run-time type of a struct when it first needs it. If the struct refers to itself
// and is first needed as a part of another struct, some of its fields keep a placeholder as their
// type. So this file adds a first use directly after such a struct: "var x T", which makes yaegi
// build the struct on its own.

// firstUses returns the source of the first uses for the types with the given names.
func (l *lowerer) firstUses(names ...string) (code string) {
	for _, name := range names {
		obj, ok := l.pkg.Scope().Lookup(name).(*types.TypeName)
		if !ok || !l.needsFirstUse(obj) {
			continue
		}
		// The structs inside need their first uses before this one, even if they are declared later.
		parts := reachableStructs(obj.Type())
		// A struct that leads to fewer structs comes first, so each follows those that it mentions.
		slices.SortStableFunc(parts, func(a, b types.Type) int { return len(reachableStructs(a)) - len(reachableStructs(b)) })
		for i, t := range parts {
			if part := t.(*types.Named).Obj(); l.needsFirstUse(part) {
				code += fmt.Sprintf("\nvar %sfirst%d_%s %s", gosrc.Reserved, i, name, part.Name())
			}
		}
	}
	return code
}

// localFirstUses is firstUses for a declaration in a function.
func (l *lowerer) localFirstUses(g *ast.GenDecl) (list []ast.Stmt) {
	for _, spec := range g.Specs {
		name := spec.(*ast.TypeSpec).Name
		if obj, ok := l.info.Defs[name].(*types.TypeName); ok && l.needsFirstUse(obj) {
			list = append(list, declareVar(l.newTemp(g.End()), name.Name, nil))
		}
	}
	return list
}

// needsFirstUse reports whether a type is a struct that refers to itself and gets a first use.
//
// A struct gets none if it is linked with a recursive struct through a function type or the key of
// a map, as T is in
//
//	type T struct{ next *T }
//	type U struct{ next *U; visit func(*T); seen map[*T]bool }
//
// Yaegi repairs a placeholder in a function type by making the types in it again, and never repairs
// one in a key. So those fields would not get the run-time type that a first use has built, and
// the two structs would disagree about it. Neither struct gets a first use.
func (l *lowerer) needsFirstUse(obj *types.TypeName) bool {
	if !isAloneInItsCycle(obj) {
		return false
	}
	declared := slices.Collect(maps.Values(l.info.Defs)) // includes obj, which can be linked with itself
	for _, name := range l.pkg.Scope().Names() {
		declared = append(declared, l.pkg.Scope().Lookup(name))
	}
	return !slices.ContainsFunc(declared, func(other types.Object) bool {
		_, isType := other.(*types.TypeName)
		return isType && (linksBySignatureOrKey(obj.Type(), other.Type()) || linksBySignatureOrKey(other.Type(), obj.Type()))
	})
}

// linksBySignatureOrKey reports whether t and the struct other both refer to themselves, and a
// field of other leads to t through a function type or the key of a map. If both are the same
// struct, only a key counts: a field "map[*T]int" of T is a link, but a field "func(*T)" is not.
func linksBySignatureOrKey(t, other types.Type) bool {
	s, ok := other.Underlying().(*types.Struct)
	if !ok || !leadsTo(s, other) || !leadsTo(t.Underlying(), t) {
		return false
	}
	return slices.ContainsFunc(partTypes(s), func(field types.Type) bool {
		switch u := field.Underlying().(type) {
		case *types.Signature:
			return t != other && leadsTo(u, t)
		case *types.Map:
			return leadsTo(u.Key(), t)
		}
		return false
	})
}

// leadsTo reports whether the first type mentions the second, a named struct, directly or through
// other structs.
func leadsTo(from, to types.Type) bool { return slices.Contains(reachableStructs(from), to) }

// reachableStructs returns the named structs that a type mentions, directly or through other
// structs.
func reachableStructs(from types.Type) []types.Type {
	list := mentionedStructs(from)
	for i := 0; i < len(list); i++ { // the list grows in the loop
		for _, t := range mentionedStructs(list[i].Underlying()) {
			if !slices.Contains(list, t) {
				list = append(list, t)
			}
		}
	}
	return list
}

// isAloneInItsCycle reports whether a struct refers to itself, and no other struct that it
// mentions refers back to it.
func isAloneInItsCycle(obj *types.TypeName) bool {
	if _, isStruct := obj.Type().Underlying().(*types.Struct); !isStruct || obj.IsAlias() {
		return false
	}
	parts := mentionedStructs(obj.Type().Underlying())
	if !slices.Contains(parts, obj.Type()) {
		return false
	}
	return !slices.ContainsFunc(parts, func(t types.Type) bool { return t != obj.Type() && leadsTo(t, obj.Type()) })
}

// mentionedStructs returns the named structs of the namespace that a type mentions directly. It
// does not look into these structs.
func mentionedStructs(t types.Type) (list []types.Type) {
	seen := map[*types.Named]bool{}
	// The writer serves only to visit the named types. Its text is dropped.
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

// containsRecursion reports whether t leads to a struct that refers to itself.
func containsRecursion(t types.Type) bool {
	return slices.ContainsFunc(reachableStructs(t), func(s types.Type) bool { return leadsTo(s.Underlying(), s) })
}
