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

// openers maps functions of the packages json and template to the function of the host that
// prepares their operand.
var openers = map[string]string{
	"encoding/json.Marshal": "Encoded", "encoding/json.MarshalIndent": "Encoded", "encoding/json.Encoder.Encode": "Encoded",
	"encoding/json.Unmarshal": "Decoded", "encoding/json.Decoder.Decode": "Decoded",
	"text/template.Template.Execute": "Opened", "text/template.Template.ExecuteTemplate": "Opened",
}

// openBoxes passes an operand that can hold boxes through a function of the host, which takes the
// values out. The parameter use names that function: "Printed" for package fmt, or a value of
// openers. Further texts, such as the verb, are arguments for the host's check of the operand.
func (l *lowerer) openBoxes(x ast.Expr, use string, texts ...string) ast.Expr {
	if use == "Encoded" && l.isStandardInterface(l.typeOf(x)) {
		l.doubtWrapper(&x, "DoubtEncoded")
	}
	if l.needsTag(l.typeOf(x)) && l.hasDoubtfulField(l.typeOf(x), use, map[types.Type]bool{}) {
		l.tagOperand(&x)
		l.showToHost(&x, "Doubt"+use, texts...)
		return callFunc(l.operandFunc(use), x, x.Pos())
	}
	// After "type D time.Duration", yaegi gives D the methods of time.Duration.
	if l.borrowsMethods(l.typeOf(x), map[types.Type]bool{}) {
		l.tagOperand(&x)
	}
	if !l.holdsBox(l.typeOf(x), map[types.Type]bool{}) {
		return x
	}
	l.doubtText(&x, use, texts...)
	return callFunc(l.operandFunc(use), x, x.Pos())
}

// hasDoubtfulField reports whether t contains a field that the host must examine before the given
// use, because compiled code could treat it wrongly. Package fmt would call the methods of an
// unexported field. Package json would miss the method IsZero, and the methods of map keys.
func (l *lowerer) hasDoubtfulField(t types.Type, use string, seen map[types.Type]bool) bool {
	isDoubtful := func(s *types.Struct, i int) bool {
		field := s.Field(i)
		if use == "Encoded" {
			return strings.Contains(s.Tag(i), "omitzero") && hasMethod(types.NewPointer(withoutPointer(field.Type())), "IsZero")
		}
		return use == "Printed" && !field.Exported() && l.mayHaveCompiledText(field.Type(), map[types.Type]bool{})
	}
	isJSON := use == "Encoded" || use == "Decoded"
	if m, ok := t.Underlying().(*types.Map); ok && isJSON && l.needsTag(m.Key()) {
		if key := types.NewPointer(m.Key()); hasMethod(key, "MarshalText") || hasMethod(key, "UnmarshalText") {
			return true
		}
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for i := range s.NumFields() {
			if isDoubtful(s, i) {
				return true
			}
		}
	}
	seen[t] = true
	return slices.ContainsFunc(partTypes(t), func(part types.Type) bool {
		return !seen[part] && l.needsTag(part) && l.hasDoubtfulField(part, use, seen)
	})
}

// mayHaveCompiledText reports whether a value of type t can contain a value that compiled code
// prints with a method.
func (l *lowerer) mayHaveCompiledText(t types.Type, seen map[types.Type]bool) bool {
	hasText := !l.needsTag(t) && slices.ContainsFunc([]string{"String", "Error", "Format"}, func(name string) bool { return hasMethod(t, name) })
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

// operandFunc returns the name of a generated function that passes its argument through a function
// of the host.
func (l *lowerer) operandFunc(use string) string {
	find := l.methodFinder(token.NoPos)
	name, h := helperName("open", use)
	l.addHelper(name, h, "func "+name+"(x interface{}) interface{} { v := "+hostName+"."+use+"(x, "+find.Name+"); return v }")
	return name
}

// methodFinder returns a generated function that returns a method of a boxed value. Yaegi finds
// such a method by its name alone, and the result has the method's own signature.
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
func (l *lowerer) holdsBox(t types.Type, seen map[types.Type]bool) bool {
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
func (l *lowerer) compareBoxes(n *ast.BinaryExpr) {
	x, y := l.typeOf(n.X), l.typeOf(n.Y)
	bothEmpty := isEmptyInterface(x) && isEmptyInterface(y)
	if !bothEmpty && !l.comparesWithForm(x, y) && !l.comparesWithForm(y, x) {
		return
	}
	l.compareAt(n, "SameBoxes")
}

// compareParts lets the host compare two structs or arrays with empty interfaces inside.
func (l *lowerer) compareParts(n *ast.BinaryExpr) {
	if hasEmptyPart(l.typeOf(n.X)) && hasEmptyPart(l.typeOf(n.Y)) && len(l.declaredTypes()) > 0 {
		l.compareAt(n, "SameParts")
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
		return slices.ContainsFunc(slices.Collect(u.Fields()), func(f *types.Var) bool { return isOrHas(f.Type()) })
	}
	return false
}

// compareAt replaces a comparison by a function of the host that also receives the position of the
// comparison, for its errors.
func (l *lowerer) compareAt(n *ast.BinaryExpr, function string) {
	l.usesTags = true
	call := function + "(a, b, at)"
	name, h := helperName("equal", call)
	l.addHelper(name, h, "func "+name+"(a, b interface{}, at string) bool { same := "+hostName+"."+call+"; return same }")
	pos := n.X.Pos()
	l.compareByCall(n, &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Args: []ast.Expr{n.X, n.Y, l.place(n.OpPos)}, Rparen: pos})
}
