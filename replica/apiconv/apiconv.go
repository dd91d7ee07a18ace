// Package apiconv converts requests of clients and workers into scheduler commands, and the
// scheduler's state into answers for clients. Nodes and package taskstest share it, so that
// both treat requests in the same way. It is not meant for users.
//
// OperationOf is the entry point for most calls. A description is the API's message for a record
// of the state, such as an api.Task for a record.Task. A string named "by" holds the ID of the
// caller's token, which is empty in an open farm, that is, in a farm without tokens. The body of a
// task is an encoded api.Work, and the body of a job is an encoded api.JobSpec.
//
// A map is a job with a list of inputs. Its tasks are batches of consecutive inputs, and the
// scheduler can divide a batch into parts. An input has a position in its job, and an index in its
// batch. A fold task combines the results of one batch into a namespace. A stage is a job that
// follows earlier jobs in a pipeline.
//
// The package stores no state and never reads a clock. Its callers lock the state and pass the
// current time.
package apiconv

import (
	"farm/internal/api"
	"farm/scheduler/record"
)

// Code returns the error code that a client gets when the scheduler refuses a command.
func Code(code record.Code) api.Code {
	switch code {
	case record.NotFound:
		return api.Code_NOT_FOUND
	case record.Conflict, record.Stale:
		return api.Code_CONFLICT
	case record.Denied:
		return api.Code_DENIED
	case record.Limit:
		return api.Code_LIMIT
	}
	return api.Code_INVALID
}

// Refusal returns the error for a result with which the scheduler has refused a command.
func Refusal(r record.Result) *api.Error {
	refusal := &api.Error{Code: Code(r.Code), Message: r.Detail}
	if r.Passing { // the reason is temporary, so the same command can succeed later
		refusal.Reason = api.Reason_NO_ROOM
	}
	return refusal
}
