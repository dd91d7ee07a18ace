package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites range statements. rangeOver chooses the rewrite by the type of the range
// expression, and rangefunc.go has the range over a function.

// rangeStmt lowers a range statement. It evaluates a channel or calls in the range expression once,
// before the loop, because yaegi would evaluate them again in each iteration.
func (s *stmtLowerer) rangeStmt(loop *ast.RangeStmt) []ast.Stmt {
	s.lowerFuncLits(loop.X)
	t := s.l.typeOf(loop.X)
	_, isFunc := t.Underlying().(*types.Signature)
	_, isChan := t.Underlying().(*types.Chan)
	if isChan || (!isFunc && containsCall(loop.X)) {
		tmp := s.l.newTemp(loop.X.Pos())
		s.l.setType(tmp, t)
		pre := define(tmp, loop.X)
		loop.X = tmp
		return append([]ast.Stmt{pre}, s.rangeOver(loop, t)...)
	}
	return s.rangeOver(loop, t)
}

// rangeOver lowers a range statement whose range expression has the type t.
func (s *stmtLowerer) rangeOver(loop *ast.RangeStmt, t types.Type) []ast.Stmt {
	// Yaegi counts the iterations in the key, so a body that assigns to the key needs a copy of it.
	if key, ok := loop.Key.(*ast.Ident); ok && s.isAssigned(s.l.info.Defs[key], loop.Body) {
		s.captured[s.l.info.Defs[key]] = true
	}
	s.loopDepth++
	loop.Body.List = s.stmtList(loop.Body.List)
	s.loopDepth--
	if length, ok := s.arrayLenOnly(loop, t); ok {
		loop.X = &ast.BasicLit{Kind: token.INT, Value: strconv.FormatInt(length, 10), ValuePos: loop.X.Pos()}
		loop.Value = nil
		return s.rangeInt(loop, types.Typ[types.Int])
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		if u.Info()&types.IsInteger != 0 {
			return s.rangeInt(loop, t)
		}
		// Yaegi gets only the positions in a string wrong, so a loop without a key can stay.
		if u.Info()&types.IsString != 0 && !isOmitted(loop.Key) {
			return s.rangeString(loop)
		}
	case *types.Signature:
		return s.rangeFunc(loop, u)
	case *types.Pointer: // range over (*p)[:], because yaegi would overwrite another variable with the array
		pos := loop.X.Pos()
		array := &ast.ParenExpr{Lparen: pos, X: &ast.StarExpr{Star: pos, X: loop.X}, Rparen: pos}
		loop.X = &ast.SliceExpr{X: array, Lbrack: pos, Rbrack: pos}
	}
	if list := s.rangeByKeys(loop, t); list != nil {
		return list
	}
	if loop.Tok != token.DEFINE {
		return s.rangeAssign(loop)
	}
	s.copyCapturedRangeVars(loop)
	return []ast.Stmt{loop}
}

// copyCapturedRangeVars gives each iteration a new copy of a key or value that a closure or a
// pointer keeps. The loop ranges into a temporary, and the body begins with the copy.
func (s *stmtLowerer) copyCapturedRangeVars(loop *ast.RangeStmt) {
	var head []ast.Stmt
	for _, target := range []*ast.Expr{&loop.Key, &loop.Value} {
		id, ok := (*target).(*ast.Ident)
		if ok && id.Name != "_" && s.captured[s.l.info.Defs[id]] {
			temp := s.l.newTemp(id.Pos())
			head = append(head, define(copyIdent(id), copyIdent(temp)))
			*target = temp
		}
	}
	loop.Body.List = append(head, loop.Body.List...)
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
func (s *stmtLowerer) rangeAssign(loop *ast.RangeStmt) []ast.Stmt {
	assignment := &ast.AssignStmt{TokPos: loop.TokPos, Tok: token.ASSIGN}
	tempFor := func(target ast.Expr) ast.Expr {
		if isOmitted(target) {
			return target
		}
		temp := s.l.newTemp(target.Pos())
		appendPair(assignment, target, copyIdent(temp))
		return temp
	}
	loop.Key, loop.Value = tempFor(loop.Key), tempFor(loop.Value)
	if len(assignment.Lhs) > 0 {
		loop.Tok = token.DEFINE
		loop.Body.List = append(s.assignOneByOne(assignment), loop.Body.List...)
	}
	return []ast.Stmt{loop}
}

// rangeInt replaces a range over an integer by a counting loop:
//
//	limit := n; for counter := 0; counter < limit; counter++ { key := counter; body }
func (s *stmtLowerer) rangeInt(loop *ast.RangeStmt, t types.Type) []ast.Stmt {
	pos := loop.Pos()
	// The counter gets the type of the key, if that is an integer.
	if key, ok := loop.Key.(*ast.Ident); ok && loop.Tok == token.DEFINE && s.l.info.Defs[key] != nil {
		t = s.l.info.Defs[key].Type()
	} else if loop.Key != nil && loop.Tok == token.ASSIGN {
		if keyType := s.l.typeOf(loop.Key); keyType != nil && !types.IsInterface(keyType) {
			t = keyType
		}
	}
	t = types.Default(t)
	limit, counter := s.l.newTemp(pos), s.l.newTemp(pos)
	var head []ast.Stmt
	if !isOmitted(loop.Key) {
		if loop.Tok == token.DEFINE {
			head = append(head, define(copyIdent(loop.Key.(*ast.Ident)), copyIdent(counter)))
		} else {
			head = append(head, assign(loop.Key, copyIdent(counter)))
		}
	}
	counting := &ast.ForStmt{
		For:  pos,
		Init: define(counter, s.l.convert(&ast.BasicLit{Kind: token.INT, Value: "0", ValuePos: pos}, t)),
		Cond: &ast.BinaryExpr{X: copyIdent(counter), OpPos: pos, Op: token.LSS, Y: copyIdent(limit)},
		Post: &ast.IncDecStmt{X: copyIdent(counter), TokPos: pos, Tok: token.INC},
		Body: &ast.BlockStmt{Lbrace: loop.Body.Lbrace, List: append(head, loop.Body.List...), Rbrace: loop.Body.Rbrace},
	}
	return []ast.Stmt{define(limit, s.l.convert(loop.X, t)), counting}
}

// rangeString ranges over the start positions of a string's characters, because yaegi counts three
// bytes for invalid UTF-8. The host lists the positions and the characters:
//
//	for ordinal := range starts { key := starts[ordinal]; value := runes[ordinal]; body }
func (s *stmtLowerer) rangeString(loop *ast.RangeStmt) []ast.Stmt {
	text, starts := s.l.newTemp(loop.Pos()), s.l.newTemp(loop.Pos())
	ordinal, offset, char := s.l.newTemp(loop.Pos()), s.l.newTemp(loop.Pos()), s.l.newTemp(loop.Pos())
	pre := []ast.Stmt{define(text, callFunc("string", loop.X, loop.X.Pos())), define(starts, hostCall("Starts", copyIdent(text)))}
	head := []ast.Stmt{define(offset, indexExpr(starts, ordinal))}
	if !isOmitted(loop.Value) {
		runes := s.l.newTemp(loop.Pos())
		pre = append(pre, define(runes, hostCall("Runes", copyIdent(text))))
		head = append(head, define(char, indexExpr(runes, ordinal)))
	} else {
		loop.Value = nil
	}
	head = append(head, s.assignKeyAndValue(loop, offset, char)...)
	rangeOverKeys(loop, ordinal, starts, head)
	return append(pre, loop)
}

// rangeByKeys replaces the value of a range statement by an index expression in two cases, and
// otherwise returns nil. If the elements are channels, yaegi would range over the channels
// themselves. If the elements of a slice or array are interfaces of the cell, it would range over a
// copy of them.
func (s *stmtLowerer) rangeByKeys(loop *ast.RangeStmt, t types.Type) []ast.Stmt {
	container, ok := withoutPointer(t).Underlying().(interface{ Elem() types.Type })
	if _, isChan := t.Underlying().(*types.Chan); !ok || isChan || loop.Value == nil {
		return nil
	}
	_, holdsChans := container.Elem().Underlying().(*types.Chan)
	_, isMap := t.Underlying().(*types.Map)
	if !holdsChans && (isMap || !s.l.isCellInterface(container.Elem())) {
		return nil
	}
	collection, key, value := s.l.newTemp(loop.Pos()), s.l.newTemp(loop.Pos()), s.l.newTemp(loop.Pos())
	pre := define(collection, loop.X)
	head := append([]ast.Stmt{define(value, indexExpr(collection, key))}, s.assignKeyAndValue(loop, key, value)...)
	rangeOverKeys(loop, key, collection, head)
	return []ast.Stmt{pre, loop}
}

// rangeOverKeys turns a loop into "for key := range collection { head; body }".
func rangeOverKeys(loop *ast.RangeStmt, key, collection *ast.Ident, head []ast.Stmt) {
	loop.Key, loop.Value = key, nil
	loop.Tok = token.DEFINE
	loop.X = copyIdent(collection)
	loop.Body.List = append(head, loop.Body.List...)
}

// assignKeyAndValue returns the statements that set the variables of a range statement from two
// temporaries.
func (s *stmtLowerer) assignKeyAndValue(loop *ast.RangeStmt, key, value *ast.Ident) []ast.Stmt {
	assignment := &ast.AssignStmt{TokPos: loop.TokPos, Tok: token.ASSIGN}
	var head []ast.Stmt
	set := func(target ast.Expr, temp *ast.Ident) {
		if isOmitted(target) {
			return
		}
		if loop.Tok == token.DEFINE {
			head = append(head, define(copyIdent(target.(*ast.Ident)), copyIdent(temp)))
		} else {
			appendPair(assignment, target, copyIdent(temp))
		}
	}
	set(loop.Key, key)
	set(loop.Value, value)
	if len(assignment.Lhs) > 0 {
		head = append(head, s.assignOneByOne(assignment)...)
	}
	return head
}

// arrayLenOnly returns the length of an array, or of an array behind a pointer, if the range
// statement does not use the elements. Go does not read the array then, so the pointer may be nil.
func (s *stmtLowerer) arrayLenOnly(loop *ast.RangeStmt, t types.Type) (length int64, ok bool) {
	mustEvaluate := gosrc.MayHaveEffects(loop.X) && !isVarDereference(loop.X)
	if !isOmitted(loop.Value) || mustEvaluate {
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

// isVarDereference reports whether an expression is *p, where evaluating p itself has no side
// effects, as for a variable or a field.
func isVarDereference(x ast.Expr) bool {
	p, ok := ast.Unparen(x).(*ast.StarExpr)
	return ok && !gosrc.MayHaveEffects(p.X)
}
