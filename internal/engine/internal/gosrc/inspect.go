package gosrc

import (
	"go/ast"
	"go/token"
	"go/types"
)

// Mentions returns all identifiers under a node. They include names of fields and local variables.
func Mentions(n ast.Node) map[string]bool {
	names := map[string]bool{}
	ast.Inspect(n, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			names[id.Name] = true
		}
		return true
	})
	return names
}

// IsGeneric reports whether a declaration has type parameters.
func IsGeneric(d ast.Decl) bool {
	switch decl := d.(type) {
	case *ast.FuncDecl:
		if decl.Type.TypeParams != nil {
			return true
		}
		if decl.Recv == nil {
			return false
		}
		// A method is generic if its receiver has type parameters, as in (l *List[T]).
		generic := false
		ast.Inspect(decl.Recv, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.IndexExpr, *ast.IndexListExpr:
				generic = true
			}
			return true
		})
		return generic
	case *ast.GenDecl:
		for _, s := range decl.Specs {
			if t, ok := s.(*ast.TypeSpec); ok && t.TypeParams != nil {
				return true
			}
		}
	}
	return false
}

// MayHaveEffects reports whether evaluating an expression may have side effects or panic. It counts
// calls, conversions, indexing, slicing, *p, assertions and receives. It misses other panics, such
// as those of a division by zero and of p.f with a nil p.
func MayHaveEffects(x ast.Expr) bool {
	found := false
	ast.Inspect(x, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.CallExpr, *ast.IndexExpr, *ast.SliceExpr, *ast.StarExpr, *ast.TypeAssertExpr:
			found = true
		case *ast.UnaryExpr:
			found = found || n.Op == token.ARROW
		}
		return !found
	})
	return found
}

// ValueOf returns the final expression of a cell from the statement that evaluates it, which is the
// expression itself or "_ = expression".
func ValueOf(last ast.Stmt) ast.Expr {
	if s, ok := last.(*ast.AssignStmt); ok {
		return s.Rhs[0]
	}
	return last.(*ast.ExprStmt).X
}

// NewInfo returns an empty types.Info with the maps that the front end reads.
func NewInfo() *types.Info {
	return &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{},
		Uses: map[*ast.Ident]types.Object{}, Selections: map[*ast.SelectorExpr]*types.Selection{},
		Instances: map[*ast.Ident]types.Instance{}, Implicits: map[ast.Node]types.Object{},
	}
}

// MemberName returns "F" for a function and "T.M" for a method.
func MemberName(o types.Object) string {
	f, ok := o.(*types.Func)
	if !ok {
		return o.Name()
	}
	recv := f.Signature().Recv()
	if recv == nil {
		return o.Name()
	}
	t := recv.Type()
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	if n, ok := t.(*types.Named); ok {
		return n.Obj().Name() + "." + o.Name()
	}
	return o.Name()
}

// IsImportedNamespace reports whether p is the package of an imported namespace: another namespace
// whose declarations a cell uses. Such a package has the path "main", but another name.
func IsImportedNamespace(p *types.Package) bool {
	return p != nil && p.Path() == "main" && p.Name() != "main"
}
