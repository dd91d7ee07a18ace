package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// This file is the pass over the statements. The method stmt dispatches by the kind of a statement,
// and each such method returns the statements that replace it.

// stmtLowerer lowers the statements of one function.
type stmtLowerer struct {
	l             *lowerer
	captured      map[types.Object]bool   // variables that a closure or a pointer keeps
	sig           *types.Signature        // signature of the function
	loopDepth     int                     // number of enclosing loops in the function
	labels        map[ast.Stmt]string     // labels of loops and switches
	inLoop        map[types.Object]bool   // variables declared in loops
	gotos         map[string][]*ast.Ident // labels in the goto statements of the function, by name
	seenDefer     bool                    // whether an earlier statement of the function is a defer statement
	containsDefer bool                    // whether the function has any defer statement
}

// lowerStmts lowers the statements of all functions in n.
func (l *lowerer) lowerStmts(n ast.Node, captured map[types.Object]bool) {
	s := &stmtLowerer{l: l, captured: captured, labels: map[ast.Stmt]string{}}
	switch n := n.(type) {
	case *ast.FuncDecl:
		var sig *types.Signature
		if f, ok := l.info.Defs[n.Name].(*types.Func); ok {
			sig = f.Signature()
		}
		s.funcBody(n.Body, n.Type, sig)
	default:
		s.lowerFuncLits(n)
	}
}

// funcBody lowers the body of a function or a function literal with a new stmtLowerer.
func (s *stmtLowerer) funcBody(body *ast.BlockStmt, funcType *ast.FuncType, sig *types.Signature) {
	if body == nil {
		return
	}
	inner := &stmtLowerer{l: s.l, sig: sig, captured: s.captured, labels: s.labels, gotos: findGotos(body), inLoop: map[types.Object]bool{}}
	inner.containsDefer = hasDefer(body)
	ast.Inspect(body, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.ForStmt, *ast.RangeStmt:
			s.l.renewLiterals(n) // &T{…} needs new memory in each iteration
			// Record the variables that the loop declares.
			ast.Inspect(n, func(m ast.Node) bool {
				if id, ok := m.(*ast.Ident); ok && s.l.info.Defs[id] != nil {
					inner.inLoop[s.l.info.Defs[id]] = true
				}
				return true
			})
		}
		return true
	})
	if len(inner.gotos) > 0 { // any statement may run again
		s.l.renewLiterals(body)
	}
	body.List = slices.Concat(s.l.zeroResults(funcType), inner.stmtList(body.List))
}

// findGotos returns the labels in the goto statements of a function, by name.
func findGotos(body *ast.BlockStmt) map[string][]*ast.Ident {
	gotos := map[string][]*ast.Ident{}
	ast.Inspect(body, func(n ast.Node) bool {
		if g, ok := n.(*ast.BranchStmt); ok && g.Tok == token.GOTO {
			gotos[g.Label.Name] = append(gotos[g.Label.Name], g.Label)
		}
		_, isFuncLit := n.(*ast.FuncLit)
		return !isFuncLit
	})
	return gotos
}

// mayRepeat reports whether one call of the function can run the current statement several times.
func (s *stmtLowerer) mayRepeat() bool { return s.loopDepth > 0 || len(s.gotos) > 0 }

// jumpsBackOver reports whether a goto statement after pos has its label before pos.
func (s *stmtLowerer) jumpsBackOver(pos token.Pos) bool {
	for _, uses := range s.gotos {
		for _, id := range uses {
			if label := s.l.info.Uses[id]; label != nil && label.Pos() <= pos && pos < id.Pos() {
				return true
			}
		}
	}
	return false
}

// mayHaveDeferred reports whether a defer statement of the function can run before the current
// statement.
func (s *stmtLowerer) mayHaveDeferred() bool {
	return s.seenDefer || (s.containsDefer && s.mayRepeat())
}

// lowerFuncLits lowers the function literals in an expression or simple statement.
func (s *stmtLowerer) lowerFuncLits(n ast.Node) {
	if n == nil {
		return
	}
	ast.Inspect(n, func(n ast.Node) bool {
		if f, ok := n.(*ast.FuncLit); ok {
			sig, _ := s.l.typeOf(f).(*types.Signature)
			s.funcBody(f.Body, f.Type, sig)
			return false
		}
		return true
	})
}

func (s *stmtLowerer) stmtList(in []ast.Stmt) []ast.Stmt {
	var out []ast.Stmt
	for _, st := range in {
		out = append(out, s.stmt(st)...)
	}
	return out
}

func (s *stmtLowerer) stmt(st ast.Stmt) []ast.Stmt {
	s.l.pos = st.Pos()
	switch x := st.(type) {
	case *ast.BlockStmt:
		x.List = s.stmtList(x.List)
	case *ast.LabeledStmt:
		return s.labeledStmt(x)
	case *ast.IfStmt:
		return s.ifStmt(x)
	case *ast.ForStmt:
		return s.forStmt(x)
	case *ast.RangeStmt:
		return s.rangeStmt(x)
	case *ast.SwitchStmt:
		return s.switchStmt(x)
	case *ast.TypeSwitchStmt:
		return s.typeSwitch(x)
	case *ast.SelectStmt:
		return s.selectStmt(x)
	case *ast.DeferStmt:
		s.lowerFuncLits(x.Call)
		return s.deferStmt(x)
	case *ast.GoStmt:
		s.lowerFuncLits(x.Call)
		return s.goStmt(x)
	case *ast.ReturnStmt:
		s.lowerFuncLits(x)
		return s.returnStmt(x)
	case *ast.AssignStmt:
		s.lowerFuncLits(x)
		return s.zeroFailedLookups(s.assignStmt(x))
	case *ast.DeclStmt:
		s.lowerFuncLits(x)
		return s.zeroFailedLookups(s.declStmt(x))
	default:
		s.lowerFuncLits(st)
	}
	return []ast.Stmt{st}
}

// labeledStmt keeps a label at the loop or switch for break and continue. For goto, it puts the
// label in front of all statements that replace the labeled one.
func (s *stmtLowerer) labeledStmt(labeled *ast.LabeledStmt) []ast.Stmt {
	s.labels[labeled.Stmt] = labeled.Label.Name
	original := labeled.Stmt
	lowered := s.stmt(labeled.Stmt)
	switch original.(type) {
	case *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
		// The loop or switch is the last of the statements that replace it, possibly in a block.
		list := lowered
		if block, ok := lowered[0].(*ast.BlockStmt); ok && block.List[len(block.List)-1] == original {
			list = block.List
		}
		if len(list) == 1 {
			break // one label serves both purposes
		}
		last := &list[len(list)-1]
		*last = &ast.LabeledStmt{Label: copyIdent(labeled.Label), Colon: labeled.Colon, Stmt: *last}
		gotos := s.gotos[labeled.Label.Name]
		if len(gotos) == 0 {
			return lowered
		}
		// The goto statements get a new label, which goes before the first statement.
		labeled.Label = s.l.newTemp(labeled.Pos())
		for _, label := range gotos {
			label.Name = labeled.Label.Name
		}
	}
	if len(lowered) == 0 { // a label needs a statement
		lowered = []ast.Stmt{&ast.BlockStmt{Lbrace: original.Pos(), Rbrace: original.End()}}
	}
	labeled.Stmt = lowered[0]
	return append([]ast.Stmt{labeled}, lowered[1:]...)
}

// encloseLabels puts the statements of a case into a block if one of them has a label. Yaegi finds
// labels only in blocks.
func encloseLabels(root ast.Node) {
	for n := range ast.Preorder(root) {
		c, ok := n.(*ast.CaseClause)
		if !ok || !slices.ContainsFunc(c.Body, isLabeled) {
			continue
		}
		block := &ast.BlockStmt{Lbrace: c.Colon, List: c.Body, Rbrace: c.End()}
		c.Body = []ast.Stmt{block}
		if last := lastStmt(block.List); isFallthrough(*last) {
			// A fallthrough must end the clause, so it moves behind the block.
			c.Body = append(c.Body, *last)
			*last = &ast.BlockStmt{Lbrace: block.Rbrace, Rbrace: block.Rbrace}
		}
	}
}

func isLabeled(s ast.Stmt) bool {
	_, ok := s.(*ast.LabeledStmt)
	return ok
}

// liftInit lowers the init statement of an if or switch, and returns the replacement for the whole
// statement. If the init statement becomes several statements, these move in front of it.
func (s *stmtLowerer) liftInit(init *ast.Stmt, stmt ast.Stmt) []ast.Stmt {
	if *init == nil {
		return []ast.Stmt{stmt}
	}
	lowered := s.stmt(*init)
	if len(lowered) == 1 {
		*init = lowered[0]
		return []ast.Stmt{stmt}
	}
	*init = nil
	return []ast.Stmt{&ast.BlockStmt{Lbrace: stmt.Pos(), List: append(lowered, stmt), Rbrace: stmt.End()}}
}

func (s *stmtLowerer) ifStmt(stmt *ast.IfStmt) []ast.Stmt {
	s.lowerFuncLits(stmt.Cond)
	stmt.Body.List = s.stmtList(stmt.Body.List)
	if stmt.Else != nil {
		lowered := s.stmt(stmt.Else)
		if len(lowered) == 1 {
			stmt.Else = lowered[0]
		}
		// Only one if statement or one block can follow else.
		_, isIf := stmt.Else.(*ast.IfStmt)
		_, isBlock := stmt.Else.(*ast.BlockStmt)
		if len(lowered) != 1 || (!isIf && !isBlock) {
			stmt.Else = &ast.BlockStmt{Lbrace: stmt.Else.Pos(), List: lowered, Rbrace: stmt.Else.End()}
		}
	}
	return s.liftInit(&stmt.Init, stmt)
}

func (s *stmtLowerer) lowerClauses(b *ast.BlockStmt) {
	for _, c := range b.List {
		switch c := c.(type) {
		case *ast.CaseClause:
			for _, e := range c.List {
				s.lowerFuncLits(e)
			}
			c.Body = s.stmtList(c.Body)
		case *ast.CommClause:
			s.lowerFuncLits(c.Comm)
			c.Body = s.stmtList(c.Body)
		}
	}
}
