package record

import (
	"bytes"

	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A task can call a method of a compiled program. The functions in this file tell people about such
// a call: its method, its version and its sender. No rule depends on them.

// Method returns the method that a task calls, or "". Unlike ReadBody, it needs no lock for a
// finished task.
func (t *Task) Method() string { return string(t.methodBytes()) } // inlined, so most callers allocate nothing

func (t *Task) methodBytes() []byte {
	switch {
	case !t.CallsMethod():
		return nil
	case t.Separate != nil:
		return t.Separate.method
	}
	return kinds.CallBytes(t.Body)
}

// KeepMethod copies the name of the method out of a body that has a record of its own, so that
// Method need not read that record.
func (t *Task) KeepMethod() {
	if t.CallsMethod() {
		t.Separate.method = bytes.Clone(kinds.CallBytes(t.ReadBody()))
	}
}

// RanVersion returns the version of the deployment in the current or last attempt of a task, or 0.
func (t *Task) RanVersion() uint64 {
	if t.Options == nil {
		return 0
	}
	return t.Options.ranVersion
}

// RecordRanVersion records the version of an attempt that begins.
func (t *Task) RecordRanVersion(level uint64) {
	if level < since.TracedCalls || !t.CallsMethod() {
		return
	}
	t.Options.ranVersion = 0 // a call with its own program can outlast a deployment
	if deployment := t.Deployment(); deployment != nil {
		t.Options.ranVersion = deployment.Version
	}
}

// SentFrom returns the namespace whose method has submitted a task. It returns "" if that is the
// task's own namespace.
func (t *Task) SentFrom() string {
	if t.Options == nil {
		return ""
	}
	return t.Options.SentFrom
}

// RecordSentFrom records in a new subtask the namespace whose method has sent it. The subtask needs
// its own copy, because its failure is kept for longer than the record of its parent.
func (t *Task) RecordSentFrom(parent *Task, level uint64) {
	if level >= since.TracedCalls && parent.CallsMethod() && t.Namespace != parent.Namespace {
		t.EnsureOptions().SentFrom = parent.Namespace
	}
}
