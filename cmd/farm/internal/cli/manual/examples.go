package manual

import (
	_ "embed" // for examples.txt
	"strings"
)

// examplesText has the example lines of each command, below a heading such as "[farm task list]".
// -h shows only the first examples. TestExamplesOfVerbs runs all of them.
//
//go:embed examples.txt
var examplesText string

// Example is a command line in the help.
type Example struct {
	Comment string // a comment of the shell that explains the line, or ""
	Line    string
}

// Examples returns the examples of the commands by their path, such as "task list". The path of
// farm itself is "".
func Examples() map[string][]Example {
	all := map[string][]Example{}
	var path, comment string
	for line := range strings.SplitSeq(examplesText, "\n") {
		switch name, isName := strings.CutPrefix(line, "[farm"); {
		case isName:
			path = strings.Trim(name, " ]")
		case strings.HasPrefix(line, "#"):
			comment = line
		case line != "":
			all[path] = append(all[path], Example{Comment: comment, Line: line})
			comment = ""
		}
	}
	return all
}
