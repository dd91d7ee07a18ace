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

// Store holds all namespaces. Their items and versions are only in the records.
type Store struct {
	rec       record.Records
	chunks    *blobs.ChunkStore
	byName    map[string]*record.Namespace
	nameBytes int                 // total length of the keys of byName
	dirty     []*record.Namespace // the next Settle writes them
	dropped   int64               // the time in the record droppedKey, or 0

	largeOn    map[record.HomeWorkerKey]int64 // number of large namespaces on each home worker
	largeBytes uint64                         // size from which a namespace is large

	changedBytes uint64 // the counter of ChangedBytes
	skipsUndo    bool   // the current change keeps no replaced values

	// Only queries read these indexes.
	existing sorted.Map[string, struct{}] // names of the namespaces that exist
	usage    namespaceUsage
}

// New returns a store that has loaded none of its records.
func New(rec record.Records, chunks *blobs.ChunkStore) Store {
	return Store{rec: rec, chunks: chunks, byName: map[string]*record.Namespace{}, largeOn: map[record.HomeWorkerKey]int64{},
		largeBytes: resources.CostlyMoveBytes, usage: newNamespaceUsage()}
}

// Get returns a namespace, or nil.
func (s *Store) Get(name string) *record.Namespace { return s.byName[name] }

// GetOrEmpty returns a namespace, or an empty one that is not in the store.
func (s *Store) GetOrEmpty(name string) *record.Namespace {
	if n := s.byName[name]; n != nil {
		return n
	}
	return &record.Namespace{Name: name}
}

// Lacks reports whether a namespace has neither items nor waiting tasks.
func (s *Store) Lacks(name string) bool { return s.byName[name] == nil }

// Count returns the number of namespaces, including those that only have waiting tasks.
func (s *Store) Count() int { return len(s.byName) }

// List returns up to limit existing namespaces in the order of their names. The first one is from,
// or the next one after it.
func (s *Store) List(from string, limit int) (list []*record.Namespace) {
	for _, name := range sorted.Keys(&s.existing, from, limit) {
		list = append(list, s.Get(name))
	}
	return list
}

// Open returns a namespace, and creates it if necessary.
func (s *Store) Open(name string, now int64) *record.Namespace {
	n := s.byName[name]
	if n == nil {
		n = &record.Namespace{Name: name, Created: now}
		s.byName[name] = n
		s.nameBytes += len(name)
		s.Touch(n)
	}
	return n
}

// Remove removes a namespace that has neither items nor tasks.
func (s *Store) Remove(n *record.Namespace) {
	n.Gone = true
	delete(s.byName, n.Name)
	s.nameBytes -= len(n.Name)
	s.rec.Delete("n/" + n.Name)
}

// Touch marks a changed namespace, so that the next Settle writes it.
func (s *Store) Touch(n *record.Namespace) {
	s.countLarge(n)
	if !n.Dirty {
		n.Dirty = true
		s.dirty = append(s.dirty, n)
	}
}

// Settle writes the changed namespaces to the records.
func (s *Store) Settle() {
	for _, n := range s.dirty {
		n.Dirty = false
		if !n.Gone {
			s.rec.Put("n/"+n.Name, n.Append(nil))
		}
	}
	s.dirty = active.Emptied(s.dirty)
}

// Unsettled returns the number of namespaces that the next Settle writes.
func (s *Store) Unsettled() int { return len(s.dirty) }

// Load reads the namespaces. each calls its function for every record with a prefix.
func (s *Store) Load(each func(prefix string, load func([]byte) error)) {
	each("n/", s.loadNamespace)
	each(droppedKey, s.loadDropped)
	each(record.UndoLogPrefix, s.loadUndoLog)
}

func (s *Store) loadNamespace(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != record.PartsVersion {
		return &record.VersionError{What: "namespace record", Got: v, Want: record.PartsVersion}
	}
	n := &record.Namespace{Name: r.String(), Version: r.Uint(), Epoch: r.Uint(), Worker: r.String(), Incarnation: r.Uint(),
		Items: r.Uint(), Bytes: r.Uint(), Cleared: r.Uint(), Created: r.Int(), Changed: r.Int()}
	if v == record.PartsVersion {
		n.ChunkedBytes = r.Uint()
	}
	s.byName[n.Name] = n
	s.nameBytes += len(n.Name)
	if n.Exists() {
		sorted.Put(&s.existing, n.Name, struct{}{})
	}
	s.usage.countSize(n, size{})
	s.countLarge(n)
	return r.Done()
}

// Loaded completes Load, once the live tasks are in their namespace queues.
func (s *Store) Loaded(level uint64) {
	for _, n := range s.byName { // only maxima
		s.CountQueue(n)
	}
	s.AdaptLarge(level)
}

// LoadOnly reads the named namespaces, for a store that only answers queries about their content.
func (s *Store) LoadOnly(names []string) error {
	for _, name := range names {
		if b := s.rec.Get("n/" + name); b != nil {
			if err := s.loadNamespace(b); err != nil {
				return fmt.Errorf("namespace %s: %w", name, err)
			}
		}
	}
	return nil
}

// Records returns the records as the store reads them. In a [Store.ReaderView], the copies hide the
// present items.
func (s *Store) Records() record.Records { return s.rec }

// TableForTests returns the map of all namespaces. Tests visit it to check invariants, and fill it
// to reach a limit. No rule may use it.
func (s *Store) TableForTests() map[string]*record.Namespace { return s.byName }

// Footprint returns the bytes that the namespaces count in the memory budget.
func (s *Store) Footprint() uint64 {
	return uint64(s.Count()*record.NamespaceMemory + record.Allocated(s.nameBytes))
}

// Usages returns the greatest use that a namespace makes of each limit. blocked has the numbers of
// blocked tasks. The token is as for [record.Fullest.Usage].
func (s *Store) Usages(blocked record.LimitUsage, t *record.Token) []record.LimitUsage {
	u := &s.usage
	return []record.LimitUsage{
		u.tasks.Usage("namespace_tasks", t),
		blocked,
		u.items.Usage("namespace_items", t),
		u.bytes.Usage("namespace_bytes", t),
		u.wholeBytes.Usage("namespace_unchunked_bytes", t),
	}
}

// namespaceUsage follows the fullest namespaces for each limit.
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
func (u *namespaceUsage) countSize(n *record.Namespace, before size) {
	now := sizeOf(n)
	u.items.Move(n.Name, before.items, now.items)
	u.bytes.Move(n.Name, before.bytes, now.bytes)
	u.wholeBytes.Move(n.Name, before.wholeBytes, now.wholeBytes)
}

// size has the amounts of a namespace that depend on its items.
type size struct{ items, bytes, wholeBytes uint64 }

func sizeOf(n *record.Namespace) size {
	return size{n.Items, n.Bytes, n.Bytes - n.ChunkedBytes}
}
