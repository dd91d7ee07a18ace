package namespaces

import (
	"slices"

	"farm/scheduler/internal/sorted"
	"farm/scheduler/record"
)

// This file changes the items of a namespace, in two steps. Plan, WritesFit and ChangeFits check a
// delta, and write nothing. Apply and Clear then cannot fail, so a transaction changes all its
// namespaces or none.

// Delta.At is the version that a namespace must have, plus 1. Two of its values are special.
const (
	atAnyVersion   = 0
	atNewNamespace = 1 // version 0: the namespace must not exist
)

// Plan returns the delta that a task of the kind Patch, PatchChunks or Restore asks for. Such a
// task runs no code: a patch has its delta in its body, and a restore names an earlier version.
func (s *Store) Plan(ns *record.Namespace, task *record.Task, level uint64) (record.Delta, record.Result) {
	if task.Kind == record.Restore {
		return s.planRestore(ns, task, level)
	}
	return s.PlanPatch(ns, task, level)
}

// PlanPatch returns the delta in the body of a task, if that delta fits and its conditions hold.
func (s *Store) PlanPatch(ns *record.Namespace, task *record.Task, level uint64) (record.Delta, record.Result) {
	delta, err := record.DecodeDelta(task.Body)
	if err != nil || delta.HasChunks() != (task.Kind == record.PatchChunks) {
		return record.Delta{}, record.Refuse(record.Invalid, "the patch is malformed")
	}
	if r := delta.Check(record.MaxImportBytes, level); r.Code != record.OK {
		return record.Delta{}, r
	}
	if r := s.ChangeFits(ns, &delta); r.Code != record.OK {
		return record.Delta{}, r
	}
	if delta.At == atNewNamespace && ns.Exists() {
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s exists", ns.Name)
	}
	if !s.conditionsHold(ns, &delta) {
		return record.Delta{}, record.Refuse(record.Conflict, "the namespace was changed meanwhile")
	}
	return delta, record.Result{Code: record.OK}
}

// conditionsHold reports whether a namespace is as a delta requires it.
func (s *Store) conditionsHold(ns *record.Namespace, delta *record.Delta) bool {
	for _, required := range delta.Require {
		current, _, exists := s.Item(ns.Name, required.Key)
		// A required item must begin with Value. If Value is nil, the item must be absent.
		if exists != (required.Value != nil) || (exists && !s.HasPrefix(&current, required.Value)) {
			return false
		}
	}
	return delta.At == atAnyVersion || delta.At == ns.Version+1
}

// Grows reports whether a submitted task can add data. Removing cannot, and neither can a patch
// whose items are no larger than the current ones.
func (s *Store) Grows(submit *record.Submit) bool {
	if submit.Kind != record.Patch {
		return submit.Kind != record.Drop
	}
	delta, err := record.DecodeDelta(submit.Body)
	if err != nil {
		return true
	}
	currentBytes := 0
	for _, item := range delta.Put {
		currentBytes += len(item.Key) + len(s.records.Get(ItemKey(submit.Namespace, item.Key)))
	}
	return delta.Size() > currentBytes
}

// WritesFit checks that the state has room for the writes of a transaction, and has their chunks.
func (s *Store) WritesFit(access *record.Access, level uint64) record.Result {
	namespaceCount := len(s.byName)
	for i := range access.Writes {
		write := &access.Writes[i]
		if write.OnlyDrops() {
			continue
		}
		if s.byName[write.Namespace] == nil {
			namespaceCount++
		}
		ns := s.GetOrEmpty(write.Namespace)
		if !ns.Exists() && namespaceCount > record.NamespaceLimit(level) {
			return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", record.NamespaceLimit(level))
		}
		if write.Drop {
			ns = &record.Namespace{} // none of the present items counts
		}
		if r := record.FirstRefusal(s.ChangeFits(ns, &write.Delta), s.chunks.DeltaExists(&write.Delta)); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// ChangeFits refuses a delta after which a namespace would have too many items or bytes.
func (s *Store) ChangeFits(ns *record.Namespace, delta *record.Delta) record.Result {
	mayHaveTooManyItems := ns.Items+uint64(len(delta.Put)) > record.MaxItems
	if mayHaveTooManyItems && ns.Items+s.countNewItems(ns, delta) > record.MaxItems {
		return record.Refuse(record.Limit, "namespace %s has %d items, the limit is %d", ns.Name, ns.Items, record.MaxItems)
	}
	// Whole values are those that are not in chunks. At first, both sums still include the replaced
	// items, so the usual small change need not read them.
	wholeBefore := ns.Bytes - ns.ChunkedBytes
	wholeAfter := wholeBefore + uint64(delta.Size())
	bytesAfter := ns.Bytes + delta.Total()
	if bytesAfter <= record.MaxNamespaceBytes && wholeAfter <= record.MaxWholeBytes {
		return record.Result{Code: record.OK}
	}
	replacedBytes, replacedWhole := s.Replaced(ns, delta)
	bytesAfter -= replacedBytes
	if bytesAfter > record.MaxNamespaceBytes {
		return record.Refuse(record.Limit, "namespace %s holds %d bytes and would hold %d, the limit is %d",
			ns.Name, ns.Bytes, bytesAfter, record.MaxNamespaceBytes)
	}
	wholeAfter -= replacedWhole
	if wholeAfter > record.MaxWholeBytes && wholeAfter > wholeBefore {
		return record.Refuse(record.Limit, "namespace %s would hold %d bytes of values that are not in parts, the limit is %d",
			ns.Name, wholeAfter, record.MaxWholeBytes)
	}
	return record.Result{Code: record.OK}
}

// countNewItems returns the number of put items that the namespace does not have yet.
func (s *Store) countNewItems(ns *record.Namespace, delta *record.Delta) (count uint64) {
	for _, item := range delta.Put {
		if s.records.Get(ItemKey(ns.Name, item.Key)) == nil {
			count++
		}
	}
	return count
}

// Replaced returns the bytes of the items that a change removes or replaces. whole counts only
// items that are not in chunks.
func (s *Store) Replaced(ns *record.Namespace, delta *record.Delta) (bytes, whole uint64) {
	count := func(key string) {
		if item, _, exists := s.Item(ns.Name, key); exists {
			bytes += uint64(len(key)) + item.Size()
			whole += uint64(len(key) + len(item.Value))
		}
	}
	for _, key := range delta.Delete {
		count(key)
	}
	for i := range delta.Put {
		if key := delta.Put[i].Key; !slices.Contains(delta.Delete, key) {
			count(key)
		}
	}
	return bytes, whole
}

// Apply makes the next version of a namespace from the delta of a task, and adds the replaced items
// to the history. The delta must have been checked.
func (s *Store) Apply(ns *record.Namespace, taskID string, delta *record.Delta, now int64) {
	if !ns.Exists() {
		sorted.Put(&s.existing, ns.Name, struct{}{})
	}
	before := sizeOf(ns)
	ns.Version++
	ns.Changed = s.changeTime(now)
	undo := &Undo{madeAt: now, Task: taskID, Complete: !s.skipsUndo, skipped: s.skipsUndo}
	for _, key := range delta.Delete {
		if old, _, exists := s.Item(ns.Name, key); exists {
			undo.AddPrevious(old)
			s.records.Delete(ItemKey(ns.Name, key))
			countItem(ns, &old, -1)
			s.chunks.Unpin(old.Manifest)
			ns.Cleared = ns.Version
		}
	}
	for i := range delta.Put {
		item := &delta.Put[i]
		s.chunks.Pin(item.Manifest)
		old, _, exists := s.Item(ns.Name, item.Key)
		if exists {
			countItem(ns, &old, -1)
			s.chunks.Unpin(old.Manifest)
		} else {
			old = record.Item{Key: item.Key} // without a value, so a restore removes the item
		}
		undo.AddPrevious(old)
		countItem(ns, item, 1)
		s.records.Put(ItemKey(ns.Name, item.Key), item.Record(ns.Version))
	}
	changedRecords := undo.changedItems + 1 // the items, and the undo record
	s.changedBytes += uint64(delta.Size() + undo.size + changedRecords*record.RecordBytes)
	s.addUndo(ns, undo)
	s.usage.countSize(ns, before)
	s.Touch(ns)
}

// countItem adds an item to the sizes of the namespace (sign 1) or subtracts it (-1).
func countItem(ns *record.Namespace, item *record.Item, sign int64) {
	ns.Items += uint64(sign)
	ns.Bytes += uint64(sign * int64(uint64(len(item.Key))+item.Size()))
	if item.Manifest != nil {
		ns.ChunkedBytes += uint64(sign * int64(item.Manifest.Size))
	}
}

// SkipUndo sets whether the following changes drop the values that they replace, so that nobody can
// undo them. A transaction does so if the nodes have too little memory for its history.
func (s *Store) SkipUndo(skip bool) { s.skipsUndo = skip }

// Clear removes the items and the history of a namespace, and takes it from its home worker.
func (s *Store) Clear(ns *record.Namespace, now int64, level uint64) {
	if ns.Exists() {
		s.retireContentVersion(ns, now, level)
		sorted.Delete(&s.existing, ns.Name)
		if watcher, ok := s.records.(removalWatcher); ok {
			watcher.NamespaceRemoved(ns.Name)
		}
	}
	s.RemoveUndoLog(ns)
	s.deleteContent(ns.Name, level)
	before := sizeOf(ns)
	ns.Version, ns.Cleared = 0, 0
	ns.Items, ns.Bytes, ns.ChunkedBytes = 0, 0, 0
	s.usage.countSize(ns, before)
	ns.Worker, ns.Incarnation = "", 0
	s.Touch(ns)
}

// deleteContent deletes the items, the undo records and the variable uses of a namespace, and
// releases their chunks.
func (s *Store) deleteContent(namespace string, level uint64) {
	keys := s.variableUseKeys(namespace, level)
	var pinned []record.Item
	s.records.Scan(ItemKey(namespace, ""), "", func(key string, encoded []byte) bool {
		keys = append(keys, key)
		s.changedBytes += uint64(len(encoded) + record.RecordBytes)
		if refersToChunks(encoded) {
			item, _ := ReadItem(encoded)
			pinned = append(pinned, item)
		}
		return true
	})
	s.records.Scan(undoPrefix+namespace+"/", "", func(key string, encoded []byte) bool {
		keys = append(keys, key)
		s.changedBytes += uint64(len(encoded) + record.RecordBytes)
		if refersToChunks(encoded) {
			pinned = append(pinned, MustDecodeUndo(encoded).Previous...)
		}
		return true
	})
	for _, key := range keys {
		s.records.Delete(key)
	}
	for i := range pinned {
		s.chunks.Unpin(pinned[i].Manifest)
	}
}

// refersToChunks reports whether the record of an item, or an undo record, has a value in chunks.
// The first byte of a record is its format.
func refersToChunks(encoded []byte) bool { return encoded[0] == record.PartsVersion }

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
