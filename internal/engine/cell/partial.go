package cell

import (
	"embed"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"runtime"
	"slices"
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
func isPartial(p *types.Package) bool { return slices.Contains(partialPackages(), p) }

// checkHiddenMembers returns an error for the first use of a member that cells do not see, or nil.
// The type checker reports such a member as undefined; this error gives the true reason.
func (c *Compiler) checkHiddenMembers(info *types.Info, f *ast.File) error {
	var first *NotAllowedError
	var firstPos token.Pos
	ast.Inspect(f, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok || (first != nil && sel.Sel.Pos() >= firstPos) {
			return true
		}
		what, why := explainHiddenMember(info, sel)
		if why != "" {
			firstPos = sel.Sel.Pos()
			first = &NotAllowedError{What: what, Why: why, Pos: c.positionText(firstPos)}
		}
		return true
	})
	if first == nil {
		return nil
	}
	return first
}

// explainHiddenMember returns the full name of the member that a selector lacks, and the reason why
// cells do not see it. The reason is "" if the member exists or is simply undefined.
func explainHiddenMember(info *types.Info, sel *ast.SelectorExpr) (what, why string) {
	if id, ok := sel.X.(*ast.Ident); ok {
		if p, ok := info.Uses[id].(*types.PkgName); ok {
			if p.Imported().Scope().Lookup(sel.Sel.Name) != nil {
				return "", ""
			}
			what = p.Imported().Path() + "." + sel.Sel.Name
			return what, whyHidden(p.Imported(), sel.Sel.Name)
		}
	}
	// The selector names a field or a method.
	t := info.TypeOf(sel.X)
	if t == nil {
		return "", ""
	}
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	named, ok := types.Unalias(t).(*types.Named)
	if !ok || named.Obj().Pkg() == nil {
		return "", ""
	}
	if o, _, _ := types.LookupFieldOrMethod(named, true, named.Obj().Pkg(), sel.Sel.Name); o != nil && o.Exported() {
		return "", ""
	}
	name := named.Obj().Name() + "." + sel.Sel.Name
	return named.Obj().Pkg().Path() + "." + name, whyHidden(named.Obj().Pkg(), name)
}

// findForeignVarChange returns the first assignment to a variable of another package, or nil. Such
// a variable belongs to the whole process, which also runs other cells. The variables of gonum are
// lookup tables, so assignments to their elements count too. Taking the address counts for gonum
// and for partial packages, because code could assign through the pointer.
func findForeignVarChange(info *types.Info, file *ast.File) *ast.SelectorExpr {
	var found *ast.SelectorExpr
	const assigned, addressed = true, false
	check := func(operand ast.Expr, isAssigned bool) {
		variable := foreignVar(info, operand)
		if variable == nil || found != nil {
			return
		}
		pkg := info.Uses[variable.Sel].Pkg()
		if pkg == nil || pkg.Path() == "main" { // cells may change the variables of namespaces
			return
		}
		isWholeVar := variable == ast.Unparen(operand)
		if packages.IsGonum(pkg.Path()) || (isWholeVar && (isAssigned || isPartial(pkg))) {
			found = variable
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, x := range n.Lhs {
				check(x, assigned)
			}
		case *ast.RangeStmt:
			check(n.Key, assigned)
			check(n.Value, assigned)
		case *ast.IncDecStmt:
			check(n.X, assigned)
		case *ast.UnaryExpr:
			if n.Op == token.AND {
				check(n.X, addressed)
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
