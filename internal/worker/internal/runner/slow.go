package runner

import (
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/wire/changes"
	"farm/internal/work/warning"
)

// A task is slow if it must load or store a large variable as a whole, instead of only its changes.
// Processes record each such event as a changes.Whole. This file adds these records to the report,
// so that farm can warn the user and name the cause.

// maxStepText limits each text of an api.SlowStep in bytes, because the worker does not trust the
// process.
const maxStepText = 256

// RecordWhole adds a record of the attempt's process to the report, with the cause that the worker
// knows. It drops the records of a private namespace, which has no name, and those beyond
// changes.MaxWholes. It must be called without the lock.
func (a *Attempt) RecordWhole(whole changes.Whole) {
	if whole.Namespace == "" {
		whole.Namespace = a.Assign.Namespace
	}
	if whole.Cause == changes.Decoded { // the process has loaded the variable, and does not know why
		whole.Cause = a.recordLoad(whole)
	}
	if whole.Namespace == "" || len(a.slow) >= changes.MaxWholes {
		return
	}
	clip := func(s string) string { return text.Clip(text.Valid(s), maxStepText) }
	step := &api.SlowStep{Namespace: clip(whole.Namespace), Variable: clip(whole.Variable), Bytes: int64(max(whole.Bytes, 0)), Cause: clip(string(whole.Cause))}
	a.slow = append(a.slow, step)
}

// recordLoad tells the namespace that a variable was loaded, and returns the cause.
func (a *Attempt) recordLoad(whole changes.Whole) changes.Cause {
	if a.Namespace == nil { // a transaction, whose namespaces the worker does not keep
		return warning.SlowTransaction
	}
	a.base.Agent.Lock()
	defer a.base.Agent.Unlock()
	return a.Namespace.Loaded("v/"+whole.Variable, min(max(whole.Took, 0), time.Since(a.Started)))
}

// Unload is CachedNamespace.Unload for a caller without the lock.
func (a *Attempt) Unload(cause changes.Cause, keys ...string) {
	a.base.Agent.Lock()
	defer a.base.Agent.Unlock()
	a.Namespace.Unload(cause, keys...)
}
