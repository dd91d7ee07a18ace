package cell

import (
	"fmt"
	"go/token"
)

// bracket is an opening bracket. splitCell tracks them to find the top level of a cell.
type bracket struct {
	tok token.Token
	at  token.Position
}

// brackets is the stack of open brackets.
type brackets []bracket

var closingBracket = map[token.Token]token.Token{token.LPAREN: token.RPAREN, token.LBRACK: token.RBRACK, token.LBRACE: token.RBRACE}

// closedBy reports whether a closing bracket matches the innermost open one.
func (b brackets) closedBy(t token.Token) bool {
	return len(b) > 0 && closingBracket[b[len(b)-1].tok] == t
}

// bracketError returns the error for a missing or wrong closing bracket. The parameter found
// describes the text at the given position.
func bracketError(at token.Position, open brackets, found string) error {
	if len(open) == 0 {
		return &SourceError{Msgs: []string{fmt.Sprintf("%d:%d: unexpected %s: no bracket is open", at.Line, at.Column, found)}}
	}
	innermost := open[len(open)-1]
	return &SourceError{Msgs: []string{fmt.Sprintf("%d:%d: expected '%s' for the '%s' at %d:%d, found %s", at.Line, at.Column, closingBracket[innermost.tok], innermost.tok, innermost.at.Line, innermost.at.Column, found)}}
}
