package loops

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// maxLoopHistoryPage is the size in bytes at which a list of a LoopHistory is cut off.
const maxLoopHistoryPage = 512 << 10

// ReadHistory answers a query for the history of a loop. It returns nil if the token sees no such
// loop.
func (l *Store) ReadHistory(id string, token *record.Token, q record.LoopHistoryQuery, namespaces *namespaces.Store, tasks active.Tasks,
	level uint64) *record.LoopHistory {
	x := l.Find(id)
	if x == nil || !x.IsLoop() || !SeesStep(token, x) {
		return nil
	}
	j := l.Histories.Find(x.Serial)
	if j == nil { // it has expired, or the level is too low
		return &record.LoopHistory{LostRound: x.Done, LacksFiles: x.Done > 0, BeginsLate: x.Done > 0}
	}
	v := &record.LoopHistory{Warnings: j.Warnings(), FileBytes: j.FileBytes, LostRound: j.lostRound}
	v.BeginsLate = j.firstRound > 1
	if q.Output {
		j.readOutput(v, q)
	}
	v.Space = j.space(q, level)
	j.readValues(v, newValueFilter(token, x, j, namespaces, tasks), q.Series)
	if q.Files {
		j.readBundles(v, q.FromBundle)
	}
	v.Warnings = slices.DeleteFunc(v.Warnings, token.HidesEntry)
	v.Output = slices.DeleteFunc(v.Output, token.HidesEntry)
	return v
}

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

func (j *History) space(q record.LoopHistoryQuery, level uint64) record.LoopHistorySpace {
	v := record.LoopHistorySpace{Received: j.received, GaveWayRound: j.gaveWayRound, OutputBytes: j.outputBytes}
	// A bundle gives way when the disks are full, and a client has received it.
	v.GaveWay = q.Files && q.FromBundle < j.gaveWay
	if level >= since.YieldingFiles {
		// Without a prefix, the key is the encoded historyID. The client repeats it in
		// ReceiveFiles.
		v.ID = j.key("")
	}
	return v
}

// readValues fills in the newest value that a filter passes, and if asked, the series.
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

// valueFilter decides which values of one loop a token sees.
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
	// This is the widest scope that a part can have had. A Shared loop has tasks of several tokens.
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
	// Cleared is the version in which an item was last removed.
	return n.Cleared <= versionBefore
}

// LoopsBySpace returns the IDs of at most limit loops that a token sees, by the space that their
// histories take.
func (l *Store) LoopsBySpace(token *record.Token, onlyClosed bool, limit int) (ids []string) {
	list := l.Histories.All()
	slices.SortFunc(list, func(a, b *History) int {
		return cmp.Or(cmp.Compare(b.FileBytes, a.FileBytes), cmp.Compare(b.outputBytes, a.outputBytes), cmp.Compare(b.Serial, a.Serial))
	})
	for _, j := range list {
		if len(ids) == limit {
			break
		}
		if isOpen := j.until == 0; isOpen && onlyClosed {
			continue
		}
		if x := l.Find(j.loopID()); x != nil && x.Serial == j.Serial && SeesStep(token, x) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// loopID returns the ID of the loop, or "" if no record has it.
func (j *History) loopID() string {
	if j.Loop == "" && j.bundles > 0 {
		return j.bundle(j.oldestBundle()).Loop
	}
	return j.Loop
}

// OutputBytes returns the size of the output of all loops.
func (l *Histories) OutputBytes() (bytes uint64) {
	for _, j := range l.All() {
		bytes += j.outputBytes
	}
	return bytes
}
