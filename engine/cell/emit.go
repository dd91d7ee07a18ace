package cell

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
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

// engineDecl is a declaration after lowering. The vm needs none, so its code is empty there.
type engineDecl struct {
	code    string
	imports map[string]string
}

// HostPath is the import path of the functions that engines provide to lowered code. hostName is
// its local name.
const (
	HostPath = "farm/host"
	hostName = "__host"
)

func hostCall(name string, args ...ast.Expr) *ast.CallExpr {
	return &ast.CallExpr{Fun: &ast.SelectorExpr{X: ast.NewIdent(hostName), Sel: ast.NewIdent(name)}, Args: args}
}

func mustParse(fset *token.FileSet, name, src string) []*ast.File {
	f, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	if err != nil {
		panic(err) // the source is a constant
	}
	return []*ast.File{f}
}

// emit is the last pass of the compiler. It returns the unit in the form that the engine needs.
func (cc *checkedCell) emit() (*Unit, error) {
	u := &Unit{Number: cc.number, Func: fmt.Sprintf("%s%d", cellFuncName, cc.number),
		Before: cc.before, Env: cc.after, New: cc.newVars, Vars: cc.touchedVars()}
	cc.addResult(u)
	if cc.c.target == VM {
		cc.emitTrees(u)
		return u, nil
	}
	se := &sourceEmitter{checkedCell: *cc, unit: u, namespacePkg: cc.pkg,
		lowered: map[string]*engineDecl{}, instanceImports: map[string]string{}, usesInstances: map[*Decl]bool{}}
	return u, se.emit()
}

// sourceEmitter produces source code for yaegi.
type sourceEmitter struct {
	checkedCell
	unit         *Unit
	namespacePkg *types.Package         // package before specialization; it defines the namespace's types
	lowered      map[string]*engineDecl // lowered declarations of this compilation, by key

	mono            *specializer      // set if the cell uses generic code
	instances       []Def             // instances of generic declarations
	instanceImports map[string]string // imports of instances
	usesInstances   map[*Decl]bool    // declarations whose lowered form uses instances
}

// emit adds the code and the definitions to the unit.
func (se *sourceEmitter) emit() error {
	if err := se.specialize(); err != nil {
		return err
	}
	u := se.unit
	lw := &lowerer{compiler: se.c, info: se.info, pkg: se.pkg, isLoaded: func(name string) bool {
		d := se.after.Find(name)
		return d == nil || se.reachable.decls[d] // instances of generic types are always loaded
	}}
	for _, d := range se.after.Decls {
		n := se.nodesToLower[d]
		if n == nil || d.isGeneric() {
			continue
		}
		if err := lw.lowerDecl(n); err != nil {
			return err
		}
		ed := se.print(n)
		se.lowered[d.Key] = ed
		if !se.usesInstances[d] && !lw.usesHelpers {
			se.after.lowered[d.Key] = ed
		}
	}
	if err := se.lowerInstances(lw); err != nil {
		return err
	}
	if err := lw.lowerDecl(se.cellFunc); err != nil {
		return err
	}
	se.assignSourceResult()
	end := "End"
	if se.program != nil {
		end = "EndProgram"
	}
	se.cellFunc.Body.List = append(se.cellFunc.Body.List, &ast.ExprStmt{X: hostCall(end)})
	body := fmt.Sprintf("%sbody%d", Reserved, u.Number)
	se.cellFunc.Name = ast.NewIdent(body)
	fn := se.print(se.cellFunc)
	u.Code = fmt.Sprintf("%s\n//line %s/%s:1\nfunc %s() {\n\tdefer %s.Leave()\n\t%s()\n}", fn.code, GeneratedDir, BaseFile, u.Func, hostName, body)
	for _, f := range se.runOnce {
		if err := lw.lowerDecl(f); err != nil {
			return err
		}
		ed := se.print(f)
		u.Code += "\n" + ed.code
		maps.Copy(fn.imports, ed.imports)
	}
	if len(se.replaced)+len(se.changedVars) == 0 {
		for _, d := range se.before.Decls {
			if ed := se.after.lowered[d.Key]; ed != nil {
				se.before.lowered[d.Key] = ed // both namespaces contain the same declaration
			}
		}
	}
	u.Defs = se.sourceDefs(lw, fn)
	return nil
}

func (se *sourceEmitter) print(n ast.Node) *engineDecl {
	var b bytes.Buffer
	cfg := printer.Config{Mode: printer.SourcePos | printer.RawFormat}
	if err := cfg.Fprint(&b, se.c.fset, n); err != nil {
		panic(fmt.Sprintf("cell: print: %v", err)) // the tree was generated here
	}
	return &engineDecl{code: b.String(), imports: se.importsOf(n)}
}

func (se *sourceEmitter) importsOf(n ast.Node) map[string]string {
	out := map[string]string{}
	for m := range mentions(n) {
		if p, ok := se.after.Imports[m]; ok {
			if p != "unsafe" { // its constants have been replaced by their values
				out[m] = p
			}
		} else if m == hostName {
			out[m] = HostPath
		} else if se.mono != nil && se.mono.extraImports[m] != "" {
			out[m] = se.mono.extraImports[m]
		}
	}
	return out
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
	if cc.trailing == nil || cc.isPrintCall() {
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
	if len(cc.c.importer.guests) > 0 { // their variables can have types of any package
		cc.resultImports = imports
	}
	for i, t := range ts {
		t = types.Default(t)
		names = append(names, typeString(t, show))
		expr, err := typeExpr(t, cc.pkg, cc.after, imports)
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

// assignSourceResult replaces the last statement by an assignment to the result variables. It uses
// temporary variables for the reason that assignThroughTemps explains.
func (se *sourceEmitter) assignSourceResult() {
	list := se.cellFunc.Body.List
	if len(se.unit.Out) == 0 || len(list) == 0 {
		return
	}
	var value ast.Expr
	switch s := list[len(list)-1].(type) {
	case *ast.ExprStmt:
		value = s.X
	case *ast.AssignStmt:
		value = s.Rhs[0]
	}
	var temps []ast.Expr
	var after []ast.Stmt
	for i, v := range se.unit.Out {
		t := ident(fmt.Sprintf("__value%d", i), value.Pos())
		temps = append(temps, t)
		after = append(after, assign(ident(v.Name, value.Pos()), copyIdent(t)))
	}
	list[len(list)-1] = &ast.AssignStmt{Lhs: temps, Tok: token.DEFINE, TokPos: value.Pos(), Rhs: []ast.Expr{value}}
	se.cellFunc.Body.List = append(list, after...)
}

// sourceDefs lists the definitions that the unit needs: the declarations that it reaches, and its
// variables.
func (se *sourceEmitter) sourceDefs(lw *lowerer, fn *engineDecl) []Def {
	imports := maps.Clone(fn.imports)
	maps.Copy(imports, se.instanceImports)
	var types, funcs, vars []Def
	for _, d := range se.after.Decls {
		if !se.reachable.decls[d] || d.isGeneric() {
			continue
		}
		ed := se.loweredCode(d)
		maps.Copy(imports, ed.imports)
		switch d.Kind {
		case KindConst: // no code, but loaded functions contain its values, so they must not change
			types = append(types, Def{Key: d.Key, Hash: hashOf("const", d.Source)})
		case KindFunc:
			funcs = append(funcs, Def{Key: d.Key, Hash: hashOf("func", d.Source), Code: ed.code})
		case KindType:
			types = append(types, se.typeDef(d, ed, imports))
		}
	}
	for _, v := range slices.Concat(se.unit.Vars, se.unit.Out) {
		t := se.loweredType(v)
		for m := range mentionsInType(t) {
			if p, ok := se.after.Imports[m]; ok {
				imports[m] = p
			} else if se.mono != nil && se.mono.extraImports[m] != "" {
				imports[m] = se.mono.extraImports[m]
			}
		}
		vars = append(vars, Def{Key: v.Name, Hash: hashOf("var", v.Expr), Code: "var " + v.Name + " " + t})
	}
	instances := slices.Concat(se.instances, lw.helpers)
	var out []Def
	for _, n := range slices.Sorted(maps.Keys(imports)) {
		out = append(out, Def{Key: n, Hash: hashOf("import", imports[n]), ImportPath: imports[n]})
	}
	return slices.Concat(out, types, instances, vars, funcs)
}

// loweredCode returns a declaration after lowering.
func (se *sourceEmitter) loweredCode(d *Decl) *engineDecl {
	if ed := se.lowered[d.Key]; ed != nil {
		return ed
	}
	return se.after.lowered[d.Key]
}

// lowerInstances lowers the instances of generic declarations.
func (se *sourceEmitter) lowerInstances(lw *lowerer) error {
	if se.mono == nil {
		return nil
	}
	for _, in := range se.mono.instances {
		var code []string
		imports := map[string]string{}
		for _, n := range in.nodes {
			if err := lw.lowerDecl(n); err != nil {
				return err
			}
			ed := se.print(n)
			code = append(code, ed.code)
			maps.Copy(imports, ed.imports)
		}
		se.instances = append(se.instances, Def{Key: in.key, Hash: in.hash, Code: strings.Join(code, "\n")})
		maps.Copy(se.instanceImports, imports)
	}
	return nil
}

// loweredType returns the source of a variable's type with instances instead of generic types.
func (se *sourceEmitter) loweredType(v Var) string {
	if se.mono == nil {
		return v.Expr
	}
	return se.mono.typeSource(v.Type, &sourceScope{pkg: se.namespacePkg})
}

func mentionsInType(expr string) map[string]bool {
	x, err := parser.ParseExpr(expr)
	if err != nil {
		return nil
	}
	return mentions(x)
}

// typeDef returns the definition of a type with all its methods, because yaegi cannot add methods
// later.
func (se *sourceEmitter) typeDef(d *Decl, ed *engineDecl, imports map[string]string) Def {
	parts, code := []string{"type", d.Source}, []string{ed.code}
	for _, n := range d.names {
		for _, m := range se.after.methods[n] {
			md := se.loweredCode(m)
			parts = append(parts, m.Source)
			code = append(code, md.code)
			maps.Copy(imports, md.imports)
		}
	}
	return Def{Key: d.Key, Hash: hashOf(parts...), Code: strings.Join(code, "\n")}
}
