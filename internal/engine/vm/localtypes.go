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
// "main.T[int]". The type checker does not link T to the instance F[int], its owner. So
// recordLocalTypes finds the owners before a function is compiled, and typeName uses them.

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
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			for _, operand := range ssaInstr.Operands(nil) {
				if *operand != nil {
					tt.recordLocalType(root, (*operand).Type(), seen)
				}
			}
			if v, ok := ssaInstr.(ssa.Value); ok {
				tt.recordLocalType(root, v.Type(), seen)
			}
		}
	}
}

// recordLocalType records root as the owner of each type in t that root declares.
func (tt *typeTable) recordLocalType(root *ssa.Function, t types.Type, seen map[types.Type]bool) {
	if t == nil || seen[t] {
		return
	}
	seen[t] = true
	visit := func(ts ...types.Type) {
		for _, t := range ts {
			tt.recordLocalType(root, t, seen)
		}
	}
	switch t := t.(type) {
	case *types.Named:
		obj, syntax := t.Obj(), root.Syntax()
		// Only a type that is declared inside root counts.
		if obj.Pkg() == nil || obj.Pos() < syntax.Pos() || obj.Pos() >= syntax.End() {
			return
		}
		if tt.genericOwners == nil {
			tt.genericOwners = map[*types.TypeName]*ssa.Function{}
		}
		if tt.genericOwners[obj] == nil {
			tt.genericOwners[obj] = root
		}
		for arg := range t.TypeArgs().Types() {
			visit(arg)
		}
		visit(t.Underlying())
	case *types.Map:
		visit(t.Key(), t.Elem())
	case interface{ Elem() types.Type }:
		visit(t.Elem())
	case *types.Struct:
		for f := range t.Fields() {
			visit(f.Type())
		}
	case *types.Tuple:
		for v := range t.Variables() {
			visit(v.Type())
		}
	case *types.Signature:
		visit(t.Params(), t.Results())
	}
}

// typeName returns the name of a type in package reflect. For a type that is declared in a generic
// function, the type arguments of the function come before those of the type: "main.T[int;string]".
func (tt *typeTable) typeName(t *types.Named) string {
	owner := tt.genericOwners[t.Obj()] // the instance of the function that declares t
	isGeneric := t.TypeArgs().Len() > 0
	argsMayHaveOwners := isGeneric && len(tt.genericOwners) > 0
	if owner == nil && !argsMayHaveOwners {
		return typeString(t)
	}
	var argLists []string
	if owner != nil {
		argLists = append(argLists, tt.typeArgNames(slices.Values(owner.TypeArgs())))
	}
	if isGeneric {
		argLists = append(argLists, tt.typeArgNames(t.TypeArgs().Types()))
	}
	return t.Obj().Pkg().Name() + "." + t.Obj().Name() + "[" + strings.Join(argLists, ";") + "]"
}

// typeArgNames formats type arguments as parts of a type name: with import paths, and with a number
// for each type that is declared in a generic function, as in "main.T[int]·1".
func (tt *typeTable) typeArgNames(args iter.Seq[types.Type]) string {
	var names []string
	for arg := range args {
		named, ok := types.Unalias(arg).(*types.Named)
		if !ok || named.Obj().Pkg() == nil || tt.genericOwners[named.Obj()] == nil {
			names = append(names, typeArgName(arg))
			continue
		}
		obj := named.Obj()
		name := obj.Pkg().Path() + strings.TrimPrefix(tt.typeName(named), obj.Pkg().Name())
		number := localTypeNumber(tt.genericOwners[obj].Syntax(), obj.Pos())
		names = append(names, fmt.Sprintf("%s·%d", name, number))
	}
	return strings.Join(names, ",")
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
		for arg := range t.TypeArgs().Types() {
			args = append(args, typeArgName(arg))
		}
		return name + "[" + strings.Join(args, ",") + "]"
	default:
		return t.String()
	}
}

// localTypeNumber returns the number of types that a function declares up to pos.
func localTypeNumber(syntax ast.Node, pos token.Pos) (count int) {
	ast.Inspect(syntax, func(node ast.Node) bool {
		if spec, ok := node.(*ast.TypeSpec); ok && spec.Pos() <= pos {
			count++
		}
		return true
	})
	return count
}
