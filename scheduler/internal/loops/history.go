package loops

import (
	"cmp"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The tasks of a loop vanish with their round (see scheduler/loop.go). From the level LoopJournals on,
// the journal of the loop keeps their output, warnings, values and files, each within a limit:
//
//	history_entries.go   the end of the output, and the first warnings
//	history_entries.go   the values of the first namespace's parts
//	history_entries.go    the created files
//	record/history_entries.go  how all of these come out of a report
//	retention/history.go    received files give way when the disks are full
//	history.go   the end of a journal
//	history_entries.go    what clients read
//	history_entries.go   what a token with patterns sees of that
//
// A journal follows three events: JournalReport, JournalStored and JournalDropped. No rule of tasks
// reads it. It stays on disk, so it needs no memory, and a replica that restarts has nothing to load.

// The records of journals. A key continues with the journalID, unless the comment names another end.
const (
	journalHeadPrefix    = "Jh/" // + serial of the loop
	journalOutputPrefix  = "Jo/" // + number of the entry
	journalWarningPrefix = "Jw/"
	journalValuePrefix   = "Jv/" // + round
	JournalFilesPrefix   = "Jf/" // + number of the bundle
	journalNamesPrefix   = "Jn/" // + hash of names, namespace: the number of the newest such bundle
	JournalExpiryPrefix  = "Jx/"
)

// journalID identifies a journal. A loop that continues after its journal has expired begins another
// one, while the records of the first may still wait for their removal.
type journalID struct {
	Serial     uint64 // of the loop
	FirstRound uint64
}

func (id journalID) key(prefix string) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(prefix), id.Serial), id.FirstRound))
}

func (id journalID) numberedKey(prefix string, n uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(id.key(prefix)), n))
}

// numberInKey is the opposite of numberedKey.
func numberInKey(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

func journalHeadKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(journalHeadPrefix), serial))
}

// JournalStore holds the journals of all loops.
type JournalStore struct {
	Rec      record.Records
	Files    *blobs.FileStore
	expiring []journalExpiry // in the order of compareExpiries
}

// Journal is a copy of a journal's head. Whoever changes it must call save.
type Journal struct {
	rec   record.Records
	Files *blobs.FileStore
	journalID
	Until int64 // log time at which it expires; 0 while the loop is open

	// The entries from firstEntry up to nextEntry exist.
	firstEntry, nextEntry, OutputBytes uint64

	Value, storedValue roundValue // the newest of all rounds, and of the stored rounds
	stride             uint64     // rounds from one point of the series to the next

	// The bundles from firstPending up to nextBundle belong to rounds that are not stored yet.
	firstPending, nextBundle uint64
	Bundles, FileBytes       uint64 // totals of the stored rounds
	lostBundles              uint64 // 1 + the number of the newest bundle that the limit has removed
	LostRound                uint64 // files of the rounds up to this one can be missing

	// These fields are zero below the level YieldingFiles.
	Loop         string // its ID
	Received     uint64 // a client has received the bundles below this number
	GaveWay      uint64 // 1 + the number of the newest bundle that has given way
	GaveWayRound uint64 // the round of that bundle
}

// numbers returns the numeric fields in the order of the record.
func (j *Journal) numbers() []*uint64 {
	return []*uint64{&j.FirstRound, &j.firstEntry, &j.nextEntry, &j.OutputBytes, &j.Value.round, &j.storedValue.round, &j.stride,
		&j.firstPending, &j.nextBundle, &j.Bundles, &j.FileBytes, &j.lostBundles, &j.LostRound}
}

func (j *Journal) Save() {
	b := wire.AppendInt(append(make([]byte, 0, 64), record.RecordVersion), j.Until)
	for _, n := range j.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendString(wire.AppendString(b, j.Value.text), j.storedValue.text)
	if j.Loop != "" { // only from level 11 on
		b = wire.AppendString(wire.AppendString(wire.AppendString(b, j.Value.Scope), j.storedValue.Scope), j.Loop)
		b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, j.Received), j.GaveWay), j.GaveWayRound)
	}
	j.rec.Put(journalHeadKey(j.Serial), b)
}

// Find returns the journal of a loop, or nil.
func (l *JournalStore) Find(serial uint64) *Journal {
	b := l.Rec.Get(journalHeadKey(serial))
	if b == nil {
		return nil
	}
	return l.decode(serial, b)
}

// All returns the journals of all loops. MaxOpenLoops and maxClosedJournals limit their number.
func (l *JournalStore) All() (list []*Journal) {
	l.Rec.Scan(journalHeadPrefix, "", func(key string, b []byte) bool {
		list = append(list, l.decode(numberInKey(key), b))
		return true
	})
	return list
}

func (l *JournalStore) decode(serial uint64, b []byte) *Journal {
	j := &Journal{rec: l.Rec, Files: l.Files, journalID: journalID{Serial: serial}}
	readJournalRecord(b, func(r *wire.Reader) {
		j.Until = r.Int()
		for _, n := range j.numbers() {
			*n = r.Uint()
		}
		j.Value.text, j.storedValue.text = r.String(), r.String()
		if len(r.Rest()) > 0 {
			j.Value.Scope, j.storedValue.Scope, j.Loop = r.String(), r.String(), r.String()
			j.Received, j.GaveWay, j.GaveWayRound = r.Uint(), r.Uint(), r.Uint()
		}
	})
	return j
}

// readJournalRecord lets a function read the fields of a record. It panics if the record is damaged.
func readJournalRecord(b []byte, read func(*wire.Reader)) {
	r := wire.NewReader(b)
	if r.Byte() != record.RecordVersion {
		panic("scheduler: a record of a loop's journal has an unknown format")
	}
	read(r)
	if err := r.Done(); err != nil {
		panic("scheduler: record of a loop's journal: " + err.Error())
	}
}

// Of returns the journal of an open loop, which begins with the current round if there is none.
func (l *JournalStore) Of(x *Step, level uint64) *Journal {
	j := l.Find(x.Serial)
	if j == nil {
		first := max(x.Round, 1)
		j = &Journal{rec: l.Rec, Files: l.Files, journalID: journalID{x.Serial, first}, stride: strideFor(first), LostRound: first - 1}
	}
	if level >= since.YieldingFiles {
		j.Loop = x.ID
	}
	return j
}

// JournalReport records the accepted report of a task, if the task belongs to a loop. An attempt
// that the worker has given back leaves nothing.
func (l *Store) JournalReport(t *record.Task, c *record.Complete, at record.Moment) {
	x := l.Of(t)
	hasEnded := c.Status == record.Success || c.Status == record.Failure || c.Status == record.Permanent || c.Status == record.Stopped
	if x == nil || !x.IsLoop() || !hasEnded || at.Level < since.LoopJournals {
		return
	}
	o := record.ReadOutcome(c.Outcome)
	if x.ReportsFastPath(t) { // the texts of the round come in notes
		l.journalNotes(x, x.unheardNotes(t, c), at.Level)
		o = record.OutcomeParts{Value: o.Value, FileNames: o.FileNames}
	}
	isSuccessfulPart := c.Status == record.Success && t.IsPart()
	hasValue := isSuccessfulPart && len(o.Value) > 0 && t.Namespace == x.Group[0]
	keepsFiles := t.IsPart() || (at.Level >= since.LentToMessages && x.Has(t.Namespace))
	hasFiles := c.Status == record.Success && keepsFiles && c.Files != nil
	if !hasValue && !hasFiles && !o.HasText() {
		return
	}
	j := l.Journals.Of(x, at.Level)
	if o.HasText() {
		from := record.JournalEntry{Round: x.Round, Scope: t.Scope()}
		j.addOutput(from, &o)
		j.addWarnings(o.Warnings(from, t.IsPart()))
	}
	if hasValue {
		j.AddValue(x.Round, o.Value, t.ScopeOfValue(at.Level))
	}
	if hasFiles {
		b := &record.JournalBundle{Round: x.Round, Namespace: t.Namespace, Files: *c.Files, Loop: x.ID, Names: string(o.FileNames)}
		if at.Level >= since.YieldingFiles {
			b.Created = at.Now
		}
		j.AddBundle(b, c.HasDefaultFiles(at.Level))
	}
	j.Save()
}

// JournalStored records that the rounds of a loop up to the given one are stored. Their files count
// from now on.
func (l *Store) JournalStored(x *Step, round, level uint64) {
	if level < since.LoopJournals {
		return
	}
	j := l.Journals.Of(x, level)
	if j.Value.round <= round {
		j.storedValue = j.Value
	}
	j.StoreBundles(round)
	j.Save()
}

// JournalDropped records that the rounds after the stored one were dropped, and will repeat. It
// forgets their values, files and warnings. Their output stays, and is followed by a note.
func (l *Store) JournalDropped(x *Step, stored, level uint64) {
	if level < since.LoopJournals {
		return
	}
	j := l.Journals.Of(x, level)
	j.dropValues(stored)
	j.dropPendingBundles()
	j.dropWarnings(stored)
	j.addEntry(record.JournalEntry{Round: stored, Kind: record.EntryDropped})
	j.Save()
}

// The record of a closed loop stays for a year or more. Its journal can hold gigabytes, and so
// stays only as long as the loop's last parts. Its records are then removed in portions.

const (
	maxClosedJournals = 4096 // beyond it, the journal with the earliest expiry is removed at once
	SweptRecords      = 1024 // in one log entry
)

// journalParts begin the keys of the records that are swept.
var journalParts = []string{JournalFilesPrefix, journalNamesPrefix, journalOutputPrefix, journalValuePrefix, journalWarningPrefix}

// journalExpiry is the journal of a closed or removed loop.
type journalExpiry struct {
	until int64 // log time
	journalID
}

func compareExpiries(a, b journalExpiry) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.Serial, b.Serial), cmp.Compare(a.FirstRound, b.FirstRound))
}

func (l *JournalStore) insertExpiry(e journalExpiry) {
	at, _ := slices.BinarySearchFunc(l.expiring, e, compareExpiries)
	l.expiring = slices.Insert(l.expiring, at, e)
}

func (l *JournalStore) addExpiry(e journalExpiry) {
	l.insertExpiry(e)
	b := wire.AppendInt([]byte{record.RecordVersion}, e.until)
	l.Rec.Put(e.key(JournalExpiryPrefix), wire.AppendUint(wire.AppendUint(b, e.Serial), e.FirstRound))
}

func (l *JournalStore) removeExpiry(e journalExpiry) {
	at, _ := slices.BinarySearchFunc(l.expiring, e, compareExpiries)
	l.expiring = slices.Delete(l.expiring, at, at+1)
	l.Rec.Delete(e.key(JournalExpiryPrefix))
}

func (l *JournalStore) LoadExpiry(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a journal", Got: v, Want: record.RecordVersion}
	}
	l.insertExpiry(journalExpiry{r.Int(), journalID{r.Uint(), r.Uint()}})
	return r.Done()
}

// OfStep returns the journal of any step, or nil.
func (l *JournalStore) OfStep(x *Step) *Journal {
	if !x.IsLoop() {
		return nil
	}
	return l.Find(x.Serial)
}

// close lets the journal of a step expire, if the step has one.
func (l *JournalStore) close(x *Step, now int64) {
	if j := l.OfStep(x); j != nil {
		j.Until = now + cmp.Or(x.Task.Options.Keep, record.Retention)
		j.Save()
		l.addExpiry(journalExpiry{j.Until, j.journalID})
	}
}

// reopen is the opposite of close.
func (l *JournalStore) reopen(x *Step) {
	if j := l.OfStep(x); j != nil {
		l.removeExpiry(journalExpiry{j.Until, j.journalID})
		j.Until = 0
		j.Save()
	}
}

// remove lets the journal of an open step expire at once.
func (l *JournalStore) remove(x *Step) {
	if j := l.OfStep(x); j != nil {
		l.Rec.Delete(journalHeadKey(j.Serial))
		l.addExpiry(journalExpiry{x.Active, j.journalID})
	}
}

// NextExpiry returns the log time from which sweep has work, or 0.
func (l *JournalStore) NextExpiry(now int64) int64 {
	switch {
	case len(l.expiring) == 0:
		return 0
	case len(l.expiring) > maxClosedJournals:
		return max(now, 1)
	}
	return max(l.expiring[0].until, now, 1)
}

// Sweep removes a portion of the records of expired journals.
func (l *JournalStore) Sweep(now int64) {
	for budget := SweptRecords; budget > 0 && len(l.expiring) > 0 && l.NextExpiry(now) <= now; budget-- {
		e := l.expiring[0]
		if j := l.Find(e.Serial); j != nil && j.journalID == e.journalID {
			l.Rec.Delete(journalHeadKey(e.Serial)) // first, so that nobody sees a part of the journal
		}
		for _, prefix := range journalParts {
			budget -= l.sweepPart(e.journalID, prefix, budget)
		}
		if budget > 0 {
			l.removeExpiry(e)
		}
	}
}

// sweepPart removes at most limit records, and returns their number.
func (l *JournalStore) sweepPart(id journalID, prefix string, limit int) int {
	var keys []string
	l.Rec.Scan(id.key(prefix), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < limit
	})
	keys = keys[:min(len(keys), limit)]
	for _, key := range keys {
		if prefix == JournalFilesPrefix {
			l.Files.Release(&ReadBundleRecord(l.Rec.Get(key)).Files, 0)
		}
		l.Rec.Delete(key)
	}
	return len(keys)
}

func (l *Store) ReceiveFiles(c *record.ReceiveFiles, level uint64) record.Result {
	if level < since.YieldingFiles {
		return record.Refuse(record.Invalid, "the farm records received files only from feature level %d on", since.YieldingFiles)
	}
	var j *Journal
	if x := l.Find(c.Loop); x != nil {
		j = l.Journals.OfStep(x)
	}
	switch {
	case j == nil || j.key("") != c.Journal:
		return record.Refuse(record.NotFound, "there is no loop %.200s with these files", c.Loop)
	case c.NextBundle > j.firstPending:
		return record.Refuse(record.Invalid, "loop %s has stored only %d bundles of files", c.Loop, j.firstPending)
	case c.NextBundle <= j.Received:
		return record.Result{Code: record.Duplicate}
	}
	j.Loop, j.Received = c.Loop, c.NextBundle
	j.Save()
	return record.Result{Code: record.OK}
}

func (j *Journal) Space(q record.JournalQuery, level uint64) record.JournalSpace {
	v := record.JournalSpace{Received: j.Received, GaveWayRound: j.GaveWayRound, OutputBytes: j.OutputBytes}
	v.GaveWay = q.Files && q.FromBundle < j.GaveWay
	if level >= since.YieldingFiles {
		v.ID = j.key("")
	}
	return v
}

// OutputBytes returns the size of the output of all loops.
func (l *JournalStore) OutputBytes() (bytes uint64) {
	for _, j := range l.All() {
		bytes += j.OutputBytes
	}
	return bytes
}

// LoopID returns the ID of the loop, or "" if no record has it.
func (j *Journal) LoopID() string {
	if j.Loop == "" && j.Bundles > 0 {
		return j.Bundle(j.OldestBundle()).Loop
	}
	return j.Loop
}
