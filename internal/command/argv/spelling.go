package argv

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// Braces that name no column can stay in the command line as text, because they may be code for awk
// or jq. This file finds those that the user probably meant as a placeholder, such as ${name} for
// {name}, or {actor.login}, and explains the right spelling.

var (
	// wordsOfName matches a name of one or more words, as in {first name} and {actor.login}.
	wordsOfName = lazyRegexp(`^[\pL_][\pL\d_]*([-. ][\pL\d_]+|\[\d+\])*$`)
	// partOfColumn matches a name with fields, or with a format of Python: actor.login, tags[0],
	// n:03d.
	partOfColumn = lazyRegexp(`^([\pL_][-\pL\d_]*)((\.[\pL\d_]+|\[\d+\])+|:[<>]?[\d.]*\d[defgs])$`)
	// pathSigns matches a name, which can be empty, with dots and a slash after it.
	pathSigns = lazyRegexp(`^([-\pL\d_]*)\.*/[./]*$`)
	// jqProgram matches the programs in whose filters {name} is an object.
	jqProgram = lazyRegexp(`[jy]q\b`)
)

func lazyRegexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// isName reports whether the text between braces is a name, and no statement such as print x.
func isName(inner string) bool {
	first, _, _ := strings.Cut(inner, " ")
	return wordsOfName().MatchString(inner) && !slices.Contains(awkWords, first)
}

// Variables returns each NAME that the line has as ${NAME}.
func (t *Template) Variables() (names []string) {
	for _, p := range slices.Concat(t.args...) {
		if strings.HasPrefix(p.text, "${") && strings.HasSuffix(p.text, "}") {
			name, _ := splitEnding(p.text[len("${") : len(p.text)-1])
			names = append(names, name)
		}
	}
	return names
}

// CheckSpelling returns an error if the line for an input has a misspelt placeholder, which Expand
// leaves as text. unset has the variables that the line reads, and that nothing sets.
func (t *Template) CheckSpelling(raw json.RawMessage, unset []string) error {
	mayKeepBraces := t.has(doubtful) || (t.has(named) && t.has(whole)) // Expand has checked all other braces
	mayBeMisspelt := mayKeepBraces || len(unset) > 0
	if len(raw) == 0 || IsFailing(raw) || !mayBeMisspelt {
		return nil
	}
	in, err := parseInput(raw)
	if err != nil {
		return err
	}
	for _, name := range unset {
		if in.hasColumnForVariable(name) {
			return fmt.Errorf("${%s} is a variable that nothing sets: write {%[1]s} for the column; "+
				"${%[1]s:?} reads a variable from elsewhere, and ${{%[1]s}} is the text", name)
		}
	}
	// A line without a placeholder gets the input as its last argument, which can hide a typo.
	appendsInput := !t.NeedsInput()
	var unmatched []piece // doubtful braces that stay as text
	pieces := slices.Concat(t.args...)
	for i, p := range pieces {
		if p.form != named && p.form != doubtful {
			continue // Expand has checked the other forms
		}
		switch {
		case len(in.find(p)) > 0:
			appendsInput = false
		case p.form == named && !p.inCode && !isObjectOfJq(pieces, i):
			return in.missingColumnError(p)
		case p.form == doubtful && !p.doubled:
			if advice := in.spellingAdvice(p); advice != "" {
				return fmt.Errorf("%s is no placeholder: %s; {%[1]s} is the text %[1]s", p.text, advice)
			}
			unmatched = append(unmatched, p)
		}
	}
	if i := slices.IndexFunc(unmatched, in.hasName); appendsInput && in.isRow && i >= 0 {
		return fmt.Errorf("%s is no placeholder, because the input has only %s; if the command needs this text, add {} for the values of the input",
			unmatched[i].text, in.placeholders())
	}
	return nil
}

// hasColumnForVariable reports whether a variable has the name of a column. A name in capitals must
// agree exactly, because the column license does not make a typo of $LICENSE.
func (in input) hasColumnForVariable(variable string) bool {
	if isNumber(variable) {
		return false
	}
	if slices.Contains(in.columns, variable) {
		return true
	}
	return strings.ContainsFunc(variable, unicode.IsLower) && len(in.matches(variable)) > 0
}

// isObjectOfJq reports whether a word in braces comes after jq, and is no part of a path.
func isObjectOfJq(pieces []piece, i int) bool {
	return !pieces[i].inPath && slices.ContainsFunc(pieces[:i], func(p piece) bool { return jqProgram().MatchString(p.text) })
}

// hasName reports whether doubtful braces have a name with fields, as in {actor.login}, or the name
// of a column between spaces, as in { file }.
func (in input) hasName(p piece) bool {
	name, _ := splitEnding(strings.TrimSpace(p.inner()))
	isSpaced := strings.HasPrefix(p.inner(), " ") && len(in.matches(name)) > 0
	return isName(name) && (isSpaced || strings.ContainsAny(name, ".["))
}

// spellingAdvice returns advice for doubtful braces that are nearly a placeholder, and otherwise
// "".
func (in input) spellingAdvice(p piece) string {
	// A valid name in the syntax of another program, as in %{name} of curl, is no typo.
	if formOf(p.inner()) != doubtful {
		return ""
	}
	name, ending := splitEnding(p.inner())
	// In both expressions, the first group is the name of the column.
	if m := partOfColumn().FindStringSubmatch(name); m != nil && len(in.matches(m[1])) > 0 {
		return fmt.Sprintf("write {%s} for the whole column, because farm neither selects fields nor formats values", m[1])
	}
	if m := pathSigns().FindStringSubmatch(p.inner()); m != nil && (m[1] == "" || len(in.matches(m[1])) > 0) {
		return fmt.Sprintf("the parts of a path are {%s/}, {%[1]s//}, {%[1]s.} and {%[1]s/.}", m[1])
	}
	for _, column := range in.columns {
		if isTypo(name, column) && (formOf(column) == doubtful || isName(name)) {
			return fmt.Sprintf("write {%s%s} for the column", column, ending)
		}
	}
	return ""
}

// missingColumnError returns the error for a placeholder whose column the input does not have.
func (in input) missingColumnError(p piece) error {
	if !in.isRow {
		return fmt.Errorf("the command has %s, but the input has no columns; write {} for the input, or {%[1]s} for the text %[1]s", p.text)
	}
	name, _ := splitEnding(p.inner())
	return fmt.Errorf("the input has no column %q, only %s; write {%s} if the command needs the text %[3]s", name, in.placeholders(), p.text)
}

// placeholders lists the columns as placeholders for a message, and cuts a long list short.
func (in input) placeholders() string {
	return fmt.Sprintf("%.200q", "{"+strings.Join(in.columns, "}, {")+"}")
}

// isTypo reports whether two names differ only in case, or in at most two adjacent bytes. More than
// twice as many bytes must agree as differ.
func isTypo(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	// Remove the common prefix and the common suffix. The difference remains.
	agreeing := 0
	for ; a != "" && b != "" && a[0] == b[0]; agreeing++ {
		a, b = a[1:], b[1:]
	}
	for ; a != "" && b != "" && a[len(a)-1] == b[len(b)-1]; agreeing++ {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	differing := max(len(a), len(b))
	return differing <= 2 && agreeing > 2*differing
}
