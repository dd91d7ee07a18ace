package lower

import (
	"go/ast"
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// rangeFunc lowers a range over a function. The loop body becomes a function that is called for
// each element. Statements that leave the body set a variable, and the code after the call acts on
// it.
func (s *stmtLowerer) rangeFunc(x *ast.RangeStmt, sig *types.Signature) []ast.Stmt {
	pos := x.Pos()
	yield, ok := sig.Params().At(0).Type().Underlying().(*types.Signature)
	if !ok {
		s.l.refuse(pos, "range over this function", "the engine yaegi does not support it")
		return []ast.Stmt{x}
	}
	if exit := s.findUnsupportedExit(x); exit != nil {
		s.l.refuse(exit.Pos(), "defer, goto or a branch to an outer label in a range over a function", "the engine yaegi does not support it: collect the elements first, or use break")
		return []ast.Stmt{x}
	}
	returns, ok := s.rewriteReturns(x)
	if !ok {
		s.l.refuse(pos, "return out of this range over a function", "the engine yaegi does not support it")
		return []ast.Stmt{x}
	}
	params := &ast.FieldList{Opening: pos, Closing: pos}
	var head []ast.Stmt
	for i := range yield.Params().Len() {
		text := s.l.typeSource(yield.Params().At(i).Type())
		p := s.l.newTemp(pos)
		params.List = append(params.List, &ast.Field{Names: []*ast.Ident{p}, Type: gosrc.MustParseExpr(text, pos)})
		e := []ast.Expr{x.Key, x.Value}[i]
		if id, ok := e.(*ast.Ident); e == nil || ok && id.Name == "_" {
			continue
		}
		if x.Tok == token.DEFINE {
			head = append(head, define(copyIdent(e.(*ast.Ident)), copyIdent(p)))
		} else {
			head = append(head, assign(e, copyIdent(p)))
		}
	}
	list := branchesToReturns(append(head, x.Body.List...), s.labels[x])
	list = append(list, yieldResult(true, pos))
	fn := &ast.FuncLit{
		Type: &ast.FuncType{Func: pos, Params: params, Results: &ast.FieldList{List: []*ast.Field{{Type: ident("bool", pos)}}}},
		Body: &ast.BlockStmt{Lbrace: x.Body.Lbrace, List: list, Rbrace: x.Body.Rbrace},
	}
	run := &ast.ExprStmt{X: &ast.CallExpr{Fun: x.X, Lparen: pos, Args: []ast.Expr{fn}, Rparen: pos}}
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
func (s *stmtLowerer) rewriteReturns(x *ast.RangeStmt) (*returnRewrite, bool) {
	var list []*ast.ReturnStmt
	replaceReturns(x.Body, func(r *ast.ReturnStmt) ast.Stmt { list = append(list, r); return r })
	if len(list) == 0 {
		return nil, true
	}
	if s.sig == nil {
		return nil, false
	}
	pos := x.Pos()
	returned := s.l.newTemp(pos)
	b := &returnRewrite{before: []ast.Stmt{define(returned, ident("false", pos))}}
	var temps []*ast.Ident
	for i := range s.sig.Results().Len() {
		text := s.l.typeSource(s.sig.Results().At(i).Type())
		t := s.l.newTemp(pos)
		temps = append(temps, t)
		v := declareVar(t, text, nil)
		// The variable begins as zero.
		v.(*ast.DeclStmt).Decl.(*ast.GenDecl).Specs[0].(*ast.ValueSpec).Values = nil
		b.before = append(b.before, v)
	}
	replaceReturns(x.Body, func(r *ast.ReturnStmt) ast.Stmt {
		list := append(s.storeResults(r, temps), assign(copyIdent(returned), ident("true", r.Pos())), yieldResult(false, r.Pos()))
		return &ast.BlockStmt{Lbrace: r.Pos(), List: list, Rbrace: r.End()}
	})
	ret := &ast.ReturnStmt{Return: pos}
	for _, t := range temps {
		ret.Results = append(ret.Results, copyIdent(t))
	}
	b.after = &ast.IfStmt{If: pos, Cond: copyIdent(returned), Body: &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{ret}, Rbrace: pos}}
	return b, true
}

// storeResults returns the statements that assign the results of a return statement to variables.
func (s *stmtLowerer) storeResults(r *ast.ReturnStmt, temps []*ast.Ident) (list []ast.Stmt) {
	if len(r.Results) == 0 { // a bare return gives the named results
		for i, t := range temps {
			if v := s.sig.Results().At(i); v.Name() != "_" {
				list = append(list, assign(copyIdent(t), ident(s.l.nameOf(v), r.Pos())))
			}
		}
		return list
	}
	all := &ast.AssignStmt{TokPos: r.Pos(), Tok: token.ASSIGN, Rhs: r.Results}
	for _, t := range temps {
		all.Lhs = append(all.Lhs, copyIdent(t))
	}
	return s.assignStmt(all)
}

// replaceReturns replaces the return statements of a body, but not those of function literals
// inside it.
func replaceReturns(b *ast.BlockStmt, f func(*ast.ReturnStmt) ast.Stmt) {
	astutil.Apply(b, func(c *astutil.Cursor) bool {
		switch n := c.Node().(type) {
		case *ast.FuncLit:
			return false
		case *ast.ReturnStmt:
			c.Replace(f(n))
			return false
		}
		return true
	}, nil)
}

// yieldResult returns "return true" if the loop goes on, and otherwise "return false".
func yieldResult(more bool, pos token.Pos) ast.Stmt {
	name := "false"
	if more {
		name = "true"
	}
	return &ast.ReturnStmt{Return: pos, Results: []ast.Expr{ident(name, pos)}}
}

// findUnsupportedExit returns a statement that leaves the loop in an unsupported way: defer, goto
// or a branch to an outer label.
func (s *stmtLowerer) findUnsupportedExit(x *ast.RangeStmt) (out ast.Stmt) {
	own := s.labels[x]
	inner := map[string]bool{own: own != ""} // labels of the loop and inside it
	ast.Inspect(x.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.LabeledStmt:
			inner[n.Label.Name] = true
		case *ast.DeferStmt:
			out = n
		case *ast.BranchStmt:
			if n.Tok == token.GOTO || n.Label != nil && !inner[n.Label.Name] {
				out = n
			}
		}
		return true
	})
	return out
}

// branchesToReturns replaces break and continue statements of the loop by returns of the body
// function.
func branchesToReturns(list []ast.Stmt, label string) []ast.Stmt {
	// The flags loop and sw are true inside an inner loop, and inside a switch or select. A break
	// or continue without a label can belong to these.
	var walk func(st ast.Stmt, loop, sw bool) ast.Stmt
	lists := func(in []ast.Stmt, loop, sw bool) {
		for i := range in {
			in[i] = walk(in[i], loop, sw)
		}
	}
	walk = func(st ast.Stmt, loop, sw bool) ast.Stmt {
		switch x := st.(type) {
		case *ast.BranchStmt:
			mine := x.Label != nil && x.Label.Name == label && label != ""
			if x.Tok == token.CONTINUE && (x.Label == nil && !loop || mine) {
				return yieldResult(true, x.Pos())
			}
			if x.Tok == token.BREAK && (x.Label == nil && !loop && !sw || mine) {
				return yieldResult(false, x.Pos())
			}
		case *ast.BlockStmt:
			lists(x.List, loop, sw)
		case *ast.IfStmt:
			lists(x.Body.List, loop, sw)
			if x.Else != nil {
				e := walk(x.Else, loop, sw)
				if _, ok := e.(*ast.ReturnStmt); ok {
					e = &ast.BlockStmt{Lbrace: e.Pos(), List: []ast.Stmt{e}, Rbrace: e.End()}
				}
				x.Else = e
			}
		case *ast.LabeledStmt:
			x.Stmt = walk(x.Stmt, loop, sw)
		case *ast.ForStmt:
			lists(x.Body.List, true, sw)
		case *ast.RangeStmt:
			lists(x.Body.List, true, sw)
		case *ast.SwitchStmt:
			lists(x.Body.List, loop, true)
		case *ast.TypeSwitchStmt:
			lists(x.Body.List, loop, true)
		case *ast.SelectStmt:
			lists(x.Body.List, loop, true)
		case *ast.CaseClause:
			lists(x.Body, loop, sw)
		case *ast.CommClause:
			lists(x.Body, loop, sw)
		}
		return st
	}
	lists(list, false, false)
	return list
}
