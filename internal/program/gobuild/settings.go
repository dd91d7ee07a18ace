package gobuild

import (
	"context"
	"go/ast"
	"slices"
	"strconv"
)

// Readers tells whether the code of a program can read a setting of its deployment, such as an
// --arg or a file.
type Readers struct {
	own        []*Source // the user's packages
	args       []string  // the names in calls such as farm.Arg("vat")
	anyArgRead bool      // the source does not show all names, so the code may read any --arg
}

// Readers searches the user's packages, and all other packages that import farm.
func (p *Package) Readers(ctx context.Context) *Readers {
	list, err := p.list(ctx, hostArch, nil, "-deps", ".")
	r := &Readers{own: p.ownSources(ctx), anyArgRead: err != nil}
	sources := slices.Clone(r.own)
	for _, pkg := range list {
		isOwn := pkg.Module != nil && pkg.Module.Main
		if pkg.Standard || isOwn || pkg.ImportPath == p.Path || p.isOfFarm(pkg.ImportPath) {
			continue
		}
		if s, err := p.parse(pkg); err == nil {
			sources = append(sources, s)
		} else {
			r.anyArgRead = true
		}
	}
	for _, s := range sources {
		for _, f := range s.Files {
			r.addArgs(f, []string{p.runtimePath, libraryPath})
		}
	}
	return r
}

// addArgs records the uses of Arg and Args in a file. farmPaths are the import paths of package
// farm.
func (r *Readers) addArgs(f *File, farmPaths []string) {
	i := slices.IndexFunc(f.Syntax.Imports, func(spec *ast.ImportSpec) bool { return slices.Contains(farmPaths, importPath(spec)) })
	if i < 0 {
		return
	}
	farmName := "farm"
	if name := f.Syntax.Imports[i].Name; name != nil {
		farmName = name.Name
	}
	// A dot import or a syntax error can hide calls from the search below.
	r.anyArgRead = r.anyArgRead || farmName == "." || f.err != nil
	ast.PreorderStack(f.Syntax, nil, func(n ast.Node, stack []ast.Node) bool {
		selector, isSelector := n.(*ast.SelectorExpr)
		if !isSelector {
			return true
		}
		pkg, isName := selector.X.(*ast.Ident)
		if isName && pkg.Name == farmName && slices.Contains([]string{"Arg", "Args"}, selector.Sel.Name) {
			name, isKnown := literalArgument(stack[len(stack)-1], selector)
			r.args = append(r.args, name)
			r.anyArgRead = r.anyArgRead || !isKnown
		}
		return true
	})
}

// literalArgument returns the text if a node calls the function with only a string literal.
func literalArgument(n ast.Node, function ast.Expr) (text string, found bool) {
	call, isCall := n.(*ast.CallExpr)
	if !isCall || call.Fun != function || len(call.Args) != 1 {
		return "", false
	}
	literal, isLiteral := call.Args[0].(*ast.BasicLit)
	if !isLiteral {
		return "", false
	}
	text, err := strconv.Unquote(literal.Value)
	return text, err == nil
}

// MayReadArg reports false only if no code can read the --arg with a name.
func (r *Readers) MayReadArg(name string) bool { return r.anyArgRead || slices.Contains(r.args, name) }

// Mentions reports whether the user's packages have a text, such as the name of a file.
func (r *Readers) Mentions(text string) bool {
	return slices.ContainsFunc(r.own, func(s *Source) bool { return s.hasText(text) })
}
