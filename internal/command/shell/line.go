package shell

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"farm/internal/command/argv"
)

// Template returns the template of a command line for bash, for /bin/sh, or for no shell.
func Template(command []string, sh, bash bool) (*argv.Template, error) {
	switch {
	case sh || bash:
		return argv.ParseScript(command, &language{isBash: bash})
	case slices.ContainsFunc(command, isShell):
		return argv.Parse(command, new(plainLine).quote)
	}
	return argv.Parse(command, nil)
}

// Line is a command line as the user has written it.
type Line struct {
	Command     []string
	Shell, Bash bool              // the flags --shell and --bash
	Env         map[string]string // the variables that the user sends with the command
}

// Args returns the arguments that run the script of a line without placeholders.
func (l Line) Args() ([]string, error) {
	if err := l.checkPortable(); err != nil {
		return nil, err
	}
	return (&language{isBash: l.Bash}).Args([]string{strings.Join(l.Command, " ")}, nil)
}

// Checker returns a function that checks the line for one input. It refuses a line that would run,
// but not as the user has meant it: one with a misspelt placeholder, or with syntax of bash for
// /bin/sh. t is the template of the line. The function is safe for concurrent use.
func (l Line) Checker(t *argv.Template) func(input json.RawMessage) error {
	if err := l.checkPortable(); err != nil {
		return func(json.RawMessage) error { return err }
	}
	use := variablesOf(l.argsAsWritten())
	// Collect the variables that the line reads and nothing sets, because ${name} can be a typo of
	// {name}.
	unset := use.unset
	for _, name := range t.Variables() {
		if !use.known[name] && !assigns(strings.Join(l.Command, " "), name) {
			unset = append(unset, name)
		}
	}
	unset = slices.DeleteFunc(unset, func(name string) bool {
		_, isSent := l.Env[name]
		return isSent || os.Getenv(name) != ""
	})
	return func(input json.RawMessage) error { return t.CheckSpelling(input, unset) }
}

// argsAsWritten returns the arguments that would run the line as it is written.
func (l Line) argsAsWritten() []string {
	switch {
	case l.Bash:
		return BashLine(argv.Script(l.Command))
	case l.Shell:
		return []string{argv.Shell, "-c", argv.Script(l.Command)}
	}
	return l.Command
}

// assigns reports whether code in any language sets a variable, as in $n = 1 or const n = 1. An
// argument such as n=${n} or --n=1 does not.
func assigns(code, name string) bool {
	name = regexp.QuoteMeta(name)
	// The group matches if the right side only passes the variable on, as in n=${n}.
	assignment := regexp.MustCompile(`(?:^|[^-\w])` + name + ` ?=([^\s;]*\$\{` + name + `\b)?`)
	return slices.ContainsFunc(assignment.FindAllStringSubmatch(code, -1), func(m []string) bool { return m[1] == "" })
}

// Exported returns the variables of this process that the scripts of a line read, and that can only
// come from their environment. These are the scripts within the line, and the shell scripts that it runs.
// It leaves out the variables in l.Env, and those with a default, as
// in ${MODE:-fast}.
func (l Line) Exported() []string {
	args := l.argsAsWritten()
	inLine, direct := useIn(args), &variableUse{}
	(&scope{use: direct, set: map[string]bool{}}).noteScriptFile(args)
	names := slices.Clone(inLine.needed)
	for _, run := range slices.Concat(inLine.files, direct.files) {
		names = append(names, run.needed(0)...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !l.isExported(name) })
	slices.Sort(names)
	return slices.Compact(names)
}

// knownUse has the use of variables in some arguments.
type knownUse struct {
	args []string
	use  *variableUse
}

// lastUse saves parsing, because the inputs of a job usually differ only in the arguments after
// their script.
var lastUse atomic.Pointer[knownUse]

// useIn is variablesOf with a cache. The caller must not change the result.
func useIn(args []string) *variableUse {
	end := 0 // of the arguments up to the last script
	for _, inner := range innerScripts(args) {
		end = max(end, inner.script+1)
	}
	last := lastUse.Load()
	if last == nil || !slices.Equal(last.args, args[:end]) {
		last = &knownUse{args: slices.Clone(args[:end]), use: variablesOf(args[:end])}
		lastUse.Store(last)
	}
	return last.use
}

// isExported reports whether this process has a variable that the command would lack.
func (l Line) isExported(name string) bool {
	_, isSent := l.Env[name]
	return !isSent && os.Getenv(name) != "" && !slices.Contains(folderVariables, name) && name != "TERM" // a run has no terminal
}

// folderVariables are in every run.
var folderVariables = []string{"HOME", "PATH", "PWD", "TMPDIR"}

// isInName reports whether the name of a variable can have a character.
func isInName(r rune) bool {
	return r == '_' || ('0' <= r && r <= '9') || ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
}

// checkPortable returns an error if a script for /bin/sh needs bash.
func (l Line) checkPortable() error {
	if !l.Shell {
		return nil
	}
	construct := misread(argv.Script(l.Command))
	for _, name := range variablesOf(l.argsAsWritten()).needed {
		_, isSent := l.Env[name]
		if construct == "" && !isSent && slices.Contains(bashVariables, name) {
			construct = "$" + name
		}
	}
	if construct == "" {
		return nil
	}
	return fmt.Errorf("the command uses %s, which %s misreads or refuses on many systems; use --bash instead of --shell", construct, argv.Shell)
}
