package namespace

import (
	"encoding/json"
	"errors"
	"fmt"

	"farm/internal/work/taskopts"
)

// Limits of the tasks that one run submits. Code that exceeds a limit gets the error from the
// submitting call, not at the end of the run.
const (
	MaxSubmissions     = taskopts.MaxSubmissions     // number of tasks
	MaxSubmissionBytes = taskopts.MaxSubmissionBytes // bytes of source, inputs, arguments and files of all tasks
	submissionCost     = 256                         // bytes counted for each task in addition to its contents
	// Bytes counted for each input, and for each name and value of arguments and files.
	inputCost = 8
)

// Submission is a task that the running code submits. It takes effect only if the run succeeds.
type Submission struct {
	ID        string // chosen by the code, or derived from the submitting task's ID and the position
	Namespace string // empty for a private namespace
	Job       string // ID of the submitting task's job, or empty
	Source    string
	Call      string
	Inputs    []json.RawMessage
	Encoded   [][]byte // not nil for a message, which is one call: its arguments as encoded values
	Args      map[string]string
	Files     map[string][]byte
	Engine    string
	Handler   string // name of a handler, in place of Source
	Input     json.RawMessage
	Options   taskopts.Values
}

// Size returns the number of bytes that count towards MaxSubmissionBytes.
func (s *Submission) Size() int {
	n := submissionCost + len(s.ID) + len(s.Namespace) + len(s.Source) + len(s.Call) + len(s.Handler) + len(s.Input) + s.Options.Size()
	for _, in := range s.Inputs {
		n += len(in) + inputCost
	}
	for _, in := range s.Encoded {
		n += len(in) + inputCost
	}
	for k, v := range s.Args {
		n += len(k) + len(v) + 2*inputCost
	}
	for k, v := range s.Files {
		n += len(k) + len(v) + 2*inputCost
	}
	return n
}

// SubmitError is returned when the code submits an invalid task. The run fails even if the code
// ignores the error.
type SubmitError struct {
	Number int    // position of the submission, from 1
	Task   string // ID of the submitted task; empty if it has none yet
	Err    error  // *CompileError or *NotAllowedError for its source, *LimitError, or an error in its options
}

func (e *SubmitError) Error() string {
	if e.Task == "" {
		return fmt.Sprintf("submission %d: %v", e.Number, e.Err)
	}
	return fmt.Sprintf("submission %d, task %s: %v", e.Number, e.Task, e.Err)
}

func (e *SubmitError) Unwrap() error { return e.Err }

// ErrBadSubmission is returned, inside a SubmitError, for a task that has neither source nor
// handler, or a field out of range.
var ErrBadSubmission = errors.New("namespace: invalid task")
