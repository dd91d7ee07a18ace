package gobuild

import (
	"context"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"sync"
)

// This file finds the declarations of the user's package that one function needs, so that a fold
// can run as a cell without the rest of the package. It does not know the types of imports, so it
// errs towards including too much.

// graph knows what each declaration of the user's package mentions. It resolves names without the
// contents of other packages, and finds methods by their names.
type graph struct {
	*index
	packages map[string]listed
	info     *types.Info
	scope    *types.Scope
	dotted   map[string]*index // packages that a file imports with a dot
	uses     map[*decl]*uses
}

// uses is what one declaration mentions.
type uses struct {
	decls   []*decl
	changed []*decl  // variables that it may change
	methods []string // the names after a dot and in interfaces, each of which can be a method
	imports []importUse
	calls   bool // it contains a call
}

// importUse is the name of a package in the source, or a name that comes from an import with a dot.
type importUse struct {
	*ast.Ident
	path string
	dot  bool
}

func (p *Package) newGraph(ctx context.Context) (*graph, error) {
	packages, err := p.imported(ctx, importPaths(p.Files...))
	if err != nil {
		return nil, err
	}
	g := &graph{index: newIndex(p.Source), packages: packages, dotted: map[string]*index{}, uses: map[*decl]*uses{},
		info: &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}}
	var files []*ast.File
	for _, f := range p.Files {
		files = append(files, f.Syntax)
		for _, spec := range f.Syntax.Imports {
			if path := importPath(spec); localName(spec, packages) == "." && g.dotted[path] == nil {
				s, err := p.parse(packages[path])
				if err != nil {
					return nil, err
				}
				g.dotted[path] = newIndex(s)
			}
		}
	}
	// The imported packages are empty, so each use of an import is an error, which is ignored.
	pkg, _ := (&types.Config{Importer: g, Error: func(error) {}}).Check(p.Path, p.fset, files, g.info)
	g.scope = pkg.Scope()
	return g, nil
}

// Import returns an empty package.
func (g *graph) Import(path string) (*types.Package, error) {
	pkg := types.NewPackage(path, g.packages[path].Name)
	pkg.MarkComplete()
	return pkg, nil
}

func (g *graph) usesOf(d *decl) *uses {
	if u := g.uses[d]; u != nil {
		return u
	}
	u := &uses{}
	g.uses[d] = u
	ast.PreorderStack(d.node, nil, func(n ast.Node, stack []ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			u.calls = true
		case *ast.InterfaceType:
			u.methods = append(u.methods, methodNames(n)...)
		case *ast.Ident:
			if sel, ok := stack[len(stack)-1].(*ast.SelectorExpr); ok && sel.Sel == n {
				u.methods = append(u.methods, n.Name)
			} else {
				g.resolve(d.file, n, stack, u)
			}
		}
		return true
	})
	return u
}

func methodNames(t *ast.InterfaceType) (names []string) {
	for _, f := range t.Methods.List {
		for _, id := range f.Names {
			names = append(names, id.Name)
		}
	}
	return names
}

// resolve adds what an identifier refers to, to u. The type checker skips parts of expressions
// with unknown types, and there the name alone decides.
func (g *graph) resolve(f *File, id *ast.Ident, stack []ast.Node, u *uses) {
	object := g.info.Uses[id]
	if _, defines := g.info.Defs[id]; object == nil && defines {
		return
	}
	if name, ok := object.(*types.PkgName); ok {
		u.imports = append(u.imports, importUse{Ident: id, path: name.Imported().Path()})
		return
	}
	if d := g.byName[id.Name]; d != nil && (object == nil || object.Parent() == g.scope) {
		u.decls = append(u.decls, d)
		if d.is(token.VAR) && mayChange(g.scope.Lookup(id.Name), id, stack) {
			u.changed = append(u.changed, d)
		}
		return
	}
	if object != nil {
		return
	}
	// The identifier is unresolved, so it may be the name of an import, or come from a dot import.
	_, isQualifier := stack[len(stack)-1].(*ast.SelectorExpr)
	for _, spec := range f.Syntax.Imports {
		path, name := importPath(spec), localName(spec, g.packages)
		isDot := name == "."
		namesPackage := isQualifier && name == id.Name
		isFromDotImport := isDot && id.IsExported() && g.dotted[path].byName[id.Name] != nil
		if namesPackage || isFromDotImport {
			u.imports = append(u.imports, importUse{Ident: id, path: path, dot: isDot})
		}
	}
}

// mayChange reports whether a mention of a variable may change it. That is true of each mention,
// unless the variable is a number, a string or a bool.
func mayChange(v types.Object, id ast.Expr, stack []ast.Node) bool {
	if b, ok := v.Type().Underlying().(*types.Basic); !ok || b.Kind() == types.Invalid {
		return true
	}
	switch parent := stack[len(stack)-1].(type) {
	case *ast.AssignStmt:
		return slices.Contains(parent.Lhs, id)
	case *ast.UnaryExpr:
		return parent.Op == token.AND
	case *ast.RangeStmt:
		return parent.X != id
	case *ast.ParenExpr:
		return mayChange(v, parent, stack[:len(stack)-1])
	case *ast.IncDecStmt, *ast.SelectorExpr:
		return true
	}
	return false
}

var (
	// plainPackage matches the packages that call no methods of the user's types other than those
	// that knownMethod matches.
	plainPackage = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(bufio|bytes|cmp|container/\w+|encoding/(csv|hex|base64|json)|errors|farm|fmt|io|iter|log|maps|math(/.+)?|os|` +
			`path(/filepath)?|regexp|slices|sort|strconv|strings|sync(/atomic)?|text/tabwriter|time|unicode(/.+)?)$`)
	})
	// knownMethod matches the methods of well-known interfaces, such as fmt.Stringer.
	knownMethod = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(Error|String|GoString|Format|Scan|Unwrap|Is|As|IsZero|(Marshal|Unmarshal|Append)(JSON|JSONTo|JSONFrom|Text|Binary)|` +
			`Len|Less|Swap|Push|Pop|Lock|Unlock|Int63|Uint64|Seed|Close|Seek|Read(At|From|Byte|Rune)?|Unread(Byte|Rune)|Write(At|To|Byte|String)?)$`)
	})
)

// needs is a closed set of declarations: it includes each declaration that a member mentions, and
// each method that may be called.
type needs struct {
	*graph
	neededBy         map[*decl]*decl // for each member, the declaration that needs it; nil for the root
	list             []*decl         // the members, in the order of their addition
	called           map[string]bool // names of methods
	callsAnyExported bool            // a package may call any exported method
}

func (g *graph) needsOf(root *decl) *needs {
	n := &needs{graph: g, neededBy: map[*decl]*decl{}, called: map[string]bool{}}
	n.add(root, nil)
	return n
}

func (n *needs) has(d *decl) bool {
	_, ok := n.neededBy[d]
	return ok
}

// add adds a declaration that another one needs, and all that it needs in turn.
func (n *needs) add(d, by *decl) {
	push := func(d, by *decl) {
		if !n.has(d) {
			n.neededBy[d] = by
			n.list = append(n.list, d)
		}
	}
	next := len(n.list) // the first member whose mentions have not been followed
	push(d, by)
	// Follow the mentions, then add the methods that may be called, until the list stops growing.
	for next < len(n.list) {
		for ; next < len(n.list); next++ {
			mentioned := n.usesOf(n.list[next])
			for _, other := range mentioned.decls {
				push(other, n.list[next])
			}
			for _, name := range mentioned.methods {
				n.called[name] = true
			}
			n.callsAnyExported = n.callsAnyExported || slices.ContainsFunc(mentioned.imports, func(i importUse) bool { return !plainPackage().MatchString(i.path) })
		}
		for _, receiver := range n.list { // only the types among the members have methods
			for _, method := range n.methods[receiver.title()] {
				if n.mayCall(method.names[0]) {
					push(method, receiver)
				}
			}
		}
	}
}

// mayCall reports whether the members, or the packages that they use, may call a method.
func (n *needs) mayCall(method string) bool {
	return n.called[method] || knownMethod().MatchString(method) || (n.callsAnyExported && token.IsExported(method))
}

// addInitializers adds the init functions, and the variables with calls in their values, that may
// change a variable of the set.
func (n *needs) addInitializers() {
	changes := map[*decl][]*decl{} // the variables that each initializer may change
	for _, d := range n.all {
		if !n.has(d) && (d.isInit() || (d.is(token.VAR) && n.usesOf(d).calls)) {
			for _, reached := range n.needsOf(d).list {
				changes[d] = append(changes[d], n.usesOf(reached).changed...)
			}
		}
	}
	// An added initializer can bring further variables, so repeat until the set stops growing.
	for before := 0; before < len(n.list); {
		before = len(n.list)
		for _, d := range n.all {
			if i := slices.IndexFunc(changes[d], n.has); i >= 0 {
				n.add(d, changes[d][i])
			}
		}
	}
}
