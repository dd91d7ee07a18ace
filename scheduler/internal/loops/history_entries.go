package loops

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
)

func readHistoryEntry(r *wire.Reader) record.LoopHistoryEntry {
	return record.LoopHistoryEntry{Round: r.Uint(), Kind: r.String(), Text: r.String(), Scope: readScopeKey(r)}
}

// readScopeKey is the opposite of Scope.AppendKey.
func readScopeKey(r *wire.Reader) record.Scope {
	return record.Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: record.ReadStrings(r), Imports: record.ReadStrings(r)}
}

// addOutput adds the output of a task, as copies of an entry that names the task.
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

func CountKind(list []record.LoopHistoryEntry, kind string) (n int) {
	for i := range list {
		if list[i].Kind == kind {
			n++
		}
	}
	return n
}

func (j *History) dropWarnings(stored uint64) {
	j.setWarnings(slices.DeleteFunc(j.Warnings(), func(w record.LoopHistoryEntry) bool { return w.Round > stored }))
}

// A loop history keeps the newest value of the first namespace's part, and a series of earlier
// values that are numbers. The series has the rounds 1, 1+stride, 1+2*stride and so on. When it
// would exceed MaxPoints, the stride doubles, and every second point goes. So after 1,000 rounds it
// has all rounds, and after a million every 1,024th.

const (
	MaxPoints      = 1000
	maxValueBytes  = 100 // of the newest value; a longer one is cut
	maxNumberBytes = 32
)

// roundValue is the value of a part. The round is 0 if there is none.
type roundValue struct {
	round uint64
	text  string
	Scope string // of the part, from Scope.AppendKey; empty below the level ScopedValues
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

// strideFor returns the smallest stride whose series reaches a round.
func strideFor(round uint64) uint64 {
	stride := uint64(1)
	for round > MaxPoints*stride {
		stride *= 2
	}
	return stride
}

// isNumber reports whether a value in JSON is a short number. The text "-Inf" is none.
func isNumber(value []byte) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	hasStart := value[0] == '-' || isDigit(value[0])
	return hasStart && isDigit(value[len(value)-1]) && len(value) <= maxNumberBytes
}

func (j *History) hasPointFor(round uint64) bool { return (round-1)%j.stride == 0 }

// AddValue records a value, which is not empty.
func (j *History) AddValue(round uint64, value []byte, scope string) {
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

// dropValues forgets the values after the stored round.
func (j *History) dropValues(stored uint64) {
	pointsKept := (stored + j.stride - 1) / j.stride
	for round := 1 + pointsKept*j.stride; round <= j.Value.round; round += j.stride {
		j.rec.Delete(j.numberedKey(historyValuePrefix, round))
	}
	j.Value = j.storedValue
}

// A loop history holds the bundle of each part or message that has created files. A client writes
// the bundles in their order, and so gets the newest file of each name. The scheduler cannot look
// into a bundle, but the worker reports a hash of its names. A bundle replaces the earlier one of
// its namespace with the same names, so a checkpoint that each round writes again needs its space
// only once.
//
// Beyond the limits, the oldest bundles go. A file is therefore the newest of its name or missing,
// but never outdated.

// Limits of the files of one loop. The files of its newest stored round stay in any case.
const (
	maxLoopHistoryFileBytes = 4 << 30
	maxLoopHistoryBundles   = 100_000
	// fileReserve is the part of MaxFileBytes that earlier rounds leave to the files of other work.
	fileReserve = record.MaxFileBytes / 4
	// extraRemovals is the number of old bundles that a store can remove, besides one for each new
	// bundle.
	extraRemovals = 1024
)

func ReadBundleRecord(entry []byte) *record.LoopHistoryBundle {
	b := &record.LoopHistoryBundle{}
	readHistoryRecord(entry, func(r *wire.Reader) {
		b.Round, b.Namespace, b.Loop, b.Names = r.Uint(), r.String(), r.String(), r.String()
		b.Files = chunk.ReadManifest(r)
		if len(r.Rest()) > 0 {
			b.Created = r.Int()
		}
	})
	return b
}

func (j *History) bundle(n uint64) *record.LoopHistoryBundle {
	return ReadBundleRecord(j.rec.Get(j.numberedKey(HistoryFilesPrefix, n)))
}

func (j *History) namesKey(b *record.LoopHistoryBundle) string {
	return string(wire.AppendString([]byte(j.key(historyNamesPrefix)), b.Names)) + b.Namespace
}

// AddBundle holds the files of a round that is not stored yet.
func (j *History) AddBundle(b *record.LoopHistoryBundle, byDefault bool) {
	record := wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, b.Round), b.Namespace)
	record = wire.AppendString(wire.AppendString(record, b.Loop), b.Names)
	record = b.Files.AppendTo(record)
	if b.Created != 0 {
		record = wire.AppendInt(record, b.Created)
	}
	j.rec.Put(j.numberedKey(HistoryFilesPrefix, j.nextBundle), record)
	j.Files.HoldCreated(&b.Files, byDefault)
	j.nextBundle++
}

// StoreBundles lets the pending bundles up to a round count, and then applies the limits.
func (j *History) StoreBundles(round uint64) {
	removals := extraRemovals
	for ; j.firstPending < j.nextBundle; j.firstPending++ {
		b := j.bundle(j.firstPending)
		if b.Round > round {
			break
		}
		j.removeSuperseded(b, j.firstPending)
		j.bundles++
		j.FileBytes += b.Files.Size
		removals++
	}
	hasAdded := removals > extraRemovals
	for ; hasAdded && removals > 0 && j.hasTooManyFiles(); removals-- {
		n := j.oldestBundle()
		b := j.bundle(n)
		if b.Round >= round {
			return
		}
		j.removeStored(b, n)
		j.lostBundles, j.lostRound = n+1, b.Round
	}
}

// replaceNamesake removes the bundle whose files all have a newer version in the bundle with number
// n.
func (j *History) removeSuperseded(b *record.LoopHistoryBundle, n uint64) {
	if b.Names == "" {
		return
	}
	if record := j.rec.Get(j.namesKey(b)); record != nil {
		var earlier uint64
		readHistoryRecord(record, func(r *wire.Reader) { earlier = r.Uint() })
		j.removeStored(j.bundle(earlier), earlier)
	}
	j.rec.Put(j.namesKey(b), wire.AppendUint([]byte{record.RecordVersion}, n))
}

func (j *History) hasTooManyFiles() bool {
	isFarmCrowded := j.Files.WantedBytes() > record.MaxFileBytes-fileReserve
	exceedsOwnLimit := j.FileBytes > maxLoopHistoryFileBytes || j.bundles > maxLoopHistoryBundles
	return j.bundles > 0 && (exceedsOwnLimit || isFarmCrowded)
}

// OldestBundle returns the number of the oldest bundle. The loop history must have one.
func (j *History) oldestBundle() (n uint64) {
	j.rec.Scan(j.key(HistoryFilesPrefix), j.numberedKey(HistoryFilesPrefix, max(j.lostBundles, j.gaveWay)), func(key string, _ []byte) bool {
		n = numberInKey(key)
		return false
	})
	return n
}

func (j *History) removeStored(b *record.LoopHistoryBundle, n uint64) {
	j.rec.Delete(j.numberedKey(HistoryFilesPrefix, n))
	j.rec.Delete(j.namesKey(b))
	j.Files.Release(&b.Files, 0)
	j.bundles--
	j.FileBytes -= b.Files.Size
}

func (j *History) dropPendingBundles() {
	for ; j.firstPending < j.nextBundle; j.firstPending++ {
		j.Files.Release(&j.bundle(j.firstPending).Files, 0)
		j.rec.Delete(j.numberedKey(HistoryFilesPrefix, j.firstPending))
	}
}

// maxLoopHistoryPage is the size in bytes at which a list of a LoopHistory is cut off.
const maxLoopHistoryPage = 512 << 10

func (j *History) readOutput(v *record.LoopHistory, q record.LoopHistoryQuery) {
	v.FirstEntry = min(max(q.FromEntry, j.firstEntry), j.nextEntry)
	if q.LastEntries > 0 && j.nextEntry-v.FirstEntry > q.LastEntries {
		v.FirstEntry = j.nextEntry - q.LastEntries
	}
	size := 0
	for v.NextEntry = v.FirstEntry; v.NextEntry < j.nextEntry && size < maxLoopHistoryPage; v.NextEntry++ {
		entry := j.rec.Get(j.numberedKey(historyOutputPrefix, v.NextEntry))
		readHistoryRecord(entry, func(r *wire.Reader) { v.Output = append(v.Output, readHistoryEntry(r)) })
		size += len(entry) + record.EntryOverhead
	}
	v.MoreOutput = v.NextEntry < j.nextEntry
}

// ReadValues fills in the newest value that a filter passes, and if asked, the series.
func (j *History) readValues(v *record.LoopHistory, filter *valueFilter, withSeries bool) {
	newest := j.Value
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

func (j *History) readBundles(v *record.LoopHistory, from uint64) {
	v.LacksFiles = from < j.lostBundles || (from == 0 && j.lostRound > 0)
	v.NextBundle = j.firstPending
	size := 0
	j.rec.Scan(j.key(HistoryFilesPrefix), j.numberedKey(HistoryFilesPrefix, from), func(key string, entry []byte) bool {
		n := numberInKey(key)
		switch {
		case n >= j.firstPending:
			return false
		case size >= maxLoopHistoryPage:
			v.NextBundle, v.MoreBundles = n, true
			return false
		}
		b := ReadBundleRecord(entry)
		b.Number = n
		v.Bundles = append(v.Bundles, b)
		size += len(entry) + record.EntryOverhead
		return true
	})
}

// A token that applies to the group of a loop need not apply to all its tasks. A message can leave
// the group, and a stored function can import another namespace, whose data it may then print or
// return. So each entry and each value has the scope of its task, and a token sees it only if it
// would see that task.
//
// A value from below the level ScopedValues has no scope. But a part can use only the imports of
// its namespace, and these stay there as items. So a token sees such a value if it applies to all
// of them. If items were removed since the loop began, nobody knows the earlier imports. The token
// then sees only the newest value, and only while the farm has its part.

// ValueFilter decides which values of one loop a token sees.
type valueFilter struct {
	token        *record.Token // can be nil
	newestRound  uint64
	seesNewest   bool // the value of that round, if it has no scope
	seesUnscoped bool // all other values without a scope
}

func newValueFilter(token *record.Token, x *Step, j *History, namespaces *namespaces.Store, tasks active.Tasks) *valueFilter {
	f := &valueFilter{token: token, newestRound: j.Value.round}
	if !token.HasPatterns() {
		return f
	}
	widest := record.ScopeOf(x.By, record.Run, x.Group[0], x.Task.Options)
	if x.Shared {
		widest.By = ""
	}
	widest.Imports = append(widest.Imports, namespaces.ImportsOf(x.Group[0])...)
	seesAnyImport := widest.By == token.ID || record.MatchesAll(token.Namespaces)
	f.seesUnscoped = token.Sees(widest) && (seesAnyImport || keepsImportsOf(namespaces, x))
	f.seesNewest = f.seesUnscoped
	if part := tasks.Find(x.PartID(j.Value.round, 0)); part != nil && part.IsPart() && part.State == record.Succeeded {
		f.seesNewest = token.Sees(part.Scope())
		f.seesUnscoped = f.seesUnscoped && f.seesNewest
	}
	return f
}

func (f *valueFilter) hides(v roundValue) bool {
	switch {
	case !f.token.HasPatterns():
		return false
	case v.Scope != "":
		return !f.token.Sees(readScopeKey(wire.NewReader([]byte(v.Scope))))
	case v.round == f.newestRound:
		return !f.seesNewest
	}
	return !f.seesUnscoped
}

// keepsImportsOf reports whether the first namespace of a loop surely has all imports that the
// parts of the loop have used.
func keepsImportsOf(d *namespaces.Store, x *Step) bool {
	if record.LeadsToMachineCode(x.Task.Options) { // a method cannot import
		return true
	}
	n := d.Get(x.Group[0])
	if n == nil || !n.Exists() || n.Created > x.Began {
		return false
	}
	var versionBefore uint64 // of the loop, or a lower one
	steps := d.UndoLogOf(n).Steps
	if i := slices.IndexFunc(steps, func(step record.UndoLogStep) bool { return step.Serial == x.Serial }); i >= 0 {
		versionBefore = steps[i].Base
	}
	return n.Cleared <= versionBefore
}
