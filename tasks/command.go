package tasks

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"farm/api"
	"farm/internal/chunk/bundle"
	"farm/internal/taskopts"
	"farm/internal/work/argv"
	"farm/internal/work/kinds"
	"farm/internal/work/shell"
)

// CommandOutput returns the standard output of a command from its result. That result is a JSON string if
// the output is text in UTF-8, and otherwise an object with the member "base64".
func CommandOutput(result json.RawMessage) ([]byte, error) {
	out, err := argv.DecodeOutput(result)
	if err != nil {
		return nil, invalid(err)
	}
	return out, nil
}

// invalid returns the error of a request that this machine has refused.
func invalid(err error) error {
	if errors.Is(err, argv.ErrLimit) || errors.Is(err, bundle.ErrLimit) {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// addProcess adds to a submission the fields that only programs and commands have, except the attachments.
func (t *Task) addProcess(s *api.Submit, k *kinds.Kind) error {
	if err := cmp.Or(t.checkProcess(), checkShell(t.Command, t.Shell, t.Bash)); err != nil {
		return invalid(err)
	}
	grants, err := kinds.GrantNeeds(t.Grants)
	if err != nil {
		return invalid(err)
	}
	s.Kind, s.Needs = k.Stated(), append(s.Needs, grants...)
	slices.Sort(s.Needs)
	if t.KeepFailedFiles { // an older worker would drop the files
		s.Needs = kinds.WithLevel(s.Needs, taskopts.FailedFilesLevel)
	}
	w := s.Work
	w.Files, w.KeepFiles, w.Argv = nil, t.KeepFiles || t.KeepFailedFiles, t.Argv
	w.KeepFailedFiles = t.KeepFailedFiles
	if t.Program == nil {
		if w.Argv, err = t.commandArgs(); err != nil {
			return invalid(err)
		}
	}
	w.Env, err = environment(t.Env)
	return err
}

// checkProcess returns an error if the fields of a program or command contradict each other.
func (t *Task) checkProcess() error {
	switch {
	case t.Engine != "":
		return errors.New("only a cell has an Engine")
	case len(t.Command) > 0 && (t.Program != nil || len(t.Argv) > 0):
		return errors.New("a task has either a Command, or a Program with its Argv")
	case t.Program == nil:
		return argv.Check(t.Command)
	case t.Call != "" && len(t.Argv) > 0:
		return errors.New("only the function main gets Argv: leave out Call, or use Inputs")
	case t.Call == "" && len(t.Inputs) > 0:
		return errors.New("only the function Call gets Inputs: name one, or use Argv")
	case (t.KeepFiles || t.KeepFailedFiles) && len(t.Inputs) > 1:
		return fmt.Errorf("a task with KeepFiles has %d inputs, the limit is 1: use a Map", len(t.Inputs))
	case len(t.Argv) > 0:
		return argv.Check(append([]string{"main"}, t.Argv...))
	}
	return nil
}

// readProcess is the reverse of addProcess. It also reads the attachments.
func (t *Task) readProcess(s *api.Submit) {
	w := s.GetWork()
	switch kinds.Name(s.GetKind()) {
	case kinds.Program:
		t.Program, t.Argv = storedProgram(s.GetAttached().GetProgram()), w.GetArgv()
	case kinds.Command:
		t.Command, t.Env = w.GetArgv(), variables(w.GetEnv())
	default:
		return
	}
	t.KeepFiles, t.Grants, t.shared = w.GetKeepFiles(), grantsIn(s.GetNeeds()), s.GetAttached().GetShared()
	t.KeepFailedFiles = w.GetKeepFailedFiles()
}

// environment returns the variables of a command as sorted texts NAME=VALUE.
func environment(env map[string]string) ([]string, error) {
	var list []string
	for name, value := range env {
		if strings.Contains(name, "=") {
			return nil, fmt.Errorf("%w: the name of the variable %.64q contains =", ErrInvalid, name)
		}
		list = append(list, name+"="+value)
	}
	slices.Sort(list)
	if err := argv.CheckEnv(list); err != nil {
		return nil, invalid(err)
	}
	return list, nil
}

// variables is the reverse of environment.
func variables(list []string) map[string]string {
	if len(list) == 0 {
		return nil
	}
	env := map[string]string{}
	for _, text := range list {
		name, value, _ := strings.Cut(text, "=")
		env[name] = value
	}
	return env
}

// grantsIn returns the grants among the capabilities of a task or worker.
func grantsIn(capabilities []string) (grants []string) {
	for _, c := range capabilities {
		if g, ok := kinds.GrantOf(c); ok {
			grants = append(grants, g.String())
		}
	}
	return grants
}

// allowedIn returns the kinds that a worker with these capabilities allows.
func allowedIn(capabilities []string) (names []string) {
	for _, c := range capabilities {
		if name, ok := kinds.NameOf(c); ok {
			names = append(names, string(name))
		}
	}
	return names
}

// travels reports whether the first word of a command line names a file that travels with the task.
func travels(name string) bool { return shell.IsRelative(name) }

// nameInFolder returns the name that a command's own executable has in the private folder. A file outside the
// current folder gets its last name.
func nameInFolder(executable string) string {
	if filepath.IsLocal(executable) {
		return path.Clean(executable)
	}
	return path.Base(executable)
}

// commandLine returns a command line that begins with name as the worker needs it.
func commandLine(command []string, name string) []string {
	if !travels(name) || filepath.IsLocal(name) || !strings.HasPrefix(strings.TrimSpace(command[0]), name) {
		return command
	}
	return append([]string{strings.Replace(command[0], name, "./"+nameInFolder(name), 1)}, command[1:]...)
}

// parseTemplate returns the template of a map's command line. It adds the programs of the line to content.
func (s *Map) parseTemplate(content *folderContent) (*argv.Template, error) {
	t, err := shell.Template(s.Command, s.Shell, s.Bash)
	if err != nil {
		return nil, invalid(err)
	}
	content.command = t.Program()
	command := s.Command
	if (s.Shell || s.Bash) && s.Supplied == nil {
		command = make([]string, 1)
		content.scripted, command[0] = scriptPrograms(s.Command)
	}
	if t, err = shell.Template(commandLine(command, content.command), s.Shell, s.Bash); err != nil {
		return nil, invalid(err)
	}
	return t, nil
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
