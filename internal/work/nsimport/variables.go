package nsimport

import "go/token"

// Variables returns the names of the variables that a cell declares in its namespace, with var or
// with :=.
func Variables(src string) (names []string) {
	list := scan(src)
	depth := 0       // of brackets of all kinds
	inGroup := false // the outermost bracket is that of "var ("
	for i, l := range list {
		before := kindAt(list, i-1)
		beginsStatement := i == 0 || before == token.SEMICOLON
		switch l.kind {
		case token.LPAREN, token.LBRACE, token.LBRACK:
			if depth == 0 {
				inGroup = before == token.VAR
			}
			depth++
		case token.RPAREN, token.RBRACE, token.RBRACK:
			depth--
		case token.IDENT:
			afterVar := depth == 0 && before == token.VAR
			beginsSpec := beginsStatement || before == token.LPAREN
			ofGroup := depth == 1 && inGroup && beginsSpec
			mayDefine := depth == 0 && beginsStatement // it declares variables if ":=" follows
			if !afterVar && !ofGroup && !mayDefine {
				continue
			}
			declared, next := nameList(list, i)
			if !mayDefine || next == token.DEFINE {
				names = append(names, declared...)
			}
		}
	}
	return names
}

// nameList returns the names in the list that begins with the identifier at i, without blank ones,
// and the token after it.
func nameList(list []lexeme, i int) (names []string, next token.Token) {
	for ; kindAt(list, i) == token.IDENT; i += 2 {
		if list[i].text != "_" {
			names = append(names, list[i].text)
		}
		next = kindAt(list, i+1)
		if next != token.COMMA {
			break
		}
	}
	return names, next
}
