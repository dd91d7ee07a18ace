package cell

import (
	"go/ast"

	"farm/internal/engine/internal/gosrc"
)

// reachable is the part of a namespace that some code can use. It can contain too much, because it
// results from comparing identifiers.
type reachable struct {
	decls   map[*Decl]bool
	vars    map[string]bool
	imports map[string]bool
}

// reachableFrom follows identifiers from the given names. It adds the methods of each type, because
// code may call them through an interface. If a variable can hold values of any type, it adds all
// types.
func (e *Env) reachableFrom(names map[string]bool) reachable {
	r := reachable{decls: map[*Decl]bool{}, vars: map[string]bool{}, imports: map[string]bool{}}
	var visit func(map[string]bool)
	var decl func(*Decl)
	decl = func(d *Decl) {
		if r.decls[d] {
			return
		}
		r.decls[d] = true
		visit(d.mentioned)
		if d.Kind != KindType {
			return
		}
		for _, n := range d.names {
			for _, m := range e.methods[n] {
				decl(m)
			}
		}
	}
	all := false // some variable or type can hold values of any type
	visit = func(uses map[string]bool) {
		for n := range uses {
			if d := e.byName[n]; d != nil {
				decl(d)
			}
			if _, ok := e.Imports[n]; ok {
				r.imports[n] = true
			}
			if _, ok := e.Vars[n]; ok && !r.vars[n] {
				r.vars[n] = true
				x := e.varType(n)
				visit(gosrc.Mentions(x))
				all = all || mayHoldAnyType(x)
			}
		}
	}
	visit(names)
	for d := range r.decls {
		all = all || d.Kind == KindType && mayHoldAnyType(d.node)
	}
	if all {
		for _, d := range e.Decls {
			if d.Kind == KindType {
				decl(d)
			}
		}
	}
	return r
}

// mayHoldAnyType reports whether a type expression may hold values of types that it does not name.
func mayHoldAnyType(n ast.Node) bool {
	found := false
	ast.Inspect(n, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.InterfaceType:
			found = true
		case *ast.Ident:
			found = found || n.Name == "any" || n.Name == "error"
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" { // its types hold no interfaces
				return false
			}
			found = true // a type of another package may contain interfaces
		}
		return !found
	})
	return found
}
