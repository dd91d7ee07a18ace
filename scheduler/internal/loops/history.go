package loops

import (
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
// on disk, so it needs no memory, and a replica that restarts loads only the expiries. This file
// has these events, and the head record with the counters. The other history_*.go files have the
// content, the queries and the expiry.

// History is a copy of the head record of a loop's history. Whoever changes it must call Save.
type History struct {
	records record.Records
	Files   *blobs.FileStore
	historyID
	expiresAt int64 // log time at which it expires; 0 while the loop is open

	// The output has the entries from firstEntry up to nextEntry, with a size of outputBytes.
	firstEntry, nextEntry, outputBytes uint64

	Value, storedValue roundValue // the newest value of all rounds, and of the stored rounds
	stride             uint64     // rounds between two earlier values that the history keeps

	// A bundle has the files that one task has created. The bundles from firstPending up to
	// nextBundle belong to rounds that are not stored yet.
	firstPending, nextBundle uint64
	storedBundles, FileBytes uint64 // number and size of the bundles of the stored rounds
	lostBelow                uint64 // the limits have removed the bundles below this number
	lostRound                uint64 // files of the rounds up to this one can be missing

	// These fields are zero below the level YieldingFiles.
	Loop         string // the ID of the loop
	received     uint64 // a client has received the bundles below this number
	gaveWay      uint64 // the bundles below this number were removed because of full disks
	gaveWayRound uint64 // the round of the newest such bundle
}

// Histories holds the histories of all loops.
type Histories struct {
	records  record.Records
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
func (s *Store) AddToHistory(task *record.Task, report *record.Complete, at record.Moment) {
	step := s.StepOf(task)
	status := report.Status
	hasEnded := status == record.Success || status == record.Failure || status == record.Permanent || status == record.Stopped
	if step == nil || !step.IsLoop() || !hasEnded || at.Level < since.LoopHistories {
		return
	}
	outcome := record.ReadOutcome(report.Outcome)
	if step.ReportsFastPath(task) {
		// The texts of that round come with its single calls, so those of the part would count
		// twice.
		s.addCallOutputs(step, step.unheardCallOutputs(task, report), at.Level)
		outcome = record.OutcomeParts{Value: outcome.Value, FileNames: outcome.FileNames}
	}
	isSuccessfulPart := status == record.Success && task.IsPart()
	hasValue := isSuccessfulPart && len(outcome.Value) > 0 && task.Namespace == step.Group[0]
	keepsFiles := task.IsPart() || (at.Level >= since.LentToMessages && step.Has(task.Namespace))
	hasFiles := status == record.Success && keepsFiles && report.Files != nil
	if !hasValue && !hasFiles && !outcome.HasText() {
		return
	}
	history := s.Histories.Ensure(step, at.Level)
	if outcome.HasText() {
		origin := record.LoopHistoryEntry{Round: step.Round, Scope: task.Scope()}
		history.addOutput(origin, &outcome)
		history.addWarnings(outcome.Warnings(origin, task.IsPart()))
	}
	if hasValue {
		history.AddValue(step.Round, outcome.Value, task.ScopeOfValue(at.Level))
	}
	if hasFiles {
		bundle := &record.LoopHistoryBundle{
			Round: step.Round, Namespace: task.Namespace, Loop: step.ID,
			Files: *report.Files, Names: string(outcome.FileNames),
		}
		if at.Level >= since.YieldingFiles {
			bundle.Created = at.Now
		}
		history.AddBundle(bundle, report.HasDefaultFiles(at.Level))
	}
	history.Save()
}

// addCallOutputs is like AddToHistory for the calls of a fast-path run.
func (s *Store) addCallOutputs(step *Step, outputs []record.FastPathOutput, level uint64) {
	if len(outputs) == 0 {
		return
	}
	history := s.Histories.Ensure(step, level)
	valueScope := string(step.scopeOfFirstPart().AppendKey(nil))
	for _, call := range outputs {
		outcome := record.ReadOutcome(call.Outcome)
		if outcome.HasText() {
			origin := record.LoopHistoryEntry{Round: call.Round, Scope: step.scopeOfCall(call.Position, call.IsPart)}
			history.addOutput(origin, &outcome)
			history.addWarnings(outcome.Warnings(origin, call.IsPart))
		}
		if call.IsPart && call.Position == 0 && len(outcome.Value) > 0 {
			history.AddValue(call.Round, outcome.Value, valueScope)
		}
	}
	history.Save()
}

// scopeOfCall returns the scope that a call of a fast-path run would have as a task. A scope
// decides which tokens see an entry.
func (s *Step) scopeOfCall(position uint64, isPart bool) record.Scope {
	return record.ScopeOf(s.By, record.Run, s.Group[position], s.CallOptions(isPart))
}

// scopeOfFirstPart returns the scope of the parts in the first member.
func (s *Step) scopeOfFirstPart() record.Scope {
	return record.ScopeOf(s.By, record.Run, s.Group[0], s.CallOptions(true))
}

// unheardCallOutputs returns the outputs of the last superstep's calls, which a part reports in
// Complete.Notes. It returns nil if the leader has already passed on the outputs of that worker
// with AdvanceFastPath.
func (s *Step) unheardCallOutputs(task *record.Task, report *record.Complete) (outputs []record.FastPathOutput) {
	run := &s.StoreInterval.FastPath
	if !slices.Contains(run.unheardWorkers, task.Worker) {
		return nil
	}
	for _, outcome := range report.Notes {
		isPart := run.lastSuperstep == 0
		outputs = append(outputs, record.FastPathOutput{Round: s.Round, Position: task.Link().Sender, IsPart: isPart, Outcome: outcome})
	}
	return outputs
}

// addNotice adds a warning from farm itself to the history of a loop.
func (s *Store) addNotice(step *Step, text string, level uint64) {
	history := s.Histories.Ensure(step, level)
	history.addWarnings([]record.LoopHistoryEntry{{Round: step.Round, Kind: record.EntryNotice, Text: text, Scope: step.scopeOfFirstPart()}})
	history.Save()
}

// CommitHistory records that the rounds of a loop up to the given one are stored. Clients can read
// their files from now on.
func (s *Store) CommitHistory(step *Step, round, level uint64) {
	if level < since.LoopHistories {
		return
	}
	history := s.Histories.Ensure(step, level)
	if history.Value.round <= round {
		history.storedValue = history.Value
	}
	history.StoreBundles(round)
	history.Save()
}

// RollBackHistory records that the rounds after the stored one were dropped, and will repeat. It
// forgets their values, files and warnings. Their output stays, and is followed by an entry that
// says so.
func (s *Store) RollBackHistory(step *Step, storedRound, level uint64) {
	if level < since.LoopHistories {
		return
	}
	history := s.Histories.Ensure(step, level)
	history.dropValues(storedRound)
	history.dropPendingBundles()
	history.dropWarnings(storedRound)
	history.addEntry(record.LoopHistoryEntry{Round: storedRound, Kind: record.EntryDropped})
	history.Save()
}

// Ensure returns the loop history of an open loop, which begins with the current round if there is
// none.
func (hs *Histories) Ensure(step *Step, level uint64) *History {
	history := hs.Find(step.Serial)
	if history == nil {
		first := max(step.Round, 1)
		history = &History{
			records:   hs.records,
			Files:     hs.files,
			historyID: historyID{Serial: step.Serial, firstRound: first},
			stride:    strideFor(first),
			lostRound: first - 1,
		}
	}
	if level >= since.YieldingFiles {
		history.Loop = step.ID
	}
	return history
}

// Find returns the history of a loop, or nil.
func (hs *Histories) Find(serial uint64) *History {
	b := hs.records.Get(historyHeadKey(serial))
	if b == nil {
		return nil
	}
	return hs.decode(serial, b)
}

// OfStep returns the loop history of any step, or nil.
func (hs *Histories) OfStep(step *Step) *History {
	if !step.IsLoop() {
		return nil
	}
	return hs.Find(step.Serial)
}

// All returns the loop histories of all loops. MaxOpenLoops and maxClosedLoopHistories limit their
// number.
func (hs *Histories) All() (list []*History) {
	hs.records.Scan(historyHeadPrefix, "", func(key string, b []byte) bool {
		list = append(list, hs.decode(numberInKey(key), b))
		return true
	})
	return list
}

// Save writes the head record.
func (h *History) Save() {
	b := wire.AppendInt(append(make([]byte, 0, 64), record.RecordVersion), h.expiresAt)
	for _, n := range h.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendString(b, h.Value.text)
	b = wire.AppendString(b, h.storedValue.text)
	if h.Loop != "" { // only from the level YieldingFiles on
		b = wire.AppendString(b, h.Value.Scope)
		b = wire.AppendString(b, h.storedValue.Scope)
		b = wire.AppendString(b, h.Loop)
		b = wire.AppendUint(b, h.received)
		b = wire.AppendUint(b, h.gaveWay)
		b = wire.AppendUint(b, h.gaveWayRound)
	}
	h.records.Put(historyHeadKey(h.Serial), b)
}

// numbers returns the numeric fields in the order of the record.
func (h *History) numbers() []*uint64 {
	return []*uint64{&h.firstRound, &h.firstEntry, &h.nextEntry, &h.outputBytes, &h.Value.round, &h.storedValue.round, &h.stride,
		&h.firstPending, &h.nextBundle, &h.storedBundles, &h.FileBytes, &h.lostBelow, &h.lostRound}
}

func (hs *Histories) decode(serial uint64, b []byte) *History {
	history := &History{records: hs.records, Files: hs.files, historyID: historyID{Serial: serial}}
	readHistoryRecord(b, func(r *wire.Reader) {
		history.expiresAt = r.Int()
		for _, n := range history.numbers() {
			*n = r.Uint()
		}
		history.Value.text, history.storedValue.text = r.String(), r.String()
		if len(r.Rest()) > 0 {
			history.Value.Scope, history.storedValue.Scope, history.Loop = r.String(), r.String(), r.String()
			history.received, history.gaveWay, history.gaveWayRound = r.Uint(), r.Uint(), r.Uint()
		}
	})
	return history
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

// key returns the prefix followed by the encoded historyID.
func (id historyID) key(prefix string) string {
	key := binary.BigEndian.AppendUint64([]byte(prefix), id.Serial)
	return string(binary.BigEndian.AppendUint64(key, id.firstRound))
}

func (id historyID) numberedKey(prefix string, n uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(id.key(prefix)), n))
}

// numberInKey returns the number in the last eight bytes of a result of numberedKey or
// historyHeadKey.
func numberInKey(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

func historyHeadKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(historyHeadPrefix), serial))
}
