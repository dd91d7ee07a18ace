package cell

import (
	"go/ast"
	"go/types"
	"slices"
)

// A top-level variable of a cell can have the name of a built-in function, as in "len := 3". It
// becomes a package variable, so it hides the function from all code of the namespace, also from
// code that precedes it. This file refuses the variable if such code exists.

// checkPredeclared refuses a predeclared name that a variable cannot have, because generated code
// needs it. The stored types of variables mention the predeclared types, and the rewriting for
// yaegi calls most built-in functions. So a variable can have the name of any built-in function
// with the vm, but only min or max with yaegi.
func (pc *parsedCell) checkPredeclared(name string) error {
	pos := pc.topVarIdents[name].Pos()
	switch types.Universe.Lookup(name).(type) {
	case nil: // not predeclared
		return nil
	case *types.Builtin:
		if pc.compiler.target == VM || name == "min" || name == "max" {
			return nil
		}
		return pc.errorAt(pos, "%s is predeclared, and the engine yaegi needs it: choose another name for a variable", name)
	}
	return pc.errorAt(pos, "%s is predeclared: choose another name for a variable", name)
}

// hiddenBuiltin returns the first use of a built-in function under a node that a variable of the
// cell would hide, or nil.
func (pc *parsedCell) hiddenBuiltin(root ast.Node, info *types.Info) *ast.Ident {
	for n := range ast.Preorder(root) {
		id, ok := n.(*ast.Ident)
		if ok && pc.topVarIdents[id.Name] != nil && isBuiltin(info.Uses[id]) {
			return id
		}
	}
	return nil
}

func isBuiltin(o types.Object) bool {
	_, ok := o.(*types.Builtin)
	return ok && o.Parent() == types.Universe
}

// checkBuiltinsInStatements refuses statements that call a built-in function before they give its
// name to a variable.
func (rc *resolvedCell) checkBuiltinsInStatements(body ast.Node, info *types.Info) error {
	id := rc.hiddenBuiltin(body, info)
	if id == nil {
		return nil
	}
	return rc.errorAt(rc.topVarIdents[id.Name].Pos(), "the variable %s would hide the built-in function from the whole cell, "+
		"which calls it at %s: choose another name for the variable", id.Name, rc.compiler.positionText(id.Pos()))
}

// checkBuiltinsInDecls refuses a variable that would change the meaning of a declaration of an
// earlier cell.
func (rc *resolvedCell) checkBuiltinsInDecls() error {
	atRisk := func(d *Decl) bool {
		return slices.ContainsFunc(rc.topVars, func(n string) bool { return d.mentioned[n] && isBuiltin(types.Universe.Lookup(n)) })
	}
	if !slices.ContainsFunc(rc.kept, atRisk) {
		return nil
	}
	_, info, _ := rc.compiler.typecheck(rc.compiler.buildFile(rc.before, atRisk, nil)) // the check of the whole package reports errors
	for _, d := range rc.kept {
		id := rc.hiddenBuiltin(d.node, info)
		if id == nil {
			continue
		}
		caller := d.Key
		if IsLiteral(d.Key) {
			caller = "a function literal in a variable"
		}
		return rc.errorAt(rc.topVarIdents[id.Name].Pos(), "the variable %s would hide the built-in function from %s, "+
			"which calls it: choose another name for the variable", id.Name, caller)
	}
	return nil
}
