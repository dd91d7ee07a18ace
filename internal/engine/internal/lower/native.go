package lower

import (
	"encoding/hex"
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

// Compiled Go code sees values of a cell's types without type names, and without the methods of
// nested values. This file rewrites or refuses calls that would show the difference.

// printers maps the formatting functions of fmt, log and farm to the argument index of the format
// (-1 if there is none) and of the first operand.
var printers = map[string][2]int{
	"Print": {-1, 0}, "Println": {-1, 0}, "Sprint": {-1, 0}, "Sprintln": {-1, 0},
	"Fprint": {-1, 1}, "Fprintln": {-1, 1}, "Append": {-1, 1}, "Appendln": {-1, 1},
	"Printf": {0, 1}, "Sprintf": {0, 1}, "Errorf": {0, 1}, "Fprintf": {1, 2}, "Appendf": {1, 2},
	"Fatal": {-1, 0}, "Fatalln": {-1, 0}, "Fatalf": {0, 1}, "Panic": {-1, 0}, "Panicln": {-1, 0}, "Panicf": {0, 1},
	"Logf": {0, 1},
}

// scanners lists the scanning functions of fmt that have an input.
var scanners = []string{"Sscan", "Sscanf", "Sscanln", "Fscan", "Fscanf", "Fscanln"}

// reflectors maps functions that inspect a value by reflection to the argument index of that value.
var reflectors = map[string]int{
	"encoding/json.Marshal": 0, "encoding/json.MarshalIndent": 0, "encoding/json.Unmarshal": 1,
	"encoding/json.Encoder.Encode": 0, "encoding/json.Decoder.Decode": 0,
	"text/template.Template.Execute": 1, "text/template.Template.ExecuteTemplate": 2,
	"farm.Result": 1,
}

func (l *lowerer) lowerPackageCall(n *ast.CallExpr, sel *ast.SelectorExpr) {
	f, ok := l.info.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Pkg() == l.pkg {
		return
	}
	full := f.Pkg().Path() + "." + gosrc.MemberName(f)
	if i, ok := reflectors[full]; ok && i < len(n.Args) {
		l.refuseMisread(full, n.Args[i])
		if use := openers[full]; use != "" { // the host's function that prepares the operand
			n.Args[i] = l.openBoxes(n.Args[i], use)
			return
		}
	}
	if f.Pkg().Path() == "farm" {
		l.checkFarmCall(n, full)
	}
	if f.Pkg().Path() == "fmt" && slices.Contains(scanners, f.Name()) {
		l.lowerScanners(n, f)
	}
	l.untagOperands(n, f)
	if at, ok := l.printerOf(n); ok {
		l.lowerFormatCall(n, at[0], at[1])
	}
	switch full {
	case "reflect.DeepEqual":
		l.refuseDeepEqual(n)
	case "text/template.Template.Funcs": // the template passes fields to these functions
		// Values of any type can then be in an empty interface without a tag.
		l.omitTagsNamed(everyType)
	case "errors.As":
		l.errorsAs(n)
	case "errors.Is":
		l.errorsIs(n)
	case "errors.Unwrap":
		l.errorsUnwrap(n)
	case "errors.Join":
		for i, a := range n.Args {
			if !n.Ellipsis.IsValid() && !l.info.Types[a].IsNil() {
				n.Args[i] = hostCall("Err", a)
			}
		}
	}
}

// checkFarmCall examines the operands of a function of package farm, which can fill the interfaces
// behind a pointer.
func (l *lowerer) checkFarmCall(n *ast.CallExpr, full string) {
	for _, a := range n.Args {
		if full == "farm.Input" {
			l.refuseMisread(full, a)
		}
		if p, ok := l.underlying(a).(*types.Pointer); ok && l.holdsInterface(p, map[types.Type]bool{}) {
			l.omitTagsNamed(everyType)
		}
	}
}

// refuseMisread refuses an argument of a function that inspects it by reflection if the function
// would see something else than the cell's type.
func (l *lowerer) refuseMisread(full string, arg ast.Expr) {
	// Only a template can call any method of its operand.
	if why := l.misreadReason(l.typeOf(arg), strings.HasPrefix(full, "text/"), map[types.Type]bool{}); why != "" {
		l.refuse(arg.Pos(), full+" of this type", why)
	}
}

// refuseDeepEqual refuses calls of reflect.DeepEqual unless both operands have the same static type
// without interfaces. Values in interfaces have lost their types.
func (l *lowerer) refuseDeepEqual(n *ast.CallExpr) {
	x, y := l.typeOf(n.Args[0]), l.typeOf(n.Args[1])
	why := ""
	switch {
	case x == nil || y == nil || !types.Identical(types.Default(x), types.Default(y)):
		why = "of values of two types"
	case l.holdsInterface(x, map[types.Type]bool{}):
		why = "of values with interfaces inside"
	}
	if why != "" {
		l.refuse(n.Pos(), "reflect.DeepEqual "+why, "the engine yaegi does not keep the types of the cell: compare the parts of the values")
	}
}

// holdsInterface reports whether a type contains an interface.
func (l *lowerer) holdsInterface(t types.Type, seen map[types.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	in := func(t types.Type) bool { return l.holdsInterface(t, seen) }
	switch u := t.Underlying().(type) {
	case *types.Interface:
		return true
	case *types.Basic:
		return u.Kind() == types.UntypedNil
	case *types.Pointer:
		return in(u.Elem())
	case *types.Slice:
		return in(u.Elem())
	case *types.Array:
		return in(u.Elem())
	case *types.Map:
		return in(u.Key()) || in(u.Elem())
	case *types.Struct:
		for f := range u.Fields() {
			if in(f.Type()) {
				return true
			}
		}
	}
	return false
}

// misreadReason explains why reflection would see a type wrongly. With the flag methods, any method
// of the type is such a reason. It returns "" if reflection sees it correctly.
func (l *lowerer) misreadReason(t types.Type, methods bool, seen map[types.Type]bool) string {
	if t == nil || seen[t] {
		return ""
	}
	seen[t] = true
	if n, ok := types.Unalias(t).(*types.Named); ok {
		if n.Obj().Pkg() != l.pkg {
			return ""
		}
		ms := types.NewMethodSet(types.NewPointer(n))
		for m := range ms.Methods() {
			switch m.Obj().Name() {
			case "MarshalJSON", "UnmarshalJSON", "MarshalText", "UnmarshalText":
				return "the engine yaegi hides the method " + m.Obj().Name() + " of " + n.Obj().Name()
			}
		}
		if methods && ms.Len() > 0 {
			return "the engine yaegi hides the methods of " + n.Obj().Name()
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Pointer:
		return l.misreadReason(u.Elem(), methods, seen)
	case *types.Slice:
		return l.misreadReason(u.Elem(), methods, seen)
	case *types.Array:
		return l.misreadReason(u.Elem(), methods, seen)
	case *types.Map:
		return l.misreadReason(u.Elem(), methods, seen)
	case *types.Struct:
		for f := range u.Fields() {
			if f.Embedded() {
				return "the engine yaegi does not show that " + f.Name() + " is embedded"
			}
			if !f.Exported() {
				return "the engine yaegi would show the unexported field " + f.Name()
			}
			if why := l.misreadReason(f.Type(), methods, seen); why != "" {
				return why
			}
		}
	}
	return ""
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

// hidesFormatMethod reports whether a value inside t has a method that fmt would call. The flag top
// is true for the operand itself, whose own methods do not count.
func (l *lowerer) hidesFormatMethod(t types.Type, top bool, seen map[types.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if !top && l.hasFormatMethod(t) {
		return true
	}
	if n, ok := types.Unalias(t).(*types.Named); ok && n.Obj().Pkg() != l.pkg {
		return false
	}
	switch u := t.Underlying().(type) {
	case *types.Slice:
		return l.hidesFormatMethod(u.Elem(), false, seen)
	case *types.Array:
		return l.hidesFormatMethod(u.Elem(), false, seen)
	case *types.Map:
		return l.hidesFormatMethod(u.Elem(), false, seen) || l.hidesFormatMethod(u.Key(), false, seen)
	case *types.Pointer:
		return top && l.hidesFormatMethod(u.Elem(), true, seen)
	case *types.Struct:
		for f := range u.Fields() {
			if f.Exported() && l.hidesFormatMethod(f.Type(), false, seen) {
				return true
			}
		}
	}
	return false
}

// lowerFormatCall lowers the operands of a formatting function. formatIndex is the argument index
// of the format, or -1. first is the index of the first operand.
func (l *lowerer) lowerFormatCall(n *ast.CallExpr, formatIndex, first int) {
	if len(n.Args) < first {
		return
	}
	if n.Ellipsis.IsValid() {
		if !l.info.Types[n.Args[first]].IsNil() {
			n.Args[first] = l.openList(n, formatIndex, first)
		}
		return
	}
	operands := n.Args[first:]
	var verbs []verb
	known := formatIndex < 0 // whether the verb of each operand is known here
	var text string
	if formatIndex >= 0 {
		text, known = l.constantFormat(n.Args[formatIndex])
		if known {
			verbs, known = parseVerbs(text)
		}
	}
	changed := false
	for i, a := range operands {
		t := l.typeOf(a)
		if t == nil {
			continue
		}
		if results, ok := t.(*types.Tuple); ok {
			l.refuseFormattedResults(a, results)
		}
		// Print and its like, and a format whose verbs are unknown, count as %v.
		v := verb{char: 'v'}
		hasVerbs := formatIndex >= 0 && known
		if hasVerbs && i < len(verbs) {
			v = verbs[i]
		}
		if !known && (l.hasFormatMethod(t) || l.hidesFormatMethod(t, true, map[types.Type]bool{})) {
			l.refuse(a.Pos(), "a non-constant format for this type", "the engine yaegi does not support the type's methods for all verbs: use a constant format")
			return
		}
		if hasVerbs {
			l.doubtVerb(a, verbs, i)
		}
		l.doubtPrintedWrapper(&a, t, v)
		x, edit := l.lowerOperand(a, t, v)
		if formatIndex < 0 {
			x = l.stringOperand(x, t)
		}
		if l.err != nil {
			return
		}
		switch {
		case v.char == 'w' || (isErrorType(t) && x == a):
			x, _ = l.toStandardInterface(x, l.errorTypeOf(x), errorType)
			x = hostCall("Err", x) // otherwise fmt does not recognize the error
		case x != a: // rewritten already
		case !known:
			x = l.openForAnyFormat(n, formatIndex, i, x, t)
		default:
			x = l.openOperand(x, t, v, l.appendsText(n))
		}
		if formatIndex < 0 && types.IsInterface(t) {
			x = hostCall("Unspaced", x)
		}
		n.Args[first+i] = x
		if edit != 0 && v.at > 0 { // replace the verb in the format
			text = text[:v.at] + string(edit) + text[v.at+1:]
			changed = true
		}
	}
	if changed {
		n.Args[formatIndex] = &ast.BasicLit{Kind: token.STRING, ValuePos: n.Args[formatIndex].Pos(), Value: strconv.Quote(text)}
	}
}

// appendsText reports whether a call is one of fmt.Append, fmt.Appendf and fmt.Appendln.
func (l *lowerer) appendsText(n *ast.CallExpr) bool {
	return strings.HasPrefix(l.namedFunc(n.Fun).Name(), "Append")
}

// openForAnyFormat prepares operand i of a call whose verbs are not known before it runs.
func (l *lowerer) openForAnyFormat(n *ast.CallExpr, formatIndex, i int, x ast.Expr, t types.Type) ast.Expr {
	switch {
	case types.IsInterface(t): // any tag is inside it already
	case l.needsTag(t):
		l.tagOperand(&x)
	default:
		return l.openOperand(x, t, verb{char: 'v'}, l.appendsText(n))
	}
	return l.openForVerb(x, n.Args[formatIndex], i)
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
	if l.needsTag(t) && (i >= len(verbs) || l.rejectsVerb(t, verbs[i].char, map[types.Type]bool{})) {
		l.refuseAtStart(x, "RefuseHidden", "the note about a wrong verb", l.typeName(t))
	}
}

// rejectsVerb reports whether t is or contains a basic type of the cell for which a verb is wrong.
func (l *lowerer) rejectsVerb(t types.Type, char byte, seen map[types.Type]bool) bool {
	accepted := "vTp" // these verbs suit every type
	if l.hasFormatMethod(t) {
		accepted += "sqxXw"
	}
	if seen[t] || strings.IndexByte(accepted, char) >= 0 || !l.needsTag(t) || isFormatter(t) {
		return false
	}
	seen[t] = true
	in := func(part types.Type) bool { return l.rejectsVerb(part, char, seen) }
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return strings.IndexByte(basicVerbs[u.Info()&^types.IsUnsigned], char) < 0
	case *types.Map:
		return in(u.Key()) || in(u.Elem())
	case interface{ Elem() types.Type }:
		isText := char == 's' && types.Identical(u.Elem().Underlying(), types.Typ[types.Byte])
		return !isText && in(u.Elem())
	case *types.Struct:
		return slices.ContainsFunc(slices.Collect(u.Fields()), func(f *types.Var) bool { return in(f.Type()) })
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
		return callFunc(l.operandFunc("Untagged"), x, x.Pos())
	case v.char == 'T' || v.char == 'p':
		return x
	}
	return l.openBoxes(x, "Printed", v.String())
}

// openList returns the list of operands that a formatting function gets with "...".
func (l *lowerer) openList(n *ast.CallExpr, formatIndex, first int) ast.Expr {
	find := l.methodFinder(n.Pos())
	if formatIndex < 0 {
		l.doubtList(&n.Args[first], stringLiteral("", n.Pos()))
		return hostCall("Operands", n.Args[first], find)
	}
	l.doubtList(&n.Args[first], l.formatAgain(n.Args[formatIndex]))
	return hostCall("OperandsFor", l.formatAgain(n.Args[formatIndex]), n.Args[first], find)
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
	index := &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: strconv.Itoa(i)}
	return &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Args: []ast.Expr{l.formatAgain(format), index, x, l.place(pos)}, Rparen: pos}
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

// keepFormatMethod rewrites an operand whose methods yaegi would not give to fmt: the result of a
// call, a pointer, which may be nil, or a value with a method Format, or with a method String or
// Error that returns no text. The functions of fmt that append get no methods at all.
func (l *lowerer) keepFormatMethod(x ast.Expr, t types.Type, appends bool) ast.Expr {
	if name, ok := l.printedPointerFunc(t); ok {
		return callFunc(name, x, x.Pos())
	}
	_, isCall := ast.Unparen(x).(*ast.CallExpr)
	methods := types.NewMethodSet(t)
	isNoText := func(name string) bool {
		m := methods.Lookup(l.pkg, name)
		return m != nil && !returnsText(m.Type().(*types.Signature))
	}
	if isCall || appends || slices.ContainsFunc([]string{"Format", "String", "Error"}, isNoText) {
		l.tagOperand(&x)
		x = l.openBoxes(x, "Printed")
	}
	return x
}

// printedPointerFunc returns the name of a generated function that turns a pointer with a method
// Error or String into an operand for fmt. It assigns the pointer to an interface with that method,
// because yaegi then always makes a box.
func (l *lowerer) printedPointerFunc(t types.Type) (name string, ok bool) {
	if _, isPointer := t.(*types.Pointer); !isPointer || !l.isGlobal(t) { // a local type declares no methods
		return "", false
	}
	text := l.typeSource(t)
	for _, method := range []string{"Error", "String"} {
		m := types.NewMethodSet(t).Lookup(l.pkg, method)
		if m == nil || len(m.Index()) > 1 || !returnsText(m.Type().(*types.Signature)) {
			continue
		}
		name, h := helperName("printed", text, method)
		open := l.operandFunc("Printed")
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

// lowerOperand lowers one operand of a formatting function. The result edit is the verb to use
// instead of the original one, or 0. For example, %T becomes %s with the name of the type.
func (l *lowerer) lowerOperand(a ast.Expr, t types.Type, v verb) (x ast.Expr, edit byte) {
	_, isUnnamedInterface := types.Unalias(t).(*types.Interface) // the host examines its value
	switch {
	case v.char == 'T' && types.IsInterface(t):
		if isEmptyInterface(t) {
			l.doubt(&a, "DoubtTypeName")
		}
		return callFunc(l.operandFunc("TypeName"), a, a.Pos()), 's'
	case v.char == 'T' && l.needsTag(t) && !gosrc.MayHaveEffects(a):
		return &ast.BasicLit{Kind: token.STRING, ValuePos: a.Pos(), Value: strconv.Quote(l.typeName(t))}, 's'
	case v.char == 'T' && l.needsTag(t):
		name, h := helperName("named", l.typeName(t))
		l.addHelper(name, h, fmt.Sprintf("func %s(_ interface{}) string { return %q }", name, l.typeName(t)))
		return callFunc(name, a, a.Pos()), 's'
	case v.char == 'v' && v.sharp && l.losesName(t) && !isUnnamedInterface:
		l.refuse(a.Pos(), "%#v of this type", "the engine yaegi does not keep the type's name")
	case v.char == 'v' && v.plus && l.printsRenamedField(t) && !l.hasFormatMethod(t):
		l.refuse(a.Pos(), "%+v of this type", "the engine yaegi does not keep the names of unexported fields")
	case l.hasFormatMethod(t) && isFormatter(t): // the method gets each verb
	case l.hasFormatMethod(t) && strings.IndexByte("vsqxXw", v.char) < 0:
		if b, ok := t.Underlying().(*types.Basic); ok {
			return callFunc(b.Name(), a, a.Pos()), 0
		}
		l.refuse(a.Pos(), fmt.Sprintf("%%%c of this type", v.char), "the engine yaegi shows only the type's methods: convert the value first")
	case l.hidesFormatMethod(t, true, map[types.Type]bool{}):
		return l.formatElements(a, t, v), 0
	}
	return a, 0
}

// formatElements converts a slice to strings with the String or Error method of its elements.
func (l *lowerer) formatElements(a ast.Expr, t types.Type, v verb) ast.Expr {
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
	if method == "" || !l.isGlobal(t) || strings.IndexByte("vs", v.char) < 0 || v.sharp {
		l.refuse(a.Pos(), "formatting this type", "the engine yaegi hides the methods of nested values: format the parts")
		return a
	}
	text := l.typeSource(t)
	h := gosrc.HashOf("strings", text, method)
	fn := gosrc.Reserved + "strings_" + hex.EncodeToString(h[:5])
	l.addHelper(fn, h, fmt.Sprintf("func %s(a %s) []string {\n\tvar out []string\n\tfor i := 0; i < len(a); i++ {\n\t\tout = append(out, a[i].%s())\n\t}\n\treturn out\n}", fn, text, method))
	return callFunc(fn, a, a.Pos())
}

// printsRenamedField reports whether package fmt can reach an unexported field of the cell in a
// value of type t. Yaegi gives such a field another name.
func (l *lowerer) printsRenamedField(t types.Type) bool {
	seen := map[types.Type]bool{}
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
	at          int // index of the verb in the format
	plus, sharp bool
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
		v.char, v.at = format[i], i
		list = append(list, v)
	}
	return list, true
}
