package argv

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// A line passes through three forms. Parse splits each argument into pieces: plain text and pairs
// of braces. For each input, fill turns the pieces into words, in which values have replaced the
// placeholders. Expand then joins the words to arguments, or lets a Language put them into a
// script.

// Template is a command line with placeholders. It is safe for concurrent use.
//
//	{}                     the input; for an input with columns, each of its values
//	{.} {/} {//} {/.}      the same without extension; its basename; its folder; its basename without extension
//	{..} {/..}             the input, and its basename, without any extension
//	{#}                    the number of the input
//	{NAME} {NAME.} …       a column; those of an array are called 1, 2 and so on, and a single value is 1
//	{{}} {{NAME}} …        the text {} or {NAME}
//
// NAME finds its column as the name of a field does: in any case, and with any signs between its
// words. Other braces are text, and so is ${NAME}. A line without a placeholder gets {} as its last
// argument.
type Template struct {
	args     [][]piece // for a shell, one element with the whole script
	language Language  // nil without a shell
	quote    Quoter    // can be nil
	isClosed bool      // the input is never added as the last argument
}

// Close turns off the rule that a line without a placeholder gets the input as its last argument.
// Call it before any other method.
func (t *Template) Close() { t.isClosed = true }

// piece is text, or a pair of braces that an input may replace.
type piece struct {
	text string // with the braces
	form form

	doubled bool // doubtful braces have a second pair around them
	inPath  bool // the text next to a word in braces can be a part of a path
	inCode  bool // its argument is code for another program, as in print(f"{x}")
}

// form is the kind of a piece: plain text, a placeholder, or braces whose meaning depends on the
// input.
type form uint8

const (
	literal  form = iota
	whole         // {}, or a form such as {.} that selects a part of the input
	sequence      // {#}
	named         // a word in braces. An input with columns must have it
	numbered      // a number in braces. The input must have this column
	attached      // a number in braces after a letter, a digit or a dot. It can also be a count, as in the regular expression a{3}
	doubtful      // other braces, as in {print $1}, @{u} or [0-9]{3}. They are text unless a column has this name
)

func (p piece) inner() string { return p.text[1 : len(p.text)-1] }

// awkWords are the statements of awk that need no operand.
var awkWords = []string{"print", "printf", "next", "nextfile", "exit", "getline", "break", "continue", "return"}

// Parse returns the template of a command line that no shell reads. quote can be nil.
func Parse(args []string, quote Quoter) (*Template, error) {
	return parse(args, &Template{quote: quote})
}

// ParseScript joins the arguments with spaces to a script, and returns its template. Expand checks
// the script.
func ParseScript(args []string, language Language) (*Template, error) {
	return parse([]string{Script(args)}, &Template{language: language})
}

// parse adds the arguments to t.
func parse(args []string, t *Template) (*Template, error) {
	if err := Check(args); err != nil {
		return nil, err
	}
	for _, arg := range args {
		pieces := split(arg, t.language != nil)
		if slices.ContainsFunc(pieces, func(p piece) bool { return p.text == "{%}" && p.form == named }) {
			return nil, errors.New("farm has no placeholder {%} for a slot: {#} is the number of the input, and {{%}} is the text {%}")
		}
		if t.language == nil && isCode(arg, pieces) {
			for i := range pieces {
				pieces[i].inCode = true
			}
		}
		t.args = append(t.args, pieces)
	}
	return t, nil
}

// isCode reports whether an argument is probably code: it has no {}, and it has "(", "$" or a
// backslash, which names and paths lack. Its words in braces then belong to another language, as in
// print(f"{x}"), $ENV{HOME} and \p{L}.
func isCode(arg string, pieces []piece) bool {
	return strings.ContainsAny(arg, `($\`) && !slices.ContainsFunc(pieces, func(p piece) bool { return p.form == whole })
}

// split divides one argument into plain text and pairs of braces.
func split(arg string, isScript bool) (pieces []piece) {
	addText := func(text string) {
		if text != "" {
			pieces = append(pieces, piece{text: text, form: literal})
		}
	}
	// arg[:done] has become pieces, and open is the position of the latest opening brace.
	done, open := 0, -1
	for i := 0; i < len(arg); i++ {
		if arg[i] == '{' {
			open = i
		}
		if arg[i] != '}' || open < done {
			continue
		}
		// arg[open:i+1] is an innermost pair of braces.
		if isVariableAt(arg[:i+1], open, isScript) {
			addText(arg[done : open-1])
			addText(arg[open-1 : i+1]) // ${NAME} is a piece of its own, which Variables looks for
			done = i + 1
			continue
		}
		// Count the nested pairs. Two pairs stand for one pair as text, so {{x}} is the text {x},
		// and {{{x}}} is a placeholder between braces.
		inner := arg[open+1 : i]
		innerForm, pairs := formOf(inner), 1
		for innerForm != doubtful && open-pairs >= done && i+pairs < len(arg) && arg[open-pairs] == '{' && arg[i+pairs] == '}' {
			pairs++
		}
		addText(arg[done:open-pairs+1] + strings.Repeat("{", pairs/2))
		if pairs%2 == 0 {
			addText(inner)
		} else {
			pieces = append(pieces, pieceOfBraces(arg[:open], arg[open:i+1], arg[i+1:], innerForm))
		}
		addText(strings.Repeat("}", pairs/2))
		done = i + pairs
		i = done - 1
	}
	addText(arg[done:])
	return pieces
}

// pieceOfBraces returns the piece for a pair of braces. innerForm is the form that their content
// suggests, which the texts before and after them can overrule.
func pieceOfBraces(before, braces, after string, innerForm form) piece {
	p := piece{text: braces, form: innerForm}
	charBefore, charAfter := before[max(len(before)-1, 0):], after[:min(len(after), 1)]
	namesColumn := innerForm == named || innerForm == numbered
	switch {
	case isOtherSyntax(before, braces, after):
		p.form = literal
	case namesColumn && (slices.Contains(awkWords, p.inner()) || strings.ContainsAny(charBefore, "$%@^")):
		p.form = doubtful // the syntax of awk, sh, curl or git
	case innerForm == numbered && isNumber(p.inner()):
		p.form = formOfNumberAfter(before)
	default:
		p.doubled = charBefore+charAfter == "{}"
		p.inPath = strings.ContainsAny(charBefore+charAfter, pathCharacters)
	}
	return p
}

// isVariableAt reports whether the braces from open to the end of text belong to a variable, as in
// ${HOME}. In a script, a backslash makes the dollar sign text.
func isVariableAt(text string, open int, isScript bool) bool {
	before, hasDollar := strings.CutSuffix(text[:open], "$")
	f := formOf(text[open+1 : len(text)-1])
	return hasDollar && f != whole && f != sequence && (!isScript || !EndsInEscape(before))
}

// EndsInEscape reports whether a backslash at the end of a script would escape the next character.
func EndsInEscape(script string) bool {
	return (len(script)-len(strings.TrimRight(script, `\`)))%2 == 1
}

// pathCharacters are the usual characters of paths.
const pathCharacters = alphanumeric + "./_-"

// typeName matches a text that ends with the name of a type of Rust or Haskell.
var typeName = regexp.MustCompile(`(^|[^-/\w])[A-Z]\w*[a-z]\w* ?$`)

// isOtherSyntax reports whether braces that end with two dots are code, and no path: ${name/..}
// of bash, or a pattern such as Point {..}.
func isOtherSyntax(before, braces, after string) bool {
	if strings.HasSuffix(braces, "..}") && strings.HasSuffix(before, "$") {
		return true
	}
	inPath := after != "" && strings.IndexByte(pathCharacters, after[0]) >= 0
	return braces == "{..}" && !inPath && typeName.MatchString(before)
}

// formOfNumberAfter returns the form of a number in braces, from the text before it. After a class
// or group, as in [0-9]{3} or \d{3}, it is probably a count in a regular expression.
func formOfNumberAfter(before string) form {
	n := len(before)
	if n == 0 {
		return numbered
	}
	last := before[n-1]
	isClassEscape := n > 1 && before[n-2] == '\\' && strings.IndexByte("dDsSwW.", last) >= 0
	switch {
	case last == ']', last == ')', isClassEscape:
		return doubtful
	case strings.IndexByte(alphanumeric+".", last) >= 0:
		return attached
	}
	return numbered
}

// formOf returns the form that the text between braces suggests, whatever surrounds them.
func formOf(inner string) form {
	name, _ := splitEnding(inner)
	isSign := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	switch {
	case name == "":
		return whole
	case inner == "#":
		return sequence
	case isNumber(name):
		return numbered
	case inner == "%" || !strings.ContainsFunc(name, isSign): // parse refuses {%} with advice
		return named
	case !strings.ContainsAny(name, ".[ ") && isName(name): // as in {learning-rate}
		return named
	}
	return doubtful
}

// splitEnding divides the text between braces into a name and an element of pathEndings, or "".
func splitEnding(inner string) (name, ending string) {
	for _, ending := range pathEndings {
		if name, ok := strings.CutSuffix(inner, ending); ok {
			return name, ending
		}
	}
	return inner, ""
}

func (t *Template) has(f form) bool {
	return slices.ContainsFunc(t.args, func(arg []piece) bool {
		return slices.ContainsFunc(arg, func(p piece) bool { return p.form == f })
	})
}

// NeedsInput reports whether the line has a placeholder.
func (t *Template) NeedsInput() bool {
	return slices.ContainsFunc([]form{whole, sequence, named, numbered, attached}, t.has)
}

// NeedsColumns reports whether the line has a word in braces, and no {}.
func (t *Template) NeedsColumns() bool { return !t.has(whole) && len(t.Names()) > 0 }

// Names returns the words in braces, with their braces.
func (t *Template) Names() (names []string) {
	for _, p := range slices.Concat(t.args...) {
		if p.form == named {
			names = append(names, p.text)
		}
	}
	return names
}

// Mentions reports whether the line has a placeholder for the column with this name.
func (t *Template) Mentions(column string) bool {
	return slices.ContainsFunc(slices.Concat(t.args...), func(p piece) bool {
		if p.form == literal || p.form == whole {
			return false
		}
		name, _ := splitEnding(p.inner())
		onlyColumn := input{columns: []string{column}}
		return name == column || (!isNumber(name) && len(onlyColumn.find(p)) > 0)
	})
}

// TakesWholeInput reports whether the line depends on all columns of its input.
func (t *Template) TakesWholeInput() bool {
	appendsInput := !t.isClosed && !t.NeedsInput()
	return t.has(whole) || t.has(numbered) || t.has(attached) || appendsInput
}

// Program returns the first word of the line, or "" if a placeholder or the shell may change that
// word.
func (t *Template) Program() string {
	first := t.args[0]
	if first[0].form != literal {
		return ""
	}
	name, isCertain := first[0].text, len(first) == 1
	if t.language != nil {
		if end := strings.IndexAny(name, " \t\n;&|<>"); end >= 0 {
			name, isCertain = name[:end], true
		}
		isCertain = isCertain && !strings.ContainsAny(name, "'\"`$\\=*?[(~#")
	}
	if !isCertain {
		return ""
	}
	return name
}

// word is a piece in which an input has replaced the placeholder.
type word struct {
	text    string
	isValue bool     // values replace the text
	values  []string // several for {} and an input with columns
}

// Expand returns the arguments for an input, which is any JSON value. number is its position,
// counted from 1. If the line does not need an input, null and an empty input add no argument. An
// input from FailingInput replaces the whole line by a command that prints its cause and fails.
func (t *Template) Expand(input json.RawMessage, number int64) ([]string, error) {
	if args := failingLine(input); args != nil {
		return args, Check(args)
	}
	line, err := t.fill(input, number)
	if err != nil {
		return nil, err
	}
	if t.language != nil {
		args, err := t.language.Args(divide(line))
		if err != nil {
			return nil, err
		}
		return args, Check(args)
	}
	if t.quote != nil {
		if err := t.quote.apply(line); err != nil {
			return nil, err
		}
	}
	args := plainArgs(line)
	return args, Check(args)
}

// Preview returns a line for a shell that has the same effect as the arguments from Expand.
func (t *Template) Preview(input json.RawMessage, number int64) (string, error) {
	args, err := t.Expand(input, number)
	if err != nil || t.language == nil || IsFailing(input) {
		return Quote(args), err
	}
	line, err := t.fill(input, number)
	if err != nil {
		return "", err
	}
	return t.language.Preview(divide(line))
}

// plainArgs joins the words of a line that no shell reads. A placeholder that is a whole argument
// gives one argument for each of its values.
func plainArgs(line [][]word) (args []string) {
	for _, arg := range line {
		if len(arg) == 1 && arg[0].isValue {
			args = append(args, arg[0].values...)
			continue
		}
		var b strings.Builder
		for _, w := range arg {
			if b.Len() > MaxArg { // Check refuses the argument, so the rest is not needed
				break
			}
			if w.isValue {
				w.text = strings.Join(w.values, " ")
			}
			b.WriteString(w.text)
		}
		args = append(args, b.String())
	}
	return args
}

// fill returns the words of each argument.
func (t *Template) fill(raw json.RawMessage, number int64) ([][]word, error) {
	if len(raw) == 0 {
		raw = json.RawMessage("null")
	}
	ignoresInput := (t.isClosed || string(raw) == "null") && !t.NeedsInput()
	f := filler{number: number, absent: ignoresInput, usesWhole: t.has(whole)}
	var err error
	if !f.absent {
		if f.input, err = parseInput(raw); err != nil {
			return nil, err
		}
	}
	line := make([][]word, len(t.args))
	for i, arg := range t.args {
		for _, p := range arg {
			w, err := f.word(p)
			if err != nil {
				return nil, err
			}
			line[i] = append(line[i], w)
		}
	}
	// A line without a placeholder gets the input as its last argument.
	if !f.used && !f.absent && !t.isClosed {
		last, err := f.word(piece{text: "{}", form: whole})
		switch {
		case err != nil:
			return nil, err
		case t.language != nil:
			line[0] = append(line[0], word{text: " "}, last)
		default:
			line = append(line, []word{last}) //nolint:makezero // the other arguments are filled
		}
	}
	return line, nil
}

// filler turns pieces into words, for one input.
type filler struct {
	input
	number    int64 // the value of {#}
	absent    bool  // there is no input
	usesWhole bool  // the line has {} or a part of it
	used      bool  // a placeholder has been filled
	size      int   // bytes of the values so far
}

// word returns the word for a piece: the values of a placeholder, or else text.
func (f *filler) word(p piece) (w word, err error) {
	w.text = p.text
	if f.absent || p.form == literal {
		return w, nil
	}
	name, ending := f.resolve(p.inner())
	switch indexes := f.find(p); {
	// The input of a group has its key under the name of the placeholder, also for {//}.
	case p.form == whole && ending != "" && slices.Contains(f.columns, ending):
		w.values, err = pathParts([]json.RawMessage{f.values[slices.Index(f.columns, ending)]}, "")
	case p.form == whole:
		w.values, err = pathParts(f.values, ending)
	case p.form == sequence:
		w.values = []string{strconv.FormatInt(f.number, 10)}
	case p.form == attached && name == "1" && f.usesWhole && !f.isRow:
		return w, errors.New("{1} can be the input or a part of a regular expression here; write {} for the input, or {{1}} for the text {1}")
	// An input with a single value has it as {1}, whatever its column is called.
	case len(indexes) == 0 && name == "1" && p.form != doubtful && len(f.values) == 1:
		w.values, err = pathParts(f.values, ending)
	case len(indexes) == 0:
		return f.unmatched(p)
	case len(indexes) > 1:
		return w, fmt.Errorf("the input has two columns for %s, %q and %q: rename one", p.text, f.columns[indexes[0]], f.columns[indexes[1]])
	default:
		w.values, err = pathParts(f.values[indexes[0]:indexes[0]+1], ending)
	}
	for _, v := range w.values {
		f.size += len(v) + 1
		if f.size > MaxBytes {
			return w, fmt.Errorf("the arguments are %w: the limit is %d bytes in total; pass large data in a file", ErrLimit, MaxBytes)
		}
	}
	w.isValue, f.used = true, true
	return w, err
}

// unmatched returns the word for braces that name no column, or an error if they must name one.
func (f *filler) unmatched(p piece) (word, error) {
	switch {
	// The user has doubled the braces of a near-placeholder, as CheckSpelling advises. The outer
	// pair belongs to the pieces around p, so dropping the inner pair leaves one pair as text.
	case p.doubled && f.spellingAdvice(p) != "":
		return word{text: p.inner()}, nil
	// An input without columns goes to the line's {}, so a word in braces can only be text.
	case p.form == doubtful, p.form == named && f.usesWhole && !f.isRow:
		return word{text: p.text}, nil
	}
	return word{}, f.missingColumnError(p)
}
