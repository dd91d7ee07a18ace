package lower

import (
	"go/ast"
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// rangeFunc lowers a range over a function. The loop body becomes the yield function, in which
// continue is "return true" and break is "return false". A return statement stores its results and
// sets a flag, on which the code after the call acts:
//
//	returned := false; var result R
//	seq(func(p T) bool { v := p; …; { result = x; returned = true; return false }; return true })
//	if returned { return result }
func (s *stmtLowerer) rangeFunc(loop *ast.RangeStmt, sig *types.Signature) []ast.Stmt {
	pos := loop.Pos()
	yield, ok := sig.Params().At(0).Type().Underlying().(*types.Signature)
	if !ok {
		s.l.refuse(pos, "range over this function", "the engine yaegi does not support it")
		return []ast.Stmt{loop}
	}
	if exit := s.findUnsupportedExit(loop); exit != nil {
		s.l.refuse(exit.Pos(), "defer, goto or a branch to an outer label in a range over a function", "the engine yaegi does not support it: collect the elements first, or use break")
		return []ast.Stmt{loop}
	}
	returns, ok := s.rewriteReturns(loop)
	if !ok {
		s.l.refuse(pos, "return out of this range over a function", "the engine yaegi does not support it")
		return []ast.Stmt{loop}
	}
	params := &ast.FieldList{Opening: pos, Closing: pos}
	targets := []ast.Expr{loop.Key, loop.Value}
	var head []ast.Stmt // sets the loop's variables from the parameters
	for i := range yield.Params().Len() {
		text := s.l.typeSource(yield.Params().At(i).Type())
		param := s.l.newTemp(pos)
		params.List = append(params.List, &ast.Field{Names: []*ast.Ident{param}, Type: gosrc.MustParseExpr(text, pos)})
		target := targets[i]
		if isOmitted(target) {
			continue
		}
		if loop.Tok == token.DEFINE {
			head = append(head, define(copyIdent(target.(*ast.Ident)), copyIdent(param)))
		} else {
			head = append(head, assign(target, copyIdent(param)))
		}
	}
	list := branchesToReturns(append(head, loop.Body.List...), s.labels[loop])
	list = append(list, continueYield(pos))
	fn := &ast.FuncLit{
		Type: &ast.FuncType{Func: pos, Params: params, Results: &ast.FieldList{List: []*ast.Field{{Type: ident("bool", pos)}}}},
		Body: &ast.BlockStmt{Lbrace: loop.Body.Lbrace, List: list, Rbrace: loop.Body.Rbrace},
	}
	run := &ast.ExprStmt{X: &ast.CallExpr{Fun: loop.X, Lparen: pos, Args: []ast.Expr{fn}, Rparen: pos}}
	if returns == nil {
		return []ast.Stmt{run}
	}
	return []ast.Stmt{&ast.BlockStmt{Lbrace: pos, List: append(returns.before, run, returns.after), Rbrace: pos}}
}

// returnRewrite has the statements around a range over a function whose body returns. The field
// before declares variables in which the body stores the results. The field after returns them when
// the call has ended.
type returnRewrite struct {
	before []ast.Stmt
	after  ast.Stmt
}

// rewriteReturns replaces the return statements in the body. It returns nil if there are none, and
// false if yaegi cannot handle them.
func (s *stmtLowerer) rewriteReturns(loop *ast.RangeStmt) (*returnRewrite, bool) {
	hasReturn := false
	replaceReturns(loop.Body, func(r *ast.ReturnStmt) ast.Stmt {
		hasReturn = true
		return r
	})
	if !hasReturn {
		return nil, true
	}
	if s.sig == nil {
		return nil, false
	}
	pos := loop.Pos()
	returned := s.l.newTemp(pos)
	rewrite := &returnRewrite{before: []ast.Stmt{define(returned, ident("false", pos))}}
	var temps []*ast.Ident
	for i := range s.sig.Results().Len() {
		text := s.l.typeSource(s.sig.Results().At(i).Type())
		temp := s.l.newTemp(pos)
		temps = append(temps, temp)
		rewrite.before = append(rewrite.before, declareVar(temp, text, nil))
	}
	replaceReturns(loop.Body, func(r *ast.ReturnStmt) ast.Stmt {
		list := append(s.storeResults(r, temps), assign(copyIdent(returned), ident("true", r.Pos())), stopYield(r.Pos()))
		return &ast.BlockStmt{Lbrace: r.Pos(), List: list, Rbrace: r.End()}
	})
	ret := &ast.ReturnStmt{Return: pos}
	for _, temp := range temps {
		ret.Results = append(ret.Results, copyIdent(temp))
	}
	rewrite.after = &ast.IfStmt{If: pos, Cond: copyIdent(returned), Body: &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{ret}, Rbrace: pos}}
	return rewrite, true
}

// storeResults returns the statements that assign the results of a return statement to variables.
func (s *stmtLowerer) storeResults(ret *ast.ReturnStmt, temps []*ast.Ident) (list []ast.Stmt) {
	if len(ret.Results) == 0 { // a bare return gives the named results
		for i, temp := range temps {
			if v := s.sig.Results().At(i); v.Name() != "_" {
				list = append(list, assign(copyIdent(temp), ident(s.l.nameOf(v), ret.Pos())))
			}
		}
		return list
	}
	assignment := &ast.AssignStmt{TokPos: ret.Pos(), Tok: token.ASSIGN, Rhs: ret.Results}
	for _, temp := range temps {
		assignment.Lhs = append(assignment.Lhs, copyIdent(temp))
	}
	return s.assignStmt(assignment)
}

// replaceReturns replaces the return statements of a body, but not those of function literals
// inside it.
func replaceReturns(body *ast.BlockStmt, replace func(*ast.ReturnStmt) ast.Stmt) {
	astutil.Apply(body, func(cur *astutil.Cursor) bool {
		switch n := cur.Node().(type) {
		case *ast.FuncLit:
			return false
		case *ast.ReturnStmt:
			cur.Replace(replace(n))
			return false
		}
		return true
	}, nil)
}

// continueYield returns "return true", with which the yield function asks for the next element.
func continueYield(pos token.Pos) ast.Stmt {
	return &ast.ReturnStmt{Return: pos, Results: []ast.Expr{ident("true", pos)}}
}

// stopYield returns "return false", with which the yield function ends the loop.
func stopYield(pos token.Pos) ast.Stmt {
	return &ast.ReturnStmt{Return: pos, Results: []ast.Expr{ident("false", pos)}}
}

// findUnsupportedExit returns a statement that leaves the loop in an unsupported way: defer, goto
// or a branch to an outer label.
func (s *stmtLowerer) findUnsupportedExit(loop *ast.RangeStmt) (exit ast.Stmt) {
	loopLabel := s.labels[loop]
	innerLabels := map[string]bool{loopLabel: loopLabel != ""} // labels of the loop and inside it
	ast.Inspect(loop.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.LabeledStmt:
			innerLabels[n.Label.Name] = true
		case *ast.DeferStmt:
			exit = n
		case *ast.BranchStmt:
			if n.Tok == token.GOTO || (n.Label != nil && !innerLabels[n.Label.Name]) {
				exit = n
			}
		}
		return true
	})
	return exit
}

// branchesToReturns replaces break and continue statements of the loop by returns of the body
// function.
func branchesToReturns(list []ast.Stmt, label string) []ast.Stmt {
	// A branch without a label belongs to an inner loop, if there is one. Such a break can also
	// belong to a switch or select.
	var walk func(st ast.Stmt, inInnerLoop, inSwitch bool) ast.Stmt
	walkList := func(stmts []ast.Stmt, inInnerLoop, inSwitch bool) {
		for i := range stmts {
			stmts[i] = walk(stmts[i], inInnerLoop, inSwitch)
		}
	}
	walk = func(st ast.Stmt, inInnerLoop, inSwitch bool) ast.Stmt {
		switch x := st.(type) {
		case *ast.BranchStmt:
			namesLoop := x.Label != nil && x.Label.Name == label && label != ""
			impliesLoop := x.Label == nil && !inInnerLoop
			if x.Tok == token.CONTINUE && (namesLoop || impliesLoop) {
				return continueYield(x.Pos())
			}
			if x.Tok == token.BREAK && (namesLoop || (impliesLoop && !inSwitch)) {
				return stopYield(x.Pos())
			}
		case *ast.BlockStmt:
			walkList(x.List, inInnerLoop, inSwitch)
		case *ast.IfStmt:
			walkList(x.Body.List, inInnerLoop, inSwitch)
			if x.Else != nil {
				e := walk(x.Else, inInnerLoop, inSwitch)
				if _, ok := e.(*ast.ReturnStmt); ok {
					e = &ast.BlockStmt{Lbrace: e.Pos(), List: []ast.Stmt{e}, Rbrace: e.End()}
				}
				x.Else = e
			}
		case *ast.LabeledStmt:
			x.Stmt = walk(x.Stmt, inInnerLoop, inSwitch)
		case *ast.ForStmt:
			walkList(x.Body.List, true, inSwitch)
		case *ast.RangeStmt:
			walkList(x.Body.List, true, inSwitch)
		case *ast.SwitchStmt:
			walkList(x.Body.List, inInnerLoop, true)
		case *ast.TypeSwitchStmt:
			walkList(x.Body.List, inInnerLoop, true)
		case *ast.SelectStmt:
			walkList(x.Body.List, inInnerLoop, true)
		case *ast.CaseClause:
			walkList(x.Body, inInnerLoop, inSwitch)
		case *ast.CommClause:
			walkList(x.Body, inInnerLoop, inSwitch)
		}
		return st
	}
	walkList(list, false, false)
	return list
}
