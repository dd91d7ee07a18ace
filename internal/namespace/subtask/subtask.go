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

// Task is a farm.Task with its farm.Needs and farm.Options. A program sends it as JSON, so it has
// no field for a kind, an attachment or a grant.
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
	// Program reports whether it runs a program. A subtask without Source, Namespace and Handler
	// then calls a function of that program.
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
func (s *Submitter) Check(t *Task) (namespace.Submission, *namespace.SubmitError) {
	x, err := s.check(t)
	if err != nil {
		return namespace.Submission{}, &namespace.SubmitError{Number: s.Submitted + 1, Task: fmt.Sprintf("%.*s", maxShownID, t.ID), Err: err}
	}
	if x.ID == "" && s.ID != "" {
		x.ID = taskopts.ChildID(cmp.Or(s.Base, s.ID), s.Submitted+1)
	}
	return x, nil
}

// check makes the cheap checks first. They also limit the source that reaches the compiler.
func (s *Submitter) check(t *Task) (x namespace.Submission, err error) {
	// A task outside a job has a limit of its own for messages.
	mayBroadcast := t.Encoded != nil && s.Job == ""
	if mayBroadcast && s.Submitted >= taskopts.MaxMessages {
		err := overLimit("messages that a task sends", s.Submitted+1, taskopts.MaxMessages)
		return x, fmt.Errorf("%w: let some receivers pass the message on", err)
	}
	if !mayBroadcast && s.Submitted >= namespace.MaxSubmissions {
		return x, overLimit("tasks that a task submits", s.Submitted+1, namespace.MaxSubmissions)
	}
	t.Delay = taskopts.SubtaskDelay(t.Delay)
	if err := s.checkFields(t); err != nil {
		return x, err
	}
	x = s.convert(t)
	size, err := s.SizeWith(&x)
	if err != nil {
		return x, err
	}
	if size > namespace.MaxSubmissionBytes {
		return x, TooLarge(size)
	}
	if x.Source != "" {
		err = s.CheckSource(&x)
	}
	return x, err
}

// CallsProgram reports whether a subtask calls a function or method of the submitter's program.
func (s *Submitter) CallsProgram(t *Task) bool {
	if !s.Program || t.Handler != "" || t.Source != "" {
		return false
	}
	return t.Namespace == "" || kinds.CallsMethod(kinds.Target{Call: t.Call, InNamespace: true})
}

// checkFields checks all that needs neither a compiler nor the other subtasks.
func (s *Submitter) checkFields(t *Task) error {
	var err error
	switch {
	case t.InJob && s.Job == "":
		err = invalid("InJob is set, but the task that submits it does not belong to a job")
	case t.InJob && s.Program && (!s.CallsProgram(t) || t.Namespace != ""):
		err = invalid("a task with InJob calls a function of the program, so it has no Source, Namespace or Handler")
	case t.Handler != "":
		err = checkHandler(t)
	case t.Input != "":
		err = invalid("Input needs a Handler; for a Call, use Inputs")
	case t.Source == "" && t.Call == "" && !t.InJob:
		err = invalid("set Source, Call or Handler")
	case len(t.Inputs) > 0 && t.Call == "" && !t.InJob:
		err = invalid("Inputs need a Call, the function that receives them")
	case s.CallsProgram(t):
		err = checkProgramCall(t)
	default:
		err = s.checkCell(t)
	}
	if err != nil {
		return err
	}
	if err := t.Values.Check(); err != nil {
		return invalid("%v", err)
	}
	if t.Encoded != nil { // the arguments of a message need no JSON
		return nil
	}
	if i := slices.IndexFunc(t.Inputs, func(in string) bool { return !json.Valid([]byte(in)) }); i >= 0 {
		return invalid("input %d is not valid JSON: encode it with farm.Input", i+1)
	}
	return nil
}

func checkHandler(t *Task) error {
	switch {
	case t.Source != "" || t.Call != "" || len(t.Inputs) > 0 || len(t.Files) > 0:
		return invalid("a task with a Handler has an Input, but no Source, Call, Inputs or Files")
	case t.Namespace != "" || t.Engine != "":
		return invalid("a task with a Handler has no Namespace and no Engine, because the handler runs in its worker's process")
	case t.Input != "" && !json.Valid([]byte(t.Input)):
		return invalid("Input is not valid JSON: encode it with farm.Input")
	}
	return nil
}

func checkProgramCall(t *Task) error {
	if len(t.Files) > 0 || t.Engine != "" {
		return invalid("a call of the program has no Files and no Engine: it gets the shared files of this task, and other data as Inputs")
	}
	return nil
}

func (s *Submitter) checkCell(t *Task) error {
	switch {
	case len(t.Source) > s.Limits.Source:
		return overLimit("source", len(t.Source), s.Limits.Source)
	case len(t.Inputs) > s.Limits.Inputs:
		return overLimit("inputs", len(t.Inputs), s.Limits.Inputs)
	case !namespace.KnownEngine(namespace.ParseEngine(t.Engine)):
		return invalid("unknown Engine %.100q: use vm or yaegi", t.Engine)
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
func (s *Submitter) convert(t *Task) namespace.Submission {
	x := namespace.Submission{ID: t.ID, Namespace: t.Namespace, Source: t.Source, Call: t.Call, Encoded: t.Encoded, Args: maps.Clone(t.Args),
		Files: maps.Clone(t.Files), Engine: namespace.ParseEngine(t.Engine), Handler: t.Handler, Options: t.Values}
	x.Options.Unshare() // the code could still change the shared memory
	for _, in := range t.Inputs {
		x.Inputs = append(x.Inputs, json.RawMessage(in))
	}
	if t.Input != "" {
		x.Input = json.RawMessage(t.Input)
	}
	if t.InJob {
		x.Job = s.Job
	}
	return x
}

// Request returns the message for a subtask that clients also use. It returns an error for invalid
// options.
func Request(s *namespace.Submission) (*api.Submit, error) {
	inputs := make([][]byte, len(s.Inputs))
	for i, in := range s.Inputs {
		inputs[i] = in
	}
	m := &api.Submit{Id: s.ID, Namespace: s.Namespace, Job: s.Job,
		Work: &api.Work{Source: s.Source, Call: s.Call, Inputs: inputs, Args: s.Args, Files: s.Files, Engine: s.Engine, Handler: s.Handler, Input: s.Input,
			IsMessage: s.Encoded != nil, Encoded: s.Encoded}}
	return m, s.Options.FillRequest(m)
}
