package main

import (
	"go/ast"
	"go/token"
)

// groupedConditions is the rule that no expression mixes && and || without parentheses.
func groupedConditions(file sourceFile) []finding {
	var found []finding
	for node := range ast.Preorder(file.syntax) {
		or, ok := node.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		if isAnd(or.X) || isAnd(or.Y) {
			found = append(found, finding{or.Pos(), or.End(), "this condition mixes && and ||; name its parts, or add parentheses"})
		}
	}
	return found
}

func isAnd(x ast.Expr) bool {
	and, ok := x.(*ast.BinaryExpr)
	return ok && and.Op == token.LAND
}
