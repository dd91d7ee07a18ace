package scheduler

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/chunk"
)

// The members of a loop pass through states that no reader should see: c0 has sent ten coins, and c1 has
// yet to receive them. So before a round first changes an item, the namespace keeps a copy of its record.
// Readers get these copies in place of the items, and the end of the round removes the copies of all
// members at once. Nobody waits for a round, and the loop waits for no reader.
//
// The history could not serve these readers, because it has only ten versions, and drops large ones.
// The trail has the content from before the first round. A stretch changes no item until its store, so
// it needs the copies only for a store that comes between two waves, or takes several entries.

// shownPrefix, a namespace and "/" make the key of the copy of its NamespaceRecord. The key of an item
// follows for the copy of that item.
const shownPrefix = "Sb/"

// absentItem stands for an item that did not exist. No record has the format 0.
const absentItem = "\x00"

func shownKey(namespace, item string) string { return shownPrefix + namespace + "/" + item }

// keepShown copies the records that a delta is about to change, unless they have a copy.
func (d *namespaceStore) keepShown(n *NamespaceRecord, c *Delta) {
	if d.rec.Get(shownKey(n.Name, "")) == nil {
		d.rec.Put(shownKey(n.Name, ""), n.append(nil))
	}
	keep := func(item string) {
		key := shownKey(n.Name, item)
		if d.rec.Get(key) != nil {
			return
		}
		record := bytes.Clone(d.rec.Get(itemKey(n.Name, item)))
		if record == nil {
			record = []byte(absentItem)
		}
		d.chunks.pin(shownItem(key, record).Manifest)
		d.rec.Put(key, record)
		d.changedBytes += uint64(len(record) + recordBytes)
	}
	for _, item := range c.Delete {
		keep(item)
	}
	for i := range c.Put {
		keep(c.Put[i].Key)
	}
}

// removalOf returns the delta that removes all items of a namespace.
func (d *namespaceStore) removalOf(n *NamespaceRecord) *Delta {
	c := &Delta{}
	d.eachItem(n.Name, 0, func(it Item, _ uint64) { c.Delete = append(c.Delete, it.Key) })
	return c
}

// shownItem returns the item in a record with shownPrefix, or the zero value if it has none.
func shownItem(key string, record []byte) (it Item) {
	_, item, _ := strings.Cut(key[len(shownPrefix):], "/")
	if item != "" && string(record) != absentItem {
		it, _ = readItem(record)
	}
	return it
}

// showPresent removes the copies of a namespace.
func (d *namespaceStore) showPresent(name string) {
	if d.rec.Get(shownKey(name, "")) == nil {
		return
	}
	var keys []string
	var large []*chunk.Manifest
	d.rec.Scan(shownKey(name, ""), "", func(key string, record []byte) bool {
		keys, large = append(keys, key), append(large, shownItem(key, record).Manifest)
		return true
	})
	for i, key := range keys {
		d.rec.Delete(key)
		d.chunks.unpin(large[i])
	}
}

// shown returns a store that has only the named namespaces, as their readers see them. It returns nil if
// they see the present content. Nothing may change that store.
func (d *namespaceStore) shown(names []string, isExposed func(string) bool) *namespaceStore {
	records := shownRecords{Records: d.rec, hasCopies: map[string]bool{}}
	for _, name := range names {
		if d.rec.Get(shownKey(name, "")) != nil && !isExposed(name) {
			records.hasCopies[name] = true
		}
	}
	if len(records.hasCopies) == 0 {
		return nil
	}
	view := newNamespaceStore(records, d.chunks)
	for _, name := range names {
		switch n := d.get(name); {
		case view.get(name) != nil:
		case records.hasCopies[name]:
			if err := view.load(d.rec.Get(shownKey(name, ""))); err != nil {
				panic("scheduler: copy of a namespace record: " + err.Error())
			}
		case n != nil:
			view.byName[name] = n
		}
	}
	return &view
}

// AfterRounds returns a view in which each named member of a running loop has its content after the last
// whole round. The view answers only queries about the content of these namespaces.
//
// s may be nil, or come from LoadNamespaces. Such a state knows no loops, so the caller passes the method
// Membership of the present state.
func (s *State) AfterRounds(names []string, membership func(string) Membership) *State {
	if s == nil {
		return nil
	}
	knowsLoops := s.steps.open != nil
	if knowsLoops && len(s.steps.steered) == 0 {
		return s
	}
	view := s.namespaces.shown(names, exposure(s.rec, membership))
	if view == nil {
		return s
	}
	return &State{rec: view.rec, blobs: s.blobs, namespaces: *view}
}

// shownRecords reads the copies of some namespaces in place of their items.
type shownRecords struct {
	Records
	hasCopies map[string]bool
}

// keyOfCopy returns the key that the copy of an item would have, or "" if the record needs none. It
// also converts the prefix of a namespace's items.
func (r shownRecords) keyOfCopy(key string) string {
	rest, isItem := strings.CutPrefix(key, "i/")
	if name, _, _ := strings.Cut(rest, "/"); isItem && r.hasCopies[name] {
		return shownPrefix + rest
	}
	return ""
}

// Get implements Records.
func (r shownRecords) Get(key string) []byte {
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
func (r shownRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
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
