package tasks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"farm/internal/work/argv"
	"farm/internal/work/shell"
	"farm/internal/work/venv"
)

var errShells = errors.New("only a Command has Shell or Bash, and only one of them")

// checkShell returns an error unless the fields Shell and Bash suit a command line.
func checkShell(command []string, sh, bash bool) error {
	if sh && bash || (sh || bash) && len(command) == 0 {
		return errShells
	}
	return nil
}

// scriptPrograms returns the programs of a script that travel with it, and the script as the worker needs it. These are
// the files with a relative path that this machine has. The script may create the others.
func scriptPrograms(command []string) (programs []string, script string) {
	script = strings.Join(command, " ")
	var renamed []shell.Program
	for _, p := range shell.Programs(script) {
		if !travels(p.Name) {
			continue
		}
		if info, err := os.Stat(p.Name); err != nil || !info.Mode().IsRegular() {
			continue
		}
		programs = append(programs, p.Name)
		if !filepath.IsLocal(p.Name) {
			p.Name = "./" + nameInFolder(p.Name)
			renamed = append(renamed, p)
		}
	}
	return programs, shell.Rename(script, renamed)
}

// commandArgs returns the arguments of the task's command.
func (t *Task) commandArgs() ([]string, error) {
	if !t.Shell && !t.Bash {
		return t.Command, nil
	}
	_, script := scriptPrograms(t.Command)
	args := []string{argv.Shell, "-c", script}
	if t.Bash {
		var err error
		if args, err = new(shell.Bash).Args([]string{script}, nil); err != nil {
			return nil, err
		}
	}
	return args, argv.Check(args)
}

// checkEnvironment returns an error if a program cannot travel without its virtual environment.
func checkEnvironment(program string) error {
	if folder := venv.Of(program); folder != "" {
		return fmt.Errorf("%s belongs to the virtual environment %s, whose packages do not travel with it: use --here, or its absolute path if the workers have that", program, folder)
	}
	return nil
}
