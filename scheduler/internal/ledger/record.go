package ledger

import "slices"

// This file records what work does to the names (variables and declarations) of a namespace, so
// that replay.go can later decide whether a script may skip a command. For a command with a chosen
// ID, Begin records what its source reads and defines, and Apply what it has really changed.
// DefineOther and ApplyOther do the same for "other work", which has no ID and gets no receipt.
//
// Each name has a writer: the position of the last entry that has changed it. Its replayed writer
// is the one that it would have if the commands that a script has skipped had really run.

// maxSuperseded limits the length of trackedName.superseded.
const maxSuperseded = 8

// Work describes a command for Begin and Adopt.
type Work struct {
	Cell          // the names in its source; for a set, the variable counts as defined
	Method string // the method that it calls, or empty; a method can use all names
	IsSet  bool   // it only sets a variable
	// IsUnordered means that the command has run at the same time as an earlier one.
	IsUnordered bool
	// Lasts asks for a receipt that no limit displaces, as a step needs.
	Lasts bool
	// Names returns all names of the namespace.
	Names func() []string
}

// Change is the change of one name.
type Change struct {
	Name          string
	Existed       bool // before the change
	IsDeclaration bool
	// Sums returns hashes of the content before and after the change.
	Sums func() (before, after uint64)
}

// ensureName returns the index of a name in Ledger.names. A new name is tracked from the given
// position on.
func (l *Ledger) ensureName(ident string, position uint64) int {
	index, isTracked := l.indexOf[ident]
	if !isTracked {
		index = len(l.names)
		l.names = append(l.names, trackedName{ident: ident, knownFrom: position})
		l.indexOf[ident] = index
	}
	return index
}

// ensureAccess returns the access of an entry to a name, and creates it if necessary.
func (l *Ledger) ensureAccess(entry *Receipt, index int) *nameAccess {
	if access := entry.accessTo(index); access != nil {
		return access
	}
	entry.accesses = append(entry.accesses, nameAccess{index: uint64(index), before: l.names[index].nameState})
	return &entry.accesses[len(entry.accesses)-1]
}

// assignPosition makes a new entry the last one of the ledger. version is the first version of the
// namespace that includes it.
func (l *Ledger) assignPosition(entry *Receipt, version uint64) {
	entry.position = l.next
	entry.version = l.versionBase + version
	entry.before = l.landmarks
	l.next++
	l.recordVersionStart(entry)
}

// willLast reports whether the receipt of some work becomes a lasting one, which no limit
// displaces.
func (l *Ledger) willLast(receipt *Receipt, work *Work) bool {
	if expires := receipt.Until != 0; expires {
		return false
	}
	isSetup := len(work.Defines) > 0 || (receipt.isFirstCall && l.firstMethod == "")
	var share uint64 // such work can fill 1/share of the limits of lasting receipts
	switch {
	case work.Lasts:
		share = 1
	case work.IsSet:
		share = setShare
	case isSetup:
		share = setupShare
	default:
		return false
	}
	return l.lasting.isBelow(MaxLasting/share, MaxLastingBytes/share) || receipt.isStepOrLoop()
}

// Begin prepares a new receipt before the first change of its command. version is the first version
// of the namespace that includes the receipt. The caller must Put it.
func (l *Ledger) Begin(receipt *Receipt, work *Work, version uint64) {
	l.assignPosition(receipt, version)

	// The cursor is the receipt that the script has last run or skipped, so it lies before the
	// newest one during a replay. An overdue command was submitted by an earlier start of the
	// script, and runs only now. An early one is new, and comes before a step or loop that the
	// replay has yet to reach.
	isInReplay := l.cursor < l.newest
	receipt.isOverdue = isInReplay && receipt.Order <= l.orderAtSkip
	receipt.isEarly = l.cursor < l.lastStep && !receipt.isOverdue
	receipt.isUnordered = work.IsUnordered
	if receipt.isEarly {
		l.detour = span{after: l.cursor, upTo: receipt.position - 1} // the receipts that it passes over
	}

	// The first method that a script calls counts as setting up the variables, also in later calls.
	callsFirstMethod := work.Method != "" && (l.firstMethod == "" || l.firstMethod == work.Method)
	receipt.isFirstCall = callsFirstMethod && receipt.Kind != Loop
	receipt.lasts = l.willLast(receipt, work)
	if l.firstMethod == "" {
		l.firstMethod = work.Method
	}

	l.recordSource(receipt, work)

	l.newest = receipt.position
	l.otherWork = 0 // further work without an ID needs a new entry
	if !receipt.isOverdue {
		l.cursor = receipt.position
	}
	if receipt.Kind == Loop {
		l.lastLoop = receipt.position
	}
}

// recordSource records which names the code of a command reads and defines.
func (l *Ledger) recordSource(receipt *Receipt, work *Work) {
	// A step or loop depends on all names, including those that other work has added.
	if l.hasUntrackedNames && receipt.isStepOrLoop() {
		for _, ident := range work.Names() {
			l.ensureName(ident, receipt.position)
		}
		l.hasUntrackedNames = false
	}
	for _, index := range l.indexesOf(work.Reads) {
		l.recordRead(receipt, index)
	}
	if receipt.isStepOrLoop() {
		l.recordWriters(receipt)
	}
	for _, ident := range work.Defines {
		if len(l.names) < MaxNames {
			l.recordDefinition(receipt, l.ensureName(ident, receipt.position))
		}
	}
	l.recordUses(work.Uses)
	// A method can use each name. A call of the first method defines the variables instead; see
	// recordWrite.
	if work.Method != "" && !receipt.isFirstCall {
		l.recordUseOfAll(receipt)
	}
}

// recordWriters sets Receipt.writers. An interrupted replay of an older script can have left names
// whose replayed writer is behind their writer, and which the new script never replays. Such a name
// gets the writer 0, which any replay satisfies, unless the command reads it.
func (l *Ledger) recordWriters(receipt *Receipt) {
	receipt.writers = make([]uint64, len(l.names))
	for i := range l.names {
		name := &l.names[i]
		isReplayed := name.replayedWriter >= name.writer
		if isReplayed || receipt.isOverdue || receipt.accessTo(i) != nil {
			receipt.writers[i] = name.writer
		}
	}
}

// recordUseOfAll records that a command can have used each name.
func (l *Ledger) recordUseOfAll(receipt *Receipt) {
	for i := range l.names {
		l.names[i].lastUse = max(l.names[i].lastUse, receipt.position)
	}
}

// indexesOf returns the indexes of those names that the ledger tracks.
func (l *Ledger) indexesOf(idents []string) (indexes []uint64) {
	for _, ident := range idents {
		if index, isTracked := l.indexOf[ident]; isTracked {
			indexes = append(indexes, uint64(index))
		}
	}
	return indexes
}

// recordRead records that a command uses a name, and with it the names in its definition.
func (l *Ledger) recordRead(receipt *Receipt, index uint64) {
	name := &l.names[index]
	if name.lastUse == receipt.position {
		return // recorded already, which also ends the recursion for definitions that use each other
	}
	l.ensureAccess(receipt, int(index)).reads = true
	name.lastUse = receipt.position
	for _, used := range name.uses {
		l.recordRead(receipt, used)
	}
}

// recordUses stores which tracked names each new definition refers to, for recordRead.
func (l *Ledger) recordUses(uses []Use) {
	for _, use := range uses {
		_, isTracked := l.indexOf[use.By]
		used := l.indexesOf(use.Names)
		if !isTracked && (len(used) == 0 || len(l.names) >= MaxNames) {
			continue
		}
		name := &l.names[l.ensureName(use.By, l.next)]
		if use.IsMethod { // a type keeps its earlier methods
			used = slices.Compact(slices.Sorted(slices.Values(append(used, name.uses...))))
		}
		name.uses = used
	}
}

// recordDefinition records that an entry gives a name a value that does not depend on its earlier
// one.
func (l *Ledger) recordDefinition(receipt *Receipt, index int) {
	access := l.ensureAccess(receipt, index)
	if access.defines {
		return
	}
	name := &l.names[index]
	if wasUsed := name.lastUse > name.definer; wasUsed {
		name.superseded = append(name.superseded, span{after: name.definer, upTo: name.lastUse})
	}
	if len(name.superseded) > maxSuperseded {
		// Join the two oldest spans. A wider span can cause a needless refusal, but no wrong skip.
		name.superseded[1].after = name.superseded[0].after
		name.superseded = keepNewest(name.superseded, maxSuperseded)
	}
	access.defines = true
	name.definer = receipt.position
	// The earlier value no longer matters, so neither does what the replay has done to it.
	name.earlyReceipt, name.acceptedUpTo = 0, 0
	if !receipt.isOverdue {
		name.replayedWriter = name.writer
	}
}

// Apply records changes of a receipt's command. It reports whether the caller must Put the receipt.
//
// Messages, timers and further rounds can come after the commands that follow in the script. Their
// order among these is chance, and no replay could repeat it. So such late changes leave the
// writers of the names as they are.
func (l *Ledger) Apply(receipt *Receipt, changes []Change, version uint64) (hasChanged bool) {
	isLastEntry := receipt.position == l.newest && l.otherWork == 0
	isLate := receipt.isUnordered || !isLastEntry
	for _, change := range changes {
		_, isTracked := l.indexOf[change.Name]
		if !isTracked && len(l.names) >= MaxNames {
			continue
		}
		index := l.ensureName(change.Name, receipt.position)
		if !isLate && l.names[index].writer != receipt.position {
			l.recordWrite(receipt, index, change)
			hasChanged = true
		}
		l.names[index].version = l.versionBase + version
	}
	if hasChanged && receipt.isEarly {
		l.markEarly(receipt)
	}
	l.markDirty()
	return hasChanged
}

// recordWrite makes a receipt the writer of a name.
func (l *Ledger) recordWrite(receipt *Receipt, index int, change Change) {
	if change.IsDeclaration || !change.Existed || receipt.isFirstCall {
		l.recordDefinition(receipt, index)
	}
	access := l.ensureAccess(receipt, index)
	access.changes = true
	name := &l.names[index]
	name.writer = receipt.position
	if !receipt.isOverdue {
		name.replayedWriter = receipt.position
	}
	if !access.defines { // the change builds on the present definition
		name.lastUse = receipt.position
	}
	if change.Existed && receipt.isEarly {
		name.setConflictingWriter(receipt.position)
	}
	if change.Existed && receipt.isStepOrLoop() {
		l.lastStep = receipt.position
	}
}

// setConflictingWriter records that an entry has changed the name without an ID, or before its turn
// in a replay. The user has not accepted the new value.
func (n *trackedName) setConflictingWriter(position uint64) {
	n.conflictingWriter = position
	n.acceptedUpTo = 0
}

// markEarly records in the names of a receipt that it comes before its turn in the present replay.
func (l *Ledger) markEarly(receipt *Receipt) {
	for _, access := range receipt.accesses {
		l.names[access.index].earlyReceipt = receipt.position
	}
}

// ApplyOther records the changes of a task without a receipt. All such changes between two receipts
// share one entry of the kind OtherWork. A name that gets back the content which the newest receipt
// has left counts as unchanged.
func (l *Ledger) ApplyOther(task string, changes []Change, version uint64) {
	var entry *Receipt // of the kind OtherWork; read or created on demand
	mustPut := false
	for _, change := range changes {
		index, isTracked := l.indexOf[change.Name]
		if !isTracked {
			l.hasUntrackedNames = true
			continue
		}
		if entry == nil && l.otherWork != 0 {
			entry = l.entryAt(l.otherWork)
		}
		switch isInEntry := entry != nil && entry.accessTo(index) != nil; {
		case isInEntry:
			if l.dropIfReverted(entry, index, change) {
				mustPut = true
			}
		case change.Existed:
			if entry == nil {
				entry = l.beginOtherWork(version)
			}
			l.addOtherChange(entry, index, task, change)
			mustPut = true
		}
		name := &l.names[index]
		name.replayedWriter = name.writer
		name.version = l.versionBase + version
	}
	if mustPut {
		l.Put(entry)
	}
	l.markDirty()
}

// beginOtherWork prepares a new entry of the kind OtherWork.
func (l *Ledger) beginOtherWork(version uint64) *Receipt {
	entry := &Receipt{Kind: OtherWork}
	l.assignPosition(entry, version)
	l.otherWork = entry.position
	return entry
}

// addOtherChange adds the change of a name to an entry of the kind OtherWork.
func (l *Ledger) addOtherChange(entry *Receipt, index int, task string, change Change) {
	access := l.ensureAccess(entry, index)
	access.changes = true
	access.task = task
	access.earlierSum, _ = change.Sums()
	name := &l.names[index]
	name.writer = entry.position
	name.setConflictingWriter(entry.position)
}

// dropIfReverted reports whether a change gives a name the content that it had before an entry of
// the kind OtherWork. If so, it takes the name out of that entry.
func (l *Ledger) dropIfReverted(entry *Receipt, index int, change Change) bool {
	access := entry.accessTo(index)
	if _, sum := change.Sums(); sum != access.earlierSum {
		return false
	}
	l.names[index].nameState = access.before
	entry.accesses = slices.DeleteFunc(entry.accesses, func(a nameAccess) bool { return a.index == uint64(index) })
	return true
}

// DefineOther records the definitions of a task without a receipt, even those that have changed
// nothing. In a replay, they give their names the values that these would have in a first start.
func (l *Ledger) DefineOther(cell Cell) {
	for _, index := range l.indexesOf(cell.Defines) {
		l.names[index].resetReplay()
	}
	l.recordUses(cell.Uses)
	l.markDirty()
}

// Adopt adds a receipt for work that has run before the farm kept receipts. Its position is its
// Order. Nothing is known about its changes, so it may have used each name.
func (l *Ledger) Adopt(receipt *Receipt, work *Work) {
	receipt.position = receipt.Order
	receipt.lasts = l.willLast(receipt, work)
	for _, index := range l.indexesOf(work.Defines) {
		if predatesLedger := l.names[index].knownFrom == 0; predatesLedger {
			receipt.accesses = append(receipt.accesses, nameAccess{index: index, defines: true})
		}
	}
	for i := range l.names {
		if name := &l.names[i]; name.definer == 0 { // its definition predates the ledger
			name.lastUse = max(name.lastUse, receipt.position)
		}
	}
	l.newest = max(l.newest, receipt.position)
	l.cursor = max(l.cursor, receipt.position)
	if receipt.Kind == Loop {
		l.lastLoop = max(l.lastLoop, receipt.position)
		l.lastStep = max(l.lastStep, receipt.position)
	}
	l.Put(receipt)
}
