package attempts

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"farm/api"
)

// The journal of a loop wants the output of each call exactly once. Each member has one note for all its
// calls in a wave. Usually the answer of the wave brings it. If the leader has ended the sprint without
// that answer, the reporting task does.

const (
	// maxNotedOutput limits each stream of one member in one wave, in bytes. Both must fit into a report.
	maxNotedOutput = 192 << 10
	// maxNotedValue is one byte more than a journal keeps of a value, so the journal sees that it must cut.
	maxNotedValue = 101
)

func hasText(o *api.Outcome) bool {
	return len(o.GetStdout())+len(o.GetStderr())+len(o.GetNotice())+len(o.GetDiscarded()) > 0
}

// addNote adds the outcome of a call, which can be nil, to the note of the wave.
func (m *member) addNote(o *api.Outcome, withValue bool) {
	withValue = withValue && len(o.GetValue())+len(o.GetValueShown()) > 0
	if !withValue && !hasText(o) {
		return
	}
	if m.note == nil {
		m.note = &api.Outcome{}
	}
	n := m.note
	n.Stdout, n.StdoutCut = addOutput(n.Stdout, n.StdoutCut, o.Stdout, o.StdoutCut)
	n.Stderr, n.StderrCut = addOutput(n.Stderr, n.StderrCut, o.Stderr, o.StderrCut)
	n.Notice, n.Discarded = cmp.Or(n.Notice, o.Notice), cmp.Or(n.Discarded, o.Discarded)
	if withValue {
		n.Value, n.ValueShown = o.Value[:min(len(o.Value), maxNotedValue)], o.ValueShown[:min(len(o.ValueShown), maxNotedValue)]
	}
}

// addOutput appends the output of a further call if it fits, and reports whether anything is missing.
func addOutput(kept []byte, keptIsCut bool, more []byte, moreIsCut bool) ([]byte, bool) {
	if len(kept) > 0 && len(kept)+len(more) > maxNotedOutput {
		return kept, true
	}
	return append(kept, more...), keptIsCut || moreIsCut
}

// encodedNote returns the note of the wave, which must exist.
func (m *member) encodedNote() []byte {
	encoded, _ := proto.Marshal(m.note) // its strings come from reports, so they are valid
	return encoded
}
