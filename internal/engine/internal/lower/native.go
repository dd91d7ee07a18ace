package lower

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// Compiled Go code sees values of a cell's types without type names, and without the methods of
// nested values. This file rewrites or refuses calls that would show the difference. printing.go
// has the calls of formatting functions.

// scanners lists the scanning functions of fmt that have an input.
var scanners = []string{"Sscan", "Sscanf", "Sscanln", "Fscan", "Fscanf", "Fscanln"}

// reflectedArgIndex maps functions that inspect a value by reflection to the argument index of that
// value.
var reflectedArgIndex = map[string]int{
	"encoding/json.Marshal": 0, "encoding/json.MarshalIndent": 0, "encoding/json.Unmarshal": 1,
	"encoding/json.Encoder.Encode": 0, "encoding/json.Decoder.Decode": 0,
	"text/template.Template.Execute": 1, "text/template.Template.ExecuteTemplate": 2,
	"farm.Result": 1,
}

// lowerPackageCall rewrites or refuses the call of a function or method of compiled code.
func (l *lowerer) lowerPackageCall(call *ast.CallExpr, sel *ast.SelectorExpr) {
	f, ok := l.info.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Pkg() == l.pkg {
		return
	}
	fullName := f.Pkg().Path() + "." + gosrc.MemberName(f)
	if i, ok := reflectedArgIndex[fullName]; ok && i < len(call.Args) {
		l.refuseMisread(fullName, call.Args[i])
		if hostFunc := hostOpeners[fullName]; hostFunc != "" {
			call.Args[i] = l.openBoxes(call.Args[i], hostFunc)
			return
		}
	}
	if f.Pkg().Path() == "farm" {
		l.checkFarmCall(call, fullName)
	}
	if f.Pkg().Path() == "fmt" && slices.Contains(scanners, f.Name()) {
		l.lowerScanners(call, f)
	}
	l.untagOperands(call, f)
	if printer, ok := l.printerOf(call); ok {
		l.lowerFormatCall(call, printer)
	}
	switch fullName {
	case "reflect.DeepEqual":
		l.refuseDeepEqual(call)
	case "text/template.Template.Funcs": // the template passes fields to these functions
		// Values of any type can then be in an empty interface without a tag.
		l.omitTagsNamed(everyType)
	case "errors.As":
		l.errorsAs(call)
	case "errors.Is":
		l.errorsIs(call)
	case "errors.Unwrap":
		l.errorsUnwrap(call)
	case "errors.Join": // the host makes each operand an error that compiled code recognizes
		for i, arg := range call.Args {
			if !call.Ellipsis.IsValid() && !l.info.Types[arg].IsNil() {
				call.Args[i] = hostCall("Err", arg)
			}
		}
	}
}

// needsEachArgument reports whether lowerPackageCall examines or replaces single arguments of a
// compiled function.
func needsEachArgument(f *types.Func) bool {
	fullName := f.Pkg().Path() + "." + gosrc.MemberName(f)
	_, isReflected := reflectedArgIndex[fullName]
	return isReflected || f.Pkg().Path() == "errors" || fullName == "reflect.DeepEqual"
}

// checkFarmCall examines the operands of a function of package farm. Such a function can fill the
// interfaces behind a pointer with values that have no tags.
func (l *lowerer) checkFarmCall(call *ast.CallExpr, fullName string) {
	for _, arg := range call.Args {
		if fullName == "farm.Input" {
			l.refuseMisread(fullName, arg)
		}
		if p, ok := l.underlying(arg).(*types.Pointer); ok && l.holdsInterface(p, seenTypes{}) {
			l.omitTagsNamed(everyType)
		}
	}
}

// refuseMisread refuses an argument of a function that inspects it by reflection if the function
// would see something else than the cell's type.
func (l *lowerer) refuseMisread(fullName string, arg ast.Expr) {
	// Only a template can call any method of its operand.
	isTemplate := strings.HasPrefix(fullName, "text/")
	if why := l.misreadReason(l.typeOf(arg), isTemplate, seenTypes{}); why != "" {
		l.refuse(arg.Pos(), fullName+" of this type", why)
	}
}

// refuseDeepEqual refuses calls of reflect.DeepEqual unless both operands have the same static type
// without interfaces. Values in interfaces have lost their types.
func (l *lowerer) refuseDeepEqual(call *ast.CallExpr) {
	x, y := l.typeOf(call.Args[0]), l.typeOf(call.Args[1])
	why := ""
	switch {
	case x == nil || y == nil || !types.Identical(types.Default(x), types.Default(y)):
		why = "of values of two types"
	case l.holdsInterface(x, seenTypes{}):
		why = "of values with interfaces inside"
	}
	if why != "" {
		l.refuse(call.Pos(), "reflect.DeepEqual "+why, "the engine yaegi does not keep the types of the cell: compare the parts of the values")
	}
}

// holdsInterface reports whether a type contains an interface. An untyped nil counts as an
// interface.
func (l *lowerer) holdsInterface(t types.Type, seen seenTypes) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	holds := func(t types.Type) bool { return l.holdsInterface(t, seen) }
	switch u := t.Underlying().(type) {
	case *types.Interface:
		return true
	case *types.Basic:
		return u.Kind() == types.UntypedNil
	case *types.Pointer:
		return holds(u.Elem())
	case *types.Slice:
		return holds(u.Elem())
	case *types.Array:
		return holds(u.Elem())
	case *types.Map:
		return holds(u.Key()) || holds(u.Elem())
	case *types.Struct:
		for f := range u.Fields() {
			if holds(f.Type()) {
				return true
			}
		}
	}
	return false
}

// misreadReason explains why reflection would see a type wrongly. If anyMethodCounts is false, only
// methods for marshaling are such a reason. It returns "" if reflection sees it correctly.
func (l *lowerer) misreadReason(t types.Type, anyMethodCounts bool, seen seenTypes) string {
	if t == nil || seen[t] {
		return ""
	}
	seen[t] = true
	if n, ok := types.Unalias(t).(*types.Named); ok {
		if n.Obj().Pkg() != l.pkg {
			return ""
		}
		methods := types.NewMethodSet(types.NewPointer(n))
		for m := range methods.Methods() {
			switch m.Obj().Name() {
			case "MarshalJSON", "UnmarshalJSON", "MarshalText", "UnmarshalText":
				return "the engine yaegi hides the method " + m.Obj().Name() + " of " + n.Obj().Name()
			}
		}
		if anyMethodCounts && methods.Len() > 0 {
			return "the engine yaegi hides the methods of " + n.Obj().Name()
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Pointer:
		return l.misreadReason(u.Elem(), anyMethodCounts, seen)
	case *types.Slice:
		return l.misreadReason(u.Elem(), anyMethodCounts, seen)
	case *types.Array:
		return l.misreadReason(u.Elem(), anyMethodCounts, seen)
	case *types.Map:
		return l.misreadReason(u.Elem(), anyMethodCounts, seen)
	case *types.Struct:
		for f := range u.Fields() {
			if f.Embedded() {
				return "the engine yaegi does not show that " + f.Name() + " is embedded"
			}
			if !f.Exported() {
				return "the engine yaegi would show the unexported field " + f.Name()
			}
			if why := l.misreadReason(f.Type(), anyMethodCounts, seen); why != "" {
				return why
			}
		}
	}
	return ""
}
