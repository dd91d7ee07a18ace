package shell

import (
	"regexp"
	"slices"
	"sync"

	"mvdan.cc/sh/v3/syntax"
)

// farm rewrites a script for bash: values become variables, and the stages of pipes get subshells.
// This file finds the parts of a script in which that rewriting would change the meaning, and which
// therefore get another form.

// parts are nodes of one script.
type parts []syntax.Node

// contain reports whether the byte at an offset of the script belongs to one of the parts.
func (list parts) contain(offset uint) bool {
	return slices.ContainsFunc(list, func(n syntax.Node) bool { return n.Pos().Offset() <= offset && offset < endOf(n) })
}

// endOf returns the offset after a node and its here-documents, which can follow its last line.
func endOf(node syntax.Node) (end uint) {
	for n := range syntax.Preorder(node) {
		end = max(end, n.End().Offset())
	}
	return end
}

// passesFunctions matches the ways in which a script exports or prints its functions, or runs
// further code that can.
var passesFunctions = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\b(export|declare|typeset)(\s+-\w+)*\s+-\w*f|\bset(\s+[-+\w]+)*\s+-\w*a|\b(allexport|type|eval|source)\b|(^|[\s;&|(])\.\s`)
})

// portableParts returns the functions that another shell may run, as with "export -f" and xargs, or
// "declare -f" and ssh. That shell has none of farm's variables and functions.
func portableParts(script string, file *syntax.File) (functions parts) {
	if !passesFunctions().MatchString(script) {
		return nil
	}
	for node := range syntax.Preorder(file) {
		if f, ok := node.(*syntax.FuncDecl); ok {
			functions = append(functions, f)
		}
	}
	return functions
}

// signalledParts returns the commands in the background if the script can signal them. The signal
// reaches only the subshell around a stage, which must pass it on.
func signalledParts(file *syntax.File) (background parts) {
	signals := false
	for node := range syntax.Preorder(file) {
		switch n := node.(type) {
		case *syntax.Stmt:
			if n.Background {
				background = append(background, n)
			}
		case *syntax.Lit:
			signals = signals || killWord().MatchString(n.Value)
		case *syntax.SglQuoted: // as in a trap
			signals = signals || killWord().MatchString(n.Value)
		}
	}
	if !signals {
		return nil
	}
	return background
}

var killWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\bp?kill\b`) })
