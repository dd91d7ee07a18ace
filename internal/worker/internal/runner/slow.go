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

// maxStepText limits each text of a slow step in bytes, because the worker does not trust the
// process.
const maxStepText = 256

// RecordWhole adds a record of the attempt's process to the report, with the cause that the worker
// knows. It must be called without the lock.
func (r *Attempt) RecordWhole(w changes.Whole) {
	if w.Namespace == "" {
		w.Namespace = r.Assign.Namespace
	}
	if w.Cause == changes.Decoded { // the process has loaded the variable, and does not know why
		w.Cause = r.recordLoad(w)
	}
	if w.Namespace == "" || len(r.slow) >= changes.MaxWholes {
		return
	}
	clip := func(s string) string { return text.Clip(text.Valid(s), maxStepText) }
	step := &api.SlowStep{Namespace: clip(w.Namespace), Variable: clip(w.Variable), Bytes: int64(max(w.Bytes, 0)), Cause: clip(string(w.Cause))}
	r.slow = append(r.slow, step)
}

// recordLoad tells the namespace that a variable was loaded, and returns the cause.
func (r *Attempt) recordLoad(w changes.Whole) changes.Cause {
	if r.Namespace == nil { // a transaction, whose namespaces the worker does not keep
		return warning.SlowTransaction
	}
	r.base.Agent.Lock()
	defer r.base.Agent.Unlock()
	return r.Namespace.Loaded("v/"+w.Variable, min(max(w.Took, 0), time.Since(r.Started)))
}

// Unload is CachedNamespace.Unload for a caller without the lock.
func (r *Attempt) Unload(cause changes.Cause, keys ...string) {
	r.base.Agent.Lock()
	defer r.base.Agent.Unlock()
	r.Namespace.Unload(cause, keys...)
}
