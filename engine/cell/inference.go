package cell

import (
	"go/ast"
	"go/types"
)

// laterInferences returns an error for each generic function whose type arguments Go 1.26 does not
// infer, such as an element of a composite literal. The type checker of Go 1.27 infers them in all
// language versions, but every worker must be able to load the declarations of a namespace.
func laterInferences(f *ast.File, info *types.Info) (list []types.Error) {
	if len(info.Instances) == 0 {
		return nil
	}
	check := func(values ...ast.Expr) {
		for _, x := range values {
			id, _ := x.(*ast.Ident)
			if s, ok := x.(*ast.SelectorExpr); ok {
				id = s.Sel
			}
			if _, inferred := info.Instances[id]; inferred {
				list = append(list, types.Error{Pos: x.Pos(), Msg: "cannot use generic function " + types.ExprString(x) + " without instantiation"})
			}
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CompositeLit:
			check(n.Elts...)
		case *ast.KeyValueExpr:
			check(n.Value)
		case *ast.SendStmt:
			check(n.Value)
		case *ast.CallExpr:
			if fun := info.Types[n.Fun]; fun.IsType() || fun.IsBuiltin() {
				check(n.Args...)
			}
		}
		return true
	})
	return list
}
