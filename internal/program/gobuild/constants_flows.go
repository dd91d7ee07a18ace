package gobuild

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// With const Admin = iota and a field Role int, no type shows that the field stores constants of
// that list. But the code shows it: it assigns a constant to the field or compares them, often
// through variables, parameters and results. This file builds an undirected graph, whose nodes are
// such places and whose edges are assignments and comparisons, and searches it from the constants.

// maxNesting is the greatest number of slices, maps and pointers around a stored constant.
const maxNesting = 4

// flows is the graph that connects the places which can hold the same number.
type flows struct {
	*inspection
	neighbors map[place][]place
}

// place is a constant, variable, field or result. A container is the same place as its elements.
type place struct {
	types.Object
	isKey bool // the place stands for the container's keys or indexes, and not for its elements
}

func (x *inspection) findFlows() *flows {
	f := &flows{inspection: x, neighbors: map[place][]place{}}
	for _, file := range x.files {
		ast.PreorderStack(file, nil, f.visit)
	}
	return f
}

// fieldsOf returns the fields that a list's constants with iota can reach, except for those with
// the type of the list.
func (f *flows) fieldsOf(list *constantList) (fields []structField) {
	var queue []place
	seen := map[place]bool{}
	for _, m := range list.members {
		if m.hasIota && !m.countsOthers() { // leave out a constant that only marks the end of the list
			queue = append(queue, place{Object: m.Const})
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		if seen[p] || !p.holdsIntegers() {
			continue
		}
		seen[p] = true
		variable, _ := p.Object.(*types.Var)
		field, isField := f.fields[variable]
		hasTypeOfList := list.typeName != "" && strings.Contains(p.Type().String(), list.typeName)
		if isField && !hasTypeOfList && !slices.Contains(fields, field) {
			fields = append(fields, field)
		}
		queue = append(queue, f.neighbors[p]...)
	}
	return fields
}

// connect adds an edge from each place on the left to each place on the right.
func (f *flows) connect(left, right []place) {
	for _, a := range left {
		for _, b := range right {
			f.neighbors[a] = append(f.neighbors[a], b)
			f.neighbors[b] = append(f.neighbors[b], a)
		}
	}
}

// comparisons has the operators whose operands can have the same constants.
var comparisons = []token.Token{token.EQL, token.NEQ, token.LSS, token.LEQ, token.GTR, token.GEQ, token.AND, token.AND_NOT}

// visit adds the edges for one node of the syntax. stack has the nodes around it.
func (f *flows) visit(n ast.Node, stack []ast.Node) bool {
	switch n := n.(type) {
	case *ast.AssignStmt:
		for i, target := range n.Lhs {
			if !slices.Contains(arithmetic, n.Tok) {
				f.connectAssignment(f.placesOf(target), n.Rhs, i)
			}
		}
	case *ast.ValueSpec:
		for i, name := range n.Names {
			f.connectAssignment(f.placesOf(name), n.Values, i)
		}
	case *ast.BinaryExpr:
		if slices.Contains(comparisons, n.Op) {
			f.connect(f.placesOf(n.X), f.placesOf(n.Y))
		}
	case *ast.SwitchStmt:
		for _, clause := range n.Body.List {
			f.connect(f.placesOf(n.Tag), f.placesOf(clause.(*ast.CaseClause).List...))
		}
	case *ast.RangeStmt:
		// Range over a number or a string has no elements to follow.
		if _, isCount := f.underlying(n.X).(*types.Basic); !isCount {
			f.connect(f.placesOf(n.Value), f.placesOf(n.X))
			f.connect(f.placesOf(n.Key), keysOf(f.placesOf(n.X)))
		}
	case *ast.IndexExpr:
		f.connect(f.placesOf(n.Index), keysOf(f.placesOf(n.X)))
	case *ast.CompositeLit:
		f.connectFields(n)
	case *ast.CallExpr:
		f.connectArguments(n)
	case *ast.ReturnStmt:
		f.connectResults(n, stack)
	}
	return true
}

// connectAssignment connects the i-th target of an assignment with its value. values is the whole
// right side, which can be a single call with several results.
func (f *flows) connectAssignment(target []place, values []ast.Expr, i int) {
	if len(values) == 1 {
		call, _ := values[0].(*ast.CallExpr)
		if callee := f.ownCallee(call); callee != nil && i < callee.Results().Len() {
			f.connect(target, placeOf(callee.Results().At(i)))
			return
		}
	}
	if i >= len(values) {
		return
	}
	f.connect(target, f.placesOf(values[i]))
	// The keys in the literal of a map, slice or array belong to the keys of the target.
	if table, isLiteral := values[i].(*ast.CompositeLit); isLiteral {
		_, isStruct := f.underlying(table).(*types.Struct)
		for _, element := range table.Elts {
			if pair, hasKey := element.(*ast.KeyValueExpr); hasKey && !isStruct {
				f.connect(keysOf(target), f.placesOf(pair.Key))
			}
		}
	}
}

// connectFields connects the fields in the literal of a struct with their values.
func (f *flows) connectFields(literal *ast.CompositeLit) {
	s, isStruct := f.underlying(literal).(*types.Struct)
	for i := 0; isStruct && i < len(literal.Elts); i++ {
		if pair, hasName := literal.Elts[i].(*ast.KeyValueExpr); hasName {
			f.connect(f.placesOf(pair.Key), f.placesOf(pair.Value))
		} else if i < s.NumFields() {
			f.connect(placeOf(s.Field(i)), f.placesOf(literal.Elts[i]))
		}
	}
}

// connectArguments connects the arguments of a call with the parameters of its function. Without
// that function's source, it knows only that append, Contains and Index take a slice and elements.
func (f *flows) connectArguments(call *ast.CallExpr) {
	callee := f.ownCallee(call)
	for i, argument := range call.Args {
		if callee != nil && callee.Params().Len() > 0 {
			// Further arguments belong to a variadic parameter.
			f.connect(placeOf(callee.Params().At(min(i, callee.Params().Len()-1))), f.placesOf(argument))
		} else if i > 0 && slices.Contains([]string{"append", "Contains", "Index"}, nameCalledBy(call)) {
			f.connect(f.placesOf(call.Args[0]), f.placesOf(argument))
		}
	}
}

// connectResults connects the values of a return statement with the results of its function. It
// ignores function literals.
func (f *flows) connectResults(statement *ast.ReturnStmt, stack []ast.Node) {
	for _, outer := range slices.Backward(stack) {
		switch outer := outer.(type) {
		case *ast.FuncLit:
			return
		case *ast.FuncDecl:
			fn, isChecked := f.Defs[outer.Name].(*types.Func)
			for i := 0; isChecked && i < fn.Signature().Results().Len(); i++ {
				f.connectAssignment(placeOf(fn.Signature().Results().At(i)), statement.Results, i)
			}
		}
	}
}

// ownCallee returns the signature of the function that a call runs, if the inspection has its
// source. call can be nil.
func (x *inspection) ownCallee(call *ast.CallExpr) *types.Signature {
	if call == nil {
		return nil
	}
	if fn, isFunc := x.Uses[calledName(call.Fun)].(*types.Func); isFunc && slices.Contains(x.packages, fn.Pkg()) {
		return fn.Origin().Signature()
	}
	return nil
}

// underlying returns the underlying type of an expression or of what it points to, or nil.
func (f *flows) underlying(e ast.Expr) types.Type {
	t := f.TypeOf(e)
	if t == nil {
		return nil
	}
	if pointer, isPointer := t.Underlying().(*types.Pointer); isPointer {
		t = pointer.Elem()
	}
	return t.Underlying()
}

// placesOf returns the places from which expressions take their numbers unchanged.
func (f *flows) placesOf(list ...ast.Expr) (places []place) {
	for _, e := range list {
		switch e := f.withoutConversions(e).(type) {
		case *ast.Ident:
			places = append(places, placeOf(f.ObjectOf(e))...)
		case *ast.SelectorExpr:
			places = append(places, f.placesOf(e.Sel)...)
		case *ast.StarExpr:
			places = append(places, f.placesOf(e.X)...)
		case *ast.IndexExpr:
			places = append(places, f.placesOf(e.X)...)
		case *ast.KeyValueExpr:
			places = append(places, f.placesOf(e.Value)...)
		case *ast.BinaryExpr:
			if e.Op == token.OR {
				places = append(places, f.placesOf(e.X, e.Y)...)
			}
		case *ast.CompositeLit:
			if _, isStruct := f.underlying(e).(*types.Struct); !isStruct {
				places = append(places, f.placesOf(e.Elts...)...)
			}
		case *ast.CallExpr:
			if callee := f.ownCallee(e); callee != nil && callee.Results().Len() > 0 {
				places = append(places, placeOf(callee.Results().At(0))...)
			}
		}
	}
	return places
}

// placeOf returns a list with the place of an object, or an empty list if it has none.
func placeOf(object types.Object) []place {
	// Predeclared names have no package; iota would connect all lists.
	if object == nil || object.Pkg() == nil {
		return nil
	}
	return []place{{Object: object}}
}

func keysOf(containers []place) (keys []place) {
	for _, p := range containers {
		keys = append(keys, place{Object: p.Object, isKey: true})
	}
	return keys
}

// holdsIntegers reports whether a place holds integers, also inside containers. The keys of a
// container always count.
func (p place) holdsIntegers() bool {
	t := p.Type().Underlying()
	for range maxNesting {
		if container, hasElements := t.(interface{ Elem() types.Type }); hasElements {
			t = container.Elem().Underlying()
		}
	}
	basic, isBasic := t.(*types.Basic)
	return p.isKey || (isBasic && basic.Info()&types.IsInteger != 0)
}
