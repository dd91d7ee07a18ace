package purity

import (
	"go/scanner"
	"go/token"
	"strings"
)

// Mark is the comment with which the user states that a variable cannot change a result.
const Mark = "//farm:cache"

// Marked returns the names of the top-level variables of a file or cell that have the mark. The
// mark stands among the comments above a declaration or a group of them, or at the end of the line
// with the names.
func Marked(source string) (marked []string) {
	if !strings.Contains(source, Mark) {
		return nil
	}
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(source))
	s.Init(file, []byte(source), nil, scanner.ScanComments)
	var (
		previous   = token.SEMICOLON
		depth      int      // of brackets, without those of a group of variables
		inNames    = true   // the statement has had only "var", names and commas
		names      []string // of the latest statement
		line       int      // of these names
		above, all bool     // the mark is above the statement, or above its group
	)
	// A mark at the end of a line applies to the names before it. Any other mark applies to the
	// next statement, or to all of "var ( … )".
	for pos, t, text := s.Scan(); t != token.EOF; pos, t, text = s.Scan() {
		switch {
		case t == token.COMMENT:
			isMark := strings.Fields(text)[0] == Mark
			if isMark && file.Line(pos) == line {
				marked = append(marked, names...)
			} else if isMark && inNames {
				above = true
			}
			continue
		case t == token.SEMICOLON && depth == 0:
			inNames, above = true, false
		case inNames && t == token.LPAREN && previous == token.VAR:
			all = above
		case t == token.RPAREN && depth == 0:
			all = false
		case inNames && t == token.IDENT && previous != token.IDENT:
			if previous != token.COMMA {
				names, line = nil, file.Line(pos)
			}
			names = append(names, text)
			if above || all {
				marked = append(marked, text)
			}
		case t == token.LPAREN, t == token.LBRACK, t == token.LBRACE:
			depth++
			inNames = false
		case t == token.RPAREN, t == token.RBRACK, t == token.RBRACE:
			depth--
		case t != token.VAR && t != token.COMMA:
			inNames = false
		}
		previous = t
	}
	return marked
}
