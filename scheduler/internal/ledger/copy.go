package ledger

import (
	"slices"

	"farm/internal/wire"
)

// Export returns the ledger for a copy of its namespace, which has the given version. complete can
// bring each receipt up to date.
func (l *Ledger) Export(version uint64, complete func(*Receipt)) []byte {
	b := wire.AppendBytes(wire.AppendUint([]byte{format}, version), l.record())
	l.entriesFrom(0, func(r *Receipt) bool {
		complete(r)
		b = wire.AppendBytes(b, r.record())
		return true
	})
	return b
}

// Copy is a decoded result of Export.
type Copy struct {
	ledger  *Ledger
	entries []*Receipt
}

// DecodeCopy checks all that a ledger relies on, because the bytes come from a client. The error is wire.ErrCorrupt.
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
	const greatest = 1 << 60 // leaves room to count on
	isBeyond := func(index uint64) bool { return index >= uint64(len(l.names)) }
	usesUnknownName := func(n name) bool { return slices.ContainsFunc(n.uses, isBeyond) }
	if len(l.indexOf) != len(l.names) || slices.ContainsFunc(l.names, usesUnknownName) || max(l.next, l.versionBase, version) > greatest {
		return nil, wire.ErrCorrupt
	}
	l.versionBase += version
	l.lasting, l.passing, l.recent, l.hasRetired, l.displaced = amount{}, amount{}, nil, false, 0
	c, hasKey := &Copy{ledger: l}, map[string]bool{}
	lacksName := func(t touch) bool { return isBeyond(t.index) }
	var last uint64
	for len(in.Rest()) > 0 {
		r, err := decodeReceipt(in.Bytes())
		if err != nil {
			return nil, err
		}
		isInOrder := last < r.position && r.position < l.next
		isRepeated := r.Kind != OtherWork && hasKey[r.Key]
		if !isInOrder || isRepeated || r.Kind > Outside || slices.ContainsFunc(r.touches, lacksName) {
			return nil, wire.ErrCorrupt
		}
		last, hasKey[r.Key] = r.position, true
		r.Order, r.storedBytes = 0, 0 // it refers to the tasks of the original
		c.entries = append(c.entries, r)
	}
	return c, in.Done()
}

// Import gives a namespace without a ledger that of a copy, before its first version. A command that has reached
// the original from outside learns of the copy only if that has the same name.
func (s *Store) Import(namespace string, c *Copy) {
	isRestored := c.ledger.namespace == namespace
	if !isRestored {
		c.ledger.senders = nil
	}
	s.add(c.ledger, namespace)
	for _, r := range c.entries {
		c.ledger.Put(r)
		if isRestored && r.Kind == Outside {
			s.Extend(r.Key, namespace)
		}
	}
}
