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

// lowerer rewrites type-checked code so that yaegi executes it correctly, or refuses it. One
// lowerer serves all declarations of a cell, and modifies their trees in place. See lowerDecl for
// the passes.
type lowerer struct {
	// The type-checked cell.
	fset          *token.FileSet
	info          *types.Info
	pkg           *types.Package
	imports       map[string]string         // local name → path
	definedFrom   map[types.Type]types.Type // after "type B A": B → A
	isLoaded      func(name string) bool    // reports whether a type of the package is loaded into the engine
	declaredCache []types.Type              // result of declaredTypes

	// The progress of lowering.
	pos            token.Pos               // position of the node that is being lowered, for errors
	err            error                   // the first refusal
	tempCount      int                     // number of temporaries so far
	generatedTypes map[ast.Expr]types.Type // types of generated expressions, which info lacks

	// Facts about the current declaration, which one pass records for a later pass.
	skipsOperands map[*ast.SwitchStmt]bool // switches of which yaegi would not compute an operand
	recoverers    map[*types.Var]bool      // variables and fields with a function literal that calls recover
	calledAtOnce  map[*ast.FuncLit]bool    // generated literals that do not outlive their call, and so capture nothing
	unboxed       map[ast.Expr]bool        // operands that enter an empty interface without a box
	keptFormats   map[ast.Expr]string      // format with side effects → variable with its value

	// What the cell needs besides its lowered declarations.
	helpers     []Def                   // generated functions that lowered code calls
	helperAdded map[string]bool         // names in helpers
	usesTags    bool                    // whether the cell makes or reads tags
	tagged      map[string][]types.Type // types that enter empty interfaces, by name
	untagged    map[string]bool         // names of the types whose values can lack a tag
	refusals    []string                // calls of the host that refuse the cell before it runs
	unseenKeys  []string                // positions of the map keys that the host cannot examine
	// uncacheable is set once lowered code depends on helpers or on other facts of this cell.
	uncacheable bool
}

// seenTypes holds the types that a recursive search has visited, so that it ends at a cycle.
type seenTypes map[types.Type]bool

// lowerDecl lowers a declaration in several passes, and returns the first refusal.
func (l *lowerer) lowerDecl(n ast.Decl) error {
	if g, ok := n.(*ast.GenDecl); ok && g.Tok == token.CONST {
		return nil // constants are replaced by their values where they are used
	}
	l.skipsOperands = map[*ast.SwitchStmt]bool{}
	l.recoverers = map[*types.Var]bool{}
	l.calledAtOnce = map[*ast.FuncLit]bool{}

	// Bring the code into the forms that the main passes expect.
	l.isolateResults(n)
	l.separateDelayedArguments(n)
	l.simplify(n)
	captured := l.capturedVars(n, l.calledAtOnce)

	// Lower the expressions while every node still has its type, and then the statements.
	l.copyIntoInterfaces(n)
	astutil.Apply(n, l.foldConstant, l.lowerExpr)
	l.lowerStmts(n, captured)

	// These passes come last, because they also correct the code that the others have generated.
	l.guardConditions(n)
	l.parenthesizeCallArgs(n)
	encloseLabels(n)
	isolateFuncLits(n)
	return l.err
}

// refuse records that the cell cannot run on yaegi. Lowering goes on, but only the first refusal
// counts.
func (l *lowerer) refuse(pos token.Pos, what, why string) {
	if l.err == nil {
		l.err = &RefusedError{What: what, Why: why, Pos: pos}
	}
}

// typeOf returns the type of an original or a generated expression, or nil if none is recorded.
func (l *lowerer) typeOf(x ast.Expr) types.Type {
	if t := l.generatedTypes[x]; t != nil {
		return t
	}
	return l.info.TypeOf(x)
}

// setType records the type of a generated expression.
func (l *lowerer) setType(x ast.Expr, t types.Type) {
	if l.generatedTypes == nil {
		l.generatedTypes = map[ast.Expr]types.Type{}
	}
	l.generatedTypes[x] = t
}

// newTemp returns a new variable name.
func (l *lowerer) newTemp(pos token.Pos) *ast.Ident {
	l.tempCount++
	return &ast.Ident{Name: gosrc.Reserved + "t" + strconv.Itoa(l.tempCount), NamePos: pos}
}

// capturedVars returns the variables that function literals capture, and those whose address is
// taken: a pointer keeps a variable alive after its iteration, too. It ignores what the function
// literals in skipped capture.
func (l *lowerer) capturedVars(n ast.Node, skipped map[*ast.FuncLit]bool) map[types.Object]bool {
	captured := map[types.Object]bool{}
	for n := range ast.Preorder(n) {
		if v := l.rootVar(l.addressedOperand(n)); v != nil {
			captured[v] = true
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
					captured[v] = true
				}
			}
			return true
		})
	}
	return captured
}

// addressedOperand returns the operand whose address a node takes, or nil. Besides &x, slicing an
// array and selecting a method with a pointer receiver take an address.
func (l *lowerer) addressedOperand(n ast.Node) ast.Expr {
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

// rootVar returns the variable x for expressions such as x, x.f and x[i].f, or else nil.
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

// helperName returns the name and hash of a generated function. The parts must determine its code,
// so that equal functions get the same name.
func helperName(prefix string, parts ...string) (string, [16]byte) {
	h := gosrc.HashOf(append([]string{prefix}, parts...)...)
	return gosrc.Reserved + prefix + "_" + hex.EncodeToString(h[:5]), h
}

// addHelper adds a generated function that lowered code calls.
func (l *lowerer) addHelper(name string, h [16]byte, code string) {
	l.uncacheable = true
	if l.helperAdded == nil {
		l.helperAdded = map[string]bool{}
	}
	if !l.helperAdded[name] {
		l.helperAdded[name] = true
		l.helpers = append(l.helpers, Def{Key: name, Hash: h, Code: code})
	}
}

// callHelper replaces a call by a call of a generated function.
func (l *lowerer) callHelper(cur *astutil.Cursor, call *ast.CallExpr, name string) {
	out := &ast.CallExpr{Fun: ident(name, call.Pos()), Lparen: call.Pos(), Args: call.Args, Ellipsis: call.Ellipsis, Rparen: call.Rparen}
	l.setType(out, l.info.TypeOf(call))
	cur.Replace(out)
}
