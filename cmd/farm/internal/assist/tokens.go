package assist

import (
	"go/scanner"
	"go/token"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"farm/internal/engine/cell"
	"farm/internal/namespace"
)

// lexeme is a token at code[start:end]. A semicolon that the scanner has inserted is empty.
type lexeme struct {
	tok        token.Token
	start, end int
}

// scan returns the tokens of code, without comments. inComment reports whether code ends in one.
func scan(code string) (list []lexeme, inComment bool) {
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(code))
	s.Init(file, []byte(code), nil, scanner.ScanComments)
	for {
		pos, tok, text := s.Scan()
		start := file.Offset(pos)
		switch {
		case tok == token.EOF:
			return list, inComment
		case tok == token.COMMENT:
			rest := code[start+2:]
			inComment = text[1] == '/' && !strings.Contains(rest, "\n") || text[1] == '*' && !strings.Contains(rest, "*/")
			continue
		case tok == token.SEMICOLON && text == "\n":
			text = ""
		case text == "":
			text = tok.String()
		case text[0] == '`': // the scanner drops its carriage returns
			text = code[start:]
			if strings.Contains(text[1:], "`") {
				text = text[:strings.IndexByte(text[1:], '`')+2]
			}
		}
		list = append(list, lexeme{tok, start, min(start+len(text), len(code))})
	}
}

// typed returns the tokens of the text before a cursor, without a semicolon for the end of the
// text.
func typed(head string) (list []lexeme, inComment bool) {
	list, inComment = scan(head)
	if n := len(list); n > 0 && list[n-1].tok == token.SEMICOLON && list[n-1].start == len(head) {
		list = list[:n-1]
	}
	return list, inComment
}

func opens(t token.Token) bool  { return t == token.LPAREN || t == token.LBRACK || t == token.LBRACE }
func closes(t token.Token) bool { return t == token.RPAREN || t == token.RBRACK || t == token.RBRACE }

// hasHeader reports whether a keyword begins a statement in which semicolons can come before the
// block.
func hasHeader(t token.Token) bool { return t == token.FOR || t == token.IF || t == token.SWITCH }

// unclosed returns the indexes of the open brackets, the innermost last, and the greatest depth.
func unclosed(list []lexeme) (open []int, depth int) {
	for i, l := range list {
		if opens(l.tok) {
			open = append(open, i)
			depth = max(depth, len(open))
		} else if closes(l.tok) && len(open) > 0 {
			open = open[:len(open)-1]
		}
	}
	return open, depth
}

// withinLimits reports whether farm would accept the size and the nesting of a cell.
func withinLimits(code string) bool {
	if len(code) > namespace.DefaultMaxSource {
		return false
	}
	list, _ := scan(code)
	_, depth := unclosed(list)
	return depth <= cell.MaxNesting
}

// split cuts the tokens of a cell into its imports, declarations and statements.
func split(list []lexeme) (pieces [][]lexeme) {
	first, depth, header := 0, 0, false
	for i, l := range list {
		switch {
		case opens(l.tok):
			depth++
		case closes(l.tok):
			depth = max(depth-1, 0)
		case depth > 0: // inside brackets, nothing ends a piece
		case hasHeader(l.tok):
			header = true
		// In the header of for, if or switch, only a line end separates pieces, and a typed
		// semicolon does not.
		case l.tok == token.SEMICOLON && (!header || l.start == l.end):
			pieces, first, header = append(pieces, list[first:i]), i+1, false
		}
	}
	return slices.DeleteFunc(append(pieces, list[first:]), func(piece []lexeme) bool { return len(piece) == 0 })
}

// ending returns the text that completes the brackets, blocks and cases which the tokens have
// begun. For "if f(x" it returns "){}".
func ending(list []lexeme) string {
	type level struct{ bracket, missing string }
	levels := []level{{}}
	for i, l := range list {
		switch inner := &levels[len(levels)-1]; {
		case hasHeader(l.tok):
			inner.missing = "{}"
		case l.tok == token.CASE:
			inner.missing = ":"
		case l.tok == token.COLON && inner.missing == ":":
			inner.missing = ""
		case opens(l.tok):
			// In a header, the brace behind "[]T" belongs to a literal.
			if l.tok == token.LBRACE && inner.missing == "{}" && (i < 2 || list[i-2].tok != token.RBRACK || list[i-1].tok != token.IDENT) {
				inner.missing = ""
			}
			levels = append(levels, level{bracket: map[token.Token]string{token.LPAREN: ")", token.LBRACK: "]", token.LBRACE: "}"}[l.tok]})
		case closes(l.tok) && len(levels) > 1:
			levels = levels[:len(levels)-1]
		}
	}
	var b strings.Builder
	for _, l := range slices.Backward(levels) {
		b.WriteString(l.missing + l.bracket)
	}
	return b.String()
}

// clamp returns the nearest position at or before cursor at which a character of code begins, or
// its end.
func clamp(code string, cursor int) int {
	cursor = min(max(cursor, 0), len(code))
	for cursor > 0 && cursor < len(code) && !utf8.RuneStart(code[cursor]) {
		cursor--
	}
	return cursor
}

// wordAt returns the range of the letters and digits around a cursor.
func wordAt(code string, cursor int) (start, end int) {
	inName := func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	return len(strings.TrimRightFunc(code[:cursor], inName)), len(code) - len(strings.TrimLeftFunc(code[cursor:], inName))
}
