package apiconv

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/here"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/record"
)

// kindOf returns the kind of work of a task that a worker runs. Only the options count, because the
// scheduler has checked the token's right against them.
func kindOf(o *record.TaskOptions) *kinds.Kind {
	if o == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(o.Work, o.Needs)
}

// checkKind returns an error if the parts of a submission do not suit its kind.
func checkKind(s *api.Submit) error {
	w := s.Work
	k := kinds.Of(s.Kind, w.Handler)
	attached := attachedParts(s.Attached)
	if w.IsMessage && slices.Contains(s.Needs, kinds.LevelCapability(kinds.ArgumentsLevel)) {
		attached = 0 // the scheduler checks that they are only the arguments
	}
	// Each term is a bit for one part that the submission has.
	err := k.Check(kinds.Code.If(w.Source != "" || w.Set != nil) | kinds.Function.If(w.Call != "") | kinds.Namespace.If(s.Namespace != "") |
		kinds.Files.If(len(w.Files) > 0) | kinds.Batch.If(len(w.Inputs) > 0) | kinds.HandlerName.If(w.Handler != "") | kinds.Input.If(len(w.Input) > 0) |
		kinds.Argv.If(len(w.Argv) > 0) | kinds.Env.If(len(w.Env) > 0) | kinds.KeptFiles.If(w.KeepFiles || w.KeepFailedFiles) | kinds.Grants.If(len(kinds.GrantsIn(s.Needs)) > 0) |
		attached | k.Needs&kinds.Executables) // only the scheduler knows whether the task inherits a program
	switch {
	case err != nil:
		return err
	case kinds.FolderIn(s.Needs) != "" && (k.Name != kinds.Command || s.Job == ""):
		return errors.New("only the commands of a job can run in the folder of their client")
	case w.Handler != "":
		return names.Name.Check("handler name", w.Handler)
	case kinds.Hosted(s.Needs): // Hosted reports whether the needs name a handler
		return errors.New("the task needs a worker with a handler, but does not call that handler")
	case k.Has(kinds.Argv):
		return checkProcess(k, s)
	}
	return nil
}

// checkProcess returns an error if no worker could start the program or command of a submission.
func checkProcess(k *kinds.Kind, s *api.Submit) error {
	for _, need := range kinds.GrantsIn(s.Needs) {
		if _, ok := kinds.GrantOf(need); !ok {
			return fmt.Errorf("the task needs the invalid grant %s: use network, read:NAME or write:NAME", names.Quote(need))
		}
	}
	switch w := s.Work; {
	case s.Namespace != "":
		return checkMethod(s)
	case len(w.Inputs) > 1 && (w.KeepFiles || s.Attached.GetInput() != nil):
		return fmt.Errorf("the task has %d inputs, but one with input files or output files can have only one", len(w.Inputs))
	case len(w.Folders) > argv.MaxFolders:
		return fmt.Errorf("the task names %d folders, the limit is %d", len(w.Folders), argv.MaxFolders)
	case !k.Has(kinds.Executables):
		return cmp.Or(argv.Check(w.Argv), argv.CheckEnv(w.Env), argv.CheckNames(w.Exported), checkNotHidden(w.Env))
	case w.Call != "" && len(w.Argv) > 0:
		return fmt.Errorf("the task calls the function %s, so it cannot have arguments for the function main", names.Quote(w.Call))
	case w.Call == "" && len(w.Inputs) > 0:
		return errors.New("the task has inputs, but names no function of its program")
	}
	return argv.Check(append([]string{"program"}, s.Work.Argv...))
}

// checkMethod is checkProcess for a program with a namespace.
func checkMethod(s *api.Submit) error {
	w, need := s.Work, kinds.LevelCapability(kinds.MethodsLevel)
	// The inputs of a message are the arguments of one call.
	calls := len(w.Inputs)
	if w.IsMessage {
		calls = 1
	}
	switch err := kinds.CheckMethod(w.Call, s.Job, calls); {
	case err != nil:
		return err
	case !slices.Contains(s.Needs, need):
		return fmt.Errorf("a task that calls a method must need %s", need)
	case len(w.Argv) > 0, s.Reuse, w.ReadAt != 0, !w.IsMessage && s.Attached.GetInput() != nil:
		return errors.New("the call of a method has no command line, no input files, no reused result and no earlier state")
	}
	return nil
}

// addKind states the kind of a submission in its options, and adds the capability that it needs.
func addKind(o *record.TaskOptions, s *api.Submit) {
	k := kinds.Of(s.Kind, s.Work.Handler)
	o.Work = k.Stated()
	if need := k.Capability(s.Work.Handler); need != "" {
		o.Needs = append(slices.Clone(o.Needs), need)
		slices.Sort(o.Needs)
		o.Needs = slices.Compact(o.Needs)
	}
}

// checkJobKind returns an error unless a job can have this kind of tasks.
func checkJobKind(spec *api.JobSpec) error {
	k := kinds.Of(spec.Kind, spec.Handler)
	parts := kinds.Function.If(spec.Call != "") | kinds.HandlerName.If(spec.Handler != "") | k.Needs&kinds.Input |
		kinds.Argv.If(len(spec.Argv) > 0) | kinds.KeptFiles.If(spec.KeepFiles) | attachedParts(spec.Attached)
	switch err := k.CheckKnown(); {
	case err != nil:
		return err
	case spec.Here != nil && k.Name != kinds.Command:
		return errors.New("only commands can run in the folder of their client")
	case spec.Here != nil:
		return cmp.Or(here.Check(spec.Here), k.Check(parts))
	case spec.Handler != "" && !record.ValidName(spec.Handler):
		return names.Name.Check("handler name", spec.Handler)
	}
	return k.Check(parts)
}

// mapInputs returns the inputs of a task of a job. For kinds of work without batches, the single
// input is in Work.Input.
func mapInputs(w *api.Work) [][]byte {
	if w.Divisible && len(w.Input) > 0 {
		return [][]byte{w.Input}
	}
	return w.Inputs
}
