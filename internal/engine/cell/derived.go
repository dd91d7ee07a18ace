package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// derivedTypes returns the types that can change although the cell does not declare them, each with
// the position of the cause. Such a type uses a changed constant or alias, as in [Days]int, or it
// copies a changed type, as in "type Refund Payment". The search compares only names, because a
// needless result just makes the run load some variables that still fit.
func (cc *checkedCell) derivedTypes() map[string]token.Pos {
	causes, derived := map[string]token.Pos{}, map[string]token.Pos{}
	for _, d := range cc.added {
		for _, n := range d.names {
			if (d.Kind == KindType || d.Kind == KindConst) && cc.before.Find(n) != nil {
				causes[n] = d.node.Pos()
			}
		}
	}
	for queue := slices.Sorted(maps.Keys(causes)); len(queue) > 0; queue = queue[1:] {
		for _, d := range cc.after.Decls {
			for _, n := range cc.derivedFrom(queue[0], d) {
				if _, known := causes[n]; known || cc.before.Find(n) == nil {
					continue
				}
				causes[n] = causes[queue[0]]
				queue = append(queue, n)
				if d.Kind == KindType {
					derived[n] = causes[n]
				}
			}
		}
	}
	return derived
}

// derivedFrom returns the constants or types in the declaration d that change when the constant or
// type with the name cause changes.
func (cc *checkedCell) derivedFrom(cause string, d *Decl) (names []string) {
	if d.Kind == KindConst && d.mentioned[cause] {
		return d.names
	}
	if d.Kind != KindType || !d.mentioned[cause] {
		return nil
	}
	// Stored values have the name of a defined type, but not the name of a constant or alias. So a
	// type that only contains a changed defined type does not count; one that copies it does.
	o, isType := cc.pkg.Scope().Lookup(cause).(*types.TypeName)
	leavesName := isType && !o.IsAlias() // cause is a defined type
	for _, spec := range d.node.(*ast.GenDecl).Specs {
		spec := spec.(*ast.TypeSpec)
		if gosrc.Mentions(spec.Type)[cause] && (!leavesName || isTypeName(spec.Type)) {
			names = append(names, spec.Name.Name)
		}
	}
	return names
}

// isTypeName reports whether a type is a name, with or without type arguments.
func isTypeName(x ast.Expr) bool {
	switch ast.Unparen(x).(type) {
	case *ast.Ident, *ast.IndexExpr, *ast.IndexListExpr:
		return true
	}
	return false
}
