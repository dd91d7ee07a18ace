package mapjob

import (
	"fmt"

	"farm/internal/api"
)

// This file describes what a stage of a pipeline gets from an earlier job. A product is the result
// of one input, with the files that it has created. The leader and the workers share these rules.

// Kinds of the errors of inputs that have not run, as in api.TaskError.Kind.
const (
	Skipped  = "skipped"    // the earlier job has no result for the input
	Unusable = "dependency" // the earlier job has had a result, but the stage cannot get it
	TooLarge = "limit"      // the products exceed one of the limits below
)

// Limits of the products that a function gets, in bytes. A command has none, because it reads them
// from its disk.
const (
	// MaxArgumentBytes applies to each list of results, and to the other arguments of a call
	// together. It equals the limit of a task's results.
	MaxArgumentBytes = 240 << 20
	// MaxBatchBytes is the size after which a batch takes no further input.
	MaxBatchBytes = 16 << 20
)

// MaxPageRequests is the greatest number of a worker's unanswered requests for pages of products.
// It bounds the replies in the leader's memory.
const MaxPageRequests = 8

// InputError is the reason why an input fails without running. Another attempt would not help.
type InputError struct{ *api.TaskError }

// Error implements error.
func (e InputError) Error() string { return e.Message }

// InputErrorf returns an InputError of a kind.
func InputErrorf(kind, format string, args ...any) InputError {
	return InputError{&api.TaskError{Kind: kind, Message: fmt.Sprintf(format, args...)}}
}

// Files are the files that one input of an earlier job has created.
type Files struct {
	Job      string
	Position uint64
	Bundle   *api.Manifest
}

// Result is the result of one input.
type Result struct {
	JSON    []byte
	Exact   []byte // the value in farm's own encoding, if the job has it and JSON lacks something
	Missing string // the reason why there is no JSON
}

// ResultAt returns the result of the input with an index in a task. That input must have succeeded.
// A result without JSON has only the field Missing.
func ResultAt(outcome *api.Outcome, index int) Result {
	result := Result{JSON: elementAt(outcome.GetResults(), index), Exact: elementAt(outcome.GetEncoded(), index)}
	// Both Encoded and Exact can have the result in farm's own encoding.
	if len(result.Exact) == 0 {
		result.Exact = elementAt(outcome.GetExact(), index)
	}
	if len(outcome.GetResults()) == 0 { // a command or a handler has one input
		result.JSON, result.Missing = outcome.GetValue(), outcome.GetValueMissing()
	}
	for _, m := range outcome.GetMissing() {
		if int(m.GetIndex()) == index {
			result.Missing = m.GetError().GetMessage()
		}
	}
	switch {
	case result.Missing != "":
		return Result{Missing: result.Missing}
	case len(result.JSON) > 0:
		return result
	case len(outcome.GetResults()) == 0 && index == 0: // a handler can return nothing
		result.JSON = []byte("null")
		return result
	}
	return Result{Missing: "its task has no result for it"}
}

func elementAt(list [][]byte, index int) []byte {
	if index < len(list) {
		return list[index]
	}
	return nil
}

// AddTo appends the result to those of an outcome, from which ResultAt returns it again.
func (r Result) AddTo(outcome *api.Outcome) {
	index := len(outcome.Results)
	outcome.Results = append(outcome.Results, r.JSON)
	if len(r.Exact) > 0 {
		// Pad the list for earlier results without an exact form.
		outcome.Exact = append(append(outcome.Exact, make([][]byte, index-len(outcome.Exact))...), r.Exact)
	}
	if r.Missing != "" {
		outcome.Missing = append(outcome.Missing, &api.InputError{Index: uint32(index), Error: &api.TaskError{Message: r.Missing}})
	}
}
