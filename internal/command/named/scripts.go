package named

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"farm/internal/command/here"
	"farm/internal/command/shell"
)

// interpreters run the file of their first argument.
var interpreters = []string{"sh", "bash", "dash", "ksh", "zsh", "python", "pypy", "Rscript", "julia", "perl", "ruby", "node", "lua", "awk", "gawk"}

// scriptsIn returns the paths of the programs and scripts that a line runs, unless it leaves them
// to the search path.
func scriptsIn(words shell.Words) (paths []string) {
	awaitsScript := false // the last word that was no option is an interpreter
	for i, w := range words.Known {
		isOption := strings.HasPrefix(w.Text, "-")
		if isOption || (w.Use != shell.Command && w.Use != shell.Argument) {
			continue
		}
		name := w.Text
		if awaitsScript && words.Known[i-1].Text == "-m" { // a module of Python
			name = strings.ReplaceAll(name, ".", "/") + ".py"
		}
		for _, folder := range w.Folders {
			file := shell.Join(folder, name)
			isCommand := w.Use == shell.Command && strings.Contains(name, "/")
			isWrapped := strings.HasPrefix(name, "./") && isExecutable(file) // as after nice
			isInterpreted := awaitsScript && w.Use == shell.Argument
			if isCommand || isWrapped || isInterpreted {
				paths = append(paths, cleanPath(file))
			}
		}
		withoutVersion := strings.TrimRight(path.Base(w.Text), "0123456789.") // as in python3.12
		awaitsScript = slices.Contains(interpreters, withoutVersion)
	}
	return paths
}

const executableBits = 0o111

func isExecutable(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&executableBits != 0
}

// programsIn returns a hash of the programs and scripts of a line. It stays the same when the user
// changes an option.
func programsIn(words shell.Words) commandID {
	programs := scriptsIn(words)
	if len(programs) == 0 { // take the first program from the search path instead
		for _, w := range words.Known {
			if w.Use == shell.Command {
				return hashCommand(w.Text)
			}
		}
	}
	return hashCommand(strings.Join(programs, "\x00"))
}

// modulesOf returns patterns for the files that the runs of a job can reach, and that its line does not
// name. A run in a private folder reaches the client's folder through the paths in its variables, and
// through the folder of a script with an absolute path. Outside the client's folder, such trees can be
// too large to scan. So for /opt/tools/run.py, only the files /opt/tools/*.py count.
func modulesOf(job Job, words shell.Words) (found []string) {
	root := realPath(".")
	addIfInside := func(name string) (isInside bool) {
		relative, err := filepath.Rel(root, realPath(name))
		isInside = path.IsAbs(name) && err == nil && filepath.IsLocal(relative)
		if isInside {
			found = append(found, escape.Replace(relative))
		}
		return isInside
	}
	for _, script := range scriptsIn(words) {
		staysInPlace := path.IsAbs(script) || (job.Here && strings.HasPrefix(script, "../"))
		if !staysInPlace || !exists(script) || addIfInside(path.Dir(script)) {
			continue
		}
		if extension := path.Ext(script); extension != "" {
			found = append(found, path.Join(path.Dir(script), "*"+extension))
		}
	}
	// The workers of a local farm have the search paths of the client.
	variables := slices.Clone(job.Env)
	for _, name := range here.SearchPaths() {
		variables = append(variables, name+"="+os.Getenv(name))
	}
	for _, variable := range variables {
		_, value, _ := strings.Cut(variable, "=")
		for _, name := range filepath.SplitList(value) {
			if path.IsAbs(name) {
				addIfInside(name)
			}
		}
	}
	return found
}

// Watched reports whether Visit.Changes can find anything for a job.
func Watched(job Job) bool {
	return job.Here || len(modulesOf(job, shell.ReadWords(job.Line, variablesOf(job)))) > 0
}
