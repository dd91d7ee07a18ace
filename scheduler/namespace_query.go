package scheduler

import "farm/scheduler/internal/sorted"

// Namespace returns a namespace, or nil. It also returns one that does not exist yet but has
// waiting tasks.
func (s *State) Namespace(name string) *NamespaceRecord { return s.namespaces.get(name) }

// Namespaces returns up to limit existing namespaces in the order of their names. The first one
// is from, or the next one after it.
func (s *State) Namespaces(from string, limit int) []*NamespaceRecord {
	var out []*NamespaceRecord
	for _, name := range sorted.Keys(&s.namespaces.existing, from, limit) {
		out = append(out, s.namespaces.get(name))
	}
	return out
}

// Head returns the first waiting or running task of a namespace, or nil.
func (s *State) Head(ns string) *TaskRecord {
	return s.namespaces.head(ns)
}

// Stamp returns the stamp of the current content of a namespace.
func (s *State) Stamp(name string) Stamp {
	return s.namespaces.stamp(name)
}

// Outdated returns the first namespace that has changed since it was read, or "".
func (s *State) Outdated(reads []Stamp) string {
	return s.namespaces.outdated(reads)
}

// Item returns the value of an item and the version that last changed it. The value is nil if
// there is no such item. Item joins the chunks of a large value.
func (s *State) Item(ns, key string) (value []byte, version uint64) {
	it, version, there := s.namespaces.item(ns, key)
	if !there {
		return nil, 0
	}
	return s.namespaces.joinChunks(&it), version
}

// Items calls fn for the items of a namespace that changed after version since, by key. It
// joins the chunks of large values; StoredItems does not.
func (s *State) Items(ns string, since uint64, fn func(key string, value []byte, version uint64)) {
	s.StoredItems(ns, since, func(it Item, v uint64) { fn(it.Key, s.namespaces.joinChunks(&it), v) })
}

// Stored returns an item and the version that last changed it. It does not join the chunks of a
// large value.
func (s *State) Stored(ns, key string) (it Item, version uint64, there bool) {
	return s.namespaces.item(ns, key)
}

// StoredItems calls fn for the items of a namespace that changed after version since, by key.
// It does not join the chunks of large values.
func (s *State) StoredItems(ns string, since uint64, fn func(it Item, version uint64)) {
	s.namespaces.eachItem(ns, since, fn)
}

// FirstKey returns the key that sorts first among the items of a namespace, or "" if it has none.
func (s *State) FirstKey(ns string) (key string) {
	prefix := itemKey(ns, "")
	s.namespaces.rec.Scan(prefix, "", func(k string, _ []byte) bool {
		key = k[len(prefix):]
		return false
	})
	return key
}

// History returns the kept versions of a namespace, the newest first.
func (s *State) History(ns string) []Version {
	return s.namespaces.history(ns)
}

// ChangedItems returns up to limit items for each version in History.
func (s *State) ChangedItems(ns string, limit int) []VersionItems {
	return s.namespaces.changedItems(ns, limit)
}
