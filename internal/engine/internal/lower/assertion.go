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
// The functions come in two kinds: "to" stands for v := x.(T) and panics on failure, and "is"
// stands for v, ok := x.(T).

// isCellInterface reports whether a type is an interface with methods that the cell declares or
// writes as a literal.
func (l *lowerer) isCellInterface(t types.Type) bool {
	return t != nil && isDeclaredInterface(t, l.pkg)
}

// lowerAssertion replaces an assertion to an interface by a call. For an assertion to a concrete
// type, it adds a check of the type's name.
func (l *lowerer) lowerAssertion(cur *astutil.Cursor, n *ast.TypeAssertExpr) {
	from, to := l.typeOf(n.X), l.typeOf(n.Type)
	kind, panicsFor := "to", from // panicsFor is nil if a failure must not panic
	if t, ok := l.info.TypeOf(n).(*types.Tuple); ok && t.Len() > 1 {
		kind, panicsFor = "is", nil
	}
	if l.needsTag(to) { // yaegi's run-time type does not identify it
		n.X = callFunc(l.onlyFunc(to, panicsFor), n.X, n.Pos())
	}
	var fn string
	switch {
	case l.isCellInterface(to) || l.assertsToStandard(from, to):
		fn, _ = l.assertFunc(kind, from, to, n.Pos())
	case isEmptyInterface(to):
		fn = l.assertEmptyFunc(kind, from, to)
	case isEmptyInterface(from) && !l.needsTag(to) && hasAssignableTwins(to):
		fn = l.assertExactFunc(kind, to)
	default:
		return
	}
	x := callFunc(fn, n.X, n.Pos())
	l.setType(x, l.info.TypeOf(n))
	cur.Replace(x)
}

// assertEmptyFunc is assertFunc for an assertion to an empty interface, as in x.(any). Yaegi would
// let that assertion fail for a value without methods.
func (l *lowerer) assertEmptyFunc(kind string, from, to types.Type) string {
	value := "x"
	if convert, ok := l.converterFunc(from, to, false); ok {
		value = convert + "(x)"
	}
	results, no, yes := l.typeSource(to), conversionPanic("interface is nil, not "+l.typeName(to)), "return v"
	if kind == "is" {
		results, no, yes = "("+results+", bool)", "return nil, false", "return v, true"
	}
	code := fmt.Sprintf("(x %s) %s { if x == nil { %s }; var v interface{} = %s; %s }", l.typeSource(from), results, no, value, yes)
	return l.generate(kind, code, from, to)
}

// hasAssignableTwins reports whether values of other types are often assignable to t, as a
// json.RawMessage is to []byte.
func hasAssignableTwins(t types.Type) bool {
	switch t.Underlying().(type) {
	case *types.Slice, *types.Map, *types.Chan:
		return true
	}
	return false
}

// assertExactFunc is assertFunc for a type with assignable twins, because yaegi would accept every
// value that is assignable to the type.
func (l *lowerer) assertExactFunc(kind string, to types.Type) string {
	text, same := l.typeSource(to), hostName+".SameType(x, v)"
	if kind == "is" {
		return l.generate(kind, fmt.Sprintf("(x interface{}) (%[1]s, bool) { v, ok := x.(%[1]s); if ok && %[2]s { return v, true }; return nil, false }", text, same), to)
	}
	no := conversionPanic("interface {} is not " + l.typeName(to))
	return l.generate(kind, fmt.Sprintf("(x interface{}) %[1]s { v := x.(%[1]s); if !%[2]s { %[3]s }; return v }", text, same, no), to)
}

// conversionPanic returns a statement that panics like a failed assertion.
func conversionPanic(text string) string {
	return fmt.Sprintf("panic(%s.Conversion(%q))", hostName, text)
}

// assertsToStandard reports whether assertFunc replaces an assertion because its type is a standard
// interface.
func (l *lowerer) assertsToStandard(from, to types.Type) bool {
	return from != nil && l.isStandardInterface(to)
}

// namedCases returns the part of a generated assertion that decides by the name of the type of x,
// if the host knows that name. It has a test for each type with methods that x can hold. The
// parameter yes is the statement for success, which returns v. The callback no returns the
// statement for a failure with the given error text.
func (l *lowerer) namedCases(from, to types.Type, yes string, no func(text string) string) string {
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
			b.WriteString(no(fmt.Sprintf("%s is not %s: missing method %s", l.typeName(t), l.typeName(to), missing.Name())))
		case l.interpretsAll(t, to):
			wrap, _ := l.wrapperFunc(t, to)
			fmt.Fprintf(&b, "found := %s.(%s); v := %s(found); %s", l.assertedOperand("held", t), text, wrap, yes)
		}
		b.WriteString(" }\n")
		if l.isAssertedByForm(t, from, to) {
			wrap, _ := l.wrapperFunc(t, to)
			fmt.Fprintf(&b, "\tif name == \"\" { found, ok := %s.(%s); if ok { v := %s(found); %s } }\n", l.assertedOperand("held", t), text, wrap, yes)
		}
	}
	return b.String()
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

// assertFunc returns a generated function that asserts from one interface to another.
// The kind "to" panics if the value does not implement the interface; the kind "is" returns a
// second result.
func (l *lowerer) assertFunc(kind string, from, to types.Type, pos token.Pos) (string, bool) {
	if !l.isGlobal(to) {
		l.refuse(pos, "an assertion to this interface", cannotRun+": declare the types at top level")
		return "", false
	}
	source, target := l.typeSource(from), l.typeSource(to)
	wanted := to.Underlying().(*types.Interface)
	shown := l.typeName(to)
	var b strings.Builder
	no := func(string) string { return "return nil, false" }
	yes := "return v, true"
	head := fmt.Sprintf("(x %s) (%s, bool)", source, target) // the signature of the kind "is"
	if kind == "to" {
		no = conversionPanic
		yes = "return v"
		head = fmt.Sprintf("(x %s) %s", source, target)
	}
	fmt.Fprintf(&b, "\tif x == nil { %s }\n", no("interface is nil, not "+shown))
	b.WriteString(l.namedCases(from, to, yes, no))
	subject := "x" // the generated variable that formCases tests
	switch {
	case l.isStandardInterface(to):
		fmt.Fprintf(&b, "\tvar e interface{} = %s.Compiled(held)\n\tv, ok := e.(%s)\n\tif ok { %s }\n", hostName, target, yes)
	case l.isStandardInterface(from):
		subject = "e"
		fmt.Fprintf(&b, "\te := %s.Value(x)\n", hostName)
	case isEmptyInterface(from):
		subject = "e"
		fmt.Fprintf(&b, "\tvar e interface{} = %s.Boxed(held)\n", hostName)
	}
	if l.isCellInterface(to) {
		b.WriteString(l.formCases(kind, subject, from, to, pos, yes, no))
		fmt.Fprintf(&b, "\t%s.RefuseMissed(held, %q", hostName, shown)
		for m := range wanted.Methods() {
			fmt.Fprintf(&b, ", %q, %q", m.Name(), l.typeName(m.Signature()))
		}
		b.WriteString(")\n")
	}
	end := no("")
	if kind == "to" {
		end = fmt.Sprintf("panic(%s.Missing(x, %q, %q))", hostName, shown, wanted.Method(0).Name())
	}
	fmt.Fprintf(&b, "\t%s\n", end)
	return l.generate(kind, head+" {\n"+b.String()+"}", from), true
}

// formCases returns the part of a generated assertion that decides for a value whose type has no
// known name. It asks yaegi with a type switch, and corrects its errors with three lists of tests:
// kept rejects the types that yaegi would accept wrongly, missed accepts the types that it has
// rejected wrongly, and others gives the remaining failures the right error text.
func (l *lowerer) formCases(kind, subject string, from, to types.Type, pos token.Pos, yes string, no func(text string) string) string {
	wanted, shown := to.Underlying().(*types.Interface), l.typeName(to)
	var kept, missed, others strings.Builder
	for i, t := range l.methodTypes() {
		if !types.AssignableTo(t, from) {
			continue
		}
		text := l.typeSource(t)
		try := func(b *strings.Builder, do string) {
			fmt.Fprintf(b, "\tv%d, ok%d := %s.(%s)\n\t_ = v%d\n\tif ok%d { %s }\n", i, i, subject, text, i, i, strings.Replace(do, "return v", "return v"+strconv.Itoa(i), 1))
		}
		if missing, _ := types.MissingMethod(t, wanted, true); missing != nil {
			not := no(fmt.Sprintf("%s is not %s: missing method %s", l.typeName(t), shown, missing.Name()))
			fmt.Fprintf(&kept, "\t_, no%d := %s.(%s)\n\tif no%d { %s }\n", i, subject, text, i, not)
			if kind == "to" {
				fmt.Fprintf(&others, "\t_, no%d := %s.(%s)\n\tif no%d { %s }\n", i, subject, text, i, not)
			}
			continue
		}
		if l.isStandardInterface(from) && l.isLostStruct(t) {
			l.refuse(pos, "an assertion from a standard interface to one that "+text+" implements", whyLost)
			return ""
		}
		if l.isDistinctStruct(t) {
			try(&missed, yes)
		}
	}
	target := l.typeSource(to)
	asked := fmt.Sprintf("\tswitch v := %s.(type) {\n\tcase %s:\n%s\t\t%s\n\t}\n", subject, l.nameInterface(to, target), kept.String(), yes)
	return asked + missed.String() + others.String()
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
		if ok && !n.IsAlias() && types.Identical(n.Type().Underlying(), t.Underlying()) && types.NewMethodSet(types.NewPointer(n.Type())).Len() == 0 {
			return false
		}
	}
	return true
}

// methodTypes lists the loaded types that have methods, and the pointers to them.
func (l *lowerer) methodTypes() []types.Type {
	var out []types.Type
	for _, name := range l.pkg.Scope().Names() {
		o, ok := l.pkg.Scope().Lookup(name).(*types.TypeName)
		if !ok || o.IsAlias() || types.IsInterface(o.Type()) || !l.isLoaded(name) {
			continue
		}
		n, ok := o.Type().(*types.Named)
		if !ok || n.TypeParams().Len() > 0 {
			continue
		}
		p := types.NewPointer(n)
		if types.NewMethodSet(p).Len() == 0 {
			continue
		}
		out = append(out, n)
		if _, isPtr := n.Underlying().(*types.Pointer); !isPtr {
			out = append(out, p)
		}
	}
	return out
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
