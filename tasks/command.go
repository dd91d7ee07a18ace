package tasks

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/shell"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/payload"
)

// Programs and commands run as processes of their own, so their submissions have further fields:
// arguments, an environment, grants and rules for created files. This file converts between these
// fields of a Task and those of a submission.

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
func (t *Task) addProcess(msg *api.Submit, kind *kinds.Kind) error {
	if err := cmp.Or(t.checkProcess(), payload.CheckShell(t.Command, t.Shell, t.Bash)); err != nil {
		return conn.Invalid(err)
	}
	grants, err := kinds.GrantNeeds(t.Grants)
	if err != nil {
		return conn.Invalid(err)
	}
	msg.Kind = kind.Stated()
	msg.Needs = append(msg.Needs, grants...)
	slices.Sort(msg.Needs)
	if t.KeepFailedFiles {
		msg.Needs = kinds.WithLevel(msg.Needs, kinds.FailedFilesLevel)
	}
	work := msg.Work
	work.Files = nil // they travel as attachments
	work.Argv = t.Argv
	work.KeepFiles = t.KeepFiles || t.KeepFailedFiles
	work.KeepFailedFiles = t.KeepFailedFiles
	// Leftovers says what happens to the created files if the task has no KeepFiles.
	msg.Leftovers = api.LeftoversOf(msg.Kind, !t.DiscardFiles)
	env := t.Env
	if kind.Name == kinds.Command {
		if work.Argv, err = t.commandArgs(); err != nil {
			return conn.Invalid(err)
		}
		if !t.IgnoreExported {
			work.Exported = shell.Line{Command: work.Argv, Env: t.Env}.Exported()
			work.Exported, env = sendUserName(work.Exported, env)
		}
	}
	if err := t.addMethod(msg); err != nil {
		return conn.Invalid(err)
	}
	work.Env, err = payload.Environment(env)
	return err
}

// sendUserName moves the user's name from the variables that a command lacks to those that it gets. Each
// login exports it, and it is no secret.
func sendUserName(lacking []string, env map[string]string) (stillLacking []string, sent map[string]string) {
	for _, name := range lacking {
		if name != "USER" && name != "LOGNAME" {
			stillLacking = append(stillLacking, name)
			continue
		}
		withName := map[string]string{name: os.Getenv(name)}
		maps.Copy(withName, env)
		env = withName
	}
	return stillLacking, env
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
	case t.Program == nil && !t.callsDeployment(): // a command; the later cases concern programs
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
func (t *Task) readProcess(msg *api.Submit) {
	work := msg.GetWork()
	switch kinds.Name(msg.GetKind()) {
	case kinds.Program:
		t.Program, t.Argv = storedProgram(msg.GetAttached().GetProgram()), work.GetArgv()
		if work.GetCall() != "" && len(msg.Attached.GetProgram()) == 0 { // it calls a deployment
			t.Program = nil
		}
		t.readArguments(msg)
	case kinds.Command:
		t.Command, t.Env = work.GetArgv(), payload.Variables(work.GetEnv())
	default:
		return
	}
	t.Grants = grantsIn(msg.GetNeeds())
	t.shared = msg.GetAttached().GetShared()
	t.KeepFiles, t.KeepFailedFiles = work.GetKeepFiles(), work.GetKeepFailedFiles()
	// DiscardFiles stays false for the task of a job, because the job decides about its files.
	t.DiscardFiles = !work.KeepsFiles() && msg.Leftovers != api.Leftovers_LEFTOVERS_KEEP && msg.Job == ""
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
