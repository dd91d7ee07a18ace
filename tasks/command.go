package tasks

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/shell"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/payload"
)

// CommandOutput returns the standard output of a command from its result. That result is a JSON
// string if the output is text in UTF-8, and otherwise an object with the member "base64".
func CommandOutput(result json.RawMessage) ([]byte, error) {
	out, err := argv.DecodeOutput(result)
	if err != nil {
		return nil, conn.Invalid(err)
	}
	return out, nil
}

// addProcess adds to a submission the fields that only programs and commands have, except the
// attachments.
func (t *Task) addProcess(s *api.Submit, k *kinds.Kind) error {
	if err := cmp.Or(t.checkProcess(), payload.CheckShell(t.Command, t.Shell, t.Bash)); err != nil {
		return conn.Invalid(err)
	}
	grants, err := kinds.GrantNeeds(t.Grants)
	if err != nil {
		return conn.Invalid(err)
	}
	s.Kind, s.Needs = k.Stated(), append(s.Needs, grants...)
	slices.Sort(s.Needs)
	if t.KeepFailedFiles {
		s.Needs = kinds.WithLevel(s.Needs, kinds.FailedFilesLevel)
	}
	w := s.Work
	// The files travel as attachments.
	w.Files, w.KeepFiles, w.Argv = nil, t.KeepFiles || t.KeepFailedFiles, t.Argv
	w.KeepFailedFiles = t.KeepFailedFiles
	// Leftovers says what happens to the created files if the task has no KeepFiles.
	s.Leftovers = api.LeftoversOf(s.Kind, !t.DiscardFiles)
	if k.Name == kinds.Command {
		if w.Argv, err = t.commandArgs(); err != nil {
			return conn.Invalid(err)
		}
		if !t.IgnoreExported {
			w.Exported = shell.Line{Command: w.Argv, Env: t.Env}.Exported()
		}
	}
	if err := t.addMethod(s); err != nil {
		return conn.Invalid(err)
	}
	w.Env, err = payload.Environment(t.Env)
	return err
}

// checkProcess returns an error if the fields of a program or command contradict each other.
func (t *Task) checkProcess() error {
	switch {
	case t.Engine != "":
		return errors.New("only a cell has an Engine")
	case len(t.Command) > 0 && (t.Program != nil || len(t.Argv) > 0):
		return errors.New("a task has either a Command, or a Program with its Argv")
	case t.callsDeployment() && len(t.Shared)+len(t.Files) > 0:
		return errors.New("a deployed method has the files of its deployment: deploy the files, or pass their content as an argument")
	case t.Program == nil && !t.callsDeployment():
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
		if w.GetCall() != "" && len(s.Attached.GetProgram()) == 0 { // it calls a deployment
			t.Program = nil
		}
		t.readArguments(s)
	case kinds.Command:
		t.Command, t.Env = w.GetArgv(), payload.Variables(w.GetEnv())
	default:
		return
	}
	t.KeepFiles, t.Grants, t.shared = w.GetKeepFiles(), grantsIn(s.GetNeeds()), s.GetAttached().GetShared()
	// DiscardFiles stays false for the task of a job, because the job decides about its files.
	t.KeepFailedFiles, t.DiscardFiles = w.GetKeepFailedFiles(), !w.KeepsFiles() && s.Leftovers != api.Leftovers_LEFTOVERS_KEEP && s.Job == ""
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

// commandArgs returns the arguments of the task's command.
func (t *Task) commandArgs() ([]string, error) {
	if !t.Shell && !t.Bash {
		return t.Command, nil
	}
	_, script := payload.ScriptPrograms(t.Command)
	args, err := shell.Line{Command: []string{script}, Shell: t.Shell, Bash: t.Bash, Env: t.Env}.Args()
	if err != nil {
		return nil, err
	}
	return args, argv.Check(args)
}
