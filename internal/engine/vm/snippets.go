package vm

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"reflect"
	"strings"

	"golang.org/x/tools/go/ssa"
)

// A namespace stores types and functions as text with complete import paths, such as
// "[]math/big.Int". This file finds what such a text denotes, by loading a snippet: a tiny
// generated declaration that mentions it. A scope lists the objects that the text may name.

const (
	// probeReceiver is a variable that the expression of funcOfExpr can use as a receiver.
	probeReceiver = "__r"
	// noReceiver is the type of probeReceiver for an expression that does not use it.
	noReceiver = "int"
)

// ParseType returns the type with the given text, which must contain complete import paths.
func (p *Incremental) ParseType(text string, scope []types.Object) (types.Type, reflect.Type, error) {
	// The snippet declares a slice, because an alias of a type from another file does not load.
	declared, err := p.loadSnippet("type __type = []"+text, scope)
	if err != nil {
		return nil, nil, err
	}
	slice := types.Unalias(declared.Lookup("__type").Type()).(*types.Slice)
	t := types.Unalias(slice.Elem())
	rt, err := p.ReflectType(t)
	return t, rt, err
}

// CanName reports whether ParseType and MakeFunc find a type of another package than main by its
// name. They find no type of a package that programs cannot import.
func (p *Incremental) CanName(o *types.TypeName) bool {
	pkg, err := p.importer.Import(o.Pkg().Path())
	return err == nil && pkg.Scope().Lookup(o.Name()) != nil
}

// funcOfExpr returns the function that an expression denotes. The expression can use probeReceiver,
// which has the given type.
func (p *Incremental) funcOfExpr(recvType, expr string, scope []types.Object) (*ssa.Function, error) {
	declared, err := p.loadSnippet("func __probe("+probeReceiver+" "+recvType+") any { return "+expr+" }", scope)
	if err != nil {
		return nil, err
	}
	probe := p.Func(declared.Lookup("__probe").(*types.Func))
	for _, block := range probe.Blocks {
		for _, ssaInstr := range block.Instrs {
			switch x := ssaInstr.(type) {
			case *ssa.MakeClosure: // a method value
				return x.Fn.(*ssa.Function), nil
			case *ssa.MakeInterface: // the conversion of the result to any
				if fn, ok := x.X.(*ssa.Function); ok {
					return fn, nil
				}
			}
		}
	}
	return nil, errors.New("the name does not denote a function")
}

// loadSnippet loads a declaration with complete import paths, and returns what it declares.
func (p *Incremental) loadSnippet(decl string, scope []types.Object) (*types.Scope, error) {
	key := snippetKey{decl: decl}
	if len(scope) > 0 {
		key.scope = scope[0]
	}
	if declared := p.snippets[key]; declared != nil {
		return declared, nil
	}
	src, privatePaths := addImports(decl)
	views, err := p.privateViews(privatePaths)
	if err != nil {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), "", src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	stripPositions(file)
	declared, err := p.LoadWithViews(file, scope, views)
	if err != nil {
		return nil, err
	}
	if p.snippets == nil || len(p.snippets) >= maxSnippets {
		p.snippets = map[snippetKey]*types.Scope{}
	}
	p.snippets[key] = declared
	return declared, nil
}

// snippetKey identifies a declaration in a scope. The first object stands for its scope, because
// scopes in which a name has different meanings have no object in common.
type snippetKey struct {
	decl  string
	scope types.Object
}

// maxSnippets is the greatest number of results that loadSnippet caches.
const maxSnippets = 1000

// privateViewPrefix precedes the import path of a package in the path of the view that has its
// unexported names.
const privateViewPrefix = viewName + "/"

// privateViews returns a view of each package: a list of its unexported types, which a snippet can
// import. A cell cannot write the name of an unexported type, but its values can have such a type:
// the method value binary.LittleEndian.Uint32 has a receiver of type binary.littleEndian.
func (p *Incremental) privateViews(paths []string) (map[string][]types.Object, error) {
	views := map[string][]types.Object{}
	for _, path := range paths {
		pkg, err := p.importer.Import(path)
		if err != nil {
			return nil, err
		}
		for _, name := range pkg.Scope().Names() {
			if o, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && !o.Exported() {
				views[privateViewPrefix+path] = append(views[privateViewPrefix+path], o)
			}
		}
	}
	return views, nil
}

// stripPositions replaces all valid positions by 1, because they belong to another file set.
func stripPositions(file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		if n == nil {
			return false
		}
		v := reflect.ValueOf(n).Elem()
		for i := range v.NumField() {
			if field := v.Field(i); field.Type() == reflect.TypeFor[token.Pos]() && field.CanSet() && field.Int() != 0 {
				field.SetInt(1) // not 0, which is token.NoPos
			}
		}
		return true
	})
}

// addImports converts a declaration with complete import paths to a file with import declarations.
// It also returns the packages whose unexported types the file takes from privateViews.
func addImports(decl string) (file string, privatePaths []string) {
	aliases := map[string]string{} // by import path
	var imports, body strings.Builder
	importAs := func(path string) (alias string) {
		if aliases[path] == "" {
			aliases[path] = fmt.Sprintf("__p%d", len(aliases))
			fmt.Fprintf(&imports, "import %s %q\n", aliases[path], path)
		}
		return aliases[path]
	}
	for tokens := scanTokens(decl); len(tokens) > 0; {
		path, name, rest, ok := cutQualifiedName(tokens)
		if !ok {
			body.WriteString(tokens[0].text + " ")
			tokens = tokens[1:]
			continue
		}
		if path != MainPath {
			alias := importAs(path)
			if !token.IsExported(name) {
				alias = importAs(privateViewPrefix + path)
				privatePaths = append(privatePaths, path)
			}
			body.WriteString(alias + ".")
		}
		body.WriteString(name + " ")
		tokens = rest
	}
	return "package main\n" + imports.String() + body.String() + "\n", privatePaths
}

type scannedToken struct {
	kind token.Token
	text string
}

func scanTokens(line string) (tokens []scannedToken) {
	var s scanner.Scanner
	ignoreError := func(token.Position, string) {} // the parser reports it later
	s.Init(token.NewFileSet().AddFile("", -1, len(line)), []byte(line), ignoreError, 0)
	for {
		_, kind, text := s.Scan()
		if kind == token.EOF || (kind == token.SEMICOLON && text == "\n") {
			return tokens
		}
		if text == "" || kind.IsOperator() {
			text = kind.String()
		}
		tokens = append(tokens, scannedToken{kind: kind, text: text})
	}
}

// cutQualifiedName splits a name with an import path off the start of the tokens. Go's scanner
// turns "math/big.Int" into math, the slash, big, the period and Int.
func cutQualifiedName(tokens []scannedToken) (path, name string, rest []scannedToken, ok bool) {
	if !startsWith(tokens, token.IDENT) {
		return "", "", nil, false
	}
	path, rest = tokens[0].text, tokens[1:]
	// A period belongs to the path if a slash follows the next word, as in gonum.org/v1.
	for startsWith(rest, token.QUO, token.IDENT) || startsWith(rest, token.PERIOD, token.IDENT, token.QUO) {
		path += rest[0].text + rest[1].text
		rest = rest[2:]
	}
	if !startsWith(rest, token.PERIOD, token.IDENT) || path == probeReceiver {
		return "", "", nil, false
	}
	return path, rest[1].text, rest[2:], true
}

func startsWith(tokens []scannedToken, kinds ...token.Token) bool {
	for i, kind := range kinds {
		if i >= len(tokens) || tokens[i].kind != kind {
			return false
		}
	}
	return true
}
