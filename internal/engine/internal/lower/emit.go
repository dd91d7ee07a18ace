package lower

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

	"farm/internal/engine/internal/gosrc"
)

// HostPath is the import path of the functions that engines provide to lowered code. hostName is
// its local name.
const (
	HostPath = "farm/host"
	hostName = "__host"
)

func hostCall(name string, args ...ast.Expr) *ast.CallExpr {
	return &ast.CallExpr{Fun: &ast.SelectorExpr{X: ast.NewIdent(hostName), Sel: ast.NewIdent(name)}, Args: args}
}

func isHostCall(call *ast.CallExpr) bool {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	id, ok := sel.X.(*ast.Ident)
	return ok && id.Name == hostName
}

// sourceEmitter produces source code for yaegi from one cell. Specialization replaces the trees,
// Pkg and Info of its copy of the cell.
type sourceEmitter struct {
	Cell
	byName       map[string]*Decl   // by declared name
	methods      map[string][]*Decl // by type name
	namespacePkg *types.Package     // package before specialization; it defines the namespace's types
	lowered      map[string]*Code   // lowered declarations of this compilation, by key

	specializer     *specializer      // set if the cell uses generic code
	instances       []Def             // instances of generic declarations
	instanceImports map[string]string // imports of instances
	usesInstances   map[*Decl]bool    // declarations whose lowered form uses instances
}

func newSourceEmitter(c Cell) *sourceEmitter {
	se := &sourceEmitter{Cell: c, byName: map[string]*Decl{}, methods: map[string][]*Decl{}, namespacePkg: c.Pkg,
		lowered: map[string]*Code{}, instanceImports: map[string]string{}, usesInstances: map[*Decl]bool{}}
	for _, d := range c.Decls {
		for _, n := range d.Names {
			se.byName[n] = d
		}
		if t, _, ok := strings.Cut(d.Key, "."); ok {
			se.methods[t] = append(se.methods[t], d)
		}
	}
	return se
}

// emit returns the code and the definitions of the cell.
func (se *sourceEmitter) emit() (u Unit, _ error) {
	if err := se.refuseGenericMethods(); err != nil {
		return Unit{}, err
	}
	if err := se.specialize(); err != nil {
		return Unit{}, err
	}
	lw := &lowerer{fset: se.Fset, info: se.Info, pkg: se.Pkg, imports: se.Imports, isLoaded: se.isLoaded}
	lw.tagged, lw.definedFrom = map[string][]types.Type{}, findDefinitions(se.File, se.Info)
	for _, d := range se.Decls {
		if !d.Rewrite || d.isGeneric() {
			continue
		}
		if err := lw.lowerDecl(d.Node); err != nil {
			return Unit{}, err
		}
		ed := se.printDecl(lw, d.Node)
		se.lowered[d.Key] = ed
		// Later cells can reuse the code only if it needs no instances or helpers, which the cache
		// does not hold.
		if !se.usesInstances[d] && !lw.usesHelpers {
			se.Cache[d.Key] = ed
		}
	}
	if err := se.lowerInstances(lw); err != nil {
		return Unit{}, err
	}
	lw.pinDeclaredForms()
	if err := lw.lowerDecl(se.Stmts); err != nil {
		return Unit{}, err
	}
	se.assignSourceResult()
	end := "End"
	if se.Program {
		end = "EndProgram"
	}
	se.Stmts.Body.List = append(se.Stmts.Body.List, &ast.ExprStmt{X: hostCall(end)})
	body := fmt.Sprintf("%sbody%d", gosrc.Reserved, se.Number)
	se.Stmts.Name = ast.NewIdent(body)
	fn := se.print(se.Stmts)
	once := ""
	for _, f := range se.RunOnce {
		if err := lw.lowerDecl(f); err != nil {
			return Unit{}, err
		}
		ed := se.print(f)
		once += "\n" + ed.code
		maps.Copy(fn.imports, ed.imports)
	}
	// The entry function tells the host about the cell's tags (the prologue), and then calls the
	// function with the statements.
	u.Code = fmt.Sprintf("%s\n//line %s:1\nfunc %s() {\n\tdefer %s.Leave()\n\t%s%s()\n}%s",
		fn.code, se.GeneratedFile, se.Func, hostName, lw.prologue(len(se.methods) > 0), body, once)
	u.Defs, u.Tagged = se.sourceDefs(lw, fn), lw.tagged
	return u, nil
}

// isLoaded reports whether the engine gets a type of the package.
func (se *sourceEmitter) isLoaded(name string) bool {
	if d := se.byName[name]; d != nil {
		return d.Reached
	}
	return se.specializer == nil || slices.ContainsFunc(se.specializer.instances, func(in specializedDecl) bool { return in.key == name })
}

// printDecl returns the code of a lowered declaration that other code can refer to.
func (se *sourceEmitter) printDecl(lw *lowerer, n ast.Decl) *Code {
	// A function with floating-point parameters is split in two, to keep the sign of a zero. first
	// is the source of the part that keeps the original name.
	first := lw.moveToExactFunc(n)
	ed := se.print(n)
	ed.code += se.addImports(ed.imports, first)
	return ed
}

func (se *sourceEmitter) print(n ast.Node) *Code {
	var b bytes.Buffer
	cfg := printer.Config{Mode: printer.SourcePos | printer.RawFormat}
	if err := cfg.Fprint(&b, se.Fset, n); err != nil {
		panic(fmt.Sprintf("lower: print: %v", err)) // the tree was generated here
	}
	// Yaegi finds an import only from code whose file has the same base name, which the file of
	// generated nodes lacks.
	code := strings.ReplaceAll(b.String(), "//line "+se.Fset.Position(se.NoPos).Filename+":1\n", "//line "+se.GeneratedFile+":1\n")
	return &Code{code: code, imports: se.importsOf(n)}
}

func (se *sourceEmitter) importsOf(n ast.Node) map[string]string {
	out := map[string]string{}
	for m := range gosrc.Mentions(n) {
		if p, ok := se.Imports[m]; ok {
			if p != "unsafe" { // its constants have been replaced by their values
				out[m] = p
			}
		} else if m == hostName {
			out[m] = HostPath
		} else if p := reservedPath(m); p != "" { // a package that only generated code uses
			out[m] = p
		} else if !token.IsIdentifier(m) { // generated source in the place of a name
			maps.Copy(out, se.importsOf(gosrc.MustParseExpr(m, se.NoPos)))
		} else if se.specializer != nil && se.specializer.extraImports[m] != "" {
			out[m] = se.specializer.extraImports[m]
		}
	}
	return out
}

// addImports adds the imports that generated declarations need, and returns their code.
func (se *sourceEmitter) addImports(imports map[string]string, code string) string {
	file, err := parser.ParseFile(token.NewFileSet(), "", "package main\n"+code, parser.SkipObjectResolution)
	if err == nil { // otherwise the engine reports the error
		maps.Copy(imports, se.importsOf(file))
	}
	return code
}

// assignSourceResult replaces the last statement by an assignment to the result variables. It goes
// through temporary variables, because yaegi would write a call's result into the variable too
// early.
func (se *sourceEmitter) assignSourceResult() {
	list := se.Stmts.Body.List
	if len(se.Out) == 0 || len(list) == 0 {
		return
	}
	value := gosrc.ValueOf(list[len(list)-1])
	var temps []ast.Expr
	var after []ast.Stmt
	for i, v := range se.Out {
		t := ident(fmt.Sprintf("__value%d", i), value.Pos())
		temps = append(temps, t)
		after = append(after, assign(ident(v.Name, value.Pos()), copyIdent(t)))
	}
	list[len(list)-1] = &ast.AssignStmt{Lhs: temps, Tok: token.DEFINE, TokPos: value.Pos(), Rhs: []ast.Expr{value}}
	se.Stmts.Body.List = append(list, after...)
}

// sourceDefs lists the definitions that the unit needs: the declarations that it reaches, and its
// variables.
func (se *sourceEmitter) sourceDefs(lw *lowerer, fn *Code) []Def {
	imports := maps.Clone(fn.imports)
	maps.Copy(imports, se.instanceImports)
	var types, funcs, vars []Def
	for _, d := range se.Decls {
		if !d.Reached || d.isGeneric() {
			continue
		}
		ed := se.loweredCode(d)
		maps.Copy(imports, ed.imports)
		switch n := d.Node.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil {
				funcs = append(funcs, Def{Key: d.Key, Hash: gosrc.HashOf("func", d.Source), Code: ed.code})
			}
		case *ast.GenDecl:
			if n.Tok == token.TYPE {
				types = append(types, se.typeDef(lw, d, ed, imports))
			} else { // constants have no code, but loaded functions contain their values, so they must not change
				types = append(types, Def{Key: d.Key, Hash: gosrc.HashOf("const", d.Source)})
			}
		}
	}
	for _, v := range slices.Concat(se.Vars, se.Out) {
		t := se.loweredType(v)
		for m := range mentionsInType(t) {
			if p, ok := se.Imports[m]; ok {
				imports[m] = p
			} else if se.specializer != nil && se.specializer.extraImports[m] != "" {
				imports[m] = se.specializer.extraImports[m]
			}
		}
		vars = append(vars, Def{Key: v.Name, Hash: gosrc.HashOf("var", v.Expr), Code: "var " + v.Name + " " + t})
	}
	for _, h := range lw.helpers {
		se.addImports(imports, h.Code)
	}
	instances := slices.Concat(se.instances, lw.helpers)
	var out []Def
	for _, n := range slices.Sorted(maps.Keys(imports)) {
		out = append(out, Def{Key: n, Hash: gosrc.HashOf("import", imports[n]), ImportPath: imports[n]})
	}
	return slices.Concat(out, types, instances, vars, funcs)
}

// loweredCode returns a declaration after lowering.
func (se *sourceEmitter) loweredCode(d *Decl) *Code {
	if ed := se.lowered[d.Key]; ed != nil {
		return ed
	}
	return se.Cache[d.Key]
}

// lowerInstances lowers the instances of generic declarations.
func (se *sourceEmitter) lowerInstances(lw *lowerer) error {
	if se.specializer == nil {
		return nil
	}
	for _, in := range se.specializer.instances {
		var code []string
		imports := map[string]string{}
		for _, n := range in.nodes {
			if err := lw.lowerDecl(n); err != nil {
				return err
			}
			ed := se.printDecl(lw, n)
			code = append(code, ed.code)
			maps.Copy(imports, ed.imports)
		}
		// A recursive struct needs a variable of its type right after its declaration, and some
		// promoted methods need a method that forwards to them.
		code[0] += lw.firstUses(in.key)
		code = append(code, se.addImports(imports, lw.forwarders(in.key)))
		se.instances = append(se.instances, Def{Key: in.key, Hash: in.hash, Code: strings.Join(code, "\n")})
		maps.Copy(se.instanceImports, imports)
	}
	return nil
}

// loweredType returns the source of a variable's type with instances instead of generic types.
func (se *sourceEmitter) loweredType(v Var) string {
	if se.specializer == nil {
		return v.Expr
	}
	return se.specializer.typeSource(v.Type, &sourceScope{pkg: se.namespacePkg})
}

// typeDef returns the definition of a type with all its methods, because yaegi cannot add methods
// later.
func (se *sourceEmitter) typeDef(lw *lowerer, d *Decl, ed *Code, imports map[string]string) Def {
	parts, code := []string{"type", d.Source}, []string{ed.code + lw.firstUses(d.Names...)}
	for _, n := range d.Names {
		for _, m := range se.methods[n] {
			md := se.loweredCode(m)
			parts = append(parts, m.Source)
			code = append(code, md.code)
			maps.Copy(imports, md.imports)
		}
		code = append(code, se.addImports(imports, lw.forwarders(n)))
	}
	return Def{Key: d.Key, Hash: gosrc.HashOf(parts...), Code: strings.Join(code, "\n")}
}

func mentionsInType(expr string) map[string]bool {
	x, err := parser.ParseExpr(expr)
	if err != nil {
		return nil
	}
	return gosrc.Mentions(x)
}
