package lower

import (
	"go/ast"
	"go/types"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// Generated code mentions types, packages and predeclared names wherever it needs them. So this
// file renames the local variables and types that would hide them. It also renames labels, because
// yaegi confuses them with variables.

// rename gives an identifier the name that its object has in lowered code. It refuses a type with
// the name true or false.
func (l *lowerer) rename(id *ast.Ident) {
	o := l.info.ObjectOf(id)
	if o == nil || id.Name == "_" {
		return
	}
	if _, isType := o.(*types.TypeName); isType && isBooleanName(o.Name()) {
		l.refuse(id.Pos(), "a type with the name "+id.Name, "the engine yaegi needs that name: choose another one")
	}
	if id.Name == o.Name() { // not renamed yet
		id.Name = l.nameOf(o)
	}
}

// renameGuard renames the variable of a type switch, which is another object in each clause.
func (l *lowerer) renameGuard(s *ast.TypeSwitchStmt) {
	guard, ok := s.Assign.(*ast.AssignStmt)
	if !ok || len(s.Body.List) == 0 {
		return
	}
	if o := l.info.Implicits[s.Body.List[0]]; o != nil {
		guard.Lhs[0].(*ast.Ident).Name = l.nameOf(o)
	}
}

// nameOf returns the name of an object in lowered code.
func (l *lowerer) nameOf(o types.Object) string {
	name := o.Name()
	if field, ok := o.(*types.Var); ok && field.Embedded() { // follows the name of its type
		if t, ok := withoutPointer(field.Type()).(*types.Named); ok && t.Obj().Name() == name {
			return l.nameOf(t.Obj())
		}
	}
	switch o.(type) {
	case *types.Label:
		return gosrc.Reserved + "label_" + name
	case *types.Func, *types.Var:
		hidesBoolean := o.Parent() != nil && isBooleanName(name) // fields and methods hide nothing
		if hidesBoolean || l.countHidden(o) > 0 {
			return gosrc.Reserved + "local_" + name
		}
	case *types.TypeName: // the count keeps nested types of one name apart
		if n := l.countHidden(o); n > 0 && !l.namesExportedField(o) {
			return gosrc.Reserved + "local" + strconv.Itoa(n) + "_" + name
		}
	}
	return name
}

// namesExportedField reports whether a type is embedded under an exported name, which compiled code
// can show.
func (l *lowerer) namesExportedField(o types.Object) bool {
	if !o.Exported() {
		return false
	}
	for id, def := range l.info.Defs {
		if field, ok := def.(*types.Var); ok && field.Embedded() && l.info.Uses[id] == o {
			return true
		}
	}
	return false
}

// countHidden returns the number of types, packages and predeclared objects that a local object
// hides.
func (l *lowerer) countHidden(o types.Object) (count int) {
	if o.Pkg() != l.pkg || o.Parent() == nil || o.Parent() == l.pkg.Scope() {
		return 0
	}
	for scope := o.Parent().Parent(); scope != nil; scope = scope.Parent() {
		outer := scope.Lookup(o.Name())
		_, isType := outer.(*types.TypeName)
		_, isPackage := outer.(*types.PkgName)
		isPredeclared := outer != nil && scope == types.Universe
		if isType || isPackage || isPredeclared {
			count++
		}
	}
	return count
}

// isBooleanName reports whether a name is true or false, which generated code uses everywhere.
func isBooleanName(name string) bool { return name == "true" || name == "false" }
