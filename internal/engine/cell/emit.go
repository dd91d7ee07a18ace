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
	if cc.compiler.target == VM {
		cc.emitTrees(u)
		return u, nil
	}
	return u, cc.emitSource(u)
}

// touchedVars lists the variables that the unit may use.
func (cc *checkedCell) touchedVars() (out []Var) {
	for _, name := range slices.Sorted(maps.Keys(cc.reachable.vars)) {
		out = append(out, Var{Name: name, Type: cc.pkg.Scope().Lookup(name).Type(), Expr: cc.after.Vars[name]})
	}
	return out
}

// addResult sets the fields of the unit that describe the value of the final expression: Result,
// Out and Opaque.
func (cc *checkedCell) addResult(u *Unit) {
	resultTypes := cc.resultTypes()
	if len(resultTypes) == 0 {
		return
	}
	qualifier := func(p *types.Package) string {
		if p == cc.pkg {
			return ""
		}
		return p.Name()
	}
	// typeExpr adds the imports that a type needs to this map. The result may need more imports
	// than the namespace has only if the cell imports namespaces, whose variables can have types of
	// any package.
	imports := maps.Clone(cc.after.Imports)
	if len(cc.compiler.importer.importedNamespaces) > 0 {
		cc.resultImports = imports
	}
	var typeNames []string
	for i, t := range resultTypes {
		t = types.Default(t)
		typeNames = append(typeNames, gosrc.TypeString(t, qualifier))
		expr, err := typeExpr(t, cc.pkg, cc.after, imports)
		lacksImport := cc.resultImports == nil && len(imports) != len(cc.after.Imports)
		if err != nil || lacksImport {
			u.Opaque = true
		}
		u.Out = append(u.Out, Var{Name: fmt.Sprintf("__out%d_%d", u.Number, i), Type: t, Expr: expr})
	}
	u.Result = strings.Join(typeNames, ", ")
	if len(typeNames) > 1 {
		u.Result = "(" + u.Result + ")"
	}
	if u.Opaque {
		u.Out = nil
	}
}

// resultTypes returns the types of the cell's results, or nil if it has none.
func (cc *checkedCell) resultTypes() (results []types.Type) {
	if cc.finalExpr == nil || cc.isPrintCall() {
		return nil
	}
	tv := cc.info.Types[cc.finalExpr]
	if tv.Type == nil || tv.IsVoid() {
		return nil
	}
	tuple, ok := tv.Type.(*types.Tuple)
	if !ok {
		return []types.Type{tv.Type}
	}
	for v := range tuple.Variables() {
		results = append(results, v.Type())
	}
	return results
}

// isPrintCall reports whether the final expression calls a print function of fmt. Its byte count is
// no useful result.
func (cc *checkedCell) isPrintCall() bool {
	call, ok := ast.Unparen(cc.finalExpr).(*ast.CallExpr)
	if !ok {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	o := cc.info.Uses[sel.Sel]
	inFmt := o != nil && o.Pkg() != nil && o.Pkg().Path() == "fmt"
	return inFmt && (strings.HasPrefix(o.Name(), "Print") || strings.HasPrefix(o.Name(), "Fprint"))
}
