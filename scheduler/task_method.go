package scheduler

import (
	"bytes"

	"farm/internal/work/kinds"
)

// This file has what people need to know about the call of a method. No rule depends on it.

// Method returns the method that a task calls, or "". Unlike ReadBody, it needs no lock for a finished task.
func (t *TaskRecord) Method() string { return string(t.methodBytes()) } // inlined, so most callers allocate nothing

func (t *TaskRecord) methodBytes() []byte {
	switch {
	case !t.callsMethod():
		return nil
	case t.separate != nil:
		return t.separate.method
	}
	return kinds.CallBytes(t.Body)
}

// keepMethod copies the method of a task whose body has a record of its own.
func (t *TaskRecord) keepMethod() {
	if t.callsMethod() {
		t.separate.method = bytes.Clone(kinds.CallBytes(t.ReadBody()))
	}
}

// RanVersion returns the version of the deployment in the current or last attempt of a task, or 0.
func (t *TaskRecord) RanVersion() uint64 {
	if t.Options == nil {
		return 0
	}
	return t.Options.ranVersion
}

// recordRanVersion records the version of an attempt that begins.
func (t *TaskRecord) recordRanVersion(level uint64) {
	if level < tracedCalls || !t.callsMethod() {
		return
	}
	t.Options.ranVersion = 0 // a call with its own program can outlast a deployment
	if d := t.Deployment(); d != nil {
		t.Options.ranVersion = d.Version
	}
}

// SentFrom returns the namespace whose method has submitted a task. It returns "" if that is the task's own namespace.
func (t *TaskRecord) SentFrom() string {
	if t.Options == nil {
		return ""
	}
	return t.Options.sentFrom
}

// recordSentFrom marks a new subtask. Its failure is kept for longer than the record of its parent.
func (t *TaskRecord) recordSentFrom(parent *TaskRecord, level uint64) {
	if level >= tracedCalls && parent.callsMethod() && t.Namespace != parent.Namespace {
		t.options().sentFrom = parent.Namespace
	}
}
