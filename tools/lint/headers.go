package main

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// plainHeaders is the rule that the header of an if or switch statement hides no other statement.
func plainHeaders(file sourceFile) []finding {
	var findings []finding
	for node := range ast.Preorder(file.syntax) {
		if h, ok := headerOf(node); ok && h.hidesStatement() {
			findings = append(findings, finding{h.init.Pos(), h.init.End(), "this header hides a statement; give the statement a line of its own"})
		}
	}
	return findings
}

// header is the part of an if or switch statement before its body.
type header struct {
	init      ast.Stmt // the statement before the semicolon
	condition ast.Node // nil in a switch without a tag
}

// headerOf returns the header of a node. It reports false unless the node is an if or switch
// statement with a statement before a semicolon.
func headerOf(node ast.Node) (header, bool) {
	var h header
	switch s := node.(type) {
	case *ast.IfStmt:
		h = header{init: s.Init, condition: s.Cond}
	case *ast.SwitchStmt:
		h = header{init: s.Init}
		if s.Tag != nil {
			h.condition = s.Tag
		}
	case *ast.TypeSwitchStmt:
		h = header{init: s.Init, condition: s.Assign}
	}
	return h, h.init != nil
}

// hidesStatement reports whether the header has an effect that outlasts its statement, as in "if
// n++; n > 3". A header may declare variables, and it may assign the error or the "ok" that it
// tests.
func (h header) hidesStatement() bool {
	assignment, ok := h.init.(*ast.AssignStmt)
	if !ok {
		return true
	}
	if assignment.Tok == token.DEFINE {
		return false
	}
	assignsTestedResult := assignment.Tok == token.ASSIGN && slices.ContainsFunc(assignment.Lhs, h.testsErrOrOK)
	return !assignsTestedResult
}

// testsErrOrOK reports whether target is an error or "ok" that the header tests.
func (h header) testsErrOrOK(target ast.Expr) bool {
	variable, ok := target.(*ast.Ident)
	if !ok {
		return false
	}
	if variable.Name != "err" && variable.Name != "ok" && !strings.HasSuffix(variable.Name, "Err") {
		return false
	}
	if h.condition == nil {
		return true // the cases test it
	}
	for node := range ast.Preorder(h.condition) {
		if name, ok := node.(*ast.Ident); ok && name.Name == variable.Name {
			return true
		}
	}
	return false
}
