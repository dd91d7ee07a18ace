package gobuild

import (
	"context"
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// This file reads two facts for a deployment from the source, because a running program cannot know
// them: the signatures of its methods with the names of their parameters, and the receivers that
// can remove their namespace.

// Signatures returns the parameters and results of the methods as the source has them, by names
// such as Account.Pay.
func (s *Source) Signatures() map[string]string {
	texts := map[string]string{}
	for _, d := range newIndex(s).all {
		if d.receiver != "" {
			texts[d.title()] = strings.TrimPrefix(types.ExprString(d.function().Type), "func")
		}
	}
	return texts
}

// Removers returns the sorted types whose methods seem to call farm.RemoveNamespace, themselves or
// through other functions of the user's modules. It compares only names, so it can name too many
// types.
func (p *Package) Removers(ctx context.Context) (names []string) {
	functions := map[string][]*decl{} // functions and methods by their plain names
	for _, s := range p.ownSources(ctx) {
		for _, d := range newIndex(s).all {
			if d.function() != nil {
				functions[d.names[0]] = append(functions[d.names[0]], d)
			}
		}
	}
	for name, methods := range newIndex(p.Source).methods {
		if reachesRemoval(methods, functions) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// reachesRemoval reports whether a chain of calls leads from the methods to RemoveNamespace.
func reachesRemoval(methods []*decl, functions map[string][]*decl) bool {
	seen := map[string]bool{}
	for _, m := range methods { // a call of such a name most likely means the type's own method
		seen[m.names[0]] = true
	}
	for queue := slices.Clone(methods); len(queue) > 0; queue = queue[1:] {
		for n := range ast.Preorder(queue[0].node) {
			name := nameCalledBy(n)
			if name == "RemoveNamespace" {
				return true
			}
			if !seen[name] {
				seen[name] = true
				queue = append(queue, functions[name]...)
			}
		}
	}
	return false
}

// nameCalledBy returns the name of the function or method that a node calls, or "".
func nameCalledBy(n ast.Node) string {
	if call, isCall := n.(*ast.CallExpr); isCall && calledName(call.Fun) != nil {
		return calledName(call.Fun).Name
	}
	return ""
}

// calledName returns the name in a function or method, which can have type arguments, or nil.
func calledName(function ast.Expr) *ast.Ident {
	switch f := function.(type) {
	case *ast.Ident:
		return f
	case *ast.SelectorExpr:
		return f.Sel
	case *ast.IndexExpr:
		return calledName(f.X)
	case *ast.IndexListExpr:
		return calledName(f.X)
	}
	return nil
}
