package lower

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// Package fmt sees the values of a cell's types without their names, inside boxes, and often
// without methods such as String. This file rewrites each operand of a call such as fmt.Printf,
// depending on its type and its verb (see lowerFormatCall). To open an operand means to pass it
// through the host, which replaces boxes by values whose methods fmt can call. If no rewrite gives
// the output of Go, the cell is refused.

// printerArgs has the argument indexes of a formatting function.
type printerArgs struct {
	format       int // or noFormat
	firstOperand int
}

const noFormat = -1

var (
	likePrint   = printerArgs{format: noFormat, firstOperand: 0}
	likeFprint  = printerArgs{format: noFormat, firstOperand: 1}
	likePrintf  = printerArgs{format: 0, firstOperand: 1}
	likeFprintf = printerArgs{format: 1, firstOperand: 2}
)

// printers has the formatting functions of fmt, log and farm.
var printers = map[string]printerArgs{
	"Print": likePrint, "Println": likePrint, "Sprint": likePrint, "Sprintln": likePrint,
	"Fatal": likePrint, "Fatalln": likePrint, "Panic": likePrint, "Panicln": likePrint,
	"Fprint": likeFprint, "Fprintln": likeFprint, "Append": likeFprint, "Appendln": likeFprint,
	"Printf": likePrintf, "Sprintf": likePrintf, "Errorf": likePrintf,
	"Fatalf": likePrintf, "Panicf": likePrintf, "Logf": likePrintf,
	"Fprintf": likeFprintf, "Appendf": likeFprintf,
}

// lowerFormatCall lowers the operands of a formatting function. It can change verbs of the format.
func (l *lowerer) lowerFormatCall(call *ast.CallExpr, printer printerArgs) {
	formatIndex, first := printer.format, printer.firstOperand
	if len(call.Args) < first {
		return
	}
	if call.Ellipsis.IsValid() {
		if !l.info.Types[call.Args[first]].IsNil() {
			call.Args[first] = l.openList(call, formatIndex, first)
		}
		return
	}
	hasFormat := formatIndex != noFormat
	var format string
	var verbs []verb
	verbsKnown := true // false if only the running cell can tell the verb of each operand
	if hasFormat {
		format, verbsKnown = l.constantFormat(call.Args[formatIndex])
		if verbsKnown {
			verbs, verbsKnown = parseVerbs(format)
		}
	}
	formatChanged := false
	for i, arg := range call.Args[first:] {
		t := l.typeOf(arg)
		if t == nil {
			continue
		}
		v := verb{char: 'v'} // for Print and its like, and for a verb that is unknown or missing
		if i < len(verbs) {
			v = verbs[i]
		}

		// Refuse what cannot be printed correctly, now or when the cell runs.
		if results, ok := t.(*types.Tuple); ok {
			l.refuseFormattedResults(arg, results)
		}
		if !verbsKnown && (l.hasFormatMethod(t) || l.hidesFormatMethod(t)) {
			l.refuse(arg.Pos(), "a non-constant format for this type", "the engine yaegi does not support the type's methods for all verbs: use a constant format")
			return
		}
		if hasFormat && verbsKnown {
			l.doubtVerb(arg, verbs, i)
		}
		l.doubtPrintedWrapper(&arg, t, v)

		// Replace the operand by a simpler value, or else let the host open it.
		operand, newVerb := l.lowerOperand(arg, t, v)
		if !hasFormat {
			operand = l.stringOperand(operand, t)
		}
		if l.err != nil {
			return
		}
		unchanged := operand == arg
		switch {
		case v.char == 'w' || (isErrorType(t) && unchanged):
			operand, _ = l.toStandardInterface(operand, l.errorTypeOf(operand), errorType)
			operand = hostCall("Err", operand) // otherwise fmt does not recognize the error
		case unchanged && !verbsKnown:
			operand = l.openForAnyFormat(call, formatIndex, i, operand, t)
		case unchanged:
			operand = l.openOperand(operand, t, v, l.appendsText(call))
		}
		if !hasFormat && types.IsInterface(t) { // Print must see a wrapped string, to add no spaces around it
			operand = hostCall("Unspaced", operand)
		}
		call.Args[first+i] = operand

		if newVerb != sameVerb && v.offset > 0 {
			format = format[:v.offset] + string(newVerb) + format[v.offset+1:]
			formatChanged = true
		}
	}
	if formatChanged {
		call.Args[formatIndex] = stringLiteral(format, call.Args[formatIndex].Pos())
	}
}

// sameVerb is the result newVerb of lowerOperand if the verb stays.
const sameVerb = 0

// lowerOperand replaces an operand by a simpler value where its verb needs that, or refuses it.
// Otherwise it returns the operand itself. For example, %T becomes %s with the name of the type.
func (l *lowerer) lowerOperand(arg ast.Expr, t types.Type, v verb) (x ast.Expr, newVerb byte) {
	_, isUnnamedInterface := types.Unalias(t).(*types.Interface) // the host examines its value
	switch {
	case v.char == 'T' && types.IsInterface(t):
		if isEmptyInterface(t) {
			l.doubt(&arg, "DoubtTypeName")
		}
		return callFunc(l.hostOperandFunc("TypeName"), arg, arg.Pos()), 's'
	case v.char == 'T' && l.needsTag(t) && !gosrc.MayHaveEffects(arg):
		return stringLiteral(l.typeName(t), arg.Pos()), 's'
	case v.char == 'T' && l.needsTag(t): // the operand must still be evaluated
		name, h := helperName("named", l.typeName(t))
		l.addHelper(name, h, fmt.Sprintf("func %s(_ interface{}) string { return %q }", name, l.typeName(t)))
		return callFunc(name, arg, arg.Pos()), 's'
	case v.char == 'v' && v.sharp && l.losesName(t) && !isUnnamedInterface:
		l.refuse(arg.Pos(), "%#v of this type", "the engine yaegi does not keep the type's name")
	case v.char == 'v' && v.plus && l.printsRenamedField(t) && !l.hasFormatMethod(t):
		l.refuse(arg.Pos(), "%+v of this type", "the engine yaegi does not keep the names of unexported fields")
	case l.hasFormatMethod(t) && isFormatter(t): // the method Format gets each verb
		return arg, sameVerb
	case l.hasFormatMethod(t) && !strings.Contains("vsqxXw", string(v.char)): // fmt calls no method for this verb
		if b, ok := t.Underlying().(*types.Basic); ok {
			return callFunc(b.Name(), arg, arg.Pos()), sameVerb
		}
		l.refuse(arg.Pos(), fmt.Sprintf("%%%c of this type", v.char), "the engine yaegi shows only the type's methods: convert the value first")
	case l.hidesFormatMethod(t):
		return l.formatElements(arg, t, v), sameVerb
	}
	return arg, sameVerb
}

// formatElements converts a slice to strings with the String or Error method of its elements.
func (l *lowerer) formatElements(arg ast.Expr, t types.Type, v verb) ast.Expr {
	var elem types.Type
	switch u := t.Underlying().(type) {
	case *types.Slice:
		elem = u.Elem()
	case *types.Array:
		elem = u.Elem()
	}
	method := ""
	if elem != nil && l.hasFormatMethod(elem) {
		ms := types.NewMethodSet(elem)
		for _, name := range []string{"Error", "String"} {
			if ms.Lookup(l.pkg, name) != nil {
				method = name
				break
			}
		}
		if ms.Lookup(l.pkg, "Format") != nil {
			method = ""
		}
	}
	isPlainVerb := (v.char == 'v' || v.char == 's') && !v.sharp
	if method == "" || !l.isWritableAtTopLevel(t) || !isPlainVerb {
		l.refuse(arg.Pos(), "formatting this type", "the engine yaegi hides the methods of nested values: format the parts")
		return arg
	}
	text := l.typeSource(t)
	fn, h := helperName("strings", text, method)
	l.addHelper(fn, h, fmt.Sprintf("func %s(a %s) []string {\n\tvar out []string\n\tfor i := 0; i < len(a); i++ {\n\t\tout = append(out, a[i].%s())\n\t}\n\treturn out\n}", fn, text, method))
	return callFunc(fn, arg, arg.Pos())
}

// appendsText reports whether a call is one of fmt.Append, fmt.Appendf and fmt.Appendln.
func (l *lowerer) appendsText(call *ast.CallExpr) bool {
	return strings.HasPrefix(l.namedFunc(call.Fun).Name(), "Append")
}

// openForAnyFormat prepares operand i of a call whose verbs are not known before it runs.
func (l *lowerer) openForAnyFormat(call *ast.CallExpr, formatIndex, i int, x ast.Expr, t types.Type) ast.Expr {
	if l.needsTag(t) {
		l.tagOperand(&x)
	} else if !types.IsInterface(t) { // the host needs no verb for a type of compiled code
		return l.openOperand(x, t, verb{char: 'v'}, l.appendsText(call))
	}
	return l.openForVerb(x, call.Args[formatIndex], i)
}

// doubtPrintedWrapper lets the host examine an operand in a standard interface, if the verb prints
// its value.
func (l *lowerer) doubtPrintedWrapper(x *ast.Expr, t types.Type, v verb) {
	if l.isStandardInterface(t) && v.char != 'T' && v.char != 'p' {
		l.doubtWrapper(x, "DoubtPrintedWrapper", v.String())
	}
}

// basicVerbs has the verbs that package fmt accepts for each kind of basic type.
var basicVerbs = map[types.BasicInfo]string{
	types.IsBoolean: "t", types.IsInteger: "bcdoOqxXU", types.IsFloat: "beEfFgGxX", types.IsComplex: "beEfFgGxX", types.IsString: "sqxX",
}

// doubtVerb refuses the cell if operand i has a wrong verb or none. Package fmt would print a note
// such as %!d(main.T=a), which names the operand's type.
func (l *lowerer) doubtVerb(x ast.Expr, verbs []verb, i int) {
	t := l.typeOf(x)
	if l.needsTag(t) && (i >= len(verbs) || l.rejectsVerb(t, verbs[i].char, seenTypes{})) {
		l.refuseAtStart(x, "RefuseHidden", "the note about a wrong verb", l.typeName(t))
	}
}

// rejectsVerb reports whether t is or contains a basic type of the cell for which a verb is wrong.
func (l *lowerer) rejectsVerb(t types.Type, char byte, seen seenTypes) bool {
	accepted := "vTp" // these verbs suit every type
	if l.hasFormatMethod(t) {
		accepted += "sqxXw"
	}
	if seen[t] || strings.IndexByte(accepted, char) >= 0 || !l.needsTag(t) || isFormatter(t) {
		return false
	}
	seen[t] = true
	rejects := func(part types.Type) bool { return l.rejectsVerb(part, char, seen) }
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return strings.IndexByte(basicVerbs[u.Info()&^types.IsUnsigned], char) < 0
	case *types.Map:
		return rejects(u.Key()) || rejects(u.Elem())
	case interface{ Elem() types.Type }:
		isText := char == 's' && types.Identical(u.Elem().Underlying(), types.Typ[types.Byte])
		return !isText && rejects(u.Elem())
	case *types.Struct:
		return anyVarType(u.Fields(), rejects)
	}
	return false
}

// openOperand returns an operand in which package fmt sees the methods, and no boxes.
func (l *lowerer) openOperand(x ast.Expr, t types.Type, v verb, appends bool) ast.Expr {
	switch {
	case l.hasFormatMethod(t):
		return l.keepFormatMethod(x, t, appends)
	case v.char != 'T' && l.hasFormatMethod(types.NewPointer(t)): // yaegi would call the method of the pointer
		l.tagOperand(&x)
	case v.char == 'p' && isEmptyInterface(t):
		return callFunc(l.hostOperandFunc("Untagged"), x, x.Pos())
	case v.char == 'T' || v.char == 'p':
		return x
	}
	return l.openBoxes(x, forPrinting, v.String())
}

// openList returns the list of operands that a formatting function gets with "...".
func (l *lowerer) openList(call *ast.CallExpr, formatIndex, first int) ast.Expr {
	find := l.methodFinder(call.Pos())
	if formatIndex == noFormat {
		l.doubtList(&call.Args[first], stringLiteral("", call.Pos()))
		return hostCall("Operands", call.Args[first], find)
	}
	l.doubtList(&call.Args[first], l.repeatFormat(call.Args[formatIndex]))
	return hostCall("OperandsFor", l.repeatFormat(call.Args[formatIndex]), call.Args[first], find)
}

// openForVerb returns operand i for a format whose verbs are not known before the cell runs.
func (l *lowerer) openForVerb(x, format ast.Expr, i int) ast.Expr {
	pos, find := x.Pos(), l.methodFinder(token.NoPos)
	doubt := ""
	if isEmptyInterface(l.typeOf(x)) && len(l.declaredTypes()) > 0 {
		l.usesTags = true
		doubt = hostName + ".DoubtOperand(x, at, format, i); "
	}
	name, h := helperName("operand", doubt)
	l.addHelper(name, h, fmt.Sprintf("func %s(format string, i int, x interface{}, at string) interface{} { %sv := %s.OperandFor(format, i, x, %s); return v }",
		name, doubt, hostName, find.Name))
	index := intLiteral(i, pos)
	return callAt(pos, name, l.repeatFormat(format), index, x, l.positionLiteral(pos))
}

// constantFormat returns the text of a format, and reports whether the format is constant.
func (l *lowerer) constantFormat(format ast.Expr) (text string, ok bool) {
	if lit, ok := format.(*ast.BasicLit); ok && lit.Kind == token.STRING {
		text, _ = strconv.Unquote(lit.Value)
		return text, true
	}
	if value := l.info.Types[format].Value; value != nil {
		return constant.StringVal(value), true
	}
	return "", false
}

var errorType = types.Universe.Lookup("error").Type()

// errorTypeOf returns the type of an expression if it implements error, or else nil.
func (l *lowerer) errorTypeOf(x ast.Expr) types.Type {
	if t := l.typeOf(x); t != nil && types.AssignableTo(t, errorType) {
		return t
	}
	return nil
}

// keepFormatMethod rewrites an operand whose methods yaegi would not give to fmt. That concerns:
//
//   - a pointer, which may be nil;
//   - the result of a call;
//   - each operand of fmt.Append and its like, as the flag appends tells;
//   - a value with a method Format, String or Error whose signature is not func() string.
func (l *lowerer) keepFormatMethod(x ast.Expr, t types.Type, appends bool) ast.Expr {
	if name, ok := l.printedPointerFunc(t); ok {
		return callFunc(name, x, x.Pos())
	}
	_, isCall := ast.Unparen(x).(*ast.CallExpr)
	methods := types.NewMethodSet(t)
	hasOtherSignature := func(name string) bool {
		m := methods.Lookup(l.pkg, name)
		return m != nil && !returnsText(m.Type().(*types.Signature))
	}
	if isCall || appends || slices.ContainsFunc([]string{"Format", "String", "Error"}, hasOtherSignature) {
		l.tagOperand(&x)
		x = l.openBoxes(x, forPrinting)
	}
	return x
}

// printedPointerFunc returns the name of a generated function that turns a pointer with a method
// Error or String into an operand for fmt. It assigns the pointer to an interface with that method,
// because yaegi then always makes a box.
func (l *lowerer) printedPointerFunc(t types.Type) (name string, ok bool) {
	if _, isPointer := t.(*types.Pointer); !isPointer || !l.isWritableAtTopLevel(t) { // a local type declares no methods
		return "", false
	}
	text := l.typeSource(t)
	for _, method := range []string{"Error", "String"} {
		m := types.NewMethodSet(t).Lookup(l.pkg, method)
		if m == nil || isPromoted(m) || !returnsText(m.Type().(*types.Signature)) {
			continue
		}
		name, h := helperName("printed", text, method)
		open := l.hostOperandFunc(forPrinting)
		l.addHelper(name, h, fmt.Sprintf("type %[1]s_i interface{ %[2]s() string }\n"+
			"func %[1]s(p %[3]s) interface{} { var i %[1]s_i = p; v := %[4]s(i); return v }", name, method, text, open))
		return name, true
	}
	return "", false
}

// refuseFormattedResults refuses the results of a call as operands if fmt would miss the methods of
// one of them.
func (l *lowerer) refuseFormattedResults(call ast.Expr, results *types.Tuple) {
	for v := range results.Variables() {
		if l.hasFormatMethod(v.Type()) {
			l.refuse(call.Pos(), "formatting the results of this call", "the engine yaegi hides their methods: put them in variables")
		}
	}
}

// stringOperand replaces a string of a cell's type by the text of its method Error or String. Print
// adds no spaces around strings, but yaegi would pass the value in a struct.
func (l *lowerer) stringOperand(x ast.Expr, t types.Type) ast.Expr {
	b, ok := t.Underlying().(*types.Basic)
	if !ok || b.Kind() != types.String || !l.hasFormatMethod(t) {
		return x
	}
	methods := types.NewMethodSet(t)
	if methods.Lookup(l.pkg, "Format") != nil {
		return x
	}
	for _, name := range []string{"Error", "String"} {
		if m := methods.Lookup(l.pkg, name); m != nil && returnsText(m.Type().(*types.Signature)) {
			return &ast.CallExpr{Fun: &ast.SelectorExpr{X: &ast.ParenExpr{X: x}, Sel: ident(name, x.Pos())}}
		}
	}
	return x
}

// hasFormatMethod reports whether t is a type of the cell with a method that fmt calls.
func (l *lowerer) hasFormatMethod(t types.Type) bool {
	n, ok := types.Unalias(t).(*types.Named)
	if p, isPtr := t.(*types.Pointer); isPtr {
		n, ok = types.Unalias(p.Elem()).(*types.Named)
	}
	if !ok || n.Obj().Pkg() != l.pkg || types.IsInterface(t) {
		return false
	}
	ms := types.NewMethodSet(t)
	for _, name := range []string{"String", "Error", "Format", "GoString"} {
		if ms.Lookup(l.pkg, name) != nil {
			return true
		}
	}
	return false
}

// hidesFormatMethod reports whether a value inside an operand of type t has a method that fmt would
// call. The methods of the operand itself do not count.
func (l *lowerer) hidesFormatMethod(t types.Type) bool {
	return l.findFormatMethod(t, true, seenTypes{})
}

// findFormatMethod is the recursion of hidesFormatMethod. Like fmt, it follows a pointer only if
// that is the operand itself.
func (l *lowerer) findFormatMethod(t types.Type, isOperand bool, seen seenTypes) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if !isOperand && l.hasFormatMethod(t) {
		return true
	}
	if n, ok := types.Unalias(t).(*types.Named); ok && n.Obj().Pkg() != l.pkg {
		return false
	}
	switch u := t.Underlying().(type) {
	case *types.Slice:
		return l.findFormatMethod(u.Elem(), false, seen)
	case *types.Array:
		return l.findFormatMethod(u.Elem(), false, seen)
	case *types.Map:
		return l.findFormatMethod(u.Elem(), false, seen) || l.findFormatMethod(u.Key(), false, seen)
	case *types.Pointer:
		return isOperand && l.findFormatMethod(u.Elem(), true, seen)
	case *types.Struct:
		for f := range u.Fields() {
			if f.Exported() && l.findFormatMethod(f.Type(), false, seen) {
				return true
			}
		}
	}
	return false
}

// isFormatter reports whether t has a method Format with the parameters of fmt.Formatter.
func isFormatter(t types.Type) bool { return hasMethodFor(t, "Format", "fmt.State") }

// hasMethodFor reports whether t has a method whose first parameter has the named type.
func hasMethodFor(t types.Type, method, param string) bool {
	m := types.NewMethodSet(t).Lookup(nil, method)
	if m == nil {
		return false
	}
	params := m.Type().(*types.Signature).Params()
	return params.Len() > 0 && params.At(0).Type().String() == param
}

// returnsText reports whether a method has the signature of String.
func returnsText(sig *types.Signature) bool {
	return sig.Params().Len() == 0 && sig.Results().Len() == 1 && types.Identical(sig.Results().At(0).Type(), types.Typ[types.String])
}

func isErrorType(t types.Type) bool {
	n, ok := types.Unalias(t).(*types.Named)
	return ok && n.Obj().Pkg() == nil && n.Obj().Name() == "error"
}

// printsRenamedField reports whether package fmt can reach an unexported field of the cell in a
// value of type t. Yaegi gives such a field another name.
func (l *lowerer) printsRenamedField(t types.Type) bool {
	seen := seenTypes{}
	var search func(types.Type) bool
	search = func(t types.Type) bool {
		if seen[t] || !l.needsTag(t) {
			return false
		}
		seen[t] = true
		switch u := t.Underlying().(type) {
		case *types.Pointer, *types.Chan: // only the address appears
			return false
		case *types.Struct:
			for f := range u.Fields() {
				if !f.Exported() {
					return true
				}
			}
		}
		return slices.ContainsFunc(partTypes(t), search)
	}
	return search(withoutPointer(t))
}

// verb is a formatting verb such as %+v.
type verb struct {
	char        byte
	offset      int  // index of char in the format, or 0 for an implied %v
	plus, sharp bool // the flags + and #
}

// String returns the verb with the flags that show names.
func (v verb) String() string {
	switch {
	case v.sharp:
		return "%#" + string(v.char)
	case v.plus:
		return "%+" + string(v.char)
	}
	return "%" + string(v.char)
}

// parseVerbs returns the verbs of a format, one for each operand. ok is false if the format uses
// operand numbers or takes widths from operands.
func parseVerbs(format string) (list []verb, ok bool) {
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			continue
		}
		v := verb{}
		// Read the flags, the width and the precision.
		for i++; i < len(format) && strings.IndexByte("+-# 0123456789.*[]", format[i]) >= 0; i++ {
			switch format[i] {
			case '*', '[':
				return nil, false
			case '+':
				v.plus = true
			case '#':
				v.sharp = true
			}
		}
		if i >= len(format) {
			break
		}
		if format[i] == '%' {
			continue
		}
		v.char, v.offset = format[i], i
		list = append(list, v)
	}
	return list, true
}
