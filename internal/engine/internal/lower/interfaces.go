package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"iter"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// Yaegi makes two mistakes when it puts a value of a cell's type into an interface:
//
//   - It keeps the memory of the operand instead of a copy, so the interface sees later
//     assignments.
//   - It turns a nil pointer, slice, map, function or channel into a nil interface of the standard
//     library.
//
// This file replaces such an operand x by a call of a generated function. For a standard interface,
// the function returns the interface. Otherwise it returns the address of a copy, and x becomes
// *f(x). That operand keeps its type, so the conversion stays the same. For an empty interface, the
// function returns the value with a tag, which has the name of its type.

// copyIntoInterfaces rewrites the operands under a node that become values of interfaces. The same
// walk adds the tags and doubts for map keys, comparisons and assertions, and keeps formats.
func (l *lowerer) copyIntoInterfaces(root ast.Node) {
	l.unboxed = map[ast.Expr]bool{}
	l.keptFormats = map[ast.Expr]string{}
	ast.PreorderStack(root, nil, func(n ast.Node, ancestors []ast.Node) bool {
		l.pos = n.Pos()
		l.markUnboxed(n)
		switch n := n.(type) {
		case *ast.AssignStmt:
			// A receive in a case of a select is converted when the select is lowered.
			if c, ok := ancestors[len(ancestors)-1].(*ast.CommClause); !ok || c.Comm != ast.Stmt(n) {
				l.copyValues(n.Rhs, targetTypes(l, n.Lhs))
			}
		case *ast.ValueSpec:
			l.copyValues(n.Values, targetTypes(l, n.Names))
			l.omitUnconvertedTags(n.Values, targetTypes(l, n.Names))
		case *ast.ReturnStmt:
			l.copyValues(n.Results, l.enclosingResults(ancestors))
		case *ast.SendStmt:
			if c, ok := l.underlying(n.Chan).(*types.Chan); ok {
				l.copyOperand(&n.Value, c.Elem())
			}
		case *ast.CallExpr:
			l.copyArguments(n)
			l.keepFormat(n, ancestors)
		case *ast.CompositeLit:
			l.copyElements(n)
		case *ast.IndexExpr:
			l.tagKey(&n.Index, l.underlying(n.X))
		case *ast.BinaryExpr:
			x, y := l.typeOf(n.X), l.typeOf(n.Y)
			l.tagCompared(&n.X, y)
			l.tagCompared(&n.Y, x)
		case *ast.CaseClause:
			// The parent of a clause is the body of the switch. Its Tag is its value, not a tag of
			// a type.
			if s, ok := ancestors[len(ancestors)-2].(*ast.SwitchStmt); ok && s.Tag != nil {
				l.tagCases(s, n)
			}
		case *ast.TypeAssertExpr:
			if n.Type != nil {
				l.doubtAssertion(n, []ast.Expr{n.Type})
			}
		case *ast.TypeSwitchStmt:
			l.doubtTypeSwitch(n)
		case *ast.RangeStmt:
			l.tagRange(n)
		case *ast.SelectorExpr:
			l.omitTagsForFuncValue(n, ancestors[len(ancestors)-1])
		}
		return true
	})
}

// underlying returns the underlying type of an expression, or nil.
func (l *lowerer) underlying(x ast.Expr) types.Type {
	if t := l.typeOf(x); t != nil {
		return t.Underlying()
	}
	return nil
}

// enclosingResults returns the result types of the innermost of the functions around a node, or
// nil.
func (l *lowerer) enclosingResults(ancestors []ast.Node) []types.Type {
	for _, n := range slices.Backward(ancestors) {
		var f ast.Expr
		switch n := n.(type) {
		case *ast.FuncLit:
			f = n
		case *ast.FuncDecl:
			f = n.Name
		default:
			continue
		}
		sig, _ := l.typeOf(f).(*types.Signature)
		return resultTypes(sig)
	}
	return nil
}

// resultTypes returns the result types of a signature, which may be nil.
func resultTypes(sig *types.Signature) []types.Type {
	if sig == nil {
		return nil
	}
	return tupleTypes(sig.Results())
}

func tupleTypes(t *types.Tuple) (list []types.Type) {
	for v := range t.Variables() {
		list = append(list, v.Type())
	}
	return list
}

// targetTypes returns the types on the left side of an assignment. A blank has none, so that
// "var _ error = (*E)(nil)" stays as it is.
func targetTypes[E ast.Expr](l *lowerer, targets []E) []types.Type {
	list := make([]types.Type, len(targets))
	for i, x := range targets {
		if !isBlank(x) {
			list[i] = l.typeOf(x)
		}
	}
	return list
}

// copyValues rewrites the values of an assignment or a return statement.
func (l *lowerer) copyValues(values []ast.Expr, targets []types.Type) {
	switch len(values) {
	case len(targets):
		for i, to := range targets {
			l.copyOperand(&values[i], to)
		}
	case 1: // one value for several targets, such as a call with several results
		l.convertResults(&values[0], targets)
	}
}

// omitUnconvertedTags records that the results of a call can enter empty interfaces without a tag.
// It runs after convertResults, which leaves some calls as they are, in the places where
// spreadResults cannot convert the results either.
func (l *lowerer) omitUnconvertedTags(values []ast.Expr, targets []types.Type) {
	if len(values) != 1 {
		return
	}
	results, ok := l.typeOf(values[0]).(*types.Tuple)
	if !ok {
		return
	}
	for i, to := range targets {
		if isEmptyInterface(to) {
			l.omitTags(results.At(i).Type())
		}
	}
}

// copyArguments rewrites the arguments of a call or a conversion that become values of interfaces.
func (l *lowerer) copyArguments(call *ast.CallExpr) {
	fun := l.info.Types[call.Fun]
	if fun.IsType() {
		l.copyOperand(&call.Args[0], fun.Type)
		return
	}
	sig, ok := l.underlying(call.Fun).(*types.Signature)
	if !ok || sig.Params().Len() == 0 {
		return
	}
	if id, ok := ast.Unparen(call.Fun).(*ast.Ident); ok && fun.IsBuiltin() && id.Name == "delete" && len(call.Args) == 2 {
		l.tagKey(&call.Args[1], l.underlying(call.Args[0]))
		return
	}
	// compiled is true if the callee is compiled code that must get its operands without tags.
	compiled := sig.Params().At(0).Pkg() != l.pkg && !fun.IsBuiltin() && !l.keepsTags(call)
	// In f(g()), the results of g become the arguments.
	if len(call.Args) == 1 && !compiled && !fun.IsBuiltin() {
		if results, ok := l.typeOf(call.Args[0]).(*types.Tuple); ok {
			targets := make([]types.Type, results.Len())
			for i := range targets {
				targets[i] = targetOfArg(sig, i)
			}
			l.convertResults(&call.Args[0], targets)
			l.omitUnconvertedTags(call.Args, targets)
			return
		}
	}
	for i := range call.Args {
		t, isElement := paramType(sig, i, call.Ellipsis.IsValid())
		if compiled && isEmptyInterface(t) { // compiled code gets a copy
			continue
		}
		l.copyOperand(&call.Args[i], t)
		if isElement && isEmptyInterface(t) {
			l.keepListWhole(&call.Args[i])
		}
	}
}

// paramType returns the type to which argument i of a call is assigned, and whether the argument is
// an element of a variadic parameter.
func paramType(sig *types.Signature, i int, ellipsis bool) (t types.Type, isElement bool) {
	last := sig.Params().Len() - 1
	t = sig.Params().At(min(i, last)).Type()
	if list, ok := t.(*types.Slice); ok && sig.Variadic() && i >= last && !ellipsis {
		return list.Elem(), true
	}
	return t, false
}

// targetOfArg is paramType for a call without "...".
func targetOfArg(sig *types.Signature, i int) types.Type {
	t, _ := paramType(sig, i, false)
	return t
}

// keepsTags reports whether the operands of a call must keep their tags: it calls a function
// value, or a function of storingPackages, which gives its operands back later.
func (l *lowerer) keepsTags(call *ast.CallExpr) bool {
	if sel, ok := ast.Unparen(call.Fun).(*ast.SelectorExpr); ok {
		if f, ok := l.info.Uses[sel.Sel].(*types.Func); ok {
			return f.Pkg() != nil && slices.Contains(storingPackages, f.Pkg().Path())
		}
	}
	return true
}

// keepListWhole hides the type of a []any that is passed as one element of a variadic parameter.
// Yaegi would treat f(list) as f(list...).
func (l *lowerer) keepListWhole(x *ast.Expr) {
	if list, ok := l.underlying(*x).(*types.Slice); !ok || !isEmptyInterface(list.Elem()) {
		return
	}
	name, h := helperName("element")
	l.addHelper(name, h, "func "+name+"(v interface{}) interface{} { return v }")
	*x = callFunc(name, *x, (*x).Pos())
	l.setType(*x, anyType)
}

// copyElements rewrites the keys and elements of a literal that become values of interfaces.
func (l *lowerer) copyElements(n *ast.CompositeLit) {
	t := l.underlying(n)
	if p, ok := t.(*types.Pointer); ok { // an element of type *T can omit &T
		t = p.Elem().Underlying()
	}
	for i := range n.Elts {
		x := &n.Elts[i]
		pair, keyed := (*x).(*ast.KeyValueExpr)
		if keyed {
			x = &pair.Value
			l.tagKey(&pair.Key, t)
		}
		switch t := t.(type) {
		case interface{ Elem() types.Type }:
			l.copyOperand(x, t.Elem())
		case *types.Struct:
			if keyed {
				l.copyOperand(x, l.typeOf(pair.Key))
			} else {
				l.copyOperand(x, t.Field(i).Type())
			}
		}
	}
}

// copyOperand rewrites an operand that is assigned to a value of the given type.
func (l *lowerer) copyOperand(x *ast.Expr, to types.Type) {
	from := l.typeOf(*x)
	switch {
	case from == nil || to == nil || !types.IsInterface(to):
		return
	case isEmptyInterface(to):
		l.tagOperand(x)
		return
	case l.isCellInterface(to):
		l.omitTagsForMethods(from, to)
	}
	// Only a type that yaegi's run-time type does not identify needs the steps below.
	if !l.needsTag(from) {
		return
	}
	l.refuseMissedMethod((*x).Pos(), from, to)
	if converted, ok := l.toStandardInterface(*x, from, to); ok {
		*x = converted
		return
	}
	if !l.hasNewMemory(*x) {
		*x = l.copyOf(*x, from)
	}
}

// copyOf returns an expression for a copy of x, whose type is t, in new memory.
func (l *lowerer) copyOf(x ast.Expr, t types.Type) ast.Expr {
	text := l.typeSource(t)
	param, start := exactParam(t, text) // the parameter v, passed so that a zero keeps its sign
	call := callFunc(l.generateFunc("copy", fmt.Sprintf("(%s) *%s { %sreturn &v }", param, text, start), t), x, x.Pos())
	l.setType(call, types.NewPointer(t))
	out := &ast.StarExpr{Star: x.Pos(), X: call}
	l.setType(out, t)
	return out
}

// toStandardInterface returns a call that converts a value of a cell's type to a standard
// interface. It reports false for other types.
func (l *lowerer) toStandardInterface(x ast.Expr, from, to types.Type) (ast.Expr, bool) {
	name, ok := l.wrapperFunc(from, to)
	if !ok {
		return x, false
	}
	call := callFunc(name, x, x.Pos())
	l.setType(call, to)
	return call, true
}

// wrapperFunc returns a generated function that converts a value of a cell's type to a standard
// interface, or false for other types. Yaegi puts the value into a wrapper, a struct with the
// methods of the interface. The host then labels the wrapper with the value and the name of its
// type.
func (l *lowerer) wrapperFunc(from, to types.Type) (name string, ok bool) {
	if !l.hasCellMethods(from) || !l.isStandardInterface(to) {
		return "", false
	}
	fromText, toText := l.typeSource(from), l.typeSource(to)
	wrap := l.generateFunc("wrap", wrapperSource(from, fromText, toText), from)
	param, start := exactParam(from, fromText)
	code := fmt.Sprintf("(%s) %s { %sw := %s(v); %s.Label(&w, v, %q); return w }", param, toText, start, wrap, hostName, l.typeName(from))
	return l.generateFunc("label", code, from), true
}

// convertGenerated returns a generated operand of the type from, with the conversion that its
// assignment to the other type needs.
func (l *lowerer) convertGenerated(x ast.Expr, from, to types.Type) ast.Expr {
	if name, ok := l.converterFunc(from, to, mayBox); ok {
		return callFunc(name, x, x.Pos())
	}
	return x
}

// mayBox is the argument unboxed of converterFunc for an operand that yaegi is free to box.
const mayBox = false

// converterFunc returns the name of a generated function that converts a value to a standard or an
// empty interface. It reports false if the assignment needs none. The parameter unboxed is true for
// an operand that must be stored without a box.
func (l *lowerer) converterFunc(from, to types.Type, unboxed bool) (name string, ok bool) {
	if isEmptyInterface(to) {
		return l.tagFunc(from, unboxed)
	}
	return l.wrapperFunc(from, to)
}

// wrapperSource returns the signature and body of a function that converts a value of type t to a
// standard interface. The parameters from and to are the two types as source.
//
// Yaegi would turn a nil value into a nil interface. But the methods of its wrapper read their
// receiver from the wrapped variable at each call. So for nil, the function wraps another value and
// then sets the variable to nil. For a function type, it refuses nil instead.
func wrapperSource(t types.Type, from, to string) string {
	nonNil := ""
	switch t.Underlying().(type) {
	case *types.Pointer:
		nonNil = "new(" + strings.TrimPrefix(from, "*") + ")"
	case *types.Slice, *types.Map, *types.Chan:
		nonNil = "make(" + from + ", 0)"
	}
	param, start := exactParam(t, from)
	if _, isFunc := t.Underlying().(*types.Signature); isFunc {
		start = fmt.Sprintf("if v == nil { %s.RefuseNil(%q, %q) }; ", hostName, from, to)
	}
	if nonNil != "" {
		start = fmt.Sprintf("if v == nil { other := %s; null := v; v = other; var w %s = v; v = null; %s.HoldNil(&w); return w }; ", nonNil, to, hostName)
	}
	return fmt.Sprintf("(%s) %s { %sreturn v }", param, to, start)
}

// convertResults passes the results of a call through a generated function if one of them becomes
// the value of a standard or empty interface, because yaegi forwards results without converting
// them. targets has the types to which they are assigned:
//
//	func(v0 A, v1 *E) (A, error) { v1w := wrap(v1); return v0, v1w }(g())
func (l *lowerer) convertResults(x *ast.Expr, targets []types.Type) {
	results, ok := l.typeOf(*x).(*types.Tuple)
	if _, isCall := ast.Unparen(*x).(*ast.CallExpr); !ok || !isCall || results.Len() != len(targets) {
		return
	}
	if isDeclaredInterface(results.At(0).Type(), l.pkg) {
		return // yaegi would convert all arguments of the function to that interface: see spreadResults
	}
	if !slices.ContainsFunc(targets, func(t types.Type) bool { return t != nil && types.IsInterface(t) }) {
		return
	}
	var params, resultTexts, returned []string // parts of the generated function
	var converted []*types.Var
	conversions := ""
	for i, to := range targets {
		from := results.At(i).Type()
		v := gosrc.Reserved + "v" + strconv.Itoa(i)
		if holdsFloat(from) {
			return // a parameter would lose the sign of a negative zero
		}
		output := v
		if wrap, ok := l.converterFunc(from, to, l.unboxed[*x]); ok {
			output += "w"
			conversions += fmt.Sprintf("%s := %s(%s); ", output, wrap, v)
		} else {
			to = from
		}
		returned = append(returned, output)
		params = append(params, v+" "+l.typeSource(from))
		resultTexts = append(resultTexts, l.typeSource(to))
		converted = append(converted, types.NewParam(token.NoPos, l.pkg, "", to))
	}
	if conversions == "" {
		return
	}
	code := fmt.Sprintf("(%s) (%s) { %sreturn %s }", strings.Join(params, ", "), strings.Join(resultTexts, ", "), conversions, strings.Join(returned, ", "))
	*x = callFunc(l.generateFunc("results", code, tupleTypes(results)...), ast.Unparen(*x), (*x).Pos())
	l.setType(*x, types.NewTuple(converted...))
}

// spreadResults does the work of convertResults in statements. It returns these statements and a
// variable for each result, or nil if no result needs a conversion. The statements do not assign to
// the targets.
func (l *lowerer) spreadResults(values []ast.Expr, targets []types.Type) (list []ast.Stmt, temps []ast.Expr) {
	if len(values) != 1 {
		return nil, nil
	}
	results, ok := l.typeOf(values[0]).(*types.Tuple)
	if !ok || results.Len() != len(targets) {
		return nil, nil
	}
	pos := values[0].Pos()
	call := &ast.AssignStmt{TokPos: pos, Tok: token.DEFINE, Rhs: values}
	for i, to := range targets {
		temp := l.newTemp(pos)
		call.Lhs = append(call.Lhs, temp)
		if convert, ok := l.converterFunc(results.At(i).Type(), to, l.unboxed[values[0]]); ok {
			converted := callFunc(convert, copyIdent(temp), pos)
			temp = l.newTemp(pos)
			list = append(list, define(temp, converted))
		}
		temps = append(temps, copyIdent(temp))
	}
	if list == nil {
		return nil, nil
	}
	return append([]ast.Stmt{call}, list...), temps
}

// assignSpread replaces an assignment or definition whose results need spreadResults. It returns
// nil for other ones.
func (l *lowerer) assignSpread(stmt *ast.AssignStmt) []ast.Stmt {
	list, temps := l.spreadResults(stmt.Rhs, targetTypes(l, stmt.Lhs))
	for i, temp := range temps {
		if id, ok := stmt.Lhs[i].(*ast.Ident); ok && id.Name != "_" && l.info.Defs[id] != nil && stmt.Tok == token.DEFINE {
			list = append(list, define(id, temp))
		} else {
			list = append(list, assign(stmt.Lhs[i], temp))
		}
	}
	return list
}

// hasNewMemory reports whether an expression is a constant or a literal of a struct, for which
// yaegi makes new memory.
func (l *lowerer) hasNewMemory(x ast.Expr) bool {
	_, literal := ast.Unparen(x).(*ast.CompositeLit)
	_, isStruct := l.underlying(x).(*types.Struct)
	return (literal && isStruct) || l.info.Types[x].Value != nil
}

// hasCellMethods reports whether t is a concrete type of the cell, or a pointer to one, and has
// methods.
func (l *lowerer) hasCellMethods(t types.Type) bool {
	base := types.Unalias(t)
	if p, ok := base.(*types.Pointer); ok {
		base = types.Unalias(p.Elem())
	}
	n, ok := base.(*types.Named)
	return ok && n.Obj().Pkg() == l.pkg && !types.IsInterface(n) && types.NewMethodSet(t).Len() > 0
}

// anyVarType reports whether the test is true for the type of any field, parameter or result.
func anyVarType(vars iter.Seq[*types.Var], test func(types.Type) bool) bool {
	for v := range vars {
		if test(v.Type()) {
			return true
		}
	}
	return false
}
