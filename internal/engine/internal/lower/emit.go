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

// This file drives the rewrite of a cell (see emit). It specializes generic code, lowers and prints
// each declaration, and collects the definitions that the engine must load first.

// HostPath is the import path of the functions that engines provide to lowered code. hostName is
// its local name.
const (
	HostPath = "farm/host"
	hostName = "__host"
)

// hostCall returns the call "__host.name(args)".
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
	se := &sourceEmitter{
		Cell:            c,
		byName:          map[string]*Decl{},
		methods:         map[string][]*Decl{},
		namespacePkg:    c.Pkg,
		lowered:         map[string]*Code{},
		instanceImports: map[string]string{},
		usesInstances:   map[*Decl]bool{},
	}
	for _, d := range c.Decls {
		for _, name := range d.Names {
			se.byName[name] = d
		}
		if typeName, _, ok := strings.Cut(d.Key, "."); ok {
			se.methods[typeName] = append(se.methods[typeName], d)
		}
	}
	return se
}

// emit returns the code and the definitions of the cell.
func (se *sourceEmitter) emit() (Unit, error) {
	if err := se.refuseGenericMethods(); err != nil {
		return Unit{}, err
	}
	if err := se.specialize(); err != nil {
		return Unit{}, err
	}
	l := &lowerer{fset: se.Fset, info: se.Info, pkg: se.Pkg, imports: se.Imports, isLoaded: se.isLoaded}
	l.tagged = map[string][]types.Type{}
	l.definedFrom = findDefinitions(se.File, se.Info)
	for _, d := range se.Decls {
		if !d.Rewrite || d.isGeneric() {
			continue
		}
		if err := l.lowerDecl(d.Node); err != nil {
			return Unit{}, err
		}
		lowered := se.printDecl(l, d.Node)
		se.lowered[d.Key] = lowered
		// Later cells can reuse the code only if it needs no instances or helpers, which the cache
		// does not hold.
		if !se.usesInstances[d] && !l.uncacheable {
			se.Cache[d.Key] = lowered
		}
	}
	if err := se.lowerInstances(l); err != nil {
		return Unit{}, err
	}
	l.pinDeclaredForms()
	return se.emitStatements(l)
}

// emitStatements lowers the cell's statements and its main and init functions, and completes the
// unit.
func (se *sourceEmitter) emitStatements(l *lowerer) (unit Unit, _ error) {
	if err := l.lowerDecl(se.Stmts); err != nil {
		return Unit{}, err
	}
	se.assignSourceResult()
	endFunc := "End" // the host's function that follows the last statement
	if se.Program {
		endFunc = "EndProgram"
	}
	se.Stmts.Body.List = append(se.Stmts.Body.List, &ast.ExprStmt{X: hostCall(endFunc)})
	bodyName := fmt.Sprintf("%sbody%d", gosrc.Reserved, se.Number)
	se.Stmts.Name = ast.NewIdent(bodyName)
	body := se.print(se.Stmts)
	runOnce := ""
	for _, f := range se.RunOnce {
		if err := l.lowerDecl(f); err != nil {
			return Unit{}, err
		}
		lowered := se.print(f)
		runOnce += "\n" + lowered.code
		maps.Copy(body.imports, lowered.imports)
	}
	// The entry function tells the host about the cell's tags (the prologue), and then calls the
	// function with the statements.
	unit.Code = fmt.Sprintf("%s\n//line %s:1\nfunc %s() {\n\tdefer %s.Leave()\n\t%s%s()\n}%s",
		body.code, se.GeneratedFile, se.Func, hostName, l.prologue(len(se.methods) > 0), bodyName, runOnce)
	unit.Defs = se.sourceDefs(l, body)
	unit.Tagged = l.tagged
	return unit, nil
}

// isLoaded reports whether the engine gets a type of the package.
func (se *sourceEmitter) isLoaded(name string) bool {
	if d := se.byName[name]; d != nil {
		return d.Reached
	}
	return se.specializer == nil || slices.ContainsFunc(se.specializer.instances, func(in specializedDecl) bool { return in.key == name })
}

// printDecl returns the code of a lowered declaration that other code can refer to.
func (se *sourceEmitter) printDecl(l *lowerer, n ast.Decl) *Code {
	// A function with floating-point parameters is split in two, to keep the sign of a zero. The
	// forwarder is the part that keeps the original name (see zero.go).
	forwarder := l.moveToExactFunc(n)
	lowered := se.print(n)
	lowered.code += se.addImports(lowered.imports, forwarder)
	return lowered
}

// print returns the source of a node, with //line directives for its original positions.
func (se *sourceEmitter) print(n ast.Node) *Code {
	var b bytes.Buffer
	cfg := printer.Config{Mode: printer.SourcePos | printer.RawFormat}
	if err := cfg.Fprint(&b, se.Fset, n); err != nil {
		panic(fmt.Sprintf("lower: print: %v", err)) // the tree was generated here
	}
	// Yaegi finds an import only from code whose file has the same base name, so the directives of
	// generated nodes must name GeneratedFile.
	code := strings.ReplaceAll(b.String(), "//line "+se.Fset.Position(se.NoPos).Filename+":1\n", "//line "+se.GeneratedFile+":1\n")
	return &Code{code: code, imports: se.importsOf(n)}
}

// importsOf returns the imports that the code of a node needs: local name → path.
func (se *sourceEmitter) importsOf(n ast.Node) map[string]string {
	imports := map[string]string{}
	for name := range gosrc.Mentions(n) {
		path, isImported := se.Imports[name]
		switch {
		case isImported:
			if path != "unsafe" { // its constants have been replaced by their values
				imports[name] = path
			}
		case name == hostName:
			imports[name] = HostPath
		case reservedPath(name) != "": // a package that only generated code uses
			imports[name] = reservedPath(name)
		case !token.IsIdentifier(name): // generated source in the place of a name: see callFunc
			maps.Copy(imports, se.importsOf(gosrc.MustParseExpr(name, se.NoPos)))
		case se.specializer != nil && se.specializer.extraImports[name] != "":
			imports[name] = se.specializer.extraImports[name]
		}
	}
	return imports
}

// addImports adds to imports what the source of generated declarations needs. It returns that
// source unchanged.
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
		temp := ident(fmt.Sprintf("__value%d", i), value.Pos())
		temps = append(temps, temp)
		after = append(after, assign(ident(v.Name, value.Pos()), copyIdent(temp)))
	}
	list[len(list)-1] = &ast.AssignStmt{Lhs: temps, Tok: token.DEFINE, TokPos: value.Pos(), Rhs: []ast.Expr{value}}
	se.Stmts.Body.List = append(list, after...)
}

// sourceDefs lists the definitions that the unit needs, in loading order: imports, types, instances
// and helpers, variables, and functions. The body is the code of the cell's statements.
func (se *sourceEmitter) sourceDefs(l *lowerer, body *Code) []Def {
	imports := maps.Clone(body.imports)
	maps.Copy(imports, se.instanceImports)
	var typeDefs, funcDefs, varDefs []Def
	for _, d := range se.Decls {
		if !d.Reached || d.isGeneric() {
			continue
		}
		lowered := se.loweredCode(d)
		maps.Copy(imports, lowered.imports)
		switch n := d.Node.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil {
				funcDefs = append(funcDefs, Def{Key: d.Key, Hash: gosrc.HashOf("func", d.Source), Code: lowered.code})
			}
		case *ast.GenDecl:
			if n.Tok == token.TYPE {
				typeDefs = append(typeDefs, se.typeDef(l, d, lowered, imports))
			} else { // constants have no code, but loaded functions contain their values, so they must not change
				typeDefs = append(typeDefs, Def{Key: d.Key, Hash: gosrc.HashOf("const", d.Source)})
			}
		}
	}
	for _, v := range slices.Concat(se.Vars, se.Out) {
		typeText := se.loweredType(v)
		for name := range mentionsInType(typeText) {
			if path, ok := se.Imports[name]; ok {
				imports[name] = path
			} else if se.specializer != nil && se.specializer.extraImports[name] != "" {
				imports[name] = se.specializer.extraImports[name]
			}
		}
		varDefs = append(varDefs, Def{Key: v.Name, Hash: gosrc.HashOf("var", v.Expr), Code: "var " + v.Name + " " + typeText})
	}
	for _, helper := range l.helpers {
		se.addImports(imports, helper.Code)
	}
	generated := slices.Concat(se.instances, l.helpers)
	var importDefs []Def
	for _, n := range slices.Sorted(maps.Keys(imports)) {
		importDefs = append(importDefs, Def{Key: n, Hash: gosrc.HashOf("import", imports[n]), ImportPath: imports[n]})
	}
	return slices.Concat(importDefs, typeDefs, generated, varDefs, funcDefs)
}

// loweredCode returns a declaration after lowering.
func (se *sourceEmitter) loweredCode(d *Decl) *Code {
	if lowered := se.lowered[d.Key]; lowered != nil {
		return lowered
	}
	return se.Cache[d.Key]
}

// lowerInstances lowers the instances of generic declarations.
func (se *sourceEmitter) lowerInstances(l *lowerer) error {
	if se.specializer == nil {
		return nil
	}
	for _, instance := range se.specializer.instances {
		var code []string
		imports := map[string]string{}
		for _, n := range instance.nodes {
			if err := l.lowerDecl(n); err != nil {
				return err
			}
			lowered := se.printDecl(l, n)
			code = append(code, lowered.code)
			maps.Copy(imports, lowered.imports)
		}
		// A recursive struct needs a variable of its type right after its declaration, and some
		// promoted methods need a method that forwards to them.
		code[0] += l.firstUses(instance.key)
		code = append(code, se.addImports(imports, l.forwarders(instance.key)))
		se.instances = append(se.instances, Def{Key: instance.key, Hash: instance.hash, Code: strings.Join(code, "\n")})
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
func (se *sourceEmitter) typeDef(l *lowerer, d *Decl, lowered *Code, imports map[string]string) Def {
	hashParts, code := []string{"type", d.Source}, []string{lowered.code + l.firstUses(d.Names...)}
	for _, name := range d.Names {
		for _, method := range se.methods[name] {
			methodCode := se.loweredCode(method)
			hashParts = append(hashParts, method.Source)
			code = append(code, methodCode.code)
			maps.Copy(imports, methodCode.imports)
		}
		code = append(code, se.addImports(imports, l.forwarders(name)))
	}
	return Def{Key: d.Key, Hash: gosrc.HashOf(hashParts...), Code: strings.Join(code, "\n")}
}

// mentionsInType returns the identifiers in the source of a type.
func mentionsInType(expr string) map[string]bool {
	x, err := parser.ParseExpr(expr)
	if err != nil {
		return nil
	}
	return gosrc.Mentions(x)
}
