package lower

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
)

// simplify replaces some constructs that yaegi executes wrongly by equivalent ones. It runs before
// all other lowering.
//
//   - In a switch without a value, yaegi evaluates only the first condition of each case.
//     simplify joins the conditions of a case with ||.
//   - When a method is called through an interface, yaegi passes the receiver in an unnamed
//     parameter, and it has no memory for an unnamed variadic one. simplify names such parameters "_".
//   - Yaegi misplaces a default clause that is not the last one: see defaultcase.go.
//   - Some names would hide those that generated code needs: see rename.go.
func (l *lowerer) simplify(n ast.Node) {
	ast.Inspect(n, func(n ast.Node) bool {
		if n != nil {
			l.at = n.Pos()
		}
		switch n := n.(type) {
		case *ast.TypeSwitchStmt:
			l.renameGuard(n)
			fillSwitch(n.Body)
			moveDefault(n.Body)
		case *ast.DeferStmt:
			l.delayed[n.Call] = true
		case *ast.GoStmt:
			l.delayed[n.Call] = true
		case *ast.CallExpr:
			l.separateArguments(n)
		case *ast.CompositeLit:
			l.simplifyIndexes(n)
		case *ast.AssignStmt:
			unparenTuple(len(n.Lhs), n.Rhs)
			for i, value := range n.Rhs {
				l.noteRecoverers(n.Lhs[i], value)
			}
		case *ast.ValueSpec:
			unparenTuple(len(n.Names), n.Values)
			for i, value := range n.Values {
				l.noteRecoverers(n.Names[i], value)
			}
		case *ast.KeyValueExpr:
			l.noteRecoverers(n.Key, n.Value)
		case *ast.SwitchStmt:
			fillSwitch(n.Body)
			l.placeDefault(n)
			l.skipping[n] = n.Tag != nil && l.skipsOperand(n)
			if n.Tag == nil {
				for _, s := range n.Body.List {
					l.mergeConditions(s.(*ast.CaseClause))
				}
			}
		case *ast.Ident:
			l.rename(n)
		case *ast.FuncDecl:
			nameParams(n.Type.Params)
		case *ast.FuncLit:
			nameParams(n.Type.Params)
		}
		return true
	})
}

// unparenTuple removes the parentheses around one value for several targets, which yaegi does not understand.
func unparenTuple(targets int, values []ast.Expr) {
	if targets > 1 && len(values) == 1 {
		values[0] = ast.Unparen(values[0])
	}
}

// simplifyIndexes writes the indexes in a literal of an array as plain numbers, because yaegi finds the length for
// [...] only from those.
func (l *lowerer) simplifyIndexes(n *ast.CompositeLit) {
	if _, isArray := l.underlying(n).(*types.Array); !isArray {
		return
	}
	for _, element := range n.Elts {
		pair, ok := element.(*ast.KeyValueExpr)
		if !ok {
			continue
		}
		if index := l.info.Types[pair.Key].Value; index != nil {
			pair.Key = &ast.BasicLit{Kind: token.INT, ValuePos: pair.Pos(), Value: constant.ToInt(index).ExactString()}
		}
	}
}

// fillSwitch gives a switch without clauses a default clause, because yaegi would skip its init statement and its value.
func fillSwitch(body *ast.BlockStmt) {
	if len(body.List) == 0 {
		nothing := &ast.BlockStmt{Lbrace: body.Lbrace, Rbrace: body.Lbrace}
		body.List = []ast.Stmt{&ast.CaseClause{Case: body.Lbrace, Colon: body.Lbrace, Body: []ast.Stmt{nothing}}}
	}
}

func (l *lowerer) mergeConditions(c *ast.CaseClause) {
	if len(c.List) < 2 {
		return
	}
	for _, x := range c.List {
		if t := l.typeOf(x); t != types.Typ[types.Bool] && t != types.Typ[types.UntypedBool] {
			return // an interface or a named bool type is compared with true, one condition at a time
		}
	}
	all := c.List[0]
	for _, x := range c.List[1:] {
		all = &ast.BinaryExpr{X: all, OpPos: x.Pos(), Op: token.LOR, Y: x}
		l.setType(all, types.Typ[types.Bool])
	}
	c.List = []ast.Expr{all}
}

func nameParams(params *ast.FieldList) {
	for _, f := range params.List {
		if len(f.Names) == 0 {
			f.Names = []*ast.Ident{ident("_", f.Type.Pos())}
		}
	}
}
