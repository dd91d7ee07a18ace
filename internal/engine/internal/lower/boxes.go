package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// Yaegi keeps a value with methods in a box when it is in an empty interface or in an interface of
// the cell. Compiled code and the operator == would see the box, so this file lets the host open
// it. Operands reach the host through generated functions, because yaegi drops the box of a call's
// result when it calls compiled code.

// The functions of the host that take the values of an operand out of their boxes. Each has a check
// whose name begins with "Doubt", such as DoubtPrinted.
const (
	forPrinting = "Printed" // package fmt
	forEncoding = "Encoded" // json.Marshal and its like
	forDecoding = "Decoded" // json.Unmarshal and its like
	forTemplate = "Opened"  // package template
)

// hostOpeners maps functions of the packages json and template to the function of the host that
// prepares their operand.
var hostOpeners = map[string]string{
	"encoding/json.Marshal": forEncoding, "encoding/json.MarshalIndent": forEncoding, "encoding/json.Encoder.Encode": forEncoding,
	"encoding/json.Unmarshal": forDecoding, "encoding/json.Decoder.Decode": forDecoding,
	"text/template.Template.Execute": forTemplate, "text/template.Template.ExecuteTemplate": forTemplate,
}

// openBoxes passes an operand that can hold boxes through hostFunc, one of the constants above. The
// extra arguments, such as the verb, go to the host's check of the operand. An operand with a
// doubtful field goes through the check and hostFunc even if it holds no box.
func (l *lowerer) openBoxes(x ast.Expr, hostFunc string, extraArgs ...string) ast.Expr {
	if hostFunc == forEncoding && l.isStandardInterface(l.typeOf(x)) {
		l.doubtWrapper(&x, "DoubtEncoded")
	}
	if l.needsTag(l.typeOf(x)) && l.hasDoubtfulField(l.typeOf(x), hostFunc, seenTypes{}) {
		l.tagOperand(&x)
		l.showToHost(&x, "Doubt"+hostFunc, extraArgs...)
		return callFunc(l.hostOperandFunc(hostFunc), x, x.Pos())
	}
	// After "type D time.Duration", yaegi gives D the methods of time.Duration.
	if l.borrowsMethods(l.typeOf(x), seenTypes{}) {
		l.tagOperand(&x)
	}
	if !l.holdsBox(l.typeOf(x), seenTypes{}) {
		return x
	}
	l.doubtText(&x, hostFunc, extraArgs...)
	return callFunc(l.hostOperandFunc(hostFunc), x, x.Pos())
}

// hasDoubtfulField reports whether t contains a field that the host must examine before hostFunc
// opens it, because compiled code could treat it wrongly. Package fmt would call the methods of an
// unexported field. Package json would miss the method IsZero, and the methods of map keys.
func (l *lowerer) hasDoubtfulField(t types.Type, hostFunc string, seen seenTypes) bool {
	isDoubtfulField := func(s *types.Struct, i int) bool {
		field := s.Field(i)
		if hostFunc == forEncoding {
			return strings.Contains(s.Tag(i), "omitzero") && hasMethod(types.NewPointer(withoutPointer(field.Type())), "IsZero")
		}
		return hostFunc == forPrinting && !field.Exported() && l.mayHaveCompiledText(field.Type(), seenTypes{})
	}
	isJSON := hostFunc == forEncoding || hostFunc == forDecoding
	if m, ok := t.Underlying().(*types.Map); ok && isJSON && l.needsTag(m.Key()) {
		if key := types.NewPointer(m.Key()); hasMethod(key, "MarshalText") || hasMethod(key, "UnmarshalText") {
			return true
		}
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for i := range s.NumFields() {
			if isDoubtfulField(s, i) {
				return true
			}
		}
	}
	seen[t] = true
	return slices.ContainsFunc(partTypes(t), func(part types.Type) bool {
		return !seen[part] && l.needsTag(part) && l.hasDoubtfulField(part, hostFunc, seen)
	})
}

// mayHaveCompiledText reports whether a value of type t can contain a value that compiled code
// prints with a method.
func (l *lowerer) mayHaveCompiledText(t types.Type, seen seenTypes) bool {
	isCompiled := !l.needsTag(t)
	hasText := isCompiled && (hasMethod(t, "String") || hasMethod(t, "Error") || hasMethod(t, "Format"))
	if hasText || types.IsInterface(t) {
		return true
	}
	seen[t] = true
	return slices.ContainsFunc(partTypes(t), func(part types.Type) bool { return !seen[part] && l.mayHaveCompiledText(part, seen) })
}

// partTypes returns the types of the keys, elements or fields of a type.
func partTypes(t types.Type) (list []types.Type) {
	switch u := t.Underlying().(type) {
	case *types.Map:
		return []types.Type{u.Key(), u.Elem()}
	case interface{ Elem() types.Type }:
		return []types.Type{u.Elem()}
	case *types.Struct:
		for f := range u.Fields() {
			list = append(list, f.Type())
		}
	}
	return list
}

// hostOperandFunc returns the name of a generated function that passes its argument through a
// function of the host.
func (l *lowerer) hostOperandFunc(hostFunc string) string {
	find := l.methodFinder(token.NoPos)
	name, h := helperName("open", hostFunc)
	l.addHelper(name, h, "func "+name+"(x interface{}) interface{} { v := "+hostName+"."+hostFunc+"(x, "+find.Name+"); return v }")
	return name
}

// methodFinder returns a generated function with which the host gets a method of a boxed value.
// Yaegi finds such a method by its name alone, and the result has the method's own signature:
//
//	func(v anyMethods, name string, found func(any)) { if name == "Error" { found(v.Error) }; … }
func (l *lowerer) methodFinder(pos token.Pos) *ast.Ident {
	// The generated interface declares each method without parameters, because only the name
	// counts.
	methods, cases := "", ""
	for _, m := range []string{"Error", "String", "Format", "GoString", "MarshalJSON", "MarshalText", "UnmarshalJSON", "UnmarshalText"} {
		methods += m + "(); "
		cases += "if name == " + strconv.Quote(m) + " { found(v." + m + ") }; "
	}
	name, h := helperName("method", cases)
	iface := gosrc.Reserved + "anyMethods"
	l.addHelper(name, h, "type "+iface+" interface { "+methods+"}\nfunc "+name+"(v "+iface+", name string, found func(interface{})) { "+cases+"}")
	return ident(name, pos)
}

// holdsBox reports whether a value of type t can contain a box. Types of other packages are not
// searched.
func (l *lowerer) holdsBox(t types.Type, seen seenTypes) bool {
	if t == nil || seen[t] {
		return false
	}
	seen[t] = true
	if n, ok := types.Unalias(t).(*types.Named); ok && n.Obj().Pkg() != l.pkg {
		return false
	}
	switch u := t.Underlying().(type) {
	case *types.Map:
		return l.holdsBox(u.Key(), seen) || l.holdsBox(u.Elem(), seen)
	case *types.Interface:
		return true
	case *types.Chan:
		return false
	case interface{ Elem() types.Type }:
		return l.holdsBox(u.Elem(), seen)
	case *types.Struct:
		for f := range u.Fields() {
			if l.holdsBox(f.Type(), seen) {
				return true
			}
		}
	}
	return false
}

// compareBoxes lets the host compare two empty interfaces. It does the same for an empty interface
// and a value whose type has the form of a declared type, such as int after "type C int".
func (l *lowerer) compareBoxes(comparison *ast.BinaryExpr) {
	x, y := l.typeOf(comparison.X), l.typeOf(comparison.Y)
	bothEmpty := isEmptyInterface(x) && isEmptyInterface(y)
	if !bothEmpty && !l.comparesWithForm(x, y) && !l.comparesWithForm(y, x) {
		return
	}
	l.compareWithPosition(comparison, "SameBoxes")
}

// compareParts lets the host compare two structs or arrays with empty interfaces inside.
func (l *lowerer) compareParts(comparison *ast.BinaryExpr) {
	if hasEmptyPart(l.typeOf(comparison.X)) && hasEmptyPart(l.typeOf(comparison.Y)) && len(l.declaredTypes()) > 0 {
		l.compareWithPosition(comparison, "SameParts")
	}
}

// hasEmptyPart reports whether t is a struct or an array whose comparison compares empty
// interfaces.
func hasEmptyPart(t types.Type) bool {
	if t == nil {
		return false
	}
	isOrHas := func(part types.Type) bool { return isEmptyInterface(part) || hasEmptyPart(part) }
	switch u := t.Underlying().(type) {
	case *types.Array:
		return isOrHas(u.Elem())
	case *types.Struct:
		return anyVarType(u.Fields(), isOrHas)
	}
	return false
}

// compareWithPosition replaces a comparison by a function of the host that also receives the
// position of the comparison, for its errors.
func (l *lowerer) compareWithPosition(comparison *ast.BinaryExpr, function string) {
	l.usesTags = true
	call := function + "(a, b, at)"
	name, h := helperName("equal", call)
	l.addHelper(name, h, "func "+name+"(a, b interface{}, at string) bool { same := "+hostName+"."+call+"; return same }")
	pos := comparison.X.Pos()
	l.compareByCall(comparison, callAt(pos, name, comparison.X, comparison.Y, l.positionLiteral(comparison.OpPos)))
}
