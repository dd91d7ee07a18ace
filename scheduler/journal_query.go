package scheduler

import (
	"slices"

	"farm/internal/base/wire"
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
	Value      string // newest value of the first namespace's part that the token sees; JSON unless it is cut or has no JSON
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

	Space JournalSpace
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
	v := &Journal{Warnings: j.warnings(), FileBytes: j.fileBytes, LostRound: j.lostRound}
	v.BeginsLate = j.firstRound > 1
	if q.Output {
		j.readOutput(v, q)
	}
	v.Space = j.space(q, s.Level)
	j.readValues(v, newValueFilter(token, x, j, &s.namespaces, s.tasks), q.Series)
	if q.Files {
		j.readBundles(v, q.FromBundle)
	}
	v.Warnings = slices.DeleteFunc(v.Warnings, token.hidesEntry)
	v.Output = slices.DeleteFunc(v.Output, token.hidesEntry)
	return v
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

// readValues fills in the newest value that a filter passes, and if asked, the series.
func (j *journal) readValues(v *Journal, filter *valueFilter, withSeries bool) {
	newest := j.value
	hidesNewest := newest.round > 0 && filter.hides(newest)
	var series []roundValue
	if withSeries || hidesNewest {
		series = slices.DeleteFunc(j.series(), filter.hides)
	}
	switch {
	case hidesNewest && len(series) > 0:
		newest = series[len(series)-1]
	case hidesNewest:
		newest = roundValue{}
	}
	v.Value, v.ValueRound = newest.text, newest.round
	if !withSeries {
		return
	}
	for _, point := range series {
		v.SeriesRounds, v.SeriesValues = append(v.SeriesRounds, point.round), append(v.SeriesValues, point.text)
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
