package loops

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// The output of a loop is a list of numbered entries, of which the oldest go when the list is too
// large. Its warnings are one record, which keeps the first few of each kind.

// addOutput adds the standard output and standard error of a task as entries. from has the round
// and the scope for these entries.
func (j *History) addOutput(from record.LoopHistoryEntry, o *record.OutcomeParts) {
	add := func(kind string, text []byte) {
		from.Kind, from.Text = kind, string(text)
		j.addEntry(from)
	}
	if len(o.Stdout) > 0 {
		add(record.EntryStdout, o.Stdout)
	}
	if len(o.Stderr) > 0 {
		add(record.EntryStderr, o.Stderr)
	}
	if o.StdoutCut || o.StderrCut {
		add(record.EntryCut, nil)
	}
}

func (j *History) addEntry(e record.LoopHistoryEntry) {
	b := e.Append([]byte{record.RecordVersion})
	j.rec.Put(j.numberedKey(historyOutputPrefix, j.nextEntry), b)
	j.nextEntry++
	j.outputBytes += uint64(len(b)) + record.EntryOverhead
	for j.outputBytes > record.MaxLoopHistoryOutput {
		oldest := j.numberedKey(historyOutputPrefix, j.firstEntry)
		j.outputBytes -= uint64(len(j.rec.Get(oldest))) + record.EntryOverhead
		j.rec.Delete(oldest)
		j.firstEntry++
	}
}

// addWarnings keeps the first occurrence of each warning, because most of them repeat in every
// round. Each kind has its own limit, so the warnings that the code prints displace none of farm's.
func (j *History) addWarnings(added []record.LoopHistoryEntry) {
	if len(added) == 0 {
		return
	}
	list := j.Warnings()
	before := len(list)
	for _, w := range added {
		if !slices.ContainsFunc(list, w.Repeats) && CountKind(list, w.Kind) == record.MaxWarningsOfKind {
			w = record.LoopHistoryEntry{Round: w.Round, Kind: record.EntryMoreWarnings}
		}
		if !slices.ContainsFunc(list, w.Repeats) {
			list = append(list, w)
		}
	}
	if len(list) > before {
		j.setWarnings(list)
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
func (j *History) Warnings() (list []record.LoopHistoryEntry) {
	b := j.rec.Get(j.key(historyWarningPrefix))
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

func (j *History) setWarnings(list []record.LoopHistoryEntry) {
	if len(list) == 0 {
		j.rec.Delete(j.key(historyWarningPrefix))
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(list)))
	for i := range list {
		b = list[i].Append(b)
	}
	j.rec.Put(j.key(historyWarningPrefix), b)
}

func (j *History) dropWarnings(stored uint64) {
	j.setWarnings(slices.DeleteFunc(j.Warnings(), func(w record.LoopHistoryEntry) bool { return w.Round > stored }))
}

func readHistoryEntry(r *wire.Reader) record.LoopHistoryEntry {
	return record.LoopHistoryEntry{Round: r.Uint(), Kind: r.String(), Text: r.String(), Scope: readScopeKey(r)}
}

// readScopeKey is the opposite of Scope.AppendKey.
func readScopeKey(r *wire.Reader) record.Scope {
	return record.Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: record.ReadStrings(r), Imports: record.ReadStrings(r)}
}

// A loop history keeps the newest value of the first namespace's part, and a series of earlier
// values that are numbers. The series has the rounds 1, 1+stride, 1+2*stride and so on. When it
// would exceed MaxPoints, the stride doubles, and every second point goes. So after 1,000 rounds it
// has all rounds, and after a million every 1,024th.

// roundValue is the value of a part. The round is 0 if there is none.
type roundValue struct {
	round uint64
	text  string
	Scope string // of the part, from Scope.AppendKey; empty below the level ScopedValues
}

// Limits of the values in a history.
const (
	MaxPoints      = 1000
	maxValueBytes  = 100 // of the newest value; a longer one is cut
	maxNumberBytes = 32
)

// AddValue records a value, which is not empty.
func (j *History) AddValue(round uint64, value []byte, scope string) {
	// Each doubling of the stride deletes every second point.
	for ; j.stride < strideFor(round); j.stride *= 2 {
		for i := uint64(1); i < MaxPoints; i += 2 {
			j.rec.Delete(j.numberedKey(historyValuePrefix, 1+i*j.stride))
		}
	}
	j.Value = roundValue{round: round, text: record.ClipText(value, maxValueBytes), Scope: scope}
	if j.hasPointFor(round) && isNumber(value) {
		j.rec.Put(j.numberedKey(historyValuePrefix, round), j.Value.pointRecord())
	}
}

// strideFor returns the smallest stride whose series reaches a round.
func strideFor(round uint64) uint64 {
	stride := uint64(1)
	for round > MaxPoints*stride {
		stride *= 2
	}
	return stride
}

func (j *History) hasPointFor(round uint64) bool { return (round-1)%j.stride == 0 }

// isNumber reports whether a value in JSON is a short number. The text "-Inf" is none.
func isNumber(value []byte) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	hasStart := value[0] == '-' || isDigit(value[0])
	return hasStart && isDigit(value[len(value)-1]) && len(value) <= maxNumberBytes
}

// dropValues forgets the values after the stored round.
func (j *History) dropValues(stored uint64) {
	// This is the number of points among the rounds 1 to stored.
	pointsKept := (stored + j.stride - 1) / j.stride
	for round := 1 + pointsKept*j.stride; round <= j.Value.round; round += j.stride {
		j.rec.Delete(j.numberedKey(historyValuePrefix, round))
	}
	j.Value = j.storedValue
}

// series returns the points, and then the newest value if that is a further number.
func (j *History) series() (list []roundValue) {
	j.rec.Scan(j.key(historyValuePrefix), "", func(key string, record []byte) bool {
		list = append(list, readPoint(key, record))
		return true
	})
	if newest := j.Value; newest.round > 0 && !j.hasPointFor(newest.round) && isNumber([]byte(newest.text)) {
		list = append(list, newest)
	}
	return list
}

// scopedPointVersion is the format of a point with a scope.
const scopedPointVersion = 2

func (v roundValue) pointRecord() []byte {
	if v.Scope == "" {
		return append([]byte{record.RecordVersion}, v.text...)
	}
	return append(wire.AppendString([]byte{scopedPointVersion}, v.Scope), v.text...)
}

func readPoint(key string, record []byte) roundValue {
	v, r := roundValue{round: numberInKey(key)}, wire.NewReader(record)
	if r.Byte() == scopedPointVersion {
		v.Scope = r.String()
	}
	v.text = string(r.Rest())
	return v
}
