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
	// causes has each changed type and constant, with the position of the cell's declaration that
	// changes it. The search starts with those that the cell declares again.
	causes := map[string]token.Pos{}
	for _, d := range cc.added {
		for _, name := range d.names {
			if (d.Kind == KindType || d.Kind == KindConst) && cc.before.Find(name) != nil {
				causes[name] = d.node.Pos()
			}
		}
	}
	derived := map[string]token.Pos{}
	for queue := slices.Sorted(maps.Keys(causes)); len(queue) > 0; queue = queue[1:] {
		changed := queue[0]
		for _, d := range cc.after.Decls {
			for _, name := range cc.derivedFrom(changed, d) {
				if _, known := causes[name]; known || cc.before.Find(name) == nil {
					continue
				}
				causes[name] = causes[changed]
				queue = append(queue, name)
				if d.Kind == KindType {
					derived[name] = causes[name]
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
	typeName, isType := cc.pkg.Scope().Lookup(cause).(*types.TypeName)
	isDefinedType := isType && !typeName.IsAlias()
	for _, spec := range d.node.(*ast.GenDecl).Specs {
		spec := spec.(*ast.TypeSpec)
		if gosrc.Mentions(spec.Type)[cause] && (!isDefinedType || isTypeName(spec.Type)) {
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
