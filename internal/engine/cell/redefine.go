package cell

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// A cell can redefine a type, while variables hold stored values of the old definition. This file
// finds the variables that such a change concerns (retypedVars), and those whose stored values do
// not matter, because the cell overwrites them (overwrittenVars).

// retypedVars lists the existing variables whose types refer to a type that the cell changes. It
// also returns typeChanges, the source position of each change by the name of its type. A new
// method signature enters typeChanges too, but adds nothing to vars: the type may no longer
// implement the interface of a variable that holds it. The result derived lists the types that
// change only through other declarations.
func (cc *checkedCell) retypedVars() (vars []string, typeChanges map[string]string, derived []string) {
	changed := map[types.Object]bool{}
	typeChanges = map[string]string{}
	for _, d := range cc.added {
		if old := cc.before.Find(d.Key); d.Kind == KindMethod && old != nil && old.signature() != d.signature() {
			typeChanges[cc.after.receiverType(d)] = cc.compiler.positionText(d.node.Pos())
		}
		for _, name := range d.names {
			if old := cc.before.Find(name); d.Kind == KindType && old != nil && old.Kind == KindType {
				changed[cc.pkg.Scope().Lookup(name)] = true
				typeChanges[name] = cc.compiler.positionText(cc.pkg.Scope().Lookup(name).Pos())
			}
		}
	}
	for name, pos := range cc.derivedTypes() {
		changed[cc.pkg.Scope().Lookup(name)] = true
		if typeChanges[name] == "" {
			derived = append(derived, name)
		}
		typeChanges[name] = cc.compiler.positionText(pos)
	}
	if len(changed) == 0 {
		return nil, typeChanges, nil
	}
	for _, name := range slices.Sorted(maps.Keys(cc.vars)) {
		_, existing := cc.before.Vars[name]
		stored := name
		// If the cell declares the variable again, the stored value belongs to the old variable.
		if r := cc.findOld(name); r != nil {
			stored = r.Old.Name
		} else if !existing || slices.Contains(cc.newVars, name) {
			continue
		}
		if refersTo(cc.pkg.Scope().Lookup(stored).Type(), changed, map[types.Type]bool{}) {
			vars = append(vars, name)
		}
	}
	return vars, typeChanges, derived
}

// refersTo reports whether a type refers to one of the given declared types.
func refersTo(t types.Type, declared map[types.Object]bool, seen map[types.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t := t.(type) {
	case *types.Alias:
		if declared[t.Obj()] {
			return true
		}
	case *types.Named:
		if declared[t.Obj()] {
			return true
		}
	}
	return slices.ContainsFunc(partsOf(t), func(t types.Type) bool { return refersTo(t, declared, seen) })
}

// partsOf lists the types of which a type directly consists.
func partsOf(t types.Type) (parts []types.Type) {
	addTypesOf := func(list *types.Tuple) {
		for v := range list.Variables() {
			parts = append(parts, v.Type())
		}
	}
	switch t := t.(type) {
	case *types.Alias:
		return append(slices.Collect(t.TypeArgs().Types()), types.Unalias(t))
	case *types.Named:
		return append(slices.Collect(t.TypeArgs().Types()), t.Underlying())
	case *types.Map:
		return []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }: // pointers, slices, arrays and channels
		return []types.Type{t.Elem()}
	case *types.Signature:
		addTypesOf(t.Params())
		addTypesOf(t.Results())
	case *types.Struct:
		for f := range t.Fields() {
			parts = append(parts, f.Type())
		}
	case *types.Interface:
		for m := range t.ExplicitMethods() {
			parts = append(parts, m.Type())
		}
		parts = slices.AppendSeq(parts, t.EmbeddedTypes())
	}
	return parts
}

// overwrittenVars lists the existing variables that the cell assigns at top level before any of its
// code can read them. Their old values do not matter. All function bodies must have been
// type-checked.
func (cc *checkedCell) overwrittenVars() (overwritten []string) {
	read := references{cell: cc, names: map[string]bool{}, decls: map[*Decl]bool{}}
	for _, s := range cc.stmts {
		lhs, rhs := assignmentSides(s)
		for _, x := range rhs {
			read.visit(x)
		}
		for _, operand := range lhs {
			id, ok := operand.(*ast.Ident)
			if !ok {
				read.visit(operand)
				continue
			}
			if _, before := cc.before.Vars[id.Name]; before && !read.names[id.Name] && !slices.Contains(overwritten, id.Name) {
				overwritten = append(overwritten, id.Name)
			}
		}
		if lhs == nil { // the statement is no assignment
			read.visit(s)
		}
	}
	return overwritten
}

// assignmentSides returns the operands and the values of an assignment, or nil for other
// statements.
func assignmentSides(s ast.Stmt) (lhs, rhs []ast.Expr) {
	switch s := s.(type) {
	case *ast.AssignStmt:
		if s.Tok == token.ASSIGN {
			return s.Lhs, s.Rhs
		}
	case *ast.BlockStmt: // "var x T" has become { var __zero T; x = __zero }; see gosrc.VarToAssignments
		if len(s.List) != 2 {
			return nil, nil
		}
		if a, ok := s.List[1].(*ast.AssignStmt); ok && len(a.Rhs) == 1 {
			if id, ok := a.Rhs[0].(*ast.Ident); ok && strings.HasPrefix(id.Name, Reserved) {
				return a.Lhs, nil
			}
		}
	}
	return nil, nil
}

// references collects the package-level names that code uses directly or through declarations.
type references struct {
	cell  *checkedCell
	names map[string]bool
	decls map[*Decl]bool
}

func (r *references) visit(root ast.Node) {
	for n := range ast.Preorder(root) {
		id, ok := n.(*ast.Ident)
		if !ok {
			continue
		}
		obj := r.cell.info.Uses[id]
		if obj == nil || obj.Pkg() != r.cell.pkg {
			continue
		}
		if obj.Parent() == r.cell.pkg.Scope() {
			if !r.names[obj.Name()] {
				r.names[obj.Name()] = true
				r.visitDecl(r.cell.after.Find(obj.Name()))
			}
		} else if method, ok := obj.(*types.Func); ok {
			r.visitDecl(r.cell.after.Find(gosrc.MemberName(method)))
		}
	}
}

func (r *references) visitDecl(d *Decl) {
	if d == nil || r.decls[d] {
		return
	}
	r.decls[d] = true
	r.visit(r.cell.checkedNode(d))
	if d.Kind == KindType { // code may call its methods through an interface
		for _, n := range d.names {
			for _, m := range r.cell.after.methods[n] {
				r.visitDecl(m)
			}
		}
	}
}
