package vm

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"iter"
	"slices"
	"strings"

	"golang.org/x/tools/go/ssa"
)

// This file gives types the names that compiled Go gives them, as %T prints them. The hard case is
// a type that is declared inside a generic function: in F[int], the type T has the name
// "main.T[int]".

// recordLocalTypes records the types that fn declares if it is an instance of a generic function,
// because the names of these types contain the type arguments of fn. It must run before the first
// of these types is created.
func (tt *typeTable) recordLocalTypes(fn *ssa.Function) {
	root := fn
	for root.Parent() != nil {
		root = root.Parent()
	}
	if len(root.TypeArgs()) == 0 || root.Syntax() == nil {
		return
	}
	tt.mu.Lock()
	defer tt.mu.Unlock()
	seen := map[types.Type]bool{}
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			for _, x := range in.Operands(nil) {
				if *x != nil {
					tt.recordLocalType(root, (*x).Type(), seen)
				}
			}
			if v, ok := in.(ssa.Value); ok {
				tt.recordLocalType(root, v.Type(), seen)
			}
		}
	}
}

func (tt *typeTable) recordLocalType(root *ssa.Function, t types.Type, seen map[types.Type]bool) {
	if t == nil || seen[t] {
		return
	}
	seen[t] = true
	each := func(ts ...types.Type) {
		for _, t := range ts {
			tt.recordLocalType(root, t, seen)
		}
	}
	switch t := t.(type) {
	case *types.Named:
		o, syntax := t.Obj(), root.Syntax()
		// Only a type that is declared inside root counts.
		if o.Pkg() == nil || o.Pos() < syntax.Pos() || o.Pos() >= syntax.End() {
			return
		}
		if tt.genericOwners == nil {
			tt.genericOwners = map[*types.TypeName]*ssa.Function{}
		}
		if tt.genericOwners[o] == nil {
			tt.genericOwners[o] = root
		}
		for a := range t.TypeArgs().Types() {
			each(a)
		}
		each(t.Underlying())
	case *types.Map:
		each(t.Key(), t.Elem())
	case interface{ Elem() types.Type }:
		each(t.Elem())
	case *types.Struct:
		for f := range t.Fields() {
			each(f.Type())
		}
	case *types.Tuple:
		for v := range t.Variables() {
			each(v.Type())
		}
	case *types.Signature:
		each(t.Params(), t.Results())
	}
}

// typeName returns the name of a type in package reflect. For a type that is declared in a generic
// function, the type arguments of the function come before those of the type.
func (tt *typeTable) typeName(t *types.Named) string {
	owner := tt.genericOwners[t.Obj()] // the instance of the function that declares t
	if owner == nil {
		if t.TypeArgs().Len() == 0 || len(tt.genericOwners) == 0 {
			return typeString(t)
		}
		return t.Obj().Pkg().Name() + "." + t.Obj().Name() + "[" + tt.typeArgNames(t.TypeArgs().Types()) + "]"
	}
	own := ""
	if t.TypeArgs().Len() > 0 {
		own = tt.typeArgNames(t.TypeArgs().Types())
	}
	name := t.Obj().Pkg().Name() + "." + t.Obj().Name()
	if own == "" {
		return name + "[" + tt.typeArgNames(slices.Values(owner.TypeArgs())) + "]"
	}
	return name + "[" + tt.typeArgNames(slices.Values(owner.TypeArgs())) + ";" + own + "]"
}

// typeArgNames formats type arguments as parts of a type name: with import paths, and with a number
// for each type that is declared in a function.
func (tt *typeTable) typeArgNames(args iter.Seq[types.Type]) string {
	var list []string
	for a := range args {
		n, ok := types.Unalias(a).(*types.Named)
		if !ok || n.Obj().Pkg() == nil || tt.genericOwners[n.Obj()] == nil {
			list = append(list, typeArgName(a))
			continue
		}
		name := tt.typeName(n)
		if n.Obj().Pkg().Path() != n.Obj().Pkg().Name() {
			name = n.Obj().Pkg().Path() + strings.TrimPrefix(name, n.Obj().Pkg().Name())
		}
		list = append(list, fmt.Sprintf("%s·%d", name, localTypeNumber(tt.genericOwners[n.Obj()].Syntax(), n.Obj().Pos())))
	}
	return strings.Join(list, ",")
}

// typeArgName formats a type argument without aliases, and without spaces between nested type
// arguments. It looks only into the most common composite types.
func typeArgName(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		return "*" + typeArgName(t.Elem())
	case *types.Slice:
		return "[]" + typeArgName(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), typeArgName(t.Elem()))
	case *types.Map:
		return "map[" + typeArgName(t.Key()) + "]" + typeArgName(t.Elem())
	case *types.Struct:
		var fields []string
		for i := range t.NumFields() {
			if f := t.Field(i); !f.Exported() || f.Embedded() || t.Tag(i) != "" {
				return t.String()
			}
			fields = append(fields, " "+t.Field(i).Name()+" "+typeArgName(t.Field(i).Type()))
		}
		if fields == nil {
			return "struct {}"
		}
		return "struct {" + strings.Join(fields, ";") + " }"
	case *types.Named:
		name, _, isInstance := strings.Cut(t.String(), "[")
		if !isInstance {
			return name
		}
		var args []string
		for a := range t.TypeArgs().Types() {
			args = append(args, typeArgName(a))
		}
		return name + "[" + strings.Join(args, ",") + "]"
	default:
		return t.String()
	}
}

// localTypeNumber returns the number of types that a function declares up to pos.
func localTypeNumber(syntax ast.Node, pos token.Pos) (n int) {
	ast.Inspect(syntax, func(x ast.Node) bool {
		if s, ok := x.(*ast.TypeSpec); ok && s.Pos() <= pos {
			n++
		}
		return true
	})
	return n
}
