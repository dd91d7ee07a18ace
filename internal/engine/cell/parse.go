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

// parsedCell is a cell after parsing. splitCell cuts the source into pieces, and parseImports,
// parseDecls and parseStmts then add each kind of piece to what the namespace had before.
type parsedCell struct {
	compiler    *Compiler
	number      int      // number of the unit
	before      *Env     // namespace before the cell
	alsoTouched []string // variables that count as used even if the cell does not mention them
	replacing   bool     // whether the cell may remove declarations that no longer fit; see Replacing

	// The namespace with the changes that the cell has made so far.
	imports  map[string]string // local name → path
	vars     map[string]string // name → type expression
	kept     []*Decl           // declarations that the cell leaves unchanged
	added    []*Decl           // new or changed declarations of the cell
	replaced map[string]bool   // names that declarations of the cell redefine

	namespaceImports map[string]*ast.ImportSpec // the cell's imports of namespaces, by local name

	stmts        []ast.Stmt            // top-level statements
	finalExpr    ast.Expr              // final expression, or nil
	topVars      []string              // variables that top-level statements define, in order
	topVarIdents map[string]*ast.Ident // last definition of each of topVars

	program *program               // set if the cell is a whole program
	runOnce []*ast.FuncDecl        // main and init functions, which run once and are not kept
	sources map[*token.File]string // source text of parsed files, to quote function literals
}

func (c *Compiler) newParsedCell(env *Env, alsoTouched []string) *parsedCell {
	return &parsedCell{compiler: c, number: c.startUnit(), before: env, alsoTouched: alsoTouched,
		imports: maps.Clone(env.Imports), vars: maps.Clone(env.Vars),
		replaced: map[string]bool{}, topVarIdents: map[string]*ast.Ident{}, namespaceImports: map[string]*ast.ImportSpec{}}
}

// parseCell is the first pass of the compiler.
func (pc *parsedCell) parseCell(src string) error {
	if err := pc.parsePieces(src); err != nil {
		return err
	}
	return cmp.Or(pc.checkRenamedImportedNamespaces(), pc.findTopVars())
}

// parsePieces splits the cell and parses its parts.
func (pc *parsedCell) parsePieces(src string) error {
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
	var errs scanner.ErrorList
	if errors.As(err, &errs) {
		return nil, syntaxErrors(clampErrorsToEnd(p.end(), errs))
	}
	return f, err
}

// addImport adds an import to the namespace, or returns an error if its package or its name is not
// available.
func (pc *parsedCell) addImport(spec *ast.ImportSpec) error {
	pkg, err := pc.resolveImport(spec)
	if err != nil {
		return err
	}
	path, _ := strconv.Unquote(spec.Path.Value)
	name, isNamespace := strings.CutPrefix(path, nsimport.Prefix)
	if !isNamespace {
		name = pkg.Name()
	}
	if spec.Name != nil {
		name = spec.Name.Name
	}
	if name == "_" { // imported for its side effects; allowed packages have none
		return nil
	}
	if name == "." || strings.HasPrefix(name, Reserved) {
		return pc.errorAt(spec.Pos(), "import %q as %s is not supported in a cell", path, name)
	}
	if isNamespace {
		if err := pc.checkNamespaceImport(spec, name, path); err != nil {
			return err
		}
	}
	if old, ok := pc.imports[name]; ok && old != path {
		return pc.errorAt(spec.Pos(), "%s already names package %q in this namespace", name, old)
	}
	if _, ok := pc.vars[name]; ok || pc.before.Find(name) != nil {
		return pc.errorAt(spec.Pos(), "%s is already declared in this namespace", name)
	}
	pc.imports[name] = path
	return nil
}

// resolveImport returns the package of an import.
func (pc *parsedCell) resolveImport(spec *ast.ImportSpec) (*types.Package, error) {
	path, err := strconv.Unquote(spec.Path.Value)
	if err != nil {
		return nil, pc.errorAt(spec.Pos(), "import %s: %v", spec.Path.Value, err)
	}
	// A path with escapes is shorter than its literal without the quotes. Nodes find the imported
	// namespaces in the text of a cell, so the path must be written plainly.
	hasEscapes := len(path) != len(spec.Path.Value)-len(`""`)
	if isNamespacePath(path) && hasEscapes {
		return nil, pc.errorAt(spec.Pos(), "write the path %q without escapes", path)
	}
	pkg, err := pc.compiler.importer.Import(path)
	if errors.Is(err, typeinfo.ErrNotAllowed) {
		return nil, &NotAllowedError{What: "package " + strconv.Quote(path), Why: pc.compiler.target.whyPackageForbidden(path), Pos: pc.compiler.positionText(spec.Pos())}
	}
	if err != nil {
		return nil, pc.errorAt(spec.Pos(), "import %q: %v", path, err)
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
	declared := map[string]token.Pos{} // the position of each name that the cell declares
	var added []*Decl
	for _, p := range pieces {
		f, err := pc.compiler.parseFile(p)
		if err != nil {
			return err
		}
		for _, node := range f.Decls {
			ordinal++
			d := newDecl(node, p.src, ordinal)
			if d == nil {
				continue
			}
			// A declaration outlives the cell, so parse it again with positions that are relative
			// to itself. positionText converts them for messages.
			if d, err = pc.compiler.parseDecl(*d); err != nil {
				return pc.errorAt(node.Pos(), "%v", err)
			}
			pc.compiler.declaredAt[d.Key+"/"+BaseFile] = token.Position{Line: p.line, Column: p.col}
			if err := pc.claimNames(d, declared); err != nil {
				return err
			}
			if old := pc.before.Find(d.Key); old == nil || old.Source != d.Source {
				added = append(added, d)
			}
		}
	}
	pc.added = added
	if err := pc.keepOrReplaceDecls(declared); err != nil {
		return err
	}
	for name := range declared {
		if _, ok := pc.vars[name]; ok { // a declaration replaces a variable
			pc.replaced[name] = true
			delete(pc.vars, name)
		}
	}
	return nil
}

// keepOrReplaceDecls keeps the declarations of earlier cells, except those that share a name with
// a new or changed declaration. The map declared has all names that the cell declares.
func (pc *parsedCell) keepOrReplaceDecls(declared map[string]token.Pos) error {
	for _, old := range pc.before.Decls {
		sharedName := ""
		for _, name := range old.names {
			for _, added := range pc.added {
				if slices.Contains(added.names, name) {
					sharedName = name
				}
			}
		}
		if sharedName == "" {
			pc.kept = append(pc.kept, old)
			continue
		}
		for _, name := range old.names {
			if _, ok := declared[name]; !ok && !pc.replacing {
				return pc.errorAt(declared[sharedName], "%s is declared in a group (%s): declare the whole group again", sharedName, strings.Join(old.names, ", "))
			}
			pc.replaced[name] = true
		}
		// A replaced declaration keeps its place in the order.
		for _, added := range pc.added {
			if added.Key == old.Key {
				added.Ordinal = old.Ordinal
			}
		}
	}
	return nil
}

// claimNames adds the names of a declaration to those of the cell, or returns an error if the cell
// cannot declare one of them.
func (pc *parsedCell) claimNames(d *Decl, declared map[string]token.Pos) error {
	fd, _ := d.node.(*ast.FuncDecl)
	if d.Kind == KindFunc && (d.Key == "main" || d.Key == "init" || d.Key == "_") {
		return pc.errorAt(fd.Name.Pos(), "cells cannot declare func %s: write the statements at top level", d.Key)
	}
	if fd != nil && fd.Body == nil {
		return pc.errorAt(fd.Pos(), "func %s has no body", d.Key)
	}
	for _, name := range d.names {
		if strings.HasPrefix(name, Reserved) || name == "_" {
			return pc.errorAt(d.node.Pos(), "cells cannot declare the name %s: choose another name", name)
		}
		if _, taken := declared[name]; taken {
			return pc.errorAt(d.node.Pos(), "%s is declared twice in this cell", name)
		}
		if path, ok := pc.imports[name]; ok {
			return pc.errorAt(d.node.Pos(), "%s is the name of the imported package %q: choose another name", name, path)
		}
		declared[name] = d.node.Pos()
	}
	return nil
}

// parseStmts parses all statements as one function body, so that labels and goto work. As in
// parseFile, blank lines and line directives keep each statement at its position in the cell.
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
	f, err := parser.ParseFile(pc.compiler.fset, pc.compiler.cellFile(), b.String(), parser.SkipObjectResolution)
	var errs scanner.ErrorList
	if errors.As(err, &errs) {
		return syntaxErrors(clampErrorsToEnd(last.end(), errs))
	}
	if err != nil {
		return err
	}
	pc.keepSource(f, b.String())
	pc.stmts = f.Decls[0].(*ast.FuncDecl).Body.List
	if len(pc.stmts) > 0 {
		if es, ok := pc.stmts[len(pc.stmts)-1].(*ast.ExprStmt); ok {
			pc.finalExpr = es.X
		}
	}
	return nil
}
