package record

import (
	"bytes"

	"farm/internal/base/wire"
)

// An outcome is the message Outcome of internal/api/farm.proto. Only steps look into it. The
// scheduler reads the few fields itself, so that the result can never depend on the version of a
// library.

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

// maxNamesHash is the greatest length of OutcomeParts.FileNames.
const maxNamesHash = 32

// ReadOutcome decodes an outcome. It returns the zero value for bytes that are not an outcome.
func ReadOutcome(b []byte) (o OutcomeParts) {
	var shown []byte
	isValid := ReadFields(b, func(field uint64, content []byte, isSet bool) {
		if field == fieldValueShown {
			shown = content
		}
		o.set(field, content, isSet)
	})
	if !isValid || len(o.FileNames) > maxNamesHash {
		return OutcomeParts{}
	}
	if len(o.Value) == 0 { // the value has no JSON
		o.Value = shown
	}
	return o
}

// ReadFields passes the fields of a protocol buffer to a function, and reports whether all were
// valid. use gets the content of a field with bytes, or for a number whether it is not 0.
func ReadFields(b []byte, use func(field uint64, content []byte, isSet bool)) bool {
	r := wire.NewReader(b)
	for len(r.Rest()) > 0 && r.Err() == nil {
		// The low 3 bits are the wire type, and the rest is the field's number.
		switch tag := r.Uint(); tag & 7 {
		case VarintField:
			use(tag>>3, nil, r.Uint() != 0)
		case BytesField:
			use(tag>>3, r.Bytes(), false)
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
func (o *OutcomeParts) Warnings(from LoopHistoryEntry, isPart bool) (list []LoopHistoryEntry) {
	add := func(kind string, text []byte) {
		if len(text) > 0 {
			from.Kind, from.Text = kind, ClipText(text, maxWarningBytes)
			list = append(list, from)
		}
	}
	if isPart {
		add(entryDiscarded, o.discarded)
	} else {
		add(entryDiscardedByMessage, o.discarded)
	}
	add(EntryNotice, o.notice)
	for line := range bytes.Lines(o.Stderr) {
		if bytes.HasPrefix(line, []byte("warning: ")) && len(list) < 2*MaxWarningsOfKind {
			add(entryPrinted, bytes.TrimRight(line, "\r\n"))
		}
	}
	return list
}

// ClipText returns a text, or its beginning and an ellipsis. It keeps the last character whole.
func ClipText(text []byte, limit int) string {
	if len(text) <= limit {
		return string(text)
	}
	return string(bytes.ToValidUTF8(text[:limit], nil)) + "…"
}
