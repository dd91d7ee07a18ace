package ledger

import (
	"slices"
	"strings"
)

// Cell has the names in Go source, in the order of their first occurrence.
type Cell struct {
	Defines []string // at its top level
	Reads   []string // its statements name them before it defines them
	Uses    []Use
}

// Use has the names in the definition of another one.
type Use struct {
	By       string
	Names    []string
	IsMethod bool // By is a type, which keeps its other uses
}

// ReadCell finds the names in the source of a cell that compiles.
//
// Its result is a part of the replicated state, so it cannot use go/parser, which changes with Go.
// It need not be exact either, because the ledger learns all changes from the namespace. It only
// tells a new definition from a change that builds on the earlier value, and a used name from a
// leftover.
func ReadCell(source string) (c Cell) {
	var buffer [64]string
	words := scan(buffer[:0], source)
	for len(words) > 0 {
		length := statementLength(words)
		c.addStatement(words[:length])
		words = words[min(length+1, len(words)):]
	}
	return c
}

func (c *Cell) addStatement(words []string) {
	if len(words) < 2 {
		c.add(nil, words, false)
		return
	}
	switch keyword := words[0]; {
	case keyword == "import", keyword == "package":
	case keyword == "var", keyword == "type":
		for _, spec := range specsOf(words[1:]) {
			names, rest := leadingNames(spec)
			c.add(names, rest, keyword == "type")
		}
	case keyword == "const":
		c.addConstants(specsOf(words[1:]))
	case keyword == "func" && isName(words[1]):
		c.add(words[1:2], words[2:], true)
	case keyword == "func":
		c.addMethod(words)
	default:
		if names, rest := leadingNames(words); len(rest) > 0 && rest[0] == ":=" {
			c.add(names, rest[1:], false)
		} else {
			c.add(nil, words, false)
		}
	}
}

// addConstants lets each constant use the first one, under whose name the namespace stores the
// group.
func (c *Cell) addConstants(specs [][]string) {
	var first []string
	for _, spec := range specs {
		names, rest := leadingNames(spec)
		if first == nil && len(names) > 0 && names[0] != "_" {
			// The semicolon keeps the name apart from the last word of the definition.
			first = []string{";", names[0]}
		}
		c.add(names, slices.Concat(rest, first), true)
	}
}

// addMethod adds a statement that begins with "func (". It is a method, or calls a function
// literal.
func (c *Cell) addMethod(words []string) {
	// A method has the words "func ( r T ) name (". end is the index of the first ")".
	end := slices.Index(words, ")")
	isMethod := end > 2 && end+2 < len(words) && isName(words[end-1]) && isName(words[end+1]) && words[end+2] == "("
	if !isMethod {
		c.add(nil, words, false)
		return
	}
	receiver := words[end-1]
	method := receiver + "." + words[end+1]
	c.add([]string{method}, words, true)
	c.Uses = append(c.Uses, Use{By: receiver, Names: []string{method}, IsMethod: true})
}

// add adds a statement that defines some names. isCode means that its other words do not run now.
func (c *Cell) add(defined, words []string, isCode bool) {
	used := freeNames(words)
	for _, name := range used {
		if !isCode && !slices.Contains(c.Defines, name) {
			c.Reads = appendNew(c.Reads, name)
		}
	}
	for _, name := range defined {
		if name != "_" && len(c.Uses) < maxCellNames {
			c.Defines, c.Uses = appendNew(c.Defines, name), append(c.Uses, Use{By: name, Names: used})
		}
	}
}

// maxCellNames limits each list of a Cell, and so the time of ReadCell.
const maxCellNames = 1000

func appendNew(list []string, name string) []string {
	if len(list) >= maxCellNames || slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}

// freeNames returns the names in a statement without fields, and without those that it declares
// itself.
func freeNames(words []string) (names []string) {
	var local []string
	for i := 0; i < len(words); i++ {
		list, rest := leadingNames(words[i:])
		if len(list) == 0 {
			continue
		}
		hasType := len(rest) > 0 && isName(rest[0]) // as in "a, b int"
		isDeclared := hasType || (len(rest) > 0 && rest[0] == ":=") || (i > 0 && words[i-1] == "var")
		if i > 0 && words[i-1] == "." {
			list = list[1:]
		}
		for _, name := range list {
			if isDeclared {
				local = appendNew(local, name)
			} else if !slices.Contains(local, name) {
				names = appendNew(names, name)
			}
		}
		// Continue after the list.
		i = len(words) - len(rest) - 1
	}
	return names
}

// leadingNames splits a list such as "a, b" from the beginning of some words.
func leadingNames(words []string) (names, rest []string) {
	if len(words) > 0 && isName(words[0]) && (len(words) == 1 || words[1] != ",") {
		return words[:1:1], words[1:] // the usual case needs no memory
	}
	for len(words) > 0 && isName(words[0]) {
		names, words = append(names, words[0]), words[1:]
		if len(words) < 2 || words[0] != "," || !isName(words[1]) {
			break
		}
		words = words[1:]
	}
	return names, words
}

// specsOf returns the lines of a declaration that can be a group in parentheses.
func specsOf(words []string) (specs [][]string) {
	if len(words) < 2 || words[0] != "(" {
		return [][]string{words}
	}
	for words = words[1 : len(words)-1]; len(words) > 0; {
		length := statementLength(words)
		specs, words = append(specs, words[:length]), words[min(length+1, len(words)):]
	}
	return specs
}

// statementLength returns the number of words before the semicolon that ends the first statement.
func statementLength(words []string) int {
	depth := 0
	// The semicolons in the header of such a statement do not end it.
	isInHeader := words[0] == "for" || words[0] == "if" || words[0] == "switch"
	for i, word := range words {
		switch word {
		case "(", "[", "{":
			depth++
		case ")", "]":
			depth--
		case "}":
			depth--
			isInHeader = isInHeader && (depth > 0 || (i+1 < len(words) && words[i+1] == "else"))
		case ";":
			if depth == 0 && !isInHeader {
				return i
			}
		}
	}
	return len(words)
}

// isLetter counts each byte of a non-ASCII character as a letter. c|0x20 is the lower case.
func isLetter(c byte) bool { return c == '_' || c >= 0x80 || ('a' <= c|0x20 && c|0x20 <= 'z') }
func isDigit(c byte) bool  { return '0' <= c && c <= '9' }

func isName(word string) bool {
	if !isLetter(word[0]) {
		return false
	}
	switch word {
	case "break", "case", "chan", "const", "continue", "default", "defer", "else", "fallthrough", "for", "func", "go", "goto",
		"if", "import", "interface", "map", "package", "range", "return", "select", "struct", "switch", "type", "var":
		return false
	}
	return true
}

// literal stands for a number or a string.
const literal = "0"

// scan appends the words of Go source, with the semicolons that end its lines. A message names its
// function in a string, so a string with one name gives that name in parentheses.
func scan(words []string, source string) []string {
	for source != "" {
		word, length := nextWord(source)
		switch {
		case word == "\n" && len(words) > 0 && endsLine(words[len(words)-1]):
			words = append(words, ";")
		case word == "\n", word == "":
		case word[0] == '"':
			words = append(words, "(", word[1:], ")")
		default:
			words = append(words, word)
		}
		source = source[length:]
	}
	return words
}

func endsLine(word string) bool {
	return isName(word) || slices.Contains([]string{literal, ")", "]", "}", "++", "--", "return", "break", "continue", "fallthrough"}, word)
}

// nextWord returns the first word of some source, and the number of its bytes. The word is empty
// for spaces and comments. For a string with one name, it lacks the second quotation mark.
func nextWord(source string) (word string, length int) {
	upTo := func(from int, end string) int {
		before, _, _ := strings.Cut(source[from:], end)
		return from + len(before)
	}
	switch c := source[0]; {
	case c == ' ' || c == '\t' || c == '\r':
		return "", 1
	case strings.HasPrefix(source, "//"):
		return "", upTo(0, "\n")
	case strings.HasPrefix(source, "/*"):
		return "", min(upTo(2, "*/")+2, len(source))
	case c == '`':
		return literal, min(upTo(1, "`")+1, len(source))
	case c == '"' || c == '\'':
		length = quotedLength(source)
		if isOneName := c == '"' && length > 2 && isLetter(source[1]) && wordLength(source[1:]) == length-2; isOneName {
			return source[:length-1], length
		}
		return literal, length
	case isDigit(c):
		return literal, wordLength(source)
	case isLetter(c):
		length = wordLength(source)
		return source[:length], length
	case strings.HasPrefix(source, ":="), strings.HasPrefix(source, "++"), strings.HasPrefix(source, "--"):
		return source[:2], 2
	}
	return source[:1], 1
}

// wordLength returns the length of the name or the number with which source begins.
func wordLength(source string) (length int) {
	isNumber := isDigit(source[0])
	for length < len(source) && (isLetter(source[length]) || isDigit(source[length]) || (isNumber && source[length] == '.')) {
		length++
	}
	return length
}

func quotedLength(source string) int {
	for i := 1; i < len(source); i++ {
		switch source[i] {
		case '\\':
			i++
		case source[0]:
			return i + 1
		}
	}
	return len(source)
}
