package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Some values cannot be stored in a namespace, such as a locked mutex. This file finds the values
// that a cell is sure to leave in its variables, so that the caller can refuse such a cell before
// it runs. For example, "s.mu = sync.Mutex{}" gives a FinalValue with the name s and the path
// ".mu".

// FinalValue is a value that certainly remains in a variable after the cell.
type FinalValue struct {
	Name   string     // name of the variable
	Path   string     // path from the variable to the value, such as ".Next[3]", or "" for the variable itself
	Pos    string     // line:col in the cell
	Type   types.Type // type of the value, not of the variable, which may be an interface
	From   string     // full name of the function that returned the value, or "" for other expressions
	Locked bool       // whether the value is a mutex that nothing unlocks

	pos token.Pos
}

// finalValues lists the values that the top-level statements leave in variables of the namespace,
// in the order of their positions. It omits values that other code may replace.
func (cc *checkedCell) finalValues() []FinalValue {
	l := valueFinder{cell: cc, found: map[string]FinalValue{}}
	for _, n := range cc.newVars {
		if t := cc.pkg.Scope().Lookup(n).Type(); isStruct(t) { // other variables start as nil, which can always be stored
			l.add(FinalValue{Name: n, Type: t, pos: cc.topVarIdents[n].Pos()})
		}
	}
	for _, s := range cc.stmts {
		switch s := s.(type) {
		case *ast.AssignStmt:
			for i, x := range s.Lhs {
				l.addAssigned(x, s, i)
			}
		case *ast.ExprStmt:
			if id := cc.lockedVar(s.X); id != nil {
				l.add(FinalValue{Name: id.Name, Type: cc.info.TypeOf(id), Locked: true, pos: id.Pos()})
			}
		}
	}
	if len(l.found) > 0 {
		l.dropReplaceable()
	}
	return slices.SortedFunc(maps.Values(l.found), func(a, b FinalValue) int { return int(a.pos - b.pos) })
}

// valueFinder collects final values by variable and path.
type valueFinder struct {
	cell  *checkedCell
	found map[string]FinalValue
}

func (l *valueFinder) add(x FinalValue) {
	x.Pos = l.cell.c.positionText(x.pos)
	l.found[x.Name+x.Path] = x
}

// addAssigned records the value that operand i of an assignment gets.
func (l *valueFinder) addAssigned(x ast.Expr, s *ast.AssignStmt, i int) {
	root, path := l.varAndPath(x)
	if root == nil {
		return
	}
	// The assignment replaces the earlier values at this path and below it.
	maps.DeleteFunc(l.found, func(_ string, old FinalValue) bool { return old.Name == root.Name && strings.HasPrefix(old.Path, path) })
	left := FinalValue{Name: root.Name, Path: path, pos: x.Pos()}
	if len(s.Lhs) == len(s.Rhs) {
		l.addValue(left, s.Rhs[i])
		return
	}
	t, ok := l.cell.info.TypeOf(s.Rhs[0]).(*types.Tuple)
	if !ok || i >= t.Len() {
		return
	}
	left.Type, left.From = t.At(i).Type(), l.cell.calledFunc(s.Rhs[0])
	l.add(left)
}

// addValue records the value of an expression, and the values inside a composite literal.
func (l *valueFinder) addValue(left FinalValue, x ast.Expr) {
	x = ast.Unparen(x)
	if isNil(x) {
		return
	}
	if u, ok := x.(*ast.UnaryExpr); ok && u.Op == token.AND {
		if _, ok := ast.Unparen(u.X).(*ast.CompositeLit); ok {
			x = ast.Unparen(u.X)
		}
	}
	t := l.cell.info.TypeOf(x)
	if call, ok := x.(*ast.CallExpr); ok && !l.cell.isConversion(call) || isStruct(t) {
		inner := left
		inner.Type, inner.From = t, l.cell.calledFunc(x)
		l.add(inner)
	}
	lit, ok := x.(*ast.CompositeLit)
	if !ok { // other expressions, such as variables, may be nil
		return
	}
	if p, ok := t.Underlying().(*types.Pointer); ok { // an element of a literal may omit its type
		t = p.Elem()
	}
	for i, e := range lit.Elts {
		step := "[" + strconv.Itoa(i) + "]"
		kv, named := e.(*ast.KeyValueExpr)
		if named {
			e = kv.Value
		}
		s, isStruct := t.Underlying().(*types.Struct)
		switch {
		case isStruct && named:
			step = "." + types.ExprString(kv.Key)
		case isStruct:
			step = "." + s.Field(i).Name()
		case named:
			step = "[" + types.ExprString(kv.Key) + "]"
		}
		inner := left
		inner.Path += step
		l.addValue(inner, e)
	}
}

// varAndPath returns the namespace variable that an operand belongs to, and the path from the
// variable to the operand. It returns nil for other operands.
func (l *valueFinder) varAndPath(x ast.Expr) (root *ast.Ident, path string) {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		if l.cell.isNamespaceVar(x) {
			return x, ""
		}
	case *ast.SelectorExpr:
		if sel := l.cell.info.Selections[x]; sel != nil && sel.Kind() == types.FieldVal {
			root, path = l.varAndPath(x.X)
			return root, path + "." + x.Sel.Name
		}
	}
	return nil, ""
}

// dropReplaceable removes values that code other than the top-level statements may replace. It
// compares only names, so it can remove too many.
func (l *valueFinder) dropReplaceable() {
	drop := func(gone func(FinalValue) bool) {
		maps.DeleteFunc(l.found, func(_ string, x FinalValue) bool { return gone(x) })
	}
	for _, n := range l.cell.reachableCode() {
		ast.Inspect(n, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				if slices.Contains(l.cell.stmts, ast.Stmt(n)) { // addAssigned has handled it
					return true
				}
				for i, x := range n.Lhs {
					// Only nil, or one of several results, counts as a replacement. It drops the
					// values whose variable or path has the operand's last name.
					if n.Tok == token.ASSIGN && (len(n.Rhs) != len(n.Lhs) || isNil(n.Rhs[i])) {
						name := types.ExprString(x)
						name = name[strings.LastIndexByte(name, '.')+1:]
						drop(func(x FinalValue) bool { return x.Name == name || strings.Contains(x.Path+".", "."+name+".") })
					}
				}
			case *ast.UnaryExpr:
				if id, ok := n.X.(*ast.Ident); ok && n.Op == token.AND { // code may change the variable through the pointer
					drop(func(x FinalValue) bool { return x.Name == id.Name })
				}
			case *ast.Ident:
				if n.Name == "Unlock" || n.Name == "RUnlock" {
					drop(func(x FinalValue) bool { return x.Locked })
				}
			}
			return true
		})
	}
}

// reachableCode returns all code that the cell may run.
func (cc *checkedCell) reachableCode() (out []ast.Node) {
	for _, s := range cc.stmts {
		out = append(out, s)
	}
	for _, f := range cc.runOnce {
		out = append(out, f)
	}
	for d := range cc.reachable.decls {
		out = append(out, d.node)
	}
	return out
}

// isNamespaceVar reports whether an identifier in the statements refers to a variable of the
// namespace.
func (cc *checkedCell) isNamespaceVar(id *ast.Ident) bool {
	o, ok := cc.info.Uses[id].(*types.Var)
	return ok && o.Parent() == cc.pkg.Scope()
}

// isStruct reports whether a type is a struct (not a pointer to one).
func isStruct(t types.Type) bool {
	_, ok := t.Underlying().(*types.Struct)
	return ok
}

// isConversion reports whether a call is a type conversion.
func (cc *checkedCell) isConversion(call *ast.CallExpr) bool { return cc.info.Types[call.Fun].IsType() }

func isNil(x ast.Expr) bool {
	id, ok := ast.Unparen(x).(*ast.Ident)
	return ok && id.Name == "nil"
}

// calledFunc returns the full name of the function that an expression calls, or "" for other
// expressions.
func (cc *checkedCell) calledFunc(x ast.Expr) string {
	call, ok := ast.Unparen(x).(*ast.CallExpr)
	if !ok {
		return ""
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	f, ok := cc.info.Uses[sel.Sel].(*types.Func)
	if !ok {
		return ""
	}
	return f.FullName()
}

// lockedVar returns the mutex variable of the namespace that an expression locks, or nil.
func (cc *checkedCell) lockedVar(x ast.Expr) *ast.Ident {
	switch cc.calledFunc(x) {
	case "(*sync.Mutex).Lock", "(*sync.RWMutex).Lock", "(*sync.RWMutex).RLock":
		id, ok := x.(*ast.CallExpr).Fun.(*ast.SelectorExpr).X.(*ast.Ident)
		if ok && cc.isNamespaceVar(id) {
			return id
		}
	}
	return nil
}
