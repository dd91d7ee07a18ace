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

// The parser cannot read an unfinished cell, so the functions of this file work on its tokens.

// lexeme is a token at code[start:end]. A semicolon that the scanner has inserted is empty.
type lexeme struct {
	tok        token.Token
	start, end int
}

// scan returns the tokens of code, without comments. inComment reports whether code ends in one.
func scan(code string) (tokens []lexeme, inComment bool) {
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(code))
	s.Init(file, []byte(code), nil, scanner.ScanComments)
	for {
		pos, tok, text := s.Scan()
		start := file.Offset(pos)
		switch {
		case tok == token.EOF:
			return tokens, inComment
		case tok == token.COMMENT:
			rest := code[start+len("//"):]
			isOpenLine := strings.HasPrefix(text, "//") && !strings.Contains(rest, "\n")
			isOpenBlock := strings.HasPrefix(text, "/*") && !strings.Contains(rest, "*/")
			inComment = isOpenLine || isOpenBlock
			continue
		case tok == token.SEMICOLON && text == "\n": // inserted by the scanner
			text = ""
		case text == "": // the scanner returns no text for an operator
			text = tok.String()
		case text[0] == '`': // a raw string, from which the scanner drops carriage returns
			text = code[start:]
			if length := strings.IndexByte(text[1:], '`'); length >= 0 {
				text = text[:length+len("``")]
			}
		}
		tokens = append(tokens, lexeme{tok: tok, start: start, end: min(start+len(text), len(code))})
	}
}

// scanToCursor returns the tokens of the text before a cursor, without a semicolon for the end of
// the text.
func scanToCursor(head string) (tokens []lexeme, inComment bool) {
	tokens, inComment = scan(head)
	if n := len(tokens); n > 0 && tokens[n-1].tok == token.SEMICOLON && tokens[n-1].start == len(head) {
		tokens = tokens[:n-1]
	}
	return tokens, inComment
}

func isOpeningBracket(t token.Token) bool {
	return t == token.LPAREN || t == token.LBRACK || t == token.LBRACE
}
func isClosingBracket(t token.Token) bool {
	return t == token.RPAREN || t == token.RBRACK || t == token.RBRACE
}

// hasHeader reports whether a keyword begins a statement in which semicolons can come before the
// block.
func hasHeader(t token.Token) bool { return t == token.FOR || t == token.IF || t == token.SWITCH }

// unclosedBrackets returns the indexes of the open brackets, the innermost last, and the
// greatest depth.
func unclosedBrackets(tokens []lexeme) (open []int, depth int) {
	for i, l := range tokens {
		if isOpeningBracket(l.tok) {
			open = append(open, i)
			depth = max(depth, len(open))
		} else if isClosingBracket(l.tok) && len(open) > 0 {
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
	tokens, _ := scan(code)
	_, depth := unclosedBrackets(tokens)
	return depth <= cell.MaxNesting
}

// splitPieces cuts the tokens of a cell into its imports, declarations and statements.
func splitPieces(tokens []lexeme) (pieces [][]lexeme) {
	first, depth, inHeader := 0, 0, false
	for i, l := range tokens {
		switch {
		case isOpeningBracket(l.tok):
			depth++
		case isClosingBracket(l.tok):
			depth = max(depth-1, 0)
		case depth == 0 && hasHeader(l.tok):
			inHeader = true
		case depth == 0 && l.tok == token.SEMICOLON:
			// In the header of for, if or switch, only a line end separates pieces, and a typed
			// semicolon does not.
			if isLineEnd := l.start == l.end; isLineEnd || !inHeader {
				pieces = append(pieces, tokens[first:i])
				first = i + 1
				inHeader = false
			}
		}
	}
	return slices.DeleteFunc(append(pieces, tokens[first:]), func(piece []lexeme) bool { return len(piece) == 0 })
}

// closingText returns the text that completes the brackets, blocks and cases which the tokens have
// begun. For "if f(x" it returns "){}".
func closingText(tokens []lexeme) string {
	// There is one level for the top, and one for each open bracket.
	type level struct {
		missing string // "{}" after if, for or switch; ":" after case
		bracket string // closes the level
	}
	closingBrackets := map[token.Token]string{token.LPAREN: ")", token.LBRACK: "]", token.LBRACE: "}"}
	levels := []level{{}}
	for i, l := range tokens {
		switch inner := &levels[len(levels)-1]; {
		case hasHeader(l.tok):
			inner.missing = "{}"
		case l.tok == token.CASE:
			inner.missing = ":"
		case l.tok == token.COLON && inner.missing == ":":
			inner.missing = ""
		case isOpeningBracket(l.tok):
			// In a header, the brace behind "[]T" belongs to a literal.
			followsSliceType := i >= 2 && tokens[i-2].tok == token.RBRACK && tokens[i-1].tok == token.IDENT
			if l.tok == token.LBRACE && inner.missing == "{}" && !followsSliceType {
				inner.missing = ""
			}
			levels = append(levels, level{bracket: closingBrackets[l.tok]})
		case isClosingBracket(l.tok) && len(levels) > 1:
			levels = levels[:len(levels)-1]
		}
	}
	var b strings.Builder
	for _, l := range slices.Backward(levels) {
		b.WriteString(l.missing + l.bracket)
	}
	return b.String()
}

// clampCursor returns the nearest position at or before cursor at which a character of code begins,
// or its end.
func clampCursor(code string, cursor int) int {
	cursor = min(max(cursor, 0), len(code))
	for cursor > 0 && cursor < len(code) && !utf8.RuneStart(code[cursor]) {
		cursor--
	}
	return cursor
}

// wordAt returns the range of the letters and digits around a cursor.
func wordAt(code string, cursor int) (start, end int) {
	inName := func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	start = len(strings.TrimRightFunc(code[:cursor], inName))
	end = len(code) - len(strings.TrimLeftFunc(code[cursor:], inName))
	return start, end
}
