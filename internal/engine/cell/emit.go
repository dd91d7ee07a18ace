package cell

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/internal/lower"
)

// Def is a definition for an engine: a function, a type with its methods, a group of constants, a
// variable or an import. Definitions with the same key and hash are equal, so an engine loads them
// once.
type Def struct {
	Key        string
	Hash       Hash
	ImportPath string // path of an import; its local name is Key
	Code       string // Go source, rewritten for yaegi; empty for an import

	// The vm uses the following fields instead of Code. It needs no definitions of imports.
	Names    []string // top-level names that the definition declares
	Declares []string // Names and the methods, as "T.M"
	Trees    []ast.Decl
	Imports  map[string]string // imports of Trees: local name → path
}

// HostPath is the import path of the functions that engines provide to lowered code.
const HostPath = lower.HostPath

// emit is the last pass of the compiler. It returns the unit in the form that the engine needs.
func (cc *checkedCell) emit() (*Unit, error) {
	u := &Unit{Number: cc.number, Func: fmt.Sprintf("%s%d", cellFuncName, cc.number),
		Before: cc.before, Env: cc.after, New: cc.newVars, Vars: cc.touchedVars()}
	cc.addResult(u)
	if cc.c.target == VM {
		cc.emitTrees(u)
		return u, nil
	}
	return u, cc.emitSource(u)
}

// touchedVars lists the variables that the unit may use.
func (cc *checkedCell) touchedVars() (out []Var) {
	for _, n := range slices.Sorted(maps.Keys(cc.reachable.vars)) {
		out = append(out, Var{Name: n, Type: cc.pkg.Scope().Lookup(n).Type(), Expr: cc.after.Vars[n]})
	}
	return out
}

// addResult adds the type of the result and the variables for it to the unit.
func (cc *checkedCell) addResult(u *Unit) {
	if cc.trailing == nil || cc.isPrintCall() { // trailing is the final expression
		return
	}
	tv := cc.info.Types[cc.trailing]
	if tv.Type == nil || tv.IsVoid() {
		return
	}
	ts := []types.Type{tv.Type}
	if t, ok := tv.Type.(*types.Tuple); ok {
		ts = ts[:0]
		for v := range t.Variables() {
			ts = append(ts, v.Type())
		}
	}
	if len(ts) == 0 {
		return
	}
	show := func(p *types.Package) string {
		if p == cc.pkg {
			return ""
		}
		return p.Name()
	}
	var names []string
	imports := maps.Clone(cc.after.Imports)
	if len(cc.c.importer.importedNamespaces) > 0 { // their variables can have types of any package
		cc.resultImports = imports
	}
	for i, t := range ts {
		t = types.Default(t)
		names = append(names, gosrc.TypeString(t, show))
		// typeExpr adds the imports that the type needs to the map.
		expr, err := typeExpr(t, cc.pkg, cc.after, imports)
		// The result is opaque if its type cannot be written, or needs an import that the namespace
		// lacks.
		if err != nil || cc.resultImports == nil && len(imports) != len(cc.after.Imports) {
			u.Opaque = true
		}
		u.Out = append(u.Out, Var{Name: fmt.Sprintf("__out%d_%d", u.Number, i), Type: t, Expr: expr})
	}
	u.Result = strings.Join(names, ", ")
	if len(names) > 1 {
		u.Result = "(" + u.Result + ")"
	}
	if u.Opaque {
		u.Out = nil
	}
}

// isPrintCall reports whether the final expression calls a print function of fmt. Its byte count is
// no useful result.
func (cc *checkedCell) isPrintCall() bool {
	call, ok := ast.Unparen(cc.trailing).(*ast.CallExpr)
	if !ok {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	o := cc.info.Uses[sel.Sel]
	return o != nil && o.Pkg() != nil && o.Pkg().Path() == "fmt" && (strings.HasPrefix(o.Name(), "Print") || strings.HasPrefix(o.Name(), "Fprint"))
}
