package ledger

import "slices"

// maxSpans limits name.superseded, the earlier definitions of a name that commands have used.
const maxSpans = 8

// Work describes a command whose receipt begins.
type Work struct {
	Cell          // for a set, it defines the variable
	Method string // a method can use all names
	IsSet  bool
	// IsUnordered means that the command has run at the same time as an earlier one.
	IsUnordered bool
	// Lasts asks for the lifetime of a step's receipt.
	Lasts bool
	// Names returns all names of the namespace.
	Names func() []string
}

// Change is the change of one name.
type Change struct {
	Name          string
	Existed       bool
	IsDeclaration bool
	// Sums returns hashes of the content before and after the change.
	Sums func() (before, after uint64)
}

// list returns the index of a name, and adds it if necessary.
func (l *Ledger) list(key string, position uint64) int {
	index, isListed := l.indexOf[key]
	if !isListed {
		index = len(l.names)
		l.names, l.indexOf[key] = append(l.names, name{key: key, first: position}), index
	}
	return index
}

// touchName returns the touch of a name, and creates it if necessary.
func (l *Ledger) touchName(r *Receipt, index int) *touch {
	if t := r.touchOf(index); t != nil {
		return t
	}
	r.touches = append(r.touches, touch{index: uint64(index), before: l.names[index].nameState})
	return &r.touches[len(r.touches)-1]
}

// place gives a new entry its position.
func (l *Ledger) place(r *Receipt, version uint64) {
	r.position, r.version, r.before = l.next, l.versionBase+version, l.landmarks
	l.next++
	l.noteVersion(r)
}

// choosesToLast reports whether the receipt of some work will be a lasting one.
func (l *Ledger) choosesToLast(r *Receipt, w *Work) bool {
	// Such work can fill 1/share of the limits of lasting receipts.
	var share uint64
	switch {
	case r.Until != 0:
		return false
	case w.Lasts:
		share = 1
	case w.IsSet:
		share = setShare
	case len(w.Defines) > 0, r.isFirstCall && l.firstMethod == "":
		share = setupShare
	default:
		return false
	}
	return l.lasting.isBelow(MaxLasting/share, MaxLastingBytes/share) || r.Kind == Step || r.Kind == Loop
}

// Begin prepares a new receipt before its first change. version is the first one of the namespace
// that includes it. The caller must Put it.
func (l *Ledger) Begin(r *Receipt, w *Work, version uint64) {
	l.place(r, version)
	// The cursor is the receipt that the script has last run or skipped, so it lies before newest
	// during a replay. An overdue command was submitted by an earlier start, and runs only now. An
	// early one is new, and comes before a step or loop that the replay has yet to reach.
	r.isOverdue = r.Order <= l.skippedAt && l.cursor < l.newest // otherwise the replay has reached it
	r.isEarly, r.isUnordered = l.cursor < l.lastStep && !r.isOverdue, w.IsUnordered
	if r.isEarly {
		l.detour = span{after: l.cursor, upTo: r.position - 1}
	}
	r.isFirstCall = w.Method != "" && r.Kind != Loop && (l.firstMethod == "" || l.firstMethod == w.Method)
	r.lasts = l.choosesToLast(r, w)
	if l.firstMethod == "" {
		l.firstMethod = w.Method
	}
	if l.hasUnlisted && (r.Kind == Step || r.Kind == Loop) {
		for _, key := range w.Names() {
			l.list(key, r.position)
		}
		l.hasUnlisted = false
	}
	for _, index := range l.indexesOf(w.Reads) {
		l.read(r, index)
	}
	if r.Kind == Step || r.Kind == Loop {
		l.recordWriters(r)
	}
	for _, key := range w.Defines {
		if len(l.names) < MaxNames {
			l.define(r, l.list(key, r.position))
		}
	}
	l.noteUses(w.Uses)
	if w.Method != "" {
		l.useAll(r)
	}
	l.newest, l.others = r.position, 0
	if !r.isOverdue {
		l.cursor = r.position
	}
	if r.Kind == Loop {
		l.lastLoop = r.position
	}
}

// recordWriters sets Receipt.writers. An interrupted replay of an older script can have left names
// whose replayed writer is behind their writer, and which the new script never replays. Such a name
// gets the writer 0, which any replay satisfies, unless the command reads it.
func (l *Ledger) recordWriters(r *Receipt) {
	r.writers = make([]uint64, len(l.names))
	for i := range l.names {
		if n := &l.names[i]; n.replayed >= n.writer || r.isOverdue || r.touchOf(i) != nil {
			r.writers[i] = n.writer
		}
	}
}

// useAll records that a command can have used each name. A call of the first method sets the
// variables up, and so uses only those that it does not change; see Apply.
func (l *Ledger) useAll(r *Receipt) {
	if r.isFirstCall {
		return
	}
	for i := range l.names {
		l.names[i].lastUse = max(l.names[i].lastUse, r.position)
	}
}

// indexesOf returns the indexes of those names that the ledger lists.
func (l *Ledger) indexesOf(keys []string) (indexes []uint64) {
	for _, key := range keys {
		if index, isListed := l.indexOf[key]; isListed {
			indexes = append(indexes, uint64(index))
		}
	}
	return indexes
}

// read records that a command uses a name, and with it the names in its definition.
func (l *Ledger) read(r *Receipt, index uint64) {
	n := &l.names[index]
	// This also ends the recursion for definitions that use each other.
	if n.lastUse == r.position {
		return
	}
	l.touchName(r, int(index)).reads, n.lastUse = true, r.position
	for _, used := range n.uses {
		l.read(r, used)
	}
}

// noteUses sets name.uses for new definitions.
func (l *Ledger) noteUses(list []Use) {
	for _, u := range list {
		_, isListed := l.indexOf[u.By]
		used := l.indexesOf(u.Names)
		if !isListed && (len(used) == 0 || len(l.names) >= MaxNames) {
			continue
		}
		n := &l.names[l.list(u.By, l.next)]
		if u.IsMethod {
			used = slices.Compact(slices.Sorted(slices.Values(append(used, n.uses...))))
		}
		n.uses = used
	}
}

// define records that an entry gives a name a value that does not depend on its earlier one.
func (l *Ledger) define(r *Receipt, index int) {
	t, n := l.touchName(r, index), &l.names[index]
	if t.defines {
		return
	}
	if n.lastUse > n.definer {
		n.superseded = append(n.superseded, span{after: n.definer, upTo: n.lastUse})
	}
	if len(n.superseded) > maxSpans { // the joined span can only add findings
		n.superseded[1].after = n.superseded[0].after
		n.superseded = keepNewest(n.superseded, maxSpans)
	}
	t.defines = true
	n.definer, n.early, n.accepted = r.position, 0, 0
	if !r.isOverdue {
		n.replayed = n.writer
	}
}

// Apply records changes of a receipt's command. It reports whether the caller must Put the receipt.
//
// Messages, timers and further rounds can come after the commands that follow in the script. Their
// order among these is chance, and no replay could repeat it. So they make nobody the writer of a
// name.
func (l *Ledger) Apply(r *Receipt, changes []Change, version uint64) (hasChanged bool) {
	// l.others is not 0 if work without an ID has followed the newest receipt.
	isLate := r.isUnordered || r.position != l.newest || l.others != 0
	for _, c := range changes {
		_, isListed := l.indexOf[c.Name]
		if !isListed && len(l.names) >= MaxNames {
			continue
		}
		index := l.list(c.Name, r.position)
		if !isLate && l.names[index].writer != r.position {
			l.write(r, index, c)
			hasChanged = true
		}
		l.names[index].version = l.versionBase + version
	}
	if hasChanged && r.isEarly {
		l.markEarly(r)
	}
	l.touch()
	return hasChanged
}

// write makes a receipt the writer of a name.
func (l *Ledger) write(r *Receipt, index int, c Change) {
	if c.IsDeclaration || !c.Existed || r.isFirstCall {
		l.define(r, index)
	}
	t, n := l.touchName(r, index), &l.names[index]
	t.changes = true
	n.writer = r.position
	if !r.isOverdue {
		n.replayed = r.position
	}
	if !t.defines {
		n.lastUse = r.position
	}
	// The spoiler of a name is the entry that has replaced its value out of turn, or without an ID.
	if c.Existed && r.isEarly {
		n.spoiler, n.accepted = r.position, 0
	}
	if c.Existed && (r.Kind == Step || r.Kind == Loop) {
		l.lastStep = r.position
	}
}

// markEarly records that a receipt comes before earlier ones in the present replay.
func (l *Ledger) markEarly(r *Receipt) {
	for _, t := range r.touches {
		l.names[t.index].early = r.position
	}
}

// ApplyOther records the changes of a task without a receipt. A name that gets back the content
// which the newest receipt has left counts as unchanged.
func (l *Ledger) ApplyOther(task string, changes []Change, version uint64) {
	var r *Receipt
	hasChanged := false
	for _, c := range changes {
		index, isListed := l.indexOf[c.Name]
		if !isListed {
			l.hasUnlisted = true
			continue
		}
		if r == nil && l.others != 0 {
			r = l.at(l.others)
		}
		n := &l.names[index]
		switch isMarked := r != nil && r.touchOf(index) != nil; {
		case isMarked:
			hasChanged = l.heal(r, index, c) || hasChanged
		case c.Existed:
			r, hasChanged = l.spoil(r, index, task, c, version), true
		}
		n.replayed, n.version = n.writer, l.versionBase+version
	}
	if hasChanged {
		l.Put(r)
	}
	l.touch()
}

// spoil adds a name to the entry for other work, which is work without an ID, and returns that
// entry. r is nil if there is none yet.
func (l *Ledger) spoil(r *Receipt, index int, task string, c Change, version uint64) *Receipt {
	if r == nil {
		r = &Receipt{Kind: OtherWork}
		l.place(r, version)
		l.others = r.position
	}
	t, n := l.touchName(r, index), &l.names[index]
	t.changes, t.task = true, task
	t.sum, _ = c.Sums()
	n.writer, n.spoiler, n.accepted = r.position, r.position, 0
	return r
}

// heal takes a name out of the entry for other work if it has its earlier content again, and
// reports that.
func (l *Ledger) heal(r *Receipt, index int, c Change) bool {
	t := r.touchOf(index)
	if _, sum := c.Sums(); sum != t.sum {
		return false
	}
	l.names[index].nameState = t.before
	r.touches = slices.DeleteFunc(r.touches, func(t touch) bool { return t.index == uint64(index) })
	return true
}

// DefineOther records the definitions of a task without a receipt, even those that have changed
// nothing. In a replay, they give their names the values that these would have in a first start.
func (l *Ledger) DefineOther(c Cell) {
	for _, index := range l.indexesOf(c.Defines) {
		n := &l.names[index]
		n.replayed, n.early = n.writer, 0
	}
	l.noteUses(c.Uses)
	l.touch()
}

// Adopt adds the receipt of work from before the ledger. Its position is its Order. Nothing is
// known about its changes, so it may have used each name.
func (l *Ledger) Adopt(r *Receipt, w *Work) {
	r.position, r.lasts = r.Order, l.choosesToLast(r, w)
	for _, index := range l.indexesOf(w.Defines) {
		if l.names[index].first == 0 {
			r.touches = append(r.touches, touch{index: index, defines: true})
		}
	}
	for i := range l.names {
		if n := &l.names[i]; n.definer == 0 {
			n.lastUse = max(n.lastUse, r.position)
		}
	}
	l.newest, l.cursor = max(l.newest, r.position), max(l.cursor, r.position)
	if r.Kind == Loop {
		l.lastLoop, l.lastStep = max(l.lastLoop, r.position), max(l.lastStep, r.position)
	}
	l.Put(r)
}
