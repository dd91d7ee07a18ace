package payload

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"farm/internal/command/here"
	"farm/internal/command/shell"
)

// A command runs in a private folder on a worker. A program that it calls by a relative path must
// therefore travel with the task. This file finds these programs, and adapts their paths.

var errShells = errors.New("only a Command has Shell or Bash, and only one of them")

// CheckShell returns an error unless the fields Shell and Bash suit a command line.
func CheckShell(command []string, sh, bash bool) error {
	hasShell := sh || bash
	if (sh && bash) || (hasShell && len(command) == 0) {
		return errShells
	}
	return nil
}

// ScriptPrograms returns the programs of a script that travel with it, and the script as the worker
// needs it. The programs that travel are the files with a relative path that this machine has. The
// script may create the others.
func ScriptPrograms(command []string) (programs []string, script string) {
	script = strings.Join(command, " ")
	var renamed []shell.Program
	for _, p := range shell.Programs(script) {
		if !Travels(p.Name) {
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

// checkVirtualEnv returns an error if a program cannot travel without its virtual environment.
func checkVirtualEnv(program string) error {
	if folder := here.VirtualEnvOf(program); folder != "" {
		return fmt.Errorf("%s belongs to the virtual environment %s, whose packages do not travel with it: use --here, or its absolute path if the workers have that", program, folder)
	}
	return nil
}

// Travels reports whether the first word of a command line names a file that travels with the task.
func Travels(name string) bool { return shell.IsRelative(name) }

// nameInFolder returns the name that a command's own executable has in the private folder. A file
// outside the current folder gets its basename.
func nameInFolder(executable string) string {
	if filepath.IsLocal(executable) {
		return path.Clean(executable)
	}
	return path.Base(executable)
}

// CommandLine returns a command line as the worker needs it. If the line begins with name, and that
// program travels from outside the current folder, "../bin/tool" becomes "./tool".
func CommandLine(command []string, name string) []string {
	if !Travels(name) || filepath.IsLocal(name) || !strings.HasPrefix(strings.TrimSpace(command[0]), name) {
		return command
	}
	return append([]string{strings.Replace(command[0], name, "./"+nameInFolder(name), 1)}, command[1:]...)
}

// checkExecutable returns an error unless a command's own executable can travel.
func checkExecutable(name string) error {
	switch info, err := os.Stat(name); {
	case err != nil:
		return fmt.Errorf("a program with a relative path travels with its task, but this machine lacks it: %w; for a program of the workers, give its name or its absolute path", err)
	case !info.Mode().IsRegular():
		return fmt.Errorf("the program %s is not a file", name)
	case info.Mode()&0o111 == 0:
		return fmt.Errorf("the program %s is not executable: run chmod +x %[1]s", name)
	}
	return nil
}
