package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"sync"
)

// ChangedVars returns the sorted names of the package variables that a call of the function fn in
// src appears to change. It follows calls, pointers and parameters without regard to the order of
// statements, and knows the common ways in which libraries change their arguments. It ignores errors.
func (c *Compiler) ChangedVars(src, fn string) (names []string) {
	defer func() {
		if recover() != nil { // as in Compile, which reports it
			names = nil
		}
	}()
	parsed := c.newParsedCell(c.newEnv(nil, nil, nil), nil)
	if parsed.parseCell(src) != nil {
		return nil
	}
	rc, _ := parsed.resolveTopVars() // fails if a variable needs an imported namespace
	file := c.buildFile(rc.after, func(*Decl) bool { return true }, nil, cellFuncDecl(rc.stmts))
	pkg, info, _ := c.typecheck(file)
	f := newChangeFinder(pkg, info, file, rc.stmts)
	f.reach(pkg.Scope().Lookup(fn))
	for pass := 0; f.grew && pass < maxChangePasses; pass++ {
		f.grew = false
		for i := 0; i < len(f.bodies); i++ { // visit can add bodies
			f.visit(f.bodies[i])
		}
	}
	return slices.Sorted(maps.Keys(f.changed))
}

// maxChangePasses limits the length of a chain of references that ChangedVars follows backwards.
const maxChangePasses = 16

// nameSet is a set of package variables.
type nameSet map[string]bool

// changeFinder is the state of ChangedVars.
type changeFinder struct {
	pkg     *types.Package
	info    *types.Info
	funcs   map[types.Object]*ast.FuncDecl
	methods map[string][]types.Object // by name
	values  map[types.Object]ast.Expr // initial values of package variables

	reached  map[types.Object]bool
	bodies   []funcBody
	refersTo map[types.Object]nameSet // by local variable, field, or function for its results
	captured map[types.Object]string  // local variables that live on in the closure of a package variable
	changed  nameSet
	grew     bool // this pass has learned something
}

type funcBody struct {
	fn   types.Object
	node ast.Node
}

func newChangeFinder(pkg *types.Package, info *types.Info, file *ast.File, stmts []ast.Stmt) *changeFinder {
	f := &changeFinder{pkg: pkg, info: info, funcs: map[types.Object]*ast.FuncDecl{}, methods: map[string][]types.Object{}, values: map[types.Object]ast.Expr{},
		reached: map[types.Object]bool{}, refersTo: map[types.Object]nameSet{}, captured: map[types.Object]string{}, changed: nameSet{}}
	for _, d := range file.Decls {
		if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil && info.Defs[d.Name] != nil {
			f.funcs[info.Defs[d.Name]] = d
			if d.Recv != nil {
				f.methods[d.Name.Name] = append(f.methods[d.Name.Name], info.Defs[d.Name])
			}
		}
	}
	for _, s := range stmts {
		ast.Inspect(s, func(n ast.Node) bool {
			if a, ok := n.(*ast.AssignStmt); ok && len(a.Lhs) == len(a.Rhs) {
				for i, x := range a.Lhs {
					f.values[f.object(x)] = a.Rhs[i]
				}
			}
			_, literal := n.(*ast.FuncLit)
			return !literal
		})
	}
	return f
}

// object returns the variable, field or function that an expression names, or nil.
func (f *changeFinder) object(x ast.Expr) types.Object {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		switch o := f.info.ObjectOf(x).(type) {
		case *types.Func:
			return o.Origin()
		case *types.Var:
			return o.Origin()
		case *types.Builtin:
			return o
		}
	case *ast.SelectorExpr:
		return f.object(x.Sel)
	case *ast.IndexExpr:
		if o, ok := f.object(x.X).(*types.Func); ok {
			return o
		}
	}
	return nil
}

// owner returns the package variable that o is or belongs to, or nil.
func (f *changeFinder) owner(o types.Object) nameSet {
	if v, ok := o.(*types.Var); ok && v.Parent() == f.pkg.Scope() {
		return nameSet{v.Name(): true}
	}
	if name := f.captured[o]; name != "" {
		return nameSet{name: true}
	}
	return nil
}

// reach adds the code of a function, or of a package variable that holds a function.
func (f *changeFinder) reach(o types.Object) {
	if o == nil || f.reached[o] {
		return
	}
	f.reached[o], f.grew = true, true
	if d := f.funcs[o]; d != nil {
		f.bodies = append(f.bodies, funcBody{o, d.Body})
	}
	if _, ok := o.Type().Underlying().(*types.Signature); !ok {
		return
	}
	switch x := f.values[o].(type) {
	case nil:
	case *ast.CallExpr:
		if maker := f.funcs[f.object(x.Fun)]; maker != nil {
			f.reachClosures(o, maker)
		}
	default:
		f.bodies = append(f.bodies, funcBody{o, x})
	}
}

// reachClosures adds the function literals of maker, which has computed the variable v.
func (f *changeFinder) reachClosures(v types.Object, maker *ast.FuncDecl) {
	ast.Inspect(maker, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			f.bodies = append(f.bodies, funcBody{v, n})
			return false
		case *ast.Ident:
			if o, ok := f.info.Defs[n].(*types.Var); ok {
				f.captured[o] = v.Name()
			}
		}
		return true
	})
}

func (f *changeFinder) visit(b funcBody) {
	ast.Inspect(b.node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			f.reach(f.object(n))
		case *ast.AssignStmt:
			for i, x := range n.Lhs {
				f.assign(x, n.Rhs[min(i, len(n.Rhs)-1)])
			}
		case *ast.ValueSpec:
			for i, x := range n.Values {
				f.assign(n.Names[min(i, len(n.Names)-1)], x)
			}
		case *ast.RangeStmt:
			f.assign(n.Value, n.X)
		case *ast.KeyValueExpr:
			if field, ok := f.object(n.Key).(*types.Var); ok && field.IsField() {
				f.refer(field, f.targets(n.Value))
			}
		case *ast.IncDecStmt:
			f.change(f.place(n.X))
		case *ast.SendStmt:
			f.change(f.targets(n.Chan))
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				f.change(f.targets(n.X))
			}
		case *ast.ReturnStmt:
			for _, x := range n.Results {
				f.refer(b.fn, f.targets(x))
			}
		case *ast.CallExpr:
			return f.call(n)
		}
		return true
	})
}

func (f *changeFinder) change(names nameSet) { maps.Copy(f.changed, names) }

func (f *changeFinder) assign(to, from ast.Expr) {
	f.change(f.place(to))
	f.refer(f.object(to), f.targets(from))
}

// refer records that o can refer to memory of the given variables.
func (f *changeFinder) refer(o types.Object, names nameSet) {
	if both := union(f.refersTo[o], names); o != nil && len(both) > len(f.refersTo[o]) {
		f.refersTo[o], f.grew = both, true
	}
}

func union(a, b nameSet) nameSet {
	if len(b) == 0 {
		return a
	}
	both := maps.Clone(b)
	maps.Copy(both, a)
	return both
}

func (f *changeFinder) underlying(x ast.Expr) types.Type {
	if t := f.info.TypeOf(x); t != nil {
		return t.Underlying()
	}
	return types.Typ[types.Invalid]
}

// place returns the variables that an assignment to x changes.
func (f *changeFinder) place(x ast.Expr) nameSet {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		return f.owner(f.object(x))
	case *ast.SelectorExpr:
		return f.contents(x.X)
	case *ast.IndexExpr:
		return f.contents(x.X)
	case *ast.StarExpr:
		return f.targets(x.X)
	}
	return nil
}

// contents returns the variables that an assignment to a field or an element of x changes.
func (f *changeFinder) contents(x ast.Expr) nameSet {
	switch f.underlying(x).(type) {
	case *types.Struct, *types.Array, *types.Basic:
		return f.place(x)
	}
	return f.targets(x)
}

// targets returns the variables to whose memory the value of x can refer.
func (f *changeFinder) targets(x ast.Expr) nameSet {
	if _, ok := f.underlying(x).(*types.Basic); ok {
		return nil
	}
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		return union(f.owner(f.object(x)), f.refersTo[f.object(x)])
	case *ast.SelectorExpr:
		return union(f.targets(x.X), f.refersTo[f.object(x)])
	case *ast.IndexExpr:
		return f.targets(x.X)
	case *ast.SliceExpr:
		return f.contents(x.X)
	case *ast.StarExpr:
		return f.targets(x.X)
	case *ast.TypeAssertExpr:
		return f.targets(x.X)
	case *ast.UnaryExpr:
		return f.place(x.X)
	case *ast.CallExpr:
		o := f.object(x.Fun)
		if len(x.Args) > 0 && (f.info.Types[x.Fun].IsType() || wrapsArgument().MatchString(qualifiedName(o))) {
			return f.targets(x.Args[0])
		}
		return f.refersTo[o]
	}
	return nil
}

// The functions of libraries, as qualifiedName writes them.
var (
	// wrapsArgument matches functions whose result refers to their first argument.
	wrapsArgument = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(append|math/rand(/v2)?\.New(Zipf)?|sort\.Reverse)$`)
	})
	// changesArgument matches functions that change their first argument.
	changesArgument = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(clear|copy|delete|container/heap\.\w+|fmt\.Fprint\w*|io\.(WriteString|ReadFull)|maps\.(DeleteFunc|Insert)|` +
			`slices\.(Reverse|Sort|SortFunc|SortStableFunc)|sort\.(Ints|Float64s|Strings|Slice|SliceStable|Sort|Stable)|sync/atomic\.(Add|And|Or|Store|Swap|Compare)\w+)$`)
	})
	// changesReceiver matches methods that change their receiver, unless readsReceiver matches too.
	changesReceiver = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^\(\*?(math/rand|bufio\.|container/|hash|io\.|sync/atomic\.|sync\.Map|bytes\.|strings\.(Builder|Reader))|\)\.(Rand|Set\w*)$|` +
			`^\(\*math/big\.\w+\)\.(Add|Sub|Mul|Div|Quo|Mod|Rem|Exp|Neg|Lsh|Rsh)$`)
	})
	readsReceiver = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`\)\.(Len|Cap|Size|String|Bytes|Load|Range|Front|Back|Next|Prev|Sum\w*)$`)
	})
)

func qualifiedName(o types.Object) string {
	switch o := o.(type) {
	case *types.Func:
		return o.FullName()
	case *types.Builtin:
		return o.Name()
	}
	return ""
}

// call follows a call. It returns false if its arguments do not count.
func (f *changeFinder) call(x *ast.CallExpr) bool {
	o := f.object(x.Fun)
	name := qualifiedName(o)
	if name == "(*sync.Once).Do" {
		return false // the result is the same as if the variable had been initialized
	}
	if len(x.Args) > 0 && changesArgument().MatchString(name) {
		f.change(f.targets(x.Args[0]))
	}
	fn, ok := o.(*types.Func)
	if !ok {
		return true
	}
	callees, recv := []types.Object{fn}, fn.Signature().Recv()
	var receiver nameSet
	if sel, ok := ast.Unparen(x.Fun).(*ast.SelectorExpr); ok && recv != nil {
		receiver = f.targets(sel.X)
		if types.IsInterface(recv.Type()) {
			callees = f.methods[fn.Name()]
		} else if _, pointer := recv.Type().(*types.Pointer); pointer {
			receiver = f.contents(sel.X)
		}
		if changesReceiver().MatchString(name) && !readsReceiver().MatchString(name) && fn.Pkg() != f.pkg {
			f.change(receiver)
		}
	}
	for _, callee := range callees {
		f.reach(callee)
		f.pass(callee.(*types.Func), receiver, x.Args)
	}
	return true
}

// pass gives a function its receiver and its arguments.
func (f *changeFinder) pass(fn *types.Func, receiver nameSet, args []ast.Expr) {
	sig := fn.Signature()
	if sig.Recv() != nil {
		f.refer(sig.Recv(), receiver)
	}
	for i, arg := range args[:min(len(args), sig.Params().Len())] {
		p := sig.Params().At(i)
		f.refer(p, f.targets(arg))
		if p.Name() == "dst" && fn.Pkg() != f.pkg {
			f.change(f.targets(arg))
		}
	}
}
