package ledger

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// Records is the durable part of the state, as in package scheduler.
type Records interface {
	Get(key string) []byte
	Put(key string, value []byte)
	Delete(key string)
	Scan(prefix, from string, fn func(key string, value []byte) bool)
}

// The keys of the store's records. Each comment names the rest of the key, and then the content.
const (
	counterKey    = "Ic"  // the number of ledgers so far
	ledgerPrefix  = "Ih/" // + namespace: the ledger without its entries
	contentPrefix = "In/" // + number of a ledger: its entries, see entryPart
	removedPrefix = "Ir/" // + number: a removed ledger of which entries remain
	reachPrefix   = "Ix/" // + home/key of an author: its Reach

	format = 1 // the first byte of each record
)

// NamespacePrefix and the name of a namespace form the key of the record of its ledger. A new
// ledger has that record only after Settle.
const NamespacePrefix = ledgerPrefix

// sweptAtOnce is the number of records of removed ledgers that one call of Sweep deletes.
const sweptAtOnce = 4096

// Store has the ledgers of all namespaces. A ledger writes its entries at once, and its other
// fields at the next Settle. A ledger can have many entries, so its removal takes two steps: Clear
// forgets the ledger, and later calls of Sweep delete its entries in portions.
type Store struct {
	// Memory is the bytes that the ledgers count in the memory budget.
	Memory uint64

	rec         Records
	byNamespace map[string]*Ledger
	count       uint64          // ledgers so far
	removed     []removedLedger // by number
	dirty       []*Ledger       // changed since the last Settle
}

// removedLedger is a ledger that Clear has removed, and whose entries Sweep has yet to delete.
type removedLedger struct {
	number    uint64
	namespace string
}

func (r removedLedger) key() string {
	return string(binary.BigEndian.AppendUint64([]byte(removedPrefix), r.number))
}

// NewStore returns a store that has loaded no record.
func NewStore(rec Records) *Store { return &Store{rec: rec, byNamespace: map[string]*Ledger{}} }

// Load reads the ledgers. An error wraps wire.ErrCorrupt.
func (s *Store) Load() (err error) {
	loadEach := func(prefix string, load func(b []byte) error) {
		s.rec.Scan(prefix, "", func(key string, b []byte) bool {
			if loadErr := load(b); loadErr != nil {
				err = fmt.Errorf("record %q: %w", key, loadErr)
			}
			return err == nil
		})
	}
	loadEach(counterKey, s.loadCounter)
	loadEach(removedPrefix, s.loadRemoved)
	loadEach(ledgerPrefix, s.loadLedger)
	return err
}

func (s *Store) loadCounter(b []byte) error {
	in := readerAfterFormat(b)
	s.count = in.Uint()
	return in.Done()
}

func (s *Store) loadRemoved(b []byte) error {
	in := readerAfterFormat(b)
	s.removed = append(s.removed, removedLedger{number: in.Uint(), namespace: in.String()})
	return in.Done()
}

func (s *Store) loadLedger(b []byte) error {
	l, err := decodeLedger(b)
	if err != nil {
		return err
	}
	l.store = s
	s.byNamespace[l.namespace] = l
	// markDirty counts the memory. The flag keeps it from also listing the ledger for Settle.
	l.dirty = true
	l.markDirty()
	l.dirty = false
	return nil
}

// readerAfterFormat returns a reader for a record that skips its first byte, the format.
func readerAfterFormat(b []byte) *wire.Reader { return wire.NewReader(b[1:]) }

// Check verifies that the stored entries of all ledgers decode. The function each must call check
// for every record with the prefix, and collect the errors.
func Check(each func(prefix string, check func(key string, b []byte) error)) {
	each(contentPrefix, func(key string, b []byte) (err error) {
		_, rest, _ := strings.Cut(key[len(contentPrefix):], "/")
		// After the number of the ledger, one letter tells an entry or a retired receipt from the
		// index.
		if rest[0] != indexPart {
			_, err = decodeReceipt(b)
		}
		return err
	})
}

// Settle writes the changed ledgers to the records.
func (s *Store) Settle() {
	for _, l := range s.dirty {
		l.dirty = false
		if s.byNamespace[l.namespace] == l { // otherwise Clear has removed it since
			s.rec.Put(ledgerPrefix+l.namespace, l.encode())
		}
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
}

// Unsettled returns the number of ledgers that the next Settle writes.
func (s *Store) Unsettled() int { return len(s.dirty) }

// Of returns the ledger of a namespace, or nil.
func (s *Store) Of(namespace string) *Ledger { return s.byNamespace[namespace] }

// Create gives a namespace its ledger, which tracks the given names. order is the newest
// Receipt.Order of the farm. The positions of new entries begin above it, because Ledger.Adopt uses
// the Order of earlier work as its position.
func (s *Store) Create(namespace string, names []string, order uint64) *Ledger {
	l := &Ledger{next: order + 1, indexOf: map[string]int{}}
	for _, ident := range names {
		l.ensureName(ident, 0)
	}
	s.add(l, namespace)
	return l
}

// add gives a new ledger its number, and makes it the ledger of a namespace.
func (s *Store) add(l *Ledger, namespace string) {
	s.count++
	s.rec.Put(counterKey, wire.AppendUint([]byte{format}, s.count))
	l.store = s
	l.namespace = namespace
	l.number = s.count
	l.prefix = numberedPrefix(l.number)
	s.byNamespace[namespace] = l
	l.markDirty()
}

// Clear removes the ledger of a namespace, if it has one. Sweep must then delete its entries.
func (s *Store) Clear(namespace string) {
	l := s.byNamespace[namespace]
	if l == nil {
		return
	}
	delete(s.byNamespace, namespace)
	s.Memory -= l.memoryBytes
	s.rec.Delete(ledgerPrefix + namespace)
	removed := removedLedger{number: l.number, namespace: namespace}
	s.rec.Put(removed.key(), wire.AppendString(wire.AppendUint([]byte{format}, removed.number), namespace))
	// The list stays sorted, so that a node that has loaded it sweeps in the same order.
	at := len(s.removed)
	for at > 0 && s.removed[at-1].number > removed.number {
		at--
	}
	s.removed = slices.Insert(s.removed, at, removed)
}

// NeedsSweep reports whether entries of removed ledgers remain.
func (s *Store) NeedsSweep() bool { return len(s.removed) > 0 }

// Sweep deletes a portion of the records of removed ledgers.
func (s *Store) Sweep() {
	const costOfScan = 16 // a scan counts as so many deleted records
	for budget := sweptAtOnce; budget > 0 && len(s.removed) > 0; budget -= costOfScan {
		removed := s.removed[0]
		prefix := numberedPrefix(removed.number)
		keys := s.firstKeys(prefix, budget)
		for _, key := range keys {
			if key[len(prefix)] == entryPart {
				s.deleteUnusedReach(mustDecodeReceipt(s.rec.Get(key)), removed.namespace)
			}
			s.rec.Delete(key)
		}
		budget -= len(keys)
		if budget > 0 { // the scan has found fewer keys than it could, so none is left
			s.rec.Delete(removed.key())
			s.removed = s.removed[1:]
		}
	}
}

func (s *Store) firstKeys(prefix string, limit int) (keys []string) {
	s.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < limit
	})
	return keys
}
