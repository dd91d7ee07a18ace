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
	attached      // a number in braces after a letter, a digit or a point. It can also be a count, as in the regular expression a{3}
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

// split divides one argument into plain text and pairs of braces. shell means that the argument is
// a script.
func split(arg string, shell bool) (pieces []piece) {
	add := func(text string, f form) {
		if text != "" {
			pieces = append(pieces, piece{text: text, form: f})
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
		if isVariableAt(arg[:i+1], open, shell) {
			add(arg[done:open-1], literal)
			add(arg[open-1:i+1], literal)
			done = i + 1
			continue
		}
		// Count the nested pairs. Two pairs stand for one pair as text, so {{x}} is the text {x},
		// and {{{x}}} is a placeholder between braces.
		f, pairs := formOf(arg[open+1:i]), 1
		for f != doubtful && open-pairs >= done && i+pairs < len(arg) && arg[open-pairs] == '{' && arg[i+pairs] == '}' {
			pairs++
		}
		add(arg[done:open-pairs+1]+strings.Repeat("{", pairs/2), literal)
		switch {
		case pairs%2 == 0:
			add(arg[open+1:i], literal)
		case isOtherSyntax(arg[:open], arg[open:i+1], arg[i+1:]):
			add(arg[open:i+1], literal)
		case (f == named || f == numbered) && (slices.Contains(awkWords, arg[open+1:i]) || open > 0 && strings.IndexByte("$%@^", arg[open-1]) >= 0):
			add(arg[open:i+1], doubtful) // the syntax of awk, sh, curl or git
		case f == numbered && isNumber(arg[open+1:i]):
			add(arg[open:i+1], formOfNumberAfter(arg[:open]))
		default:
			before, after := arg[max(open-1, 0):open], arg[i+1:min(i+2, len(arg))]
			pieces = append(pieces, piece{text: arg[open : i+1], form: f,
				doubled: before+after == "{}", inPath: strings.ContainsAny(before+after, pathCharacters)})
		}
		add(strings.Repeat("}", pairs/2), literal)
		done = i + pairs
		i = done - 1
	}
	add(arg[done:], literal)
	return pieces
}

// isVariableAt reports whether the braces from open to the end of text belong to a variable, as in
// ${HOME}. In a script, a backslash makes the dollar sign text.
func isVariableAt(text string, open int, shell bool) bool {
	before, dollar := strings.CutSuffix(text[:open], "$")
	f := formOf(text[open+1 : len(text)-1])
	return dollar && f != whole && f != sequence && (!shell || !EndsInEscape(before))
}

// EndsInEscape reports whether a backslash at the end of a script would escape the next character.
func EndsInEscape(script string) bool {
	return (len(script)-len(strings.TrimRight(script, `\`)))%2 == 1
}

// pathCharacters are the usual characters of paths.
const pathCharacters = alphanumeric + "./_-"

// typeName matches a text that ends with the name of a type of Rust or Haskell.
var typeName = regexp.MustCompile(`(^|[^-/\w])[A-Z]\w*[a-z]\w* ?$`)

// isOtherSyntax reports whether braces that end with two points are code, and no path: ${name/..}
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
	switch n := len(before); {
	case n == 0: // the braces begin the argument
	case before[n-1] == ']', before[n-1] == ')', n > 1 && before[n-2] == '\\' && strings.IndexByte("dDsSwW.", before[n-1]) >= 0:
		return doubtful
	case strings.IndexByte(alphanumeric+".", before[n-1]) >= 0:
		return attached
	}
	return numbered
}

func formOf(inner string) form {
	name, _ := splitCut(inner)
	switch {
	case name == "":
		return whole
	case inner == "#":
		return sequence
	case isNumber(name):
		return numbered
	case inner == "%" || !strings.ContainsFunc(name, func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }):
		return named
	case !strings.ContainsAny(name, ".[ ") && isName(name): // as in {learning-rate}
		return named
	}
	return doubtful
}

// splitCut divides the text between braces into a name and an element of cuts, or "".
func splitCut(inner string) (name, how string) {
	for _, how := range cuts {
		if name, ok := strings.CutSuffix(inner, how); ok {
			return name, how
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
		name, _ := splitCut(p.inner())
		return name == column || (!isNumber(name) && len(input{columns: []string{column}}.find(p)) > 0)
	})
}

// Program returns the first word of the line, or "" if a placeholder or the shell may change that
// word.
func (t *Template) Program() string {
	first := t.args[0]
	if first[0].form != literal {
		return ""
	}
	name, complete := first[0].text, len(first) == 1
	if t.language != nil {
		if end := strings.IndexAny(name, " \t\n;&|<>"); end >= 0 {
			name, complete = name[:end], true
		}
		complete = complete && !strings.ContainsAny(name, "'\"`$\\=*?[(~#")
	}
	if !complete {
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
// counted from 1. If the line does not need an input, null and an empty input add no argument.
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
	f := filler{number: number, absent: (t.isClosed || string(raw) == "null") && !t.NeedsInput(), usesWhole: t.has(whole)}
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
	number    int64
	absent    bool // there is no input
	usesWhole bool // the line has {} or a part of it
	used      bool // a placeholder has been filled
	size      int  // bytes of the values so far
}

func (f *filler) word(p piece) (w word, err error) {
	w.text = p.text
	if f.absent || p.form == literal {
		return w, nil
	}
	name, how := f.resolve(p.inner())
	switch found := f.find(p); {
	case p.form == whole:
		w.values, err = cutAll(f.values, how)
	case p.form == sequence:
		w.values = []string{strconv.FormatInt(f.number, 10)}
	case p.form == attached && name == "1" && f.usesWhole && !f.isRow:
		return w, errors.New("{1} can be the input or a part of a regular expression here; write {} for the input, or {{1}} for the text {1}")
	// An input with a single value has it as {1}, whatever its column is called.
	case len(found) == 0 && name == "1" && p.form != doubtful && len(f.values) == 1:
		w.values, err = cutAll(f.values, how)
	case len(found) == 0:
		return f.text(p)
	case len(found) > 1:
		return w, fmt.Errorf("the input has two columns for %s, %q and %q: rename one", p.text, f.columns[found[0]], f.columns[found[1]])
	default:
		w.values, err = cutAll(f.values[found[0]:][:1], how)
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

// text returns the word for braces that name no column, or an error if they must name one.
func (f *filler) text(p piece) (word, error) {
	switch {
	// The user has doubled the braces of a near-placeholder, as CheckSpelling advises. The outer
	// pair belongs to the pieces around p, so dropping the inner pair leaves one pair as text.
	case p.doubled && f.rightSpelling(p) != "":
		return word{text: p.inner()}, nil
	// An input without columns goes to the line's {}, so a word in braces can only be text.
	case p.form == doubtful, p.form == named && f.usesWhole && !f.isRow:
		return word{text: p.text}, nil
	}
	return word{}, f.lacks(p)
}
