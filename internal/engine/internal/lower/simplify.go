package lower

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strconv"
)

// simplify replaces some constructs that yaegi executes wrongly by equivalent ones. It runs before
// the expressions and statements are lowered.
//
//   - In a switch without a value, yaegi evaluates only the first condition of each case.
//     simplify joins the conditions of a case with ||.
//   - When a method is called through an interface, yaegi passes the receiver in an unnamed
//     parameter, and it has no memory for an unnamed variadic one. simplify names such parameters
//     "_".
//   - Yaegi misplaces a default clause that is not the last one. simplify moves it.
//   - Yaegi misunderstands parentheses around the target of an assignment, and around a declared
//     function.
//   - Some names would hide those that generated code needs. simplify renames them.
//
// The helpers that simplify calls describe its further changes and checks.
func (l *lowerer) simplify(n ast.Node) {
	ast.Inspect(n, func(n ast.Node) bool {
		if n != nil {
			l.pos = n.Pos()
		}
		switch n := n.(type) {
		case *ast.TypeSwitchStmt:
			l.renameGuard(n)
			fillSwitch(n.Body)
			moveDefault(n.Body)
		case *ast.CallExpr:
			if l.declaredFunc(n.Fun) != nil {
				n.Fun = ast.Unparen(n.Fun)
			}
			l.separateArguments(n)
		case *ast.CompositeLit:
			l.refusePromotedKeys(n)
			l.simplifyIndexes(n)
			l.writeKeys(n)
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				n.Lhs[i] = ast.Unparen(target)
			}
			unparenTuple(len(n.Lhs), n.Rhs)
			for i, value := range n.Rhs {
				l.markRecoverers(n.Lhs[i], value)
			}
		case *ast.ValueSpec:
			unparenTuple(len(n.Names), n.Values)
			for i, value := range n.Values {
				l.markRecoverers(n.Names[i], value)
			}
		case *ast.KeyValueExpr:
			l.markRecoverers(n.Key, n.Value)
		case *ast.SwitchStmt:
			fillSwitch(n.Body)
			l.placeDefault(n)
			// Decide this now, before foldConstant replaces the constants. switchStmt reads it.
			l.skipsOperands[n] = n.Tag != nil && l.skipsOperand(n)
			if n.Tag == nil {
				for _, s := range n.Body.List {
					l.mergeConditions(s.(*ast.CaseClause))
				}
			}
		case *ast.Ident:
			l.rename(n)
		case *ast.FuncDecl:
			nameParams(n.Type.Params)
			l.nameResults(n.Type, n.Body)
		case *ast.FuncLit:
			nameParams(n.Type.Params)
			l.nameResults(n.Type, n.Body)
		case *ast.IncDecStmt:
			n.X = ast.Unparen(n.X)
		case *ast.RangeStmt:
			n.Key, n.Value = ast.Unparen(n.Key), ast.Unparen(n.Value)
		}
		return true
	})
}

// unparenTuple removes the parentheses around one value for several targets, which yaegi does not
// understand.
func unparenTuple(targets int, values []ast.Expr) {
	if targets > 1 && len(values) == 1 {
		values[0] = ast.Unparen(values[0])
	}
}

// simplifyIndexes writes the indexes in a literal of an array as plain numbers, because yaegi finds
// the length for [...] only from those.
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

// writeKeys gives the elements of a literal their keys where needed. Yaegi determines the type of
// an element without a key too early, and then takes *p for a type, for example.
func (l *lowerer) writeKeys(lit *ast.CompositeLit) {
	if !slices.ContainsFunc(lit.Elts, l.isTypedTooEarly) {
		return
	}
	structType, isStruct := withoutPointer(l.typeOf(lit)).Underlying().(*types.Struct)
	if isStruct && slices.ContainsFunc(slices.Collect(structType.Fields()), func(f *types.Var) bool { return f.Name() == "_" }) {
		return // a blank field has no key
	}
	index := int64(0) // of the next element of an array or slice
	for i, element := range lit.Elts {
		pos := element.Pos()
		switch pair, keyed := element.(*ast.KeyValueExpr); {
		case keyed:
			index = l.indexOf(pair.Key)
		case isStruct:
			key := ident(structType.Field(i).Name(), pos)
			l.info.Uses[key] = structType.Field(i)
			lit.Elts[i] = &ast.KeyValueExpr{Key: key, Colon: pos, Value: element}
		default:
			key := &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: strconv.FormatInt(index, 10)}
			lit.Elts[i] = &ast.KeyValueExpr{Key: key, Colon: pos, Value: element}
		}
		index++
	}
}

// indexOf returns the value of a key that is an integer constant, or else 0.
func (l *lowerer) indexOf(key ast.Expr) int64 {
	value := l.info.Types[key].Value
	if lit, ok := key.(*ast.BasicLit); ok {
		value = constant.MakeFromLiteral(lit.Value, lit.Kind, 0)
	}
	if value == nil {
		return 0
	}
	index, _ := constant.Int64Val(constant.ToInt(value))
	return index
}

// isTypedTooEarly reports whether an element has no key and contains a form such as *p, f().x, or
// p[i] with a pointer to an array. See writeKeys.
func (l *lowerer) isTypedTooEarly(element ast.Expr) bool {
	switch element.(type) {
	case *ast.KeyValueExpr, *ast.CompositeLit, *ast.FuncLit:
		return false
	}
	for n := range ast.Preorder(element) {
		switch n := n.(type) {
		case *ast.StarExpr:
			return true
		case *ast.SelectorExpr:
			if containsCall(n.X) {
				return true
			}
		case *ast.IndexExpr:
			if _, isPointer := l.underlying(n.X).(*types.Pointer); isPointer {
				return true
			}
		}
	}
	return false
}

// fillSwitch gives a switch without clauses a default clause, because yaegi would skip its init
// statement and its value.
func fillSwitch(body *ast.BlockStmt) {
	if len(body.List) == 0 {
		nothing := &ast.BlockStmt{Lbrace: body.Lbrace, Rbrace: body.Lbrace}
		body.List = []ast.Stmt{&ast.CaseClause{Case: body.Lbrace, Colon: body.Lbrace, Body: []ast.Stmt{nothing}}}
	}
}

// mergeConditions turns "case a, b" into "case a || b" in a switch without a value.
func (l *lowerer) mergeConditions(clause *ast.CaseClause) {
	if len(clause.List) < 2 {
		return
	}
	for _, x := range clause.List {
		if t := l.typeOf(x); t != types.Typ[types.Bool] && t != types.Typ[types.UntypedBool] {
			return // an interface or a named bool type is compared with true, one condition at a time
		}
	}
	merged := clause.List[0]
	for _, x := range clause.List[1:] {
		merged = &ast.BinaryExpr{X: merged, OpPos: x.Pos(), Op: token.LOR, Y: x}
		l.setType(merged, types.Typ[types.Bool])
	}
	clause.List = []ast.Expr{merged}
}

// nameParams gives unnamed parameters the name "_".
func nameParams(params *ast.FieldList) {
	for _, f := range params.List {
		if len(f.Names) == 0 {
			f.Names = []*ast.Ident{ident("_", f.Type.Pos())}
		}
	}
}
