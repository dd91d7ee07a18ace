package jupyter

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
)

const (
	// maxSteps is the greatest number of magics and pieces of Go code in one cell.
	maxSteps = 100
	// maxScanned is the number of bytes that splitCell reads to decide which lines are magics.
	maxScanned = 16 << 20
	// anyNumber is the maxArgs of a magic that takes any number of arguments.
	anyNumber = -1
)

// magic is a command of the kernel. One whose name begins with %% takes the rest of its cell as
// code.
type magic struct {
	name, usage, description string
	minArgs, maxArgs         int // number of arguments after the flags
	flags                    func(*flag.FlagSet, *magicOptions)
	run                      func(*run, step) error
	// changesHistory is true if the magic restores, empties or switches the namespace. %undo then
	// cannot take back its cell as a whole.
	changesHistory bool
}

// magics returns the magics in the order of %help.
func magics() []magic {
	return []magic{
		{name: "%load", usage: "[flags] NAME FILE...", description: "read data files into a variable, with the flags of \"farm set --in\"; without a declared type, infer and print one", minArgs: 2, maxArgs: anyNumber, flags: loadFlags, run: (*run).load},
		{name: "%save", usage: "[flags] NAME... FILE", description: "write a variable to a data file, such as .csv, .xlsx, .parquet, .npy or .json; with --lossy also if the file would lack some of its data. With --from TARGETS, write variables of these namespaces like \"farm get --out\". Further flags are --raw-csv, --row-per-key and --pages", minArgs: 2, maxArgs: anyNumber, flags: saveFlags, run: (*run).save},
		{name: "%plot", usage: "[flags] KIND [X] Y...", description: "draw a chart of lists, maps or fields, such as rows.Price. KIND is line, scatter, bar or hist; the flags are --title and --bins", minArgs: 2, maxArgs: anyNumber, flags: plotFlags, run: (*run).plot},
		{name: "%map", usage: "[flags] RESULT = FUNC [LIST]", description: "call a function for each element of a list, on all workers. With --from JOB or --from-all JOB in place of LIST, call it with the results of these jobs, as \"farm map\" does; with --after JOB, wait for that job", minArgs: 3, maxArgs: 4, flags: mapFlags, run: (*run).mapList},
		{name: "%partial", usage: "VALUES, POSITIONS = RESULT", description: "read the results that a failed or unfinished %map has for RESULT, and their positions in its list", minArgs: 4, maxArgs: 4, run: (*run).partial},
		{name: "%%px", usage: "[flags] [TARGETS]", description: "run the rest of the cell in many namespaces. TARGETS is their number or a selection such as c{0..3}, and stays for later cells (at first: " + defaultTargets + "). The flags --messages=false, --rounds, --store-every, --retries, --cpus, --memory, --id and --resume are as for \"farm exec\". With --detach, the cell ends as soon as its loop has begun", maxArgs: 1, flags: pxFlags, run: (*run).px},
		{name: "%scatter", usage: "[--id ID] LIST [TARGETS]", description: "give each of these namespaces a part of a list; with an ID only once", minArgs: 1, maxArgs: 2, flags: onceFlags, run: (*run).scatter},
		{name: "%gather", usage: "[flags] LIST [TARGETS]", description: "join their lists or single values into a variable of the notebook. With --out FILE, write them to a file like \"farm gather --out\", which also takes --raw-csv and --pages", minArgs: 1, maxArgs: 2, flags: gatherFlags, run: (*run).gather},
		{name: "%push", usage: "[--id ID] NAME [TARGETS]", description: "give each of these namespaces a copy of a variable; with an ID only once", minArgs: 1, maxArgs: 2, flags: onceFlags, run: (*run).push},
		{name: "%pull", usage: "LIST = NAME [TARGETS]", description: "collect a variable from each of them into a list of the notebook", minArgs: 3, maxArgs: 4, run: (*run).pull},
		{name: "%who", description: "list the declarations and variables", run: (*run).who},
		{name: "%remove", usage: "NAME...", description: "remove variables, declarations or imports that nothing else uses", minArgs: 1, maxArgs: anyNumber, run: (*run).remove},
		{name: "%undo", usage: "[STEP [TARGETS]]", description: "take back the last cell that changed the namespace; again: go further back. With the ID of a step, take back that %%px", maxArgs: 2, run: (*run).undo, changesHistory: true},
		{name: "%reset", description: "empty the namespace for good, and the numbered ones of %%px", run: (*run).reset, changesHistory: true},
		{name: "%ns", usage: "[NAME]", description: "show the notebook's namespace, or run the following cells in another one", maxArgs: 1, run: (*run).selectNamespace, changesHistory: true},
		{name: "%timeout", usage: "TIME", description: "let each later cell run for this time, such as 2h, until the kernel restarts (at first: 10m)", minArgs: 1, maxArgs: 1, run: (*run).setTimeout},
		{name: "%help", description: "show this list", run: (*run).help},
	}
}

func (m magic) synopsis() string { return strings.TrimSpace(m.name + " " + m.usage) }

func (m magic) help() string { return m.synopsis() + "\n    " + m.description + "\n" }

func findMagic(name string) (magic, bool) {
	all := magics()
	if i := slices.IndexFunc(all, func(m magic) bool { return m.name == name }); i >= 0 {
		return all[i], true
	}
	return magic{}, false
}

// help runs %help.
func (r *run) help(step) error {
	fmt.Fprint(r.io.Out, "A cell has Go code, and shows the value of its last expression. These magics can stand on lines between the code:\n\n")
	for _, m := range magics() {
		fmt.Fprint(r.io.Out, m.help())
	}
	return nil
}

// step is a part of a cell: a magic, or the Go code between magics.
type step struct {
	magic   magic // zero for Go code
	args    []string
	options magicOptions
	code    string // begins with empty lines, so that positions in it are positions in the cell
}

func (s step) isGoCode() bool { return s.magic.name == "" }

func (s step) run(r *run) error {
	if s.isGoCode() {
		return r.runCode(s)
	}
	return s.magic.run(r, s)
}

// piece is the text of a step. Only a magic with %% has both a line and code.
type piece struct{ magicLine, code string }

// splitCell splits a cell at its magics. A line that begins with % is one, unless it continues the
// code before it, as in a raw string.
func splitCell(cell string) ([]piece, error) {
	var pieces []piece
	var codeStart, linesBeforeCode int // position of the code since the last magic
	codeUpTo := func(end int) string { return strings.Repeat("\n", linesBeforeCode) + cell[codeStart:end] }
	addCode := func(end int) {
		if strings.TrimSpace(cell[codeStart:end]) != "" {
			pieces = append(pieces, piece{code: codeUpTo(end)})
		}
	}
	var lineEnd, lineCount, scanned int
	for line := range strings.Lines(cell) {
		lineStart := lineEnd
		lineEnd += len(line)
		lineCount++
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "%") {
			continue
		}
		// FindMissing below reads all code since the last magic, so the work can grow
		// quadratically.
		scanned += lineStart - codeStart
		if scanned > maxScanned {
			return nil, usage.Errorf("the cell has too many lines that begin with %% inside its code; split the cell, or load the text from a file")
		}
		// If the code before the line is unfinished, the line belongs to that code.
		if assist.FindMissing(cell[codeStart:lineStart]) != assist.Nothing {
			continue
		}
		addCode(lineStart)
		codeStart, linesBeforeCode = lineEnd, lineCount
		if strings.HasPrefix(line, "%%") {
			return append(pieces, piece{magicLine: line, code: codeUpTo(len(cell))}), nil
		}
		pieces = append(pieces, piece{magicLine: line})
		if len(pieces) > maxSteps {
			return nil, usage.Errorf("the cell has more than %d magics and pieces of code", maxSteps)
		}
	}
	addCode(len(cell))
	return pieces, nil
}

// parseCell returns the steps of a cell. A mistake in any magic is an error before a step has run.
func parseCell(cell string) ([]step, error) {
	pieces, err := splitCell(cell)
	if err != nil {
		return nil, err
	}
	steps := make([]step, len(pieces))
	for i, p := range pieces {
		if p.magicLine != "" {
			if steps[i], err = parseMagic(p.magicLine); err != nil {
				return nil, err
			}
		}
		steps[i].code = p.code
	}
	return steps, nil
}

func parseMagic(line string) (s step, err error) {
	words, err := splitWords(line)
	if err != nil {
		return s, err
	}
	m, ok := findMagic(words[0])
	if !ok {
		return s, usage.Errorf("there is no magic %s; %%help lists them", console.QuoteStart(words[0]))
	}
	s = step{magic: m, args: words[1:]}
	if m.flags != nil {
		parser := flag.NewFlagSet(m.name, flag.ContinueOnError)
		parser.SetOutput(io.Discard)
		m.flags(parser, &s.options)
		if err := parser.Parse(s.args); err != nil {
			return s, s.usageError(err.Error())
		}
		s.args = parser.Args()
	}
	if i := slices.IndexFunc(s.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }); i >= 0 {
		return s, s.usageError(console.QuoteStart(s.args[i]) + " cannot stand here")
	}
	if len(s.args) < m.minArgs || (m.maxArgs != anyNumber && len(s.args) > m.maxArgs) {
		return s, s.usageError("the number of arguments is wrong")
	}
	return s, nil
}

func (s step) usageError(problem string) error {
	return usage.Errorf("%s; usage: %s", problem, s.magic.synopsis())
}

// splitWords splits a line at spaces outside single and double quotes, and removes the quotes.
func splitWords(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote rune // the open quotation mark, or 0
	inWord := false
	for _, c := range line + " " { // the space ends the last word
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote, inWord = c, true
		case quote != 0 || !unicode.IsSpace(c):
			word.WriteRune(c)
			inWord = true
		case inWord:
			words = append(words, word.String())
			inWord = false
			word.Reset()
		}
	}
	if quote != 0 {
		return nil, usage.Errorf("the closing %c is missing in %s", quote, console.QuoteStart(line))
	}
	return words, nil
}
