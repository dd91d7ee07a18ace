package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// The run-time types of yaegi have no names and no methods. So an empty interface cannot tell C(5)
// from 5, and an assertion compares only the form of two types. This file lets the host put a tag
// with the name of the type on each such value that enters an empty interface. Assertions,
// comparisons and package fmt read the tag. Other compiled code gets the value without it.
//
// Where a value could reach such code with its tag, or an interface without one, the cell omits the
// tags of its type, or of all types. The prologue of the cell tells the host about that.
//
// A box is the wrapper in which yaegi keeps a value with methods inside an interface. A doubt is a
// call that shows the host an operand, so that the host can refuse the cell if it cannot tell the
// operand's type.

var anyType = types.NewInterfaceType(nil, nil)

// storingPackages lists the compiled packages that store operands of type any and give them back.
// Their operands must keep their tags.
var storingPackages = []string{"container/heap", "container/list", "container/ring", "context", "sync", "sync/atomic"}

// everyType is the name for omitTagsNamed that stands for all types.
const everyType = ""

// needsTag reports whether t is a concrete type that its run-time type does not identify.
func (l *lowerer) needsTag(t types.Type) bool {
	_, isTuple := t.(*types.Tuple)
	return t != nil && !isTuple && !types.IsInterface(t) && l.losesName(t)
}

// losesName reports whether the run-time type for t lacks a name or a method that t mentions.
func (l *lowerer) losesName(t types.Type) bool {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return t.Obj().Pkg() == l.pkg
	case *types.Interface:
		return !t.Empty()
	case *types.Map:
		return l.losesName(t.Key()) || l.losesName(t.Elem())
	case interface{ Elem() types.Type }:
		return l.losesName(t.Elem())
	case *types.Signature:
		return l.losesName(t.Params()) || l.losesName(t.Results())
	case *types.Tuple:
		return anyVarType(t.Variables(), l.losesName)
	case *types.Struct:
		return slices.ContainsFunc(slices.Collect(t.Fields()), func(f *types.Var) bool {
			return !f.Exported() || f.Embedded() || l.losesName(f.Type())
		})
	}
	return false
}

// tagOperand rewrites an operand that becomes the value of an empty interface.
func (l *lowerer) tagOperand(x *ast.Expr) {
	if name, ok := l.tagFunc(l.typeOf(*x), l.unboxed[*x]); ok {
		*x = callFunc(name, *x, (*x).Pos())
		l.setType(*x, anyType)
	} else if f := l.declaredFunc(*x); f != nil { // the interface would hold a node of the syntax tree
		*x = l.funcLiteralFor(ast.Unparen(*x).(*ast.Ident), f.Signature())
		l.setType(*x, f.Signature())
	}
}

// declaredFunc returns the function of the namespace that an expression names, or nil.
func (l *lowerer) declaredFunc(x ast.Expr) *types.Func {
	id, _ := ast.Unparen(x).(*ast.Ident)
	f, _ := l.info.Uses[id].(*types.Func)
	return f
}

// tagFunc returns the name of a generated function that converts a value of type t to an empty
// interface. It reports false if the value gets no tag. The parameter unboxed is true for an
// operand that must be stored without a box.
func (l *lowerer) tagFunc(t types.Type, unboxed bool) (name string, ok bool) {
	if l.isCellInterface(t) {
		return l.hostOperandFunc("TagContent"), true
	}
	if !l.needsTag(t) {
		return "", false
	}
	atTopLevel := l.isWritableAtTopLevel(t)
	if _, isFunc := t.Underlying().(*types.Signature); isFunc && !atTopLevel {
		l.omitTags(t)
		return "", false
	}
	l.usesTags = true
	l.addTagged(t)
	// The generated function receives the value in v, and returns the tagged value t.
	param, start := "v interface{}", ""
	body := fmt.Sprintf("t := %s.Tag(v, %q)", hostName, l.typeName(t))
	if method := l.interpretedMethod(t); method != "" { // an interface with a method makes yaegi box the value
		iface := l.nameInterface(anyType, "interface{ "+method+"() }")
		param = "v " + iface
		body = fmt.Sprintf("var i %s = v; var box interface{} = i; t := %s.TagBox(box, %q, %t, %t, %t)",
			iface, hostName, l.typeName(t), hasTextMethod(t), declaresMethods(t), unboxed)
	}
	if atTopLevel {
		param, start = exactParam(t, l.typeSource(t))
	}
	code := fmt.Sprintf("(%s) interface{} { %s%s; return t }", param, start, body)
	return l.generateFunc("tag", code), true
}

// interpretedMethod returns the name of a method of t that yaegi has code for, or "".
func (l *lowerer) interpretedMethod(t types.Type) string {
	for m := range types.NewMethodSet(t).Methods() {
		if m.Obj().Pkg() == l.pkg || l.isForwarded(t, m) {
			return m.Obj().Name()
		}
	}
	return ""
}

// hasTextMethod reports whether t has a method that fmt or json calls.
func hasTextMethod(t types.Type) bool {
	methods := types.NewMethodSet(t)
	return slices.ContainsFunc([]string{"Error", "String", "Format", "MarshalJSON", "MarshalText"}, func(name string) bool {
		return methods.Lookup(nil, name) != nil
	})
}

// declaresMethods reports whether t is the receiver of a method.
func declaresMethods(t types.Type) bool {
	return slices.ContainsFunc(slices.Collect(types.NewMethodSet(t).Methods()), func(m *types.Selection) bool {
		return types.Identical(m.Obj().(*types.Func).Signature().Recv().Type(), t)
	})
}

// omitTags records that values of type t can enter an empty interface without a tag.
func (l *lowerer) omitTags(t types.Type) {
	if l.needsTag(t) {
		l.addTagged(t)
		l.omitTagsNamed(l.typeName(t))
	}
}

// addTagged adds a type to Unit.Tagged.
func (l *lowerer) addTagged(t types.Type) {
	name := l.typeName(t)
	if !slices.ContainsFunc(l.tagged[name], func(other types.Type) bool { return types.Identical(other, t) }) {
		l.tagged[name] = append(l.tagged[name], t)
	}
}

// omitTagsNamed is omitTags for the name of a type, or for everyType.
func (l *lowerer) omitTagsNamed(name string) {
	// Keep this code out of the cache: each cell that reaches it must record the name again.
	l.uncacheable = true
	if l.untagged == nil {
		l.untagged = map[string]bool{}
	}
	l.untagged[name] = true
}

// tagKey rewrites an index or a key of a literal if the indexed type is a map whose keys contain
// empty interfaces.
func (l *lowerer) tagKey(x *ast.Expr, indexed types.Type) {
	mapType, ok := indexed.(*types.Map)
	if !ok {
		return
	}
	if !isEmptyInterface(mapType.Key()) {
		l.doubtKeyParts(x, mapType.Key())
		return
	}
	t := l.typeOf(*x)
	l.tagOperand(x)
	// The value can be in a box, which the host must turn into a key.
	if t != nil && (types.IsInterface(t) || l.interpretedMethod(t) != "") {
		l.usesTags = true
		*x = callFunc(l.hostOperandFunc("Key"), *x, (*x).Pos())
		l.setType(*x, anyType)
	}
	if isEmptyInterface(t) || l.needsTag(t) || l.isFormOfDeclared(t) {
		name := "" // the static type of the key, if it is concrete
		if !isEmptyInterface(t) {
			name = l.typeName(types.Default(t))
		}
		l.doubt(x, "DoubtKey", name)
		l.setType(*x, anyType)
	}
}

// tagCompared rewrites an operand that is compared with a value of another type.
func (l *lowerer) tagCompared(x *ast.Expr, other types.Type) {
	if isEmptyInterface(other) && l.needsTag(l.typeOf(*x)) {
		l.tagOperand(x)
	}
}

// tagCases rewrites the values of a case for their comparison with the value of the switch.
func (l *lowerer) tagCases(s *ast.SwitchStmt, c *ast.CaseClause) {
	for i, x := range c.List {
		if isEmptyInterface(l.typeOf(x)) {
			l.omitTags(l.typeOf(s.Tag))
		}
		l.tagCompared(&c.List[i], l.typeOf(s.Tag))
	}
}

// tagRange moves the assignment of a range statement into its body if a value needs a tag. There it
// is lowered like any other assignment.
func (l *lowerer) tagRange(loop *ast.RangeStmt) {
	if loop.Tok != token.ASSIGN || !l.losesName(l.typeOf(loop.X)) {
		return
	}
	isAny := func(x ast.Expr) bool { return x != nil && isEmptyInterface(l.typeOf(x)) }
	if !isAny(loop.Key) && !isAny(loop.Value) {
		return
	}
	assignment := &ast.AssignStmt{TokPos: loop.TokPos, Tok: token.ASSIGN}
	values := rangeValues(l.typeOf(loop.X))
	for i, target := range []*ast.Expr{&loop.Key, &loop.Value} {
		if isOmitted(*target) {
			continue
		}
		temp := l.newTemp((*target).Pos())
		value := copyIdent(temp)
		l.setType(value, values[i])
		appendPair(assignment, *target, value)
		*target = temp
	}
	loop.Tok = token.DEFINE
	loop.Body.List = slices.Insert(loop.Body.List, 0, ast.Stmt(assignment))
}

// rangeValues returns the types of the values that a range over t produces.
func rangeValues(t types.Type) (values []types.Type) {
	switch u := withoutPointer(t).Underlying().(type) {
	case *types.Map:
		return []types.Type{u.Key(), u.Elem()}
	case *types.Chan:
		return []types.Type{u.Elem()}
	case interface{ Elem() types.Type }:
		return []types.Type{types.Typ[types.Int], u.Elem()}
	case *types.Signature:
		for v := range u.Params().At(0).Type().Underlying().(*types.Signature).Params().Variables() {
			values = append(values, v.Type())
		}
		return values
	}
	if t.Underlying() == types.Typ[types.String] {
		return []types.Type{types.Typ[types.Int], types.Typ[types.Rune]}
	}
	return []types.Type{t}
}

// readsOperands reports whether f is a compiled function that inspects an operand of type any and
// knows no tags.
func (l *lowerer) readsOperands(f *types.Func) bool {
	if f.Pkg() == nil || f.Pkg() == l.pkg || slices.Contains(storingPackages, f.Pkg().Path()) {
		return false
	}
	if _, prints := printers[f.Name()]; prints {
		return false
	}
	return slices.ContainsFunc(slices.Collect(f.Signature().Params().Variables()), func(v *types.Var) bool {
		list, isList := v.Type().(*types.Slice)
		return isEmptyInterface(v.Type()) || (isList && isEmptyInterface(list.Elem()))
	})
}

// omitTagsForFuncValue omits tags if a compiled function that knows no tags becomes a value,
// because its calls are not known.
func (l *lowerer) omitTagsForFuncValue(n *ast.SelectorExpr, parent ast.Node) {
	if call, ok := parent.(*ast.CallExpr); ok && call.Fun == ast.Expr(n) {
		return
	}
	if f, ok := l.info.Uses[n.Sel].(*types.Func); ok && l.readsOperands(f) {
		l.omitTagsNamed(everyType)
	}
}

// omitTagsForMethods omits all tags if a value enters an interface of the cell, and one of the
// methods is a compiled function that knows no tags.
func (l *lowerer) omitTagsForMethods(from, to types.Type) {
	for m := range to.Underlying().(*types.Interface).Methods() {
		o, _, _ := types.LookupFieldOrMethod(from, false, m.Pkg(), m.Name())
		if f, ok := o.(*types.Func); ok && l.readsOperands(f) {
			l.omitTagsNamed(everyType)
		}
	}
}

// untagOperands removes the tags from the operands of a compiled function.
func (l *lowerer) untagOperands(call *ast.CallExpr, f *types.Func) {
	if !l.readsOperands(f) {
		return
	}
	for i, arg := range call.Args {
		t := l.typeOf(arg)
		isList := call.Ellipsis.IsValid() && i == len(call.Args)-1
		param := targetOfArg(f.Signature(), i)
		results, isTuple := t.(*types.Tuple)
		switch {
		case isTuple:
			if anyVarType(results.Variables(), isEmptyInterface) {
				l.omitTagsNamed(everyType)
			}
		case !isEmptyInterface(param) || l.info.Types[arg].IsNil():
			continue // the operand has no tag
		case isList:
			call.Args[i] = hostCall("UntaggedList", arg)
		case isEmptyInterface(t):
			call.Args[i] = callFunc(l.hostOperandFunc("Untagged"), arg, arg.Pos())
		}
	}
}

// tagFilterFunc returns a generated function that checks the tag of an operand before an assertion
// to t. If the value has another type, the function returns a value for which the assertion fails.
// If panicsFor is not nil, it panics instead, as an assertion from that interface does.
func (l *lowerer) tagFilterFunc(t, panicsFor types.Type) string {
	l.usesTags = true
	source := ""
	if panicsFor != nil {
		source = l.typeName(panicsFor)
	}
	code := fmt.Sprintf("(x interface{}) interface{} { v := %s.Only(x, %q, %q); return v }", hostName, l.typeName(t), source)
	return l.generateFunc("only", code)
}

// assertedOperand returns the source of the operand for "v, ok := x.(T)", where T is the concrete
// type t. If t needs a tag, the operand passes through the host, which checks the tag.
func (l *lowerer) assertedOperand(x string, t types.Type) string {
	if !l.needsTag(t) {
		return x
	}
	return l.tagFilterFunc(t, nil) + "(" + x + ")"
}

// prologue returns the statements that run before a cell. They tell the host what lowering has
// recorded about tags, instances and refusals.
func (l *lowerer) prologue(hasMethods bool) string {
	var b strings.Builder
	if hasMethods || l.usesTags {
		fmt.Fprintf(&b, "%s.SetFinder(%s); ", hostName, l.methodFinder(token.NoPos).Name)
	}
	for _, name := range l.pkg.Scope().Names() {
		// Such a variable records the type arguments of an instance of a generic type.
		if instance, ok := strings.CutPrefix(name, typeArgsPrefix); ok {
			fmt.Fprintf(&b, "%s.NameInstance(%q, %q); ", hostName, instance, l.typeName(l.pkg.Scope().Lookup(instance).Type()))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.untagged)) {
		fmt.Fprintf(&b, "%s.OmitTags(%q); ", hostName, name)
	}
	for _, call := range l.refusals {
		b.WriteString(call + "; ")
	}
	for _, at := range l.unseenKeys {
		fmt.Fprintf(&b, "%s.DoubtUnseenKey(%s); ", hostName, at)
	}
	if l.usesTags {
		fmt.Fprintf(&b, "%s.FindUntagged(); ", hostName)
	}
	return b.String()
}
