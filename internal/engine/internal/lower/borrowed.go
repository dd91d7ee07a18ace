package lower

import (
	"go/ast"
	"go/types"

	"farm/internal/engine/internal/gosrc"
)

// For "type D time.Duration", yaegi uses the run-time type time.Duration. D thus borrows methods
// that it does not have in Go, and the packages fmt and json would find them. This file finds the
// operands that the host must examine for that reason. It also corrects "type B A" where A is a
// struct of the cell.

// findDefinitions maps B to A for each declaration "type B A" in a file.
func findDefinitions(file *ast.File, info *types.Info) map[types.Type]types.Type {
	from := map[types.Type]types.Type{}
	for n := range ast.Preorder(file) {
		if spec, ok := n.(*ast.TypeSpec); ok && !spec.Assign.IsValid() && info.Defs[spec.Name] != nil {
			from[info.Defs[spec.Name].Type()] = types.Unalias(info.TypeOf(spec.Type))
		}
	}
	return from
}

// borrowsMethods reports whether t, or a type inside it, is defined from a type of another package.
func (l *lowerer) borrowsMethods(t types.Type, seen seenTypes) bool {
	t = types.Unalias(t)
	if seen[t] {
		return false
	}
	seen[t] = true
	borrows := func(part types.Type) bool { return l.borrowsMethods(part, seen) }
	switch t := t.(type) {
	case *types.Named:
		from, isNamed := l.definedFrom[t].(*types.Named)
		isForeign := isNamed && from.Obj().Pkg() != l.pkg && !types.IsInterface(from)
		return isForeign || borrows(l.definedFrom[t])
	case *types.Map:
		return borrows(t.Key()) || borrows(t.Elem())
	case interface{ Elem() types.Type }:
		return borrows(t.Elem())
	case *types.Struct:
		return anyVarType(t.Fields(), borrows)
	}
	return false
}

// expandStructDefinition replaces the name in "type B A" by the fields of A if that is a struct of
// the cell. Yaegi finds no fields in B if A is local or is declared later. If A leads to a
// recursive struct, the name stays, because the fields would give B another run-time type.
func (l *lowerer) expandStructDefinition(spec *ast.TypeSpec) {
	o := l.info.Defs[spec.Name]
	if o == nil || spec.Assign.IsValid() { // an alias stays
		return
	}
	from, isNamed := l.definedFrom[o.Type()].(*types.Named)
	// Follow a chain such as "type C B; type B A; type A struct{…}" to its end.
	origin := types.Type(from)
	for isNamed && l.definedFrom[origin] != nil {
		origin = l.definedFrom[origin]
	}
	if _, isStruct := origin.(*types.Struct); isStruct && l.hasSource(origin) && !containsRecursion(origin) {
		l.uncacheable = true // a later cell can change the fields
		spec.Type = gosrc.MustParseExpr(l.typeSource(origin), spec.Type.Pos())
	}
}
