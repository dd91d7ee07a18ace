// Package nsimport finds the namespaces that a cell imports, those that it writes, and the
// condition for which it waits first. It reads tokens and builds no syntax tree, so its time is
// linear, and nodes can use it for source that they do not trust.
//
// A cell is a piece of Go code that runs in a namespace. With the import path "ns/NAME" it reaches
// the variables and functions of another namespace. "The library" is package farm/coord, whose
// channels, barriers and semaphores can make a task wait.
package nsimport

import (
	"go/scanner"
	"go/token"
	"strings"
)

const (
	// Prefix begins the import path of a namespace.
	Prefix = "ns/"
	// Library is the import path of the library for communicating tasks.
	Library = "farm/coord"
)

// Spec is the import of a namespace.
type Spec struct {
	Alias     string // name in the cell
	Namespace string
	Offset    int // of the namespace's name in the source, in bytes
	// Written reports that the cell seems to change the namespace. Only the run shows the truth,
	// because a change can happen through a pointer or in a function.
	Written bool
}

// tokens is a scanner that also knows the two tokens before the current one.
type tokens struct {
	scanner                           scanner.Scanner
	current, previous, beforePrevious lexeme
}

// lexeme is one token of a source, with its offset in bytes.
type lexeme struct {
	kind   token.Token
	text   string
	offset int
}

func newTokens(src string) *tokens {
	t := &tokens{}
	t.scanner.Init(token.NewFileSet().AddFile("", 1, len(src)), []byte(src), nil, 0)
	return t
}

// next moves to the next token, and reports false at the end of the source.
func (t *tokens) next() bool {
	pos, kind, text := t.scanner.Scan()
	t.beforePrevious, t.previous = t.previous, t.current
	t.current = lexeme{kind: kind, text: text, offset: int(pos) - 1} // positions begin at 1, the base of the file
	return kind != token.EOF
}

// eachImport calls fn for each import. alias is empty if the import has no name.
func eachImport(src string, fn func(alias, path string, offset int)) {
	inImport, inGroup := false, false
	for t := newTokens(src); t.next(); {
		switch k := t.current.kind; {
		case k == token.IMPORT:
			inImport, inGroup = true, false
		case !inImport:
			continue
		case k == token.LPAREN:
			inGroup = true
		case k == token.RPAREN, k == token.SEMICOLON && !inGroup:
			inImport = false
		case k == token.STRING && len(t.current.text) >= 2:
			alias := ""
			if t.previous.kind == token.IDENT {
				alias = t.previous.text
			}
			fn(alias, t.current.text[1:len(t.current.text)-1], t.current.offset+1) // without the quotes
		}
	}
}

// List returns the imports of namespaces in the order of the source. It does not set Written.
func List(src string) (list []Spec) {
	if !strings.Contains(src, Prefix) {
		return nil
	}
	eachImport(src, func(alias, path string, offset int) {
		if name, ok := strings.CutPrefix(path, Prefix); ok {
			if alias == "" {
				alias = name
			}
			list = append(list, Spec{Alias: alias, Namespace: name, Offset: offset + len(Prefix)})
		}
	})
	return list
}

// scan returns all tokens of a source.
func scan(src string) (list []lexeme) {
	for t := newTokens(src); t.next(); {
		list = append(list, t.current)
	}
	return list
}

// kindAt returns the kind of a token, or EOF outside of the list.
func kindAt(list []lexeme, i int) token.Token {
	if i < 0 || i >= len(list) {
		return token.EOF
	}
	return list[i].kind
}

func identifiers(list []lexeme) map[string]bool {
	names := map[string]bool{}
	for _, l := range list {
		if l.kind == token.IDENT {
			names[l.text] = true
		}
	}
	return names
}

// closingBrackets returns the position of each ']' by the position of its '['.
func closingBrackets(list []lexeme) map[int]int {
	closing := map[int]int{}
	var open []int
	for i, l := range list {
		switch {
		case l.kind == token.LBRACK:
			open = append(open, i)
		case l.kind == token.RBRACK && len(open) > 0:
			closing[open[len(open)-1]] = i
			open = open[:len(open)-1]
		}
	}
	return closing
}
