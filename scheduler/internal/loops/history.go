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

// The tasks of a loop vanish with their round. From the level LoopHistories on, the history of the
// loop keeps what its user wants to see, each within a limit: the end of the output, the first
// warnings, the values of the first member's parts, and the created files.
//
// A history follows three events: AddToHistory for each report, CommitHistory when rounds are
// stored, and RollBackHistory when a store interval is dropped. No rule of tasks reads it. It stays
// on disk, so it needs no memory, and a replica that restarts loads only the expiries.

// History is a copy of the head record of a loop's history. Whoever changes it must call Save.
type History struct {
	rec   record.Records
	Files *blobs.FileStore
	historyID
	until int64 // log time at which it expires; 0 while the loop is open

	// The entries from firstEntry up to nextEntry exist.
	firstEntry, nextEntry, outputBytes uint64

	Value, storedValue roundValue // the newest of all rounds, and of the stored rounds
	stride             uint64     // rounds from one point of the series to the next

	// A bundle has the files that one task has created. The bundles from firstPending up to
	// nextBundle belong to rounds that are not stored yet.
	firstPending, nextBundle uint64
	bundles, FileBytes       uint64 // totals of the stored rounds
	lostBundles              uint64 // 1 + the number of the newest bundle that the limit has removed
	lostRound                uint64 // files of the rounds up to this one can be missing

	// These fields are zero below the level YieldingFiles.
	Loop         string // its ID
	received     uint64 // a client has received the bundles below this number
	gaveWay      uint64 // 1 + the number of the newest bundle removed because of full disks
	gaveWayRound uint64 // the round of that bundle
}

// Histories holds the histories of all loops.
type Histories struct {
	rec      record.Records
	files    *blobs.FileStore
	expiring []historyExpiry // in the order of compareExpiries
}

// historyID identifies a loop history. A loop that continues after its history has expired
// begins another one, while the records of the first may still wait for their removal.
type historyID struct {
	Serial     uint64 // of the loop
	firstRound uint64
}

// The records of loop histories. A key continues with the historyID, unless the comment names
// another end.
const (
	historyHeadPrefix    = "Jh/" // + serial of the loop
	historyOutputPrefix  = "Jo/" // + number of the entry
	historyWarningPrefix = "Jw/"
	historyValuePrefix   = "Jv/" // + round
	HistoryFilesPrefix   = "Jf/" // + number of the bundle
	historyNamesPrefix   = "Jn/" // + hash of names, namespace: the number of the newest such bundle
	historyExpiryPrefix  = "Jx/"
)

// AddToHistory records the accepted report of a task, if the task belongs to a loop. An
// attempt that the worker has given back leaves nothing.
func (l *Store) AddToHistory(t *record.Task, c *record.Complete, at record.Moment) {
	x := l.StepOf(t)
	hasEnded := c.Status == record.Success || c.Status == record.Failure || c.Status == record.Permanent || c.Status == record.Stopped
	if x == nil || !x.IsLoop() || !hasEnded || at.Level < since.LoopHistories {
		return
	}
	o := record.ReadOutcome(c.Outcome)
	if x.ReportsFastPath(t) { // the texts of the round come as call outputs
		l.addCallOutputs(x, x.unheardCallOutputs(t, c), at.Level)
		o = record.OutcomeParts{Value: o.Value, FileNames: o.FileNames}
	}
	isSuccessfulPart := c.Status == record.Success && t.IsPart()
	hasValue := isSuccessfulPart && len(o.Value) > 0 && t.Namespace == x.Group[0]
	keepsFiles := t.IsPart() || (at.Level >= since.LentToMessages && x.Has(t.Namespace))
	hasFiles := c.Status == record.Success && keepsFiles && c.Files != nil
	if !hasValue && !hasFiles && !o.HasText() {
		return
	}
	j := l.Histories.Ensure(x, at.Level)
	if o.HasText() {
		from := record.LoopHistoryEntry{Round: x.Round, Scope: t.Scope()}
		j.addOutput(from, &o)
		j.addWarnings(o.Warnings(from, t.IsPart()))
	}
	if hasValue {
		j.AddValue(x.Round, o.Value, t.ScopeOfValue(at.Level))
	}
	if hasFiles {
		b := &record.LoopHistoryBundle{Round: x.Round, Namespace: t.Namespace, Files: *c.Files, Loop: x.ID, Names: string(o.FileNames)}
		if at.Level >= since.YieldingFiles {
			b.Created = at.Now
		}
		j.AddBundle(b, c.HasDefaultFiles(at.Level))
	}
	j.Save()
}

// addCallOutputs is like AddToHistory for the calls of a fast-path run.
func (l *Store) addCallOutputs(x *Step, outputs []record.FastPathOutput, level uint64) {
	if len(outputs) == 0 {
		return
	}
	j := l.Histories.Ensure(x, level)
	valueScope := string(x.scopeOfCall(0, true).AppendKey(nil))
	for _, n := range outputs {
		o := record.ReadOutcome(n.Outcome)
		if o.HasText() {
			from := record.LoopHistoryEntry{Round: n.Round, Scope: x.scopeOfCall(n.Position, n.IsPart)}
			j.addOutput(from, &o)
			j.addWarnings(o.Warnings(from, n.IsPart))
		}
		if n.IsPart && n.Position == 0 && len(o.Value) > 0 {
			j.AddValue(n.Round, o.Value, valueScope)
		}
	}
	j.Save()
}

// scopeOfCall returns the scope that a call of a fast-path run would have as a task.
func (x *Step) scopeOfCall(position uint64, isPart bool) record.Scope {
	return record.ScopeOf(x.By, record.Run, x.Group[position], x.CallOptions(isPart))
}

// unheardCallOutputs returns the outputs of the last superstep's calls, which a part reports in
// Complete.Notes. It returns nil if the leader has already passed on the outputs of that worker
// with AdvanceFastPath.
func (x *Step) unheardCallOutputs(t *record.Task, c *record.Complete) (outputs []record.FastPathOutput) {
	p := &x.StoreInterval.FastPath
	if !slices.Contains(p.unheard, t.Worker) {
		return nil
	}
	for _, outcome := range c.Notes {
		outputs = append(outputs, record.FastPathOutput{Round: x.Round, Position: t.Link().Sender, IsPart: p.superstep == 0, Outcome: outcome})
	}
	return outputs
}

// addNotice adds a warning from farm itself to the history of a loop.
func (l *Store) addNotice(x *Step, text string, level uint64) {
	j := l.Histories.Ensure(x, level)
	j.addWarnings([]record.LoopHistoryEntry{{Round: x.Round, Kind: record.EntryNotice, Text: text, Scope: x.scopeOfCall(0, true)}})
	j.Save()
}

// CommitHistory records that the rounds of a loop up to the given one are stored. Their files
// count from now on.
func (l *Store) CommitHistory(x *Step, round, level uint64) {
	if level < since.LoopHistories {
		return
	}
	j := l.Histories.Ensure(x, level)
	if j.Value.round <= round {
		j.storedValue = j.Value
	}
	j.StoreBundles(round)
	j.Save()
}

// RollBackHistory records that the rounds after the stored one were dropped, and will repeat. It
// forgets their values, files and warnings. Their output stays, and is followed by an entry that
// says so.
func (l *Store) RollBackHistory(x *Step, stored, level uint64) {
	if level < since.LoopHistories {
		return
	}
	j := l.Histories.Ensure(x, level)
	j.dropValues(stored)
	j.dropPendingBundles()
	j.dropWarnings(stored)
	j.addEntry(record.LoopHistoryEntry{Round: stored, Kind: record.EntryDropped})
	j.Save()
}

// Ensure returns the loop history of an open loop, which begins with the current round if there is
// none.
func (l *Histories) Ensure(x *Step, level uint64) *History {
	j := l.Find(x.Serial)
	if j == nil {
		first := max(x.Round, 1)
		j = &History{rec: l.rec, Files: l.files, historyID: historyID{x.Serial, first}, stride: strideFor(first), lostRound: first - 1}
	}
	if level >= since.YieldingFiles {
		j.Loop = x.ID
	}
	return j
}

// Find returns the history of a loop, or nil.
func (l *Histories) Find(serial uint64) *History {
	b := l.rec.Get(historyHeadKey(serial))
	if b == nil {
		return nil
	}
	return l.decode(serial, b)
}

// OfStep returns the loop history of any step, or nil.
func (l *Histories) OfStep(x *Step) *History {
	if !x.IsLoop() {
		return nil
	}
	return l.Find(x.Serial)
}

// All returns the loop histories of all loops. MaxOpenLoops and maxClosedLoopHistories limit their
// number.
func (l *Histories) All() (list []*History) {
	l.rec.Scan(historyHeadPrefix, "", func(key string, b []byte) bool {
		list = append(list, l.decode(numberInKey(key), b))
		return true
	})
	return list
}

// Save writes the head record.
func (j *History) Save() {
	b := wire.AppendInt(append(make([]byte, 0, 64), record.RecordVersion), j.until)
	for _, n := range j.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendString(wire.AppendString(b, j.Value.text), j.storedValue.text)
	if j.Loop != "" { // only from level 11 on
		b = wire.AppendString(wire.AppendString(wire.AppendString(b, j.Value.Scope), j.storedValue.Scope), j.Loop)
		b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, j.received), j.gaveWay), j.gaveWayRound)
	}
	j.rec.Put(historyHeadKey(j.Serial), b)
}

// numbers returns the numeric fields in the order of the record.
func (j *History) numbers() []*uint64 {
	return []*uint64{&j.firstRound, &j.firstEntry, &j.nextEntry, &j.outputBytes, &j.Value.round, &j.storedValue.round, &j.stride,
		&j.firstPending, &j.nextBundle, &j.bundles, &j.FileBytes, &j.lostBundles, &j.lostRound}
}

func (l *Histories) decode(serial uint64, b []byte) *History {
	j := &History{rec: l.rec, Files: l.files, historyID: historyID{Serial: serial}}
	readHistoryRecord(b, func(r *wire.Reader) {
		j.until = r.Int()
		for _, n := range j.numbers() {
			*n = r.Uint()
		}
		j.Value.text, j.storedValue.text = r.String(), r.String()
		if len(r.Rest()) > 0 {
			j.Value.Scope, j.storedValue.Scope, j.Loop = r.String(), r.String(), r.String()
			j.received, j.gaveWay, j.gaveWayRound = r.Uint(), r.Uint(), r.Uint()
		}
	})
	return j
}

// readHistoryRecord lets a function read the fields of a record. It panics if the record is
// damaged.
func readHistoryRecord(b []byte, read func(*wire.Reader)) {
	r := wire.NewReader(b)
	if r.Byte() != record.RecordVersion {
		panic("scheduler: a record of a loop's journal has an unknown format")
	}
	read(r)
	if err := r.Done(); err != nil {
		panic("scheduler: record of a loop's journal: " + err.Error())
	}
}

func (id historyID) key(prefix string) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(prefix), id.Serial), id.firstRound))
}

func (id historyID) numberedKey(prefix string, n uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(id.key(prefix)), n))
}

// numberInKey is the opposite of numberedKey.
func numberInKey(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

func historyHeadKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(historyHeadPrefix), serial))
}

// The record of a closed loop stays for a year or more. Its history can hold gigabytes, and so
// stays only as long as the loop's last parts. Its records are then removed in portions.

// historyExpiry is the loop history of a closed or removed loop.
type historyExpiry struct {
	until int64 // log time
	historyID
}

// Limits of the expiry of loop histories.
const (
	maxClosedLoopHistories = 4096 // beyond it, the loop history with the earliest expiry is removed at once
	SweptRecords           = 1024 // in one log entry
)

// close lets the loop history of a step expire, if the step has one.
func (l *Histories) close(x *Step, now int64) {
	if j := l.OfStep(x); j != nil {
		j.until = now + cmp.Or(x.Task.Options.Keep, record.Retention)
		j.Save()
		l.addExpiry(historyExpiry{j.until, j.historyID})
	}
}

// reopen is the opposite of close.
func (l *Histories) reopen(x *Step) {
	if j := l.OfStep(x); j != nil {
		l.removeExpiry(historyExpiry{j.until, j.historyID})
		j.until = 0
		j.Save()
	}
}

// remove lets the loop history of an open step expire at once.
func (l *Histories) remove(x *Step) {
	if j := l.OfStep(x); j != nil {
		l.rec.Delete(historyHeadKey(j.Serial))
		l.addExpiry(historyExpiry{x.Active, j.historyID})
	}
}

// NextExpiry returns the log time from which Sweep has work, or 0.
func (l *Histories) NextExpiry(now int64) int64 {
	switch {
	case len(l.expiring) == 0:
		return 0
	case len(l.expiring) > maxClosedLoopHistories:
		// The time 0 would mean that there is no work.
		return max(now, 1)
	}
	return max(l.expiring[0].until, now, 1)
}

// Sweep removes a portion of the records of expired loop histories.
func (l *Histories) Sweep(now int64) {
	for budget := SweptRecords; budget > 0 && len(l.expiring) > 0 && l.NextExpiry(now) <= now; budget-- {
		e := l.expiring[0]
		if j := l.Find(e.Serial); j != nil && j.historyID == e.historyID {
			l.rec.Delete(historyHeadKey(e.Serial)) // first, so that nobody sees a part of the loop history
		}
		for _, prefix := range sweptPrefixes {
			budget -= l.sweepPart(e.historyID, prefix, budget)
		}
		if budget > 0 {
			l.removeExpiry(e)
		}
	}
}

// sweptPrefixes begin the keys of the records that are swept.
var sweptPrefixes = []string{HistoryFilesPrefix, historyNamesPrefix, historyOutputPrefix, historyValuePrefix, historyWarningPrefix}

// sweepPart removes at most limit records, and returns their number.
func (l *Histories) sweepPart(id historyID, prefix string, limit int) int {
	var keys []string
	l.rec.Scan(id.key(prefix), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < limit
	})
	keys = keys[:min(len(keys), limit)]
	for _, key := range keys {
		if prefix == HistoryFilesPrefix {
			// With the time 0, the files leave no spare.
			l.files.Release(&ReadBundleRecord(l.rec.Get(key)).Files, 0)
		}
		l.rec.Delete(key)
	}
	return len(keys)
}

func (l *Histories) addExpiry(e historyExpiry) {
	l.insertExpiry(e)
	b := wire.AppendInt([]byte{record.RecordVersion}, e.until)
	l.rec.Put(e.key(historyExpiryPrefix), wire.AppendUint(wire.AppendUint(b, e.Serial), e.firstRound))
}

func (l *Histories) insertExpiry(e historyExpiry) {
	at, _ := slices.BinarySearchFunc(l.expiring, e, compareExpiries)
	l.expiring = slices.Insert(l.expiring, at, e)
}

func (l *Histories) removeExpiry(e historyExpiry) {
	at, _ := slices.BinarySearchFunc(l.expiring, e, compareExpiries)
	l.expiring = slices.Delete(l.expiring, at, at+1)
	l.rec.Delete(e.key(historyExpiryPrefix))
}

func (l *Histories) loadExpiry(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a journal", Got: v, Want: record.RecordVersion}
	}
	l.insertExpiry(historyExpiry{r.Int(), historyID{r.Uint(), r.Uint()}})
	return r.Done()
}

func compareExpiries(a, b historyExpiry) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.Serial, b.Serial), cmp.Compare(a.firstRound, b.firstRound))
}
