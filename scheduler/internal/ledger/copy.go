package ledger

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/base/wire"
)

// Receipts accompany their namespace into a fork, an export and an import. Export encodes a ledger
// as a copy, DecodeCopy checks that copy, and Store.Import gives it to the new namespace. A copy
// consists of:
//
//	the format, and the version of the namespace
//	the record of the ledger, with its length
//	the record of each entry, with its length, in any order

// Limits of a copy. Each ledger obeys them.
const (
	MaxCopyBytes = MaxLastingBytes + MaxPassingBytes + 32<<20 // the rest is for its names
	maxEntries   = 2 * (MaxLasting + MaxPassing)
	maxKeyBytes  = 1 << 10
	maxRounds    = 1_000_000_000
	maxCounter   = 1 << 60 // for positions and versions, so that further counting cannot overflow
)

// Export returns the copy of the ledger. version is that of its namespace. Export calls update with
// each receipt before it encodes it, so that the caller can bring the receipt up to date.
func (l *Ledger) Export(version uint64, update func(*Receipt)) []byte {
	b, _, _ := l.ExportPage(version, nil, math.MaxInt, update)
	return b
}

// ExportPage is like Export, but returns only about size bytes. pageToken is nil for the first
// page, and otherwise the nextToken of the page before. nextToken is nil after the last page. ok is
// false if the token belongs to another ledger.
//
// The first page has the names and the newest entries. Only such entries change, so the pages fit
// together even if the namespace works on between them.
func (l *Ledger) ExportPage(version uint64, pageToken []byte, size int, update func(*Receipt)) (page, nextToken []byte, ok bool) {
	end := l.next // the entries of the page lie below this position
	if len(pageToken) == 0 {
		page = wire.AppendBytes(wire.AppendUint([]byte{format}, version), l.encode())
	} else {
		// A token has the number of its ledger, and then the end.
		in := wire.NewReader(pageToken)
		if in.Uint() != l.number {
			return nil, nil, false
		}
		end = in.Uint()
	}
	var entries []*Receipt
	pageBytes := uint64(len(page))
	l.scanEntries(0, func(entry *Receipt) bool {
		if entry.position >= end {
			return false
		}
		entries = append(entries, entry)
		pageBytes += entry.storedBytes
		// The page keeps the newest entries that fit, and leaves the older ones to the next page.
		for pageBytes > uint64(size) && len(entries) > 1 {
			pageBytes -= entries[0].storedBytes
			entries = entries[1:]
			nextToken = appendNumbers(nextToken[:0], l.number, entries[0].position)
		}
		return true
	})
	for _, entry := range entries {
		update(entry)
		page = wire.AppendBytes(page, entry.encode())
	}
	return page, nextToken, true
}

// Copy is a decoded result of Export.
type Copy struct {
	ledger  *Ledger
	entries []*Receipt
}

// DecodeCopy decodes a result of Export. It checks all that a ledger relies on, because the bytes
// come from a client. The error is wire.ErrCorrupt.
func DecodeCopy(b []byte) (*Copy, error) {
	in := wire.NewReader(b)
	if in.Byte() != format {
		return nil, wire.ErrCorrupt
	}
	version := in.Uint()
	l, err := decodeLedger(in.Bytes())
	if err != nil {
		return nil, err
	}
	isTooLarge := len(b) > MaxCopyBytes || len(l.Lacks) > maxKeyBytes || max(l.next, l.versionBase, version) > maxCounter
	if isTooLarge || !l.hasValidNames() {
		return nil, wire.ErrCorrupt
	}
	l.detachFromOriginal(version)
	entries, err := l.decodeEntries(in)
	if err != nil {
		return nil, err
	}
	return &Copy{ledger: l, entries: entries}, in.Done()
}

// hasValidNames reports whether the names are distinct, and refer only to each other.
func (l *Ledger) hasValidNames() bool {
	usesUnknownName := func(name trackedName) bool { return slices.ContainsFunc(name.uses, l.lacksName) }
	return len(l.indexOf) == len(l.names) && !slices.ContainsFunc(l.names, usesUnknownName)
}

func (l *Ledger) lacksName(index uint64) bool { return index >= uint64(len(l.names)) }

// detachFromOriginal resets the fields of a decoded ledger that hold only in the original
// namespace, which had the given version.
func (l *Ledger) detachFromOriginal(version uint64) {
	l.versionBase += version                  // the versions of the new namespace begin again
	l.orderAtSkip, l.displacedOrder = 0, 0    // they refer to the tasks of the original
	l.lasting, l.passing = amount{}, amount{} // Import counts the entries again
	l.recentVersions = nil                    // no restore can return to a version of the original
	l.hasRetired = false
}

// decodeEntries reads and checks the entries in a copy of the ledger, and sorts them by position.
func (l *Ledger) decodeEntries(in *wire.Reader) ([]*Receipt, error) {
	var entries []*Receipt
	hasKey := map[string]bool{}
	hasPosition := map[uint64]bool{0: true} // no entry can have the position 0
	isToUnknownName := func(access nameAccess) bool { return l.lacksName(access.index) }
	for len(in.Rest()) > 0 {
		entry, err := decodeReceipt(in.Bytes())
		if err != nil {
			return nil, err
		}
		isRepeated := hasPosition[entry.position] || (entry.Kind != OtherWork && hasKey[entry.Key])
		isTooLarge := len(entry.Key) > maxKeyBytes || len(entry.Result.Outcome) > MaxOutcome || entry.Rounds.Done > maxRounds
		isOutOfRange := entry.position >= l.next || entry.Kind > Outside || slices.ContainsFunc(entry.accesses, isToUnknownName)
		if isRepeated || isTooLarge || isOutOfRange || len(entries) == maxEntries {
			return nil, wire.ErrCorrupt
		}
		hasPosition[entry.position] = true
		hasKey[entry.Key] = true
		entry.Order = 0       // it refers to the tasks of the original
		entry.storedBytes = 0 // the new ledger has not stored it yet
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, func(a, b *Receipt) int { return cmp.Compare(a.position, b.position) })
	return entries, nil
}

// Import gives the ledger of a copy to a namespace that has none, before its first version.
//
// The copy can have receipts of the kind Outside, which commands in other groups have left. Such a
// command lists the namespaces that it has changed in its reach ([Store.Reach]). The new namespace
// joins that list only if it has the name of the original, and if mayUse accepts the command's
// home, the first namespace of its group.
func (s *Store) Import(namespace string, imported *Copy, mayUse func(namespace string) bool) {
	l := imported.ledger
	hasSameName := l.namespace == namespace
	if !hasSameName {
		l.copiedBelow = l.next
		l.hasSkippedCopy = false
	}
	// The author in Lacks gets the new namespace as its home. With another home, a refusal would
	// show the client the namespaces in which the commands of that home have left effects.
	if key, _ := SplitAuthor(l.Lacks); key != "" {
		l.Lacks = Author(key, namespace)
	}
	staysInReach := func(receipt *Receipt) bool {
		_, home := SplitAuthor(receipt.Key)
		return hasSameName && mayUse(home)
	}
	imported.forgetOutsideWriters(staysInReach)
	s.add(l, namespace)
	for _, entry := range imported.entries {
		if entry.Kind != Outside || !hasSameName {
			l.Put(entry)
			continue
		}
		// Outside the reach the receipt is dropped, so that the next message of its command extends
		// the reach.
		if staysInReach(entry) {
			l.Put(entry)
			s.Extend(entry.Key, namespace)
		}
	}
}

// SharesIDs reports whether the ledger is a copy, and a script uses IDs that the tasks and steps of
// the original can still have. That is so if the given receipt, which can be nil, or one that was
// skipped earlier stems from the original.
func (l *Ledger) SharesIDs(receipt *Receipt) bool {
	return l.hasSkippedCopy || (receipt != nil && receipt.position < l.copiedBelow)
}

// forgetOutsideWriters handles the commands in other groups that have changed the original, but do
// not have the copy in their reach. No replay will skip their receipts in the copy, so no check may
// expect them as the writers of names.
func (c *Copy) forgetOutsideWriters(staysInReach func(*Receipt) bool) {
	isOutOfReach := map[uint64]bool{}
	forget := func(writer *uint64) {
		if isOutOfReach[*writer] {
			*writer = 0
		}
	}
	for _, entry := range c.entries {
		isOutOfReach[entry.position] = entry.Kind == Outside && !staysInReach(entry)
		for i := range entry.writers {
			forget(&entry.writers[i])
		}
		for i := range entry.accesses {
			forget(&entry.accesses[i].before.writer)
		}
	}
	for i := range c.ledger.names {
		forget(&c.ledger.names[i].writer)
	}
}
