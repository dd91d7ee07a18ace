package scheduler

// ChangedItem is an item that a version of a namespace put or removed.
type ChangedItem struct {
	Key            string
	Added, Removed bool // both are false if the value changed, or if the history does not tell
}

// VersionItems lists the items that one version changed.
type VersionItems struct {
	Version
	Items []ChangedItem
	// Partial reports that the version has more items than the limit, or cannot be undone. In the
	// second case, Items has those that have not changed since.
	Partial bool
}

// changedItems returns up to limit items for each kept version.
func (d *namespaceStore) changedItems(ns string, limit int) []VersionItems {
	var out []VersionItems
	var current map[uint64][]ChangedItem
	absent := map[string]bool{} // for items that later versions changed: whether they were absent before
	for _, version := range d.history(ns) {
		u, v := d.undoOf(ns, version.Number), VersionItems{Version: version}
		if !u.complete {
			if current == nil {
				current = d.itemsByVersion(ns, version.Number-min(version.Number, HistoryVersions))
			}
			v.Items = current[version.Number]
			v.Partial = len(v.Items) < u.changed
		}
		seen := map[string]bool{}
		for _, it := range u.previous {
			if seen[it.Key] { // the first entry has the previous state
				continue
			}
			seen[it.Key] = true
			removed, known := absent[it.Key]
			absent[it.Key] = it.Value == nil && it.Manifest == nil
			if len(v.Items) <= limit {
				removed = removed || !known && d.rec.Get(itemKey(ns, it.Key)) == nil
				v.Items = append(v.Items, ChangedItem{it.Key, absent[it.Key], removed && version.Restorable})
			}
		}
		if len(v.Items) > limit {
			v.Items, v.Partial = v.Items[:limit], true
		}
		out = append(out, v)
	}
	return out
}

// itemsByVersion groups the items that changed after version since by their last change.
func (d *namespaceStore) itemsByVersion(ns string, since uint64) map[uint64][]ChangedItem {
	out := map[uint64][]ChangedItem{}
	d.eachItem(ns, since, func(it Item, v uint64) { out[v] = append(out[v], ChangedItem{Key: it.Key}) })
	return out
}
