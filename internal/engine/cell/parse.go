package cell

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/typeinfo"
	"farm/internal/work/nsimport"
)

// parsedCell is a cell after parsing.
type parsedCell struct {
	c           *Compiler
	number      int      // number of the unit
	before      *Env     // namespace before the cell
	alsoTouched []string // variables that count as used even if the cell does not mention them
	replacing   bool     // as in a notebook, it may remove declarations that no longer fit

	imports  map[string]string // local name → path
	vars     map[string]string // name → type expression
	kept     []*Decl           // declarations that the cell leaves unchanged
	added    []*Decl           // new or changed declarations of the cell
	replaced map[string]bool   // names that declarations of the cell redefine

	namespaceImports map[string]*ast.ImportSpec // the cell's imports of namespaces, by local name

	stmts        []ast.Stmt            // top-level statements
	trailing     ast.Expr              // final expression, or nil
	topVars      []string              // variables that top-level statements define, in order
	topVarIdents map[string]*ast.Ident // last definition of each of topVars

	program *program               // set if the cell is a whole program
	runOnce []*ast.FuncDecl        // main and init functions, which run once and are not kept
	sources map[*token.File]string // source text of parsed files, to quote function literals
}

func (c *Compiler) newParsedCell(env *Env, alsoTouched []string) *parsedCell {
	return &parsedCell{c: c, number: c.startUnit(), before: env, alsoTouched: alsoTouched,
		imports: maps.Clone(env.Imports), vars: maps.Clone(env.Vars),
		replaced: map[string]bool{}, topVarIdents: map[string]*ast.Ident{}, namespaceImports: map[string]*ast.ImportSpec{}}
}

// parseCell is the first pass of the compiler.
func (pc *parsedCell) parseCell(src string) error {
	if err := pc.parse(src); err != nil {
		return err
	}
	return cmp.Or(pc.checkRenamedImportedNamespaces(), pc.findTopVars())
}

// parse splits the cell and parses its parts.
func (pc *parsedCell) parse(src string) error {
	pieces, err := splitCell(src)
	if err != nil {
		return err
	}
	prog, err := pc.parseProgram(src)
	if err != nil {
		return err
	}
	if err := pc.parseImports(pieces); err != nil {
		return err
	}
	if prog != nil {
		return pc.addProgram(prog, pieces)
	}
	decls := slices.DeleteFunc(slices.Clone(pieces), func(p piece) bool { return p.kind != declPiece })
	if err := pc.parseDecls(decls); err != nil {
		return err
	}
	return pc.parseStmts(pieces)
}

// parseFile parses one piece of the cell as a file. Blank lines in front keep each line at its
// number, because the printer uses line numbers. A line directive sets the column of the first
// line.
func (c *Compiler) parseFile(p piece) (*ast.File, error) {
	text := fmt.Sprintf("package main;%s/*line :%d:%d*/%s\n", strings.Repeat("\n", p.line-1), p.line, p.col, p.src)
	f, err := parser.ParseFile(c.fset, c.cellFile(), text, parser.SkipObjectResolution)
	var list scanner.ErrorList
	if errors.As(err, &list) {
		return nil, syntaxErrors(moveErrorsBeforeEnd(p.end(), list))
	}
	return f, err
}

func (pc *parsedCell) addImport(is *ast.ImportSpec) error {
	pkg, err := pc.resolveImport(is)
	if err != nil {
		return err
	}
	path, _ := strconv.Unquote(is.Path.Value)
	name, imported := strings.CutPrefix(path, nsimport.Prefix) // imported: it is a namespace
	if !imported {
		name = pkg.Name()
	}
	if is.Name != nil {
		name = is.Name.Name
	}
	if name == "_" { // imported for its side effects; allowed packages have none
		return nil
	}
	if name == "." || strings.HasPrefix(name, Reserved) {
		return pc.errorAt(is.Pos(), "import %q as %s is not supported in a cell", path, name)
	}
	if imported {
		if err := pc.checkNamespaceImport(is, name, path); err != nil {
			return err
		}
	}
	if old, ok := pc.imports[name]; ok && old != path {
		return pc.errorAt(is.Pos(), "%s already names package %q in this namespace", name, old)
	}
	if _, ok := pc.vars[name]; ok || pc.before.Find(name) != nil {
		return pc.errorAt(is.Pos(), "%s is already declared in this namespace", name)
	}
	pc.imports[name] = path
	return nil
}

// resolveImport returns the package of an import.
func (pc *parsedCell) resolveImport(is *ast.ImportSpec) (*types.Package, error) {
	path, err := strconv.Unquote(is.Path.Value)
	if err != nil {
		return nil, pc.errorAt(is.Pos(), "import %s: %v", is.Path.Value, err)
	}
	// A path with escapes is shorter than its literal without the quotes. Nodes find the imported
	// namespaces in the text of a cell, so the path must be written plainly.
	if isNamespacePath(path) && len(path) != len(is.Path.Value)-2 {
		return nil, pc.errorAt(is.Pos(), "write the path %q without escapes", path)
	}
	pkg, err := pc.c.importer.Import(path)
	if errors.Is(err, typeinfo.ErrNotAllowed) {
		return nil, &NotAllowedError{What: "package " + strconv.Quote(path), Why: pc.c.target.whyPackageForbidden(path), Pos: pc.c.positionText(is.Pos())}
	}
	if err != nil {
		return nil, pc.errorAt(is.Pos(), "import %q: %v", path, err)
	}
	return pkg, nil
}

// parseDecls adds the declarations of the cell. A declaration with unchanged source is no change.
// One with an existing key and other source replaces the existing declaration.
func (pc *parsedCell) parseDecls(pieces []piece) error {
	ordinal := 0
	for _, d := range pc.before.Decls {
		ordinal = max(ordinal, d.Ordinal)
	}
	// names has the position of each name that the cell declares.
	names := map[string]token.Pos{}
	var list []*Decl
	for _, p := range pieces {
		f, err := pc.c.parseFile(p)
		if err != nil {
			return err
		}
		for _, n := range f.Decls {
			ordinal++
			d := newDecl(n, p.src, ordinal)
			if d == nil {
				continue
			}
			// A declaration outlives the cell, so its positions are relative to itself.
			// positionText converts them for messages.
			if d, err = pc.c.parseDecl(*d); err != nil {
				return pc.errorAt(n.Pos(), "%v", err)
			}
			pc.c.declaredAt[d.Key+"/"+BaseFile] = token.Position{Line: p.line, Column: p.col}
			if err := pc.claimNames(d, names); err != nil {
				return err
			}
			if old := pc.before.Find(d.Key); old != nil && old.Source == d.Source {
				for _, n := range d.names {
					names[n] = d.node.Pos()
				}
				continue
			}
			list = append(list, d)
		}
	}
	// Keep the earlier declarations, except those of which the cell declares a name again.
	pc.added = list
	for _, d := range pc.before.Decls {
		redeclared := ""
		for _, n := range d.names {
			for _, a := range list {
				if slices.Contains(a.names, n) {
					redeclared = n
				}
			}
		}
		if redeclared == "" {
			pc.kept = append(pc.kept, d)
			continue
		}
		for _, n := range d.names {
			if _, again := names[n]; !again && !pc.replacing {
				return pc.errorAt(names[redeclared], "%s is declared in a group (%s): declare the whole group again", redeclared, strings.Join(d.names, ", "))
			}
			pc.replaced[n] = true
		}
		// A replaced declaration keeps its place in the order.
		for _, a := range list {
			if a.Key == d.Key {
				a.Ordinal = d.Ordinal
			}
		}
	}
	for n := range names {
		if _, ok := pc.vars[n]; ok { // a declaration replaces a variable
			pc.replaced[n] = true
			delete(pc.vars, n)
		}
	}
	return nil
}

// claimNames adds the names of a declaration to those of the cell, or returns an error if the cell
// cannot declare one of them.
func (pc *parsedCell) claimNames(d *Decl, names map[string]token.Pos) error {
	fd, _ := d.node.(*ast.FuncDecl)
	if d.Kind == KindFunc && (d.Key == "main" || d.Key == "init" || d.Key == "_") {
		return pc.errorAt(fd.Name.Pos(), "cells cannot declare func %s: write the statements at top level", d.Key)
	}
	if fd != nil && fd.Body == nil {
		return pc.errorAt(fd.Pos(), "func %s has no body", d.Key)
	}
	for _, n := range d.names {
		if strings.HasPrefix(n, Reserved) || n == "_" {
			return pc.errorAt(d.node.Pos(), "cells cannot declare the name %s: choose another name", n)
		}
		if _, again := names[n]; again {
			return pc.errorAt(d.node.Pos(), "%s is declared twice in this cell", n)
		}
		if p, ok := pc.imports[n]; ok {
			return pc.errorAt(d.node.Pos(), "%s is the name of the imported package %q: choose another name", n, p)
		}
		names[n] = d.node.Pos()
	}
	return nil
}

// parseStmts parses all statements as one function body, so that labels and goto work.
func (pc *parsedCell) parseStmts(pieces []piece) error {
	var b strings.Builder
	b.WriteString("package main;func _() {")
	line := 1
	var last *piece
	for i, p := range pieces {
		if p.kind != stmtPiece {
			continue
		}
		b.WriteString(";" + strings.Repeat("\n", p.line-line))
		fmt.Fprintf(&b, "/*line :%d:%d*/%s", p.line, p.col, p.src)
		line = p.line + strings.Count(p.src, "\n")
		last = &pieces[i]
	}
	if last == nil {
		return nil
	}
	b.WriteString("\n}")
	f, err := parser.ParseFile(pc.c.fset, pc.c.cellFile(), b.String(), parser.SkipObjectResolution)
	var list scanner.ErrorList
	if errors.As(err, &list) {
		return syntaxErrors(moveErrorsBeforeEnd(last.end(), list))
	}
	if err != nil {
		return err
	}
	pc.keepSource(f, b.String())
	pc.stmts = f.Decls[0].(*ast.FuncDecl).Body.List
	if len(pc.stmts) > 0 {
		if es, ok := pc.stmts[len(pc.stmts)-1].(*ast.ExprStmt); ok {
			pc.trailing = es.X
		}
	}
	return nil
}
