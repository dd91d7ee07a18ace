package namespaces

import (
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The history of a namespace has its last record.HistoryVersions versions. Only the newest one is
// stored whole. Each version has an undo record with the items that it has replaced. So a restore
// from version 9 to version 7 applies the undo records of 9 and 8, as one change that makes version
// 10. The undo log in undo_log.go is separate from the history: it undoes whole steps.

// History returns the kept versions of a namespace, the newest first.
func (s *Store) History(namespace string) []record.Version {
	ns := s.byName[namespace]
	if ns == nil {
		return nil
	}
	var versions []record.Version
	restorable := true
	for number := ns.Version; number > 0 && len(versions) < record.HistoryVersions; number-- {
		undo := s.UndoOf(namespace, number)
		if undo == nil {
			break
		}
		versions = append(versions, record.Version{
			Number: number, Made: undo.madeAt, Task: undo.Task, Changed: undo.changedItems, Restorable: restorable,
		})
		// To restore an older version, this one must be undone too.
		restorable = restorable && undo.Complete
	}
	return versions
}

// undoPrefix begins the key of an undo record. See UndoKey.
const undoPrefix = "u/"

// Undo is the undo record of one version. It contains the items that turn this version into the
// previous one.
type Undo struct {
	madeAt           int64         // log time of the version
	Task             string        // ID of the task that has made the version
	changedItems     int           // number of items that the task has put or removed
	Complete         bool          // false: the previous items are not kept, and Previous is empty
	skipped          bool          // Complete is false because of Store.SkipUndo, and not because of a limit
	Previous         []record.Item // previous items; an item without Value and Manifest did not exist
	size             int           // bytes of Previous in the record
	previousInChunks uint64        // bytes of the previous values in chunks
}

// isAbsent reports whether a previous item stands for an item that did not exist.
func isAbsent(item *record.Item) bool { return item.Value == nil && item.Manifest == nil }

// AddPrevious adds the previous state of an item. If that exceeds a limit, the record drops all its
// items, and is no longer Complete.
func (u *Undo) AddPrevious(old record.Item) {
	u.changedItems++
	u.size += len(old.Key) + len(old.Value)
	if old.Manifest != nil {
		u.size += chunk.HashBytes * len(old.Manifest.Chunks)
		u.previousInChunks += old.Manifest.Size
	}
	u.Complete = u.Complete && u.size <= record.MaxUndoBytes && u.previousInChunks <= record.MaxPastBytes
	if !u.Complete {
		u.Previous, u.previousInChunks = nil, 0
		return
	}
	u.Previous = append(u.Previous, old)
}

// Kinds of previous items in an undo record.
const (
	wasAbsent  = 0
	wasWhole   = 1
	wasChunked = 2 // a value in chunks; only in records of the format PartsVersion
)

// Record returns the encoded undo record.
func (u *Undo) Record() []byte {
	b := make([]byte, 0, 64+u.size+4*len(u.Previous))
	format := byte(record.RecordVersion)
	if u.previousInChunks > 0 {
		format = record.PartsVersion
	}
	b = wire.AppendInt(append(b, format), u.madeAt)
	b = wire.AppendString(b, u.Task)
	b = wire.AppendUint(b, uint64(u.changedItems))
	b = wire.AppendBool(b, u.Complete)
	if u.skipped {
		return wire.AppendBool(b, true)
	}
	for _, item := range u.Previous {
		b = wire.AppendString(b, item.Key)
		switch {
		case item.Manifest != nil:
			b = item.Manifest.AppendTo(append(b, wasChunked))
		case item.Value != nil:
			b = wire.AppendBytes(append(b, wasWhole), item.Value)
		default:
			b = append(b, wasAbsent)
		}
	}
	return b
}

// decodeUndo decodes the result of [Undo.Record]. The values refer to b.
func decodeUndo(b []byte) (*Undo, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion && v != record.PartsVersion {
		return nil, &record.VersionError{What: "undo record", Got: v, Want: record.PartsVersion}
	}
	undo := &Undo{madeAt: r.Int(), Task: r.String(), changedItems: int(r.Uint()), Complete: r.Bool()}
	if !undo.Complete && len(r.Rest()) > 0 {
		undo.skipped = r.Bool()
	}
	for len(r.Rest()) > 0 {
		item := record.Item{Key: r.String()}
		switch r.Byte() {
		case wasAbsent: // the item has only its key
		case wasWhole:
			item.Value = r.Bytes()
			if item.Value == nil {
				item.Value = []byte{} // nil would mean that the item was absent
			}
		case wasChunked:
			item.Manifest = new(chunk.ReadManifest(r))
			undo.previousInChunks += item.Manifest.Size
		default:
			return nil, wire.ErrCorrupt
		}
		undo.Previous = append(undo.Previous, item)
	}
	return undo, r.Done()
}

// UndoOf returns the undo record of a version, or nil if it is not kept. It panics if the
// record is damaged.
func (s *Store) UndoOf(namespace string, version uint64) *Undo {
	rec := s.records.Get(UndoKey(namespace, version))
	if rec == nil {
		return nil
	}
	return MustDecodeUndo(rec)
}

// MustDecodeUndo decodes an undo record, and panics if it is damaged.
func MustDecodeUndo(rec []byte) *Undo {
	undo, err := decodeUndo(rec)
	if err != nil {
		panic("scheduler: undo record: " + err.Error())
	}
	return undo
}

// UndoKey returns the key of the undo record of a version.
func UndoKey(namespace string, version uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(undoPrefix+namespace+"/"), version))
}

// addUndo stores the undo record of the newest version and removes the oldest one.
func (s *Store) addUndo(ns *record.Namespace, undo *Undo) {
	for i := range undo.Previous {
		s.chunks.Pin(undo.Previous[i].Manifest)
	}
	s.records.Put(UndoKey(ns.Name, ns.Version), undo.Record())
	if ns.Version > record.HistoryVersions {
		oldest := UndoKey(ns.Name, ns.Version-record.HistoryVersions)
		if rec := s.records.Get(oldest); rec != nil && refersToChunks(rec) {
			s.unpinPrevious(MustDecodeUndo(rec))
		}
		s.records.Delete(oldest)
	}
	if undo.previousInChunks > 0 {
		s.trimHistory(ns, undo.previousInChunks)
	}
}

// unpinPrevious releases the chunks of the previous values in an undo record.
func (s *Store) unpinPrevious(undo *Undo) {
	for i := range undo.Previous {
		s.chunks.Unpin(undo.Previous[i].Manifest)
	}
}

// trimHistory removes the oldest previous values in chunks until the history has at most
// MaxPastBytes of them. newestBytes is the size of such values in the newest undo record. A version
// whose undo record loses its values cannot be undone.
func (s *Store) trimHistory(ns *record.Namespace, newestBytes uint64) {
	total := newestBytes
	for version := ns.Version - 1; version > 0 && version+record.HistoryVersions > ns.Version; version-- {
		rec := s.records.Get(UndoKey(ns.Name, version))
		if rec == nil {
			return
		}
		if !refersToChunks(rec) {
			continue
		}
		undo := MustDecodeUndo(rec)
		total += undo.previousInChunks
		if total <= record.MaxPastBytes {
			continue
		}
		s.unpinPrevious(undo)
		undo.Complete, undo.Previous = false, nil
		undo.previousInChunks, undo.size = 0, 0
		s.records.Put(UndoKey(ns.Name, version), undo.Record())
	}
}

// planRestore returns the delta that restores the items of an earlier version. Applying the delta
// makes a new version, so the history stays as it is.
func (s *Store) planRestore(ns *record.Namespace, task *record.Task, level uint64) (record.Delta, record.Result) {
	// The body has the version to restore. The version that the client has seen last can follow.
	r := wire.NewReader(task.Body)
	target := r.Uint()
	expected := ns.Version
	if level >= since.GuardedRestores && len(r.Rest()) > 0 {
		expected = r.Uint()
	}
	switch {
	case r.Done() != nil || target == 0:
		return record.Delta{}, record.Refuse(record.Invalid, "this is no version to restore")
	case !ns.Exists():
		return record.Delta{}, record.Refuse(record.NotFound, "there is no namespace %s", ns.Name)
	case expected != ns.Version:
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s has changed since version %d", ns.Name, expected)
	case target > ns.Version:
		return record.Delta{}, record.Refuse(record.NotFound, "namespace %s is at version %d, there is no version %d", ns.Name, ns.Version, target)
	case s.records.Get(UndoKey(ns.Name, target)) == nil:
		return record.Delta{}, record.Refuse(record.NotFound,
			"version %d of namespace %s is no longer kept, only the last %d are", target, ns.Name, record.HistoryVersions)
	}
	// Go back version by version, so that the oldest state of each item prevails.
	wanted := map[string]record.Item{}
	for version := ns.Version; version > target; version-- {
		undo := s.UndoOf(ns.Name, version)
		if undo != nil && undo.skipped {
			return record.Delta{}, record.Refuse(record.Limit,
				"version %d cannot be undone: the nodes had too little memory to keep all values that transaction %s replaced", version, undo.Task)
		}
		if undo == nil || !undo.Complete {
			return record.Delta{}, record.Refuse(record.Limit,
				"version %d changed more than the %d bytes that are kept, or the %d in large values, it cannot be undone",
				version, record.MaxUndoBytes, record.MaxPastBytes)
		}
		// An item can occur twice in a version. The first entry has its previous state.
		for _, item := range slices.Backward(undo.Previous) {
			wanted[item.Key] = item
		}
	}
	return s.Difference(ns, wanted), record.Result{Code: record.OK}
}

// Difference returns the delta that gives items the wanted values. It removes the items that are
// wanted without a value.
func (s *Store) Difference(ns *record.Namespace, wanted map[string]record.Item) (delta record.Delta) {
	for key, item := range wanted { // sorted below
		current, _, exists := s.Item(ns.Name, key)
		switch {
		case isAbsent(&item):
			if exists {
				delta.Delete = append(delta.Delete, key)
			}
		case !exists || !current.Same(&item):
			delta.Put = append(delta.Put, item)
		}
	}
	delta.Sort()
	return delta
}

// VersionItems lists the items that one version changed.
type VersionItems struct {
	record.Version
	Items []record.ChangedItem
	// Partial reports that the version has more items than the limit, or cannot be undone. In the
	// second case, Items has only the items that no later version has changed.
	Partial bool
}

// ChangedItems returns up to limit changed items for each kept version, the newest version first.
func (s *Store) ChangedItems(namespace string, limit int) []VersionItems {
	var versions []VersionItems
	var byLastChange map[uint64][]record.ChangedItem // the present items; read only if necessary
	// The loop goes back in time. absentBefore has the items that it has met so far, and tells
	// whether each was absent before the earliest of these changes.
	absentBefore := map[string]bool{}
	for _, version := range s.History(namespace) {
		undo := s.UndoOf(namespace, version.Number)
		changes := VersionItems{Version: version}
		if !undo.Complete {
			// The undo record lists no items, but each present item knows its last change.
			if byLastChange == nil {
				byLastChange = s.itemsByVersion(namespace, version.Number-min(version.Number, record.HistoryVersions))
			}
			changes.Items = byLastChange[version.Number]
			changes.Partial = len(changes.Items) < undo.changedItems
		}
		seen := map[string]bool{}
		for _, previous := range undo.Previous {
			key := previous.Key
			if seen[key] { // the first entry has the previous state
				continue
			}
			seen[key] = true
			absentAfter, hasLaterChange := absentBefore[key]
			absentBefore[key] = isAbsent(&previous)
			if len(changes.Items) > limit {
				continue
			}
			if !hasLaterChange {
				absentAfter = s.records.Get(ItemKey(namespace, key)) == nil
			}
			// Without Restorable, some later changes are unknown, so absentAfter proves nothing.
			isRemoved := absentAfter && version.Restorable
			changes.Items = append(changes.Items, record.ChangedItem{Key: key, Added: absentBefore[key], Removed: isRemoved})
		}
		if len(changes.Items) > limit {
			changes.Items = changes.Items[:limit]
			changes.Partial = true
		}
		versions = append(versions, changes)
	}
	return versions
}

// itemsByVersion groups the items whose last change is newer than afterVersion by that change.
func (s *Store) itemsByVersion(namespace string, afterVersion uint64) map[uint64][]record.ChangedItem {
	byVersion := map[uint64][]record.ChangedItem{}
	s.EachItem(namespace, afterVersion, func(item record.Item, version uint64) {
		byVersion[version] = append(byVersion[version], record.ChangedItem{Key: item.Key})
	})
	return byVersion
}
