package record

import (
	"bytes"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/since"
)

// An outcome is the message Outcome of internal/api/farm.proto. Only steps look into it. The
// scheduler reads the few fields itself, so that the result can never depend on the version of a
// library.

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

// OutcomeParts has the fields of an outcome that a loop history uses. They share its memory.
type OutcomeParts struct {
	Value                []byte // JSON, or a text for people if JSON cannot represent the value
	Stdout, Stderr       []byte
	StdoutCut, StderrCut bool
	FileNames            []byte // hash of the names in the task's bundle; empty from earlier workers
	discarded            []byte // one of the created files, if the task does not keep them
	notice               []byte
}

// ReadOutcome returns no parts for bytes that are not an outcome.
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
	if len(o.Value) == 0 {
		o.Value = shown
	}
	return o
}

// ReadFields passes the fields of a protocol buffer to a function, and reports whether all were
// valid.
func ReadFields(b []byte, use func(field uint64, content []byte, isSet bool)) bool {
	r := wire.NewReader(b)
	for len(r.Rest()) > 0 && r.Err() == nil {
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

// Warnings returns the warnings of an outcome, as copies of an entry that names their task.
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

// Limits of the texts in a loop history.
const (
	MaxLoopHistoryOutput = 2 << 20 // bytes of the entries of output; the oldest ones make space
	EntryOverhead        = 128     // bytes that each entry counts besides its record
	MaxWarningsOfKind    = 8
	maxWarningBytes      = 500
)

// Kinds of entries. LoopEntry in internal/api/farm.proto describes them.
const (
	EntryStdout  = "stdout"
	EntryStderr  = "stderr"
	EntryCut     = "cut"
	EntryDropped = "dropped"

	EntryNotice             = "notice"
	entryPrinted            = "printed"
	entryDiscarded          = "discarded"
	entryDiscardedByMessage = "discarded-by-message"
	EntryMoreWarnings       = "more"
)

// LoopHistoryEntry is a piece of a loop's output, or one of its warnings.
type LoopHistoryEntry struct {
	Round uint64
	Kind  string // as in api.LoopEntry
	Text  string
	Scope Scope // of the task; zero for a note of farm
}

func (e *LoopHistoryEntry) Append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, e.Round), e.Kind), e.Text)
	return e.Scope.AppendKey(b)
}

// Repeats reports whether a warning adds nothing to an earlier one. One discarded file stands for
// all.
func (e *LoopHistoryEntry) Repeats(earlier LoopHistoryEntry) bool {
	namesExample := e.Kind == entryDiscarded || e.Kind == entryDiscardedByMessage
	return e.Kind == earlier.Kind && (namesExample || e.Text == earlier.Text)
}

// LoopHistoryBundle has the files that a part or message of a loop has created.
type LoopHistoryBundle struct {
	Number    uint64 // for LoopHistoryQuery.FromBundle; only a query sets it
	Round     uint64
	Namespace string
	Files     chunk.Manifest
	Loop      string // its ID, for ChunkUsers
	Names     string // as in OutcomeParts.FileNames
	Created   int64  // log time; 0 below the level YieldingFiles
}

// LoopHistoryQuery chooses the lists of a LoopHistory.
type LoopHistoryQuery struct {
	Output, Series, Files bool
	FromEntry, FromBundle uint64 // NextEntry and NextBundle of an earlier answer
	LastEntries           uint64 // unless it is 0, the output begins with at most so many entries
}

// LoopHistory has the output, warnings, values and files of a loop's rounds.
type LoopHistory struct {
	Value      string // newest value of the first namespace's part that the token sees; JSON unless it is cut or has no JSON
	ValueRound uint64 // 0 if there is no value
	Warnings   []LoopHistoryEntry
	FileBytes  uint64
	LostRound  uint64 // files of the rounds up to this one can be missing
	BeginsLate bool   // the first rounds have run below the level, or their history has expired

	Output                []LoopHistoryEntry
	FirstEntry, NextEntry uint64 // numbers of the first entry that was read, and of the one after the last
	MoreOutput            bool

	SeriesRounds []uint64
	SeriesValues []string // numbers in JSON

	Bundles     []*LoopHistoryBundle // of stored rounds, the oldest first
	NextBundle  uint64
	MoreBundles bool
	LacksFiles  bool // files that the query has asked for can be missing

	Space LoopHistorySpace
}

// HidesEntry reports whether an entry stems from a task beyond the patterns of a token, which can
// be nil. The messages of a loop can leave its group.
func (t *Token) HidesEntry(e LoopHistoryEntry) bool {
	isNote := e.Kind == EntryDropped || e.Kind == EntryMoreWarnings || e.Kind == EntryChanged
	return t.HasPatterns() && !isNote && !t.Sees(e.Scope)
}

func (t *Token) HasPatterns() bool { return t != nil && !t.Unrestricted() }

// ScopeOfValue returns roundValue.Scope for a part.
func (t *Task) ScopeOfValue(level uint64) string {
	if level < since.ScopedValues {
		return ""
	}
	return string(t.Scope().AppendKey(nil))
}
