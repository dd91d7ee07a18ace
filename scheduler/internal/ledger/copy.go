package ledger

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/base/wire"
)

// Limits of a copy. Each ledger obeys them.
const (
	MaxCopyBytes = MaxLastingBytes + MaxPassingBytes + 32<<20 // the rest is for its names
	maxEntries   = 2 * (MaxLasting + MaxPassing)
	maxKeyBytes  = 1 << 10
	maxRounds    = 1_000_000_000
)

// Export returns the ledger for a copy of its namespace, which has the given version. complete can
// bring each receipt up to date.
func (l *Ledger) Export(version uint64, complete func(*Receipt)) []byte {
	b, _, _ := l.ExportPage(version, nil, math.MaxInt, complete)
	return b
}

// ExportPage is like Export, but returns about size bytes, and the name of the next page unless
// this is the last. page is nil for the first one. ok is false if the page belongs to another
// ledger.
//
// The first page has the names and the newest entries. Only such entries change, so the pages fit
// together even if the namespace works on between them.
func (l *Ledger) ExportPage(version uint64, page []byte, size int, complete func(*Receipt)) (b, next []byte, ok bool) {
	end := l.next
	// The name of a page has the number of its ledger, and the position below which its entries
	// lie.
	if in := wire.NewReader(page); len(page) == 0 {
		b = wire.AppendBytes(wire.AppendUint([]byte{format}, version), l.record())
	} else if in.Uint() != l.number {
		return nil, nil, false
	} else {
		end = in.Uint()
	}
	var entries []*Receipt
	total := uint64(len(b))
	l.entriesFrom(0, func(r *Receipt) bool {
		if r.position >= end {
			return false
		}
		entries, total = append(entries, r), total+r.storedBytes
		// The page keeps the newest entries that fit, and leaves the older ones to the next page.
		for total > uint64(size) && len(entries) > 1 {
			entries, total = entries[1:], total-entries[0].storedBytes
			next = appendNumbers(next[:0], l.number, entries[0].position)
		}
		return true
	})
	for _, r := range entries {
		complete(r)
		b = wire.AppendBytes(b, r.record())
	}
	return b, next, true
}

// Copy is a decoded result of Export.
type Copy struct {
	ledger  *Ledger
	entries []*Receipt
}

// DecodeCopy checks all that a ledger relies on, because the bytes come from a client. The error is
// wire.ErrCorrupt.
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
	const greatest = 1 << 60 // so that further counting cannot overflow
	isBeyond := func(index uint64) bool { return index >= uint64(len(l.names)) }
	usesUnknownName := func(n name) bool { return slices.ContainsFunc(n.uses, isBeyond) }
	isTooLarge := len(b) > MaxCopyBytes || len(l.Lacks) > maxKeyBytes
	if isTooLarge || len(l.indexOf) != len(l.names) || slices.ContainsFunc(l.names, usesUnknownName) || max(l.next, l.versionBase, version) > greatest {
		return nil, wire.ErrCorrupt
	}
	l.versionBase, l.skippedAt = l.versionBase+version, 0
	l.lasting, l.passing, l.recent, l.hasRetired, l.displaced = amount{}, amount{}, nil, false, 0
	c, hasKey := &Copy{ledger: l}, map[string]bool{}
	lacksName := func(t touch) bool { return isBeyond(t.index) }
	// No entry can have the position 0.
	hasPosition := map[uint64]bool{0: true}
	for len(in.Rest()) > 0 {
		r, err := decodeReceipt(in.Bytes())
		if err != nil {
			return nil, err
		}
		isRepeated := hasPosition[r.position] || (r.Kind != OtherWork && hasKey[r.Key])
		isTooLarge := len(r.Key) > maxKeyBytes || len(r.Result.Outcome) > MaxOutcome || r.Rounds.Done > maxRounds || len(c.entries) == maxEntries
		if r.position >= l.next || isRepeated || isTooLarge || r.Kind > Outside || slices.ContainsFunc(r.touches, lacksName) {
			return nil, wire.ErrCorrupt
		}
		hasPosition[r.position], hasKey[r.Key] = true, true
		r.Order, r.storedBytes = 0, 0 // it refers to the tasks of the original
		c.entries = append(c.entries, r)
	}
	slices.SortFunc(c.entries, func(a, b *Receipt) int { return cmp.Compare(a.position, b.position) })
	return c, in.Done()
}

// Import gives the ledger of a copy to a namespace that has none, before its first version. The
// copy can have receipts of the kind Outside, from commands in other groups. The namespace joins
// the reach of such a command only if it has the name of the original, and if mayUse accepts the
// command's home.
func (s *Store) Import(namespace string, c *Copy, mayUse func(namespace string) bool) {
	l, isRestored := c.ledger, c.ledger.namespace == namespace
	if !isRestored {
		l.copiedBelow, l.hasSkippedCopy = l.next, false
	}
	if key, _ := SplitAuthor(l.Lacks); key != "" {
		l.Lacks = Author(key, namespace)
	}
	staysInReach := func(r *Receipt) bool {
		_, home := SplitAuthor(r.Key)
		return isRestored && mayUse(home)
	}
	c.forgetOutsideWriters(staysInReach)
	s.add(l, namespace)
	for _, r := range c.entries {
		switch {
		case r.Kind != Outside || !isRestored:
			l.Put(r)
		case staysInReach(r): // otherwise the receipt goes, so that the next message of its author extends the reach
			l.Put(r)
			s.Extend(r.Key, namespace)
		}
	}
}

// SharesIDs reports whether the ledger is a copy, and a script uses IDs that the tasks and steps of
// the original can still have. That is so if r, or a receipt that was skipped earlier, stems from
// the original. r can be nil.
func (l *Ledger) SharesIDs(r *Receipt) bool {
	return l.hasSkippedCopy || (r != nil && r.position < l.copiedBelow)
}

// forgetOutsideWriters lets no replay wait for the commands that have reached the original from
// outside, but not the copy.
func (c *Copy) forgetOutsideWriters(staysInReach func(*Receipt) bool) {
	isOutside := map[uint64]bool{}
	forget := func(writer *uint64) {
		if isOutside[*writer] {
			*writer = 0
		}
	}
	for _, r := range c.entries {
		isOutside[r.position] = r.Kind == Outside && !staysInReach(r)
		for i := range r.writers {
			forget(&r.writers[i])
		}
		for i := range r.touches {
			forget(&r.touches[i].before.writer)
		}
	}
	for i := range c.ledger.names {
		forget(&c.ledger.names[i].writer)
	}
}
