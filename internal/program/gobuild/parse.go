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
	readable, unknown := bytes.Clone(text), map[int]bool{}
	for _, b := range bodies(text) {
		if _, err := parser.ParseExpr("func()" + string(text[b.start:b.end])); err != nil {
			unknown[b.start] = true
			for i := b.start + 1; i < b.end-1; i++ {
				if readable[i] != '\n' {
					readable[i] = ' '
				}
			}
		}
	}
	f.Syntax, _ = parser.ParseFile(fset, name, readable, mode) // f.err has the first error
	for _, d := range f.Syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && unknown[int(fn.Body.Pos()-f.Syntax.FileStart)] {
			fn.Body = nil
		}
	}
	return f
}

type span struct{ start, end int }

// bodies returns the last pair of braces of each top-level declaration that begins with "func".
func bodies(text []byte) (list []span) {
	file := token.NewFileSet().AddFile("", -1, len(text))
	var s scanner.Scanner
	s.Init(file, text, nil, 0)
	var last span
	// begins is true at the first token of a top-level declaration.
	depth, begins, inFunc := 0, true, false
	for {
		pos, tok, _ := s.Scan()
		if begins {
			inFunc, last = tok == token.FUNC, span{}
		}
		switch tok {
		case token.EOF:
			return list
		case token.LBRACE, token.LPAREN, token.LBRACK:
			depth++
			if depth == 1 && tok == token.LBRACE {
				last = span{start: file.Offset(pos)}
			}
		case token.RBRACE, token.RPAREN, token.RBRACK:
			depth--
			if depth == 0 && tok == token.RBRACE {
				last.end = file.Offset(pos) + 1
			}
		}
		begins = tok == token.SEMICOLON && depth == 0
		if begins && inFunc && last.end > last.start {
			list = append(list, last)
		}
	}
}
