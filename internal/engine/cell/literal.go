package cell

import (
	"encoding/hex"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// LiteralPrefix begins the names of declarations that store function literals.
const LiteralPrefix = Reserved + "lit_"

// literalReturn stands between the parameters and the literal in the source of such a declaration.
const literalReturn = ") any { return "

// IsLiteral reports whether a declaration stores a function literal.
func IsLiteral(name string) bool { return strings.HasPrefix(name, LiteralPrefix) }

// Literal stores a function literal of a cell's statements as a declaration, so that the function
// can be rebuilt after the cell has ended. The declaration is a function that returns the literal.
// Its parameters are the variables that the literal captures, in a fixed order. Literals with the
// same source and captured variables share one declaration. For example, a literal that captures
// the local variable n becomes
//
//	func __lit_HASH(n int) any { return func() int { return n } }
type Literal struct {
	Name    string            // LiteralPrefix and a hash
	Source  string            // source of the declaration
	Imports map[string]string // imports that it needs and the namespace does not have: local name → path
	Refused string            // why the literal cannot be stored, or ""
}

// Decl returns the literal as a declaration of a namespace. All such declarations have the ordinal
// 0, so they come first.
func (l *Literal) Decl() Decl { return Decl{Key: l.Name, Kind: KindFunc, Source: l.Source} }

// findLiterals describes the outermost function literals in the code that the unit runs once.
func (cc *checkedCell) findLiterals() map[*ast.FuncLit]*Literal {
	literals := map[*ast.FuncLit]*Literal{}
	find := func(n ast.Node) bool {
		if lit, ok := n.(*ast.FuncLit); ok {
			literals[lit] = cc.describeLiteral(lit)
			return false
		}
		return true
	}
	for _, s := range cc.cellFunc.Body.List {
		ast.Inspect(s, find)
	}
	for _, f := range cc.runOnce {
		ast.Inspect(f, find)
	}
	return literals
}

// describeLiteral returns the declaration that stores a function literal.
func (cc *checkedCell) describeLiteral(lit *ast.FuncLit) *Literal {
	src, ok := cc.sourceText(lit)
	if !ok {
		return &Literal{Refused: "its source is not known"}
	}
	captured, err := cc.capturedVars(lit)
	if err != nil {
		return &Literal{Refused: err.Error()}
	}
	imports := maps.Clone(cc.after.Imports)
	var params []string
	for _, v := range captured {
		if HasImportedType(v.Type()) {
			return &Literal{Refused: fmt.Sprintf("it uses the variable %s, whose type another namespace declares", v.Name())}
		}
		text, err := typeExpr(v.Type(), cc.pkg, cc.after, imports)
		if err != nil {
			return &Literal{Refused: fmt.Sprintf("it uses the variable %s: %v", v.Name(), err)}
		}
		params = append(params, v.Name()+" "+text)
	}
	// Keep only the imports that typeExpr has added.
	maps.DeleteFunc(imports, func(n, _ string) bool { return cc.after.Imports[n] != "" })
	// If the literal means the old variable of a name that the cell declares again, its source must
	// reach that variable through a captured pointer: x becomes (*__was_x).
	src = throughPointers(src, lit.Pos(), cc.capturedUses, capturedPrefix)
	stored := newLiteral(params, src+" }")
	stored.Imports = imports
	return stored
}

// newLiteral returns the Literal with the declaration "func NAME(params) any { return tail". The
// parameter tail has the function literal and the closing brace.
func newLiteral(params []string, tail string) *Literal {
	rest := "(" + strings.Join(params, ", ") + literalReturn + tail
	h := gosrc.HashOf("literal", rest)
	name := LiteralPrefix + hex.EncodeToString(h[:8])
	return &Literal{Name: name, Source: "func " + name + rest}
}

// withCaptured returns the stored literal d with further captured variables. The map varTypes has
// the source of their types.
func withCaptured(d *Decl, vars []string, varTypes map[string]string) *Literal {
	head, tail, _ := strings.Cut(d.Source, literalReturn)
	var params []string
	if _, captured, _ := strings.Cut(head, "("); captured != "" {
		params = append(params, captured)
	}
	for _, name := range vars {
		params = append(params, name+" "+varTypes[name])
	}
	return newLiteral(params, tail)
}

// capturedVars lists the variables from outside the literal that it uses, in the order of their
// first use. It returns an error if the literal uses types or constants that are declared inside a
// block.
func (cc *checkedCell) capturedVars(lit *ast.FuncLit) (captured []*types.Var, err error) {
	seen := map[types.Object]bool{}
	ast.Inspect(lit, func(n ast.Node) bool {
		id, ok := n.(*ast.Ident)
		if !ok || err != nil {
			return err == nil
		}
		obj := cc.info.Uses[id]
		if obj == nil || seen[obj] || obj.Pkg() != cc.pkg || !declaredAround(obj, lit, cc.pkg) {
			return true
		}
		seen[obj] = true
		switch obj := obj.(type) {
		case *types.Var:
			if !obj.IsField() {
				captured = append(captured, obj)
			}
		case *types.TypeName:
			err = fmt.Errorf("it uses the type %s, which is declared inside a block: declare it at top level", obj.Name())
		case *types.Const:
			err = fmt.Errorf("it uses the constant %s, which is declared inside a block: declare it at top level", obj.Name())
		}
		return true
	})
	return captured, err
}

// declaredAround reports whether an object is declared in the statements around a literal.
func declaredAround(o types.Object, lit *ast.FuncLit, pkg *types.Package) bool {
	if s := o.Parent(); s == nil || s == pkg.Scope() || s == types.Universe {
		return false
	}
	// A generated pointer to a redeclared variable is declared outside the literal, but can have a
	// position inside it.
	return strings.HasPrefix(o.Name(), capturedPrefix) || o.Pos() < lit.Pos() || o.Pos() >= lit.End()
}

// sourceText returns the source text of a node in the statements.
func (pc *parsedCell) sourceText(n ast.Node) (string, bool) {
	f := pc.compiler.fset.File(n.Pos())
	text, ok := pc.sources[f]
	if !ok {
		return "", false
	}
	from, to := f.Offset(n.Pos()), f.Offset(n.End())
	if from > to || to > len(text) {
		return "", false
	}
	return text[from:to], true
}

// keepSource stores the text of a parsed file for sourceText.
func (pc *parsedCell) keepSource(f *ast.File, text string) {
	if pc.compiler.target != VM { // only the vm stores function literals
		return
	}
	if pc.sources == nil {
		pc.sources = map[*token.File]string{}
	}
	pc.sources[pc.compiler.fset.File(f.Package)] = text
}
