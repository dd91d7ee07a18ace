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

// This file answers the queries of clients for the history of a loop. ReadHistory returns one page
// of the output and of the bundles of files, and leaves out what the token of the client must not
// see. Nothing here changes the state.

// maxLoopHistoryPage is the size in bytes at which a list of a LoopHistory is cut off.
const maxLoopHistoryPage = 512 << 10

// ReadHistory answers a query for the history of a loop. It returns nil if the token sees no such
// loop.
func (s *Store) ReadHistory(id string, token *record.Token, query record.LoopHistoryQuery, nsStore *namespaces.Store, tasks active.Tasks,
	level uint64) *record.LoopHistory {
	step := s.Find(id)
	if step == nil || !step.IsLoop() || !SeesStep(token, step) {
		return nil
	}
	history := s.Histories.Find(step.Serial)
	if history == nil { // it has expired, or the level is too low
		hasRounds := step.Done > 0
		return &record.LoopHistory{LostRound: step.Done, LacksFiles: hasRounds, BeginsLate: hasRounds}
	}
	answer := &record.LoopHistory{Warnings: history.Warnings(), FileBytes: history.FileBytes, LostRound: history.lostRound}
	answer.BeginsLate = history.firstRound > 1
	if query.Output {
		history.readOutput(answer, query)
	}
	answer.Space = history.space(query, level)
	history.readValues(answer, newValueFilter(token, step, history, nsStore, tasks), query.Series)
	if query.Files {
		history.readBundles(answer, query.FromBundle)
	}
	answer.Warnings = slices.DeleteFunc(answer.Warnings, token.HidesEntry)
	answer.Output = slices.DeleteFunc(answer.Output, token.HidesEntry)
	return answer
}

// readOutput fills in one page of the output. A query can ask for only the last entries.
func (h *History) readOutput(answer *record.LoopHistory, query record.LoopHistoryQuery) {
	answer.FirstEntry = min(max(query.FromEntry, h.firstEntry), h.nextEntry)
	if query.LastEntries > 0 && h.nextEntry-answer.FirstEntry > query.LastEntries {
		answer.FirstEntry = h.nextEntry - query.LastEntries
	}
	size := 0
	for answer.NextEntry = answer.FirstEntry; answer.NextEntry < h.nextEntry && size < maxLoopHistoryPage; answer.NextEntry++ {
		entry := h.records.Get(h.numberedKey(historyOutputPrefix, answer.NextEntry))
		readHistoryRecord(entry, func(r *wire.Reader) { answer.Output = append(answer.Output, readHistoryEntry(r)) })
		size += len(entry) + record.EntryOverhead
	}
	answer.MoreOutput = answer.NextEntry < h.nextEntry
}

// space describes the space that the history takes, and what it has lost to full disks.
func (h *History) space(query record.LoopHistoryQuery, level uint64) record.LoopHistorySpace {
	space := record.LoopHistorySpace{Received: h.received, GaveWayRound: h.gaveWayRound, OutputBytes: h.outputBytes}
	// GaveWay means that some of the requested bundles were removed because the disks were full.
	space.GaveWay = query.Files && query.FromBundle < h.gaveWay
	if level >= since.YieldingFiles {
		// Without a prefix, the key is the encoded historyID. The client repeats it in
		// ReceiveFiles.
		space.ID = h.key("")
	}
	return space
}

// readValues fills in the newest value that the filter does not hide. With withSeries, it also
// fills in the series of earlier values.
func (h *History) readValues(answer *record.LoopHistory, filter *valueFilter, withSeries bool) {
	newest := h.Value
	hidesNewest := newest.round > 0 && filter.hides(newest)
	var series []roundValue
	if withSeries || hidesNewest {
		series = slices.DeleteFunc(h.series(), filter.hides)
	}
	switch {
	case hidesNewest && len(series) > 0:
		newest = series[len(series)-1]
	case hidesNewest:
		newest = roundValue{}
	}
	answer.Value, answer.ValueRound = newest.text, newest.round
	if !withSeries {
		return
	}
	for _, point := range series {
		answer.SeriesRounds = append(answer.SeriesRounds, point.round)
		answer.SeriesValues = append(answer.SeriesValues, point.text)
	}
}

// readBundles fills in one page of the stored bundles, beginning with the given number.
func (h *History) readBundles(answer *record.LoopHistory, from uint64) {
	answer.LacksFiles = from < h.lostBelow || (from == 0 && h.lostRound > 0)
	answer.NextBundle = h.firstPending
	size := 0
	h.records.Scan(h.key(HistoryFilesPrefix), h.numberedKey(HistoryFilesPrefix, from), func(key string, entry []byte) bool {
		number := numberInKey(key)
		switch {
		case number >= h.firstPending: // its round is not stored yet
			return false
		case size >= maxLoopHistoryPage:
			answer.NextBundle, answer.MoreBundles = number, true
			return false
		}
		bundle := ReadBundleRecord(entry)
		bundle.Number = number
		answer.Bundles = append(answer.Bundles, bundle)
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
	seesNewest   bool // the token sees the value of newestRound, if that value has no scope
	seesUnscoped bool // the token sees all other values without a scope
}

func newValueFilter(token *record.Token, step *Step, history *History, nsStore *namespaces.Store, tasks active.Tasks) *valueFilter {
	filter := &valueFilter{token: token, newestRound: history.Value.round}
	if !token.HasPatterns() { // it sees everything
		return filter
	}
	// This is the widest scope that a part can have had. A Shared loop has tasks of several tokens.
	widest := record.ScopeOf(step.By, record.Run, step.Group[0], step.Task.Options)
	if step.Shared {
		widest.By = ""
	}
	widest.Imports = append(widest.Imports, nsStore.ImportsOf(step.Group[0])...)
	// Removed imports do not matter to the token that has run the parts, or that sees all
	// namespaces.
	seesAnyImport := widest.By == token.ID || record.MatchesAll(token.Namespaces)
	filter.seesUnscoped = token.Sees(widest) && (seesAnyImport || keepsImportsOf(nsStore, step))
	filter.seesNewest = filter.seesUnscoped
	// While the farm has the part with the newest value, the exact scope of that value is known.
	newestPart := tasks.Find(step.PartID(history.Value.round, 0))
	if newestPart != nil && newestPart.IsPart() && newestPart.State == record.Succeeded {
		filter.seesNewest = token.Sees(newestPart.Scope())
		filter.seesUnscoped = filter.seesUnscoped && filter.seesNewest
	}
	return filter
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
func keepsImportsOf(nsStore *namespaces.Store, step *Step) bool {
	if record.LeadsToMachineCode(step.Task.Options) { // a method cannot import
		return true
	}
	ns := nsStore.Get(step.Group[0])
	if ns == nil || !ns.Exists() || ns.Created > step.Began {
		return false
	}
	// The undo log can tell the version from before the loop. Otherwise 0 is the safe guess.
	var versionBefore uint64
	entries := nsStore.UndoLogOf(ns).Steps
	if i := slices.IndexFunc(entries, func(entry record.UndoLogStep) bool { return entry.Serial == step.Serial }); i >= 0 {
		versionBefore = entries[i].Base
	}
	// Cleared is the version in which an item was last removed.
	return ns.Cleared <= versionBefore
}

// LoopsBySpace returns the IDs of at most limit loops that a token sees, sorted by the space that
// their histories take, the largest first.
func (s *Store) LoopsBySpace(token *record.Token, onlyClosed bool, limit int) (ids []string) {
	list := s.Histories.All()
	slices.SortFunc(list, func(a, b *History) int {
		return cmp.Or(cmp.Compare(b.FileBytes, a.FileBytes), cmp.Compare(b.outputBytes, a.outputBytes), cmp.Compare(b.Serial, a.Serial))
	})
	for _, history := range list {
		if len(ids) == limit {
			break
		}
		if isOpen := history.expiresAt == 0; isOpen && onlyClosed {
			continue
		}
		if step := s.Find(history.loopID()); step != nil && step.Serial == history.Serial && SeesStep(token, step) {
			ids = append(ids, step.ID)
		}
	}
	return ids
}

// loopID returns the ID of the loop, or "" if no record has it. Below the level YieldingFiles, only
// the bundles have the ID.
func (h *History) loopID() string {
	if h.Loop == "" && h.storedBundles > 0 {
		return h.bundle(h.oldestBundle()).Loop
	}
	return h.Loop
}

// OutputBytes returns the size of the output of all loops.
func (hs *Histories) OutputBytes() (bytes uint64) {
	for _, history := range hs.All() {
		bytes += history.outputBytes
	}
	return bytes
}
