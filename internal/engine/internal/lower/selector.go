package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// writeEmbeddedFields turns the selector of a promoted member into its full path: x.f becomes
// x.E.f. A field needs that because yaegi also searches the fields that are not embedded. A method
// needs it if its name occurs more than once, if it is used as a value, which binds the embedded
// field, or if the call would go through a generated forwarder.
func (l *lowerer) writeEmbeddedFields(cur *astutil.Cursor, n *ast.SelectorExpr) {
	sel := l.info.Selections[n]
	if sel == nil || sel.Kind() == types.MethodExpr {
		return
	}
	if len(sel.Index()) < 2 { // not promoted
		if sel.Kind() == types.FieldVal && sel.Obj().Pkg() == l.pkg && hidesMember(sel.Recv(), n.Sel.Name) {
			l.refuse(n.Sel.Pos(), "a field with the name of an embedded field's member", cannotRun+": give it another name")
		}
		return
	}
	t := sel.Recv()
	x := n.X
	for _, i := range sel.Index()[:len(sel.Index())-1] {
		if p, ok := t.Underlying().(*types.Pointer); ok {
			t = p.Elem()
		}
		s, ok := t.Underlying().(*types.Struct)
		if !ok {
			return
		}
		f := s.Field(i)
		if !f.Exported() && f.Pkg() != l.pkg {
			break
		}
		x = &ast.SelectorExpr{X: x, Sel: ident(l.nameOf(f), n.Sel.Pos())}
		t = f.Type()
		l.setType(x, t)
	}
	isMethod := sel.Kind() == types.MethodVal
	isValue := !isMethod || cur.Name() != "Fun" // a field, or a method that is not called here
	isForwarded := isMethod && l.isForwarded(sel.Recv(), sel)
	switch {
	case (isValue && canWritePath(sel.Recv(), sel)) || isForwarded || hidesMember(sel.Recv(), n.Sel.Name):
		n.X = x
	case !isMethod && hasInOtherField(sel):
		l.refuse(n.Sel.Pos(), "the promoted field "+n.Sel.Name+", whose name another field of the struct contains", cannotRun+": give it another name")
	}
}

// hasInOtherField reports whether a field that precedes the path to a promoted member has a member
// of the same name.
func hasInOtherField(sel *types.Selection) bool {
	t := sel.Recv()
	for _, i := range sel.Index()[:len(sel.Index())-1] {
		s := structOf(t)
		for j := range i {
			if o, _, _ := types.LookupFieldOrMethod(s.Field(j).Type(), true, sel.Obj().Pkg(), sel.Obj().Name()); o != nil {
				return true
			}
		}
		t = s.Field(i).Type()
	}
	return false
}

// hidesMember reports whether a type and its embedded fields contain several members with the given
// name.
func hidesMember(t types.Type, name string) bool {
	const maxDepth = 8 // limit of nested embedded fields, because a type may embed a pointer to itself
	count := 0
	var walk func(types.Type, int)
	walk = func(t types.Type, depth int) {
		if p, ok := t.Underlying().(*types.Pointer); ok {
			t = p.Elem()
		}
		if depth > maxDepth || count > 1 {
			return
		}
		if n, ok := t.(*types.Named); ok {
			for m := range n.Methods() {
				if m.Name() == name {
					count++
				}
			}
		}
		s, ok := t.Underlying().(*types.Struct)
		if !ok {
			return
		}
		for f := range s.Fields() {
			if f.Name() == name {
				count++
			}
			if f.Embedded() {
				walk(f.Type(), depth+1)
			}
		}
	}
	walk(t, 0)
	return count > 1
}

// keepMethodsOfField converts a field of a function type with methods to its own type, because
// yaegi would take it for a function without methods. Calls of the field and assignments to it need
// no methods.
func (l *lowerer) keepMethodsOfField(cur *astutil.Cursor, n *ast.SelectorExpr) {
	sel := l.info.Selections[n]
	if sel == nil || sel.Kind() != types.FieldVal || cur.Name() == "Fun" || cur.Name() == "Lhs" {
		return
	}
	t := sel.Type()
	if _, isFunc := t.Underlying().(*types.Signature); !isFunc || !l.hasCellMethods(types.NewPointer(t)) {
		return
	}
	pos, x := n.Pos(), l.convert(n, t)
	if l.info.Types[n].Addressable() {
		pointer := l.convert(&ast.UnaryExpr{OpPos: pos, Op: token.AND, X: n}, types.NewPointer(t))
		x = &ast.ParenExpr{Lparen: pos, X: &ast.StarExpr{Star: pos, X: pointer}, Rparen: pos}
		l.setType(x, t)
	}
	cur.Replace(x)
}

// lowerMethodExpr replaces a method expression (T.M) by a function literal.
func (l *lowerer) lowerMethodExpr(cur *astutil.Cursor, n *ast.SelectorExpr) {
	sel := l.info.Selections[n]
	if sel == nil || sel.Kind() != types.MethodExpr {
		return
	}
	sig := sel.Type().(*types.Signature)
	params, args := l.paramList(sig)
	receiver, others, _ := strings.Cut(args, ", ")
	x := forwardingLiteral(params, l.resultList(sig), receiver+"."+n.Sel.Name+"("+others+")", n.Pos())
	l.setType(x, sig)
	cur.Replace(x)
}

// lowerMethodValue binds the receiver of a method value immediately. Yaegi would bind the variable
// that contains the receiver.
func (l *lowerer) lowerMethodValue(cur *astutil.Cursor, n *ast.SelectorExpr) {
	sel := l.info.Selections[n]
	if sel == nil || sel.Kind() != types.MethodVal {
		return
	}
	if c, ok := cur.Parent().(*ast.CallExpr); ok && cur.Name() == "Fun" && c.Fun == ast.Expr(n) {
		return
	}
	x, t := l.boundReceiver(n, sel)
	if sel.Obj().Pkg() != l.pkg {
		l.bindCompiled(cur, n, x, t)
		return
	}
	sig := sel.Type().(*types.Signature)
	if sig.Variadic() {
		l.refuse(n.Pos(), "this method value", "the engine yaegi does not support it: use a function literal")
		return
	}
	recv, fn, results := l.typeSource(t), l.typeSource(sig), l.resultList(sig)
	params, args := l.paramList(sig)
	body := fmt.Sprintf("__r.%s(%s)", n.Sel.Name, args)
	if sig.Results().Len() > 0 {
		body = "return " + body
	}
	check := ""
	if types.IsInterface(t) {
		check = "if __r == nil { " + hostName + ".PanicNil() }; "
	}
	text := fmt.Sprintf("func(__r %s) %s { %sreturn func(%s) %s { %s } }", recv, fn, check, params, results, body)
	out := &ast.CallExpr{Fun: gosrc.MustParseExpr(text, n.Pos()), Lparen: n.Pos(), Args: []ast.Expr{x}, Rparen: n.Pos()}
	l.setType(out, sig)
	cur.Replace(out)
}

// bindCompiled binds the receiver x of type t to a method of another package. For a pointer, the
// host makes the method value, because yaegi can count the receiver among its parameters.
func (l *lowerer) bindCompiled(cur *astutil.Cursor, n *ast.SelectorExpr, x ast.Expr, t types.Type) {
	named, ok := types.Unalias(withoutPointer(t)).(*types.Named)
	// If the method value takes the address of its receiver, there is nothing to copy.
	if !ok || named.Obj().Pkg() == l.pkg || l.addressed(n) != nil {
		return
	}
	if _, isPointer := t.Underlying().(*types.Pointer); !isPointer {
		if !hasNoState(t) { // binary.BigEndian needs no copy, and its type has no name
			n.X = &ast.ParenExpr{Lparen: n.Pos(), X: l.copied(x, t), Rparen: n.Pos()}
		}
		return
	}
	sig := l.info.Selections[n].Type().(*types.Signature)
	params, _ := l.paramList(sig)
	results := l.resultList(sig)
	code := fmt.Sprintf("(r interface{}) func(%[1]s) %[2]s { var f func(%[1]s) %[2]s; %[3]s.Bind(&f, r, %[4]q); return f }", params, results, hostName, n.Sel.Name)
	out := callFunc(l.generate("bind", code), x, n.Pos())
	l.setType(out, sig)
	cur.Replace(out)
}

// hasNoState reports whether t is a struct whose values are all equal, such as the type of
// binary.BigEndian.
func hasNoState(t types.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	return ok && !slices.ContainsFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return !hasNoState(f.Type()) })
}

// boundReceiver returns the receiver to bind for a method value, and its type: a copy for value
// methods, a pointer for pointer methods.
func (l *lowerer) boundReceiver(n *ast.SelectorExpr, sel *types.Selection) (ast.Expr, types.Type) {
	t := sel.Recv()
	f, ok := sel.Obj().(*types.Func)
	if xt := l.types[n.X]; xt != nil { // the embedded fields have been written explicitly
		t = xt
	}
	if !ok || types.IsInterface(t) {
		return n.X, t
	}
	_, path, _ := types.LookupFieldOrMethod(t, true, f.Pkg(), f.Name())
	_, isPtr := t.Underlying().(*types.Pointer)
	_, wantPtr := f.Signature().Recv().Type().(*types.Pointer)
	star, isIndirection := ast.Unparen(n.X).(*ast.StarExpr)
	switch {
	case wantPtr && !isPtr && isIndirection && containsCall(star.X): // yaegi rejects &*f()
		return star.X, types.NewPointer(t)
	case wantPtr && !isPtr:
		return &ast.UnaryExpr{OpPos: n.Pos(), Op: token.AND, X: n.X}, types.NewPointer(t)
	case !wantPtr && isPtr && len(path) == 1: // a value method that is not promoted
		return &ast.StarExpr{Star: n.Pos(), X: n.X}, t.Underlying().(*types.Pointer).Elem()
	}
	return n.X, t
}

// funcLiteralFor returns a function literal that calls a declared function. Yaegi cannot call the
// result of a call that returns a declared function.
func (l *lowerer) funcLiteralFor(id *ast.Ident, sig *types.Signature) ast.Expr {
	params, args := l.paramList(sig)
	return forwardingLiteral(params, l.resultList(sig), id.Name+"("+args+")", id.Pos())
}

// forwardingLiteral returns a function literal that makes a call and returns its results.
func forwardingLiteral(params, results, call string, pos token.Pos) ast.Expr {
	if results != "()" {
		call = "return " + call
	}
	return gosrc.MustParseExpr(fmt.Sprintf("func(%s) %s { %s }", params, results, call), pos)
}

// paramList returns the source of a signature's parameters, and of the arguments that pass them on.
func (l *lowerer) paramList(sig *types.Signature) (params, args string) {
	var declared, passed []string
	for i := range sig.Params().Len() {
		text := l.typeSource(sig.Params().At(i).Type())
		name, ellipsis := fmt.Sprintf("__p%d", i), ""
		if sig.Variadic() && i == sig.Params().Len()-1 {
			text, ellipsis = strings.TrimPrefix(text, "[]"), "..."
		}
		declared, passed = append(declared, name+" "+ellipsis+text), append(passed, name+ellipsis)
	}
	return strings.Join(declared, ", "), strings.Join(passed, ", ")
}

func (l *lowerer) resultList(sig *types.Signature) string {
	var list []string
	for v := range sig.Results().Variables() {
		list = append(list, l.typeSource(v.Type()))
	}
	return "(" + strings.Join(list, ", ") + ")"
}
