package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/astutil"
)

// Yaegi finds the memory of all targets of a multiple assignment before it assigns a value. In Go,
// a nil pointer or an index out of range panics only after the earlier targets have their values.
// Yaegi also reads maps and keys too late, stores computed values too early, and converts no value.
// So most multiple assignments become several simple ones.

// isPlainAssignment reports whether yaegi is right about a multiple assignment, as for a swap of
// two elements.
func (s *stmtLowerer) isPlainAssignment(stmt *ast.AssignStmt) bool {
	for i, target := range stmt.Lhs {
		// A target that is also among the values would panic there, before any assignment.
		isRead := slices.ContainsFunc(stmt.Rhs, func(value ast.Expr) bool { return types.ExprString(value) == types.ExprString(target) })
		panicsLate := i > 0 && s.mayPanic(target) && !isRead
		if panicsLate || s.isMapElement(target) || containsCall(target) || !s.isPlainValue(stmt.Rhs[i], s.l.typeOf(target)) {
			return false
		}
	}
	return true
}

// isPlainValue reports whether a value is a variable, a part of one or an operation, and needs no
// conversion to a type.
func (s *stmtLowerer) isPlainValue(x ast.Expr, to types.Type) bool {
	from := s.l.typeOf(x)
	if from == nil || to == nil || !types.Identical(from, to) || types.IsInterface(to) {
		return false
	}
	_, isFunc := to.Underlying().(*types.Signature)
	return !isFunc && hasOnlyOperations(x) && !containsCall(x) && !receivesFromChan([]ast.Expr{x})
}

func (s *stmtLowerer) isMapElement(x ast.Expr) bool {
	element, ok := ast.Unparen(x).(*ast.IndexExpr)
	if !ok {
		return false
	}
	_, isMap := s.l.underlying(element.X).(*types.Map)
	return isMap
}

// assignOneByOne evaluates the operands of all targets and all values, and then assigns each in its
// own statement.
func (s *stmtLowerer) assignOneByOne(stmt *ast.AssignStmt) []ast.Stmt {
	if len(stmt.Lhs) == 1 {
		return []ast.Stmt{stmt}
	}
	list := append(s.evaluateTargets(stmt), s.evaluateValues(stmt.Rhs)...)
	for i, value := range stmt.Rhs {
		list = append(list, assign(stmt.Lhs[i], value))
	}
	return list
}

// mayPanic reports whether a target is an element, or is reached through a pointer.
func (s *stmtLowerer) mayPanic(target ast.Expr) bool {
	switch x := ast.Unparen(target).(type) {
	case *ast.StarExpr:
		return true
	case *ast.SelectorExpr:
		_, isPointer := s.l.underlying(x.X).(*types.Pointer)
		return isPointer || s.mayPanic(x.X)
	case *ast.IndexExpr:
		return true
	}
	return false
}

func (l *lowerer) isPackage(id *ast.Ident) bool {
	_, ok := l.info.Uses[id].(*types.PkgName)
	return ok
}

// evaluateTargets returns statements that evaluate the pointers, slices, maps and indexes in the
// targets of an assignment, so that no assigned value can change another target.
func (s *stmtLowerer) evaluateTargets(stmt *ast.AssignStmt) (pre []ast.Stmt) {
	for i, target := range stmt.Lhs {
		stmt.Lhs[i] = s.evaluateTarget(&pre, target)
		s.l.setType(stmt.Lhs[i], s.l.typeOf(target))
	}
	return pre
}

// evaluateTarget is evaluateTargets for one target. It appends the statements to pre, and returns
// the target with temporaries in place of its operands.
func (s *stmtLowerer) evaluateTarget(pre *[]ast.Stmt, target ast.Expr) ast.Expr {
	operand := func(x ast.Expr) ast.Expr {
		switch s.l.underlying(x).(type) {
		case *types.Struct, *types.Array: // a copy would receive the assignment in place of the original
			return s.evaluateTarget(pre, x)
		}
		return s.evaluateToTemp(pre, x)
	}
	switch x := ast.Unparen(target).(type) {
	case *ast.StarExpr:
		return &ast.StarExpr{Star: x.Star, X: s.evaluateToTemp(pre, x.X)}
	case *ast.SelectorExpr:
		if id, ok := x.X.(*ast.Ident); ok && s.l.isPackage(id) {
			return target
		}
		return &ast.SelectorExpr{X: operand(x.X), Sel: x.Sel}
	case *ast.IndexExpr:
		fixed := &ast.IndexExpr{X: operand(x.X), Lbrack: x.Lbrack, Index: x.Index, Rbrack: x.Rbrack}
		if !s.l.isConstant(x.Index) {
			fixed.Index = s.evaluateToTemp(pre, x.Index)
		}
		return fixed
	}
	return target
}

// callInTargetFirst returns the statements that evaluate the calls and receive operations in the
// target of a single assignment, so that they run before those in its value.
func (s *stmtLowerer) callInTargetFirst(stmt *ast.AssignStmt) (pre []ast.Stmt) {
	valueHasEffect := containsCall(stmt.Rhs[0]) || receivesFromChan(stmt.Rhs)
	if len(stmt.Lhs) > 1 || !valueHasEffect {
		return nil
	}
	stmt.Lhs[0] = s.l.replaceCalls(stmt.Lhs[0], func(operand ast.Expr) ast.Expr {
		temp := s.evaluateToTemp(&pre, operand)
		s.l.setType(temp, s.l.typeOf(operand))
		return temp
	})
	return pre
}

// replaceCalls replaces the outermost calls, receive operations and logical operations of an
// expression, in their order.
func (l *lowerer) replaceCalls(x ast.Expr, replace func(ast.Expr) ast.Expr) ast.Expr {
	return astutil.Apply(x, func(cur *astutil.Cursor) bool {
		hasEffect := false
		switch n := cur.Node().(type) {
		case *ast.FuncLit:
			return false
		case *ast.BinaryExpr:
			hasEffect = isLogical(n) && containsCall(n)
		case *ast.UnaryExpr:
			hasEffect = n.Op == token.ARROW
		case *ast.CallExpr:
			hasEffect = l.info.Types[n.Fun].IsValue()
		}
		if hasEffect {
			cur.Replace(replace(cur.Node().(ast.Expr)))
		}
		return !hasEffect
	}, nil).(ast.Expr)
}
