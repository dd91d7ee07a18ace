package record

import (
	"bytes"

	"farm/internal/base/wire"
)

// The outcome of a task has its value, its output and its error. It is the message Outcome of
// internal/api/farm.proto, from which steps and loop histories need a few fields. The scheduler
// decodes these fields itself, so that the result can never depend on the version of a library.

// OutcomeParts has the fields of an outcome that a loop history uses. They share its memory.
type OutcomeParts struct {
	Value                []byte // JSON, or a text for people if JSON cannot represent the value
	Stdout, Stderr       []byte
	StdoutCut, StderrCut bool
	FileNames            []byte // hash of the names in the task's bundle; empty from earlier workers
	discarded            []byte // name of one of the created files, if the task does not keep them
	notice               []byte // text of a warning of the kind EntryNotice
}

// Numbers of the fields of an outcome.
const (
	fieldValue      = 1
	fieldStdout     = 3
	fieldStderr     = 4
	fieldStdoutCut  = 5
	fieldStderrCut  = 6
	fieldFileNames  = 51
	fieldValueShown = 154
	fieldDiscarded  = 525
	fieldNotice     = 740
)

// Wire types of protocol buffers. Outcomes and bodies have no others.
const (
	VarintField = 0
	BytesField  = 2
)

// wireTypeBits is the number of low bits that the wire type takes in the tag of a field.
const wireTypeBits = 3

// maxNamesHash is the greatest length of OutcomeParts.FileNames.
const maxNamesHash = 32

// ReadOutcome decodes an outcome. It returns the zero value for bytes that are not an outcome.
func ReadOutcome(b []byte) (o OutcomeParts) {
	var valueAsText []byte
	isValid := ReadFields(b, func(field uint64, content []byte, isSet bool) {
		if field == fieldValueShown {
			valueAsText = content
		}
		o.set(field, content, isSet)
	})
	if !isValid || len(o.FileNames) > maxNamesHash {
		return OutcomeParts{}
	}
	if len(o.Value) == 0 { // the value has no JSON
		o.Value = valueAsText
	}
	return o
}

// HasValueOrOutput reports whether the command line prints something on standard output for a
// succeeded task.
func (t *Task) HasValueOrOutput() bool {
	o := ReadOutcome(t.Outcome)
	return t.LargeResult != nil || len(o.Value) > 0 || len(o.Stdout) > 0
}

// ReadFields passes the fields of a protocol buffer to a function, and reports whether all were
// valid. visit gets the content of a field with bytes. For a number it gets only isSet, which tells
// that the number is not 0.
func ReadFields(b []byte, visit func(field uint64, content []byte, isSet bool)) bool {
	r := wire.NewReader(b)
	for hasMore(r) && r.Err() == nil {
		tag := r.Uint()
		field, wireType := tag>>wireTypeBits, tag&(1<<wireTypeBits-1)
		switch wireType {
		case VarintField:
			visit(field, nil, r.Uint() != 0)
		case BytesField:
			visit(field, r.Bytes(), false)
		default:
			return false
		}
	}
	return r.Err() == nil
}

func (o *OutcomeParts) set(field uint64, content []byte, isSet bool) {
	switch field {
	case fieldValue:
		o.Value = content
	case fieldStdout:
		o.Stdout = content
	case fieldStderr:
		o.Stderr = content
	case fieldStdoutCut:
		o.StdoutCut = isSet
	case fieldStderrCut:
		o.StderrCut = isSet
	case fieldFileNames:
		o.FileNames = content
	case fieldDiscarded:
		o.discarded = content
	case fieldNotice:
		o.notice = content
	}
}

// HasText reports whether the outcome has output or a warning.
func (o *OutcomeParts) HasText() bool {
	return len(o.Stdout)+len(o.Stderr)+len(o.discarded)+len(o.notice) > 0
}

// Warnings returns the warnings of an outcome, as copies of an entry that names their task. isPart
// tells whether that task is the part of a loop, and not a message.
func (o *OutcomeParts) Warnings(entry LoopHistoryEntry, isPart bool) (list []LoopHistoryEntry) {
	add := func(kind string, text []byte) {
		if len(text) > 0 {
			entry.Kind, entry.Text = kind, ClipText(text, maxWarningBytes)
			list = append(list, entry)
		}
	}
	if isPart {
		add(entryDiscarded, o.discarded)
	} else {
		add(entryDiscardedByMessage, o.discarded)
	}
	add(EntryNotice, o.notice)
	for line := range bytes.Lines(o.Stderr) {
		isWarning := bytes.HasPrefix(line, []byte("warning: "))
		if isWarning && len(list) < 2*MaxWarningsOfKind {
			add(entryPrinted, bytes.TrimRight(line, "\r\n"))
		}
	}
	return list
}

// ClipText returns a text, or its beginning and an ellipsis. It drops a last character that the
// limit would cut, and all other invalid UTF-8 of that beginning.
func ClipText(text []byte, limit int) string {
	if len(text) <= limit {
		return string(text)
	}
	return string(bytes.ToValidUTF8(text[:limit], nil)) + "…"
}
