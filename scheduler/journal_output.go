package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// Limits of the texts in a journal.
const (
	maxJournalOutput  = 2 << 20 // bytes of the entries of output; the oldest ones make space
	entryOverhead     = 128     // bytes that each entry counts besides its record
	maxWarningsOfKind = 8
	maxWarningBytes   = 500
)

// Kinds of entries. LoopEntry in internal/api/farm.proto describes them.
const (
	entryStdout  = "stdout"
	entryStderr  = "stderr"
	entryCut     = "cut"
	entryDropped = "dropped"

	entryNotice             = "notice"
	entryPrinted            = "printed"
	entryDiscarded          = "discarded"
	entryDiscardedByMessage = "discarded-by-message"
	entryMoreWarnings       = "more"
)

// JournalEntry is a piece of a loop's output, or one of its warnings.
type JournalEntry struct {
	Round uint64
	Kind  string // as in api.LoopEntry
	Text  string
	Scope Scope // of the task; zero for a note of farm
}

func (e *JournalEntry) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, e.Round), e.Kind), e.Text)
	return e.Scope.AppendKey(b)
}

func readJournalEntry(r *wire.Reader) JournalEntry {
	return JournalEntry{Round: r.Uint(), Kind: r.String(), Text: r.String(), Scope: readScopeKey(r)}
}

// readScopeKey is the opposite of Scope.AppendKey.
func readScopeKey(r *wire.Reader) Scope {
	return Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: readStrings(r), Imports: readStrings(r)}
}

// addOutput adds the output of a task, as copies of an entry that names the task.
func (j *journal) addOutput(from JournalEntry, o *outcomeParts) {
	add := func(kind string, text []byte) {
		from.Kind, from.Text = kind, string(text)
		j.addEntry(from)
	}
	if len(o.stdout) > 0 {
		add(entryStdout, o.stdout)
	}
	if len(o.stderr) > 0 {
		add(entryStderr, o.stderr)
	}
	if o.stdoutCut || o.stderrCut {
		add(entryCut, nil)
	}
}

func (j *journal) addEntry(e JournalEntry) {
	b := e.append([]byte{recordVersion})
	j.rec.Put(j.numberedKey(journalOutputPrefix, j.nextEntry), b)
	j.nextEntry++
	j.outputBytes += uint64(len(b)) + entryOverhead
	for j.outputBytes > maxJournalOutput {
		oldest := j.numberedKey(journalOutputPrefix, j.firstEntry)
		j.outputBytes -= uint64(len(j.rec.Get(oldest))) + entryOverhead
		j.rec.Delete(oldest)
		j.firstEntry++
	}
}

// warnings returns the warnings in the order of their arrival.
func (j *journal) warnings() (list []JournalEntry) {
	b := j.rec.Get(j.key(journalWarningPrefix))
	if b == nil {
		return nil
	}
	readJournalRecord(b, func(r *wire.Reader) {
		for range r.Count() {
			list = append(list, readJournalEntry(r))
		}
	})
	return list
}

func (j *journal) setWarnings(list []JournalEntry) {
	if len(list) == 0 {
		j.rec.Delete(j.key(journalWarningPrefix))
		return
	}
	b := wire.AppendUint([]byte{recordVersion}, uint64(len(list)))
	for i := range list {
		b = list[i].append(b)
	}
	j.rec.Put(j.key(journalWarningPrefix), b)
}

// addWarnings keeps the first occurrence of each warning, because most of them repeat in every
// round. Each kind has its own limit, so the warnings that the code prints displace none of farm's.
func (j *journal) addWarnings(added []JournalEntry) {
	if len(added) == 0 {
		return
	}
	list := j.warnings()
	before := len(list)
	for _, w := range added {
		if !slices.ContainsFunc(list, w.repeats) && countKind(list, w.Kind) == maxWarningsOfKind {
			w = JournalEntry{Round: w.Round, Kind: entryMoreWarnings}
		}
		if !slices.ContainsFunc(list, w.repeats) {
			list = append(list, w)
		}
	}
	if len(list) > before {
		j.setWarnings(list)
	}
}

// repeats reports whether a warning adds nothing to an earlier one. One discarded file stands for all.
func (e *JournalEntry) repeats(earlier JournalEntry) bool {
	namesExample := e.Kind == entryDiscarded || e.Kind == entryDiscardedByMessage
	return e.Kind == earlier.Kind && (namesExample || e.Text == earlier.Text)
}

func countKind(list []JournalEntry, kind string) (n int) {
	for i := range list {
		if list[i].Kind == kind {
			n++
		}
	}
	return n
}

func (j *journal) dropWarnings(stored uint64) {
	j.setWarnings(slices.DeleteFunc(j.warnings(), func(w JournalEntry) bool { return w.Round > stored }))
}
