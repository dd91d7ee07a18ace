package lower

import (
	"fmt"
	"go/ast"
	"go/types"
	"strings"
)

// Compiled Go code sees only the method Error of an error type that a cell declares. So the
// functions of package errors would miss the other methods. This file replaces their calls by
// generated functions that know the cell's types.

// errorMethods lists the methods that package errors looks for.
var errorMethods = []string{"Unwrap", "Is", "As"}

// errorsIs replaces a call of errors.Is.
func (l *lowerer) errorsIs(n *ast.CallExpr) {
	walk, ok := l.errorTreeFunc("errIs", "target error", "target", n, func(self string) string {
		return fmt.Sprintf("\tif %s.SameError(e, target) { return true }\n", hostName) + l.errorCases("Is", func(string) string {
			return "if v.Is(target) { return true }"
		})
	})
	if !ok {
		return
	}
	name, h := helperName("errorsIs", walk)
	l.addHelper(name, h, fmt.Sprintf("func %s(err, target error) bool {\n\tif err == nil || target == nil { return err == nil && target == nil }\n\treturn %s(%s.Inner(err), target)\n}",
		name, walk, hostName))
	n.Fun = ident(name, n.Pos())
}

// errorsAs replaces a call of errors.As.
func (l *lowerer) errorsAs(n *ast.CallExpr) {
	p, ok := l.typeOf(n.Args[1]).Underlying().(*types.Pointer)
	if !ok || l.isStandardInterface(p.Elem()) {
		return // the target is a standard interface, which compiled Go types implement
	}
	if l.isLostStruct(p.Elem()) { // yaegi cannot get a struct back out of an error
		l.refuse(n.Args[1].Pos(), "errors.As for a struct", whyLost)
		return
	}
	if !l.isGlobal(p) {
		l.refuse(n.Pos(), "errors.As for this type", cannotRun)
		return
	}
	text := l.typeSource(p.Elem())
	test := fmt.Sprintf("\tfound, ok := %s.(%s)\n\tif ok { *target = found; return true }\n", l.assertedOperand("e", p.Elem()), text)
	l.omitTags(p) // a method As gets the target in an any, without a tag
	if l.isCellInterface(p.Elem()) {
		is, ok := l.assertFunc("is", anyType, p.Elem(), n.Pos())
		if !ok {
			return
		}
		test = fmt.Sprintf("\tfound, ok := %s(e)\n\tif ok { *target = found; return true }\n", is)
	}
	walk, ok := l.errorTreeFunc("errAs", "target *"+text, "target", n, func(self string) string {
		return test + l.errorCases("As", func(string) string { return "if v.As(target) { return true }" })
	})
	if !ok {
		return
	}
	n.Args[0] = hostCall("Inner", n.Args[0])
	n.Fun = ident(walk, n.Pos())
}

// errorsUnwrap replaces a call of errors.Unwrap.
func (l *lowerer) errorsUnwrap(n *ast.CallExpr) {
	if !l.checkErrorTypes(n) {
		return
	}
	cases := l.errorCases("Unwrap", func(result string) string {
		if result != "error" {
			return "return nil"
		}
		return "return v.Unwrap()"
	})
	name, h := helperName("errorsUnwrap", cases)
	l.addHelper(name, h, fmt.Sprintf("func %s(err error) error {\n\te := %s.Inner(err)\n%s\treturn %s.Unwrap(err)\n}", name, hostName, cases, hostName))
	n.Fun = ident(name, n.Pos())
}

// errorTreeFunc generates a function that tests an error and all errors that it wraps, depth first,
// and returns the function's name. In the generated code, e is the error as yaegi represents it, in
// an empty interface. The function has one more parameter: param declares it, and arg passes it on.
// The callback test returns the code that tests e itself.
func (l *lowerer) errorTreeFunc(what, param, arg string, n *ast.CallExpr, test func(self string) string) (string, bool) {
	if !l.checkErrorTypes(n) {
		return "", false
	}
	body := func(self string) string {
		next := l.errorCases("Unwrap", func(result string) string {
			if result == "error" {
				return fmt.Sprintf("return %s(%s.Inner(v.Unwrap()), %s)", self, hostName, arg)
			}
			return fmt.Sprintf("list := v.Unwrap()\n\t\tfor i := 0; i < len(list); i++ { if %s(%s.Inner(list[i]), %s) { return true } }\n\t\treturn false", self, hostName, arg)
		})
		return fmt.Sprintf("\tif e == nil { return false }\n%s%s\tlinks := %s.Links(e)\n\tfor i := 0; i < len(links); i++ { if %s(links[i], %s) { return true } }\n\treturn false\n",
			test(self), next, hostName, self, arg)
	}
	// The function calls itself, but its name is a hash of its body. So hash the body with a
	// placeholder for the name.
	name, h := helperName(what, param, body("self"))
	l.addHelper(name, h, fmt.Sprintf("func %s(e interface{}, %s) bool {\n%s}", name, param, body(name)))
	return name, l.err == nil
}

// errorCases generates a test for each of the cell's pointer types that are errors and have the
// given method. The callback do returns the statement for a type, depending on the method's result
// type.
func (l *lowerer) errorCases(method string, do func(result string) string) string {
	var b strings.Builder
	for _, t := range l.methodTypes() {
		result := l.errorMethodResult(t, method)
		if _, isPtr := t.(*types.Pointer); !isPtr || result == "" {
			continue
		}
		fmt.Fprintf(&b, "\t{\n\tv, is := %s.(%s)\n\t_ = v\n\tif is {\n\t\t%s\n\t}\n\t}\n", l.assertedOperand("e", t), l.typeSource(t), do(result))
	}
	return b.String()
}

// errorMethodResult returns the result type of a method that package errors looks for. It returns
// "" if t is no error or does not have the method.
func (l *lowerer) errorMethodResult(t types.Type, method string) string {
	ms := types.NewMethodSet(t)
	m := ms.Lookup(l.pkg, method)
	if m == nil || ms.Lookup(l.pkg, "Error") == nil {
		return ""
	}
	sig, ok := m.Obj().Type().(*types.Signature)
	if !ok || sig.Results().Len() != 1 {
		return ""
	}
	params := map[string]string{"Unwrap": "", "Is": "error", "As": "any"}[method]
	have := ""
	if sig.Params().Len() == 1 {
		have = sig.Params().At(0).Type().String()
		if isEmptyInterface(sig.Params().At(0).Type()) {
			have = "any"
		}
	}
	result := sig.Results().At(0).Type().String()
	// The signature must be Is(error) bool, As(any) bool, or Unwrap with error or []error.
	if have != params || method == "Unwrap" != (result == "error" || result == "[]error") || method != "Unwrap" && result != "bool" {
		return ""
	}
	return result
}

// checkErrorTypes refuses the use of package errors if yaegi would lose a type of the cell that has
// one of errorMethods.
func (l *lowerer) checkErrorTypes(n *ast.CallExpr) bool {
	for _, t := range l.methodTypes() {
		if _, isPtr := t.(*types.Pointer); isPtr {
			continue
		}
		for _, m := range errorMethods {
			if l.errorMethodResult(t, m) != "" {
				l.refuse(n.Pos(), "package errors with "+l.typeSource(t)+", whose method "+m+" is not one of a pointer", whyLost)
				return false
			}
		}
	}
	return true
}
