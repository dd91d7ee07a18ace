// Package nsimport finds the namespaces that a cell imports. It reads tokens and builds no syntax
// tree, so its time is linear, and nodes can use it for source that they do not trust.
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
	scanner          scanner.Scanner
	now, last, older lexeme
}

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

func (t *tokens) next() bool {
	pos, kind, text := t.scanner.Scan()
	t.older, t.last, t.now = t.last, t.now, lexeme{kind, text, int(pos) - 1}
	return kind != token.EOF
}

// eachImport calls fn for each import. alias is empty if the import has no name.
func eachImport(src string, fn func(alias, path string, offset int)) {
	inside, group := false, false
	for t := newTokens(src); t.next(); {
		switch k := t.now.kind; {
		case k == token.IMPORT:
			inside, group = true, false
		case !inside:
		case k == token.LPAREN:
			group = true
		case k == token.RPAREN, k == token.SEMICOLON && !group:
			inside = false
		case k == token.STRING && len(t.now.text) >= 2:
			alias := ""
			if t.last.kind == token.IDENT {
				alias = t.last.text
			}
			fn(alias, t.now.text[1:len(t.now.text)-1], t.now.offset+1)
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

// ListWithWrites is List that also sets Written.
func ListWithWrites(src string) []Spec {
	list := List(src)
	if len(list) == 0 {
		return nil
	}
	written := writtenNames(src)
	for i := range list {
		list[i].Written = written[list[i].Alias]
	}
	return list
}

// writtenNames returns each x that occurs as "x.a = …", "x.a++", "&x.a", as the first argument of
// delete, clear or copy, or in a call "x.a(…)" that is a whole statement.
func writtenNames(src string) map[string]bool {
	written := map[string]bool{}
	var targets []string // names that begin operands at the start of the current statement
	depth, left, builtin := 0, true, false
	mark := func() {
		for _, name := range targets {
			written[name] = true
		}
		targets, left = targets[:0], false
	}
	for t := newTokens(src); t.next(); {
		switch k := t.now.kind; {
		case k == token.PERIOD && t.last.kind == token.IDENT && t.older.kind != token.PERIOD:
			if t.older.kind == token.AND || t.older.kind == token.LPAREN && builtin {
				written[t.last.text] = true
			} else if left && depth == 0 {
				targets = append(targets, t.last.text)
			}
		case k == token.LPAREN, k == token.LBRACK, k == token.LBRACE && depth > 0 && len(targets) > 0:
			depth, builtin = depth+1, changingBuiltins[t.last.text]
		case depth > 0 && (k == token.RPAREN || k == token.RBRACK || k == token.RBRACE):
			depth--
		case k == token.SEMICOLON, k == token.LBRACE, k == token.RBRACE, k == token.COLON && depth == 0:
			if t.last.kind == token.RPAREN {
				mark()
			}
			targets, depth, left = targets[:0], 0, true
		case depth > 0:
		case assigns(k):
			mark()
		case endsTargets(k, len(targets)):
			targets, left = targets[:0], false
		}
	}
	return written
}

var changingBuiltins = map[string]bool{"delete": true, "clear": true, "copy": true}

func assigns(k token.Token) bool {
	return k == token.ASSIGN || k == token.INC || k == token.DEC || k >= token.ADD_ASSIGN && k <= token.AND_NOT_ASSIGN
}

// endsTargets reports whether a token cannot be part of the left side of an assignment.
func endsTargets(k token.Token, targets int) bool {
	return k != token.IDENT && k != token.PERIOD && k != token.COMMA && (k != token.MUL || targets > 0)
}

// Communicates reports whether a cell imports a namespace or the library, or uses farm.Wait or
// farm.Send.
func Communicates(src string) (found bool) {
	if !strings.Contains(src, Prefix) && !strings.Contains(src, "farm") {
		return false
	}
	farm := map[string]bool{"farm": true} // the namespace may have imported it earlier
	eachImport(src, func(alias, path string, _ int) {
		found = found || path == Library || strings.HasPrefix(path, Prefix)
		if path == "farm" && alias != "" {
			farm[alias] = true
		}
	})
	for t := newTokens(src); !found && t.next(); {
		found = farm[t.older.text] && t.last.kind == token.PERIOD && (t.now.text == "Wait" || t.now.text == "Send")
	}
	return found
}
