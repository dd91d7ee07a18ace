package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// Yaegi's run-time types have no names, so the host attaches the name as a tag to a value that
// enters an empty interface. But some values arrive there without a tag. This file adds doubts:
// calls that show the host each operand whose type decides a result, as in an assertion or a map
// key. The host refuses the cell if it cannot tell which type the operand has.

// place returns a string literal "file:line", with which the host names a position in its errors.
func (l *lowerer) place(pos token.Pos) *ast.BasicLit {
	p := l.fset.Position(pos)
	return stringLiteral(fmt.Sprintf("%s:%d", p.Filename, p.Line), pos)
}

func stringLiteral(text string, pos token.Pos) *ast.BasicLit {
	return &ast.BasicLit{Kind: token.STRING, ValuePos: pos, Value: strconv.Quote(text)}
}

// doubt wraps an operand in a generated function that shows it to the host's function with the name
// check, together with its position and further texts. It does nothing if the namespace declares no
// types, because no name can be lost then.
func (l *lowerer) doubt(x *ast.Expr, check string, texts ...string) {
	if len(l.declaredTypes()) > 0 {
		l.showToHost(x, check, texts...)
	}
}

// refuseAtStart makes the host refuse each cell that can reach the node, before the cell runs. The
// parameter refuse names the host's function, and result describes what would be wrong. For
// "RefuseHidden", detail is the name of a type that compiled code sees wrongly. For "RefuseResult",
// it describes what yaegi does.
func (l *lowerer) refuseAtStart(n ast.Node, refuse, result, detail string) {
	// Keep this code out of the cache: each cell that reaches it must record the refusal again.
	l.usesHelpers = true
	l.refusals = append(l.refusals, fmt.Sprintf("%s.%s(%s, %q, %q)", hostName, refuse, l.place(n.Pos()).Value, result, detail))
}

// showToHost is doubt for an operand that matters even if the namespace declares no types.
func (l *lowerer) showToHost(x *ast.Expr, check string, texts ...string) {
	l.usesTags = true
	call := hostName + "." + check + "(x, at"
	for _, text := range texts {
		call += ", " + strconv.Quote(text)
	}
	name, h := helperName("doubt", call)
	l.addHelper(name, h, "func "+name+"(x interface{}, at string) interface{} { "+call+"); return x }")
	t, pos := l.typeOf(*x), (*x).Pos()
	*x = &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Args: []ast.Expr{*x, l.place(pos)}, Rparen: pos}
	l.setType(*x, t)
}

// declaredTypes returns the concrete types of the namespace, and the local ones of the code.
func (l *lowerer) declaredTypes() []types.Type {
	l.usesHelpers = true // a later cell can declare more, so do not cache this code
	if l.declared != nil {
		return l.declared
	}
	l.declared = []types.Type{}
	add := func(o types.Object) {
		if n, ok := o.(*types.TypeName); ok && l.needsTag(n.Type()) {
			l.declared = append(l.declared, n.Type())
		}
	}
	for _, name := range l.pkg.Scope().Names() {
		add(l.pkg.Scope().Lookup(name))
	}
	for _, o := range l.info.Defs {
		add(o)
	}
	return l.declared
}

// pinDeclaredForms makes an engine reload the declarations lowered so far if their code depends on
// declaredTypes. It adds a definition without code, whose hash covers the facts about these types
// on which that code depends.
func (l *lowerer) pinDeclaredForms() {
	if l.declared == nil { // no code has asked for declaredTypes
		return
	}
	forms := map[string]bool{}
	for _, t := range l.declared {
		forms[""] = true // marks that there is any declared type
		if b, ok := t.Underlying().(*types.Basic); ok {
			forms[b.Name()] = true
		}
	}
	l.addHelper(gosrc.Reserved+"forms", gosrc.HashOf(append([]string{"forms"}, slices.Sorted(maps.Keys(forms))...)...), "")
}

// isFormOfDeclared reports whether a type of the namespace may have the same form as the concrete
// type t, as C has the form of int after "type C int". It is false if t itself is a type of the
// namespace.
func (l *lowerer) isFormOfDeclared(t types.Type) bool {
	if n, isNamed := types.Unalias(t).(*types.Named); t == nil || (isNamed && n.Obj().Pkg() == l.pkg) {
		return false
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return slices.ContainsFunc(l.declaredTypes(), func(d types.Type) bool { return types.Identical(d.Underlying(), types.Default(u)) })
	case *types.Pointer, *types.Slice, *types.Array, *types.Map, *types.Struct, *types.Chan, *types.Signature:
		return len(l.declaredTypes()) > 0
	}
	return false
}

// doubtAssertion rewrites the operand of an assertion or a type switch that tests for the listed
// types.
func (l *lowerer) doubtAssertion(n *ast.TypeAssertExpr, list []ast.Expr) {
	if !isEmptyInterface(l.typeOf(n.X)) {
		return
	}
	var names []string // in pairs: the names of a type and of its underlying type, or "" and the methods of an interface
	for _, e := range list {
		t := l.typeOf(e)
		hasMethods := types.IsInterface(t) && !isEmptyInterface(t)
		switch {
		case hasMethods:
			var methods []string
			for m := range t.Underlying().(*types.Interface).Methods() {
				methods = append(methods, m.Name())
			}
			names = append(names, "", strings.Join(methods, " "))
		case l.needsTag(t) || l.isFormOfDeclared(t):
			names = append(names, l.typeName(t), l.typeName(t.Underlying()))
		}
	}
	if names != nil {
		l.doubt(&n.X, "DoubtAssertion", names...)
	}
}

func (l *lowerer) doubtTypeSwitch(s *ast.TypeSwitchStmt) {
	var list []ast.Expr
	for _, c := range s.Body.List {
		list = append(list, c.(*ast.CaseClause).List...)
	}
	switch a := s.Assign.(type) {
	case *ast.AssignStmt:
		l.doubtAssertion(ast.Unparen(a.Rhs[0]).(*ast.TypeAssertExpr), list)
	case *ast.ExprStmt:
		l.doubtAssertion(ast.Unparen(a.X).(*ast.TypeAssertExpr), list)
	}
}

// comparesWithForm reports whether x is an empty interface, and a value of type y can be confused
// at run time with a value of a type of the namespace.
func (l *lowerer) comparesWithForm(x, y types.Type) bool {
	return isEmptyInterface(x) && l.isFormOfDeclared(y)
}

// doubtText rewrites an operand for package fmt, json or template. The parameter use names the
// function of the host that prepares the operand.
func (l *lowerer) doubtText(x *ast.Expr, use string, texts ...string) {
	if t := l.typeOf(*x); isEmptyInterface(t) || !types.IsInterface(t) || use == "Opened" {
		l.doubt(x, "Doubt"+use, texts...)
	}
}

// doubtList rewrites the list of operands that follows a format.
func (l *lowerer) doubtList(list *ast.Expr, format ast.Expr) {
	if len(l.declaredTypes()) > 0 {
		l.usesTags = true
		*list = hostCall("DoubtList", *list, l.place((*list).Pos()), format)
	}
}

// doubtKeyParts rewrites a key of a map whose keys are structs or arrays with empty interfaces
// inside.
func (l *lowerer) doubtKeyParts(x *ast.Expr, key types.Type) {
	if !hasEmptyPart(key) || len(l.declaredTypes()) == 0 {
		return
	}
	l.usesTags = true
	if !l.isGlobal(key) { // no generated function can name a local type
		l.unseenKeys = append(l.unseenKeys, l.place((*x).Pos()).Value)
		return
	}
	text := l.typeSource(key)
	if lit, ok := (*x).(*ast.CompositeLit); ok && lit.Type == nil {
		lit.Type = gosrc.MustParseExpr(text, lit.Pos())
	}
	name, h := helperName("doubtKey", text)
	l.addHelper(name, h, fmt.Sprintf("func %[1]s(x %[2]s, at string) %[2]s { var v interface{} = x; %[3]s.DoubtKey(v, at, \"\"); return x }",
		name, text, hostName))
	pos := (*x).Pos()
	*x = &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Args: []ast.Expr{*x, l.place(pos)}, Rparen: pos}
	l.setType(*x, key)
}
