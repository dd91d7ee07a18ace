package record

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/tasks/internal/conn"
)

// Job.Incomplete and Job.Stopped are sentences from the farm. They explain that a job lacks the end
// of its input, and why the farm has stopped it. This file turns them into errors.

// Errors about jobs. Package tasks exports and describes them.
var (
	ErrIncomplete = errors.New("incomplete job")
	ErrCancelled  = errors.New("cancelled")
	ErrSkipped    = errors.New("skipped")
	ErrStopped    = errors.New("too many inputs have failed")
	ErrDetached   = errors.New("detached")
)

// Incomplete returns the sentence Job.Incomplete as an error that matches ErrIncomplete and
// ErrConflict. It returns nil if the sentence is empty, which means that the job has all its
// inputs.
func Incomplete(sentence string) error {
	if sentence == "" {
		return nil
	}
	return incompleteError(sentence)
}

type incompleteError string

func (e incompleteError) Error() string { return string(e) }

func (incompleteError) Is(target error) bool {
	return target == ErrIncomplete || target == conn.ErrConflict
}

// Explain adds Job.Incomplete to the error of a wait, unless that sentence is empty.
func Explain(incomplete string, err error) error {
	if incomplete == "" {
		return err
	}
	return fmt.Errorf("%w: %w", err, notEndedError(incomplete))
}

// notEndedError is like incompleteError, but it is no conflict.
type notEndedError string

func (e notEndedError) Error() string { return string(e) }

func (notEndedError) Is(target error) bool { return target == ErrIncomplete }

// StoppedError is Job.Stopped as an error. It matches ErrStopped and ErrCancelled.
type StoppedError string

func (e StoppedError) Error() string { return string(e) }

// Is reports whether the error matches a sentinel.
func (StoppedError) Is(target error) bool { return target == ErrStopped || target == ErrCancelled }

// TaskError is the failure of a task that ends a whole map. Package tasks returns its own TaskError
// instead.
type TaskError struct{ Task *api.Task }

func (e *TaskError) Error() string { return fmt.Sprintf("task %s has not succeeded", e.Task.GetId()) }

// WhyStopped returns the error of a job that the farm has stopped, or nil.
func (f Farm) WhyStopped(ctx context.Context, job Job) error {
	if job.Stopped == "" {
		return nil
	}
	if !job.BeginFailed { // BeginFailed: the task that initialises the fold has failed
		return StoppedError(job.Stopped)
	}
	if t, err := f.Task(ctx, names.BeginID(job.Id)); err == nil && t.GetError() != nil {
		return &TaskError{t}
	}
	return fmt.Errorf("%w: %s", ErrCancelled, job.Stopped)
}
