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

// The records of the store.
const (
	counterKey    = "Ic"  // the number of ledgers so far
	ledgerPrefix  = "Ih/" // + namespace: the ledger without its entries
	contentPrefix = "In/" // + number of a ledger: its entries, see entryPart
	removedPrefix = "Ir/" // + number: a removed ledger of which entries remain
	reachPrefix   = "Ix/" // + home/key of an author: its Reach

	format = 1 // the first byte of each record
)

// NamespacePrefix and the name of a namespace give a key that exists if the namespace has a settled
// ledger.
const NamespacePrefix = ledgerPrefix

// sweptAtOnce is the number of records of removed ledgers that one call of Sweep deletes.
const sweptAtOnce = 4096

// Store has the ledgers of all namespaces.
type Store struct {
	// Memory is the bytes that the ledgers count in the memory budget.
	Memory uint64

	rec         Records
	byNamespace map[string]*Ledger
	count       uint64 // ledgers so far
	removed     []removedLedger
	dirty       []*Ledger
}

type removedLedger struct {
	number    uint64
	namespace string
}

func (x removedLedger) key() string {
	return string(binary.BigEndian.AppendUint64([]byte(removedPrefix), x.number))
}

// NewStore returns a store that has loaded no record.
func NewStore(rec Records) *Store { return &Store{rec: rec, byNamespace: map[string]*Ledger{}} }

// Load reads the ledgers. An error wraps wire.ErrCorrupt.
func (s *Store) Load() (err error) {
	each := func(prefix string, load func(b []byte) error) {
		s.rec.Scan(prefix, "", func(key string, b []byte) bool {
			if problem := load(b); problem != nil {
				err = fmt.Errorf("record %q: %w", key, problem)
			}
			return err == nil
		})
	}
	each(counterKey, func(b []byte) error {
		in := wire.NewReader(b[1:])
		s.count = in.Uint()
		return in.Done()
	})
	each(removedPrefix, func(b []byte) error {
		in := wire.NewReader(b[1:])
		s.removed = append(s.removed, removedLedger{number: in.Uint(), namespace: in.String()})
		return in.Done()
	})
	each(ledgerPrefix, func(b []byte) error {
		l, err := decodeLedger(b)
		if err == nil {
			// touch counts the memory. While dirty is set, it does not list the ledger for Settle.
			l.store, s.byNamespace[l.namespace], l.dirty = s, l, true
			l.touch()
			l.dirty = false
		}
		return err
	})
	return err
}

// Check reads the entries of all ledgers through each, which passes on the records with a prefix.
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
		if s.byNamespace[l.namespace] == l {
			s.rec.Put(ledgerPrefix+l.namespace, l.record())
		}
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
}

// Unsettled returns the number of ledgers that the next Settle writes.
func (s *Store) Unsettled() int { return len(s.dirty) }

// Of returns the ledger of a namespace, or nil.
func (s *Store) Of(namespace string) *Ledger { return s.byNamespace[namespace] }

// Create gives a namespace with some names its ledger. The positions of new entries begin above
// order.
func (s *Store) Create(namespace string, names []string, order uint64) *Ledger {
	l := &Ledger{next: order + 1, indexOf: map[string]int{}}
	for _, key := range names {
		l.list(key, 0)
	}
	s.add(l, namespace)
	return l
}

func (s *Store) add(l *Ledger, namespace string) {
	s.count++
	s.rec.Put(counterKey, wire.AppendUint([]byte{format}, s.count))
	l.store, l.namespace, l.number, l.prefix = s, namespace, s.count, numberedPrefix(s.count)
	s.byNamespace[namespace] = l
	l.touch()
}

// Clear removes the ledger of a namespace, if it has one. Sweep must then delete its entries.
func (s *Store) Clear(namespace string) {
	l := s.byNamespace[namespace]
	if l == nil {
		return
	}
	delete(s.byNamespace, namespace)
	s.Memory -= l.counted
	s.rec.Delete(ledgerPrefix + namespace)
	x := removedLedger{number: l.number, namespace: namespace}
	s.rec.Put(x.key(), wire.AppendString(wire.AppendUint([]byte{format}, x.number), namespace))
	at := len(s.removed) // Load finds them in the order of their numbers
	for at > 0 && s.removed[at-1].number > x.number {
		at--
	}
	s.removed = slices.Insert(s.removed, at, x)
}

// NeedsSweep reports whether entries of removed ledgers remain.
func (s *Store) NeedsSweep() bool { return len(s.removed) > 0 }

// Sweep deletes some of the entries of removed ledgers.
func (s *Store) Sweep() {
	const costOfScan = 16 // in records
	for budget := sweptAtOnce; budget > 0 && len(s.removed) > 0; budget -= costOfScan {
		x, prefix := s.removed[0], numberedPrefix(s.removed[0].number)
		keys := s.firstKeys(prefix, budget)
		for _, key := range keys {
			if key[len(prefix)] == entryPart {
				s.tidyReachOf(mustReceipt(s.rec.Get(key)), x.namespace)
			}
			s.rec.Delete(key)
		}
		budget -= len(keys)
		if budget > 0 {
			s.rec.Delete(x.key())
			s.removed = s.removed[1:]
		}
	}
}

func (s *Store) firstKeys(prefix string, most int) (keys []string) {
	s.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < most
	})
	return keys
}
