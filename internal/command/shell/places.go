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

// place describes where a value stands in a script for bash.
type place struct {
	quoting  quoting
	inList   bool   // the values of a row become several words
	number   bool   // bash evaluates the value, so it must be a whole number
	hasBase  bool   // it follows a base such as 10#
	portable bool   // it is in one of the portableParts
	refusal  string // where it stands, if no value stays text there
}

// check returns an error if a value might not stay text in the place.
func (p place) check(v argv.Value) error {
	if p.refusal != "" {
		return fmt.Errorf("bash cannot keep %s as text %s", v.Placeholder, p.refusal)
	}
	if !p.number {
		return nil
	}
	text := strings.Join(v.Texts, " ")
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case err != nil:
		return fmt.Errorf("bash cannot keep %s as text in arithmetic, because %.64q is not a whole number of 64 bits", v.Placeholder, text)
	case n != 0 && !p.hasBase && strings.TrimLeft(text, "+-")[0] == '0':
		return fmt.Errorf("bash would read %.64q as an octal number in arithmetic; write 10#%s", text, v.Placeholder)
	}
	return nil
}

const (
	useVariable = `; assign it to a variable at the start, and use that`
	asName      = "as the name of a variable"
)

// locate returns the place of each value. texts are the parts of the script around them.
func locate(file *syntax.File, texts []string, portable parts) []place {
	places := slices.Repeat([]place{{refusal: "in a comment"}}, len(texts)-1)
	var path []syntax.Node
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
			if n, err := strconv.Atoi(pieces[i]); err == nil && n < len(places) {
				places[n] = placeOf(path, texts[n], texts[n+1])
				places[n].portable = portable.contain(node.Pos().Offset())
			}
		}
		return true
	})
	return places
}

// rangeEnd matches the start of a range such as {1..9} whose next character would be a value.
var rangeEnd = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\{[-\w.]*\.\.-?$`) })

// placeOf returns the place of a value in the last node of path, between two texts.
func placeOf(path []syntax.Node, before, after string) place {
	p := place{quoting: quotingOf(path), hasBase: strings.HasSuffix(before, "#")}
	for i, node := range path[:len(path)-1] {
		p.number = p.number || evaluates(node, path[i+1])
		p.refusal = cmp.Or(p.refusal, refusalIn(node, path[i+1]))
	}
	switch parent := path[len(path)-3]; parent.(type) { // of the word, if the value has no quotes
	case *syntax.CallExpr, *syntax.WordIter, *syntax.ArrayElem:
		p.inList = p.quoting == unquoted
	}
	if p.number && p.quoting == unquoted {
		p.quoting = inArithmetic
	}
	withoutDollar, dollar := strings.CutSuffix(before, "$")
	switch {
	case p.quoting == inSingle:
	case argv.EndsInEscape(before), p.quoting == inDollarSingle && strings.HasSuffix(before, `\c`):
		p.refusal = "after a backslash"
	case p.quoting != inDollarSingle && dollar && !argv.EndsInEscape(withoutDollar):
		p.refusal = `after $; write \$ for a dollar sign`
	case p.quoting == unquoted && (rangeEnd().MatchString(before) || strings.HasSuffix(before, "{") && strings.HasPrefix(after, "..")):
		p.refusal = "in a range such as {1..9}; use $(seq FIRST LAST)"
	}
	return p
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

// evaluates reports whether bash evaluates a child of the node as arithmetic, which can run commands.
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

// refusalIn describes a child of the node if no value stays text in it.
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
		return "after " + r.Op.String() + "; write &> to send both streams to a file"
	case r.Op != syntax.Hdoc && r.Op != syntax.DashHdoc:
	case child != r.Hdoc:
		return "as the end of a here-document"
	case r.Word.Lit() == "" || strings.Contains(r.Word.Lit(), `\`):
		return "in a here-document whose end has quotes; remove those"
	}
	return ""
}

func refusalInDeclaration(d *syntax.DeclClause, child syntax.Node) string {
	switch a, ok := child.(*syntax.Assign); {
	case !ok:
	case a.Naked, d.Variant.Value != "export" && hasOption(d, "n"):
		return asName
	case a.Array == nil && hasOption(d, "aA"):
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

// namesVariable reports whether a command of bash takes an argument as a variable, whose index it would evaluate.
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
