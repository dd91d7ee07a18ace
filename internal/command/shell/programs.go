package shell

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"farm/internal/command/argv"
)

// Program is a place in which a script starts or sources a file.
type Program struct {
	Name     string
	from, to uint // offsets of the name in the script
}

// starters are programs that start a later argument.
var starters = []string{"command", "env", "exec", "ionice", "mpiexec", "mpirun", "nice", "nohup", "setsid", "stdbuf", "taskset", "time", "timeout", "xargs"}

// Programs returns the programs of a script, which can have placeholders. It leaves out a relative
// path after cd, and one that the script has named before, because it may have created that file.
func Programs(script string) (programs []Program) {
	mentioned := map[string]bool{}
	changedFolder := false
	for node := range syntax.Preorder(parseTemplate(script)) {
		switch n := node.(type) {
		case *syntax.Redirect:
			mentioned[path.Clean(constant(n.Word))] = true
		case *syntax.CallExpr:
			args := constants(n.Args)
			i := programIn(args)
			if i < 0 {
				continue
			}
			name, word := args[i], n.Args[i]
			mayBeOtherFile := IsRelative(name) && (changedFolder || mentioned[path.Clean(name)])
			if !mayBeOtherFile {
				programs = append(programs, Program{Name: name, from: word.Pos().Offset(), to: word.End().Offset()})
			}
			changedFolder = changedFolder || name == "cd" || name == "pushd"
			for _, arg := range args[i+1:] {
				mentioned[path.Clean(arg)] = true
			}
		}
	}
	return programs
}

// IsRelative reports whether the name of a program is a path from the current folder.
func IsRelative(name string) bool { return strings.Contains(name, "/") && !path.IsAbs(name) }

// programIn returns the index of the program in a command, or -1.
func programIn(args []string) int {
	for i, arg := range args {
		// Skip the words that can stand before the program, as in "nice -n 5 prog".
		isStarter := (slices.Contains(starters, path.Base(arg)) && !IsRelative(arg)) || arg == "." || arg == "source"
		isForStarter := i > 0 && (arg == "" || strings.IndexByte("-0123456789", arg[0]) >= 0 || strings.Contains(arg, "="))
		if isStarter || isForStarter {
			continue
		}
		if arg == "" { // only a run can tell the program
			return -1
		}
		return i
	}
	return -1
}

// Rename returns the script with each of the given programs replaced by its Name. The caller takes
// the programs from Programs, and changes their names.
func Rename(script string, programs []Program) string {
	var edits []edit
	for _, p := range programs {
		edits = append(edits, edit{from: p.from, to: p.to, text: argv.Quote([]string{p.Name})})
	}
	return apply(script, edits)
}
