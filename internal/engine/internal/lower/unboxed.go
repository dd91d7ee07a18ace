package lower

import (
	"go/ast"
	"go/token"
	"go/types"
)

// This file decides the form in which a variable stores a value in an empty interface. Without a
// tag, the syntax around an operand decides whether yaegi boxes its value there. The form matters
// to the cells that load the variable: maps and package json miss a value with a box, and
// assertions miss the methods of a value without one. A new value must also get the form of an
// equal one that is stored already. So the rules below never change. They find the operands that
// get no box.

// markUnboxed records in l.unboxed which children of a node get no box. It must see the children
// before they are rewritten.
func (l *lowerer) markUnboxed(n ast.Node) {
	// mark records the operands for which the test is true as unboxed.
	mark := func(test func(ast.Expr) bool, list ...ast.Expr) {
		for _, x := range list {
			l.unboxed[x] = test(x)
		}
	}
	always := func(ast.Expr) bool { return true }
	switch n := n.(type) {
	case *ast.AssignStmt:
		if n.Tok != token.DEFINE {
			mark(l.isComputedInTarget, n.Rhs...)
		}
		if lit := l.literalAmongNils(n); lit != nil {
			mark(always, lit)
		}
	case *ast.ValueSpec:
		mark(l.isBuiltInPlace, n.Values...)
	case *ast.ReturnStmt:
		mark(always, n.Results...)
	case *ast.IndexExpr:
		mark(always, n.Index)
	case *ast.CallExpr:
		switch fun := l.info.Types[n.Fun]; {
		case fun.IsType() || l.callsCompiled(n):
			mark(always, n.Args...)
		case !fun.IsBuiltin():
			mark(l.isFunctionCall, n.Args...)
		}
	}
}

// literalAmongNils returns the literal of an assignment such as v, err = T{}, nil, or nil for other
// assignments. Such a literal counts as built in its variable, as if each nil had a statement of
// its own.
func (l *lowerer) literalAmongNils(n *ast.AssignStmt) (lit ast.Expr) {
	if len(n.Rhs) == 1 {
		return nil
	}
	for i, x := range n.Rhs {
		if l.info.Types[x].IsNil() {
			continue
		}
		_, isLiteral := x.(*ast.CompositeLit)
		_, toVariable := n.Lhs[i].(*ast.Ident)
		if lit != nil || !isLiteral || !toVariable {
			return nil
		}
		lit = x
	}
	return lit
}

// isComputedInTarget reports whether yaegi writes the value of an expression directly into the
// target of its assignment.
func (l *lowerer) isComputedInTarget(x ast.Expr) bool {
	if l.info.Types[x].Value != nil {
		return false
	}
	switch x := x.(type) {
	case *ast.BinaryExpr:
		return true
	case *ast.UnaryExpr:
		return x.Op != token.AND && x.Op != token.ARROW
	}
	return false
}

// isBuiltInPlace is isComputedInTarget for the value of a declared variable.
func (l *lowerer) isBuiltInPlace(x ast.Expr) bool {
	switch x.(type) {
	case *ast.CompositeLit:
		return true
	case *ast.BinaryExpr:
		return l.isComputedInTarget(x)
	}
	return false
}

// isFunctionCall reports whether an expression is the call of a function after lowering.
// Conversions and built-in functions are not, except for min and max, which become generated
// functions.
func (l *lowerer) isFunctionCall(x ast.Expr) bool {
	call, ok := x.(*ast.CallExpr)
	if !ok {
		return false
	}
	fun := l.info.Types[call.Fun]
	if id, ok := call.Fun.(*ast.Ident); ok && fun.IsBuiltin() {
		return id.Name == "min" || id.Name == "max"
	}
	return !fun.IsType()
}

// callsCompiled reports whether a call names a function of another package.
func (l *lowerer) callsCompiled(call *ast.CallExpr) bool {
	sel, ok := ast.Unparen(call.Fun).(*ast.SelectorExpr)
	if !ok {
		return false
	}
	f, ok := l.info.Uses[sel.Sel].(*types.Func)
	return ok && f.Pkg() != l.pkg
}
