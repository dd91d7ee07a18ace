package lower

import (
	"go/ast"
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ast/astutil"
)

// Yaegi makes two mistakes with the left operand of && and ||:
//
//   - If the first node that it evaluates there does nothing, it takes that node for the whole
//     operand and branches on its value. Such nodes are parentheses, the type of a literal, and a
//     key with its value.
//   - Some operations cannot branch, so it evaluates the right operand in any case.
//
// It makes neither mistake with a right operand. So this file guards a left operand x, which means
// that it replaces x by "true && x".

// guardConditions rewrites the operators && and || under a node, also those that lowering has made,
// and those conditions of if, for and switch on which yaegi cannot branch.
func (l *lowerer) guardConditions(root ast.Node) {
	astutil.Apply(root, nil, func(cur *astutil.Cursor) bool {
		switch n := cur.Node().(type) {
		case *ast.BinaryExpr:
			if isLogical(n) && !branchesCorrectly(n.X) {
				n.X = l.guarded(n.X)
			}
		case *ast.IfStmt:
			l.guardCondition(&n.Cond)
		case *ast.ForStmt:
			l.guardCondition(&n.Cond)
		case *ast.SwitchStmt:
			// In a switch without a tag, joinConditions has left at most one condition in each
			// case.
			for _, c := range n.Body.List {
				if list := c.(*ast.CaseClause).List; n.Tag == nil && len(list) > 0 {
					l.guardCondition(&list[0])
				}
			}
		}
		return true
	})
}

// guardCondition guards a condition that is an assertion or a conversion, because yaegi cannot
// branch on these operations.
func (l *lowerer) guardCondition(x *ast.Expr) {
	switch n := ast.Unparen(*x).(type) {
	case *ast.TypeAssertExpr:
		*x = l.guarded(*x)
	case *ast.CallExpr:
		if l.info.Types[n.Fun].IsType() {
			*x = l.guarded(*x)
		}
	}
}

// guarded returns true && x.
func (l *lowerer) guarded(x ast.Expr) ast.Expr {
	return &ast.BinaryExpr{X: l.trueLike(x), OpPos: x.Pos(), Op: token.LAND, Y: x}
}

// trueLike returns true in the type of x, because yaegi gives the result the type of the left
// operand.
func (l *lowerer) trueLike(x ast.Expr) ast.Expr {
	yes := ident("true", x.Pos())
	named, ok := types.Unalias(l.typeOf(x)).(*types.Named)
	if !ok {
		return yes
	}
	l.pos = x.Pos()
	return callFunc(l.typeSource(named), yes, x.Pos())
}

func isLogical(b *ast.BinaryExpr) bool { return b.Op == token.LAND || b.Op == token.LOR }

// branchesCorrectly reports whether a left operand needs no guard.
func branchesCorrectly(x ast.Expr) bool {
	switch x := x.(type) {
	case *ast.Ident:
		return true
	case *ast.BinaryExpr:
		return isLogical(x) || hasOnlyOperations(x)
	}
	return false
}

// hasOnlyOperations reports whether each node of x is a name, a basic literal or an operation on
// them.
func hasOnlyOperations(x ast.Expr) bool {
	for n := range ast.Preorder(x) {
		switch n.(type) {
		case *ast.Ident, *ast.BasicLit, *ast.BinaryExpr, *ast.UnaryExpr, *ast.SelectorExpr, *ast.IndexExpr, *ast.CallExpr:
		default:
			return false
		}
	}
	return true
}
