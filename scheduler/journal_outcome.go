package scheduler

import (
	"bytes"

	"farm/internal/base/wire"
)

// An outcome is the message Outcome of internal/api/farm.proto. Only steps look into it. The scheduler
// reads the few fields itself, so that the result can never depend on the version of a library.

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
	varintField = 0
	bytesField  = 2
)

// maxNamesHash is the greatest length of outcomeParts.fileNames.
const maxNamesHash = 32

// outcomeParts has the fields of an outcome that a journal uses. They share its memory.
type outcomeParts struct {
	value                []byte // JSON, or a text for people if JSON cannot represent the value
	stdout, stderr       []byte
	stdoutCut, stderrCut bool
	fileNames            []byte // hash of the names in the task's bundle; empty from earlier workers
	discarded            []byte // one of the created files, if the task does not keep them
	notice               []byte
}

// readOutcome returns no parts for bytes that are not an outcome.
func readOutcome(b []byte) (o outcomeParts) {
	var shown []byte
	isValid := readFields(b, func(field uint64, content []byte, isSet bool) {
		if field == fieldValueShown {
			shown = content
		}
		o.set(field, content, isSet)
	})
	if !isValid || len(o.fileNames) > maxNamesHash {
		return outcomeParts{}
	}
	if len(o.value) == 0 {
		o.value = shown
	}
	return o
}

// readFields passes the fields of a protocol buffer to a function, and reports whether all were valid.
func readFields(b []byte, use func(field uint64, content []byte, isSet bool)) bool {
	r := wire.NewReader(b)
	for len(r.Rest()) > 0 && r.Err() == nil {
		switch tag := r.Uint(); tag & 7 {
		case varintField:
			use(tag>>3, nil, r.Uint() != 0)
		case bytesField:
			use(tag>>3, r.Bytes(), false)
		default:
			return false
		}
	}
	return r.Err() == nil
}

func (o *outcomeParts) set(field uint64, content []byte, isSet bool) {
	switch field {
	case fieldValue:
		o.value = content
	case fieldStdout:
		o.stdout = content
	case fieldStderr:
		o.stderr = content
	case fieldStdoutCut:
		o.stdoutCut = isSet
	case fieldStderrCut:
		o.stderrCut = isSet
	case fieldFileNames:
		o.fileNames = content
	case fieldDiscarded:
		o.discarded = content
	case fieldNotice:
		o.notice = content
	}
}

// hasText reports whether the outcome has output or a warning.
func (o *outcomeParts) hasText() bool {
	return len(o.stdout)+len(o.stderr)+len(o.discarded)+len(o.notice) > 0
}

// warnings returns the warnings of an outcome, as copies of an entry that names their task.
func (o *outcomeParts) warnings(from JournalEntry, isPart bool) (list []JournalEntry) {
	add := func(kind string, text []byte) {
		if len(text) > 0 {
			from.Kind, from.Text = kind, clipText(text, maxWarningBytes)
			list = append(list, from)
		}
	}
	if isPart {
		add(entryDiscarded, o.discarded)
	} else {
		add(entryDiscardedByMessage, o.discarded)
	}
	add(entryNotice, o.notice)
	for line := range bytes.Lines(o.stderr) {
		if bytes.HasPrefix(line, []byte("warning: ")) && len(list) < 2*maxWarningsOfKind {
			add(entryPrinted, bytes.TrimRight(line, "\r\n"))
		}
	}
	return list
}

// clipText returns a text, or its beginning and an ellipsis. It keeps the last character whole.
func clipText(text []byte, limit int) string {
	if len(text) <= limit {
		return string(text)
	}
	return string(bytes.ToValidUTF8(text[:limit], nil)) + "…"
}
