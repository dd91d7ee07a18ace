package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/since"
)

// The rounds of a loop leave few tasks that a user could read. So each loop has a loop history,
// with the output, warnings, values and files of its rounds. Package scheduler/internal/loops
// stores it. This file has its entries, the query that reads it, and the commands that free its
// files.

// LoopHistory is the answer to a [LoopHistoryQuery].
type LoopHistory struct {
	// Value is the newest value that the part in the first namespace has returned, among the values
	// that the token sees. It is JSON, unless it was cut or JSON cannot represent it.
	Value      string
	ValueRound uint64 // 0 if there is no value
	Warnings   []LoopHistoryEntry
	FileBytes  uint64
	LostRound  uint64 // files of the rounds up to this one can be missing
	// BeginsLate is set if the first rounds have run below the level LoopHistories, or if their
	// history has expired.
	BeginsLate bool

	// The query chooses which of the following three groups are set.

	Output                []LoopHistoryEntry
	FirstEntry, NextEntry uint64 // numbers of the first entry that was read, and of the one after the last
	MoreOutput            bool

	SeriesRounds []uint64 // the round of each element of SeriesValues
	SeriesValues []string // numbers in JSON

	Bundles     []*LoopHistoryBundle // of stored rounds, the oldest first
	NextBundle  uint64
	MoreBundles bool
	LacksFiles  bool // files that the query has asked for can be missing

	Space LoopHistorySpace
}

// LoopHistoryQuery chooses the lists of a LoopHistory.
type LoopHistoryQuery struct {
	Output, Series, Files bool
	FromEntry, FromBundle uint64 // NextEntry and NextBundle of an earlier answer
	LastEntries           uint64 // unless it is 0, the output begins with at most so many entries
}

// LoopHistorySpace describes the space that a loop history takes, and which of its files a client
// has received.
type LoopHistorySpace struct {
	ID       string // for ReceiveFiles; empty below feature level 11
	Received uint64 // the greatest ReceiveFiles.NextBundle so far
	// GaveWayRound is the last round whose files have given way: the disks were full, so FreeFiles
	// has removed files that a client had received.
	GaveWayRound uint64
	GaveWay      bool // the query has asked for such files
	OutputBytes  uint64
}

// LoopHistoryEntry is a piece of a loop's output, or one of its warnings.
type LoopHistoryEntry struct {
	Round uint64
	Kind  string // as in api.LoopEntry
	Text  string
	Scope Scope // of the task; zero for an entry that farm has written
}

// Kinds of entries: first those of output, and then those of warnings. LoopEntry in
// internal/api/farm.proto describes them.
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

// EntryChanged is the kind of the entries that describe a change of the group by other work. Their
// Round is the last complete one, so they stay when the loop loses uncommitted rounds.
const EntryChanged = "changed"

// Limits of the texts in a loop history.
const (
	MaxLoopHistoryOutput = 2 << 20 // bytes of the entries of output; the oldest ones make space
	EntryOverhead        = 128     // bytes that each entry counts besides its record
	MaxWarningsOfKind    = 8
	maxWarningBytes      = 500
)

// Append encodes an entry.
func (e *LoopHistoryEntry) Append(b []byte) []byte {
	b = wire.AppendUint(b, e.Round)
	b = wire.AppendString(b, e.Kind)
	b = wire.AppendString(b, e.Text)
	return e.Scope.AppendKey(b)
}

// Repeats reports whether a warning adds nothing to an earlier one. A warning about discarded files
// names one file as an example, so its text makes no difference.
func (e *LoopHistoryEntry) Repeats(earlier LoopHistoryEntry) bool {
	namesExample := e.Kind == entryDiscarded || e.Kind == entryDiscardedByMessage
	return e.Kind == earlier.Kind && (namesExample || e.Text == earlier.Text)
}

// HidesEntry reports whether an entry stems from a task beyond the patterns of a token, which can
// be nil. The messages of a loop can leave its group.
func (t *Token) HidesEntry(e LoopHistoryEntry) bool {
	isFromFarm := e.Kind == EntryDropped || e.Kind == EntryMoreWarnings || e.Kind == EntryChanged
	return t.HasPatterns() && !isFromFarm && !t.Sees(e.Scope)
}

// ScopeOfValue returns the encoded scope under which a loop history keeps the value of a part.
func (t *Task) ScopeOfValue(level uint64) string {
	if level < since.ScopedValues {
		return ""
	}
	return string(t.Scope().AppendKey(nil))
}

// LoopHistoryBundle has the files that a part or message of a loop has created.
type LoopHistoryBundle struct {
	Number    uint64 // for LoopHistoryQuery.FromBundle; only a query sets it
	Round     uint64
	Namespace string
	Files     chunk.Manifest
	Loop      string // its ID, for ChunkUsers
	Names     string // hash of the file names, as in OutcomeParts.FileNames
	Created   int64  // log time; 0 below the level YieldingFiles
}

// ReceiveFiles records that a client has written the files of a loop. It needs feature level 11.
type ReceiveFiles struct {
	Loop        string
	LoopHistory string // LoopHistorySpace.ID, because another loop may have taken the ID meanwhile
	NextBundle  uint64 // the client has all bundles below this number
}

// AppendTo implements Command.
func (c *ReceiveFiles) AppendTo(b []byte) []byte {
	b = append(b, cmdReceiveFiles)
	b = wire.AppendString(b, c.Loop)
	b = wire.AppendString(b, c.LoopHistory)
	return wire.AppendUint(b, c.NextBundle)
}

// FreeFiles removes files of loops that a client has received. It stops when it has freed Bytes, or
// when the log entry is full. It needs feature level 11.
type FreeFiles struct{ Bytes uint64 }

// AppendTo implements Command.
func (c *FreeFiles) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdFreeFiles), c.Bytes)
}
