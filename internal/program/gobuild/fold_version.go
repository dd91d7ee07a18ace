package gobuild

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/version"
	"slices"
)

// A fold from a Go package runs as a cell, and a cell has the newest rules of Go. If the package's
// go.mod has an older go line, the same code can mean something else. This file finds such code, so
// that farm refuses the fold.

// The versions of Go in which a meaning has changed.
const (
	impliedVersion = "go1.16" // of a go.mod without a go line
	nilPanicSince  = "go1.21" // panic(nil) becomes an error that recover returns; //go:build can select no older version
	ownLoopSince   = "go1.22" // each iteration of a loop has its own variables
	noSeedSince    = "go1.24" // Seed of math/rand has no effect
)

// moduleVersion returns the version in the go line of the package's module.
func (p *Package) moduleVersion() string {
	if m := p.listed.Module; m != nil && m.GoVersion != "" {
		return "go" + m.GoVersion
	}
	return impliedVersion
}

// olderMeaning describes code in a declaration that the package's version of Go gives another
// meaning than a cell does. The text completes the sentence "the fold runs as a cell, which …".
func (p *Package) olderMeaning(g *graph, d *decl) (pos token.Pos, what string) {
	module := p.moduleVersion()
	language := module
	if ofFile := d.file.Syntax.GoVersion; ofFile != "" { // from its //go:build line
		language = slices.MaxFunc([]string{ofFile, nilPanicSince}, version.Compare)
	}
	// reportIfOlder sets the results for the first rule that is newer than the code.
	reportIfOlder := func(at token.Pos, codeVersion, since, rule string) {
		if what == "" && version.Compare(codeVersion, since) < 0 {
			// The slice [2:] drops the prefix "go" of a version.
			pos, what = at, fmt.Sprintf("has the rules of Go %s and later: %s. This code is for Go %s, so raise the go line of go.mod, or rewrite it", since[2:], rule, codeVersion[2:])
		}
	}
	isRand := func(x ast.Expr) bool {
		return slices.ContainsFunc(g.usesOf(d).imports, func(use importUse) bool { return use.Ident == x && use.path == "math/rand" })
	}
	ast.Inspect(d.node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if isName(n.Fun, "panic") && len(n.Args) == 1 && isName(n.Args[0], "nil") {
				reportIfOlder(n.Pos(), module, nilPanicSince, "recover returns an error after panic(nil)")
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "Seed" && isRand(n.X) {
				reportIfOlder(n.Pos(), module, noSeedSince, "rand.Seed has no effect")
			}
		case *ast.ForStmt, *ast.RangeStmt:
			if kept := g.keptLoopVariable(n); kept != nil {
				reportIfOlder(kept.Pos(), language, ownLoopSince, "each iteration of a loop has its own variable "+kept.Name)
			}
		}
		return what == ""
	})
	return pos, what
}

func isName(x ast.Expr, name string) bool {
	id, ok := ast.Unparen(x).(*ast.Ident)
	return ok && id.Name == name
}

// keptLoopVariable returns a variable of a loop to which a reference may outlast an iteration, or
// nil.
func (idx *index) keptLoopVariable(loop ast.Node) *ast.Ident {
	var variables []ast.Expr
	var header []ast.Node
	var body *ast.BlockStmt
	switch loop := loop.(type) {
	case *ast.RangeStmt:
		body = loop.Body
		if loop.Tok == token.DEFINE {
			variables = []ast.Expr{loop.Key, loop.Value}
		}
	case *ast.ForStmt:
		body, header = loop.Body, []ast.Node{loop.Init, loop.Cond, loop.Post}
		if init, ok := loop.Init.(*ast.AssignStmt); ok && init.Tok == token.DEFINE {
			variables = init.Lhs
		}
	}
	for _, v := range variables {
		id, ok := v.(*ast.Ident)
		if !ok || id.Name == "_" {
			continue
		}
		scope := slices.Clone(header) // the code in which the name means this variable
		for _, s := range body.List {
			scope = append(scope, s)
			if redeclares(s, id.Name) {
				break // the rest uses another variable, as after v := v
			}
		}
		if slices.ContainsFunc(scope, func(n ast.Node) bool { return n != nil && idx.mayKeep(n, id.Name) }) {
			return id
		}
	}
	return nil
}

// redeclares reports whether a statement declares a name with :=.
func redeclares(stmt ast.Stmt, name string) bool {
	assign, ok := stmt.(*ast.AssignStmt)
	return ok && assign.Tok == token.DEFINE && slices.ContainsFunc(assign.Lhs, func(x ast.Expr) bool { return isName(x, name) })
}

// callsAtOnce lists packages whose functions do not keep a function that they get.
var callsAtOnce = []string{"sort", "slices"}

// mayKeep reports whether code may keep a reference to a variable. It knows no types, so it errs
// towards true.
func (idx *index) mayKeep(code ast.Node, name string) (keeps bool) {
	isShortLived := map[ast.Expr]bool{}   // function literals that end within their statement
	runsLater := map[*ast.CallExpr]bool{} // the calls in go and defer statements
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			runsLater[n.Call] = true
		case *ast.DeferStmt:
			runsLater[n.Call] = true
		case *ast.CallExpr:
			isShortLived[n.Fun] = !runsLater[n]
			if s, ok := n.Fun.(*ast.SelectorExpr); ok && slices.ContainsFunc(callsAtOnce, func(pkg string) bool { return isName(s.X, pkg) }) {
				for _, arg := range n.Args {
					isShortLived[arg] = !runsLater[n]
				}
			}
		case *ast.FuncLit:
			keeps = keeps || (!isShortLived[n] && slices.Contains(identifiers(n.Body), name))
		case *ast.UnaryExpr:
			keeps = keeps || (n.Op == token.AND && isPartOf(n.X, name))
		case *ast.SliceExpr:
			isWhole := n.Low == nil && n.High == nil // v[:] suggests that v is an array
			keeps = keeps || (isPartOf(n.X, name) && (isWhole || idx.hasArrays()))
		case *ast.SelectorExpr:
			keeps = keeps || (isPartOf(n.X, name) && idx.hasPointerMethod(n.Sel.Name))
		}
		return !keeps
	})
	return keeps
}

// identifiers returns the names in code that can be variables.
func identifiers(code ast.Node) (names []string) {
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			names = append(names, n.Name)
		case *ast.SelectorExpr:
			names = append(names, identifiers(n.X)...)
			return false
		}
		return true
	})
	return names
}

// isPartOf reports whether an expression is a variable, or a field or element of it.
func isPartOf(x ast.Expr, name string) bool {
	switch x := ast.Unparen(x).(type) {
	case *ast.SelectorExpr:
		return isPartOf(x.X, name)
	case *ast.IndexExpr:
		return isPartOf(x.X, name)
	}
	return isName(x, name)
}

// hasPointerMethod reports whether the package declares a method of this name with a pointer as its
// receiver.
func (idx *index) hasPointerMethod(name string) bool {
	return slices.ContainsFunc(idx.all, func(d *decl) bool {
		if d.receiver == "" || d.names[0] != name {
			return false
		}
		_, pointer := ast.Unparen(d.function().Recv.List[0].Type).(*ast.StarExpr)
		return pointer
	})
}

// hasArrays reports whether the package mentions an array type. A slice of an array refers to its
// variable.
func (idx *index) hasArrays() bool {
	for _, d := range idx.all {
		for n := range ast.Preorder(d.node) {
			if a, ok := n.(*ast.ArrayType); ok && a.Len != nil {
				return true
			}
		}
	}
	return false
}
