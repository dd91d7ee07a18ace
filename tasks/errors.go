package tasks

import (
	"encoding/json"
	"errors"
	"fmt"

	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/record"
)

// Errors of calls. Compare them with errors.Is.
var (
	// ErrNotFound is returned if the task, job, namespace or variable does not exist, or farm no
	// longer keeps it.
	ErrNotFound = conn.ErrNotFound
	// ErrConflict is returned if the request contradicts the present state. For example, a task
	// with the same ID and other code exists.
	ErrConflict = conn.ErrConflict
	// ErrIncomplete is returned if a job has not received the end of its input, see Job.Incomplete.
	ErrIncomplete = record.ErrIncomplete
	// ErrLimit is returned if the request is larger than a limit, or would exceed one.
	ErrLimit = conn.ErrLimit
	// ErrNoRoom matches an ErrLimit that passes when other work has ended, such as that of a full
	// queue.
	ErrNoRoom = conn.ErrNoRoom
	// ErrNoMethod matches the ErrNotFound of a read whose method is not deployed. Any other
	// ErrNotFound means that the object is missing.
	ErrNoMethod = conn.ErrNoMethod
	// ErrInvalid is returned if the request is wrong, so that it would fail at any time.
	ErrInvalid = conn.ErrInvalid
	// ErrUnavailable is returned if no node answered within Options.Timeout. The farm may have
	// executed the request or not.
	ErrUnavailable = conn.ErrUnavailable
	// ErrTimeout is returned if the context's deadline passed before the answer arrived. The error
	// also wraps context.DeadlineExceeded. The farm may have executed the request or not.
	ErrTimeout = conn.ErrTimeout
	// ErrCancelled matches the error of a cancelled task.
	ErrCancelled = record.ErrCancelled
	// ErrDenied is returned if the token is missing, expired, revoked or for another farm, or if it
	// lacks a right. If a token becomes invalid during a request, the farm may have executed that
	// one.
	ErrDenied = conn.ErrDenied
	// ErrClosed is returned if the client was closed.
	ErrClosed = conn.ErrClosed
	// ErrDataLost is returned if no node has an intact copy of a large value, a result or a file.
	// Sending the same data again repairs it.
	ErrDataLost = conn.ErrDataLost
)

// Errors about the end of a map.
var (
	// ErrStopped is returned if a job has reached the limit of Map.StopAfter. The error also
	// matches ErrCancelled.
	ErrStopped = record.ErrStopped
	// ErrSkipped matches the error of an input that has not run, because an earlier job of its
	// pipeline lacks a result.
	ErrSkipped = record.ErrSkipped
	// ErrDetached lets a map end without cancelling its job, and a step without stopping its loop.
	// Make it the cause of the map's context, with context.WithCancelCause, for example when the
	// program gets SIGTERM.
	ErrDetached = record.ErrDetached
)

// ReplayError is the refusal of a script that starts again, and that would not end as it does in an
// empty farm: other work has changed its variables, or a command has other code under its old ID.
// It matches ErrConflict. Its text names the cause and the ways to proceed, and its fields have
// them too.
type ReplayError = warning.RerunError

// TaskError is the reason why a task failed or was cancelled. errors.Is matches it with
// ErrCancelled, ErrSkipped, ErrConflict, ErrLimit, ErrNotFound, ErrInvalid or ErrDenied if Kind is
// the corresponding word.
type TaskError struct {
	Task    string   // ID of the task
	Kind    string   // the cause as one word: compile, not-allowed, panic, exit, crash, timeout, memory, cancelled, unserializable, limit, goroutine, call, conflict, not-found, invalid, lost, expired, dependency, skipped, interrupted, denied or internal; error if a handler or a deployed method has returned one; for handlers also stuck
	Message string   // text for people; positions in a cell are LINE:COLUMN
	Stack   []string // stack of a panic, innermost frame first
}

// Error returns the kind and the message.
func (e *TaskError) Error() string {
	if e.Message == "" {
		return e.Kind
	}
	return e.Kind + ": " + e.Message
}

// InputError is the reason why one input of a job or task has no result. It wraps a *TaskError.
type InputError struct {
	Task     string          // ID of the task that had the input
	Position uint64          // index of the input in its job, or in its task if that has no job
	Input    json.RawMessage // nil if the task had no inputs or the call does not return them
	Fold     bool            // Task belongs to the fold of a job; Position and Input are those of its first result
	Err      *TaskError
	Joined   bool // another task has submitted Task into the job, so it has no Position there
}

// Error returns the position of the input and the reason.
func (e *InputError) Error() string {
	if e.Fold {
		return fmt.Sprintf("fold %s: %v", e.Task, e.Err)
	}
	if e.Joined {
		return fmt.Sprintf("task %s: %v", e.Task, e.Err)
	}
	return fmt.Sprintf("input %d: %v", e.Position, e.Err)
}

// Unwrap returns the reason as a *TaskError.
func (e *InputError) Unwrap() error { return e.Err }

// MapError is an error that ends a whole map. MapRun.Results, ResultsWith, Submit, Check and Verify
// return it.
type MapError struct {
	Job string // ID of the map's job
	Err error
}

// Error returns the ID of the job and the reason.
func (e *MapError) Error() string { return fmt.Sprintf("map %s: %v", e.Job, e.Err) }

// Unwrap returns the reason.
func (e *MapError) Unwrap() error { return e.Err }

// publicError converts an error of the internal job packages to the types of this package.
func publicError(err error) error {
	if failure, ok := errors.AsType[*record.TaskError](err); ok {
		return newInfo(failure.Task).Err()
	}
	if refusal, ok := errors.AsType[*check.RefusalError](err); ok {
		return new(newFinding(refusal.Finding))
	}
	return err
}

// kindErrors maps a TaskError.Kind to the corresponding error of this package.
var kindErrors = map[string]error{"cancelled": ErrCancelled, "skipped": ErrSkipped, "conflict": ErrConflict, "limit": ErrLimit, "not-found": ErrNotFound, "invalid": ErrInvalid, "denied": ErrDenied}

// Is reports whether target is the error that corresponds to the kind.
func (e *TaskError) Is(target error) bool { return target == kindErrors[e.Kind] }
