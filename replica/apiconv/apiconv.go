// Package apiconv converts requests of clients and workers into scheduler commands, and the
// scheduler's state into answers for clients. Nodes and package taskstest share it, so that
// both treat requests in the same way. It is not meant for users.
//
// A string named "by" holds the ID of the caller's token, which is empty in an open farm. A map is
// a job with a list of inputs. Its tasks are batches of consecutive inputs, and the scheduler can
// divide a batch into parts. A fold task combines the results of one batch into a namespace. A
// stage is a job that follows earlier jobs in a pipeline.
//
// The package stores no state and never reads a clock. Its callers lock the state and pass the
// current time.
package apiconv

import (
	"farm/internal/api"
	"farm/scheduler/record"
)

// Code returns the error code that a client gets when the scheduler refuses a command.
func Code(c record.Code) api.Code {
	switch c {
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
	e := &api.Error{Code: Code(r.Code), Message: r.Detail}
	if r.Passing { // the state is the reason, and not the command
		e.Reason = api.Reason_NO_ROOM
	}
	if r.Anew != nil { // a step or loop does not fit its receipts; the advice is for clients of release 0.11
		e.Message += "; to begin anew, remove the namespaces of the script; to go on with the present values, add --resume '{}' (Resume)"
	}
	return e
}
