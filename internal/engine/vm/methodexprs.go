package vm

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/ast/astutil"
	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/internal/gosrc"
)

// Package ssa panics at the method expression of a generic method, such as List[T].Map[U], if the
// receiver's type depends on a type parameter. This file replaces such an expression by a stand-in:
// a function literal that calls the method. The VM treats a stand-in like the method expression,
// and does not count it among the literals, so stored names do not depend on it.

// standInReceiver is the name of the first parameter of a stand-in.
const standInReceiver = ReservedPrefix + "standIn"

// copyGenericDecls returns a file that addStandIns can change without an effect on the given one.
func copyGenericDecls(file *ast.File) *ast.File {
	copied := *file
	copied.Decls = slices.Clone(file.Decls)
	for i, decl := range copied.Decls {
		if gosrc.IsGeneric(decl) {
			copied.Decls[i] = gosrc.CopyTree(decl, nil)
		}
	}
	return &copied
}

// addStandIns replaces the method expressions of generic methods in the generic declarations of a
// checked file, and adds the new syntax to info. The file cannot be checked again afterwards.
func addStandIns(fset *token.FileSet, file *ast.File, info *types.Info) {
	replace := func(cursor *astutil.Cursor) bool {
		expr, _ := cursor.Node().(ast.Expr)
		selector, ok := withoutIndex(expr).(*ast.SelectorExpr)
		if !ok {
			return true
		}
		selection := info.Selections[selector]
		instance, isGeneric := info.Instances[selector.Sel]
		if !isGeneric || selection == nil || selection.Kind() != types.MethodExpr {
			return true
		}
		cursor.Replace(newStandIn(fset, expr, selection, instance, info))
		return false
	}
	for _, decl := range file.Decls {
		if gosrc.IsGeneric(decl) {
			astutil.Apply(decl, replace, nil)
		}
	}
}

// newStandIn returns the checked stand-in for expr, which denotes an instance of a method.
func newStandIn(fset *token.FileSet, expr ast.Expr, selection *types.Selection, instance types.Instance, info *types.Info) ast.Expr {
	// The literal gets a package of its own, with a name for each type that it needs. The import
	// path gives access to an unexported method.
	method := selection.Obj()
	pkg := types.NewPackage(method.Pkg().Path(), method.Pkg().Name())
	nameOf := func(t types.Type) string {
		name := fmt.Sprint("T", pkg.Scope().Len())
		pkg.Scope().Insert(types.NewTypeName(token.NoPos, pkg, name, t))
		return name
	}
	signature := instance.Type.(*types.Signature) // has no parameter for the receiver
	params := []string{standInReceiver + " " + nameOf(selection.Recv())}
	var args, typeArgs, results []string
	for i := range signature.Params().Len() {
		name, t, dots := fmt.Sprint("p", i), signature.Params().At(i).Type(), ""
		if signature.Variadic() && i == signature.Params().Len()-1 {
			t, dots = t.(*types.Slice).Elem(), "..."
		}
		params = append(params, name+" "+dots+nameOf(t))
		args = append(args, name+dots)
	}
	for t := range instance.TypeArgs.Types() {
		typeArgs = append(typeArgs, nameOf(t))
	}
	for result := range signature.Results().Variables() {
		results = append(results, nameOf(result.Type()))
	}
	body := fmt.Sprintf("%s.%s[%s](%s)", standInReceiver, method.Name(), strings.Join(typeArgs, ","), strings.Join(args, ","))
	if len(results) > 0 {
		body = "return " + body
	}
	text := fmt.Sprintf("func(%s) (%s) { %s }", strings.Join(params, ","), strings.Join(results, ","), body)
	literal := gosrc.MustParseExpr(text, expr.Pos()).(*ast.FuncLit)
	literal.Body.Rbrace = expr.End() - 1 // the surrounding statement keeps its extent
	if err := types.CheckExpr(fset, pkg, token.NoPos, literal, info); err != nil {
		panic(err) // the checker has accepted the method expression
	}
	return literal
}

// withoutIndex returns an expression without its parentheses and its index or type arguments.
func withoutIndex(expr ast.Expr) ast.Expr {
	switch x := ast.Unparen(expr).(type) {
	case *ast.IndexExpr:
		expr = x.X
	case *ast.IndexListExpr:
		expr = x.X
	}
	return ast.Unparen(expr)
}

func isStandIn(fn *ssa.Function) bool {
	return len(fn.Params) > 0 && fn.Params[0].Name() == standInReceiver
}

// literalsOf returns the function literals and bodies of ranges that the source of fn contains.
func literalsOf(fn *ssa.Function) []*ssa.Function {
	return slices.DeleteFunc(slices.Clone(fn.AnonFuncs), isStandIn)
}

// methodOfStandIn returns the instance of the method that a stand-in calls.
func methodOfStandIn(fn *ssa.Function) *ssa.Function {
	for _, ssaInstr := range fn.Blocks[0].Instrs {
		if call, ok := ssaInstr.(*ssa.Call); ok && call.Call.StaticCallee() != nil {
			return call.Call.StaticCallee()
		}
	}
	panic("a stand-in calls no method")
}
