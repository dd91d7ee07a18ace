package shell

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"

	"farm/internal/command/argv"
)

// This file finds out where each value stands in a script. locate walks the syntax tree of a script
// in which marks stand for the values (see withMarks), and placeOf derives a place from the nodes
// around each mark. The place decides how the value is quoted, and whether it must be refused
// because the shell would run it as code.

// place describes where a value stands in a script.
type place struct {
	quoting     quoting
	isBash      bool
	inList      bool // the values of a row become several words
	needsNumber bool // the shell evaluates the value, so it must be a whole number
	// The value is in a command whose output the shell evaluates, as in $(($(wc -l <{}) + 1)).
	inCommand bool
	hasBase   bool   // it follows a base such as 10#
	portable  bool   // it is in a function that another shell may run, as after export -f
	refusal   string // not empty if no quotes can protect a value here: describes the place for the error

	// The other fields are for a value that is written into the script, and not passed as a
	// variable.
	mayMerge           bool   // it would continue the syntax before it, as in $name{}
	canBeBare          bool   // without quotes, it would be a part of an ordinary word
	isProgram          bool   // it is in the first word of a command
	documentEnd        string // the delimiters of the here-documents around it, each with a newline
	lineStart, lineEnd string // the texts beside it in its line
}

// check returns an error if a value might not stay text in the place.
func (p place) check(value argv.Value) error {
	if p.refusal != "" {
		return p.refuse(value, p.refusal)
	}
	if !p.needsNumber {
		return nil
	}
	text := strings.Join(value.Texts, " ")
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case err != nil && p.inCommand:
		return p.refuse(value, fmt.Sprintf("in arithmetic, because %.64q is not a whole number; assign the output of the command to a variable, and use that", text))
	case err != nil:
		return p.refuse(value, fmt.Sprintf("in arithmetic, because %.64q is not a whole number of 64 bits", text))
	case n != 0 && !p.hasBase && strings.TrimLeft(text, "+-")[0] == '0':
		return fmt.Errorf("the shell would read %.64q as an octal number in arithmetic; with bash, write 10#%s", text, value.Placeholder)
	}
	return nil
}

func (p place) refuse(v argv.Value, where string) error {
	return fmt.Errorf("the shell cannot keep %s as text %s", v.Placeholder, where)
}

const (
	useVariable = `; assign it to a variable at the start, and use that`
	useArgument = `; pass it as an argument, as in sh -c 'wc "$1"' sh {}`
	asName      = "as the name of a variable"
)

// locate returns the place of each value in a script with marks, by the number of the value.
func locate(script string, file *syntax.File, isBash bool) map[int]place {
	type neighbors struct{ before, after string }
	places, around := map[int]place{}, map[int]neighbors{}
	// The odd elements of a split at the marks are the numbers of the values.
	texts := strings.Split(script, mark)
	for i := 1; i+1 < len(texts); i += 2 {
		if number, err := strconv.Atoi(texts[i]); err == nil && number >= 0 {
			around[number] = neighbors{before: texts[i-1], after: texts[i+1]}
			// This place stays only if the walk below does not reach the value.
			places[number] = place{refusal: "in a comment", mayMerge: mergesWithValue().MatchString(texts[i-1])}
		}
	}
	var portable parts
	if isBash {
		portable = portableParts(script, file)
	}
	var path []syntax.Node
	// path has the nodes from the root to the present one. Walk passes nil when it leaves a node.
	syntax.Walk(file, func(node syntax.Node) bool {
		var text string
		switch n := node.(type) {
		case nil:
			path = path[:len(path)-1]
			return true
		case *syntax.Lit:
			text = n.Value
		case *syntax.SglQuoted:
			text = n.Value
		}
		path = append(path, node)
		pieces := strings.Split(text, mark)
		for i := 1; i < len(pieces); i += 2 {
			number, err := strconv.Atoi(pieces[i])
			if beside, ok := around[number]; ok && err == nil {
				p := placeOf(path, beside.before, beside.after, isBash)
				p.portable = portable.contain(node.Pos().Offset())
				places[number] = p
			}
		}
		return true
	})
	return places
}

// rangeEnd matches the start of a range such as {1..9} whose next character would be a value.
var rangeEnd = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\{[-\w.]*\.\.-?$`) })

// mergesWithValue matches a text after which a value would be a part of a variable's name, or of an
// escape.
var mergesWithValue = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[^\\])(\\\\)*(\$\w*|\\)$`) })

// placeOf returns the place of a value. path has the syntax nodes from the root down to the literal
// with the value's mark. before and after are the texts of the script beside the mark.
func placeOf(path []syntax.Node, before, after string, isBash bool) place {
	p := place{quoting: quotingOf(path), isBash: isBash, hasBase: strings.HasSuffix(before, "#")}
	p.mayMerge = p.quoting != inSingle && mergesWithValue().MatchString(before)
	p.lineStart = before[strings.LastIndexByte(before, '\n')+1:]
	p.lineEnd, _, _ = strings.Cut(after, "\n")
	for i, node := range path[:len(path)-1] {
		p.enter(node, path[i+1])
	}
	// Without quotes, the path ends with the parent of a word, the word, and the literal.
	switch parent := path[len(path)-3].(type) {
	case *syntax.CallExpr:
		p.inList = p.quoting == unquoted
		p.canBeBare = true
		p.isProgram = parent.Args[0] == path[len(path)-2]
	case *syntax.WordIter, *syntax.ArrayElem:
		p.inList = p.quoting == unquoted
		p.canBeBare = true
	case *syntax.Assign, *syntax.Redirect:
		p.canBeBare = true
	}
	lit, ok := path[len(path)-1].(*syntax.Lit)
	// Digits before < or > would be a file descriptor, and {, [ and ~ begin expansions.
	mayBeDescriptor := strings.IndexAny(after, "<>") == 0
	if mayBeDescriptor || (ok && strings.ContainsAny(lit.Value, "{[~")) {
		p.canBeBare = false
	}
	if p.needsNumber && p.quoting == unquoted && (isBash || !p.inCommand) {
		p.quoting = inArithmetic
	}
	p.refusal = cmp.Or(p.refusalBetween(before, after), p.refusal)
	return p
}

// refusalBetween returns a place.refusal if the texts beside a value would make syntax of it, and
// otherwise "".
func (p place) refusalBetween(before, after string) string {
	withoutDollar, afterDollar := strings.CutSuffix(before, "$")
	startsRange := strings.HasSuffix(before, "{") && strings.HasPrefix(after, "..")
	switch {
	case p.quoting == inSingle: // backslashes and dollar signs are text here
		return ""
	case argv.EndsInEscape(before), p.quoting == inDollarSingle && strings.HasSuffix(before, `\c`):
		return "after a backslash"
	case p.quoting != inDollarSingle && afterDollar && !argv.EndsInEscape(withoutDollar):
		return `after $; write \$ for a dollar sign`
	case p.quoting == unquoted && (rangeEnd().MatchString(before) || startsRange):
		return "in a range such as {1..9}; use $(seq FIRST LAST)"
	case p.quoting == inDollarSingle && !p.isBash:
		return "in $'…', which needs bash"
	}
	return ""
}

// enter updates the place for the step from a node down to its child, on the way to the value.
func (p *place) enter(node, child syntax.Node) {
	if evaluates(node, child) {
		p.needsNumber, p.inCommand = true, false
	}
	switch n := node.(type) {
	case *syntax.CmdSubst:
		p.inCommand = p.needsNumber
	case *syntax.Redirect:
		if child == n.Hdoc {
			p.documentEnd += withoutQuotes(n.Word.Parts, false) + "\n"
		}
	case *syntax.DeclClause:
		if !p.isBash && n.Variant.Value == "export" { // sh has no arrays, whose indexes it would evaluate
			return
		}
	}
	p.refusal = cmp.Or(p.refusal, refusalIn(node, child))
}

// quotingOf returns the quoting of the last node of path.
func quotingOf(path []syntax.Node) quoting {
	last := len(path) - 1
	if s, ok := path[last].(*syntax.SglQuoted); ok {
		if s.Dollar {
			return inDollarSingle
		}
		return inSingle
	}
	if _, ok := path[last-1].(*syntax.DblQuoted); ok {
		return inDouble
	}
	if r, ok := path[last-2].(*syntax.Redirect); ok && path[last-1] == r.Hdoc {
		return inDocument
	}
	return unquoted
}

var numberTests = []syntax.BinTestOperator{syntax.TsEql, syntax.TsNeq, syntax.TsLeq, syntax.TsGeq, syntax.TsLss, syntax.TsGtr}

// evaluates reports whether bash evaluates a child of the node as arithmetic, which can run
// commands.
func evaluates(node, child syntax.Node) bool {
	switch n := node.(type) {
	case *syntax.ArithmExp, *syntax.ArithmCmd, *syntax.LetClause, *syntax.CStyleLoop:
		return true
	case *syntax.Assign:
		return child == n.Index
	case *syntax.ArrayElem:
		return child == n.Index
	case *syntax.BinaryTest:
		return slices.Contains(numberTests, n.Op)
	case *syntax.DeclClause:
		return hasOption(n, "i")
	}
	return false
}

// refusalIn returns the words for the place of a child of the node, if no quotes can keep a value
// there from being evaluated. Otherwise it returns "".
func refusalIn(node, child syntax.Node) string {
	switch n := node.(type) {
	case *syntax.ParamExp:
		return "inside ${…}" + useVariable
	case *syntax.ExtGlob:
		return "in a pattern such as @(…)" + useVariable
	case *syntax.CmdSubst:
		if n.Backquotes {
			return "between backquotes; use $(…)"
		}
	case *syntax.Redirect:
		return refusalInRedirect(n, child)
	case *syntax.FuncDecl:
		if child != n.Body {
			return "as the name of a function"
		}
	case *syntax.WordIter:
		if child == n.Name {
			return asName
		}
	case *syntax.UnaryTest:
		if n.Op == syntax.TsVarSet || n.Op == syntax.TsRefVar {
			return asName
		}
	case *syntax.DeclClause:
		return refusalInDeclaration(n, child)
	case *syntax.CallExpr:
		if namesVariable(n, child) {
			return asName
		}
	}
	return ""
}

func refusalInRedirect(r *syntax.Redirect, child syntax.Node) string {
	switch {
	case r.Op == syntax.DplOut || r.Op == syntax.DplIn: // bash expands the word a second time
		return "after " + r.Op.String() + "; write >FILE 2>&1 to send both streams to a file"
	case r.Op != syntax.Hdoc && r.Op != syntax.DashHdoc: // quotes protect the name of a file
		return ""
	case child != r.Hdoc:
		return "as the end of a here-document"
	// The shell expands nothing in a here-document whose delimiter has quotes or a backslash.
	case r.Word.Lit() == "" || strings.Contains(r.Word.Lit(), `\`):
		return "in a here-document whose end has quotes; remove those"
	}
	return ""
}

func refusalInDeclaration(decl *syntax.DeclClause, child syntax.Node) string {
	assign, ok := child.(*syntax.Assign)
	if !ok {
		return ""
	}
	switch {
	// A Naked argument has no "=". With -n, the value is the name of another variable.
	case assign.Naked, decl.Variant.Value != "export" && hasOption(decl, "n"):
		return asName
	case assign.Array == nil && hasOption(decl, "aA"):
		return "as a whole array; put it in parentheses"
	}
	return ""
}

// hasOption reports whether a declaration has one of the letters as an option.
func hasOption(d *syntax.DeclClause, letters string) bool {
	return slices.ContainsFunc(d.Args, func(a *syntax.Assign) bool {
		if !a.Naked || a.Value == nil {
			return false
		}
		option := constant(a.Value)
		return strings.HasPrefix(option, "-") && strings.ContainsAny(option, letters)
	})
}

// namesVariable reports whether a command of bash takes an argument as a variable, whose index it
// would evaluate.
func namesVariable(call *syntax.CallExpr, arg syntax.Node) bool {
	i := slices.IndexFunc(call.Args, func(w *syntax.Word) bool { return w == arg })
	if i < 1 {
		return false
	}
	switch constant(call.Args[0]) {
	case "read", "unset", "mapfile", "readarray":
		return true
	case "printf":
		return i == 2 && constant(call.Args[1]) == "-v"
	case "test", "[":
		return constant(call.Args[i-1]) == "-v"
	}
	return false
}
