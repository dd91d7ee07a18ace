package namespaces

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/record"
)

// The members of a loop pass through states that no reader should see: c0 has sent ten coins, and
// c1 has yet to receive them. So before a round first changes an item, the namespace keeps a copy
// of its record. Readers get these copies in place of the items, and the end of the round removes
// the copies of all members at once. Nobody waits for a round, and the loop waits for no reader.
//
// The history of the namespace could not serve these readers, because it has only ten versions, and
// drops large ones. The undo log has the content from before the first round. A store interval
// changes no item until its store, so it needs the copies only for a store that comes between two
// supersteps, or takes several entries.

// absentItem is the copy of an item that did not exist. No real record begins with the format 0.
const absentItem = "\x00"

// readerCopyKey returns the key of the copy of an item. With an empty item, it returns the key of
// the copy of the record.Namespace, which is also the prefix of the other copies.
func readerCopyKey(namespace, item string) string {
	return record.ReaderCopyPrefix + namespace + "/" + item
}

// CopyForReaders copies the records that a delta is about to change, unless they have a copy.
func (s *Store) CopyForReaders(ns *record.Namespace, delta *record.Delta) {
	if s.records.Get(readerCopyKey(ns.Name, "")) == nil {
		s.records.Put(readerCopyKey(ns.Name, ""), ns.Append(nil))
	}
	copyItem := func(itemKey string) {
		key := readerCopyKey(ns.Name, itemKey)
		if s.records.Get(key) != nil {
			return
		}
		entry := bytes.Clone(s.records.Get(ItemKey(ns.Name, itemKey)))
		if entry == nil {
			entry = []byte(absentItem)
		}
		s.chunks.Pin(CopiedItem(key, entry).Manifest)
		s.records.Put(key, entry)
		s.changedBytes += uint64(len(entry) + record.RecordBytes)
	}
	for _, itemKey := range delta.Delete {
		copyItem(itemKey)
	}
	for i := range delta.Put {
		copyItem(delta.Put[i].Key)
	}
}

// RemovalOf returns the delta that removes all items of a namespace.
func (s *Store) RemovalOf(ns *record.Namespace) *record.Delta {
	delta := &record.Delta{}
	s.EachItem(ns.Name, 0, func(item record.Item, _ uint64) { delta.Delete = append(delta.Delete, item.Key) })
	return delta
}

// CopiedItem decodes a record with record.ReaderCopyPrefix. It returns the zero value for the copy
// of an absent item, and for the copy of a record.Namespace.
func CopiedItem(key string, entry []byte) (item record.Item) {
	_, itemKey, _ := strings.Cut(key[len(record.ReaderCopyPrefix):], "/")
	if itemKey != "" && string(entry) != absentItem {
		item, _ = ReadItem(entry)
	}
	return item
}

// DropReaderCopies removes the copies of a namespace, so that its readers see the present content.
func (s *Store) DropReaderCopies(name string) {
	if s.records.Get(readerCopyKey(name, "")) == nil {
		return
	}
	var keys []string
	var manifests []*chunk.Manifest
	s.records.Scan(readerCopyKey(name, ""), "", func(key string, entry []byte) bool {
		keys = append(keys, key)
		manifests = append(manifests, CopiedItem(key, entry).Manifest)
		return true
	})
	for i, key := range keys {
		s.records.Delete(key)
		s.chunks.Unpin(manifests[i])
	}
}

// ReaderView returns a store that has only the named namespaces, as their readers see them.
// isExposed reports the namespaces whose readers see the middle of a round. The result is nil if
// all readers see the present content. Nothing may change the returned store.
func (s *Store) ReaderView(names []string, isExposed func(string) bool) *Store {
	records := readerRecords{Records: s.records, hasCopies: map[string]bool{}}
	for _, name := range names {
		if s.records.Get(readerCopyKey(name, "")) != nil && !isExposed(name) {
			records.hasCopies[name] = true
		}
	}
	if len(records.hasCopies) == 0 {
		return nil
	}
	view := New(records, s.chunks)
	for _, name := range names {
		if view.Get(name) != nil { // a name can occur twice
			continue
		}
		switch ns := s.Get(name); {
		case records.hasCopies[name]:
			if err := view.loadNamespace(s.records.Get(readerCopyKey(name, ""))); err != nil {
				panic("scheduler: copy of a namespace record: " + err.Error())
			}
		case ns != nil:
			view.byName[name] = ns
		}
	}
	return &view
}

// readerRecords reads the copies of some namespaces in place of their items.
type readerRecords struct {
	record.Records
	hasCopies map[string]bool // by namespace
}

// keyOfCopy returns the key that the copy of a record would have. It returns "" unless the record
// is an item of a namespace with copies. It also converts the prefix of a namespace's items.
func (r readerRecords) keyOfCopy(key string) string {
	rest, isItem := strings.CutPrefix(key, itemPrefix)
	if name, _, _ := strings.Cut(rest, "/"); isItem && r.hasCopies[name] {
		return record.ReaderCopyPrefix + rest
	}
	return ""
}

// Get implements Records.
func (r readerRecords) Get(key string) []byte {
	var copied []byte
	if copyKey := r.keyOfCopy(key); copyKey != "" {
		copied = r.Records.Get(copyKey)
	}
	switch string(copied) {
	case "": // the item has no copy, so the round has not changed it
		return r.Records.Get(key)
	case absentItem:
		return nil
	}
	return copied
}

// Scan implements Records for the prefix of one namespace's items.
func (r readerRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	copyPrefix := r.keyOfCopy(prefix)
	if copyPrefix == "" {
		r.Records.Scan(prefix, from, fn)
		return
	}
	// Collect the keys of the present items and of the copies. Get then chooses between them.
	var keys []string
	for _, source := range []string{prefix, copyPrefix} {
		r.Records.Scan(source, "", func(key string, _ []byte) bool {
			if item := key[len(source):]; item != "" && prefix+item >= from {
				keys = append(keys, prefix+item)
			}
			return true
		})
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if value := r.Get(key); value != nil && !fn(key, value) {
			return
		}
	}
}
