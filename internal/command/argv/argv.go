// Package argv makes the command lines of commands from a template and an input, and converts
// between the output of a command and its result. It never starts a process or reads a file.
//
// A Template is a command line with placeholders in the style of GNU Parallel, such as
// "gzip -c {} >{.}.gz". The comments call it the line. An input is a JSON value; an object or an
// array is a row, whose columns a placeholder such as {name} or {2} selects. Braces are also the
// syntax of awk, jq and others, so the package calls them doubtful if only the input can tell
// whether they are a placeholder.
package argv

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"farm/internal/work/warning/advice"
)

// Limits of a command line and of its variables.
const (
	MaxArg   = 128<<10 - 1 // bytes of one argument or variable; Linux accepts no more
	MaxBytes = 256 << 10   // bytes of all arguments, with one more for each
	MaxEnv   = 128 << 10   // bytes of all variables, with one more for each
)

// ErrLimit is part of each error about a limit.
var ErrLimit = errors.New("too long")

// Check returns an error unless a worker can start a process with these arguments.
func Check(args []string) error {
	if len(args) == 0 || args[0] == "" {
		return errors.New("the command is empty: name a program")
	}
	return checkAll("argument", args, MaxBytes)
}

// CheckEnv returns an error unless each text has the form NAME=VALUE, and a command can get it.
func CheckEnv(env []string) error {
	for _, v := range env {
		switch name, _, ok := strings.Cut(v, "="); {
		case !ok || !isVariable(name):
			return fmt.Errorf("invalid variable %.64q: write NAME=VALUE, with letters, digits and _ in the name and no digit at its start", v)
		case name == "FARM_TASK" || name == "FARM_ATTEMPT" || name == "FARM_WORKER":
			return fmt.Errorf("farm sets the variable %s itself: choose another name", name)
		}
	}
	return checkAll("variable", env, MaxEnv)
}

// CheckNames returns an error unless each text is the name of a variable.
func CheckNames(names []string) error {
	for _, name := range names {
		if !isVariable(name) {
			return fmt.Errorf("invalid name of a variable %.64q", name)
		}
	}
	return checkAll("variable", names, MaxEnv)
}

// checkAll returns an error unless a process can receive the texts. Its errors call each text an
// "argument" or a "variable", as noun says.
func checkAll(noun string, texts []string, maxTotal int) error {
	total := 0
	for _, s := range texts {
		total += len(s) + 1
		switch {
		case len(s) > MaxArg:
			return advice.Add(fmt.Errorf("the %s %.32q… is %w: it has %d bytes, and the limit is %d", noun, s, ErrLimit, len(s), MaxArg),
				"pass large data in a file")
		case total > maxTotal:
			return advice.Add(fmt.Errorf("the %ss are %w: the limit is %d bytes in total", noun, ErrLimit, maxTotal), "pass large data in a file")
		case strings.IndexByte(s, 0) >= 0:
			return advice.Add(fmt.Errorf("the %s %.64q contains a NUL byte, which no program can receive", noun, s), "pass binary data in a file")
		case !utf8.ValidString(s):
			return advice.Add(fmt.Errorf("the %s %.64q is not valid UTF-8", noun, s), "convert it, or pass binary data in a file")
		}
	}
	return nil
}

func isVariable(name string) bool {
	return name != "" && !isNumber(name[:1]) && strings.Trim(name, alphanumeric+"_") == ""
}

func isNumber(s string) bool { return s != "" && strings.Trim(s, digits) == "" }

const (
	digits       = "0123456789"
	alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" + digits
)

// Quote returns a line from which a shell reads exactly these arguments.
func Quote(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = arg
		looksLikeAssignment := i == 0 && strings.Contains(arg, "=")
		if !isPlain(arg) || looksLikeAssignment {
			words[i] = singleQuoted(arg)
		}
	}
	return strings.Join(words, " ")
}

// isPlain reports whether a shell reads s as one argument without quotes.
func isPlain(s string) bool { return s != "" && strings.Trim(s, alphanumeric+"_-+=/.,:@%") == "" }

func singleQuoted(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
