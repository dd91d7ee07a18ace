package scheduler

import (
	"encoding/binary"

	"farm/internal/base/wire"
)

// The tasks of a loop vanish with their round (see steps_loop.go). From the level loopJournals on,
// the journal of the loop keeps their output, warnings, values and files, each within a limit:
//
//	journal_output.go   the end of the output, and the first warnings
//	journal_values.go   the values of the first namespace's parts
//	journal_files.go    the created files
//	journal_outcome.go  how all of these come out of a report
//	journal_space.go    received files give way when the disks are full
//	journal_expiry.go   the end of a journal
//	journal_query.go    what clients read
//	journal_rights.go   what a token with patterns sees of that
//
// A journal follows three events: journalReport, journalStored and journalDropped. No rule of tasks
// reads it. It stays on disk, so it needs no memory, and a replica that restarts has nothing to load.

// The records of journals. A key continues with the journalID, unless the comment names another end.
const (
	journalHeadPrefix    = "Jh/" // + serial of the loop
	journalOutputPrefix  = "Jo/" // + number of the entry
	journalWarningPrefix = "Jw/"
	journalValuePrefix   = "Jv/" // + round
	journalFilesPrefix   = "Jf/" // + number of the bundle
	journalNamesPrefix   = "Jn/" // + hash of names, namespace: the number of the newest such bundle
	journalExpiryPrefix  = "Jx/"
)

// journalID identifies a journal. A loop that continues after its journal has expired begins another
// one, while the records of the first may still wait for their removal.
type journalID struct {
	serial     uint64 // of the loop
	firstRound uint64
}

func (id journalID) key(prefix string) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(prefix), id.serial), id.firstRound))
}

func (id journalID) numberedKey(prefix string, n uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(id.key(prefix)), n))
}

// numberInKey is the opposite of numberedKey.
func numberInKey(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

func journalHeadKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(journalHeadPrefix), serial))
}

// journalStore holds the journals of all loops.
type journalStore struct {
	rec      Records
	files    *fileStore
	expiring []journalExpiry // in the order of compareExpiries
}

// journal is a copy of a journal's head. Whoever changes it must call save.
type journal struct {
	rec   Records
	files *fileStore
	journalID
	until int64 // log time at which it expires; 0 while the loop is open

	// The entries from firstEntry up to nextEntry exist.
	firstEntry, nextEntry, outputBytes uint64

	value, storedValue roundValue // the newest of all rounds, and of the stored rounds
	stride             uint64     // rounds from one point of the series to the next

	// The bundles from firstPending up to nextBundle belong to rounds that are not stored yet.
	firstPending, nextBundle uint64
	bundles, fileBytes       uint64 // totals of the stored rounds
	lostBundles              uint64 // 1 + the number of the newest bundle that the limit has removed
	lostRound                uint64 // files of the rounds up to this one can be missing

	// These fields are zero below the level yieldingFiles.
	loop         string // its ID
	received     uint64 // a client has received the bundles below this number
	gaveWay      uint64 // 1 + the number of the newest bundle that has given way
	gaveWayRound uint64 // the round of that bundle
}

// numbers returns the numeric fields in the order of the record.
func (j *journal) numbers() []*uint64 {
	return []*uint64{&j.firstRound, &j.firstEntry, &j.nextEntry, &j.outputBytes, &j.value.round, &j.storedValue.round, &j.stride,
		&j.firstPending, &j.nextBundle, &j.bundles, &j.fileBytes, &j.lostBundles, &j.lostRound}
}

func (j *journal) save() {
	b := wire.AppendInt(append(make([]byte, 0, 64), recordVersion), j.until)
	for _, n := range j.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendString(wire.AppendString(b, j.value.text), j.storedValue.text)
	if j.loop != "" { // only from level 11 on
		b = wire.AppendString(wire.AppendString(wire.AppendString(b, j.value.scope), j.storedValue.scope), j.loop)
		b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, j.received), j.gaveWay), j.gaveWayRound)
	}
	j.rec.Put(journalHeadKey(j.serial), b)
}

// find returns the journal of a loop, or nil.
func (l *journalStore) find(serial uint64) *journal {
	b := l.rec.Get(journalHeadKey(serial))
	if b == nil {
		return nil
	}
	return l.decode(serial, b)
}

// all returns the journals of all loops. maxOpenLoops and maxClosedJournals limit their number.
func (l *journalStore) all() (list []*journal) {
	l.rec.Scan(journalHeadPrefix, "", func(key string, b []byte) bool {
		list = append(list, l.decode(numberInKey(key), b))
		return true
	})
	return list
}

func (l *journalStore) decode(serial uint64, b []byte) *journal {
	j := &journal{rec: l.rec, files: l.files, journalID: journalID{serial: serial}}
	readJournalRecord(b, func(r *wire.Reader) {
		j.until = r.Int()
		for _, n := range j.numbers() {
			*n = r.Uint()
		}
		j.value.text, j.storedValue.text = r.String(), r.String()
		if len(r.Rest()) > 0 {
			j.value.scope, j.storedValue.scope, j.loop = r.String(), r.String(), r.String()
			j.received, j.gaveWay, j.gaveWayRound = r.Uint(), r.Uint(), r.Uint()
		}
	})
	return j
}

// readJournalRecord lets a function read the fields of a record. It panics if the record is damaged.
func readJournalRecord(b []byte, read func(*wire.Reader)) {
	r := wire.NewReader(b)
	if r.Byte() != recordVersion {
		panic("scheduler: a record of a loop's journal has an unknown format")
	}
	read(r)
	if err := r.Done(); err != nil {
		panic("scheduler: record of a loop's journal: " + err.Error())
	}
}

// of returns the journal of an open loop, which begins with the current round if there is none.
func (l *journalStore) of(x *stepRecord, level uint64) *journal {
	j := l.find(x.serial)
	if j == nil {
		first := max(x.round, 1)
		j = &journal{rec: l.rec, files: l.files, journalID: journalID{x.serial, first}, stride: strideFor(first), lostRound: first - 1}
	}
	if level >= yieldingFiles {
		j.loop = x.id
	}
	return j
}

// journalReport records the accepted report of a task, if the task belongs to a loop. An attempt
// that the worker has given back leaves nothing.
func (l *stepStore) journalReport(t *TaskRecord, c *Complete, at moment) {
	x := l.of(t)
	hasEnded := c.Status == Success || c.Status == Failure || c.Status == Permanent || c.Status == Stopped
	if x == nil || !x.isLoop() || !hasEnded || at.level < loopJournals {
		return
	}
	o := readOutcome(c.Outcome)
	if x.reportsSprint(t) { // the texts of the round come in notes
		l.journalNotes(x, x.unheardNotes(t, c), at.level)
		o = outcomeParts{value: o.value, fileNames: o.fileNames}
	}
	isSuccessfulPart := c.Status == Success && t.isPart()
	hasValue := isSuccessfulPart && len(o.value) > 0 && t.Namespace == x.group[0]
	keepsFiles := t.isPart() || (at.level >= lentToMessages && x.has(t.Namespace))
	hasFiles := c.Status == Success && keepsFiles && c.Files != nil
	if !hasValue && !hasFiles && !o.hasText() {
		return
	}
	j := l.journals.of(x, at.level)
	if o.hasText() {
		from := JournalEntry{Round: x.round, Scope: t.Scope()}
		j.addOutput(from, &o)
		j.addWarnings(o.warnings(from, t.isPart()))
	}
	if hasValue {
		j.addValue(x.round, o.value, t.scopeOfValue(at.level))
	}
	if hasFiles {
		b := &JournalBundle{Round: x.round, Namespace: t.Namespace, Files: *c.Files, loop: x.id, names: string(o.fileNames)}
		if at.level >= yieldingFiles {
			b.created = at.now
		}
		j.addBundle(b, c.hasDefaultFiles(at.level))
	}
	j.save()
}

// journalStored records that the rounds of a loop up to the given one are stored. Their files count
// from now on.
func (l *stepStore) journalStored(x *stepRecord, round, level uint64) {
	if level < loopJournals {
		return
	}
	j := l.journals.of(x, level)
	if j.value.round <= round {
		j.storedValue = j.value
	}
	j.storeBundles(round)
	j.save()
}

// journalDropped records that the rounds after the stored one were dropped, and will repeat. It
// forgets their values, files and warnings. Their output stays, and is followed by a note.
func (l *stepStore) journalDropped(x *stepRecord, stored, level uint64) {
	if level < loopJournals {
		return
	}
	j := l.journals.of(x, level)
	j.dropValues(stored)
	j.dropPendingBundles()
	j.dropWarnings(stored)
	j.addEntry(JournalEntry{Round: stored, Kind: entryDropped})
	j.save()
}
