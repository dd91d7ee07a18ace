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

// errorsIs replaces a call of errors.Is. In the generated code, the host function Inner takes the
// value out of an error, as errorTreeFunc needs it.
func (l *lowerer) errorsIs(call *ast.CallExpr) {
	walk, ok := l.errorTreeFunc("errIs", "target error", call, func() string {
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
	call.Fun = ident(name, call.Pos())
}

// errorsAs replaces a call of errors.As.
func (l *lowerer) errorsAs(call *ast.CallExpr) {
	pointer, ok := l.typeOf(call.Args[1]).Underlying().(*types.Pointer)
	if !ok || l.isStandardInterface(pointer.Elem()) {
		return // the target is a standard interface, which compiled Go types implement
	}
	if l.isLostStruct(pointer.Elem()) { // yaegi cannot get a struct back out of an error
		l.refuse(call.Args[1].Pos(), "errors.As for a struct", whyLost)
		return
	}
	if !l.isWritableAtTopLevel(pointer) {
		l.refuse(call.Pos(), "errors.As for this type", cannotRun)
		return
	}
	text := l.typeSource(pointer.Elem())
	test := fmt.Sprintf("\tfound, ok := %s.(%s)\n\tif ok { *target = found; return true }\n", l.assertedOperand("e", pointer.Elem()), text)
	l.omitTags(pointer) // a method As gets the target in an any, without a tag
	if l.isCellInterface(pointer.Elem()) {
		assert, ok := l.assertFunc(assertCommaOK, anyType, pointer.Elem(), call.Pos())
		if !ok {
			return
		}
		test = fmt.Sprintf("\tfound, ok := %s(e)\n\tif ok { *target = found; return true }\n", assert)
	}
	walk, ok := l.errorTreeFunc("errAs", "target *"+text, call, func() string {
		return test + l.errorCases("As", func(string) string { return "if v.As(target) { return true }" })
	})
	if !ok {
		return
	}
	call.Args[0] = hostCall("Inner", call.Args[0])
	call.Fun = ident(walk, call.Pos())
}

// errorsUnwrap replaces a call of errors.Unwrap.
func (l *lowerer) errorsUnwrap(call *ast.CallExpr) {
	if !l.checkErrorTypes(call) {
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
	call.Fun = ident(name, call.Pos())
}

// errorTreeFunc generates a function that tests an error and all errors that it wraps, depth first.
// It reports false if the cell is refused. In the generated code, e is the error as yaegi
// represents it, in an empty interface, and targetParam declares the second parameter, whose name
// is target. The callback test returns the code that tests e itself.
func (l *lowerer) errorTreeFunc(prefix, targetParam string, call *ast.CallExpr, test func() string) (name string, ok bool) {
	if !l.checkErrorTypes(call) {
		return "", false
	}
	body := func(self string) string {
		// Follow the Unwrap methods of the cell's types.
		unwrapCases := l.errorCases("Unwrap", func(result string) string {
			if result == "error" {
				return fmt.Sprintf("return %s(%s.Inner(v.Unwrap()), target)", self, hostName)
			}
			return fmt.Sprintf("list := v.Unwrap()\n\t\tfor i := 0; i < len(list); i++ { if %s(%s.Inner(list[i]), target) { return true } }\n\t\treturn false", self, hostName)
		})
		// For any other error, the host lists the wrapped errors.
		followLinks := fmt.Sprintf("\tlinks := %s.Links(e)\n\tfor i := 0; i < len(links); i++ { if %s(links[i], target) { return true } }\n", hostName, self)
		return "\tif e == nil { return false }\n" + test() + unwrapCases + followLinks + "\treturn false\n"
	}
	// The function calls itself, but its name is a hash of its body. So hash the body with a
	// placeholder for the name.
	name, h := helperName(prefix, targetParam, body("self"))
	l.addHelper(name, h, fmt.Sprintf("func %s(e interface{}, %s) bool {\n%s}", name, targetParam, body(name)))
	return name, l.err == nil
}

// errorCases generates a test for each of the cell's pointer types that are errors and have the
// given method. The callback stmtFor gets the method's result type, and returns the statement that
// runs if e has the type. That statement finds the value in v.
func (l *lowerer) errorCases(method string, stmtFor func(result string) string) string {
	var b strings.Builder
	for _, t := range l.methodTypes() {
		result := l.errorMethodResult(t, method)
		if _, isPtr := t.(*types.Pointer); !isPtr || result == "" {
			continue
		}
		fmt.Fprintf(&b, "\t{\n\tv, is := %s.(%s)\n\t_ = v\n\tif is {\n\t\t%s\n\t}\n\t}\n", l.assertedOperand("e", t), l.typeSource(t), stmtFor(result))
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
	param := "" // type of the only parameter
	if sig.Params().Len() == 1 {
		param = sig.Params().At(0).Type().String()
		if isEmptyInterface(sig.Params().At(0).Type()) {
			param = "any"
		}
	}
	result := sig.Results().At(0).Type().String()
	matches := false
	switch method {
	case "Is":
		matches = param == "error" && result == "bool"
	case "As":
		matches = param == "any" && result == "bool"
	case "Unwrap":
		matches = param == "" && (result == "error" || result == "[]error")
	}
	if !matches {
		return ""
	}
	return result
}

// checkErrorTypes refuses a call of package errors, and reports false, if an error type of the cell
// has one of errorMethods with a value receiver. Yaegi would lose such a type inside an error.
func (l *lowerer) checkErrorTypes(call *ast.CallExpr) bool {
	for _, t := range l.methodTypes() {
		if _, isPtr := t.(*types.Pointer); isPtr {
			continue
		}
		for _, m := range errorMethods {
			if l.errorMethodResult(t, m) != "" {
				l.refuse(call.Pos(), "package errors with "+l.typeSource(t)+", whose method "+m+" is not one of a pointer", whyLost)
				return false
			}
		}
	}
	return true
}
