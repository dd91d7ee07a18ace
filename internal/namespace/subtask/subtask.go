// Package subtask checks the tasks that cells and programs submit. Both use [Submitter.Check], so
// they accept the same tasks and refuse the others with the same words.
//
// It never contacts the farm, which checks names and dependencies when the submitting task has
// succeeded.
package subtask

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
)

// Task is a farm.Task with its farm.Needs and farm.Options. A program sends it as JSON, and could
// set any field. So it has no field for what a program may not choose: a kind, an attachment or a
// grant.
type Task struct {
	ID, Namespace, Source, Call string
	Inputs                      []string
	Args                        map[string]string
	InJob                       bool
	Files                       map[string][]byte
	Engine, Handler, Input      string
	taskopts.Values

	Encoded [][]byte `json:"-"` // not nil for a message: its arguments as encoded values
}

// Submitter is the task that submits others.
type Submitter struct {
	ID, Job string
	Base    string // replaces ID in the IDs of subtasks, unless it is empty
	// Program reports whether the submitter runs a program. A subtask without Source, Namespace and
	// Handler then calls a function of that program.
	Program   bool
	Limits    namespace.Limits // for subtasks that are cells
	Submitted int              // number of its subtasks so far

	// SizeWith returns the bytes of its subtasks together with the next one. A cell counts
	// namespace.Submission.Size, and a program the bytes of the requests, which include its
	// attachments.
	SizeWith func(next *namespace.Submission) (int, error)
	// CheckSource calls Sources.Check in a process that may fail.
	CheckSource func(*namespace.Submission) error
}

// maxShownID is the number of characters of a subtask's ID in an error.
const maxShownID = 200

// Check returns the next subtask with its ID, or the reason why the submitter must fail. The result
// shares no memory that the code can change.
func (s *Submitter) Check(task *Task) (namespace.Submission, *namespace.SubmitError) {
	sub, err := s.check(task)
	if err != nil {
		return namespace.Submission{}, &namespace.SubmitError{Number: s.Submitted + 1, Task: fmt.Sprintf("%.*s", maxShownID, task.ID), Err: err}
	}
	if sub.ID == "" && s.ID != "" {
		sub.ID = taskopts.ChildID(cmp.Or(s.Base, s.ID), s.Submitted+1)
	}
	return sub, nil
}

// check makes the cheap checks first. They also limit the source that reaches the compiler.
func (s *Submitter) check(task *Task) (sub namespace.Submission, err error) {
	// A task outside a job has a limit of its own for messages.
	isMessage := task.Encoded != nil
	mayBroadcast := isMessage && s.Job == ""
	if mayBroadcast && s.Submitted >= taskopts.MaxMessages {
		err := overLimit("messages that a task sends", s.Submitted+1, taskopts.MaxMessages)
		return sub, fmt.Errorf("%w: let some receivers pass the message on", err)
	}
	if !mayBroadcast && s.Submitted >= namespace.MaxSubmissions {
		return sub, overLimit("tasks that a task submits", s.Submitted+1, namespace.MaxSubmissions)
	}
	task.Delay = taskopts.SubtaskDelay(task.Delay)
	if err := s.checkFields(task); err != nil {
		return sub, err
	}
	sub = s.convert(task)
	size, err := s.SizeWith(&sub)
	if err != nil {
		return sub, err
	}
	if size > namespace.MaxSubmissionBytes {
		return sub, TooLarge(size)
	}
	if sub.Source != "" {
		err = s.CheckSource(&sub)
	}
	return sub, err
}

// CallsProgram reports whether a subtask calls a function or method of the submitter's program.
func (s *Submitter) CallsProgram(task *Task) bool {
	if !s.Program || task.Handler != "" || task.Source != "" {
		return false
	}
	return task.Namespace == "" || kinds.CallsMethod(kinds.Target{Call: task.Call, InNamespace: true})
}

// checkFields checks all that needs neither a compiler nor the other subtasks.
func (s *Submitter) checkFields(task *Task) error {
	var err error
	switch {
	case task.InJob && s.Job == "":
		err = invalid("InJob is set, but the task that submits it does not belong to a job")
	case task.InJob && s.Program && (!s.CallsProgram(task) || task.Namespace != ""):
		err = invalid("a task with InJob calls a function of the program, so it has no Source, Namespace or Handler")
	case task.Handler != "":
		err = checkHandler(task)
	case task.Input != "":
		err = invalid("Input needs a Handler; for a Call, use Inputs")
	case task.Source == "" && task.Call == "" && !task.InJob:
		err = invalid("set Source, Call or Handler")
	case len(task.Inputs) > 0 && task.Call == "" && !task.InJob:
		err = invalid("Inputs need a Call, the function that receives them")
	case s.CallsProgram(task):
		err = checkProgramCall(task)
	default:
		err = s.checkCell(task)
	}
	if err != nil {
		return err
	}
	if err := task.Values.Check(); err != nil {
		return invalid("%v", err)
	}
	if task.Encoded != nil { // the arguments of a message need no JSON
		return nil
	}
	if i := slices.IndexFunc(task.Inputs, func(in string) bool { return !json.Valid([]byte(in)) }); i >= 0 {
		return invalid("input %d is not valid JSON: encode it with farm.Input", i+1)
	}
	return nil
}

func checkHandler(task *Task) error {
	switch {
	case task.Source != "" || task.Call != "" || len(task.Inputs) > 0 || len(task.Files) > 0:
		return invalid("a task with a Handler has an Input, but no Source, Call, Inputs or Files")
	case task.Namespace != "" || task.Engine != "":
		return invalid("a task with a Handler has no Namespace and no Engine, because the handler runs in its worker's process")
	case task.Input != "" && !json.Valid([]byte(task.Input)):
		return invalid("Input is not valid JSON: encode it with farm.Input")
	}
	return nil
}

func checkProgramCall(task *Task) error {
	if len(task.Files) > 0 || task.Engine != "" {
		return invalid("a call of the program has no Files and no Engine: it gets the shared files of this task, and other data as Inputs")
	}
	return nil
}

func (s *Submitter) checkCell(task *Task) error {
	switch {
	case len(task.Source) > s.Limits.Source:
		return overLimit("source", len(task.Source), s.Limits.Source)
	case len(task.Inputs) > s.Limits.Inputs:
		return overLimit("inputs", len(task.Inputs), s.Limits.Inputs)
	case !namespace.KnownEngine(namespace.ParseEngine(task.Engine)):
		return invalid("unknown Engine %.100q: use vm or yaegi", task.Engine)
	}
	return nil
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", namespace.ErrBadSubmission, fmt.Sprintf(format, args...))
}

// TooLarge returns the error for subtasks that have too many bytes together. size is 0 if it is
// unknown.
func TooLarge(size int) error {
	return overLimit("bytes of the tasks that a task submits", size, namespace.MaxSubmissionBytes)
}

func overLimit(what string, got, limit int) error {
	return &namespace.LimitError{What: what, Limit: int64(limit), Got: int64(got)}
}

// convert copies a task whose fields are valid.
func (s *Submitter) convert(task *Task) namespace.Submission {
	sub := namespace.Submission{ID: task.ID, Namespace: task.Namespace, Source: task.Source, Call: task.Call, Encoded: task.Encoded, Args: maps.Clone(task.Args),
		Files: maps.Clone(task.Files), Engine: namespace.ParseEngine(task.Engine), Handler: task.Handler, Options: task.Values}
	sub.Options.Unshare() // the code could still change the shared memory
	for _, in := range task.Inputs {
		sub.Inputs = append(sub.Inputs, json.RawMessage(in))
	}
	if task.Input != "" {
		sub.Input = json.RawMessage(task.Input)
	}
	if task.InJob {
		sub.Job = s.Job
	}
	return sub
}

// Request returns the protobuf message that submits a subtask, as a client would send it. It
// returns an error for invalid options.
func Request(sub *namespace.Submission) (*api.Submit, error) {
	inputs := make([][]byte, len(sub.Inputs))
	for i, in := range sub.Inputs {
		inputs[i] = in
	}
	req := &api.Submit{Id: sub.ID, Namespace: sub.Namespace, Job: sub.Job,
		Work: &api.Work{Source: sub.Source, Call: sub.Call, Inputs: inputs, Args: sub.Args, Files: sub.Files, Engine: sub.Engine, Handler: sub.Handler, Input: sub.Input,
			IsMessage: sub.Encoded != nil, Encoded: sub.Encoded}}
	return req, sub.Options.FillRequest(req)
}
