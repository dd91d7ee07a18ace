package purity

import (
	"go/ast"
	"go/types"
	"slices"
)

// This file interprets calls. A value is the set of references that a Go value can hold, and a
// place is the part of an object to which a reference leads. A function is an object too, so a call
// runs each function that the called value can be, and unites the results.

// call is a call of a function value. The arguments of a variadic parameter are in one slice.
type call struct {
	site   ast.Node
	args   []value
	result types.Type // nil if the caller ignores it
}

func (c call) arg(i int) value {
	if i < len(c.args) {
		return c.args[i]
	}
	return nil
}

// visit is a call of a body from one site, or the second iteration of a loop. The analysis counts
// visits to limit its work.
type visit struct {
	site, body        ast.Node
	hasSharedArgument bool // an argument refers to a package variable
}

// The number of paths through a program is exponential, so the analysis has limits.
const (
	// maxVisits limits the repetitions of one visit.
	maxVisits = 16
	// maxSteps is the number of steps after which the analysis reads each function only once more.
	maxSteps = 30_000
	// maxEmbedding limits the interfaces through which one call finds its method. Such a chain can
	// be a cycle.
	maxEmbedding = 4
)

// mayVisit counts a visit, and reports whether the limits allow it.
func (a *analysis) mayVisit(v visit) bool {
	limit := maxVisits
	if a.steps > maxSteps {
		v.site = nil // all calls of a body count together
		limit = 1
	}
	a.visits[v]++
	return a.visits[v] <= limit
}

// newFunction returns a function value that holds the given references, as a closure does. The
// callback run interprets each call of that value.
func (a *analysis) newFunction(kept value, run func(call) value) value {
	places := a.allocate(kept.under(hiddenStep))
	places[0].call = run
	return pointerTo(places)
}

// invoke calls each function that a value can be.
func (a *analysis) invoke(functions value, c call) (result value) {
	a.steps += len(functions)
	var branches []func()
	for _, p := range functions.targets() {
		if p.call != nil {
			branches = append(branches, func() { result = result.with(p.call(c)) })
		}
	}
	if len(branches) == 0 {
		return a.unknownResult(c)
	}
	a.runBranches(branches...)
	return result
}

// unknownResult returns the result of a call whose code the analysis does not read.
func (a *analysis) unknownResult(c call) value {
	results, ok := c.result.(*types.Tuple) // a nil tuple has no variables
	if !ok && c.result != nil {
		return a.unknownValue(c.result, nil).withType(c.result)
	}
	var values []value
	for v := range results.Variables() {
		values = append(values, a.unknownValue(v.Type(), nil).withType(v.Type()))
	}
	return tuple(values)
}

// functionValue returns a declared function as a value, or a method that is bound to its receiver.
// For a function, receiverType and receiver are nil.
func (a *analysis) functionValue(fn *types.Func, receiverType types.Type, receiver value) value {
	fn = fn.Origin()
	return a.newFunction(receiver, func(c call) value {
		decl := a.bodies[fn]
		if decl == nil {
			return a.callLibrary(fn, receiverType, receiver, c)
		}
		defer func(caller string) { a.currentFunction = caller }(a.currentFunction)
		a.currentFunction = fn.Name()
		return a.newFrame(nil).runBody(decl.Body, fn.Signature(), receiver, c)
	})
}

// closure returns a function literal as a value, which holds the local variables that it uses.
func (f *frame) closure(literal *ast.FuncLit) value {
	sig, ok := f.typeOf(literal).(*types.Signature)
	if !ok {
		return nil
	}
	captured := map[*types.Var][]place{}
	var kept value
	for n := range ast.Preorder(literal.Body) {
		name, _ := n.(*ast.Ident)
		if v, ok := f.Info.Uses[name].(*types.Var); ok && f.locals[v] != nil {
			captured[v] = f.locals[v]
			kept = kept.withUpTo(pointerTo(f.locals[v]), maxListed)
		}
	}
	return f.newFunction(kept, func(c call) value { return f.newFrame(captured).runBody(literal.Body, sig, nil, c) })
}

// runBody runs the body of a function in a new frame.
func (f *frame) runBody(body *ast.BlockStmt, sig *types.Signature, receiver value, c call) value {
	passed := slices.Concat(receiver, tuple(c.args))
	thisVisit := visit{site: c.site, body: body, hasSharedArgument: slices.ContainsFunc(passed, reference.isShared)}
	if f.active[thisVisit] || !f.mayVisit(thisVisit) { // a recursive call, or too many visits
		return f.unknownResult(c)
	}
	f.active[thisVisit] = true
	defer delete(f.active, thisVisit)
	if sig.Recv() != nil {
		f.locals[sig.Recv()] = f.allocate(receiver)
	}
	for i := range sig.Params().Len() {
		f.locals[sig.Params().At(i)] = f.allocate(c.arg(i))
	}
	f.results = sig.Results()
	for result := range f.results.Variables() {
		f.locals[result] = f.allocate(nil)
	}
	f.run(body)
	return f.returned
}

// selectMethod returns the method value or method expression x.m.
func (f *frame) selectMethod(x ast.Expr, kind types.SelectionKind, m *types.Func) value {
	if kind == types.MethodVal {
		return f.methodValue(f.place(x), f.typeOf(x), m, 0)
	}
	// A method expression, T.m, takes the receiver as its first argument.
	return f.newFunction(nil, func(c call) value {
		bound := f.methodValue(f.allocate(c.arg(0)), f.typeOf(x), m, 0)
		c.args = c.args[min(1, len(c.args)):]
		return f.invoke(bound, c)
	})
}

// methodValue looks up the method with the name of m in type t, and binds it to the receiver in
// some places. depth counts the interfaces on the way.
func (a *analysis) methodValue(places []place, t types.Type, m *types.Func, depth int) value {
	found, indices, _ := types.LookupFieldOrMethod(t, true, m.Pkg(), m.Name())
	fn, ok := found.(*types.Func)
	if !ok || depth > maxEmbedding {
		return nil
	}
	// All indices but the last select embedded fields.
	places, t = a.selectFields(places, t, indices[:len(indices)-1])
	if types.IsInterface(t) {
		return a.dispatch(a.load(places, t), t, fn, depth+1)
	}
	places, t = a.dereference(places, t)
	if hasPointerReceiver(fn) {
		return a.functionValue(fn, t, pointerTo(places))
	}
	return a.functionValue(fn, t, a.load(places, t))
}

func hasPointerReceiver(fn *types.Func) bool {
	receiver := fn.Signature().Recv()
	if receiver == nil {
		return false
	}
	_, ok := receiver.Type().(*types.Pointer)
	return ok
}

// dispatch returns the methods that a call through an interface can reach, one for each dynamic
// type of the value.
func (a *analysis) dispatch(v value, iface types.Type, m *types.Func, depth int) (methods value) {
	seen := map[dynamicType]bool{}
	for _, ref := range v {
		// A path that is not empty leads into the value, and is not the value itself.
		if ref.path != "" || seen[ref.typ] {
			continue
		}
		seen[ref.typ] = true
		receiver := v.without(func(other reference) bool { return other.path == "" && other.typ != ref.typ })
		switch t := ref.typ.named; {
		case t == nil: // the dynamic type is unknown
			methods = methods.with(a.anyMethod(receiver, iface, m))
		case ref.typ.pointer:
			methods = methods.with(a.methodValue(a.allocate(receiver), types.NewPointer(t), m, depth))
		case types.IsInterface(t): // a library has returned it
			methods = methods.with(a.functionValue(m, t, receiver))
		default:
			methods = methods.with(a.methodValue(a.allocate(receiver), t, m, depth))
		}
	}
	return methods
}

// anyMethod is dispatch for a value of unknown type, which can be each type that implements the
// interface.
func (a *analysis) anyMethod(receiver value, iface types.Type, m *types.Func) value {
	methods := a.functionValue(m, iface, receiver)
	for _, fn := range a.methods[m.Name()] {
		if t := fn.Signature().Recv().Type(); types.AssignableTo(t, iface) {
			methods = methods.with(a.functionValue(fn, t, a.assertType(receiver, t)))
		}
	}
	return methods
}

func (f *frame) evalCall(x *ast.CallExpr) value {
	count := len(x.Args)
	if count == 1 { // f(g()) passes all results of g
		if results, ok := f.typeOf(x.Args[0]).(*types.Tuple); ok {
			count = results.Len()
		}
	}
	c := call{site: x, args: f.evalList(x.Args, count), result: f.typeOf(x)}
	switch fun := f.Info.Types[x.Fun]; {
	case fun.IsBuiltin():
		return f.callBuiltin(x, c)
	case fun.IsType() && len(c.arg(0).targets()) == 0: // such as []byte(text)
		return c.arg(0).with(f.newSlice(c.result))
	case fun.IsType(): // any other conversion keeps the references
		return c.arg(0)
	}
	sig, ok := f.typeOf(x.Fun).Underlying().(*types.Signature)
	if ok && sig.Variadic() && !x.Ellipsis.IsValid() && count >= sig.Params().Len() {
		// Put the variadic arguments into one slice.
		fixed := sig.Params().Len() - 1
		rest := slices.Concat(c.args[fixed:]...)
		c.args = append(c.args[:fixed], pointerTo(f.allocate(rest.under(elementStep))))
	}
	return f.invoke(f.eval(x.Fun), c)
}

// newSlice returns a slice without references if t is a slice, and otherwise nil.
func (a *analysis) newSlice(t types.Type) value {
	if _, ok := t.Underlying().(*types.Slice); ok {
		return pointerTo(a.allocate(nil))
	}
	return nil
}

// elements returns the elements of a container whose type is t.
func (a *analysis) elements(container value, t types.Type) value {
	return a.load(partsAt(container.targets(), elementStep), elementType(t))
}

func (f *frame) callBuiltin(x *ast.CallExpr, c call) value {
	switch types.ExprString(ast.Unparen(x.Fun)) {
	case "make", "new":
		return pointerTo(f.allocate(c.arg(0)))
	case "clear", "delete":
		f.recordWrite(c.arg(0).targets())
	case "copy":
		if len(x.Args) > 0 {
			f.store(partsAt(c.arg(0).targets(), elementStep), f.elements(c.arg(1), f.typeOf(x.Args[0])))
		}
	case "append":
		// Appending to a slice such as s[:n] overwrites the array behind it.
		f.recordWrite(c.arg(0).without(func(r reference) bool { return !r.isShortSlice }).targets())
		var added value
		for i := 1; i < len(c.args); i++ {
			added = added.with(c.args[i])
		}
		if x.Ellipsis.IsValid() {
			added = f.elements(added, c.result)
		}
		// The result counts as a new array, with the old and the added elements.
		longer := f.allocate(f.elements(c.arg(0), c.result).under(elementStep))
		if len(added) > 0 {
			f.store(partsAt(longer, elementStep), added)
		}
		return pointerTo(longer)
	}
	return nil
}
