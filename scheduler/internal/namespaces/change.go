package namespaces

import (
	"slices"

	"farm/scheduler/internal/sorted"
	"farm/scheduler/record"
)

// A change takes two steps. The checks come first, and write nothing. Apply and Clear then cannot
// fail, so a transaction changes all its namespaces or none.

// Plan returns the change that a task of the kind Patch, PatchChunks or Restore asks for.
func (s *Store) Plan(n *record.Namespace, t *record.Task, level uint64) (record.Delta, record.Result) {
	if t.Kind == record.Restore {
		return s.planRestore(n, t, level)
	}
	return s.PlanPatch(n, t, level)
}

// PlanPatch returns the change in the body of a task if its conditions hold.
func (s *Store) PlanPatch(n *record.Namespace, t *record.Task, level uint64) (record.Delta, record.Result) {
	c, err := record.DecodeDelta(t.Body)
	if err != nil || c.HasChunks() != (t.Kind == record.PatchChunks) {
		return record.Delta{}, record.Refuse(record.Invalid, "the patch is malformed")
	}
	if r := c.Check(record.MaxImportBytes, level); r.Code != record.OK {
		return record.Delta{}, r
	}
	if r := s.ChangeFits(n, &c); r.Code != record.OK {
		return record.Delta{}, r
	}
	// At is the version that the namespace must have, plus 1, or 0 for any version. So with 1 the
	// namespace must be new.
	if c.At == 1 && n.Exists() {
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s exists", n.Name)
	}
	if !s.conditionsHold(n, &c) {
		return record.Delta{}, record.Refuse(record.Conflict, "the namespace was changed meanwhile")
	}
	return c, record.Result{Code: record.OK}
}

// conditionsHold reports whether a namespace is as a delta requires it.
func (s *Store) conditionsHold(n *record.Namespace, c *record.Delta) bool {
	for _, it := range c.Require {
		is, _, there := s.Item(n.Name, it.Key)
		// A required item must begin with Value. If Value is nil, the item must be absent.
		if there != (it.Value != nil) || (there && !s.HasPrefix(&is, it.Value)) {
			return false
		}
	}
	return c.At == 0 || c.At == n.Version+1
}

// Grows reports whether a submitted task can add data. Removing cannot, and neither can a patch
// whose items are no larger than the current ones.
func (s *Store) Grows(c *record.Submit) bool {
	if c.Kind != record.Patch {
		return c.Kind != record.Drop
	}
	x, err := record.DecodeDelta(c.Body)
	if err != nil {
		return true
	}
	was := 0
	for _, it := range x.Put {
		was += len(it.Key) + len(s.rec.Get(ItemKey(c.Namespace, it.Key)))
	}
	return x.Size() > was
}

// WritesFit checks that the state has room for the writes, and has their chunks.
func (s *Store) WritesFit(a *record.Access, level uint64) record.Result {
	count := len(s.byName)
	for i := range a.Writes {
		w := &a.Writes[i]
		if w.OnlyDrops() {
			continue
		}
		if s.byName[w.Namespace] == nil {
			count++
		}
		n := s.GetOrEmpty(w.Namespace)
		if !n.Exists() && count > record.NamespaceLimit(level) {
			return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", record.NamespaceLimit(level))
		}
		if w.Drop {
			n = &record.Namespace{} // none of the present items counts
		}
		if r := record.FirstRefusal(s.ChangeFits(n, &w.Delta), s.chunks.DeltaExists(&w.Delta)); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// ChangeFits refuses a delta after which a namespace would have too many items or bytes.
func (s *Store) ChangeFits(n *record.Namespace, c *record.Delta) record.Result {
	if n.Items+uint64(len(c.Put)) > record.MaxItems && n.Items+s.newItems(n, c) > record.MaxItems {
		return record.Refuse(record.Limit, "namespace %s has %d items, the limit is %d", n.Name, n.Items, record.MaxItems)
	}
	// whole counts the values that are not in chunks. Both sums still include the replaced items,
	// so the usual small change needs no read of them.
	after, whole := n.Bytes+c.Total(), n.Bytes-n.ChunkedBytes+uint64(c.Size())
	if after <= record.MaxNamespaceBytes && whole <= record.MaxWholeBytes {
		return record.Result{Code: record.OK}
	}
	less, lessWhole := s.Replaced(n, c)
	after -= less
	if after > record.MaxNamespaceBytes {
		return record.Refuse(record.Limit, "namespace %s holds %d bytes and would hold %d, the limit is %d", n.Name, n.Bytes, after, record.MaxNamespaceBytes)
	}
	whole -= lessWhole
	if whole > record.MaxWholeBytes && whole > n.Bytes-n.ChunkedBytes {
		return record.Refuse(record.Limit, "namespace %s would hold %d bytes of values that are not in parts, the limit is %d", n.Name, whole, record.MaxWholeBytes)
	}
	return record.Result{Code: record.OK}
}

// newItems returns the number of put items that the namespace does not have yet.
func (s *Store) newItems(n *record.Namespace, c *record.Delta) (count uint64) {
	for _, it := range c.Put {
		if s.rec.Get(ItemKey(n.Name, it.Key)) == nil {
			count++
		}
	}
	return count
}

// Replaced returns the bytes of the items that a change removes or replaces. whole counts only
// items that are not in chunks.
func (s *Store) Replaced(n *record.Namespace, c *record.Delta) (bytes, whole uint64) {
	count := func(key string) {
		if it, _, there := s.Item(n.Name, key); there {
			bytes += uint64(len(key)) + it.Size()
			whole += uint64(len(key) + len(it.Value))
		}
	}
	for _, k := range c.Delete {
		count(k)
	}
	for i := range c.Put {
		if k := c.Put[i].Key; !slices.Contains(c.Delete, k) {
			count(k)
		}
	}
	return bytes, whole
}

// Apply makes the next version of a namespace from the delta of a task. The delta must have been
// checked.
func (s *Store) Apply(n *record.Namespace, task string, c *record.Delta, now int64) {
	if !n.Exists() {
		sorted.Put(&s.existing, n.Name, struct{}{})
	}
	before := sizeOf(n)
	n.Version++
	n.Changed = s.changeTime(now)
	u := &Undo{made: now, Task: task, Complete: !s.skipsUndo, skipped: s.skipsUndo}
	for _, k := range c.Delete {
		if old, _, there := s.Item(n.Name, k); there {
			u.AddPrevious(old)
			s.rec.Delete(ItemKey(n.Name, k))
			countItem(n, &old, -1)
			s.chunks.Unpin(old.Manifest)
			n.Cleared = n.Version
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		s.chunks.Pin(it.Manifest)
		old, _, there := s.Item(n.Name, it.Key)
		if there {
			countItem(n, &old, -1)
			s.chunks.Unpin(old.Manifest)
		} else {
			old = record.Item{Key: it.Key}
		}
		u.AddPrevious(old)
		countItem(n, it, 1)
		s.rec.Put(ItemKey(n.Name, it.Key), it.Record(n.Version))
	}
	s.changedBytes += uint64(c.Size() + u.size + (u.changed+1)*record.RecordBytes)
	s.addUndo(n, u)
	s.usage.countSize(n, before)
	s.Touch(n)
}

// countItem adds an item to the sizes of the namespace (sign 1) or subtracts it (-1).
func countItem(n *record.Namespace, it *record.Item, sign int64) {
	n.Items += uint64(sign)
	n.Bytes += uint64(sign * int64(uint64(len(it.Key))+it.Size()))
	if it.Manifest != nil {
		n.ChunkedBytes += uint64(sign * int64(it.Manifest.Size))
	}
}

// SkipUndo sets whether the following changes drop the values that they replace, so that nobody can
// undo them. A transaction does so if the nodes have too little memory for its history.
func (s *Store) SkipUndo(skip bool) { s.skipsUndo = skip }

// Clear removes the items and the history of a namespace, and ends its placement.
func (s *Store) Clear(n *record.Namespace, now int64, level uint64) {
	if n.Exists() {
		s.retireContentVersion(n, now, level)
		sorted.Delete(&s.existing, n.Name)
		if watcher, ok := s.rec.(removalWatcher); ok {
			watcher.NamespaceRemoved(n.Name)
		}
	}
	s.RemoveUndoLog(n)
	keys := s.variableUseKeys(n.Name, level)
	// held collects the items with chunks. Only records in the format PartsVersion have such items.
	var held []record.Item
	s.rec.Scan(ItemKey(n.Name, ""), "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		s.changedBytes += uint64(len(rec) + record.RecordBytes)
		if rec[0] == record.PartsVersion {
			it, _ := ReadItem(rec)
			held = append(held, it)
		}
		return true
	})
	s.rec.Scan("u/"+n.Name+"/", "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		s.changedBytes += uint64(len(rec) + record.RecordBytes)
		if rec[0] == record.PartsVersion {
			held = append(held, MustUndo(rec).Previous...)
		}
		return true
	})
	for _, k := range keys {
		s.rec.Delete(k)
	}
	for i := range held {
		s.chunks.Unpin(held[i].Manifest)
	}
	before := sizeOf(n)
	n.Version, n.Items, n.Bytes, n.ChunkedBytes, n.Cleared = 0, 0, 0, 0, 0
	s.usage.countSize(n, before)
	n.Worker, n.Incarnation = "", 0
	s.Touch(n)
}

// removalWatcher is implemented by Records that serve scans of an earlier log index. Such a scan
// must still find the namespaces that were removed since.
type removalWatcher interface {
	NamespaceRemoved(name string)
}

// ChangedBytes returns a counter that grows with each record that a change writes or deletes. The
// work budget of a log entry reads it. It begins at 0 after Load, so rules use only differences.
func (s *Store) ChangedBytes() uint64 { return s.changedBytes }

// CountChangedBytes adds the bytes of other records that change together with a namespace.
func (s *Store) CountChangedBytes(bytes int) { s.changedBytes += uint64(bytes) }
