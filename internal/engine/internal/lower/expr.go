package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// This file is the pass over the expressions. It only dispatches: each rewrite is in the file of
// its construct, and does nothing unless its case applies.

// lowerExpr rewrites a node after its children. It reports whether the pass should go on.
func (l *lowerer) lowerExpr(cur *astutil.Cursor) bool {
	if n := cur.Node(); n != nil {
		l.pos = n.Pos()
	}
	switch n := cur.Node().(type) {
	case *ast.CallExpr:
		l.lowerCall(cur, n)
	case *ast.ParenExpr:
		if l.info.Types[n].IsNil() { // yaegi recognises nil, but not (nil)
			cur.Replace(n.X)
		}
	case *ast.BinaryExpr:
		l.lowerBinary(n)
	case *ast.AssignStmt:
		l.lowerAssignedValues(n)
	case *ast.ValueSpec:
		if n.Type == nil {
			l.convertDeclaredFuncs(n.Values)
		}
	case *ast.IncDecStmt:
		l.lowerIncDec(cur, n)
	case *ast.UnaryExpr:
		l.lowerAddressOf(cur, n)
	case *ast.StarExpr:
		l.checkIndirection(cur, n)
	case *ast.CompositeLit:
		l.writeAddressOf(cur, n)
		l.checkMapValues(n)
	case *ast.IndexExpr:
		l.typeNilKey(n)
		l.writeIndirection(n)
	case *ast.SelectorExpr:
		if cur.Name() != "Fun" { // not called here; lowerCall handles calls
			l.doubtOptional(n, nil)
		}
		l.writeEmbeddedFields(cur, n)
		l.lowerMethodExpr(cur, n)
		l.lowerMethodValue(cur, n)
		l.keepMethodsOfField(cur, n)
	case *ast.TypeAssertExpr:
		if n.Type != nil { // nil in the x.(type) of a type switch
			l.refuseAssertionTarget(n.Type)
			l.refuseLostAssertion(n)
			l.lowerAssertion(cur, n)
		}
	case *ast.TypeSwitchStmt:
		for _, x := range caseTypes(n) {
			l.refuseAssertionTarget(x)
		}
		l.refuseLostCases(n)
	case *ast.TypeSpec:
		l.refuseTypeSpec(n)
		l.expandStructDefinition(n)
	case *ast.StructType:
		l.refuseStructType(n)
	case *ast.MapType:
		if t := l.typeOf(n.Key); t != nil && isDeclaredInterface(t, l.pkg) {
			l.refuse(n.Pos(), "a map whose key type is an interface with methods", cannotRun)
		}
	}
	return l.err == nil
}

func (l *lowerer) lowerAssignedValues(n *ast.AssignStmt) {
	switch n.Tok {
	case token.SHL_ASSIGN, token.SHR_ASSIGN:
		l.checkShiftCount(&n.Rhs[0])
	case token.QUO_ASSIGN:
		l.hideZeroDivisor(&n.Rhs[0])
	case token.DEFINE:
		l.convertDeclaredFuncs(n.Rhs)
	}
}

// convertDeclaredFuncs turns the declared functions among the values of new variables into function
// values. Such a variable would share its type with the declaration, and yaegi damages that type
// when a function returns the variable.
func (l *lowerer) convertDeclaredFuncs(values []ast.Expr) {
	for i, x := range values {
		if f := l.declaredFunc(x); f != nil {
			values[i] = callFunc(l.identityFunc(f.Type()), x, x.Pos())
			l.setType(values[i], f.Type())
		}
	}
}

func (l *lowerer) lowerCall(cur *astutil.Cursor, call *ast.CallExpr) {
	if id, ok := ast.Unparen(call.Fun).(*ast.Ident); ok {
		if b, ok := l.info.Uses[id].(*types.Builtin); ok {
			call.Fun = id // yaegi accepts no parentheses
			l.lowerBuiltin(cur, call, b.Name())
			return
		}
		// The generic library in lib/ calls the built-in function min through an instance of a
		// stand-in, because a namespace can hide the name.
		if strings.HasPrefix(id.Name, gosrc.Reserved+libraryMin+"_") {
			l.lowerBuiltin(cur, call, "min")
			return
		}
		if f, ok := l.info.Uses[id].(*types.Func); ok {
			_, deferred := cur.Parent().(*ast.DeferStmt)
			l.keepNegativeZero(call, id, f.Signature(), deferred)
		}
	}
	if sel, ok := ast.Unparen(call.Fun).(*ast.SelectorExpr); ok {
		l.doubtOptional(sel, call)
	}
	l.lowerVariadic(cur, call)
	l.lowerInterfaceConversion(cur, call)
	if sel, ok := ast.Unparen(call.Fun).(*ast.SelectorExpr); ok {
		if b, ok := l.info.Uses[sel.Sel].(*types.Builtin); ok { // constant results have already been replaced by literals
			l.refuse(call.Pos(), "unsafe."+b.Name()+" of this type", "its value is not a constant")
		}
		l.lowerPackageCall(call, sel)
	}
}
