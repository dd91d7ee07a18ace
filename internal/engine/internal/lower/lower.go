package lower

import (
	"encoding/hex"
	"go/ast"
	"go/token"
	"go/types"
	"strconv"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// lowerer rewrites type-checked code so that yaegi executes it correctly, or refuses it. It
// modifies the tree: first the expressions, while every node still has its type, then the
// statements, from the innermost outwards.
type lowerer struct {
	fset        *token.FileSet
	info        *types.Info
	pkg         *types.Package
	imports     map[string]string // local name → path
	at          token.Pos         // the place that is being lowered
	err         error
	temps       int                     // number of temporary variables so far
	types       map[ast.Expr]types.Type // types of generated expressions
	helpers     []Def                   // generated functions that lowered code calls
	helperAdded map[string]bool         // names in helpers
	// The lowered code depends on helpers or on other facts of this unit, so it must not be cached.
	usesHelpers bool
	usesTags    bool                      // whether the current unit makes or reads tags
	untagged    map[string]bool           // names of the types whose values can lack a tag
	skipping    map[*ast.SwitchStmt]bool  // switches of which yaegi would not compute an operand
	recoverers  map[*types.Var]bool       // variables and fields with a function literal that calls recover
	immediate   map[*ast.FuncLit]bool     // generated literals that are called at once, and so capture nothing
	unboxed     map[ast.Expr]bool         // operands that enter an empty interface without a box
	tagged      map[string][]types.Type   // types that enter empty interfaces, by name
	refusals    []string                  // calls of the host that refuse the cell before it runs
	unseenKeys  []string                  // places of the map keys that the host cannot examine
	keptFormats map[ast.Expr]string       // format with side effects → variable with its value
	definedFrom map[types.Type]types.Type // after "type B A": B → A
	declared    []types.Type              // cached result of declaredTypes
	isLoaded    func(name string) bool    // reports whether a type of the package is loaded into the engine
}

// lowerDecl lowers a declaration.
func (l *lowerer) lowerDecl(n ast.Decl) error {
	if g, ok := n.(*ast.GenDecl); ok && g.Tok == token.CONST {
		return nil // constants are replaced by their values where they are used
	}
	l.skipping = map[*ast.SwitchStmt]bool{}
	l.recoverers = map[*types.Var]bool{}
	l.immediate = map[*ast.FuncLit]bool{}
	l.isolateResults(n)
	l.separateDelayedArguments(n)
	l.simplify(n)
	captured := l.capturedVars(n, l.immediate)
	l.copyIntoInterfaces(n)
	astutil.Apply(n, l.foldConstant, l.lowerExpr)
	l.lowerStmts(n, captured)
	l.guardConditions(n)
	l.encloseResults(n)
	encloseLabels(n)
	isolateFuncLits(n)
	return l.err
}

func (l *lowerer) refuse(pos token.Pos, what, why string) {
	if l.err == nil {
		l.err = &RefusedError{What: what, Why: why, Pos: pos}
	}
}

func (l *lowerer) typeOf(x ast.Expr) types.Type {
	if t := l.types[x]; t != nil {
		return t
	}
	return l.info.TypeOf(x)
}

func (l *lowerer) setType(x ast.Expr, t types.Type) {
	if l.types == nil {
		l.types = map[ast.Expr]types.Type{}
	}
	l.types[x] = t
}

// newTemp returns a new variable name.
func (l *lowerer) newTemp(pos token.Pos) *ast.Ident {
	l.temps++
	return &ast.Ident{Name: gosrc.Reserved + "t" + strconv.Itoa(l.temps), NamePos: pos}
}

func ident(name string, pos token.Pos) *ast.Ident { return &ast.Ident{Name: name, NamePos: pos} }

func define(lhs *ast.Ident, rhs ast.Expr) ast.Stmt {
	return &ast.AssignStmt{Lhs: []ast.Expr{lhs}, TokPos: lhs.Pos(), Tok: token.DEFINE, Rhs: []ast.Expr{rhs}}
}

func assign(lhs, rhs ast.Expr) ast.Stmt {
	return &ast.AssignStmt{Lhs: []ast.Expr{lhs}, TokPos: lhs.Pos(), Tok: token.ASSIGN, Rhs: []ast.Expr{rhs}}
}

func copyIdent(id *ast.Ident) *ast.Ident { return &ast.Ident{Name: id.Name, NamePos: id.NamePos} }

// capturedVars returns the variables that function literals capture, and those whose address is
// taken: a pointer keeps a variable alive after its iteration, too. The skipped literals capture
// nothing.
func (l *lowerer) capturedVars(n ast.Node, skipped map[*ast.FuncLit]bool) map[types.Object]bool {
	out := map[types.Object]bool{}
	for n := range ast.Preorder(n) {
		if v := l.rootVar(l.addressed(n)); v != nil {
			out[v] = true
		}
		lit, ok := n.(*ast.FuncLit)
		if !ok || skipped[lit] {
			continue
		}
		ast.Inspect(lit.Body, func(m ast.Node) bool {
			if id, ok := m.(*ast.Ident); ok {
				v, isVariable := l.info.Uses[id].(*types.Var)
				declaredOutside := isVariable && (v.Pos() < lit.Pos() || v.Pos() > lit.End())
				if declaredOutside && !v.IsField() {
					out[v] = true
				}
			}
			return true
		})
	}
	return out
}

// addressed returns the operand whose address a node takes, or nil. Slices of arrays and methods of
// pointers do that too.
func (l *lowerer) addressed(n ast.Node) ast.Expr {
	switch n := n.(type) {
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			return n.X
		}
	case *ast.SliceExpr:
		if _, isArray := l.underlying(n.X).(*types.Array); isArray {
			return n.X
		}
	case *ast.SelectorExpr:
		sel := l.info.Selections[n]
		if sel == nil || sel.Kind() != types.MethodVal {
			return nil
		}
		_, isPointer := l.underlying(n.X).(*types.Pointer)
		_, wantsPointer := sel.Obj().(*types.Func).Signature().Recv().Type().(*types.Pointer)
		if wantsPointer && !isPointer {
			return n.X
		}
	}
	return nil
}

// rootVar returns the variable that an expression is, or of which it is a field or an element. It
// returns nil for others.
func (l *lowerer) rootVar(x ast.Expr) *types.Var {
	switch x := ast.Unparen(x).(type) {
	case *ast.SelectorExpr:
		return l.rootVar(x.X)
	case *ast.IndexExpr:
		return l.rootVar(x.X)
	case *ast.Ident:
		v, _ := l.info.Uses[x].(*types.Var)
		return v
	}
	return nil
}

// helperName returns the name and hash of a generated function.
func helperName(what string, parts ...string) (string, [16]byte) {
	h := gosrc.HashOf(append([]string{what}, parts...)...)
	return gosrc.Reserved + what + "_" + hex.EncodeToString(h[:5]), h
}

// addHelper adds a generated function that lowered code calls.
func (l *lowerer) addHelper(name string, h [16]byte, code string) {
	l.usesHelpers = true
	if l.helperAdded == nil {
		l.helperAdded = map[string]bool{}
	}
	if !l.helperAdded[name] {
		l.helperAdded[name] = true
		l.helpers = append(l.helpers, Def{Key: name, Hash: h, Code: code})
	}
}

// callHelper replaces a call by a call of a generated function.
func (l *lowerer) callHelper(cur *astutil.Cursor, n *ast.CallExpr, name string) {
	out := &ast.CallExpr{Fun: ident(name, n.Pos()), Lparen: n.Pos(), Args: n.Args, Ellipsis: n.Ellipsis, Rparen: n.Rparen}
	l.setType(out, l.info.TypeOf(n))
	cur.Replace(out)
}

func callFunc(fn string, x ast.Expr, pos token.Pos) ast.Expr {
	return &ast.CallExpr{Fun: ident(fn, pos), Lparen: pos, Args: []ast.Expr{x}, Rparen: pos}
}
