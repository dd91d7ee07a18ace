package ledger

import "slices"

// In a replay, a script starts again and asks for commands that have receipts. The scheduler calls
// Check to learn whether it may skip such a command, and Skip when it does. Accept overrides the
// findings of Check if the user resumes nevertheless. CheckFurtherRounds, Successors and Reopen serve a
// script that asks a loop for more rounds than before.
//
// All checks compare positions of entries. Each name (a variable or a declaration) has:
//
//	writer              the last entry that has changed it
//	replayedWriter      its writer if the skipped commands had really run; Skip advances it
//	conflictingWriter   the last entry that has changed it without an ID, or before its turn
//	earlyReceipt        a receipt that has used it before its turn in the present replay
//
// For example, the script "x := 0", "x *= 2", "x++" has left the receipts 1, 2 and 3. A replay
// skips the first command, so the replayed writer of x is 1. If it then asks for the third one,
// which has got x from receipt 2, Check finds that receipt 2 is left out.

// Reason tells why a command must not be skipped.
type Reason uint8

// The reasons of findings. The culprit is the work that makes a skip wrong.
const (
	noReason Reason = iota
	Changed         // the culprit has changed the name since the command has run
	LeftOut         // the culprit has changed the name before the command, but not in the present replay
	BuiltOn         // the culprit has used the result of a loop that would now gain rounds
)

// Finding tells why the namespace does not have the content that a script expects.
type Finding struct {
	Reason Reason
	Name   string // empty for BuiltOn
	// Kind and Key are those of the culprit's receipt. For OtherWork, Key is the ID of a task. Key
	// is empty if the ledger no longer has the entry.
	Kind Kind
	Key  string
}

// newFinding returns a finding for the name with an index. culprit is the position of an entry.
func (l *Ledger) newFinding(reason Reason, index int, culprit uint64) *Finding {
	finding := &Finding{Reason: reason, Name: l.names[index].ident}
	if entry := l.entryAt(culprit); entry != nil {
		finding.Kind, finding.Key = entry.Kind, entry.Key
		if access := entry.accessTo(index); access != nil && entry.Kind == OtherWork {
			finding.Key = access.task
		}
	}
	return finding
}

// isCheckedFor reports whether the checks of a receipt look at a name. They do if the name was
// known at that receipt, and the user has not accepted its present value.
func (n *trackedName) isCheckedFor(receipt *Receipt) bool {
	return n.knownFrom <= receipt.position && n.acceptedUpTo < receipt.position
}

// isSuperseded reports whether the definition that the name had at a position was still in use
// there, and a later definition has replaced it.
func (n *trackedName) isSuperseded(position uint64) bool {
	return slices.ContainsFunc(n.superseded, func(s span) bool { return s.has(position) })
}

// isRedefinedEarly reports whether the replay has already passed a command after a position, and
// the name no longer has the definition that was in use at that position.
func (n *trackedName) isRedefinedEarly(position uint64) bool {
	return n.replayedWriter > position && n.isSuperseded(position)
}

// resetReplay lets the present value of the name count as the one that the replay has reached.
func (n *trackedName) resetReplay() {
	n.replayedWriter = n.writer
	n.earlyReceipt = 0
}

// checkName tells why the name with an index does not fit a receipt, and returns the position of
// the culprit. It returns noReason if the name fits.
func (l *Ledger) checkName(receipt *Receipt, index int) (reason Reason, culprit uint64) {
	name := &l.names[index]
	if !name.isCheckedFor(receipt) {
		return noReason, 0
	}
	access := receipt.accessTo(index) // nil if the command has not used the name

	// expectedWriter is the entry from which the command has got the name.
	var expectedWriter uint64
	if index < len(receipt.writers) {
		expectedWriter = receipt.writers[index]
	} else if access != nil {
		expectedWriter = access.before.writer
	}

	hasLaterConflict := name.conflictingWriter > receipt.position
	// A script can set a parameter without an ID between two steps. That is no finding for the
	// first step: the check of the second one finds out whether the replay sets the parameter
	// again.
	isLeftToLaterStep := name.conflictingWriter == name.writer && name.conflictingWriter < l.lastStep
	// But the replay must not move that change before a command that reads the parameter.
	readsEarlyChange := access != nil && access.reads && name.replayedWriter == name.conflictingWriter
	// The replay has passed over this receipt, and has since reached a later change of the name.
	isChangedInDetour := l.detour.has(receipt.position) && name.replayedWriter > l.detour.upTo

	switch {
	case hasLaterConflict && !isLeftToLaterStep:
		return Changed, name.conflictingWriter
	case access != nil && access.replacesUnread(): // the order of the other writers does not matter
		return noReason, 0
	case name.earlyReceipt > receipt.position:
		return Changed, name.earlyReceipt
	case hasLaterConflict && readsEarlyChange:
		return Changed, name.conflictingWriter
	case name.replayedWriter < expectedWriter:
		return LeftOut, expectedWriter
	case name.isRedefinedEarly(receipt.position) || isChangedInDetour:
		return Changed, name.replayedWriter
	}
	return noReason, 0
}

// Check returns nil if a script may skip the command of a receipt, or return to its loop. Otherwise
// it returns the finding for the first name that does not fit.
func (l *Ledger) Check(receipt *Receipt) *Finding {
	// If the replay has yet to reach a loop, a step checks only the names that it has used. The
	// loop checks the others, so that the refusal names the command whose work is at stake.
	hasPassedLoop := l.detour.has(receipt.position) && l.lastLoop > l.detour.upTo
	precedesLoop := receipt.Kind == Step && l.lastLoop > receipt.position && !hasPassedLoop
	for i := range l.names {
		if precedesLoop && receipt.accessTo(i) == nil {
			continue
		}
		if reason, culprit := l.checkName(receipt, i); reason != noReason {
			return l.newFinding(reason, i, culprit)
		}
	}
	return nil
}

// Skip records that a script has asked for the command of a receipt again. A single task is skipped
// without a Check, so a name that does not fit stays visible to the check of the next step. order
// is the newest Receipt.Order that the farm has given out.
func (l *Ledger) Skip(receipt *Receipt, order uint64) {
	l.replayAccesses(receipt)

	// The cursor is the receipt that the script has last run or skipped. If a step or loop lies
	// between the cursor and this receipt, the replay passes over it, and so begins a detour.
	passesOverStep := receipt.before.lastStep > l.cursor
	startsAgain := receipt.position <= l.cursor && !l.detour.has(receipt.position)
	switch {
	case passesOverStep:
		if receipt.changesNames() {
			l.markEarly(receipt)
		}
		l.detour = span{after: l.cursor, upTo: receipt.position - 1}
	case startsAgain:
		l.detour = span{}
	}
	l.cursor = receipt.position
	l.orderAtSkip = order
	l.hasSkippedCopy = l.SharesIDs(receipt)
	l.markDirty()
}

// replayAccesses gives the names of a skipped command the replayed writers that they would have if
// the command had run.
func (l *Ledger) replayAccesses(receipt *Receipt) {
	// The command reads a name whose writer the present replay has left out.
	lacksInput := slices.ContainsFunc(receipt.accesses, func(access nameAccess) bool {
		name := &l.names[access.index]
		return access.reads && name.isCheckedFor(receipt) && name.replayedWriter < access.before.writer
	})
	for _, access := range receipt.accesses {
		name := &l.names[access.index]
		writerAfter := access.before.writer
		if access.changes {
			writerAfter = receipt.position
		}
		switch {
		case name.acceptedUpTo >= receipt.position: // the user has accepted the present value
			name.replayedWriter = name.writer
		case lacksInput && access.changes:
			// The result would differ, even if a later command still replays that input. So this
			// change counts as left out.
			name.replayedWriter = min(name.replayedWriter, access.before.writer)
		case access.replacesUnread():
			name.replayedWriter = writerAfter
			name.earlyReceipt = 0
		case name.replayedWriter < access.before.writer:
			continue // the replay has left out the earlier writer, which must stay visible
		case name.isRedefinedEarly(receipt.position):
			name.earlyReceipt = max(name.earlyReceipt, name.replayedWriter)
		case access.changes:
			name.replayedWriter = writerAfter
		}
	}
}

// Accept records that the user accepts the present values of the names that are in doubt, for all
// present receipts. These are the names that were changed without an ID or before their turn, and
// those that do not fit the given receipt, which can be nil.
func (l *Ledger) Accept(receipt *Receipt) {
	for i := range l.names {
		name := &l.names[i]
		isInDoubt := name.conflictingWriter != 0 || name.earlyReceipt != 0
		if receipt != nil && !isInDoubt {
			reason, _ := l.checkName(receipt, i)
			isInDoubt = reason != noReason
		}
		if isInDoubt {
			name.acceptedUpTo = l.next - 1
			name.conflictingWriter = 0
			name.resetReplay()
		}
	}
	l.otherWork = 0 // a further change without an ID needs a new entry
	l.Lacks = ""
	l.markDirty()
}

// CheckFurtherRounds returns nil if further rounds of a loop would find the names as the loop has left them.
func (l *Ledger) CheckFurtherRounds(loop *Receipt) *Finding {
	for i := range l.names {
		name := &l.names[i]
		// The loop does not depend on a name that was defined later, unless it has used an earlier
		// definition.
		mayMatter := name.definer <= loop.position || name.isSuperseded(loop.position)
		if name.isCheckedFor(loop) && name.writer > loop.position && mayMatter {
			return l.newFinding(Changed, i, name.writer)
		}
	}
	return nil
}

// Successors returns the receipts after that of a loop which has ended. Their commands have seen
// its old result, so they must run again if the loop gains rounds. The finding names a command that
// cannot run again, because its effect would count twice.
func (l *Ledger) Successors(loop *Receipt) (later []*Receipt, finding *Finding) {
	buildsOnOlderValue := func(access nameAccess) bool {
		return access.changes && !access.defines && access.before.writer <= loop.position
	}
	l.scanEntries(loop.position+1, func(entry *Receipt) bool {
		if entry.Kind == OtherWork {
			return true
		}
		hasLastingEffect := entry.Kind == Loop || entry.Kind == Outside || entry.Sent || entry.IsAdopted()
		if hasLastingEffect || slices.ContainsFunc(entry.accesses, buildsOnOlderValue) {
			finding = &Finding{Reason: BuiltOn, Kind: entry.Kind, Key: entry.Key}
			return false
		}
		later = append(later, entry)
		return true
	})
	return later, finding
}

// Reopen removes the receipts that Successors has returned, so that their commands run again, and
// the loop has the newest receipt.
func (l *Ledger) Reopen(loop *Receipt, later []*Receipt) {
	for _, receipt := range later {
		l.Remove(receipt)
	}
	l.newest = loop.position
	l.lastStep = min(l.lastStep, loop.position)
}

// Newest returns the newest receipt, or nil. The ledger can be nil.
func (l *Ledger) Newest() *Receipt {
	if l == nil {
		return nil
	}
	return l.entryAt(l.newest)
}
