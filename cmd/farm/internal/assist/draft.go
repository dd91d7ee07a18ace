package assist

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/work/nsimport"
	"farm/tasks"
)

// The type checker needs a valid file, but a cell mixes statements with declarations and is still
// being typed. So this file splits the cell into pieces, drops the broken ones, repairs the piece
// at the cursor, and checks the rest together with the declarations of the namespace.

const (
	// mainPath is the path of every namespace's package. The equal path lets cells see the private
	// fields of imported namespaces.
	mainPath = "main"
	// maxImportedNamespaces is the largest number of imported namespaces that one call reads.
	maxImportedNamespaces = 8
	// noCursor stands for the position in a draft that has none.
	noCursor = -1
)

// draft is an unfinished cell after a type check in its namespace.
type draft struct {
	library        *library
	fset           *token.FileSet
	pkg            *types.Package
	info           *types.Info
	errorPositions []token.Pos

	pieces     []*piece           // the parts of the cell that the parser accepts, and the one with the cursor
	path       []ast.Node         // from the file to the name at the cursor; empty if there is none
	namespaces []*parsedNamespace // the namespace, and those that it imports
}

// piece is an import, a declaration or a statement of the cell.
type piece struct {
	start, end int // offsets in the cell
	source     string
	pos        token.Pos // position of start in draft.fset
	decls      []ast.Decl
	stmts      []ast.Stmt
}

// parsedNamespace has the declarations and variables of a namespace as a Go file.
type parsedNamespace struct {
	*tasks.NamespaceInfo
	source string
	file   *ast.File
}

// checkDraft returns the draft of a cell that has a name at code[start:end]. The caller holds a.mu.
func (a *Assistant) checkDraft(ctx context.Context, code string, start, end int) *draft {
	d := &draft{library: a.library(), fset: token.NewFileSet(), info: &types.Info{
		Types:  map[ast.Expr]types.TypeAndValue{},
		Defs:   map[*ast.Ident]types.Object{},
		Uses:   map[*ast.Ident]types.Object{},
		Scopes: map[ast.Node]*types.Scope{},
	}}
	ownDecls := d.parseNamespace(a.lastInfo)
	current := d.parseCell(code, start, end)

	// Of two declarations with one name the type checker keeps the first, so the cell comes first.
	file := *ownDecls.file
	file.Decls = append(d.cellDecls(current), ownDecls.file.Decls...)
	imported := 0
	conf := types.Config{
		Error: func(err error) {
			if e, ok := errors.AsType[types.Error](err); ok {
				d.errorPositions = append(d.errorPositions, e.Pos)
			}
		},
		Importer: importerFunc(func(path string) (*types.Package, error) {
			name, isImportedNamespace := strings.CutPrefix(path, nsimport.Prefix)
			if !isImportedNamespace || imported == maxImportedNamespaces || !mayUseImport(code, &file, path) {
				return d.library.Import(path)
			}
			imported++
			return d.importNamespace(ctx, a.store, name)
		}),
	}
	d.pkg, _ = conf.Check(mainPath, d.fset, []*ast.File{&file}, d.info) // an unfinished cell has errors
	if current != nil {
		d.path = pathTo(&file, current.pos+token.Pos(start-current.start))
	}
	return d
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// mayUseImport reports whether code may use the namespace that file imports from a path. It saves
// the request for a namespace whose local name does not occur in code.
func mayUseImport(code string, file *ast.File, path string) bool {
	for _, decl := range file.Decls {
		imports, ok := decl.(*ast.GenDecl)
		if !ok || imports.Tok != token.IMPORT {
			continue
		}
		for _, spec := range imports.Specs {
			spec := spec.(*ast.ImportSpec)
			hasPath := strings.Trim(spec.Path.Value, "`\"") == path
			if hasPath && (spec.Name == nil || strings.Contains(code, spec.Name.Name)) {
				return true
			}
		}
	}
	return false
}

// importNamespace returns a namespace as a package. It ignores type errors, because the namespaces
// that this namespace imports in turn are missing.
func (d *draft) importNamespace(ctx context.Context, farm store, name string) (*types.Package, error) {
	info, err := farm.show(ctx, name)
	if err != nil {
		return nil, err
	}
	conf := types.Config{Importer: d.library, Error: func(error) {}}
	pkg, _ := conf.Check(mainPath, d.fset, []*ast.File{d.parseNamespace(info).file}, nil)
	pkg.SetName(name)
	return pkg, nil
}

// parseNamespace turns a namespace into a Go file, and adds it to d.namespaces. It empties the
// bodies of the functions, which the type checker then need not check.
func (d *draft) parseNamespace(info *tasks.NamespaceInfo) *parsedNamespace {
	var imports, rest strings.Builder
	for _, decl := range info.Declarations {
		if decl.Kind == "import" {
			fmt.Fprintf(&imports, "import %s %q\n", decl.Name, decl.Source)
		} else if !cell.IsLiteral(decl.Name) { // cells cannot name a stored function literal
			rest.WriteString(decl.Source + "\n")
		}
	}
	for _, v := range info.Variables {
		rest.WriteString("var " + v.Name + " " + v.Type + "\n")
	}
	parsed := &parsedNamespace{NamespaceInfo: info, source: "package main\n" + imports.String() + rest.String()}
	parsed.file, _ = parser.ParseFile(d.fset, "", parsed.source, parser.SkipObjectResolution) // farm stores only valid source
	for _, decl := range parsed.file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
			f.Body.List = nil
		}
	}
	d.namespaces = append(d.namespaces, parsed)
	return parsed
}

// parseCell fills d.pieces, and returns the piece that contains code[start:end]. If that piece does
// not parse, parseCell cuts it off after this range and closes its open brackets.
func (d *draft) parseCell(code string, start, end int) (current *piece) {
	cellTokens, _ := scan(code)
	for _, tokens := range splitPieces(cellTokens) {
		pieceStart, pieceEnd := tokens[0].start, tokens[len(tokens)-1].end
		p, valid := d.parsePiece(code[pieceStart:pieceEnd], tokens)
		if pieceStart <= start && start < pieceEnd {
			if !valid {
				lastKept := max(0, slices.IndexFunc(tokens, func(l lexeme) bool { return l.end >= end }))
				tokens = tokens[:lastKept+1]
				p, _ = d.parsePiece(repairPiece(code[:end], tokens), tokens)
			}
			current = p
		} else if !valid {
			continue
		}
		p.start, p.end, p.source = pieceStart, pieceEnd, code[pieceStart:pieceEnd]
		d.pieces = append(d.pieces, p)
	}
	return current
}

// repairPiece returns the source of an unfinished piece that ends where code ends, with the text
// added that completes it. The parser drops go and defer statements that do not end with a call, so
// spaces replace these keywords.
func repairPiece(code string, tokens []lexeme) string {
	first := tokens[0].start
	source := []byte(code[first:])
	for _, l := range tokens {
		if l.tok == token.GO || l.tok == token.DEFER {
			copy(source[l.start-first:], strings.Repeat(" ", l.end-l.start))
		}
	}
	return string(source) + closingText(tokens)
}

// parsePiece parses a declaration as a file, and a statement as the body of a function.
func (d *draft) parsePiece(source string, tokens []lexeme) (p *piece, valid bool) {
	before, after := "package main;func _() {", "\n}"
	isDecl := isDeclaration(tokens)
	if isDecl {
		before, after = "package main;", ""
	}
	file, err := parser.ParseFile(d.fset, "", before+source+after, parser.SkipObjectResolution|parser.AllErrors)
	p = &piece{pos: file.FileStart + token.Pos(len(before))}
	if isDecl {
		p.decls = file.Decls
	} else if f, ok := file.Decls[0].(*ast.FuncDecl); ok && f.Body != nil {
		p.stmts = f.Body.List
	}
	return p, err == nil
}

// isDeclaration reports whether a piece is an import, type, constant, function or method.
func isDeclaration(tokens []lexeme) bool {
	is := func(i int, t token.Token) bool { return i < len(tokens) && tokens[i].tok == t }
	if !is(0, token.FUNC) {
		return is(0, token.IMPORT) || is(0, token.TYPE) || is(0, token.CONST)
	}
	// "func (" begins a method or a function literal. A method has a name and a second list of
	// parameters after the first closing parenthesis.
	receiverEnd := slices.IndexFunc(tokens, func(l lexeme) bool { return l.tok == token.RPAREN })
	name, params := receiverEnd+1, receiverEnd+2
	// Skip type parameters. A generic method has "(" after them, whereas a function literal with a
	// generic result has "{".
	if is(params, token.LBRACK) {
		params += slices.IndexFunc(tokens[params:], func(l lexeme) bool { return l.tok == token.LPAREN || l.tok == token.LBRACE })
	}
	isMethod := receiverEnd > 0 && is(name, token.IDENT) && is(params, token.LPAREN)
	isFunction := is(1, token.IDENT)
	return isFunction || isMethod
}

// cellDecls returns the cell as declarations. Only the current piece, which has the cursor, keeps
// the body of its function. The statements become the body of one more function. If the cursor is
// in a declaration, their variables become package variables instead, so that it can see them.
func (d *draft) cellDecls(current *piece) (decls []ast.Decl) {
	var stmts []ast.Stmt
	for _, p := range d.pieces {
		for _, decl := range p.decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil && p != current {
				f.Body.List = nil
			}
		}
		decls = append(decls, p.decls...)
		stmts = append(stmts, p.stmts...)
	}
	if current != nil && current.decls != nil {
		return append(decls, packageVariables(stmts)...)
	}
	return append(decls, &ast.FuncDecl{Name: ast.NewIdent("_"), Type: &ast.FuncType{Params: &ast.FieldList{}}, Body: cellBody(stmts)})
}

// cellBody returns the statements as a block. A cell can define a variable again with another type,
// so such a definition opens an inner block. Each inner block makes lookups slower, so there are at
// most cell.MaxNesting.
func cellBody(stmts []ast.Stmt) *ast.BlockStmt {
	body, defined := &ast.BlockStmt{}, map[string]bool{}
	block, depth := body, 0
	for _, stmt := range stmts {
		redefines := false
		for _, spec := range variablesOf(stmt) {
			for _, name := range spec.(*ast.ValueSpec).Names {
				redefines = redefines || defined[name.Name]
				defined[name.Name] = true
			}
		}
		if redefines && depth < cell.MaxNesting {
			inner := &ast.BlockStmt{}
			block.List = append(block.List, inner)
			block = inner
			depth++
		}
		block.List = append(block.List, stmt)
	}
	return body
}

// variablesOf returns the variables that a statement defines.
func variablesOf(s ast.Stmt) []ast.Spec {
	switch s := s.(type) {
	case *ast.DeclStmt:
		if g, ok := s.Decl.(*ast.GenDecl); ok && g.Tok == token.VAR {
			return g.Specs
		}
	case *ast.AssignStmt:
		spec := &ast.ValueSpec{Values: s.Rhs}
		for _, left := range s.Lhs {
			if name, ok := left.(*ast.Ident); ok {
				spec.Names = append(spec.Names, name)
			}
		}
		if s.Tok == token.DEFINE && len(spec.Names) == len(s.Lhs) {
			return []ast.Spec{spec}
		}
	}
	return nil
}

// packageVariables declares the variables of statements for the functions of the cell. It omits
// definitions such as x := x + 1, which would be cycles. The latest definition of a name comes
// first, so that the type checker keeps it.
func packageVariables(stmts []ast.Stmt) (decls []ast.Decl) {
	for _, s := range slices.Backward(stmts) {
		for _, spec := range variablesOf(s) {
			if v := spec.(*ast.ValueSpec); !usesItself(v) {
				decls = append(decls, &ast.GenDecl{TokPos: s.Pos(), Tok: token.VAR, Specs: []ast.Spec{v}})
			}
		}
	}
	return decls
}

func usesItself(v *ast.ValueSpec) bool {
	for _, value := range v.Values {
		for n := range ast.Preorder(value) {
			if use, ok := n.(*ast.Ident); ok && slices.ContainsFunc(v.Names, func(name *ast.Ident) bool { return name.Name == use.Name }) {
				return true
			}
		}
	}
	return false
}

// pathTo returns the nodes from root to the name that begins at pos, or nil.
func pathTo(root ast.Node, pos token.Pos) (path []ast.Node) {
	ast.PreorderStack(root, nil, func(n ast.Node, stack []ast.Node) bool {
		if name, ok := n.(*ast.Ident); ok && name.Pos() == pos {
			path = append(slices.Clone(stack), n)
		}
		return path == nil
	})
	return path
}

// qualify names packages as cells do.
func (d *draft) qualify(p *types.Package) string {
	if p == d.pkg {
		return ""
	}
	return p.Name()
}
