package shell

import (
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	expansion "mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// This file finds the words of a script that can name files, without running the script. A
// wordReader walks through all statements and branches in order. It keeps the values of variables
// and the possible current folders, as far as the text shows them, and lets package expand compute
// each word from these. A word that needs anything else is unknown.

// Limits of ReadWords. The parts of a script beyond them count as unknown.
const (
	maxWords   = 4096 // after expansion, and over all rounds of loops
	maxFolders = 16   // possible current folders
	maxNesting = 4    // scripts in the arguments of sh -c or eval
)

// Use is the meaning that the shell gives to a word.
type Use uint8

// The uses of words.
const (
	Argument  Use = iota // its meaning is up to a program
	Command              // the program of a command
	Place                // a folder for mkdir
	Entered              // a folder for cd
	Input                // the file of <
	Output               // the file of >
	Appending            // the file of >>
	Glob                 // a pattern for files
)

// Word is a word of a script as the shell expands it.
type Word struct {
	Text    string
	Use     Use
	Folders []string // all that can be the current folder there; "" is the one in which the script starts
}

// Words are the words of a script that can name files. All branches of the script count.
type Words struct {
	Known       []Word
	Unknown     []string // the source of those whose values only a run can tell
	SearchPaths []string // the values that the script gives to PATH
}

// builtins are the commands that the shells run themselves. The arguments of the quiet ones are
// seldom files.
var (
	quietBuiltins = []string{":", "echo", "printf", "test", "[", "true", "false", "exit", "return", "set", "shift", "shopt", "wait", "kill",
		"break", "continue", "umask", "ulimit", "pwd", "popd", "read", "mapfile", "readarray", "getopts", "unset"}
	otherBuiltins = []string{".", "source", "cd", "pushd", "command", "builtin", "exec", "eval", "trap", "type", "hash", "alias"}
	shells        = []string{"sh", "bash", "dash", "ksh", "zsh"}
)

// ReadWords returns the words of a script that starts with the given variables.
func ReadWords(script string, variables map[string]string) (words Words) {
	defer func() {
		if recover() != nil { // package expand panics for the syntax that it lacks
			words = Words{Unknown: []string{script}}
		}
	}()
	r := &wordReader{folders: []string{""}, values: map[string]expansion.Variable{}}
	for name, value := range variables {
		r.values[name] = textVariable(value)
	}
	r.config = &expansion.Config{
		Env:       r,
		CmdSubst:  r.substitute,
		ReadDir2:  r.recordGlob,
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return "/dev/fd/63", nil }, // the path that bash gives to <(…)
	}
	r.readScript(script)
	return r.words
}

// wordReader follows a script from its start to its end. It is the expansion.Environ of that
// script.
type wordReader struct {
	words     Words
	config    *expansion.Config
	values    map[string]expansion.Variable // a variable with an unknown value is there, but not set
	folders   []string                      // the possible current folders
	functions []string                      // names of the functions that the script has declared
	nesting   int                           // number of scripts that are being read
	expanded  int                           // number of words so far, for maxWords
	runsOnce  bool                          // the present statement runs exactly once

	// The expansion of a word sets unsure if it needs a value that only a run can tell, and globbed
	// if it tries to match files.
	unsure, globbed bool
}

func textVariable(value string) expansion.Variable {
	return expansion.Variable{Set: true, Kind: expansion.String, Str: value}
}

// Get implements expansion.Environ. It marks the current word as unsure if the variable has no
// known value, except for those that package expand looks up by itself.
func (r *wordReader) Get(name string) expansion.Variable {
	v := r.values[name]
	askedByExpand := name == "IFS" || name == "PWD" || strings.HasPrefix(name, "HOME ")
	r.unsure = r.unsure || (!v.Set && !askedByExpand)
	return v
}

// Each implements expansion.Environ.
func (r *wordReader) Each(func(string, expansion.Variable) bool) { r.unsure = true }

// recordGlob stands in for the listing of a folder, which shows that the word is a pattern.
func (r *wordReader) recordGlob(string) ([]fs.DirEntry, error) {
	r.globbed = true
	return nil, nil
}

// substitute stands in for a command substitution. It writes the output of pwd, basename and
// dirname, which depends on no file. Any other command makes the current word unsure.
func (r *wordReader) substitute(w io.Writer, subst *syntax.CmdSubst) error {
	var args []string
	if len(subst.Stmts) == 1 && len(subst.Stmts[0].Redirs) == 0 {
		if call, ok := subst.Stmts[0].Cmd.(*syntax.CallExpr); ok {
			// r.config is busy with the word around the substitution.
			config := &expansion.Config{Env: r, CmdSubst: r.substitute, ProcSubst: r.config.ProcSubst, ReadDir2: r.refuseGlob}
			args, _ = expansion.Fields(config, call.Args...) // an error leaves no arguments
		}
	}
	var output string
	switch {
	case len(args) == 0, slices.ContainsFunc(args, isOption):
		r.unsure = true
	case args[0] == "pwd":
		output = r.values["PWD"].Str
	case args[0] == "dirname" && len(args) == 2:
		output = path.Dir(strings.TrimRight(args[1], "/"))
	case args[0] == "basename" && len(args) == 2:
		output = path.Base(args[1])
	case args[0] == "basename" && len(args) == 3:
		output = strings.TrimSuffix(path.Base(args[1]), args[2])
	default:
		r.unsure = true
	}
	_, err := io.WriteString(w, output)
	return err
}

// refuseGlob replaces recordGlob in a command substitution, whose output a pattern makes unknown.
func (r *wordReader) refuseGlob(string) ([]fs.DirEntry, error) {
	r.unsure = true
	return nil, nil
}

func isOption(arg string) bool { return strings.HasPrefix(arg, "-") }

func (r *wordReader) readScript(script string) {
	file, err := parse(script)
	if err != nil || r.nesting > maxNesting {
		r.words.Unknown = append(r.words.Unknown, script)
		return
	}
	r.nesting++
	for _, s := range file.Stmts {
		call, isCall := s.Cmd.(*syntax.CallExpr)
		_, isDeclaration := s.Cmd.(*syntax.DeclClause)
		// A plain assignment at the top of the script is in no branch or loop.
		r.runsOnce = isDeclaration || (isCall && len(call.Args) == 0)
		syntax.Walk(s, r.visit)
	}
	r.nesting--
}

func (r *wordReader) visit(node syntax.Node) bool {
	switch n := node.(type) {
	case *syntax.FuncDecl:
		if n.Name != nil {
			r.functions = append(r.functions, n.Name.Value)
		}
	case *syntax.CallExpr:
		r.readCall(n.Args)
		for _, a := range n.Assigns {
			exported := len(n.Args) > 0 // as in "NAME=VALUE program"
			r.assign(a, exported)
		}
	case *syntax.DeclClause:
		for _, a := range n.Args {
			r.assign(a, n.Variant.Value == "export")
		}
	case *syntax.Redirect:
		r.readRedirect(n)
	case *syntax.ArrayElem:
		r.addWord(n.Value, Argument)
	case *syntax.TestClause:
		r.readTest(n)
	case *syntax.UnaryArithm:
		if n.Op == syntax.Inc || n.Op == syntax.Dec {
			r.forget(n.X)
		}
	case *syntax.BinaryArithm:
		op := n.Op.String()
		isAssignment := strings.HasSuffix(op, "=") && !slices.Contains([]string{"==", "!=", "<=", ">="}, op)
		if isAssignment {
			r.forget(n.X)
		}
	case *syntax.ForClause:
		if list, ok := n.Loop.(*syntax.WordIter); ok {
			r.readLoop(list, n.Do)
			return false
		}
	}
	return true
}

// forget makes a variable unknown that arithmetic changes.
func (r *wordReader) forget(x syntax.ArithmExpr) {
	if w, ok := x.(*syntax.Word); ok {
		r.values[w.Lit()] = expansion.Variable{}
	}
}

// expand returns the values of a word, which are arguments or patterns. known is false if only a
// run can tell them.
func (r *wordReader) expand(source *syntax.Word) (values []Word, known bool) {
	r.unsure = false
	braces := *source
	syntax.SplitBraces(&braces)
	for w, err := range expansion.BracesSeq(r.config, &braces) {
		r.expanded++
		if err != nil || r.expanded > maxWords {
			return nil, false
		}
		r.globbed = false
		fields, err := expansion.Fields(r.config, w)
		if err == nil && r.globbed && len(fields) == 1 {
			fields[0], err = expansion.Pattern(r.config, w) // it escapes the quoted parts
		}
		if err != nil || r.unsure {
			return nil, false
		}
		for _, field := range fields {
			value := Word{Text: field, Folders: r.folders}
			if r.globbed {
				value.Use = Glob
			}
			values = append(values, value)
		}
	}
	return values, true
}

// add records the value of a word with a use. A pattern keeps the use Glob.
func (r *wordReader) add(value Word, use Use) {
	if value.Use != Glob {
		value.Use = use
	}
	r.words.Known = append(r.words.Known, value)
}

func (r *wordReader) addUnknown(w *syntax.Word) {
	var source strings.Builder
	_ = syntax.NewPrinter().Print(&source, w) // a builder has no errors
	r.words.Unknown = append(r.words.Unknown, source.String())
}

// addWord records a word, which can be nil, and returns its values.
func (r *wordReader) addWord(w *syntax.Word, use Use) (values []Word, known bool) {
	if w == nil {
		return nil, true
	}
	values, known = r.expand(w)
	if !known {
		r.addUnknown(w)
	}
	for _, value := range values {
		r.add(value, use)
	}
	return values, known
}

// readCall records the words of a simple command, and applies its effect on folders and variables.
func (r *wordReader) readCall(words []*syntax.Word) {
	var args []Word // a word with an unknown value has no text
	for _, w := range words {
		values, known := r.expand(w)
		if !known {
			values = []Word{{}}
		}
		args = append(args, values...)
		if !known && !slices.Contains(quietBuiltins, args[0].Text) {
			r.addUnknown(w)
		}
	}
	if len(args) == 0 {
		return
	}
	name, rest := args[0].Text, args[1:]
	isBuiltin := slices.Contains(quietBuiltins, name) || slices.Contains(otherBuiltins, name)
	if !isBuiltin && !slices.Contains(r.functions, name) {
		r.add(args[0], Command)
	}
	switch name {
	case "cd", "pushd":
		r.changeFolder(rest)
	case "mkdir":
		r.addAll(rest, Place)
	case "eval":
		r.readScript(strings.Join(textsOf(rest), " "))
	case "read", "mapfile", "readarray", "getopts", "unset":
		for _, arg := range rest {
			r.values[arg.Text] = expansion.Variable{}
		}
	case "shift", "set":
		// The positional parameters change, so they are unknown from here on.
		if name == "shift" || slices.Contains(textsOf(rest), "--") {
			r.setParameters(nil)
		}
		r.addAll(rest, Argument)
	default:
		r.readArguments(args)
	}
}

func textsOf(words []Word) []string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = w.Text
	}
	return texts
}

func (r *wordReader) addAll(args []Word, use Use) {
	for _, arg := range args {
		r.add(arg, use)
	}
}

// readArguments records the arguments of a command. It reads the script of a shell among them, as
// in nice sh -c SCRIPT.
func (r *wordReader) readArguments(args []Word) {
	// afterShell is true while the arguments since the name of a shell are options and their
	// values.
	afterShell := slices.Contains(shells, path.Base(args[0].Text))
	for i := 1; i < len(args); i++ {
		text := args[i].Text
		takesScript := isOption(text) && !strings.HasPrefix(text, "--") && strings.Contains(text, "c")
		if afterShell && takesScript && i+1 < len(args) {
			r.addAll(args[i+2:], Argument)
			r.readInnerScript(args[i+1].Text, args[i+2:])
			return
		}
		afterShell = slices.Contains(shells, path.Base(text)) || (afterShell && (isOption(text) || isOption(args[i-1].Text)))
		if value, ok := strings.CutPrefix(text, "PATH="); ok { // as in "env PATH=… program"
			r.words.SearchPaths = append(r.words.SearchPaths, value)
			continue
		}
		r.add(args[i], Argument)
	}
}

// readInnerScript reads the script of another shell, whose parameters begin with $0.
func (r *wordReader) readInnerScript(script string, parameters []Word) {
	values, folders := maps.Clone(r.values), r.folders // the inner shell cannot change them for the outer one
	r.setParameters(parameters)
	r.readScript(script)
	r.values, r.folders = values, folders
	r.runsOnce = false
}

// setParameters sets $0, $1 and so on. They are unknown if there are none, or if one is unknown or
// a pattern.
func (r *wordReader) setParameters(parameters []Word) {
	isPositional := func(name string, _ expansion.Variable) bool { return strings.Trim(name, "0123456789@*") == "" }
	maps.DeleteFunc(r.values, isPositional)
	if len(parameters) == 0 || slices.ContainsFunc(parameters, func(w Word) bool { return w.Text == "" || w.Use == Glob }) {
		return
	}
	for i, p := range parameters {
		r.values[strconv.Itoa(i)] = textVariable(p.Text)
	}
	all := expansion.Variable{Set: true, Kind: expansion.Indexed, List: textsOf(parameters[1:])}
	r.values["@"], r.values["*"] = all, all
}

// changeFolder adds the folders to which cd can lead. The earlier ones remain, because a branch or
// a subshell can end its effect.
func (r *wordReader) changeFolder(args []Word) {
	if len(args) == 0 {
		args = []Word{{Text: r.values["HOME"].Str, Folders: r.folders}}
	}
	target := args[len(args)-1]
	// The target is unknown, or is the previous folder, which r.folders has already.
	if target.Text == "" || target.Text == "-" {
		return
	}
	r.add(target, Entered)
	// Each word lists the possible current folders, so "." can stand for the new one.
	r.values["PWD"] = textVariable(".")
	folders := slices.Clone(r.folders)
	for _, from := range r.folders {
		if to := Join(from, target.Text); !slices.Contains(folders, to) {
			folders = append(folders, to)
		}
	}
	if target.Use == Glob || len(folders) > maxFolders {
		r.words.Unknown = append(r.words.Unknown, "cd "+target.Text)
		return
	}
	r.folders = folders
}

// Join returns the path that a name has in a folder, which can be empty. It keeps "..", whose
// meaning depends on links.
func Join(folder, name string) string {
	if folder == "" || path.IsAbs(name) {
		return name
	}
	return strings.TrimSuffix(folder, "/") + "/" + name
}

// assign sets a variable. It also records the value of an exported variable as a word, because a
// program can take that value for a path.
func (r *wordReader) assign(a *syntax.Assign, exported bool) {
	if a.Name == nil {
		return
	}
	name := a.Name.Value
	if a.Naked { // a name without "=", as in "export NAME"
		r.add(Word{Text: r.values[name].Str, Folders: r.folders}, Argument)
		return
	}
	r.unsure = false
	text, err := expansion.Literal(r.config, a.Value)
	known := err == nil && !r.unsure && !a.Append && a.Index == nil && a.Array == nil
	switch {
	case name == "PATH" && known:
		r.words.SearchPaths = append(r.words.SearchPaths, text)
	case exported && known:
		r.add(Word{Text: text, Folders: r.folders}, Argument)
	case (exported || name == "PATH") && a.Value != nil:
		r.addUnknown(a.Value)
	}
	old, existed := r.values[name]
	dependsOnBranch := existed && !r.runsOnce && old.Str != text
	r.values[name] = expansion.Variable{}
	if known && !dependsOnBranch {
		r.values[name] = textVariable(text)
	}
}

func (r *wordReader) readRedirect(n *syntax.Redirect) {
	switch n.Op {
	case syntax.Hdoc, syntax.DashHdoc: // a here-document
		r.unsure = false
		if text, err := expansion.Document(r.config, n.Hdoc); err != nil || r.unsure {
			r.addUnknown(n.Hdoc)
		} else {
			r.add(Word{Text: text, Folders: r.folders}, Argument)
		}
	case syntax.WordHdoc: // <<<
		r.addWord(n.Word, Argument)
	case syntax.AppOut, syntax.AppAll:
		r.addWord(n.Word, Appending)
	case syntax.RdrIn, syntax.RdrInOut:
		r.addWord(n.Word, Input)
	case syntax.DplIn, syntax.DplOut: // <& and >&
		isDescriptor := n.Word.Lit() != "" && strings.Trim(n.Word.Lit(), "0123456789-") == ""
		if !isDescriptor {
			r.addWord(n.Word, Output)
		}
	default:
		r.addWord(n.Word, Output)
	}
}

// readTest records the known words in [[ ]].
func (r *wordReader) readTest(n *syntax.TestClause) {
	for node := range syntax.Preorder(n) {
		if w, ok := node.(*syntax.Word); ok {
			values, _ := r.expand(w)
			r.addAll(slices.DeleteFunc(values, func(v Word) bool { return v.Use == Glob }), Argument)
		}
	}
}

// readLoop reads the body of a loop once for each item, or once with an unknown variable.
func (r *wordReader) readLoop(list *syntax.WordIter, body []*syntax.Stmt) {
	syntax.Walk(list, r.visit)
	var items []expansion.Variable
	hasUnknown := len(list.Items) == 0 // without a list, the loop takes the positional parameters
	for _, w := range list.Items {
		values, known := r.addWord(w, Argument)
		hasUnknown = hasUnknown || !known
		for _, value := range values {
			hasUnknown = hasUnknown || value.Use == Glob
			if value.Use != Glob {
				items = append(items, textVariable(value.Text))
			}
		}
	}
	if hasUnknown {
		items = append(items, expansion.Variable{})
	}
	for _, item := range items {
		r.values[list.Name.Value] = item
		for _, s := range body {
			syntax.Walk(s, r.visit)
		}
	}
}
