package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// stmtLowerer lowers the statements of one function.
type stmtLowerer struct {
	l           *lowerer
	captured    map[types.Object]bool   // variables that a closure or a pointer keeps
	sig         *types.Signature        // signature of the function
	loopDepth   int                     // number of enclosing loops in the function
	labels      map[ast.Stmt]string     // labels of loops and switches
	inLoop      map[types.Object]bool   // variables declared in loops
	gotos       map[string][]*ast.Ident // labels in the goto statements of the function, by name
	hasDeferred bool                    // whether an earlier statement of the function is a defer statement
	defers      bool                    // whether any statement of the function is one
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
		s.funcLiterals(n)
	}
}

func (s *stmtLowerer) funcBody(b *ast.BlockStmt, ft *ast.FuncType, sig *types.Signature) {
	if b == nil {
		return
	}
	inner := &stmtLowerer{l: s.l, sig: sig, captured: s.captured, labels: s.labels, gotos: findGotos(b), inLoop: map[types.Object]bool{}}
	inner.defers = hasDefer(b)
	ast.Inspect(b, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.ForStmt, *ast.RangeStmt:
			s.l.renewLiterals(n) // &T{…} needs new memory in each iteration
			ast.Inspect(n, func(m ast.Node) bool {
				if id, ok := m.(*ast.Ident); ok && s.l.info.Defs[id] != nil {
					inner.inLoop[s.l.info.Defs[id]] = true
				}
				return true
			})
		}
		return true
	})
	if len(inner.gotos) > 0 {
		s.l.renewLiterals(b)
	}
	b.List = slices.Concat(s.l.zeroResults(ft), inner.list(b.List))
}

// findGotos returns the labels in the goto statements of a function, by name.
func findGotos(body *ast.BlockStmt) map[string][]*ast.Ident {
	gotos := map[string][]*ast.Ident{}
	ast.Inspect(body, func(n ast.Node) bool {
		if g, ok := n.(*ast.BranchStmt); ok && g.Tok == token.GOTO {
			gotos[g.Label.Name] = append(gotos[g.Label.Name], g.Label)
		}
		_, isOther := n.(*ast.FuncLit)
		return !isOther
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
func (s *stmtLowerer) mayHaveDeferred() bool { return s.hasDeferred || (s.defers && s.mayRepeat()) }

// funcLiterals lowers the function literals in an expression or simple statement.
func (s *stmtLowerer) funcLiterals(n ast.Node) {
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

func (s *stmtLowerer) list(in []ast.Stmt) []ast.Stmt {
	var out []ast.Stmt
	for _, st := range in {
		out = append(out, s.stmt(st)...)
	}
	return out
}

func (s *stmtLowerer) stmt(st ast.Stmt) []ast.Stmt {
	s.l.at = st.Pos()
	switch x := st.(type) {
	case *ast.BlockStmt:
		x.List = s.list(x.List)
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
		s.funcLiterals(x.Call)
		return s.deferStmt(x)
	case *ast.GoStmt:
		s.funcLiterals(x.Call)
		return s.goStmt(x)
	case *ast.ReturnStmt:
		s.funcLiterals(x)
		return s.returnStmt(x)
	case *ast.AssignStmt:
		s.funcLiterals(x)
		return s.zeroMisses(s.assignStmt(x)) // zeroMisses repairs "v, ok := m[k]" in a loop
	case *ast.DeclStmt:
		s.funcLiterals(x)
		return s.zeroMisses(s.declStmt(x))
	default:
		s.funcLiterals(st)
	}
	return []ast.Stmt{st}
}

// labeledStmt keeps a label at the loop or switch for break and continue. For goto, it puts the
// label in front of all statements that replace the labeled one.
func (s *stmtLowerer) labeledStmt(x *ast.LabeledStmt) []ast.Stmt {
	s.labels[x.Stmt] = x.Label.Name
	old := x.Stmt
	r := s.stmt(x.Stmt)
	switch old.(type) {
	case *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
		// The loop or switch is the last of the statements that replace it, possibly in a block.
		list := r
		if block, ok := r[0].(*ast.BlockStmt); ok && block.List[len(block.List)-1] == old {
			list = block.List
		}
		if len(list) == 1 {
			break
		}
		last := &list[len(list)-1]
		*last = &ast.LabeledStmt{Label: copyIdent(x.Label), Colon: x.Colon, Stmt: *last}
		gotos := s.gotos[x.Label.Name]
		if len(gotos) == 0 {
			return r
		}
		// The goto statements get a new label, which goes before the first statement.
		x.Label = s.l.newTemp(x.Pos())
		for _, label := range gotos {
			label.Name = x.Label.Name
		}
	}
	if len(r) == 0 {
		r = []ast.Stmt{&ast.BlockStmt{Lbrace: old.Pos(), Rbrace: old.End()}}
	}
	x.Stmt = r[0]
	return append([]ast.Stmt{x}, r[1:]...)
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
			c.Body = append(c.Body, *last)
			*last = &ast.BlockStmt{Lbrace: block.Rbrace, Rbrace: block.Rbrace}
		}
	}
}

func isLabeled(s ast.Stmt) bool {
	_, ok := s.(*ast.LabeledStmt)
	return ok
}

// liftInit puts the init statement of an if or switch in front of it if lowering turned it into
// several statements.
func (s *stmtLowerer) liftInit(init *ast.Stmt, st ast.Stmt) []ast.Stmt {
	if *init == nil {
		return []ast.Stmt{st}
	}
	r := s.stmt(*init)
	if len(r) == 1 {
		*init = r[0]
		return []ast.Stmt{st}
	}
	*init = nil
	return []ast.Stmt{&ast.BlockStmt{Lbrace: st.Pos(), List: append(r, st), Rbrace: st.End()}}
}

func (s *stmtLowerer) ifStmt(x *ast.IfStmt) []ast.Stmt {
	s.funcLiterals(x.Cond)
	x.Body.List = s.list(x.Body.List)
	if x.Else != nil {
		r := s.stmt(x.Else)
		if len(r) == 1 {
			x.Else = r[0]
		} else {
			x.Else = &ast.BlockStmt{Lbrace: x.Else.Pos(), List: r, Rbrace: x.Else.End()}
		}
		if _, isIf := x.Else.(*ast.IfStmt); !isIf {
			if _, isBlock := x.Else.(*ast.BlockStmt); !isBlock {
				x.Else = &ast.BlockStmt{Lbrace: x.Else.Pos(), List: []ast.Stmt{x.Else}, Rbrace: x.Else.End()}
			}
		}
	}
	return s.liftInit(&x.Init, x)
}

func (s *stmtLowerer) lowerClauses(b *ast.BlockStmt) {
	for _, c := range b.List {
		switch c := c.(type) {
		case *ast.CaseClause:
			for _, e := range c.List {
				s.funcLiterals(e)
			}
			c.Body = s.list(c.Body)
		case *ast.CommClause:
			s.funcLiterals(c.Comm)
			c.Body = s.list(c.Body)
		}
	}
}
