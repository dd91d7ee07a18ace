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
// The history could not serve these readers, because it has only ten versions, and drops large
// ones. The undo log has the content from before the first round. A store interval changes no item
// until its store, so it needs the copies only for a store that comes between two supersteps, or
// takes several entries.

// absentItem stands for an item that did not exist. No record has the format 0.
const absentItem = "\x00"

func readerCopyKey(namespace, item string) string {
	return record.ReaderCopyPrefix + namespace + "/" + item
}

// CopyForReaders copies the records that a delta is about to change, unless they have a copy.
func (s *Store) CopyForReaders(n *record.Namespace, c *record.Delta) {
	// The key without an item has the copy of the namespace's own record.
	if s.rec.Get(readerCopyKey(n.Name, "")) == nil {
		s.rec.Put(readerCopyKey(n.Name, ""), n.Append(nil))
	}
	keep := func(item string) {
		key := readerCopyKey(n.Name, item)
		if s.rec.Get(key) != nil {
			return
		}
		entry := bytes.Clone(s.rec.Get(ItemKey(n.Name, item)))
		if entry == nil {
			entry = []byte(absentItem)
		}
		s.chunks.Pin(CopiedItem(key, entry).Manifest)
		s.rec.Put(key, entry)
		s.changedBytes += uint64(len(entry) + record.RecordBytes)
	}
	for _, item := range c.Delete {
		keep(item)
	}
	for i := range c.Put {
		keep(c.Put[i].Key)
	}
}

// RemovalOf returns the delta that removes all items of a namespace.
func (s *Store) RemovalOf(n *record.Namespace) *record.Delta {
	c := &record.Delta{}
	s.EachItem(n.Name, 0, func(it record.Item, _ uint64) { c.Delete = append(c.Delete, it.Key) })
	return c
}

// CopiedItem returns the item in a record with record.ReaderCopyPrefix, or the zero value if it has
// none.
func CopiedItem(key string, entry []byte) (it record.Item) {
	_, item, _ := strings.Cut(key[len(record.ReaderCopyPrefix):], "/")
	if item != "" && string(entry) != absentItem {
		it, _ = ReadItem(entry)
	}
	return it
}

// DropReaderCopies removes the copies of a namespace, so that its readers see the present content.
func (s *Store) DropReaderCopies(name string) {
	if s.rec.Get(readerCopyKey(name, "")) == nil {
		return
	}
	var keys []string
	var large []*chunk.Manifest
	s.rec.Scan(readerCopyKey(name, ""), "", func(key string, record []byte) bool {
		keys, large = append(keys, key), append(large, CopiedItem(key, record).Manifest)
		return true
	})
	for i, key := range keys {
		s.rec.Delete(key)
		s.chunks.Unpin(large[i])
	}
}

// ReaderView returns a store that has only the named namespaces, as their readers see them.
// isExposed reports the namespaces whose readers see the middle of a round. The result is nil if
// all readers see the present content. Nothing may change the returned store.
func (s *Store) ReaderView(names []string, isExposed func(string) bool) *Store {
	records := readerRecords{Records: s.rec, hasCopies: map[string]bool{}}
	for _, name := range names {
		if s.rec.Get(readerCopyKey(name, "")) != nil && !isExposed(name) {
			records.hasCopies[name] = true
		}
	}
	if len(records.hasCopies) == 0 {
		return nil
	}
	view := New(records, s.chunks)
	for _, name := range names {
		switch n := s.Get(name); {
		// A name can occur twice.
		case view.Get(name) != nil:
		case records.hasCopies[name]:
			if err := view.loadNamespace(s.rec.Get(readerCopyKey(name, ""))); err != nil {
				panic("scheduler: copy of a namespace record: " + err.Error())
			}
		case n != nil:
			view.byName[name] = n
		}
	}
	return &view
}

// readerRecords reads the copies of some namespaces in place of their items.
type readerRecords struct {
	record.Records
	hasCopies map[string]bool
}

// keyOfCopy returns the key that the copy of an item would have, or "" if the record needs none. It
// also converts the prefix of a namespace's items.
func (r readerRecords) keyOfCopy(key string) string {
	rest, isItem := strings.CutPrefix(key, "i/")
	if name, _, _ := strings.Cut(rest, "/"); isItem && r.hasCopies[name] {
		return record.ReaderCopyPrefix + rest
	}
	return ""
}

// Get implements Records.
func (r readerRecords) Get(key string) []byte {
	var record []byte
	if other := r.keyOfCopy(key); other != "" {
		record = r.Records.Get(other)
	}
	switch string(record) {
	case "":
		return r.Records.Get(key)
	case absentItem:
		return nil
	}
	return record
}

// Scan implements Records for the prefix of one namespace's items.
func (r readerRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	copies := r.keyOfCopy(prefix)
	if copies == "" {
		r.Records.Scan(prefix, from, fn)
		return
	}
	var keys []string
	for _, source := range []string{prefix, copies} {
		r.Records.Scan(source, "", func(key string, _ []byte) bool {
			if item := key[len(source):]; item != "" && prefix+item >= from {
				keys = append(keys, prefix+item)
			}
			return true
		})
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if record := r.Get(key); record != nil && !fn(key, record) {
			return
		}
	}
}
