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
	// maxImportedNamespaces is the number of imported namespaces that one call reads.
	maxImportedNamespaces = 8
	// noCursor stands for the position in a draft that has none.
	noCursor = -1
)

// draft is an unfinished cell after a type check in its namespace.
type draft struct {
	library *library
	fset    *token.FileSet
	pkg     *types.Package
	info    *types.Info
	errors  []token.Pos

	pieces []*piece    // the parts of the cell that the parser accepts, and the one with the cursor
	path   []ast.Node  // from the file to the name at the cursor; empty if there is none
	stored []*contents // the namespace, and those that it imports
}

// piece is an import, a declaration or a statement of the cell.
type piece struct {
	start, end int // in the cell
	source     string
	pos        token.Pos // of start
	decls      []ast.Decl
	stmts      []ast.Stmt
}

// contents has the declarations of a namespace.
type contents struct {
	*tasks.NamespaceInfo
	source string
	file   *ast.File
}

// check returns the draft of a cell that has a name at code[start:end]. The caller holds a.mu.
func (a *Assistant) check(ctx context.Context, code string, start, end int) *draft {
	d := &draft{library: a.library(), fset: token.NewFileSet(), info: &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Scopes: map[ast.Node]*types.Scope{},
	}}
	own := d.parseNamespace(a.last)
	current := d.parseCell(code, start, end)

	// Of two declarations with one name the type checker keeps the first, so the cell comes first.
	file := *own.file
	file.Decls = append(d.cellDecls(current), own.file.Decls...)
	imported := 0
	conf := types.Config{
		Error: func(err error) {
			if e, ok := errors.AsType[types.Error](err); ok {
				d.errors = append(d.errors, e.Pos)
			}
		},
		Importer: importerFunc(func(path string) (*types.Package, error) {
			name, isImportedNamespace := strings.CutPrefix(path, nsimport.Prefix)
			if !isImportedNamespace || imported == maxImportedNamespaces || !mentions(code, &file, path) {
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

// mentions reports whether code may use the namespace that file imports from a path.
func mentions(code string, file *ast.File, path string) (found bool) {
	for _, decl := range file.Decls {
		if g, ok := decl.(*ast.GenDecl); ok && g.Tok == token.IMPORT {
			for _, spec := range g.Specs {
				if s := spec.(*ast.ImportSpec); strings.Trim(s.Path.Value, "`\"") == path && (s.Name == nil || strings.Contains(code, s.Name.Name)) {
					return true
				}
			}
		}
	}
	return false
}

func (d *draft) importNamespace(ctx context.Context, s store, name string) (*types.Package, error) {
	info, err := s.show(ctx, name)
	if err != nil {
		return nil, err
	}
	conf := types.Config{Importer: d.library, Error: func(error) {}}
	pkg, _ := conf.Check(mainPath, d.fset, []*ast.File{d.parseNamespace(info).file}, nil) // its own imported namespaces are missing
	pkg.SetName(name)
	return pkg, nil
}

// parseNamespace adds a namespace to d.stored. Its functions have no bodies.
func (d *draft) parseNamespace(info *tasks.NamespaceInfo) *contents {
	var imports, rest strings.Builder
	for _, decl := range info.Declarations {
		if decl.Kind == "import" {
			fmt.Fprintf(&imports, "import %s %q\n", decl.Name, decl.Source)
		} else if !cell.IsLiteral(decl.Name) {
			rest.WriteString(decl.Source + "\n")
		}
	}
	for _, v := range info.Variables {
		rest.WriteString("var " + v.Name + " " + v.Type + "\n")
	}
	c := &contents{NamespaceInfo: info, source: "package main\n" + imports.String() + rest.String()}
	c.file, _ = parser.ParseFile(d.fset, "", c.source, parser.SkipObjectResolution) // farm stores only valid source
	for _, decl := range c.file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
			f.Body.List = nil
		}
	}
	d.stored = append(d.stored, c)
	return c
}

// parseCell fills d.pieces, and returns the piece that contains code[start:end]. If that piece does
// not parse, parseCell cuts it off after this range and closes its open brackets.
func (d *draft) parseCell(code string, start, end int) (current *piece) {
	list, _ := scan(code)
	for _, tokens := range split(list) {
		first, last := tokens[0].start, tokens[len(tokens)-1].end
		p, valid := d.parsePiece(code[first:last], tokens)
		if first <= start && start < last {
			if !valid {
				tokens = tokens[:1+max(0, slices.IndexFunc(tokens, func(l lexeme) bool { return l.end >= end }))]
				p, _ = d.parsePiece(repaired(code[:end], tokens), tokens)
			}
			current = p
		} else if !valid {
			continue
		}
		p.start, p.end, p.source = first, last, code[first:last]
		d.pieces = append(d.pieces, p)
	}
	return current
}

// repaired returns the source of an unfinished piece that ends where code ends, with the text added
// that completes it. The parser drops go and defer statements that do not end with a call, so
// spaces replace these keywords.
func repaired(code string, tokens []lexeme) string {
	first := tokens[0].start
	source := []byte(code[first:])
	for _, l := range tokens {
		if l.tok == token.GO || l.tok == token.DEFER {
			copy(source[l.start-first:], strings.Repeat(" ", l.end-l.start))
		}
	}
	return string(source) + ending(tokens)
}

func (d *draft) parsePiece(source string, tokens []lexeme) (p *piece, valid bool) {
	before, after := "package main;func _() {", "\n}"
	if declares(tokens) {
		before, after = "package main;", ""
	}
	file, err := parser.ParseFile(d.fset, "", before+source+after, parser.SkipObjectResolution|parser.AllErrors)
	p = &piece{pos: file.FileStart + token.Pos(len(before))}
	if after == "" {
		p.decls = file.Decls
	} else if f, ok := file.Decls[0].(*ast.FuncDecl); ok && f.Body != nil {
		p.stmts = f.Body.List
	}
	return p, err == nil
}

// declares reports whether a piece is an import, type, constant, function or method.
func declares(tokens []lexeme) bool {
	is := func(i int, t token.Token) bool { return i < len(tokens) && tokens[i].tok == t }
	if !is(0, token.FUNC) {
		return is(0, token.IMPORT) || is(0, token.TYPE) || is(0, token.CONST)
	}
	// "func (" begins a method or a function literal. A method has a name and a second list of
	// parameters after the first closing parenthesis.
	receiverEnd := slices.IndexFunc(tokens, func(l lexeme) bool { return l.tok == token.RPAREN })
	params := receiverEnd + 2
	// Skip type parameters. A generic method has "(" after them, whereas a function literal with a
	// generic result has "{".
	if is(params, token.LBRACK) {
		params += slices.IndexFunc(tokens[params:], func(l lexeme) bool { return l.tok == token.LPAREN || l.tok == token.LBRACE })
	}
	isMethod := receiverEnd > 0 && is(receiverEnd+1, token.IDENT) && is(params, token.LPAREN)
	return is(1, token.IDENT) || isMethod
}

// cellDecls returns the cell as declarations. Only the current piece keeps the body of its
// function.
func (d *draft) cellDecls(current *piece) (decls []ast.Decl) {
	var stmts []ast.Stmt
	for _, p := range d.pieces {
		for _, decl := range p.decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil && p != current {
				f.Body.List = nil
			}
		}
		decls, stmts = append(decls, p.decls...), append(stmts, p.stmts...)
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
	for _, s := range stmts {
		again := false
		for _, spec := range variablesOf(s) {
			for _, name := range spec.(*ast.ValueSpec).Names {
				again, defined[name.Name] = again || defined[name.Name], true
			}
		}
		if again && depth < cell.MaxNesting {
			inner := &ast.BlockStmt{}
			block.List, block, depth = append(block.List, inner), inner, depth+1
		}
		block.List = append(block.List, s)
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
// definitions such as x := x + 1, which would be cycles.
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
