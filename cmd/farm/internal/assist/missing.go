package assist

import (
	"go/scanner"
	"go/token"
)

// Missing describes the missing part of an incomplete piece of Go code.
type Missing int

// Values of Missing.
const (
	// Nothing: the code is complete.
	Nothing Missing = iota
	// Operand: the last line cannot end a statement, for example because it ends with an
	// operator.
	Operand
	// Bracket: a bracket is not closed.
	Bracket
	// Text: a raw string or a comment is not closed. Empty lines belong to it.
	Text
)

// FindMissing returns the missing part of src. It looks only at tokens, so a parser can
// still reject code that FindMissing considers complete.
func FindMissing(src string) Missing {
	var s scanner.Scanner
	inOpenText := false // a raw string or a comment is not closed
	f := token.NewFileSet().AddFile("", -1, len(src))
	s.Init(f, []byte(src), func(_ token.Position, msg string) {
		inOpenText = inOpenText || msg == "raw string literal not terminated" || msg == "comment not terminated"
	}, 0)
	depth, endsStatement := 0, true
	for {
		_, tok, lit := s.Scan()
		switch tok {
		case token.EOF:
			switch {
			case inOpenText:
				return Text
			case depth > 0:
				return Bracket
			case !endsStatement:
				return Operand
			}
			return Nothing
		case token.LPAREN, token.LBRACK, token.LBRACE:
			depth++
		case token.RPAREN, token.RBRACK, token.RBRACE:
			depth--
		}
		// The scanner inserts a semicolon only after a line that can end a statement.
		endsStatement = tok == token.SEMICOLON && (lit == "\n" || lit == ";")
	}
}
