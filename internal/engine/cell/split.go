package cell

import (
	"fmt"
	"go/scanner"
	"go/token"
	"strings"

	"farm/internal/base/text/unicode15"
)

// MaxNesting limits the depth of brackets in a cell, because the parser and the type checker are
// recursive.
const MaxNesting = 500

type pieceKind int

const (
	importPiece pieceKind = iota
	declPiece
	stmtPiece
)

// piece is a top-level part of a cell.
type piece struct {
	kind      pieceKind
	src       string
	line, col int // position of the first byte in the cell
}

type scannedToken struct {
	tok    token.Token
	offset int
}

// splitCell cuts a cell at its top-level semicolons. The first tokens of a piece determine its
// kind: import, type, const and named functions are declarations, everything else is a statement.
func splitCell(src string) ([]piece, error) {
	var s scanner.Scanner
	var errs scanner.ErrorList
	file := token.NewFileSet().AddFile("cell", -1, len(src))
	s.Init(file, []byte(src), func(pos token.Position, msg string) { errs.Add(pos, msg) }, 0)
	var pieces []piece
	var current []scannedToken // tokens of the piece that is being read
	var open brackets
	endPiece := func(end int) {
		if len(current) == 0 {
			return
		}
		isPackageClause := len(current) == 2 && current[0].tok == token.PACKAGE && current[1].tok == token.IDENT
		if len(pieces) == 0 && isPackageClause {
			current = current[:0] // a cell may begin with a package clause, like any Go file
			return
		}
		p := file.Position(file.Pos(current[0].offset))
		text := strings.TrimRight(src[current[0].offset:end], " \t\r\n")
		pieces = append(pieces, piece{kind: pieceKindOf(current), src: text, line: p.Line, col: p.Column})
		current = current[:0]
	}
	for {
		pos, tok, text := s.Scan()
		offset := file.Offset(pos)
		switch tok {
		case token.EOF:
			endPiece(len(src))
			if len(errs) > 0 {
				return nil, syntaxErrors(errs)
			}
			if len(open) > 0 {
				end := file.Pos(len(strings.TrimRight(src, " \t\r\n")))
				return nil, bracketError(file.Position(end), open, endOfCell)
			}
			return pieces, nil
		case token.IDENT:
			if !unicode15.IsIdentifier(text) {
				errs.Add(file.Position(pos), fmt.Sprintf("the name %s has a character that Unicode 15.0 lacks", unicode15.Quote(text)))
			}
		case token.LPAREN, token.LBRACK, token.LBRACE:
			p := file.Position(pos)
			open = append(open, bracket{tok, p})
			if len(open) > MaxNesting {
				return nil, &SourceError{Msgs: []string{fmt.Sprintf("%d:%d: brackets are nested more than %d deep", p.Line, p.Column, MaxNesting)}}
			}
		case token.RPAREN, token.RBRACK, token.RBRACE:
			if len(errs) == 0 && !open.closedBy(tok) {
				return nil, bracketError(file.Position(pos), open, "'"+tok.String()+"'")
			}
			open = open[:max(len(open)-1, 0)]
		case token.SEMICOLON:
			if len(open) > 0 {
				break // inside brackets, it is an ordinary token of the piece
			}
			if n := len(pieces); len(current) == 0 && n > 0 && pieces[n-1].kind == stmtPiece {
				// An empty part of a loop header, as in "for i := 0; ; i++", becomes a piece too.
				p := file.Position(pos)
				pieces = append(pieces, piece{kind: stmtPiece, line: p.Line, col: p.Column})
				continue
			}
			endPiece(offset)
			continue
		}
		current = append(current, scannedToken{tok, offset})
	}
}

func pieceKindOf(toks []scannedToken) pieceKind {
	switch toks[0].tok {
	case token.IMPORT:
		return importPiece
	case token.TYPE, token.CONST:
		return declPiece
	case token.FUNC:
		if declaresFunc(toks) {
			return declPiece
		}
	}
	return stmtPiece
}

// declaresFunc distinguishes function and method declarations from function literals.
func declaresFunc(toks []scannedToken) bool {
	at := func(i int) token.Token {
		if i < len(toks) {
			return toks[i].tok
		}
		return token.EOF
	}
	if at(1) == token.IDENT { // "func name"
		return true
	}
	// A method is "func (r T) M(", and a literal is "func (x T) R {".
	name := afterBrackets(toks, 1)
	params := name + 1
	if at(params) == token.LBRACK { // type parameters, or the type arguments of a literal's result
		params = afterBrackets(toks, params)
	}
	return at(name) == token.IDENT && at(params) == token.LPAREN
}

// afterBrackets returns the index of the token after the brackets that open at index i.
func afterBrackets(toks []scannedToken, i int) int {
	for depth := 0; i < len(toks); i++ {
		switch toks[i].tok {
		case token.LPAREN, token.LBRACK:
			depth++
		case token.RPAREN, token.RBRACK:
			depth--
		}
		if depth == 0 {
			break
		}
	}
	return i + 1
}

// endOfCell stands for the end of the source in syntax errors.
const endOfCell = "the end of the cell"

// clampErrorsToEnd moves errors behind the end of a piece to its end. The parser found them in
// code that farm added.
func clampErrorsToEnd(end token.Position, list scanner.ErrorList) scanner.ErrorList {
	for _, e := range list {
		if e.Pos.Line > end.Line || (e.Pos.Line == end.Line && e.Pos.Column >= end.Column) {
			e.Pos.Line, e.Pos.Column = end.Line, end.Column
			e.Msg = strings.NewReplacer("found '}'", "found "+endOfCell, "found 'EOF'", "found "+endOfCell, "found newline", "found "+endOfCell).Replace(e.Msg)
		}
	}
	return list
}

// end returns the position after the last byte.
func (p piece) end() token.Position {
	lastLine := p.src[strings.LastIndexByte(p.src, '\n')+1:]
	end := token.Position{Line: p.line + strings.Count(p.src, "\n"), Column: len(lastLine) + 1}
	if end.Line == p.line {
		end.Column += p.col - 1
	}
	return end
}

// syntaxErrors combines errors of the scanner or the parser into a *SourceError.
func syntaxErrors(list scanner.ErrorList) error {
	list.RemoveMultiples()
	sourceErr := &SourceError{}
	for _, syntaxErr := range list {
		if len(sourceErr.Msgs) == MaxMessages {
			break
		}
		sourceErr.Msgs = append(sourceErr.Msgs, formatPosition(syntaxErr.Pos)+": "+strings.ReplaceAll(syntaxErr.Msg, "'IDENT'", "a name"))
	}
	return sourceErr
}
