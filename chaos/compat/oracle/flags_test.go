package oracle

import (
	"cmp"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	flagsCase = "flags"
	minFlags  = 400 // fewer flags mean that the man page has another format
)

// flagOf is a flag of a command, such as --timeout of "job retry".
type flagOf struct{ command, flag string }

var roffEscapes = strings.NewReplacer(`\e`, `\`, `\-`, "-", `\(aq`, "'", `\(dq`, `"`, `\(ga`, "`", `\(ti`, "~", `\(ha`, "^", `\&`, "", `\fB`, "", `\fR`, "")

// The help of a flag has these parts that are no mere wording.
var (
	defaultOfFlag  = regexp.MustCompile(`\(default\b[^()]*\)`)
	variableOfFlag = regexp.MustCompile(`\[\$[^]]+]`)
)

const repeatable = "may be repeated"

// flagsOf returns the facts of each flag. The man page has the help of all commands.
func flagsOf(t *testing.T, v *version) map[flagOf][]string {
	page, err := exec.CommandContext(t.Context(), v.binary, "manual").Output()
	check(t, err)
	flags := parseManPage(string(page))
	if len(flags) < minFlags {
		t.Fatalf("the man page of %s has only %d flags", v.name, len(flags))
	}
	return flags
}

func parseManPage(page string) map[flagOf][]string {
	flags := map[flagOf][]string{}
	command := "farm"
	lines := strings.Split(roffEscapes.Replace(page), "\n")
	for i, line := range lines {
		if title, ok := strings.CutPrefix(line, ".SS "); ok {
			command = strings.TrimPrefix(strings.Trim(title, `"`), "farm ")
		}
		isFlag := line == ".TP" && strings.HasPrefix(lines[i+1], "-")
		if !isFlag {
			continue
		}
		// The form is "--jobs, -j N". Each name is a flag.
		words := strings.Fields(strings.ReplaceAll(lines[i+1], ", ", " "))
		names := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word[0] != '-' })
		argument := strings.Join(words[len(names):], " ")
		for _, name := range names {
			flags[flagOf{command, name}] = factsOf(name, names, argument, lines[i+2])
		}
	}
	return flags
}

// factsOf returns what a script can rely on in a flag: its type, its default, its environment
// variable and its other names. The word for the argument, such as N or TIME, names the type.
//
// A flag may gain facts, such as an alias. So a missing argument or default is a fact too: the help
// does not name the default 0, and a script would notice its change.
func factsOf(name string, names []string, argument, help string) []string {
	facts := []string{
		"argument: " + cmp.Or(argument, "none"),
		cmp.Or(defaultOfFlag.FindString(help), "(no default)"),
	}
	if strings.Contains(help, repeatable) {
		facts = append(facts, repeatable)
	}
	facts = append(facts, variableOfFlag.FindAllString(help, -1)...)
	for _, other := range slices.Sorted(slices.Values(names)) {
		if other != name {
			facts = append(facts, "the same as "+other)
		}
	}
	return facts
}

// compareFlags returns a difference for each flag that has lost or changed a fact. Commands whose
// flag has changed in the same way share one difference.
func compareFlags(old, other map[flagOf][]string) []difference {
	type change struct{ flag, lines string }
	commands := map[change][]string{}
	for f, facts := range old {
		lines := []string{"- the flag exists"}
		if other[f] != nil {
			lines = diff(facts, other[f])
		}
		if slices.ContainsFunc(lines, isRemoval) {
			c := change{f.flag, strings.Join(lines, "\n")}
			commands[c] = append(commands[c], f.command)
		}
	}
	var found []difference
	for c := range commands {
		slices.Sort(commands[c])
		found = append(found, difference{step: c.flag + " of " + strings.Join(commands[c], ", "), lines: c.lines})
	}
	slices.SortFunc(found, func(a, b difference) int { return strings.Compare(a.step, b.step) })
	return found
}
