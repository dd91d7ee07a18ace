package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strconv"
	"strings"

	"golang.org/x/tools/go/ast/astutil"
)

// Yaegi often decides wrongly whether a type implements an interface that the cell declares. It
// accepts a value if only the pointer has the methods, and it rejects a pointer if the value has
// them. The type checker knows the right answer, so this file replaces an assertion to such an
// interface by a call of a generated function. That function decides by the name of the value's
// type. If the name is not known, it asks yaegi first, and then tests the types for which yaegi is
// wrong.
//
// In generated code, x is the operand and v the result.

// The kinds of assertion. The text begins the name of the generated function.
const (
	assertOrPanic = "to" // v := x.(T)
	assertCommaOK = "is" // v, ok := x.(T)
)

// isCellInterface reports whether a type is an interface with methods that the cell declares or
// writes as a literal.
func (l *lowerer) isCellInterface(t types.Type) bool {
	return t != nil && isDeclaredInterface(t, l.pkg)
}

// lowerAssertion replaces an assertion to an interface by a call. For an assertion to a concrete
// type that yaegi could confuse with another, it adds a check of the value's exact type.
func (l *lowerer) lowerAssertion(cur *astutil.Cursor, assertion *ast.TypeAssertExpr) {
	from, to := l.typeOf(assertion.X), l.typeOf(assertion.Type)
	kind := assertOrPanic
	panicsFor := from // the interface that a panic names, or nil if a failure must not panic
	if t, ok := l.info.TypeOf(assertion).(*types.Tuple); ok && t.Len() > 1 {
		kind, panicsFor = assertCommaOK, nil
	}
	if l.needsTag(to) { // yaegi's run-time type does not identify it
		assertion.X = callFunc(l.tagFilterFunc(to, panicsFor), assertion.X, assertion.Pos())
	}
	var fn string
	switch {
	case l.isCellInterface(to) || l.assertsToStandard(from, to):
		fn, _ = l.assertFunc(kind, from, to, assertion.Pos())
	case isEmptyInterface(to):
		fn = l.assertEmptyFunc(kind, from, to)
	case isEmptyInterface(from) && !l.needsTag(to) && acceptsOtherTypes(to):
		fn = l.assertExactFunc(kind, to)
	default:
		return
	}
	call := callFunc(fn, assertion.X, assertion.Pos())
	l.setType(call, l.info.TypeOf(assertion))
	cur.Replace(call)
}

// assertsToStandard reports whether assertFunc replaces an assertion because its type is a standard
// interface.
func (l *lowerer) assertsToStandard(from, to types.Type) bool {
	return from != nil && l.isStandardInterface(to)
}

// assertFunc returns a generated function that asserts from one interface to another. It reports
// false if it has refused the cell. The function fails for nil, then tests the name of the value's
// type, and last lets yaegi test its form.
func (l *lowerer) assertFunc(kind string, from, to types.Type, pos token.Pos) (name string, ok bool) {
	if !l.isWritableAtTopLevel(to) {
		l.refuse(pos, "an assertion to this interface", cannotRun+": declare the types at top level")
		return "", false
	}
	source, target := l.typeSource(from), l.typeSource(to)
	wanted := to.Underlying().(*types.Interface)
	targetName := l.typeName(to)

	// onSuccess is the statement that returns v, and onFailure makes the statement for an error
	// text.
	onSuccess := "return v, true"
	onFailure := func(string) string { return "return nil, false" }
	signature := fmt.Sprintf("(x %s) (%s, bool)", source, target)
	if kind == assertOrPanic {
		onSuccess = "return v"
		onFailure = conversionPanic
		signature = fmt.Sprintf("(x %s) %s", source, target)
	}

	var b strings.Builder
	fmt.Fprintf(&b, "\tif x == nil { %s }\n", onFailure("interface is nil, not "+targetName))
	b.WriteString(l.testsByName(from, to, onSuccess, onFailure))
	// The host converts the operand to a representation that yaegi can test.
	subject := "x" // the generated variable that testsByForm tests
	switch {
	case l.isStandardInterface(to):
		fmt.Fprintf(&b, "\tvar e interface{} = %s.Compiled(held)\n\tv, ok := e.(%s)\n\tif ok { %s }\n", hostName, target, onSuccess)
	case l.isStandardInterface(from):
		subject = "e"
		fmt.Fprintf(&b, "\te := %s.Value(x)\n", hostName)
	case isEmptyInterface(from):
		subject = "e"
		fmt.Fprintf(&b, "\tvar e interface{} = %s.Boxed(held)\n", hostName)
	}
	if l.isCellInterface(to) {
		b.WriteString(l.testsByForm(kind, subject, from, to, pos, onSuccess, onFailure))
		// All tests have failed. The host refuses the cell if a value of compiled code should have
		// passed.
		fmt.Fprintf(&b, "\t%s.RefuseMissed(held, %q", hostName, targetName)
		for m := range wanted.Methods() {
			fmt.Fprintf(&b, ", %q, %q", m.Name(), l.typeName(m.Signature()))
		}
		b.WriteString(")\n")
	}
	end := onFailure("")
	if kind == assertOrPanic {
		end = fmt.Sprintf("panic(%s.Missing(x, %q, %q))", hostName, targetName, wanted.Method(0).Name())
	}
	fmt.Fprintf(&b, "\t%s\n", end)
	return l.generateFunc(kind, signature+" {\n"+b.String()+"}", from), true
}

// testsByName returns the part of a generated assertion that decides by the name of the type of x,
// if the host knows that name. It has a test for each type with methods that x can hold, and
// defines the variable held, which is x in an empty interface.
func (l *lowerer) testsByName(from, to types.Type, onSuccess string, onFailure func(text string) string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\tvar held interface{} = x\n\tname := %s.NameOf(held)\n\t_ = name\n", hostName)
	for _, t := range l.methodTypes() {
		if !types.AssignableTo(t, from) {
			continue
		}
		fmt.Fprintf(&b, "\tif name == %q { ", l.typeName(t))
		text := l.typeSource(t)
		switch missing, _ := types.MissingMethod(t, to.Underlying().(*types.Interface), true); {
		case missing != nil:
			b.WriteString(onFailure(fmt.Sprintf("%s is not %s: missing method %s", l.typeName(t), l.typeName(to), missing.Name())))
		case l.interpretsAll(t, to):
			wrap, _ := l.wrapperFunc(t, to)
			fmt.Fprintf(&b, "found := %s.(%s); v := %s(found); %s", l.assertedOperand("held", t), text, wrap, onSuccess)
		}
		b.WriteString(" }\n")
		if l.isAssertedByForm(t, from, to) {
			wrap, _ := l.wrapperFunc(t, to)
			fmt.Fprintf(&b, "\tif name == \"\" { found, ok := %s.(%s); if ok { v := %s(found); %s } }\n", l.assertedOperand("held", t), text, wrap, onSuccess)
		}
	}
	return b.String()
}

// testsByForm returns the part of a generated assertion that decides for a value whose type has no
// known name. It asks yaegi with a type switch on the variable subject, and corrects its errors
// with a test for each type of the cell.
func (l *lowerer) testsByForm(kind, subject string, from, to types.Type, pos token.Pos, onSuccess string, onFailure func(text string) string) string {
	wanted, targetName := to.Underlying().(*types.Interface), l.typeName(to)
	var (
		rejections  strings.Builder // reject the types that yaegi would accept wrongly
		acceptances strings.Builder // accept the types that yaegi has rejected wrongly
		panics      strings.Builder // give the remaining failures the right error text
	)
	for i, t := range l.methodTypes() {
		if !types.AssignableTo(t, from) {
			continue
		}
		text := l.typeSource(t)
		if missing, _ := types.MissingMethod(t, wanted, true); missing != nil {
			fail := onFailure(fmt.Sprintf("%s is not %s: missing method %s", l.typeName(t), targetName, missing.Name()))
			test := fmt.Sprintf("\t_, no%[1]d := %[2]s.(%[3]s)\n\tif no%[1]d { %[4]s }\n", i, subject, text, fail)
			rejections.WriteString(test)
			if kind == assertOrPanic {
				panics.WriteString(test)
			}
			continue
		}
		if l.isStandardInterface(from) && l.isLostStruct(t) {
			l.refuse(pos, "an assertion from a standard interface to one that "+text+" implements", whyLost)
			return ""
		}
		if l.isDistinctStruct(t) {
			succeed := strings.Replace(onSuccess, "return v", "return v"+strconv.Itoa(i), 1) // each test has its own variable
			fmt.Fprintf(&acceptances, "\tv%[1]d, ok%[1]d := %[2]s.(%[3]s)\n\t_ = v%[1]d\n\tif ok%[1]d { %[4]s }\n", i, subject, text, succeed)
		}
	}
	target := l.nameInterface(to, l.typeSource(to))
	askYaegi := fmt.Sprintf("\tswitch v := %s.(type) {\n\tcase %s:\n%s\t\t%s\n\t}\n", subject, target, rejections.String(), onSuccess)
	return askYaegi + acceptances.String() + panics.String()
}

// assertEmptyFunc is assertFunc for an assertion to an empty interface, as in x.(any). Yaegi would
// let that assertion fail for a value without methods.
func (l *lowerer) assertEmptyFunc(kind string, from, to types.Type) string {
	value := "x"
	if convert, ok := l.converterFunc(from, to, mayBox); ok {
		value = convert + "(x)"
	}
	results := l.typeSource(to)
	onSuccess, onFailure := "return v", conversionPanic("interface is nil, not "+l.typeName(to))
	if kind == assertCommaOK {
		results = "(" + results + ", bool)"
		onSuccess, onFailure = "return v, true", "return nil, false"
	}
	code := fmt.Sprintf("(x %s) %s { if x == nil { %s }; var v interface{} = %s; %s }", l.typeSource(from), results, onFailure, value, onSuccess)
	return l.generateFunc(kind, code, from, to)
}

// acceptsOtherTypes reports whether values of other types are often assignable to t, as a
// json.RawMessage is to []byte.
func acceptsOtherTypes(t types.Type) bool {
	switch t.Underlying().(type) {
	case *types.Slice, *types.Map, *types.Chan:
		return true
	}
	return false
}

// assertExactFunc is assertFunc for a type that acceptsOtherTypes, because yaegi would accept every
// value that is assignable to the type.
func (l *lowerer) assertExactFunc(kind string, to types.Type) string {
	text, same := l.typeSource(to), hostName+".SameType(x, v)"
	if kind == assertCommaOK {
		return l.generateFunc(kind, fmt.Sprintf("(x interface{}) (%[1]s, bool) { v, ok := x.(%[1]s); if ok && %[2]s { return v, true }; return nil, false }", text, same), to)
	}
	onFailure := conversionPanic("interface {} is not " + l.typeName(to))
	return l.generateFunc(kind, fmt.Sprintf("(x interface{}) %[1]s { v := x.(%[1]s); if !%[2]s { %[3]s }; return v }", text, same, onFailure), to)
}

// conversionPanic returns a statement that panics like a failed assertion.
func conversionPanic(text string) string {
	return fmt.Sprintf("panic(%s.Conversion(%q))", hostName, text)
}

// isAssertedByForm reports whether an assertion to a standard interface must recognise values of
// type t by their structure. That concerns a struct that only inherits its methods, because a
// variable can store such a value without its name.
func (l *lowerer) isAssertedByForm(t, from, to types.Type) bool {
	if !isEmptyInterface(from) || !l.isStandardInterface(to) || !types.AssignableTo(t, to) {
		return false
	}
	return !declaresMethods(t) && !hasTextMethod(t) && l.isDistinctStruct(t) && l.interpretsAll(t, to)
}

// interpretsAll reports whether yaegi has code for each method of t that an interface needs.
func (l *lowerer) interpretsAll(t, iface types.Type) bool {
	methods := types.NewMethodSet(t)
	for wanted := range iface.Underlying().(*types.Interface).Methods() {
		m := methods.Lookup(wanted.Pkg(), wanted.Name())
		if m.Obj().Pkg() != l.pkg && !l.isForwarded(t, m) {
			return false
		}
	}
	return true
}

// nameInterface returns a named type for an interface, because yaegi can only assert to named ones.
func (l *lowerer) nameInterface(t types.Type, text string) string {
	if _, ok := types.Unalias(t).(*types.Named); ok {
		return text
	}
	name, h := helperName("iface", text)
	l.addHelper(name, h, "type "+name+" "+text)
	return name
}

// isDistinctStruct reports whether t is a struct, or a pointer to one, whose structure differs from
// all types without methods. Yaegi can identify values of such types.
func (l *lowerer) isDistinctStruct(t types.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	if _, ok := t.Underlying().(*types.Struct); !ok {
		return false
	}
	for _, o := range l.info.Defs {
		n, ok := o.(*types.TypeName)
		hasSameForm := ok && !n.IsAlias() && types.Identical(n.Type().Underlying(), t.Underlying())
		if hasSameForm && types.NewMethodSet(types.NewPointer(n.Type())).Len() == 0 {
			return false
		}
	}
	return true
}

// methodTypes lists the loaded types that have methods, and the pointers to them.
func (l *lowerer) methodTypes() []types.Type {
	var list []types.Type
	for _, name := range l.pkg.Scope().Names() {
		obj, ok := l.pkg.Scope().Lookup(name).(*types.TypeName)
		if !ok || obj.IsAlias() || types.IsInterface(obj.Type()) || !l.isLoaded(name) {
			continue
		}
		named, ok := obj.Type().(*types.Named)
		if !ok || named.TypeParams().Len() > 0 {
			continue
		}
		pointer := types.NewPointer(named)
		if types.NewMethodSet(pointer).Len() == 0 {
			continue
		}
		list = append(list, named)
		if _, isPtr := named.Underlying().(*types.Pointer); !isPtr {
			list = append(list, pointer)
		}
	}
	return list
}

// isEmptyInterface reports whether a type is an interface without methods.
func isEmptyInterface(t types.Type) bool {
	if t == nil {
		return false
	}
	i, ok := t.Underlying().(*types.Interface)
	return ok && i.Empty()
}

// isDeclaredInterface reports whether a type is an interface with methods that pkg declares, or an
// interface literal with methods.
func isDeclaredInterface(t types.Type, pkg *types.Package) bool {
	i, ok := t.Underlying().(*types.Interface)
	if !ok || i.NumMethods() == 0 {
		return false
	}
	n, named := types.Unalias(t).(*types.Named)
	return !named || n.Obj().Pkg() == pkg
}
