package gobuild

import (
	"bytes"
	"cmp"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
)

// parse reads the files of a listed package, as the overlay replaces them. Syntax errors stay in
// File.err.
func (p *Package) parse(l listed) (*Source, error) {
	s := &Source{Path: l.ImportPath, Name: l.Name, Fset: p.fset, listed: l}
	for _, name := range l.GoFiles {
		path := filepath.Join(l.Dir, name)
		text, err := os.ReadFile(cmp.Or(p.replaced[path], path))
		if err != nil {
			return nil, err
		}
		s.Files = append(s.Files, parseFile(p.fset, p.userPath(path), text))
	}
	return s, nil
}

// parseFile parses as much of a file as it can. Syntax that farm does not know in the body of one
// function does not hide the declarations after it.
func parseFile(fset *token.FileSet, name string, text []byte) *File {
	const mode = parser.SkipObjectResolution | parser.ParseComments | parser.AllErrors
	f := &File{Text: text}
	f.Syntax, f.err = parser.ParseFile(fset, name, text, mode)
	if f.err == nil {
		return f
	}
	// Blank out each body that does not parse, which keeps all positions, and parse the file again.
	readable := bytes.Clone(text)
	blanked := map[int]bool{} // offsets of these bodies
	for _, body := range functionBodies(text) {
		if _, err := parser.ParseExpr("func()" + string(text[body.start:body.end])); err != nil {
			blanked[body.start] = true
			for i := body.start + 1; i < body.end-1; i++ {
				if readable[i] != '\n' {
					readable[i] = ' '
				}
			}
		}
	}
	f.Syntax, _ = parser.ParseFile(fset, name, readable, mode) // f.err has the first error
	for _, d := range f.Syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && blanked[int(fn.Body.Pos()-f.Syntax.FileStart)] {
			fn.Body = nil
		}
	}
	return f
}

// span is a range of bytes in a file.
type span struct{ start, end int }

// functionBodies returns the last pair of braces of each top-level declaration that begins with
// "func".
func functionBodies(text []byte) (list []span) {
	file := token.NewFileSet().AddFile("", -1, len(text))
	var s scanner.Scanner
	s.Init(file, text, nil, 0)
	var lastBraces span
	depth := 0          // of brackets of all kinds
	atDeclStart := true // the token is the first of a top-level declaration
	inFunc := false
	for {
		pos, tok, _ := s.Scan()
		if atDeclStart {
			inFunc, lastBraces = tok == token.FUNC, span{}
		}
		switch tok {
		case token.EOF:
			return list
		case token.LBRACE, token.LPAREN, token.LBRACK:
			depth++
			if depth == 1 && tok == token.LBRACE {
				lastBraces = span{start: file.Offset(pos)}
			}
		case token.RBRACE, token.RPAREN, token.RBRACK:
			depth--
			if depth == 0 && tok == token.RBRACE {
				lastBraces.end = file.Offset(pos) + 1
			}
		}
		atDeclStart = tok == token.SEMICOLON && depth == 0
		if atDeclStart && inFunc && lastBraces.end > lastBraces.start {
			list = append(list, lastBraces)
		}
	}
}
