package shell

import (
	"path"
	"strings"

	expansion "mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// Appends returns the paths to which a script certainly appends with >> before it names them in any
// other way. So the script expects each of these files to have its earlier content. Appends also
// reads the script of "sh -c", and ends at the first change of the folder.
func Appends(script string) []string {
	r := appendReader{named: map[string]bool{}}
	r.read(script)
	return r.paths
}

// appendReader walks through a script for Appends.
type appendReader struct {
	paths         []string        // the result
	named         map[string]bool // all words and files of redirections so far, as clean paths
	changedFolder bool
}

func (r *appendReader) read(script string) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.CallExpr:
			r.readCall(n)
		case *syntax.Redirect:
			name := path.Clean(fixedText(n.Word))
			appends := n.Op == syntax.AppOut || n.Op == syntax.AppAll
			// "." is what path.Clean makes of an unknown name
			if appends && name != "." && !r.named[name] {
				r.paths = append(r.paths, name)
			}
			r.named[name] = true
		}
		return !r.changedFolder
	})
}

func (r *appendReader) readCall(call *syntax.CallExpr) {
	var words []string
	for _, arg := range call.Args {
		word := fixedText(arg)
		words = append(words, word)
		r.named[path.Clean(word)] = true
	}
	if len(words) == 0 {
		return
	}
	switch path.Base(words[0]) {
	case "cd", "pushd":
		r.changedFolder = true
	case "sh", "bash":
		for i := 1; i+1 < len(words) && strings.HasPrefix(words[i], "-"); i++ {
			if strings.HasSuffix(words[i], "c") { // as in -c or -ec
				r.read(words[i+1])
			}
		}
	}
}

// fixedText returns the text of a word without its quotes, or "" if only a run can tell it.
func fixedText(word *syntax.Word) string {
	isFixed := true
	syntax.Walk(word, func(node syntax.Node) bool {
		switch node.(type) {
		case nil, *syntax.Word, *syntax.Lit, *syntax.SglQuoted, *syntax.DblQuoted: // plain text; nil ends a node
		default:
			isFixed = false
		}
		return isFixed
	})
	if !isFixed {
		return ""
	}
	fields, err := expansion.Fields(&expansion.Config{}, word)
	if err != nil || len(fields) != 1 {
		return ""
	}
	return fields[0]
}
