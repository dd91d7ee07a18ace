package random

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Program is the source of some declarations. The last one is the function that runs the program.
type Program string

// cutLine marks the places at which Cells splits a program.
const cutLine = "\tcut()\n"

// entryLine matches the first line of the function that runs a program. The group is the number of
// the program.
var entryLine = regexp.MustCompile(`(?m)^func p(\d+)\(\) \{\n`)

// Programs returns n programs that data determines.
func Programs(data []byte, n int) []Program {
	c := newChoices(data)
	list := make([]Program, n)
	for i := range list {
		list[i] = newProgram(c, i)
	}
	return list
}

// File returns a Go file that runs programs of one call of Programs. Split divides its output.
func File(programs ...Program) string {
	var decls, calls strings.Builder
	for _, p := range programs {
		decls.WriteString(string(p))
		number := entryLine.FindStringSubmatch(string(p))[1]
		fmt.Fprintf(&calls, "\tfuel = %d\n\trun(%s, p%[2]s)\n", initialFuel, number)
	}
	return "package main\n\n" + sharedCode + runCode + decls.String() + "\nfunc main() {\n" + calls.String() + "}\n"
}

// Split divides the output of a File by program. Each program that has started has printed a line
// "## NUMBER" first.
func Split(output string) (list []string) {
	for _, part := range strings.Split(output, "## ")[1:] {
		_, text, _ := strings.Cut(part, "\n")
		list = append(list, text)
	}
	return list
}

// Cells returns the program as cells of a namespace. Its outermost variables become variables of
// the namespace.
func (p Program) Cells() []string {
	entry := entryLine.FindStringIndex(string(p))
	start, end := entry[0], entry[1]
	body := strings.TrimSuffix(string(p[end:]), "}\n")
	declarations := fmt.Sprintf("%s%s\nfuel = %d", sharedFor(string(p)), p[:start], initialFuel)
	return append([]string{declarations}, strings.Split(body, cutLine)...)
}

var (
	// declaredName finds the name of a declaration, or the type of a method.
	declaredName = regexp.MustCompile(`^(?:func \(\w+ \*?|func |type )(\w+)`)
	word         = regexp.MustCompile(`\w+`)
)

// sharedFor returns the parts of sharedCode that a source needs, because an engine takes long to
// load the others.
func sharedFor(src string) string {
	var needed strings.Builder
	rest := strings.Split(sharedCode, "\n\n")
	// Each pass adds the declarations that the code of the previous pass names.
	for added := []string{src}; len(added) > 0; {
		words := word.FindAllString(strings.Join(added, " "), -1)
		isNeeded := func(decl string) bool {
			name := declaredName.FindStringSubmatch(decl)
			return name == nil || slices.Contains(words, name[1]) // constants and variables always stay
		}
		added = filter(rest, isNeeded)
		rest = slices.DeleteFunc(rest, isNeeded)
		needed.WriteString(strings.Join(added, "\n") + "\n")
	}
	return needed.String()
}
