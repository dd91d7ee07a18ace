package main

import (
	"go/ast"
	"go/token"
)

// groupedConditions is the rule that no expression mixes && and || without parentheses. The
// operator && binds tighter, so such an expression is always an || with an && as an operand.
func groupedConditions(file sourceFile) []finding {
	var findings []finding
	for node := range ast.Preorder(file.syntax) {
		or, ok := node.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		if isAnd(or.X) || isAnd(or.Y) {
			findings = append(findings, finding{or.Pos(), or.End(), "this condition mixes && and ||; name its parts, or add parentheses"})
		}
	}
	return findings
}

func isAnd(x ast.Expr) bool {
	and, ok := x.(*ast.BinaryExpr)
	return ok && and.Op == token.LAND
}
