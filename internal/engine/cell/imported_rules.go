package cell

import (
	"go/ast"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// Each namespace must be complete in itself: its variables and types cannot depend on the
// declarations of another one, which can change or disappear.

// DeclaredTypes calls fn for each type of a namespace that t names.
func DeclaredTypes(t types.Type, fn func(*types.TypeName)) {
	NamedTypes(t, func(o *types.TypeName) {
		if o.Pkg().Path() == "main" { // the cell's own namespace, or an imported one
			fn(o)
		}
	})
}

// NamedTypes calls fn for each type that t names, except for the predeclared types.
func NamedTypes(t types.Type, fn func(*types.TypeName)) {
	var parts []types.Type // of a named type only its arguments, not its definition
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if o := t.Obj(); o.Pkg() != nil {
			fn(o)
		}
		parts = slices.Collect(t.TypeArgs().Types())
	default:
		parts = partsOf(t)
	}
	for _, part := range parts {
		NamedTypes(part, fn)
	}
}

// HasImportedType reports whether t names a type of an imported namespace.
func HasImportedType(t types.Type) (found bool) {
	DeclaredTypes(t, func(o *types.TypeName) { found = found || gosrc.IsImportedNamespace(o.Pkg()) })
	return found
}

// checkNamespaceImportRules returns err if the cell stores a value in an imported namespace that
// does not declare the value's type. It returns unkeepable if the cell's own namespace would depend
// on an imported one. That is an error only if the namespace is stored afterwards, so not for a
// private one.
func (cc *checkedCell) checkNamespaceImportRules() (unkeepable, err error) {
	if len(cc.compiler.importer.importedNamespaces) == 0 {
		return nil, nil
	}
	for n := range ast.Preorder(cc.file) {
		assign, ok := n.(*ast.AssignStmt)
		if !ok || len(assign.Lhs) != len(assign.Rhs) {
			continue
		}
		for i, target := range assign.Lhs {
			variable := cc.rootVar(target)
			// Only an interface can receive a value of a foreign type without a type error.
			if variable == nil || !types.IsInterface(cc.info.TypeOf(target)) {
				continue
			}
			switch {
			case variable.Pkg() == cc.pkg && unkeepable == nil:
				unkeepable = cc.checkStore(target, variable, cc.info.TypeOf(assign.Rhs[i]))
			case gosrc.IsImportedNamespace(variable.Pkg()) && err == nil:
				err = cc.checkStore(target, variable, cc.info.TypeOf(assign.Rhs[i]))
			}
		}
	}
	if unkeepable == nil {
		unkeepable = cc.checkNewVarsAndDecls()
	}
	return unkeepable, err
}

// rootVar returns the top-level variable of which x is a part, or nil.
func (cc *checkedCell) rootVar(x ast.Expr) types.Object {
	switch x := ast.Unparen(x).(type) {
	case *ast.IndexExpr:
		return cc.rootVar(x.X)
	case *ast.SelectorExpr:
		if o := cc.info.Uses[x.Sel]; isImportedMember(o) {
			return o
		}
		return cc.rootVar(x.X)
	case *ast.Ident:
		if o := cc.info.Uses[x]; o != nil && o.Parent() == cc.pkg.Scope() {
			return o
		}
	}
	return nil
}

// checkStore returns an error if valueType names a type that the variable's namespace does not
// declare.
func (cc *checkedCell) checkStore(target ast.Expr, variable types.Object, valueType types.Type) (err error) {
	DeclaredTypes(valueType, func(declared *types.TypeName) {
		if declared.Pkg() == variable.Pkg() {
			return
		}
		name := declared.Name()
		if gosrc.IsImportedNamespace(declared.Pkg()) {
			name = declared.Pkg().Name() + "." + name
		}
		err = cc.errorAt(target.Pos(), "%s cannot store a value of type %s, which another namespace declares: convert the value, or use a variable inside a block",
			types.ExprString(target), name)
	})
	return err
}

// checkNewVarsAndDecls returns an error if a new variable or declaration of the cell depends on an
// imported namespace. Only the bodies of plain functions may use one.
func (cc *checkedCell) checkNewVarsAndDecls() (err error) {
	for _, name := range cc.newVars {
		v := cc.pkg.Scope().Lookup(name)
		if err := cc.checkStore(cc.topVarIdents[name], v, v.Type()); err != nil {
			return err
		}
	}
	for _, d := range cc.added {
		var restricted ast.Node = d.node // the part that must not use an imported namespace
		if d.Kind == KindFunc {
			restricted = gosrc.WithoutBody(d.node)
		}
		ast.Inspect(restricted, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && err == nil && isImportedMember(cc.info.Uses[s.Sel]) {
				err = cc.errorAt(s.Pos(), "%s cannot use %s here: in a named namespace, only statements and the bodies of functions without receiver "+
					"and type parameters can use other namespaces", d.Key, types.ExprString(s))
			}
			return err == nil
		})
	}
	return err
}
