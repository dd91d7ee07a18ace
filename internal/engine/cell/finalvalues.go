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
	finder := valueFinder{cell: cc, values: map[string]FinalValue{}}
	// A new variable starts with its zero value, which can always be stored unless it is a struct.
	for _, name := range cc.newVars {
		if t := cc.pkg.Scope().Lookup(name).Type(); isStruct(t) {
			finder.add(FinalValue{Name: name, Type: t, pos: cc.topVarIdents[name].Pos()})
		}
	}
	for _, s := range cc.stmts {
		switch s := s.(type) {
		case *ast.AssignStmt:
			for i, x := range s.Lhs {
				finder.addAssigned(x, s, i)
			}
		case *ast.ExprStmt:
			if id := cc.lockedVar(s.X); id != nil {
				finder.add(FinalValue{Name: id.Name, Type: cc.info.TypeOf(id), Locked: true, pos: id.Pos()})
			}
		}
	}
	if len(finder.values) > 0 {
		finder.dropReplaceable()
	}
	return slices.SortedFunc(maps.Values(finder.values), func(a, b FinalValue) int { return int(a.pos - b.pos) })
}

// valueFinder collects final values by variable and path.
type valueFinder struct {
	cell   *checkedCell
	values map[string]FinalValue
}

func (f *valueFinder) add(value FinalValue) {
	value.Pos = f.cell.compiler.positionText(value.pos)
	f.values[value.Name+value.Path] = value
}

// addAssigned records the value that operand i of an assignment gets.
func (f *valueFinder) addAssigned(operand ast.Expr, assign *ast.AssignStmt, i int) {
	root, path := f.varAndPath(operand)
	if root == nil {
		return
	}
	// The assignment replaces the earlier values at this path and below it.
	f.drop(func(old FinalValue) bool { return old.Name == root.Name && strings.HasPrefix(old.Path, path) })
	value := FinalValue{Name: root.Name, Path: path, pos: operand.Pos()}
	if len(assign.Lhs) == len(assign.Rhs) {
		f.addValue(value, assign.Rhs[i])
		return
	}
	// The operands get the values of one expression, as in "a, b = g()".
	results, ok := f.cell.info.TypeOf(assign.Rhs[0]).(*types.Tuple)
	if !ok || i >= results.Len() {
		return
	}
	value.Type, value.From = results.At(i).Type(), f.cell.calledFunc(assign.Rhs[0])
	f.add(value)
}

// addValue records the value of an expression, and the values inside a composite literal. It
// records only structs and the results of calls. The parameter target has the variable, the path
// and the position, but no type yet.
func (f *valueFinder) addValue(target FinalValue, x ast.Expr) {
	x = ast.Unparen(x)
	if isNil(x) {
		return
	}
	if u, ok := x.(*ast.UnaryExpr); ok && u.Op == token.AND {
		if _, ok := ast.Unparen(u.X).(*ast.CompositeLit); ok {
			x = ast.Unparen(u.X)
		}
	}
	t := f.cell.info.TypeOf(x)
	call, isCall := x.(*ast.CallExpr)
	callsFunc := isCall && !f.cell.isConversion(call)
	if callsFunc || isStruct(t) {
		inner := target
		inner.Type, inner.From = t, f.cell.calledFunc(x)
		f.add(inner)
	}
	lit, ok := x.(*ast.CompositeLit)
	if !ok { // other expressions, such as variables, may be nil
		return
	}
	if p, ok := t.Underlying().(*types.Pointer); ok { // an element of a literal may omit its type
		t = p.Elem()
	}
	for i, elem := range lit.Elts {
		step := "[" + strconv.Itoa(i) + "]"
		pair, hasKey := elem.(*ast.KeyValueExpr)
		if hasKey {
			elem = pair.Value
		}
		s, isStruct := t.Underlying().(*types.Struct)
		switch {
		case isStruct && hasKey:
			step = "." + types.ExprString(pair.Key)
		case isStruct:
			step = "." + s.Field(i).Name()
		case hasKey:
			step = "[" + types.ExprString(pair.Key) + "]"
		}
		inner := target
		inner.Path += step
		f.addValue(inner, elem)
	}
}

// varAndPath returns the namespace variable that an operand belongs to, and the path from the
// variable to the operand. It returns nil for other operands.
func (f *valueFinder) varAndPath(x ast.Expr) (root *ast.Ident, path string) {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		if f.cell.isNamespaceVar(x) {
			return x, ""
		}
	case *ast.SelectorExpr:
		if sel := f.cell.info.Selections[x]; sel != nil && sel.Kind() == types.FieldVal {
			root, path = f.varAndPath(x.X)
			return root, path + "." + x.Sel.Name
		}
	}
	return nil, ""
}

// dropReplaceable removes values that code other than the top-level statements may replace. It
// compares only names, so it can remove too many.
func (f *valueFinder) dropReplaceable() {
	for _, code := range f.cell.reachableCode() {
		for n := range ast.Preorder(code) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				if !slices.Contains(f.cell.stmts, ast.Stmt(n)) { // addAssigned handles the top level
					f.dropAssigned(n)
				}
			case *ast.UnaryExpr:
				if id, ok := n.X.(*ast.Ident); ok && n.Op == token.AND { // code may change the variable through the pointer
					f.drop(func(v FinalValue) bool { return v.Name == id.Name })
				}
			case *ast.Ident:
				if n.Name == "Unlock" || n.Name == "RUnlock" {
					f.drop(func(v FinalValue) bool { return v.Locked })
				}
			}
		}
	}
}

// dropAssigned removes the values that an assignment may replace by nil, or by one of the results
// of a call with several. These are the values whose variable or path has the last name of an
// operand, such as "conn" for "s.conn = nil".
func (f *valueFinder) dropAssigned(assign *ast.AssignStmt) {
	if assign.Tok != token.ASSIGN {
		return
	}
	for i, operand := range assign.Lhs {
		if len(assign.Rhs) != len(assign.Lhs) || isNil(assign.Rhs[i]) {
			name := types.ExprString(operand)
			name = name[strings.LastIndexByte(name, '.')+1:]
			f.drop(func(v FinalValue) bool { return v.Name == name || strings.Contains(v.Path+".", "."+name+".") })
		}
	}
}

func (f *valueFinder) drop(match func(FinalValue) bool) {
	maps.DeleteFunc(f.values, func(_ string, v FinalValue) bool { return match(v) })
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
		id, ok := ast.Unparen(x).(*ast.CallExpr).Fun.(*ast.SelectorExpr).X.(*ast.Ident)
		if ok && cc.isNamespaceVar(id) {
			return id
		}
	}
	return nil
}
