package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// rangeStmt lowers a range statement. It evaluates a channel or calls in the range expression once,
// before the loop, because yaegi would evaluate them again in each iteration.
func (s *stmtLowerer) rangeStmt(x *ast.RangeStmt) []ast.Stmt {
	s.funcLiterals(x.X)
	t := s.l.typeOf(x.X)
	_, isFunc := t.Underlying().(*types.Signature)
	_, isChan := t.Underlying().(*types.Chan)
	if isChan || (!isFunc && containsCall(x.X)) {
		tmp := s.l.newTemp(x.X.Pos())
		s.l.setType(tmp, t)
		pre := define(tmp, x.X)
		x.X = tmp
		return append([]ast.Stmt{pre}, s.rangeOver(x, t)...)
	}
	return s.rangeOver(x, t)
}

func (s *stmtLowerer) rangeOver(x *ast.RangeStmt, t types.Type) []ast.Stmt {
	if key, ok := x.Key.(*ast.Ident); ok && s.isAssigned(s.l.info.Defs[key], x.Body) {
		s.captured[s.l.info.Defs[key]] = true // it needs a copy, because yaegi counts the iterations in it
	}
	s.loopDepth++
	x.Body.List = s.list(x.Body.List)
	s.loopDepth--
	if n, ok := s.arrayLenOnly(x, t); ok {
		x.X, x.Value = &ast.BasicLit{Kind: token.INT, Value: strconv.FormatInt(n, 10), ValuePos: x.X.Pos()}, nil
		return s.rangeInt(x, types.Typ[types.Int])
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		if u.Info()&types.IsInteger != 0 {
			return s.rangeInt(x, t)
		}
	case *types.Signature:
		return s.rangeFunc(x, u)
	}
	// Only a range over a string that uses the positions needs the rewrite.
	if b, ok := t.Underlying().(*types.Basic); ok && b.Info()&types.IsString != 0 && x.Key != nil && !allBlank([]ast.Expr{x.Key}) {
		return s.rangeString(x)
	}
	if _, isPointer := t.Underlying().(*types.Pointer); isPointer { // yaegi would overwrite another variable with the array
		pos := x.X.Pos()
		array := &ast.ParenExpr{Lparen: pos, X: &ast.StarExpr{Star: pos, X: x.X}, Rparen: pos}
		x.X = &ast.SliceExpr{X: array, Lbrack: pos, Rbrack: pos}
	}
	if list := s.rangeByKeys(x, t); list != nil {
		return list
	}
	if x.Tok != token.DEFINE {
		return s.rangeAssign(x)
	}
	var head []ast.Stmt
	// ownCopy gives each iteration a new copy of a variable that a closure or a pointer keeps.
	ownCopy := func(e ast.Expr) ast.Expr {
		id, ok := e.(*ast.Ident)
		if !ok || id.Name == "_" || !s.captured[s.l.info.Defs[id]] {
			return e
		}
		t := s.l.newTemp(id.Pos())
		head = append(head, define(copyIdent(id), copyIdent(t)))
		return t
	}
	if x.Key != nil {
		x.Key = ownCopy(x.Key)
	}
	if x.Value != nil {
		x.Value = ownCopy(x.Value)
	}
	x.Body.List = append(head, x.Body.List...)
	return []ast.Stmt{x}
}

// isAssigned reports whether a statement in a block assigns to a variable, which may be nil.
func (s *stmtLowerer) isAssigned(v types.Object, block *ast.BlockStmt) bool {
	isVar := func(x ast.Expr) bool {
		id, ok := ast.Unparen(x).(*ast.Ident)
		return ok && v != nil && s.l.info.Uses[id] == v
	}
	for n := range ast.Preorder(block) {
		var targets []ast.Expr
		switch n := n.(type) {
		case *ast.AssignStmt:
			targets = n.Lhs
		case *ast.IncDecStmt:
			targets = []ast.Expr{n.X}
		case *ast.RangeStmt:
			targets = []ast.Expr{n.Key, n.Value}
		}
		if slices.ContainsFunc(targets, isVar) {
			return true
		}
	}
	return false
}

// rangeAssign ranges into new variables and assigns those to the original ones. Otherwise yaegi
// replaces the original variables, and pointers to them become stale.
func (s *stmtLowerer) rangeAssign(x *ast.RangeStmt) []ast.Stmt {
	both := &ast.AssignStmt{TokPos: x.TokPos, Tok: token.ASSIGN}
	into := func(e ast.Expr) ast.Expr {
		if id, ok := e.(*ast.Ident); ok && id.Name == "_" || e == nil {
			return e
		}
		t := s.l.newTemp(e.Pos())
		both.Lhs, both.Rhs = append(both.Lhs, e), append(both.Rhs, copyIdent(t))
		return t
	}
	x.Key, x.Value = into(x.Key), into(x.Value)
	if len(both.Lhs) > 0 {
		x.Tok = token.DEFINE
		x.Body.List = append(s.assignOneByOne(both), x.Body.List...)
	}
	return []ast.Stmt{x}
}

// rangeInt replaces a range over an integer by a counting loop.
func (s *stmtLowerer) rangeInt(x *ast.RangeStmt, t types.Type) []ast.Stmt {
	pos := x.Pos()
	if key, ok := x.Key.(*ast.Ident); ok && x.Tok == token.DEFINE && s.l.info.Defs[key] != nil {
		t = s.l.info.Defs[key].Type()
	} else if x.Key != nil && x.Tok == token.ASSIGN {
		if kt := s.l.typeOf(x.Key); kt != nil && !types.IsInterface(kt) {
			t = kt
		}
	}
	t = types.Default(t)
	n, i := s.l.newTemp(pos), s.l.newTemp(pos)
	var head []ast.Stmt
	if id, ok := x.Key.(*ast.Ident); x.Key != nil && !(ok && id.Name == "_") {
		if x.Tok == token.DEFINE {
			head = append(head, define(copyIdent(id), copyIdent(i)))
		} else {
			head = append(head, assign(x.Key, copyIdent(i)))
		}
	}
	f := &ast.ForStmt{
		For:  pos,
		Init: define(i, s.l.convert(&ast.BasicLit{Kind: token.INT, Value: "0", ValuePos: pos}, t)),
		Cond: &ast.BinaryExpr{X: copyIdent(i), OpPos: pos, Op: token.LSS, Y: copyIdent(n)},
		Post: &ast.IncDecStmt{X: copyIdent(i), TokPos: pos, Tok: token.INC},
		Body: &ast.BlockStmt{Lbrace: x.Body.Lbrace, List: append(head, x.Body.List...), Rbrace: x.Body.Rbrace},
	}
	return []ast.Stmt{define(n, s.l.convert(x.X, t)), f}
}

// rangeString ranges over the start positions of a string's characters, because yaegi counts three
// bytes for invalid UTF-8.
func (s *stmtLowerer) rangeString(x *ast.RangeStmt) []ast.Stmt {
	all, starts := s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos())
	// number of the character, its position, its value
	n, k, v := s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos())
	pre := []ast.Stmt{define(all, callFunc("string", x.X, x.X.Pos())), define(starts, hostCall("Starts", copyIdent(all)))}
	head := []ast.Stmt{define(k, indexExpr(starts, n))}
	if x.Value != nil && !allBlank([]ast.Expr{x.Value}) {
		runes := s.l.newTemp(x.Pos())
		pre = append(pre, define(runes, hostCall("Runes", copyIdent(all))))
		head = append(head, define(v, indexExpr(runes, n)))
	} else {
		x.Value = nil
	}
	head = append(head, s.assignKeyAndValue(x, k, v)...)
	x.X, x.Key, x.Value, x.Tok = copyIdent(starts), n, nil, token.DEFINE
	x.Body.List = append(head, x.Body.List...)
	return append(pre, x)
}

// rangeByKeys ranges over the keys only if the elements are channels, or values of a list in an
// interface of the cell. Yaegi would range over the channels themselves, and over a copy of the
// values. It returns nil for other types.
func (s *stmtLowerer) rangeByKeys(x *ast.RangeStmt, t types.Type) []ast.Stmt {
	c, ok := withoutPointer(t).Underlying().(interface{ Elem() types.Type })
	if _, isChan := t.Underlying().(*types.Chan); !ok || isChan || x.Value == nil {
		return nil
	}
	_, holdsChans := c.Elem().Underlying().(*types.Chan)
	_, isMap := t.Underlying().(*types.Map)
	if !holdsChans && (isMap || !s.l.isCellInterface(c.Elem())) {
		return nil
	}
	all, k, v := s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos())
	pre := define(all, x.X)
	head := append([]ast.Stmt{define(v, indexExpr(all, k))}, s.assignKeyAndValue(x, k, v)...)
	x.X, x.Key, x.Value, x.Tok = copyIdent(all), k, nil, token.DEFINE
	x.Body.List = append(head, x.Body.List...)
	return []ast.Stmt{pre, x}
}

func indexExpr(list, index *ast.Ident) ast.Expr {
	return &ast.IndexExpr{X: copyIdent(list), Lbrack: list.Pos(), Index: copyIdent(index), Rbrack: list.Pos()}
}

// assignKeyAndValue assigns k and v to the variables of a range statement.
func (s *stmtLowerer) assignKeyAndValue(x *ast.RangeStmt, k, v *ast.Ident) []ast.Stmt {
	both := &ast.AssignStmt{TokPos: x.TokPos, Tok: token.ASSIGN}
	var head []ast.Stmt
	for i, e := range []ast.Expr{x.Key, x.Value} {
		from := copyIdent([]*ast.Ident{k, v}[i])
		id, isID := e.(*ast.Ident)
		switch {
		case e == nil || isID && id.Name == "_":
		case x.Tok == token.DEFINE:
			head = append(head, define(copyIdent(id), from))
		default:
			both.Lhs, both.Rhs = append(both.Lhs, e), append(both.Rhs, from)
		}
	}
	if len(both.Lhs) > 0 {
		head = append(head, s.assignOneByOne(both)...)
	}
	return head
}

// arrayLenOnly returns the length of an array, or of an array behind a pointer, if the range
// statement does not use the elements. Go does not read the array then, so the pointer may be nil.
func (s *stmtLowerer) arrayLenOnly(x *ast.RangeStmt, t types.Type) (int64, bool) {
	if id, ok := x.Value.(*ast.Ident); x.Value != nil && (!ok || id.Name != "_") || gosrc.MayHaveEffects(x.X) && !isVarDereference(x.X) {
		return 0, false
	}
	if p, ok := t.Underlying().(*types.Pointer); ok {
		t = p.Elem()
	}
	a, ok := t.Underlying().(*types.Array)
	if !ok {
		return 0, false
	}
	return a.Len(), true
}

// isVarDereference reports whether an expression is *p for a variable p.
func isVarDereference(x ast.Expr) bool {
	p, ok := ast.Unparen(x).(*ast.StarExpr)
	return ok && !gosrc.MayHaveEffects(p.X)
}
