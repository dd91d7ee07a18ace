package ledger

import (
	"slices"
	"strings"
)

// This file is a rough parser of Go, which finds the names that a cell defines and reads. scan cuts
// the source into words (tokens), ReadCell groups the words into statements, and addStatement
// examines each statement.

// Cell has the names in Go source, in the order of their first occurrence.
type Cell struct {
	Defines []string // the names that it declares at its top level; a method is "T.Name"
	Reads   []string // the names that its statements use before it defines them
	Uses    []Use    // for each definition
}

// Use has the names that occur in the definition of another name.
type Use struct {
	By       string // the defined name
	Names    []string
	IsMethod bool // Names has a new method of the type By, which keeps its other uses
}

// ReadCell finds the names in the source of a cell that compiles.
//
// Its result is a part of the replicated state, so it cannot use go/parser, which changes with Go.
// It need not be exact either, because the ledger learns all changes from the namespace. It only
// tells a new definition from a change that builds on the earlier value, and a name that the cell
// uses from one that it ignores.
func ReadCell(source string) (c Cell) {
	var buffer [64]string
	words := scan(buffer[:0], source)
	for len(words) > 0 {
		var statement []string
		statement, words = cutStatement(words)
		c.addStatement(statement)
	}
	return c
}

// addStatement adds the names in a statement at the top level of the cell.
func (c *Cell) addStatement(words []string) {
	if len(words) < 2 {
		c.addReads(freeNames(words))
		return
	}
	switch keyword := words[0]; {
	case keyword == "import", keyword == "package":
		return
	case keyword == "var":
		for _, spec := range specsOf(words[1:]) {
			names, rest := leadingNames(spec)
			c.addVariables(names, rest)
		}
	case keyword == "type":
		for _, spec := range specsOf(words[1:]) {
			names, rest := leadingNames(spec)
			c.addDefinitions(names, freeNames(rest))
		}
	case keyword == "const":
		c.addConstants(specsOf(words[1:]))
	case keyword == "func" && isName(words[1]):
		c.addDefinitions(words[1:2], freeNames(words[2:]))
	case keyword == "func":
		c.addMethod(words)
	default:
		if names, rest := leadingNames(words); len(rest) > 0 && rest[0] == ":=" {
			c.addVariables(names, rest[1:])
		} else {
			c.addReads(freeNames(words))
		}
	}
}

// addConstants adds a group of constants. Each one counts as using the first, under whose name the
// namespace stores the group.
func (c *Cell) addConstants(specs [][]string) {
	var useOfFirst []string // words that are appended to each definition
	for _, spec := range specs {
		names, rest := leadingNames(spec)
		if useOfFirst == nil && len(names) > 0 && names[0] != "_" {
			// The semicolon keeps the name apart from the last word of the definition.
			useOfFirst = []string{";", names[0]}
		}
		c.addDefinitions(names, freeNames(slices.Concat(rest, useOfFirst)))
	}
}

// addMethod adds a statement that begins with "func (". It is a method, or calls a function
// literal.
func (c *Cell) addMethod(words []string) {
	// A method has the words "func ( r T ) name (". end is the index of the first ")".
	end := slices.Index(words, ")")
	isMethod := end > 2 && end+2 < len(words) && isName(words[end-1]) && isName(words[end+1]) && words[end+2] == "("
	if !isMethod {
		c.addReads(freeNames(words))
		return
	}
	receiver := words[end-1]
	method := receiver + "." + words[end+1]
	c.addDefinitions([]string{method}, freeNames(words))
	c.Uses = append(c.Uses, Use{By: receiver, Names: []string{method}, IsMethod: true})
}

// addVariables adds new variables. Unlike the body of a function, their initializer runs at once,
// so the cell reads the names in it.
func (c *Cell) addVariables(variables, initializer []string) {
	used := freeNames(initializer)
	c.addReads(used)
	c.addDefinitions(variables, used)
}

// addReads adds the names that a statement reads, except for those that the cell has defined.
func (c *Cell) addReads(names []string) {
	for _, name := range names {
		if !slices.Contains(c.Defines, name) {
			c.Reads = appendNew(c.Reads, name)
		}
	}
}

// addDefinitions adds the names that a statement defines, with the names that it uses for them.
func (c *Cell) addDefinitions(defined, used []string) {
	for _, name := range defined {
		if name != "_" && len(c.Uses) < maxCellNames {
			c.Defines = appendNew(c.Defines, name)
			c.Uses = append(c.Uses, Use{By: name, Names: used})
		}
	}
}

// maxCellNames limits each list of a Cell, and so the time of ReadCell.
const maxCellNames = 1000

// appendNew appends a name to a list, unless the list has it or is full.
func appendNew(list []string, name string) []string {
	if len(list) >= maxCellNames || slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}

// freeNames returns the names that a statement takes from outside: all but the names of fields and
// methods after a dot, and those that the statement declares itself.
func freeNames(words []string) (names []string) {
	var local []string
	for i := 0; i < len(words); i++ {
		list, rest := leadingNames(words[i:])
		if len(list) == 0 {
			continue
		}
		hasType := len(rest) > 0 && isName(rest[0]) // as in "a, b int"
		isDeclared := hasType || (len(rest) > 0 && rest[0] == ":=") || (i > 0 && words[i-1] == "var")
		if followsDot := i > 0 && words[i-1] == "."; followsDot {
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
		names = append(names, words[0])
		words = words[1:]
		if len(words) < 2 || words[0] != "," || !isName(words[1]) {
			break
		}
		words = words[1:]
	}
	return names, words
}

// specsOf returns the specs of a declaration, given the words after its keyword. A group in
// parentheses has a spec on each line, and any other declaration has one.
func specsOf(words []string) (specs [][]string) {
	if len(words) < 2 || words[0] != "(" {
		return [][]string{words}
	}
	words = words[1 : len(words)-1]
	for len(words) > 0 {
		var spec []string
		spec, words = cutStatement(words)
		specs = append(specs, spec)
	}
	return specs
}

// cutStatement splits words at the semicolon that ends the first statement.
func cutStatement(words []string) (statement, rest []string) {
	length := statementLength(words)
	return words[:length], words[min(length+1, len(words)):]
}

// statementLength returns the number of words before the semicolon that ends the first statement.
func statementLength(words []string) int {
	depth := 0
	// The semicolons in a header, as in "for i := 0; i < n; i++" or "else if v := x; v", end
	// nothing.
	mayHaveHeader := words[0] == "for" || words[0] == "if" || words[0] == "switch"
	for i, word := range words {
		switch word {
		case "(", "[", "{":
			depth++
		case ")", "]":
			depth--
		case "}":
			depth--
			precedesElse := i+1 < len(words) && words[i+1] == "else"
			if depth <= 0 && !precedesElse { // the last block of the statement has ended
				mayHaveHeader = false
			}
		case ";":
			if depth == 0 && !mayHaveHeader {
				return i
			}
		}
	}
	return len(words)
}

// isLetter reports whether a byte can begin a name. Each byte of a non-ASCII character can.
func isLetter(c byte) bool {
	return c == '_' || c >= 0x80 || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}
func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isName reports whether a word is an identifier, and no keyword.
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

// literal is the word that stands for any number, rune or string, whose content does not matter.
const literal = "0"

// scan appends the words of Go source to a list, with the semicolons that Go inserts at the ends of
// lines.
//
// A string that contains just one name can use that name, as "Add" does in farm.Send("a", "Add").
// So it becomes the words "( Add )".
func scan(words []string, source string) []string {
	for source != "" {
		word, length := nextWord(source)
		source = source[length:]
		switch {
		case word == "": // a space or a comment
			continue
		case word == "\n":
			if len(words) > 0 && endsLine(words[len(words)-1]) {
				words = append(words, ";")
			}
		case word[0] == '"':
			words = append(words, "(", word[1:], ")")
		default:
			words = append(words, word)
		}
	}
	return words
}

// endsLine reports whether Go inserts a semicolon after a word at the end of a line.
func endsLine(word string) bool {
	return isName(word) || slices.Contains([]string{literal, ")", "]", "}", "++", "--", "return", "break", "continue", "fallthrough"}, word)
}

// nextWord returns the first word of some source, and the number of its bytes there. The word is
// empty for spaces and comments. For a string that contains just one name, it is that name after a
// quotation mark.
func nextWord(source string) (word string, length int) {
	// indexOrEnd returns the index of the next end from an offset on, or the length of the source.
	indexOrEnd := func(from int, end string) int {
		before, _, _ := strings.Cut(source[from:], end)
		return from + len(before)
	}
	switch c := source[0]; {
	case c == ' ' || c == '\t' || c == '\r':
		return "", 1
	case strings.HasPrefix(source, "//"):
		return "", indexOrEnd(0, "\n")
	case strings.HasPrefix(source, "/*"):
		return "", min(indexOrEnd(2, "*/")+2, len(source))
	case c == '`':
		return literal, min(indexOrEnd(1, "`")+1, len(source))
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

// quotedLength returns the length of the string or rune with which source begins, including the
// quotation marks.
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
