package cell

import (
	"go/ast"
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/typeinfo/packages"
	"farm/internal/work/nsimport"
)

// adviseImports returns the errors with a remedy for each undefined name that an import would
// define, such as math in math.Pi.
func (c *Compiler) adviseImports(typeErrs []types.Error, info *types.Info, f *ast.File) []types.Error {
	typeErrs = sortErrors(typeErrs)
	shown := typeErrs[:min(len(typeErrs), MaxMessages)] // shares its elements with typeErrs
	for n := range ast.Preorder(f) {
		selector, ok := n.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		name, ok := selector.X.(*ast.Ident)
		if !ok || info.Uses[name] != nil {
			continue
		}
		for i, typeErr := range shown {
			if typeErr.Pos == name.Pos() && typeErr.Msg == "undefined: "+name.Name { // the type checker exports no codes
				shown[i].Msg += c.importAdvice(name.Name, selector.Sel.Name)
			}
		}
	}
	return typeErrs
}

// importAdvice returns text such as `; add import "math"` with the allowed packages that have the
// given name and member. It returns "" if there are none.
func (c *Compiler) importAdvice(name, member string) string {
	var found []string
	for _, candidate := range slices.Concat(packages.Allowed, partialPaths, packages.Gonum, []string{"farm", nsimport.Library}) {
		if path.Base(strings.TrimSuffix(candidate, "/v2")) != name {
			continue
		}
		if p, err := c.importer.Import(candidate); err == nil && p.Scope().Lookup(member) != nil {
			found = append(found, strconv.Quote(candidate))
		}
	}
	if len(found) == 0 {
		return ""
	}
	return "; add import " + strings.Join(found, " or ")
}
