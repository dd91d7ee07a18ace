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
	var visitNames func(map[string]bool)
	var visitDecl func(*Decl)
	visitDecl = func(d *Decl) {
		if r.decls[d] {
			return
		}
		r.decls[d] = true
		visitNames(d.mentioned)
		if d.Kind != KindType {
			return
		}
		for _, name := range d.names {
			for _, method := range e.methods[name] {
				visitDecl(method)
			}
		}
	}
	needsAllTypes := false // some variable or type can hold values of any type
	visitNames = func(names map[string]bool) {
		for name := range names {
			if d := e.byName[name]; d != nil {
				visitDecl(d)
			}
			if _, ok := e.Imports[name]; ok {
				r.imports[name] = true
			}
			if _, ok := e.Vars[name]; ok && !r.vars[name] {
				r.vars[name] = true
				varType := e.varType(name)
				visitNames(gosrc.Mentions(varType))
				needsAllTypes = needsAllTypes || mayHoldAnyType(varType)
			}
		}
	}
	visitNames(names)
	for d := range r.decls {
		needsAllTypes = needsAllTypes || (d.Kind == KindType && mayHoldAnyType(d.node))
	}
	if needsAllTypes {
		for _, d := range e.Decls {
			if d.Kind == KindType {
				visitDecl(d)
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
