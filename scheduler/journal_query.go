package scheduler

import (
	"slices"

	"farm/internal/wire"
)

// maxJournalPage is the size in bytes at which a list of a Journal is cut off.
const maxJournalPage = 512 << 10

// JournalQuery chooses the lists of a Journal.
type JournalQuery struct {
	Output, Series, Files bool
	FromEntry, FromBundle uint64 // NextEntry and NextBundle of an earlier answer
	LastEntries           uint64 // unless it is 0, the output begins with at most so many entries
}

// Journal has the output, warnings, values and files of a loop's rounds.
type Journal struct {
	Value      string // newest value of the first namespace's cell; JSON unless it is cut or has no JSON
	ValueRound uint64 // 0 if there is no value
	Warnings   []JournalEntry
	FileBytes  uint64
	LostRound  uint64 // files of the rounds up to this one can be missing
	BeginsLate bool   // the first rounds have run below the level, or their journal has expired

	Output                []JournalEntry
	FirstEntry, NextEntry uint64 // numbers of the first entry that was read, and of the one after the last
	MoreOutput            bool

	SeriesRounds []uint64
	SeriesValues []string // numbers in JSON

	Bundles     []*JournalBundle // of stored rounds, the oldest first
	NextBundle  uint64
	MoreBundles bool
	LacksFiles  bool // files that the query has asked for can be missing
}

// Journal returns the journal of a loop, or nil if the token sees no such loop. A nil token sees all.
func (s *State) Journal(id string, token *Token, q JournalQuery) *Journal {
	x := s.steps.find(id)
	if x == nil || !x.isLoop() || !token.seesStep(x) {
		return nil
	}
	j := s.steps.journals.find(x.serial)
	if j == nil { // it has expired, or the level is too low
		return &Journal{LostRound: x.done, LacksFiles: x.done > 0, BeginsLate: x.done > 0}
	}
	v := &Journal{Value: j.value.text, ValueRound: j.value.round, Warnings: j.warnings(), FileBytes: j.fileBytes, LostRound: j.lostRound}
	v.BeginsLate = j.firstRound > 1
	if q.Output {
		j.readOutput(v, q)
	}
	if q.Series {
		j.readSeries(v)
	}
	if q.Files {
		j.readBundles(v, q.FromBundle)
	}
	v.Warnings = slices.DeleteFunc(v.Warnings, token.hidesEntry)
	v.Output = slices.DeleteFunc(v.Output, token.hidesEntry)
	return v
}

// hidesEntry reports whether an entry stems from a task beyond the patterns of a token, which can be
// nil. The messages of a loop can leave its group.
func (t *Token) hidesEntry(e JournalEntry) bool {
	isNote := e.Kind == entryDropped || e.Kind == entryMoreWarnings
	hasPatterns := t != nil && !t.Unrestricted()
	return hasPatterns && !isNote && !t.Sees(e.Scope)
}

func (j *journal) readOutput(v *Journal, q JournalQuery) {
	v.FirstEntry = min(max(q.FromEntry, j.firstEntry), j.nextEntry)
	if q.LastEntries > 0 && j.nextEntry-v.FirstEntry > q.LastEntries {
		v.FirstEntry = j.nextEntry - q.LastEntries
	}
	size := 0
	for v.NextEntry = v.FirstEntry; v.NextEntry < j.nextEntry && size < maxJournalPage; v.NextEntry++ {
		record := j.rec.Get(j.numberedKey(journalOutputPrefix, v.NextEntry))
		readJournalRecord(record, func(r *wire.Reader) { v.Output = append(v.Output, readJournalEntry(r)) })
		size += len(record) + entryOverhead
	}
	v.MoreOutput = v.NextEntry < j.nextEntry
}

func (j *journal) readSeries(v *Journal) {
	j.rec.Scan(j.key(journalValuePrefix), "", func(key string, record []byte) bool {
		v.SeriesRounds = append(v.SeriesRounds, numberInKey(key))
		v.SeriesValues = append(v.SeriesValues, string(record[1:]))
		return true
	})
	if newest := j.value; newest.round > 0 && !j.hasPointFor(newest.round) && isNumber([]byte(newest.text)) {
		v.SeriesRounds, v.SeriesValues = append(v.SeriesRounds, newest.round), append(v.SeriesValues, newest.text)
	}
}

func (j *journal) readBundles(v *Journal, from uint64) {
	v.LacksFiles = from < j.lostBundles || (from == 0 && j.lostRound > 0)
	v.NextBundle = j.firstPending
	size := 0
	j.rec.Scan(j.key(journalFilesPrefix), j.numberedKey(journalFilesPrefix, from), func(key string, record []byte) bool {
		n := numberInKey(key)
		switch {
		case n >= j.firstPending:
			return false
		case size >= maxJournalPage:
			v.NextBundle, v.MoreBundles = n, true
			return false
		}
		b := readBundleRecord(record)
		b.Number = n
		v.Bundles = append(v.Bundles, b)
		size += len(record) + entryOverhead
		return true
	})
}
