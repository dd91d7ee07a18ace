package mapjob

import (
	"fmt"
	"slices"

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

// Files is a bundle in the product of one input of an earlier job.
type Files struct {
	Job      string
	Position uint64
	Bundle   *api.Manifest
	Without  [][]byte // sorted names of the entries that do not belong to the product
	Feed     int      // index of the job among the feeds of the task
	// Age orders the bundles of a task by the time at which they were created. The newest have 0, and
	// the oldest less than MaxAge.
	Age int
}

// MaxAge is above the Age of all bundles. Each of at most 16 earlier jobs has two ages: one for the
// files that it has created, and one for those that it has passed on.
const MaxAge = 2 * 16

// Limits of api.Outcome.Treatment: the number of its words, and the size of one.
const (
	MaxTreatmentWords = 64
	MaxTreatmentBytes = 100
)

// MaxPassedBytes limits the PassedBytes of a task.
const MaxPassedBytes = 4 << 20

// PassedBytes returns about the size of an encoded list.
func PassedBytes(list []*api.PassedFiles) (size int) {
	const bytesPerElement = 8
	for _, files := range list {
		size += bytesPerElement + len(files.GetBundle().GetHashes())
		for _, name := range files.GetWithout() {
			size += bytesPerElement + len(name)
		}
	}
	return size
}

// Result is the result of one input.
type Result struct {
	JSON    []byte
	Exact   []byte // the value in farm's own encoding, if the job has it and JSON lacks something
	Missing string // the reason why there is no JSON, or why it lacks data
}

// LacksJSON reports whether a result for which Outcome.Missing has a reason has no JSON at all.
// Otherwise its JSON lacks some fields, which the exact form has.
func LacksJSON(stored []byte) bool { return len(stored) == 0 || string(stored) == "null" }

// ResultAt returns the result of the input with an index in a task. That input must have succeeded.
func ResultAt(outcome *api.Outcome, index int) Result {
	result := Result{JSON: elementAt(outcome.GetResults(), index), Exact: elementAt(outcome.GetEncoded(), index)}
	// Both Encoded and Exact can have the result in farm's own encoding.
	if len(result.Exact) == 0 {
		result.Exact = elementAt(outcome.GetExact(), index)
	}
	if len(outcome.GetResults()) == 0 { // a command or a handler has one input
		result.JSON, result.Missing = outcome.GetValue(), outcome.GetValueMissing()
	}
	if e := ErrorAt(outcome.GetMissing(), index); e != nil {
		result.Missing = e.Message
	}
	switch {
	case result.Missing != "" && LacksJSON(result.JSON):
		return Result{Exact: result.Exact, Missing: result.Missing}
	case len(result.JSON) > 0:
		return result
	case len(outcome.GetResults()) == 0 && index == 0: // a handler can return nothing
		result.JSON = []byte("null")
		return result
	}
	return Result{Missing: "its task has no result for it"}
}

// ErrorAt returns the error that a list, which is sorted by index, has for one input, or nil.
func ErrorAt(list []*api.InputError, index int) *api.TaskError {
	i, found := slices.BinarySearchFunc(list, index, func(e *api.InputError, index int) int { return int(e.GetIndex()) - index })
	if !found {
		return nil
	}
	return list[i].GetError()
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
