package namespaces

import (
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/sorted"
	"farm/scheduler/record"
)

// namespacePrefix is followed by the name of a namespace, in the key of its record.Namespace.
const namespacePrefix = "n/"

// Store holds all namespaces. Each record.Namespace is in memory, but items and earlier versions
// are only in the records on disk. Whoever changes a namespace calls Touch, and Settle later writes
// all touched namespaces.
type Store struct {
	records      record.Records
	chunks       *blobs.ChunkStore
	byName       map[string]*record.Namespace
	nameBytes    int                 // total length of the keys of byName
	dirty        []*record.Namespace // the next Settle writes them
	lastDropTime int64               // keeps content versions unique, see droppedKey; can be 0

	largeOn    map[record.HomeWorkerKey]int64 // number of large namespaces on each home worker
	largeBytes uint64                         // size from which a namespace is large

	changedBytes uint64 // the counter of ChangedBytes
	skipsUndo    bool   // the current change keeps no replaced values

	// Only queries read these indexes.
	existing sorted.Map[string, struct{}] // names of the namespaces that have a version
	usage    namespaceUsage
}

// New returns a store that has loaded none of its records.
func New(records record.Records, chunks *blobs.ChunkStore) Store {
	return Store{
		records:    records,
		chunks:     chunks,
		byName:     map[string]*record.Namespace{},
		largeOn:    map[record.HomeWorkerKey]int64{},
		largeBytes: resources.CostlyMoveBytes,
		usage:      newNamespaceUsage(),
	}
}

// Get returns a namespace, or nil.
func (s *Store) Get(name string) *record.Namespace { return s.byName[name] }

// GetOrEmpty returns a namespace, or an empty one that is not in the store.
func (s *Store) GetOrEmpty(name string) *record.Namespace {
	if ns := s.byName[name]; ns != nil {
		return ns
	}
	return &record.Namespace{Name: name}
}

// Lacks reports whether the store has no namespace of that name, not even one that only has waiting
// tasks.
func (s *Store) Lacks(name string) bool { return s.byName[name] == nil }

// Count returns the number of namespaces, including those that only have waiting tasks.
func (s *Store) Count() int { return len(s.byName) }

// List returns up to limit existing namespaces in the order of their names, without the names that
// sort before from.
func (s *Store) List(from string, limit int) (list []*record.Namespace) {
	for _, name := range sorted.Keys(&s.existing, from, limit) {
		list = append(list, s.Get(name))
	}
	return list
}

// Open returns a namespace, and creates it if necessary.
func (s *Store) Open(name string, now int64) *record.Namespace {
	ns := s.byName[name]
	if ns == nil {
		ns = &record.Namespace{Name: name, Created: now}
		s.byName[name] = ns
		s.nameBytes += len(name)
		s.Touch(ns)
	}
	return ns
}

// Remove removes a namespace that has neither items nor tasks.
func (s *Store) Remove(ns *record.Namespace) {
	ns.Gone = true
	delete(s.byName, ns.Name)
	s.nameBytes -= len(ns.Name)
	s.records.Delete(namespacePrefix + ns.Name)
}

// Touch marks a changed namespace, so that the next Settle writes it.
func (s *Store) Touch(ns *record.Namespace) {
	s.countLarge(ns)
	if !ns.Dirty {
		ns.Dirty = true
		s.dirty = append(s.dirty, ns)
	}
}

// Settle writes the changed namespaces to the records.
func (s *Store) Settle() {
	for _, ns := range s.dirty {
		ns.Dirty = false
		if !ns.Gone {
			s.records.Put(namespacePrefix+ns.Name, ns.Append(nil))
		}
	}
	s.dirty = active.Emptied(s.dirty)
}

// Unsettled returns the number of namespaces that the next Settle writes.
func (s *Store) Unsettled() int { return len(s.dirty) }

// Load reads the namespaces. The function each must call load with every record whose key has the
// prefix.
func (s *Store) Load(each func(prefix string, load func([]byte) error)) {
	each(namespacePrefix, s.loadNamespace)
	each(droppedKey, s.loadDropped)
	each(record.UndoLogPrefix, s.loadUndoLog)
}

// loadNamespace decodes the result of record.Namespace.Append, and adds the namespace to the store.
func (s *Store) loadNamespace(b []byte) error {
	r := wire.NewReader(b)
	format := r.Byte()
	if format != record.RecordVersion && format != record.PartsVersion {
		return &record.VersionError{What: "namespace record", Got: format, Want: record.PartsVersion}
	}
	ns := &record.Namespace{
		Name: r.String(), Version: r.Uint(), Epoch: r.Uint(), Worker: r.String(), Incarnation: r.Uint(),
		Items: r.Uint(), Bytes: r.Uint(), Cleared: r.Uint(), Created: r.Int(), Changed: r.Int(),
	}
	if format == record.PartsVersion { // the namespace has values in chunks
		ns.ChunkedBytes = r.Uint()
	}
	s.byName[ns.Name] = ns
	s.nameBytes += len(ns.Name)
	if ns.Exists() {
		sorted.Put(&s.existing, ns.Name, struct{}{})
	}
	s.usage.countSize(ns, size{})
	s.countLarge(ns)
	return r.Done()
}

// Loaded completes Load, once the live tasks are in their namespace queues.
func (s *Store) Loaded(level uint64) {
	// The mark below tells TestPurity that the order of the map cannot affect the result.
	for _, ns := range s.byName { // only maxima
		s.CountQueue(ns)
	}
	s.UpdateLargeThreshold(level)
}

// LoadOnly reads the named namespaces, for a store that only answers queries about their content.
func (s *Store) LoadOnly(names []string) error {
	for _, name := range names {
		if b := s.records.Get(namespacePrefix + name); b != nil {
			if err := s.loadNamespace(b); err != nil {
				return fmt.Errorf("namespace %s: %w", name, err)
			}
		}
	}
	return nil
}

// Records returns the records as the store reads them. In a [Store.ReaderView], the members of a
// loop have their items from before the present round.
func (s *Store) Records() record.Records { return s.records }

// TableForTests returns the map of all namespaces. Tests visit it to check invariants, and fill it
// to reach a limit. No rule may use it.
func (s *Store) TableForTests() map[string]*record.Namespace { return s.byName }

// Footprint returns the bytes that the namespaces count in the memory budget.
func (s *Store) Footprint() uint64 {
	return uint64(s.Count()*record.NamespaceMemory + record.Allocated(s.nameBytes))
}

// Usages returns the greatest use that a namespace makes of each limit. blocked is the usage of the
// limit on blocked tasks, which only joins the list. A token restricts the result to its own
// namespaces, and can be nil.
func (s *Store) Usages(blocked record.LimitUsage, token *record.Token) []record.LimitUsage {
	usage := &s.usage
	return []record.LimitUsage{
		usage.tasks.Usage("namespace_tasks", token),
		blocked,
		usage.items.Usage("namespace_items", token),
		usage.bytes.Usage("namespace_bytes", token),
		usage.wholeBytes.Usage("namespace_unchunked_bytes", token),
	}
}

// namespaceUsage tracks the fullest namespaces for each limit.
type namespaceUsage struct{ tasks, items, bytes, wholeBytes record.Fullest }

func newNamespaceUsage() namespaceUsage {
	return namespaceUsage{
		tasks:      record.Fullest{Limit: record.MaxNamespaceQueue},
		items:      record.Fullest{Limit: record.MaxItems},
		bytes:      record.Fullest{Limit: record.MaxNamespaceBytes},
		wholeBytes: record.Fullest{Limit: record.MaxWholeBytes},
	}
}

// countSize records the size of a namespace after a change of its items.
func (u *namespaceUsage) countSize(ns *record.Namespace, before size) {
	after := sizeOf(ns)
	u.items.Move(ns.Name, before.items, after.items)
	u.bytes.Move(ns.Name, before.bytes, after.bytes)
	u.wholeBytes.Move(ns.Name, before.wholeBytes, after.wholeBytes)
}

// size has the amounts of a namespace that depend on its items. wholeBytes is the part of bytes
// that is not in chunks.
type size struct{ items, bytes, wholeBytes uint64 }

func sizeOf(ns *record.Namespace) size {
	return size{items: ns.Items, bytes: ns.Bytes, wholeBytes: ns.Bytes - ns.ChunkedBytes}
}
