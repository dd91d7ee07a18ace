package ledger

import "slices"

// Reason tells why a command must not be skipped.
type Reason uint8

// The causes of findings.
const (
	Changed Reason = iota + 1 // the culprit has changed the name since the command has run
	LeftOut                   // the culprit has changed the name before the command, but not in the present replay
	BuiltOn                   // the culprit has used the result of a loop that would now gain rounds
)

// Finding tells why the namespace does not have the content that a script expects.
type Finding struct {
	Reason Reason
	Name   string // empty for BuiltOn
	// The culprit is a receipt with a kind and a key, or for OtherWork a task. Key is empty if its
	// entry is displaced.
	Kind Kind
	Key  string
}

func (l *Ledger) finding(reason Reason, index int, culprit uint64) *Finding {
	f := &Finding{Reason: reason, Name: l.names[index].key}
	if r := l.at(culprit); r != nil {
		f.Kind, f.Key = r.Kind, r.Key
		if t := r.touchOf(index); t != nil && r.Kind == OtherWork {
			f.Key = t.task
		}
	}
	return f
}

// concerns reports whether the checks of a receipt look at a name. They do if the name was known at
// that receipt, and the user has not accepted its present value.
func (n *name) concerns(r *Receipt) bool { return n.first <= r.position && n.accepted < r.position }

// isSuperseded reports whether a later definition has replaced the one at a position, which was
// still in use there.
func (n *name) isSuperseded(position uint64) bool {
	return slices.ContainsFunc(n.superseded, func(s span) bool { return s.has(position) })
}

// judge returns the reason and the position of a culprit if a name does not fit a receipt, and
// otherwise zeros. It compares positions. name.spoiler is the last entry that has replaced the
// value without an ID or out of turn, and name.early a later receipt that the present replay has
// put before this one.
func (l *Ledger) judge(r *Receipt, index int) (Reason, uint64) {
	n, t := &l.names[index], r.touchOf(index)
	// writer is the entry from which the command has got the name.
	var writer uint64
	if index < len(r.writers) {
		writer = r.writers[index]
	} else if t != nil {
		writer = t.before.writer
	}
	// A script can set a parameter without an ID between two steps. The second one finds out
	// whether it does so again.
	isLeftToLaterStep := n.spoiler == n.writer && n.spoiler < l.lastStep
	switch {
	case !n.concerns(r):
	case n.spoiler > r.position && !isLeftToLaterStep:
		return Changed, n.spoiler
	// The command replaces the value without reading it, so the earlier writers do not matter.
	case t != nil && t.defines && !t.reads:
	case n.early > r.position:
		return Changed, n.early
	case t != nil && t.reads && n.spoiler > r.position && n.replayed == n.spoiler: // that work has moved before the command
		return Changed, n.spoiler
	case n.replayed < writer:
		return LeftOut, writer
	case n.replayed > r.position && n.isSuperseded(r.position), l.detour.has(r.position) && n.replayed > l.detour.upTo:
		return Changed, n.replayed
	}
	return 0, 0
}

// Check returns nil if a script may skip the command of a receipt, or return to its loop. A step
// leaves the names that it has not touched to a later loop, so that the refusal comes from the
// command with the work.
func (l *Ledger) Check(r *Receipt) *Finding {
	hasPassedLoop := l.detour.has(r.position) && l.lastLoop > l.detour.upTo
	precedesLoop := r.Kind == Step && l.lastLoop > r.position && !hasPassedLoop
	for i := range l.names {
		if precedesLoop && r.touchOf(i) == nil {
			continue
		}
		if reason, culprit := l.judge(r, i); reason != 0 {
			return l.finding(reason, i, culprit)
		}
	}
	return nil
}

// Skip records that a script has asked for the command of a receipt again. If a name does not fit,
// that stays visible to the next step. order is the newest Receipt.Order that the farm has given
// out.
func (l *Ledger) Skip(r *Receipt, order uint64) {
	// The command reads a name whose writer the present replay has left out.
	lacksInput := slices.ContainsFunc(r.touches, func(t touch) bool {
		n := &l.names[t.index]
		return t.reads && n.concerns(r) && n.replayed < t.before.writer
	})
	for _, t := range r.touches {
		n := &l.names[t.index]
		after := t.before.writer
		if t.changes {
			after = r.position
		}
		switch {
		case n.accepted >= r.position:
			n.replayed = n.writer
		case lacksInput && t.changes: // a later command can still replay that input, but this result would differ
			n.replayed = min(n.replayed, t.before.writer)
		case t.defines && !t.reads:
			n.replayed, n.early = after, 0
		// The replay has left out the earlier writer, which must stay visible.
		case n.replayed < t.before.writer:
		case n.replayed > r.position && n.isSuperseded(r.position):
			n.early = max(n.early, n.replayed)
		case t.changes:
			n.replayed = after
		}
	}
	// The script has not asked for a step or loop that has run before this receipt.
	passesStep := r.before.lastStep > l.cursor
	if passesStep && r.changesNames() {
		l.markEarly(r)
	}
	if passesStep {
		l.detour = span{after: l.cursor, upTo: r.position - 1}
	} else if r.position <= l.cursor && !l.detour.has(r.position) { // another start begins
		l.detour = span{}
	}
	l.cursor, l.skippedAt, l.hasSkippedCopy = r.position, order, l.SharesIDs(r)
	l.touch()
}

// Accept lets all present receipts pass with the names that do not fit one of them, and with those
// that other work has changed. r can be nil.
func (l *Ledger) Accept(r *Receipt) {
	for i := range l.names {
		n := &l.names[i]
		isInDoubt := n.spoiler != 0 || n.early != 0
		if r != nil && !isInDoubt {
			reason, _ := l.judge(r, i)
			isInDoubt = reason != 0
		}
		if isInDoubt {
			n.accepted, n.replayed, n.early, n.spoiler = l.next-1, n.writer, 0, 0
		}
	}
	l.others, l.Lacks = 0, "" // a further change by other work needs a new entry
	l.touch()
}

// CheckGain returns nil if further rounds of a loop would find the names as the loop has left them.
func (l *Ledger) CheckGain(r *Receipt) *Finding {
	for i := range l.names {
		n := &l.names[i]
		isOfLoop := n.definer <= r.position || n.isSuperseded(r.position)
		if n.concerns(r) && n.writer > r.position && isOfLoop {
			return l.finding(Changed, i, n.writer)
		}
	}
	return nil
}

// Successors returns the receipts after that of a loop which has ended. They have seen its old
// result, so their commands must run again if it gains rounds. The finding names one that cannot.
func (l *Ledger) Successors(loop *Receipt) (later []*Receipt, f *Finding) {
	buildsOnOlderValue := func(t touch) bool { return t.changes && !t.defines && t.before.writer <= loop.position }
	l.entriesFrom(loop.position+1, func(r *Receipt) bool {
		hasLastingEffect := r.Kind == Loop || r.Kind == Outside || r.Sent || r.IsAdopted()
		switch {
		case r.Kind == OtherWork:
		case hasLastingEffect, slices.ContainsFunc(r.touches, buildsOnOlderValue):
			f = &Finding{Reason: BuiltOn, Kind: r.Kind, Key: r.Key}
		default:
			later = append(later, r)
		}
		return f == nil
	})
	return later, f
}

// Reopen removes the result of Successors, so that the loop is the newest receipt again.
func (l *Ledger) Reopen(loop *Receipt, later []*Receipt) {
	for _, r := range later {
		l.Remove(r)
	}
	l.newest, l.lastStep = loop.position, min(l.lastStep, loop.position)
}

// Newest returns the newest receipt, or nil. The ledger can be nil.
func (l *Ledger) Newest() *Receipt {
	if l == nil {
		return nil
	}
	return l.at(l.newest)
}
