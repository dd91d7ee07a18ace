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
	named := map[string]bool{}
	moved := false
	for node := range syntax.Preorder(parseTemplate(script)) {
		switch n := node.(type) {
		case *syntax.Redirect:
			named[path.Clean(constant(n.Word))] = true
		case *syntax.CallExpr:
			args := constants(n.Args)
			i := programIn(args)
			if i < 0 {
				continue
			}
			if name := args[i]; !IsRelative(name) || !moved && !named[path.Clean(name)] {
				programs = append(programs, Program{name, n.Args[i].Pos().Offset(), n.Args[i].End().Offset()})
			}
			moved = moved || args[i] == "cd" || args[i] == "pushd"
			for _, arg := range args[i+1:] {
				named[path.Clean(arg)] = true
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
		option := i > 0 && (arg == "" || strings.IndexByte("-0123456789", arg[0]) >= 0 || strings.Contains(arg, "="))
		switch {
		// Skip the words that can stand before the program, as in "nice -n 5 prog".
		case option, slices.Contains(starters, path.Base(arg)) && !IsRelative(arg), arg == ".", arg == "source":
		case arg == "": // only a run can tell the program
			return -1
		default:
			return i
		}
	}
	return -1
}

// Rename returns the script with each of the given programs replaced by its Name. The caller takes
// the programs from Programs, and changes their names.
func Rename(script string, programs []Program) string {
	var edits []edit
	for _, p := range programs {
		edits = append(edits, edit{p.from, p.to, argv.Quote([]string{p.Name})})
	}
	return apply(script, edits)
}
