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
		previous  = token.SEMICOLON
		depth     int      // of brackets, without those of a group of variables
		inNames   = true   // the statement has had only "var", names and commas
		names     []string // of the latest statement
		namesLine int      // of these names

		markAboveStatement, markAboveGroup bool
	)
	// A mark at the end of a line applies to the names before it. Any other mark applies to the
	// next statement, or to all of "var ( … )".
	for pos, tok, text := s.Scan(); tok != token.EOF; pos, tok, text = s.Scan() {
		switch {
		case tok == token.COMMENT:
			isMark := strings.Fields(text)[0] == Mark
			if isMark && file.Line(pos) == namesLine {
				marked = append(marked, names...)
			} else if isMark && inNames {
				markAboveStatement = true
			}
			continue
		case tok == token.SEMICOLON && depth == 0:
			inNames, markAboveStatement = true, false
		case inNames && tok == token.LPAREN && previous == token.VAR: // a group begins
			markAboveGroup = markAboveStatement
		case tok == token.RPAREN && depth == 0: // the group ends
			markAboveGroup = false
		case inNames && tok == token.IDENT && previous != token.IDENT: // a name; a type would follow a name
			if previous != token.COMMA {
				names, namesLine = nil, file.Line(pos)
			}
			names = append(names, text)
			if markAboveStatement || markAboveGroup {
				marked = append(marked, text)
			}
		case tok == token.LPAREN, tok == token.LBRACK, tok == token.LBRACE:
			depth++
			inNames = false
		case tok == token.RPAREN, tok == token.RBRACK, tok == token.RBRACE:
			depth--
		case tok != token.VAR && tok != token.COMMA:
			inNames = false
		}
		previous = tok
	}
	return marked
}
