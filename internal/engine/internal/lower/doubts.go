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
// key. The host refuses the cell if it cannot tell which type the operand has. The form of a type
// is its structure at run time, without its name.

// positionLiteral returns a string literal "file:line", with which the host names a position in its
// errors.
func (l *lowerer) positionLiteral(pos token.Pos) *ast.BasicLit {
	p := l.fset.Position(pos)
	return stringLiteral(fmt.Sprintf("%s:%d", p.Filename, p.Line), pos)
}

// doubt wraps an operand in a generated function that passes it to a function of the host, together
// with its position and the extra arguments. It does nothing if the namespace declares no types,
// because no name can be lost then.
func (l *lowerer) doubt(x *ast.Expr, hostFunc string, extraArgs ...string) {
	if len(l.declaredTypes()) > 0 {
		l.showToHost(x, hostFunc, extraArgs...)
	}
}

// refuseAtStart makes the host refuse each cell that can reach the node, before the cell runs. The
// text result describes what would be wrong. The meaning of detail depends on hostFunc:
//
//   - For "RefuseHidden", it is the name of a type that compiled code sees wrongly.
//   - For "RefuseResult", it describes what yaegi does.
func (l *lowerer) refuseAtStart(n ast.Node, hostFunc, result, detail string) {
	// Keep this code out of the cache: each cell that reaches it must record the refusal again.
	l.uncacheable = true
	l.refusals = append(l.refusals, fmt.Sprintf("%s.%s(%s, %q, %q)", hostName, hostFunc, l.positionLiteral(n.Pos()).Value, result, detail))
}

// showToHost is doubt for an operand that matters even if the namespace declares no types.
func (l *lowerer) showToHost(x *ast.Expr, hostFunc string, extraArgs ...string) {
	l.usesTags = true
	call := hostName + "." + hostFunc + "(x, at"
	for _, text := range extraArgs {
		call += ", " + strconv.Quote(text)
	}
	name, h := helperName("doubt", call)
	l.addHelper(name, h, "func "+name+"(x interface{}, at string) interface{} { "+call+"); return x }")
	t, pos := l.typeOf(*x), (*x).Pos()
	*x = callAt(pos, name, *x, l.positionLiteral(pos))
	l.setType(*x, t)
}

// declaredTypes returns the concrete types of the namespace, and the local ones of the code.
func (l *lowerer) declaredTypes() []types.Type {
	l.uncacheable = true // a later cell can declare more, so do not cache this code
	if l.declaredCache != nil {
		return l.declaredCache
	}
	l.declaredCache = []types.Type{} // not nil, even if there are no types
	add := func(o types.Object) {
		if n, ok := o.(*types.TypeName); ok && l.needsTag(n.Type()) {
			l.declaredCache = append(l.declaredCache, n.Type())
		}
	}
	for _, name := range l.pkg.Scope().Names() {
		add(l.pkg.Scope().Lookup(name))
	}
	for _, o := range l.info.Defs {
		add(o)
	}
	return l.declaredCache
}

// pinDeclaredForms makes an engine reload the declarations lowered so far if their code depends on
// declaredTypes. It adds a definition without code, whose hash covers the facts about these types
// on which that code depends.
func (l *lowerer) pinDeclaredForms() {
	if l.declaredCache == nil { // no code has asked for declaredTypes
		return
	}
	forms := map[string]bool{}
	for _, t := range l.declaredCache {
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

// doubtAssertion adds a doubt to the operand of an assertion or a type switch, if a lost name could
// change the result for one of the tested types.
func (l *lowerer) doubtAssertion(assertion *ast.TypeAssertExpr, tested []ast.Expr) {
	if !isEmptyInterface(l.typeOf(assertion.X)) {
		return
	}
	// The host gets two texts for each tested type: the names of the type and of its underlying
	// type, or "" and the methods of an interface.
	var names []string
	for _, typeExpr := range tested {
		t := l.typeOf(typeExpr)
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
		l.doubt(&assertion.X, "DoubtAssertion", names...)
	}
}

func (l *lowerer) doubtTypeSwitch(s *ast.TypeSwitchStmt) {
	_, assertion := splitTypeSwitch(s)
	l.doubtAssertion(assertion, caseTypes(s))
}

// comparesWithForm reports whether a comparison has an empty interface on the left, and on the
// right a value that can be confused at run time with a value of a type of the namespace.
func (l *lowerer) comparesWithForm(left, right types.Type) bool {
	return isEmptyInterface(left) && l.isFormOfDeclared(right)
}

// doubtText adds the check that belongs to hostFunc (see openBoxes) to an operand for package fmt,
// json or template. Only a template needs it for an interface with methods.
func (l *lowerer) doubtText(x *ast.Expr, hostFunc string, extraArgs ...string) {
	if t := l.typeOf(*x); isEmptyInterface(t) || !types.IsInterface(t) || hostFunc == forTemplate {
		l.doubt(x, "Doubt"+hostFunc, extraArgs...)
	}
}

// doubtList adds a doubt to the list in a call such as fmt.Printf(format, list...).
func (l *lowerer) doubtList(list *ast.Expr, format ast.Expr) {
	if len(l.declaredTypes()) > 0 {
		l.usesTags = true
		*list = hostCall("DoubtList", *list, l.positionLiteral((*list).Pos()), format)
	}
}

// doubtKeyParts adds a doubt to a map key that is a struct or an array with empty interfaces
// inside. If no doubt can be generated, it records the position, so that the host learns of a key
// that it cannot examine.
func (l *lowerer) doubtKeyParts(x *ast.Expr, key types.Type) {
	if !hasEmptyPart(key) || len(l.declaredTypes()) == 0 {
		return
	}
	l.usesTags = true
	if !l.isWritableAtTopLevel(key) { // no generated function can name a local type
		l.unseenKeys = append(l.unseenKeys, l.positionLiteral((*x).Pos()).Value)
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
	*x = callAt(pos, name, *x, l.positionLiteral(pos))
	l.setType(*x, key)
}
