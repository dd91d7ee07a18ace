package lower

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// Yaegi makes the run-time type of a struct when it first needs it. If a recursive struct is first
// needed as a part of another struct, some of its fields keep a placeholder as their type. So this
// file adds a first use after the declaration: a variable that makes yaegi build the struct on its
// own.
//
//	type T struct{ next *T }
//	var x T // the first use
//
// A type mentions the named structs that occur in it, without a look into these structs. It leads
// to the structs that it mentions, to those that they mention, and so on. A struct is recursive if
// it leads to itself. A recursive struct gets a first use only under two conditions.
//
// First, it is alone in its cycle, as T is. If A has a field *B and B has a field *A, neither gets
// a first use.
//
// Second, it has no link with a recursive struct, in either direction. A link is a field that leads
// to the struct through a function type or the key of a map. Here, U has two links to T:
//
//	type U struct{ next *U; visit func(*T); seen map[*T]bool }
//
// Yaegi repairs a placeholder in a function type by making the types in it again, and never repairs
// one in a key. So those fields would not get the run-time type that a first use has built, and the
// two structs would disagree about it. Neither T nor U gets a first use then.

// firstUses returns the source of the first uses for the types with the given names. Before the
// first use of a struct come those of the structs to which it leads, even if they are declared
// later.
func (l *lowerer) firstUses(names ...string) (code string) {
	for _, name := range names {
		obj, ok := l.pkg.Scope().Lookup(name).(*types.TypeName)
		if !ok || !l.needsFirstUse(obj) {
			continue
		}
		for i, t := range innermostFirst(obj.Type()) {
			if part := t.(*types.Named).Obj(); l.needsFirstUse(part) {
				code += fmt.Sprintf("\nvar %sfirst%d_%s %s", gosrc.Reserved, i, name, part.Name())
			}
		}
	}
	return code
}

// innermostFirst returns the structs to which a recursive struct leads, including that struct. A
// struct that leads to fewer structs comes first. So a struct that is alone in its cycle comes
// last.
func innermostFirst(recursive types.Type) []types.Type {
	list := reachableStructs(recursive)
	slices.SortStableFunc(list, func(a, b types.Type) int { return len(reachableStructs(a)) - len(reachableStructs(b)) })
	return list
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

// needsFirstUse reports whether a type gets a first use.
func (l *lowerer) needsFirstUse(obj *types.TypeName) bool {
	return isAloneInItsCycle(obj) && !l.isLinked(obj)
}

// isAloneInItsCycle reports whether a type is a struct that mentions itself, and no other struct
// that it mentions leads back to it.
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

// isLinked reports whether a struct has a link to or from any declared type, including itself.
func (l *lowerer) isLinked(obj *types.TypeName) bool {
	declared := slices.Collect(maps.Values(l.info.Defs))
	for _, name := range l.pkg.Scope().Names() {
		declared = append(declared, l.pkg.Scope().Lookup(name))
	}
	return slices.ContainsFunc(declared, func(other types.Object) bool {
		_, isType := other.(*types.TypeName)
		return isType && (linksBySignatureOrKey(obj.Type(), other.Type()) || linksBySignatureOrKey(other.Type(), obj.Type()))
	})
}

// linksBySignatureOrKey reports whether the struct other has a link to t: both are recursive, and a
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

// containsRecursion reports whether t leads to a recursive struct.
func containsRecursion(t types.Type) bool {
	return slices.ContainsFunc(reachableStructs(t), func(s types.Type) bool { return leadsTo(s.Underlying(), s) })
}

// leadsTo reports whether the first type leads to the second, a named struct.
func leadsTo(from, to types.Type) bool { return slices.Contains(reachableStructs(from), to) }

// reachableStructs returns the named structs to which a type leads.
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
