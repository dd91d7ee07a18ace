package purity

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"maps"
	"slices"
)

// This file interprets statements. Conditions are usually unknown, so the analysis runs every
// branch from the same state, and continues with the union of the outcomes. A value is the set of
// references that a Go value can hold, and a place is a part of an object (see memory.go).

// frame is one call of a function.
type frame struct {
	*analysis
	locals   map[*types.Var][]place
	results  *types.Tuple
	returned value
}

func (a *analysis) newFrame(captured map[*types.Var][]place) *frame {
	f := &frame{analysis: a, locals: map[*types.Var][]place{}}
	maps.Copy(f.locals, captured)
	return f
}

// variable returns the place of a variable.
func (f *frame) variable(v *types.Var) []place {
	if v.Pkg() == nil || v.Parent() != v.Pkg().Scope() { // a local variable
		return f.locals[v]
	}
	if f.variables[v] == nil { // it belongs to a library
		f.variables[v] = &object{owner: v, opaque: true}
	}
	return []place{{object: f.variables[v]}}
}

// assign assigns a value to an expression, which can declare a variable, or be nil.
func (f *frame) assign(to ast.Expr, v value) {
	name, _ := to.(*ast.Ident)
	if declared, ok := f.Info.Defs[name].(*types.Var); ok {
		f.locals[declared] = f.allocate(v)
	} else if to != nil {
		f.store(f.place(to), v)
	}
}

func (f *frame) runAll(list []ast.Stmt) {
	for _, s := range list {
		f.run(s)
	}
}

// run interprets a statement, which can be nil. It ignores jumps, so it also runs the code that
// they skip.
func (f *frame) run(s ast.Stmt) {
	f.steps++
	switch s := s.(type) {
	case *ast.BlockStmt:
		f.runAll(s.List)
	case *ast.LabeledStmt:
		f.run(s.Stmt)
	case *ast.ExprStmt:
		f.discard(s.X)
	case *ast.GoStmt:
		f.eval(s.Call)
	case *ast.DeferStmt:
		f.eval(s.Call)
	case *ast.IncDecStmt:
		f.recordWrite(f.place(s.X))
	case *ast.AssignStmt:
		for i, v := range f.evalList(s.Rhs, len(s.Lhs)) {
			f.assign(s.Lhs[i], v)
		}
	case *ast.DeclStmt:
		f.declareLocals(s)
	case *ast.SendStmt: // a send to a shared channel is no change, because only a receive can see it
		channels := f.eval(s.Chan).without(reference.isShared)
		f.store(partsAt(channels.targets(), elementStep), f.eval(s.Value))
	case *ast.ReturnStmt:
		f.runReturn(s)
	case *ast.IfStmt:
		f.runIf(s)
	case *ast.ForStmt:
		f.run(s.Init)
		f.loop(s, func() {
			f.eval(s.Cond)
			f.run(s.Body)
			f.run(s.Post)
		})
	case *ast.RangeStmt:
		f.runRange(s)
	case *ast.SwitchStmt:
		f.run(s.Init)
		f.eval(s.Tag)
		f.runClauses(s.Body, nil)
	case *ast.TypeSwitchStmt:
		f.run(s.Init)
		for n := range ast.Preorder(s.Assign) {
			if assertion, ok := n.(*ast.TypeAssertExpr); ok {
				f.runClauses(s.Body, f.eval(assertion.X))
				break
			}
		}
	case *ast.SelectStmt:
		f.runClauses(s.Body, nil)
	}
}

// discard evaluates an expression whose value is not used. A receive of that kind only waits, as
// for a semaphore, so it does not count as a change of its channel.
func (f *frame) discard(x ast.Expr) {
	if receive, ok := ast.Unparen(x).(*ast.UnaryExpr); ok {
		x = receive.X
	}
	f.eval(x)
}

func (f *frame) declareLocals(s *ast.DeclStmt) {
	group, ok := s.Decl.(*ast.GenDecl)
	if !ok || group.Tok != token.VAR {
		return
	}
	for _, spec := range group.Specs {
		spec := spec.(*ast.ValueSpec)
		for i, v := range f.evalList(spec.Values, len(spec.Names)) {
			f.assign(spec.Names[i], v)
		}
	}
}

func (f *frame) runReturn(s *ast.ReturnStmt) {
	values := f.evalList(s.Results, f.results.Len())
	if len(s.Results) == 0 {
		for i := range values {
			result := f.results.At(i)
			values[i] = f.load(f.locals[result], result.Type())
		}
	}
	f.returned = f.returned.with(tuple(values))
}

func (f *frame) runIf(s *ast.IfStmt) {
	f.run(s.Init)
	f.eval(s.Cond)
	known := f.Info.Types[s.Cond].Value
	isConstant := known != nil && known.Kind() == constant.Bool
	switch {
	case isConstant && constant.BoolVal(known):
		f.run(s.Body)
	case isConstant, f.setsUnusedDefault(s): // the body never runs
		f.run(s.Else)
	case s.Else == nil && f.testsSharedMemory(s.Cond):
		// Without the body there is no shared memory, as in
		// "if c.rows != nil { c.rows = clone(c.rows) }".
		f.run(s.Body)
	default:
		f.runBranches(func() { f.run(s.Body) }, func() { f.run(s.Else) })
	}
}

// comparedWithNil returns x if a condition is "x op nil", and otherwise nil.
func (f *frame) comparedWithNil(condition ast.Expr, op token.Token) ast.Expr {
	if b, ok := condition.(*ast.BinaryExpr); ok && b.Op == op && f.Info.Types[b.Y].IsNil() {
		return b.X
	}
	return nil
}

// testsSharedMemory reports whether a condition is "x != nil" or "len(x) > 0", where x can refer to
// a package variable.
func (f *frame) testsSharedMemory(condition ast.Expr) bool {
	x := f.comparedWithNil(condition, token.NEQ)
	for n := range ast.Preorder(condition) {
		c, ok := n.(*ast.CallExpr)
		if ok && len(c.Args) == 1 && types.ExprString(condition) == "len("+types.ExprString(c.Args[0])+") > 0" {
			x = c.Args[0]
		}
	}
	return slices.ContainsFunc(f.eval(x), reference.isShared)
}

// setsUnusedDefault reports whether a statement is like "if r == nil { r = shared }", and the code
// has given r a value.
func (f *frame) setsUnusedDefault(s *ast.IfStmt) bool {
	x := f.comparedWithNil(s.Cond, token.EQL)
	if x == nil || len(s.Body.List) != 1 {
		return false
	}
	assignment, ok := s.Body.List[0].(*ast.AssignStmt)
	if !ok || types.ExprString(assignment.Lhs[0]) != types.ExprString(x) {
		return false
	}
	places := f.place(x)
	// Nothing is certain about a place that has an owner, which is a package variable.
	mayBeNil := func(p place) bool { return p.owner != nil || len(p.content.part(p.path).targets()) == 0 }
	return len(places) > 0 && !slices.ContainsFunc(places, mayBeNil)
}

// loop runs one iteration of a loop. A second one follows if the first has moved a reference to a
// package variable, as the swap of two buffers does.
func (f *frame) loop(s ast.Stmt, iterate func()) {
	if f.runBranches(iterate) && f.mayVisit(visit{body: s}) {
		iterate()
	}
}

func (f *frame) runRange(s *ast.RangeStmt) {
	iterate := func(key, element value) {
		f.assign(s.Key, key)
		f.assign(s.Value, element)
		f.run(s.Body)
	}
	t, places := f.typeOf(s.X), f.container(s.X)
	element := f.load(partsAt(places, elementStep), elementType(t))
	var key value
	switch u := t.Underlying().(type) {
	case *types.Map:
		key = f.load(partsAt(places, keyStep), u.Key())
	case *types.Chan:
		f.recordWrite(places)
		key = element // the only variable of a range over a channel gets the elements
	case *types.Signature:
		key = element // of an iterator from a library
		// Call the iterator, and collect what it yields.
		yield := f.newFunction(nil, func(c call) value {
			key, element = key.with(c.arg(0)), element.with(c.arg(1))
			return nil
		})
		f.invoke(pointerTo(places), call{site: s, args: []value{yield}})
	}
	f.loop(s, func() { iterate(key, element) })
}

// runClauses runs the clauses of a switch or select. operand is that of a type switch.
func (f *frame) runClauses(body *ast.BlockStmt, operand value) {
	var branches []func()
	hasDefault := false
	for _, clause := range body.List {
		switch c := clause.(type) {
		case *ast.CommClause:
			branches = append(branches, func() {
				f.run(c.Comm)
				f.runAll(c.Body)
			})
		case *ast.CaseClause:
			hasDefault = hasDefault || c.List == nil
			f.evalList(c.List, len(c.List))
			branches = append(branches, func() {
				if v, ok := f.Info.Implicits[c].(*types.Var); ok {
					f.locals[v] = f.allocate(f.assertType(operand, v.Type()))
				}
				f.runAll(c.Body)
			})
		}
	}
	if !hasDefault {
		branches = append(branches, func() {}) // no clause runs
	}
	f.runBranches(branches...)
}
