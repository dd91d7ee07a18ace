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

// This file rewrites selectors: promoted fields and methods, method expressions (T.M), and method
// values (x.M without a call). The functions at its end write the source of functions that pass
// their arguments on.

// writeEmbeddedFields turns the selector of a promoted member into its full path: x.f becomes
// x.E.f. A field needs that because yaegi also searches the fields that are not embedded. A method
// needs it if its name occurs more than once, if it is used as a value, which binds the embedded
// field, or if the call would go through a generated forwarder.
func (l *lowerer) writeEmbeddedFields(cur *astutil.Cursor, selector *ast.SelectorExpr) {
	selection := l.info.Selections[selector]
	if selection == nil || selection.Kind() == types.MethodExpr {
		return
	}
	if !isPromoted(selection) {
		if selection.Kind() == types.FieldVal && selection.Obj().Pkg() == l.pkg && hasDuplicateMember(selection.Recv(), selector.Sel.Name) {
			l.refuse(selector.Sel.Pos(), "a field with the name of an embedded field's member", cannotRun+": give it another name")
		}
		return
	}
	t := selection.Recv()
	path := selector.X
	for _, i := range embeddedIndexes(selection) {
		if p, ok := t.Underlying().(*types.Pointer); ok {
			t = p.Elem()
		}
		s, ok := t.Underlying().(*types.Struct)
		if !ok {
			return
		}
		field := s.Field(i)
		if !field.Exported() && field.Pkg() != l.pkg { // the cell cannot name it, so the path ends
			break
		}
		path = &ast.SelectorExpr{X: path, Sel: ident(l.nameOf(field), selector.Sel.Pos())}
		t = field.Type()
		l.setType(path, t)
	}
	isMethod := selection.Kind() == types.MethodVal
	isValue := !isMethod || cur.Name() != "Fun" // a field, or a method that is not called here
	isForwarded := isMethod && l.isForwarded(selection.Recv(), selection)
	switch {
	case (isValue && canWritePath(selection.Recv(), selection)) || isForwarded || hasDuplicateMember(selection.Recv(), selector.Sel.Name):
		selector.X = path
	case !isMethod && hasInOtherField(selection):
		l.refuse(selector.Sel.Pos(), "the promoted field "+selector.Sel.Name+", whose name another field of the struct contains", cannotRun+": give it another name")
	}
}

// hasInOtherField reports whether a field that precedes the path to a promoted member has a member
// of the same name.
func hasInOtherField(selection *types.Selection) bool {
	t := selection.Recv()
	for _, i := range embeddedIndexes(selection) {
		s := structOf(t)
		for j := range i {
			if o, _, _ := types.LookupFieldOrMethod(s.Field(j).Type(), true, selection.Obj().Pkg(), selection.Obj().Name()); o != nil {
				return true
			}
		}
		t = s.Field(i).Type()
	}
	return false
}

// hasDuplicateMember reports whether a type and its embedded fields contain several members with
// the given name.
func hasDuplicateMember(t types.Type, name string) bool {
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
func (l *lowerer) keepMethodsOfField(cur *astutil.Cursor, selector *ast.SelectorExpr) {
	selection := l.info.Selections[selector]
	if selection == nil || selection.Kind() != types.FieldVal || cur.Name() == "Fun" || cur.Name() == "Lhs" {
		return
	}
	t := selection.Type()
	if _, isFunc := t.Underlying().(*types.Signature); !isFunc || !l.hasCellMethods(types.NewPointer(t)) {
		return
	}
	pos := selector.Pos()
	x := l.convert(selector, t)
	if l.info.Types[selector].Addressable() { // *(*T)(&x.f) stays addressable
		pointer := l.convert(&ast.UnaryExpr{OpPos: pos, Op: token.AND, X: selector}, types.NewPointer(t))
		x = &ast.ParenExpr{Lparen: pos, X: &ast.StarExpr{Star: pos, X: pointer}, Rparen: pos}
		l.setType(x, t)
	}
	cur.Replace(x)
}

// lowerMethodExpr replaces a method expression (T.M) by a function literal.
func (l *lowerer) lowerMethodExpr(cur *astutil.Cursor, selector *ast.SelectorExpr) {
	selection := l.info.Selections[selector]
	if selection == nil || selection.Kind() != types.MethodExpr {
		return
	}
	sig := selection.Type().(*types.Signature)
	params, args := l.paramList(sig)
	receiver, others, _ := strings.Cut(args, ", ")
	x := forwardingLiteral(params, l.resultList(sig), receiver+"."+selector.Sel.Name+"("+others+")", selector.Pos())
	l.setType(x, sig)
	cur.Replace(x)
}

// lowerMethodValue binds the receiver of a method value immediately. Yaegi would bind the variable
// that contains the receiver.
func (l *lowerer) lowerMethodValue(cur *astutil.Cursor, selector *ast.SelectorExpr) {
	selection := l.info.Selections[selector]
	if selection == nil || selection.Kind() != types.MethodVal {
		return
	}
	if c, ok := cur.Parent().(*ast.CallExpr); ok && cur.Name() == "Fun" && c.Fun == ast.Expr(selector) {
		return // an ordinary call of the method
	}
	receiver, receiverType := l.boundReceiver(selector, selection)
	if selection.Obj().Pkg() != l.pkg {
		l.bindCompiled(cur, selector, receiver, receiverType)
		return
	}
	sig := selection.Type().(*types.Signature)
	if sig.Variadic() {
		l.refuse(selector.Pos(), "this method value", "the engine yaegi does not support it: use a function literal")
		return
	}
	receiverText, funcText, results := l.typeSource(receiverType), l.typeSource(sig), l.resultList(sig)
	params, args := l.paramList(sig)
	body := fmt.Sprintf("__r.%s(%s)", selector.Sel.Name, args)
	if sig.Results().Len() > 0 {
		body = "return " + body
	}
	check := ""
	if types.IsInterface(receiverType) {
		check = "if __r == nil { " + hostName + ".PanicNil() }; "
	}
	// The outer function copies the receiver, and returns a closure that calls the method.
	text := fmt.Sprintf("func(__r %s) %s { %sreturn func(%s) %s { %s } }", receiverText, funcText, check, params, results, body)
	out := &ast.CallExpr{Fun: gosrc.MustParseExpr(text, selector.Pos()), Lparen: selector.Pos(), Args: []ast.Expr{receiver}, Rparen: selector.Pos()}
	l.setType(out, sig)
	cur.Replace(out)
}

// bindCompiled binds a receiver to a method of another package. For a pointer, the host makes the
// method value, because yaegi can count the receiver among its parameters.
func (l *lowerer) bindCompiled(cur *astutil.Cursor, selector *ast.SelectorExpr, receiver ast.Expr, receiverType types.Type) {
	named, ok := types.Unalias(withoutPointer(receiverType)).(*types.Named)
	// Only a receiver of another package's named type is bound here. And if the method value takes
	// the address of its receiver, there is nothing to copy.
	if !ok || named.Obj().Pkg() == l.pkg || l.addressedOperand(selector) != nil {
		return
	}
	if _, isPointer := receiverType.Underlying().(*types.Pointer); !isPointer {
		if !hasNoState(receiverType) { // binary.BigEndian needs no copy, and its type has no name
			selector.X = &ast.ParenExpr{Lparen: selector.Pos(), X: l.copyOf(receiver, receiverType), Rparen: selector.Pos()}
		}
		return
	}
	sig := l.info.Selections[selector].Type().(*types.Signature)
	params, _ := l.paramList(sig)
	results := l.resultList(sig)
	code := fmt.Sprintf("(r interface{}) func(%[1]s) %[2]s { var f func(%[1]s) %[2]s; %[3]s.Bind(&f, r, %[4]q); return f }", params, results, hostName, selector.Sel.Name)
	out := callFunc(l.generateFunc("bind", code), receiver, selector.Pos())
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
func (l *lowerer) boundReceiver(selector *ast.SelectorExpr, selection *types.Selection) (ast.Expr, types.Type) {
	t := selection.Recv()
	method, ok := selection.Obj().(*types.Func)
	if written := l.generatedTypes[selector.X]; written != nil { // the embedded fields have been written explicitly
		t = written
	}
	if !ok || types.IsInterface(t) {
		return selector.X, t
	}
	_, path, _ := types.LookupFieldOrMethod(t, true, method.Pkg(), method.Name())
	_, isPtr := t.Underlying().(*types.Pointer)
	_, wantPtr := method.Signature().Recv().Type().(*types.Pointer)
	star, isIndirection := ast.Unparen(selector.X).(*ast.StarExpr)
	switch {
	case wantPtr && !isPtr && isIndirection && containsCall(star.X): // yaegi rejects &*f()
		return star.X, types.NewPointer(t)
	case wantPtr && !isPtr:
		return &ast.UnaryExpr{OpPos: selector.Pos(), Op: token.AND, X: selector.X}, types.NewPointer(t)
	case !wantPtr && isPtr && len(path) == 1: // a value method that is not promoted
		return &ast.StarExpr{Star: selector.Pos(), X: selector.X}, t.Underlying().(*types.Pointer).Elem()
	}
	return selector.X, t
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
		declared = append(declared, name+" "+ellipsis+text)
		passed = append(passed, name+ellipsis)
	}
	return strings.Join(declared, ", "), strings.Join(passed, ", ")
}

// resultList returns the source of a signature's result types, in parentheses.
func (l *lowerer) resultList(sig *types.Signature) string {
	var list []string
	for v := range sig.Results().Variables() {
		list = append(list, l.typeSource(v.Type()))
	}
	return "(" + strings.Join(list, ", ") + ")"
}
