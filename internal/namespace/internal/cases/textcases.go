package cases

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"
)

// more.txt has cases in a readable form. A case begins with "## name", and "---" separates its
// cells. The first cell has declarations and the others have statements. "= a, b" at the end of a
// cell stands for fmt.Sprint(a, b).
//
//go:embed more.txt
var moreText string

// more.want has the answers of compiled Go: for each case, one quoted line for each cell that
// ends with "=". The test of this package compares the file with the output of the Go compiler's
// program, and writes it with the flag -update.
//
//go:embed more.want
var moreWant string

// gonum.txt and gonum.want have the same format. Only the virtual machine has gonum.
//
//go:embed gonum.txt
var gonumText string

//go:embed gonum.want
var gonumWant string

// knownWrong has the cells for which yaegi gives a wrong answer, by case and number of the cell,
// with the cause. Tests fail if one of these answers becomes right. Then remove it here.
var knownWrong = map[string]map[int]string{
	"a number in a variable of type any": {2: "a variable stores a value of a type without methods without its name"},
}

// Refused has the cells that yaegi refuses, by case and number of the cell, with a part of the
// error.
var Refused = map[string]map[int]string{
	"generic methods":                      {0: "the generic method S.Pair", 1: "undefined", 2: "undefined", 3: "undefined", 4: "undefined", 5: "undefined"},
	"type arguments with tags and aliases": {0: "the generic method S.Keep", 1: "undefined", 2: "undefined"},
	"promoted fields as keys":              {1: "the promoted field ID as a key", 2: "undefined", 3: "undefined"},
	"members of Go 1.27":                   {1: "strings.CutLast"},
	"the generic method of a generator":    {1: "math/rand/v2.Rand.N", 2: "undefined"},

	"method expressions of generic methods in generic code": {0: "the generic method", 1: "undefined", 2: "undefined", 3: "undefined"},
	"a generic method of a dereferenced nil pointer":        {0: "the generic method S.Name", 1: "undefined"},
	"assertions that type arguments make impossible":        {1: "impossible type assertion"},

	"tags and zero structs":                    {1: "would show the unexported field"},
	"fmt of composite values":                  {1: "hides the methods of nested values"},
	"stringers in containers":                  {1: "hides the methods of nested values"},
	"state machine of functions":               {0: "refers to itself without a struct in between", 1: "undefined"},
	"package variables in order of dependence": {0: "undefined: b", 1: "undefined"}, // cells run from top to bottom

	"panic again in a defer":                                     {1: "a panic in a deferred call (second)"},
	"errors that are pointers compared":                          {1: "comparing values of the namespace's types", 2: "comparing values", 3: "comparing values", 4: "comparing values", 5: "comparing values"},
	"values with methods in interfaces are printed":              {5: "formatting a value of type Nested in an interface", 6: "%+v of a value of type Q"},
	"values with methods in interfaces as JSON":                  {3: "package json with a value of type H"},
	"a panic in a deferred function with a name":                 {2: "a panic in a deferred call"},
	"values with methods that calls return are printed":          {3: "formatting the results of this call"},
	"the type of a value in an interface":                        {3: "%T of a value of the namespace's types in this format"},
	"a hidden promoted method in an interface":                   {2: "the promoted method Name of this struct"},
	"structs that embed a standard type in a standard interface": {12: "the promoted method Read of this struct"},
	"compiled code gets values without tags":                     {1: "only the same form"},
	"values with methods in variables of type any":               {2: "only the same form"},
	"assertions of values with tags":                             {14: "formatting a value of type []Color"},
	"assertions of standard values to interfaces of the cell":    {1: "an assertion of a *bytes.Buffer to", 2: "an assertion of a *fmt.wrapError to"},
	"nil functions and receivers":                                {1: "a panic in a deferred call", 2: "a panic in a deferred call"},
	"methods that differ in a local type":                        {1: "an assertion to this interface"},
	"handled errors with types that only the vm stores":          {1: "cannot be kept", 2: "undefined"},
	"function literals of methods of generic types":              {1: "a func value", 2: "undefined", 3: "undefined"},
	"variables with the names of other built-in functions":       {1: "the engine yaegi needs it", 2: "must be called"},

	"function literals of statements":                        {1: "a func value", 2: "undefined", 3: "undefined", 4: "undefined"},
	"function literals that share what they have captured":   {1: "a func value", 2: "undefined", 3: "a func value", 4: "undefined", 5: "a func value", 6: "undefined"},
	"function literals that call themselves and make others": {1: "a func value", 2: "a func value", 3: "a func value", 4: "undefined"},
}

// textCase is a case of a text file.
type textCase struct {
	name  string
	cells []string
	asks  []bool // for each cell, whether it ends with "= …"
}

// parse returns the cases of a text file.
func parse(text string) (out []textCase) {
	for part := range strings.SplitSeq("\n"+text, "\n## ") {
		name, body, ok := strings.Cut(part, "\n")
		if !ok || name == "" {
			continue
		}
		parsed := textCase{name: name}
		for src := range strings.SplitSeq(strings.TrimSuffix(body, "\n"), "\n---\n") {
			before, question, asks := cutLast("\n"+src, "\n= ")
			if asks {
				src = strings.TrimPrefix(before+"\nfmt.Sprint("+question+")", "\n")
			}
			parsed.cells = append(parsed.cells, src)
			parsed.asks = append(parsed.asks, asks)
		}
		out = append(out, parsed)
	}
	return out
}

func cutLast(s, sep string) (before, after string, ok bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

// goAnswers has the answers of compiled Go by case, also for the cells that yaegi refuses.
var goAnswers = map[string][]string{}

// More has cases for the whole language and for often used packages.
var More = casesFromText(moreText, moreWant)

// Gonum has cases for package gonum: functions, variables with its types, and its calls of user
// code.
var Gonum = casesFromText(gonumText, gonumWant)

// casesFromText returns the cases of a text file. Their Want has the answers of compiled Go, except
// for the cells that yaegi refuses. It also fills goAnswers.
func casesFromText(cells, answers string) (out []Case) {
	lines := strings.Split(answers, "\n")
	for _, parsed := range parse(cells) {
		c := Case{Name: parsed.name, Cells: parsed.cells}
		lastRead := slices.Index(lines, "## "+parsed.name) // the answers follow this heading
		for i, asks := range parsed.asks {
			answer := ""
			if asks && lastRead >= 0 && lastRead+1 < len(lines) {
				lastRead++
				answer, _ = strconv.Unquote(lines[lastRead]) // the test of this package finds missing answers
			}
			goAnswers[c.Name] = append(goAnswers[c.Name], answer)
			if refusal := Refused[c.Name][i]; refusal != "" {
				answer = "ERR:" + refusal
			}
			c.Want = append(c.Want, answer)
		}
		out = append(out, c)
	}
	return out
}
