package loops

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// This file keeps the texts in the history of a loop. The output is a list of numbered entries, of
// which the oldest go when the list is too large. The warnings are one record, which keeps the
// first few of each kind. Each entry has the scope of its task, which decides which tokens see it.

// addOutput adds the standard output and standard error of a task as entries. origin has the round
// and the scope for these entries.
func (h *History) addOutput(origin record.LoopHistoryEntry, outcome *record.OutcomeParts) {
	add := func(kind string, text []byte) {
		entry := origin
		entry.Kind, entry.Text = kind, string(text)
		h.addEntry(entry)
	}
	if len(outcome.Stdout) > 0 {
		add(record.EntryStdout, outcome.Stdout)
	}
	if len(outcome.Stderr) > 0 {
		add(record.EntryStderr, outcome.Stderr)
	}
	if outcome.StdoutCut || outcome.StderrCut {
		add(record.EntryCut, nil)
	}
}

// addEntry appends an entry to the output, and removes the oldest entries beyond the limit.
func (h *History) addEntry(e record.LoopHistoryEntry) {
	b := e.Append([]byte{record.RecordVersion})
	h.records.Put(h.numberedKey(historyOutputPrefix, h.nextEntry), b)
	h.nextEntry++
	h.outputBytes += uint64(len(b)) + record.EntryOverhead
	for h.outputBytes > record.MaxLoopHistoryOutput {
		oldest := h.numberedKey(historyOutputPrefix, h.firstEntry)
		h.outputBytes -= uint64(len(h.records.Get(oldest))) + record.EntryOverhead
		h.records.Delete(oldest)
		h.firstEntry++
	}
}

// addWarnings keeps the first occurrence of each warning, because most of them repeat in every
// round. Each kind has its own limit, so the warnings that the code prints displace none of farm's.
func (h *History) addWarnings(added []record.LoopHistoryEntry) {
	if len(added) == 0 {
		return
	}
	kept := h.Warnings()
	before := len(kept)
	for _, warning := range added {
		// A new warning beyond the limit becomes the notice that there are more, which is kept
		// once.
		if !slices.ContainsFunc(kept, warning.Repeats) && CountKind(kept, warning.Kind) == record.MaxWarningsOfKind {
			warning = record.LoopHistoryEntry{Round: warning.Round, Kind: record.EntryMoreWarnings}
		}
		if !slices.ContainsFunc(kept, warning.Repeats) {
			kept = append(kept, warning)
		}
	}
	if len(kept) > before {
		h.setWarnings(kept)
	}
}

// CountKind returns the number of entries with a kind.
func CountKind(list []record.LoopHistoryEntry, kind string) (n int) {
	for i := range list {
		if list[i].Kind == kind {
			n++
		}
	}
	return n
}

// Warnings returns the warnings in the order of their arrival.
func (h *History) Warnings() (list []record.LoopHistoryEntry) {
	b := h.records.Get(h.key(historyWarningPrefix))
	if b == nil {
		return nil
	}
	readHistoryRecord(b, func(r *wire.Reader) {
		for range r.Count() {
			list = append(list, readHistoryEntry(r))
		}
	})
	return list
}

func (h *History) setWarnings(list []record.LoopHistoryEntry) {
	if len(list) == 0 {
		h.records.Delete(h.key(historyWarningPrefix))
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(list)))
	for i := range list {
		b = list[i].Append(b)
	}
	h.records.Put(h.key(historyWarningPrefix), b)
}

// dropWarnings forgets the warnings after the stored round.
func (h *History) dropWarnings(storedRound uint64) {
	isDropped := func(warning record.LoopHistoryEntry) bool { return warning.Round > storedRound }
	h.setWarnings(slices.DeleteFunc(h.Warnings(), isDropped))
}

func readHistoryEntry(r *wire.Reader) record.LoopHistoryEntry {
	return record.LoopHistoryEntry{Round: r.Uint(), Kind: r.String(), Text: r.String(), Scope: readScopeKey(r)}
}

// readScopeKey is the opposite of Scope.AppendKey.
func readScopeKey(r *wire.Reader) record.Scope {
	return record.Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: record.ReadStrings(r), Imports: record.ReadStrings(r)}
}
