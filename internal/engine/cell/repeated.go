package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// checkRepeatedDefinitions checks the statements with := that define no new variable, as in "x :=
// 1; x := 2". Go refuses them, but a cell runs them as assignments. Such an assignment behaves like
// a new variable, unless a pointer or a closure still refers to the old variable. Only then does
// checkRepeatedDefinitions refuse the statement.
func (pc *parsedCell) checkRepeatedDefinitions(info *types.Info) error {
	referenced := map[types.Object]bool{} // variables to which a pointer or closure refers so far
	for _, s := range pc.stmts {
		ast.PreorderStack(s, nil, func(n ast.Node, ancestors []ast.Node) bool {
			if id, ok := n.(*ast.Ident); ok && isInLastingReference(ancestors, info) {
				referenced[info.Uses[id]] = true
			}
			return true
		})
		assign, ok := s.(*ast.AssignStmt)
		if !ok || assign.Tok != token.DEFINE {
			continue
		}
		if slices.ContainsFunc(assign.Lhs, func(x ast.Expr) bool { return isNewVar(x, info) }) {
			continue // Go accepts the statement
		}
		for _, x := range assign.Lhs {
			if id, ok := x.(*ast.Ident); ok && info.Uses[id] != nil && referenced[info.Uses[id]] {
				return pc.errorAt(id.Pos(), "%s is declared twice in this cell, and a pointer or function refers to it: assign it with =, or declare it in another cell", id.Name)
			}
		}
	}
	return nil
}

// isInLastingReference reports whether one of the nodes around an identifier takes an address or is
// a function literal, and that reference can outlast its statement.
func isInLastingReference(ancestors []ast.Node, info *types.Info) bool {
	for i, n := range ancestors {
		if makesReference(n) && !endsWithCall(n, ancestors[:i], info) {
			return true
		}
	}
	return false
}

// makesReference reports whether a node can refer to the variables in it after its evaluation.
func makesReference(n ast.Node) bool {
	if x, ok := n.(*ast.UnaryExpr); ok {
		return x.Op == token.AND && !isNode[*ast.CompositeLit](x.X)
	}
	return isNode[*ast.FuncLit](n)
}

// endsWithCall reports whether a reference is used only during the call of which it is a part, as
// in "func() { x++ }()" or "fmt.Sscan(s, &x)". The last of the ancestors is the reference's parent.
func endsWithCall(reference ast.Node, ancestors []ast.Node, info *types.Info) bool {
	if len(ancestors) < 2 {
		return false
	}
	call, ok := ancestors[len(ancestors)-1].(*ast.CallExpr)
	outer := ancestors[len(ancestors)-2]
	if !ok || isNode[*ast.GoStmt](outer) || isNode[*ast.DeferStmt](outer) {
		return false
	}
	return call.Fun == reference || retainsNoArgument(call.Fun, info)
}

// nonRetainingPackages have functions that keep an argument only in their results.
var nonRetainingPackages = []string{"bytes", "encoding/json", "fmt", "slices", "sort", "strings"}

// retainsNoArgument reports whether an expression is a function of nonRetainingPackages whose
// results cannot contain a reference.
func retainsNoArgument(function ast.Expr, info *types.Info) bool {
	selector, ok := function.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	f, ok := info.Uses[selector.Sel].(*types.Func)
	if !ok || f.Signature().Recv() != nil || !slices.Contains(nonRetainingPackages, f.Pkg().Path()) {
		return false
	}
	for result := range f.Signature().Results().Variables() {
		_, isBasic := result.Type().(*types.Basic)
		if !isBasic && result.Type() != types.Universe.Lookup("error").Type() {
			return false
		}
	}
	return f.Name() != "Errorf" // its error can wrap an argument
}

func isNewVar(x ast.Expr, info *types.Info) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name != "_" && info.Defs[id] != nil
}
