package cell

import (
	"embed"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"runtime"
	"strings"
	"sync"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/typeinfo/packages"
)

// Cells see only a part of packages that reach the worker's process. The files in partial/ declare
// that part, and the engine's host implements it. The compiler refuses the other members.
//
//go:embed partial/*.go.txt
var partialFiles embed.FS

// partialPaths lists the packages that cells see in part. Package unsafe is one too, but it has no
// declarations: see unsafeMembers.
var partialPaths = []string{"log", "os", "reflect", "runtime"}

// unsafeMembers lists the members of unsafe that are constants. The others reach memory.
var unsafeMembers = map[string]bool{"Sizeof": true, "Alignof": true, "Offsetof": true}

// partialPackages returns the type-checked files of partial/. All compilers share them and must not
// modify them.
var partialPackages = sync.OnceValue(func() []*types.Package {
	worker := strings.NewReplacer("GOOS-OF-WORKER", runtime.GOOS, "GOARCH-OF-WORKER", runtime.GOARCH)
	var out []*types.Package
	for _, p := range partialPaths {
		src, err := partialFiles.ReadFile("partial/" + path.Base(p) + ".go.txt")
		if err != nil {
			panic(err) // the file is embedded
		}
		fset := token.NewFileSet()
		conf := types.Config{IgnoreFuncBodies: true, GoVersion: gosrc.GoVersion}
		pkg, err := conf.Check(p, fset, gosrc.MustParse(fset, p, worker.Replace(string(src))), nil)
		if err != nil {
			panic(err) // the source is embedded
		}
		out = append(out, pkg)
	}
	return out
})

// isPartial reports whether cells see only a part of the package.
func isPartial(p *types.Package) bool {
	for _, q := range partialPackages() {
		if p == q {
			return true
		}
	}
	return false
}

// hiddenMember returns an error for the first use of a member that cells do not see, or nil. The
// type checker reports such a member as undefined; this error gives the true reason.
func (c *Compiler) hiddenMember(info *types.Info, f *ast.File) error {
	var first *NotAllowedError
	var at token.Pos
	ast.Inspect(f, func(n ast.Node) bool {
		s, ok := n.(*ast.SelectorExpr)
		if !ok || first != nil && s.Sel.Pos() >= at {
			return true
		}
		what, why := hiddenMemberName(info, s)
		if why != "" {
			first, at = &NotAllowedError{What: what, Why: why, Pos: c.positionText(s.Sel.Pos())}, s.Sel.Pos()
		}
		return true
	})
	if first == nil {
		return nil
	}
	return first
}

func hiddenMemberName(info *types.Info, s *ast.SelectorExpr) (what, why string) {
	if id, ok := s.X.(*ast.Ident); ok {
		if p, ok := info.Uses[id].(*types.PkgName); ok {
			if p.Imported().Scope().Lookup(s.Sel.Name) != nil {
				return "", ""
			}
			what = p.Imported().Path() + "." + s.Sel.Name
			return what, whyHidden(p.Imported(), s.Sel.Name)
		}
	}
	t := info.TypeOf(s.X)
	if t == nil {
		return "", ""
	}
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	n, ok := types.Unalias(t).(*types.Named)
	if !ok || n.Obj().Pkg() == nil {
		return "", ""
	}
	if o, _, _ := types.LookupFieldOrMethod(n, true, n.Obj().Pkg(), s.Sel.Name); o != nil && o.Exported() {
		return "", ""
	}
	name := n.Obj().Name() + "." + s.Sel.Name
	return n.Obj().Pkg().Path() + "." + name, whyHidden(n.Obj().Pkg(), name)
}

// findForeignChange returns the first assignment to a variable of another package, or nil. Such a
// variable belongs to the whole process, which also runs other cells. The variables of gonum are
// lookup tables, so assignments to their elements count too. Taking the address counts for gonum
// and for partial packages, because code could assign through the pointer.
func findForeignChange(info *types.Info, file *ast.File) *ast.SelectorExpr {
	var found *ast.SelectorExpr
	check := func(x ast.Expr, assigned bool) {
		s := foreignVar(info, x)
		if s == nil || found != nil {
			return
		}
		p := info.Uses[s.Sel].Pkg()
		// "main" is a namespace. s == ast.Unparen(x) means the whole variable, not a part of it.
		if p != nil && p.Path() != "main" && ((assigned || isPartial(p)) && s == ast.Unparen(x) || packages.IsGonum(p.Path())) {
			found = s
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, x := range n.Lhs {
				check(x, true)
			}
		case *ast.RangeStmt:
			check(n.Key, true)
			check(n.Value, true)
		case *ast.IncDecStmt:
			check(n.X, true)
		case *ast.UnaryExpr:
			if n.Op == token.AND {
				check(n.X, false)
			}
		}
		return found == nil
	})
	return found
}

// foreignVar returns the variable of another package that x refers to or is a part of, or nil.
func foreignVar(info *types.Info, x ast.Expr) *ast.SelectorExpr {
	for {
		switch y := x.(type) {
		case *ast.ParenExpr:
			x = y.X
		case *ast.IndexExpr:
			x = y.X
		case *ast.SliceExpr:
			x = y.X
		case *ast.StarExpr:
			x = y.X
		case *ast.SelectorExpr:
			if v, ok := info.Uses[y.Sel].(*types.Var); ok && !v.IsField() {
				return y
			}
			x = y.X
		default:
			return nil
		}
	}
}
