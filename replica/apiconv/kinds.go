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
	"farm/internal/work/mapjob"
	"farm/internal/work/names"
	"farm/scheduler/record"
)

// A kind of work is a cell, a handler, a program or a command. Package kinds states which parts a
// task of each kind can have, such as code, an input or a command line, and kinds.Parts is a bit
// set of these parts. This file checks submissions and jobs against their kind.

// kindOf returns the kind of work of a task that a worker runs. Only the options count, because the
// scheduler has checked the token's right against them.
func kindOf(opts *record.TaskOptions) *kinds.Kind {
	if opts == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(opts.Work, opts.Needs)
}

// checkKind returns an error if the parts of a submission do not suit its kind.
func checkKind(req *api.Submit) error {
	kind := kinds.Of(req.Kind, req.Work.Handler)
	// Only the scheduler knows whether the task inherits a program, so a needed program counts as
	// present.
	assumed := kind.Needs & kinds.Executables
	if err := kind.Check(submittedParts(req) | assumed); err != nil {
		return err
	}
	if err := checkBlock(req); err != nil {
		return err
	}
	inClientFolder := kinds.FolderIn(req.Needs) != ""
	isCommandOfJob := kind.Name == kinds.Command && req.Job != ""
	switch {
	case inClientFolder && !isCommandOfJob:
		return errors.New("only the commands of a job can run in the folder of their client")
	case req.Work.Handler != "":
		return names.Name.Check("handler name", req.Work.Handler)
	case kinds.HasHandlers(req.Needs): // the needs name a handler
		return errors.New("the task needs a worker with a handler, but does not call that handler")
	case kind.Has(kinds.Argv): // a program or a command
		return checkProcess(kind, req)
	}
	return nil
}

// checkBlock returns an error if a submission has a block that its worker might not open.
func checkBlock(req *api.Submit) error {
	isBatchOfMap := req.Job != "" && req.Namespace == "" && req.Work.Divisible
	if need := kinds.LevelCapability(kinds.BlocksLevel); len(req.Work.Block) > 0 && (!isBatchOfMap || !slices.Contains(req.Needs, need)) {
		return fmt.Errorf("only a batch of a map that needs %s can have a block", need)
	}
	return mapjob.CheckBlock(req.Work)
}

// submittedParts returns the set of the parts that a submission has.
func submittedParts(req *api.Submit) kinds.Parts {
	work := req.Work
	parts := kinds.Code.If(work.Source != "" || work.Set != nil) |
		kinds.Function.If(work.Call != "") |
		kinds.Namespace.If(req.Namespace != "") |
		kinds.Files.If(len(work.Files) > 0) |
		kinds.Batch.If(mapjob.InputCount(work) > 0) |
		kinds.HandlerName.If(work.Handler != "") |
		kinds.Input.If(len(work.Input) > 0) |
		kinds.Argv.If(len(work.Argv) > 0) |
		kinds.Env.If(len(work.Env) > 0) |
		kinds.KeptFiles.If(work.KeepFiles || work.KeepFailedFiles) |
		kinds.Grants.If(len(kinds.GrantsIn(req.Needs)) > 0)
	// A message can carry large arguments as an attachment. The scheduler checks that it has no
	// other attachments.
	mayAttachArguments := work.IsMessage && slices.Contains(req.Needs, kinds.LevelCapability(kinds.ArgumentsLevel))
	if mayAttachArguments {
		return parts
	}
	return parts | attachedParts(req.Attached)
}

// checkProcess returns an error if no worker could start the program or command of a submission.
func checkProcess(kind *kinds.Kind, req *api.Submit) error {
	for _, need := range kinds.GrantsIn(req.Needs) {
		if _, ok := kinds.GrantOf(need); !ok {
			return fmt.Errorf("the task needs the invalid grant %s: use network, read:NAME or write:NAME", names.Quote(need))
		}
	}
	switch work := req.Work; {
	case req.Namespace != "":
		return checkMethod(req)
	case mapjob.InputCount(work) > 1 && (work.KeepFiles || req.Attached.GetInput() != nil):
		return fmt.Errorf("the task has %d inputs, but one with input files or output files can have only one", mapjob.InputCount(work))
	case len(work.Folders) > argv.MaxFolders:
		return fmt.Errorf("the task names %d folders, the limit is %d", len(work.Folders), argv.MaxFolders)
	case !kind.Has(kinds.Executables): // a command; the later cases are for programs
		return cmp.Or(argv.Check(work.Argv), argv.CheckEnv(work.Env), argv.CheckNames(work.Exported), checkNotHidden(work.Env))
	case work.Call != "" && len(work.Argv) > 0:
		return fmt.Errorf("the task calls the function %s, so it cannot have arguments for the function main", names.Quote(work.Call))
	case work.Call == "" && mapjob.InputCount(work) > 0:
		return errors.New("the task has inputs, but names no function of its program")
	}
	// The Argv of a program lacks the name with which a command line begins.
	return argv.Check(append([]string{"program"}, req.Work.Argv...))
}

// checkMethod is checkProcess for a program with a namespace, which can only call a method.
func checkMethod(req *api.Submit) error {
	work := req.Work
	calls := len(work.Inputs)
	if work.IsMessage { // the inputs of a message are the arguments of one call
		calls = 1
	}
	if err := kinds.CheckMethod(work.Call, req.Job, calls); err != nil {
		return err
	}
	if need := kinds.LevelCapability(kinds.MethodsLevel); !slices.Contains(req.Needs, need) {
		return fmt.Errorf("a task that calls a method must need %s", need)
	}
	hasInputFiles := !work.IsMessage && req.Attached.GetInput() != nil // a message has its arguments there
	readsEarlierState := work.ReadAt != 0
	if len(work.Argv) > 0 || hasInputFiles || req.Reuse || readsEarlierState {
		return errors.New("the call of a method has no command line, no input files, no reused result and no earlier state")
	}
	return nil
}

// addKind states the kind of a submission in its options, and adds the capability that it needs.
func addKind(opts *record.TaskOptions, req *api.Submit) {
	kind := kinds.Of(req.Kind, req.Work.Handler)
	opts.Work = kind.Stated()
	if need := kind.Capability(req.Work.Handler); need != "" {
		opts.Needs = append(slices.Clone(opts.Needs), need)
		slices.Sort(opts.Needs)
		opts.Needs = slices.Compact(opts.Needs)
	}
}

// checkJobKind returns an error unless a job can have this kind of tasks.
func checkJobKind(spec *api.JobSpec) error {
	kind := kinds.Of(spec.Kind, spec.Handler)
	assumed := kind.Needs & kinds.Input // the tasks bring their inputs later
	parts := kinds.Function.If(spec.Call != "") |
		kinds.HandlerName.If(spec.Handler != "") |
		kinds.Argv.If(len(spec.Argv) > 0) |
		kinds.KeptFiles.If(spec.KeepFiles) |
		attachedParts(spec.Attached) | assumed
	switch err := kind.CheckKnown(); {
	case err != nil:
		return err
	case spec.Here != nil && kind.Name != kinds.Command:
		return errors.New("only commands can run in the folder of their client")
	case spec.Here != nil:
		return cmp.Or(here.Check(spec.Here), kind.Check(parts))
	case spec.Handler != "" && !record.ValidName(spec.Handler):
		return names.Name.Check("handler name", spec.Handler)
	}
	return kind.Check(parts)
}

// mapInputs returns the inputs of a task of a job. For kinds of work without batches, the single
// input is in Work.Input.
func mapInputs(work *api.Work) [][]byte {
	if work.Divisible && len(work.Input) > 0 { // Divisible is set for all tasks of a map
		return [][]byte{work.Input}
	}
	return work.Inputs
}
