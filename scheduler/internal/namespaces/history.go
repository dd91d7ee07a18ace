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
// 10.

// History returns the kept versions of a namespace, the newest first.
func (s *Store) History(ns string) []record.Version {
	n := s.byName[ns]
	if n == nil {
		return nil
	}
	var out []record.Version
	restorable := true
	for v := n.Version; v > 0 && len(out) < record.HistoryVersions; v-- {
		u := s.UndoOf(ns, v)
		if u == nil {
			break
		}
		out = append(out, record.Version{Number: v, Made: u.made, Task: u.Task, Changed: u.changed, Restorable: restorable})
		restorable = restorable && u.Complete
	}
	return out
}

// Undo is the record u/<namespace>/<version>. It contains the items that turn this version into
// the previous one.
type Undo struct {
	made             int64         // log time of the version
	Task             string        // ID of the task that has made it
	changed          int           // number of items that it has put or removed
	Complete         bool          // false: the items were too large, and Previous is empty
	skipped          bool          // it is incomplete because of Store.SkipUndo
	Previous         []record.Item // previous items; an item without Value and Manifest did not exist
	size             int           // bytes of Previous in the record
	previousInChunks uint64        // bytes of the previous values in chunks
}

// AddPrevious adds the previous state of an item.
func (u *Undo) AddPrevious(old record.Item) {
	u.changed++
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
	wasAbsent = 0
	wasWhole  = 1
	wasParts  = 2 // a value in chunks; only in records of the format PartsVersion
)

// Record returns the encoded undo record.
func (u *Undo) Record() []byte {
	b := make([]byte, 0, 64+u.size+4*len(u.Previous))
	version := byte(record.RecordVersion)
	if u.previousInChunks > 0 {
		version = record.PartsVersion
	}
	b = wire.AppendInt(append(b, version), u.made)
	b = wire.AppendString(b, u.Task)
	b = wire.AppendUint(b, uint64(u.changed))
	b = wire.AppendBool(b, u.Complete)
	if u.skipped {
		return wire.AppendBool(b, true)
	}
	for _, it := range u.Previous {
		b = wire.AppendString(b, it.Key)
		switch {
		case it.Manifest != nil:
			b = it.Manifest.AppendTo(append(b, wasParts))
		case it.Value != nil:
			b = wire.AppendBytes(append(b, wasWhole), it.Value)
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
	u := &Undo{made: r.Int(), Task: r.String(), changed: int(r.Uint()), Complete: r.Bool()}
	if !u.Complete && len(r.Rest()) > 0 {
		u.skipped = r.Bool()
	}
	for len(r.Rest()) > 0 {
		it := record.Item{Key: r.String()}
		switch r.Byte() {
		case wasAbsent:
		case wasWhole:
			it.Value = r.Bytes()
			if it.Value == nil {
				it.Value = []byte{}
			}
		case wasParts:
			m := chunk.ReadManifest(r)
			it.Manifest = &m
			u.previousInChunks += m.Size
		default:
			return nil, wire.ErrCorrupt
		}
		u.Previous = append(u.Previous, it)
	}
	return u, r.Done()
}

// UndoOf returns the undo record of a version, or nil if it is not kept. It panics if the
// record is damaged.
func (s *Store) UndoOf(ns string, version uint64) *Undo {
	rec := s.rec.Get(UndoKey(ns, version))
	if rec == nil {
		return nil
	}
	return MustUndo(rec)
}

// MustUndo decodes an undo record, and panics if it is damaged.
func MustUndo(rec []byte) *Undo {
	u, err := decodeUndo(rec)
	if err != nil {
		panic("scheduler: undo record: " + err.Error())
	}
	return u
}

// UndoKey returns the key of the undo record of a version.
func UndoKey(ns string, version uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("u/"+ns+"/"), version))
}

// addUndo stores the undo record of the newest version and removes the oldest one.
func (s *Store) addUndo(n *record.Namespace, u *Undo) {
	for i := range u.Previous {
		s.chunks.Pin(u.Previous[i].Manifest)
	}
	s.rec.Put(UndoKey(n.Name, n.Version), u.Record())
	if n.Version > record.HistoryVersions {
		oldest := UndoKey(n.Name, n.Version-record.HistoryVersions)
		if rec := s.rec.Get(oldest); rec != nil && rec[0] == record.PartsVersion {
			s.unpinPrevious(MustUndo(rec))
		}
		s.rec.Delete(oldest)
	}
	if u.previousInChunks > 0 {
		s.trimHistory(n, u.previousInChunks)
	}
}

func (s *Store) unpinPrevious(u *Undo) {
	for i := range u.Previous {
		s.chunks.Unpin(u.Previous[i].Manifest)
	}
}

// trimHistory removes the oldest previous values in chunks until the history has at most
// MaxPastBytes of them. size is the size of such values in the newest undo record. A version whose
// undo record loses its values cannot be undone.
func (s *Store) trimHistory(n *record.Namespace, size uint64) {
	for v := n.Version - 1; v > 0 && v+record.HistoryVersions > n.Version; v-- {
		rec := s.rec.Get(UndoKey(n.Name, v))
		if rec == nil {
			return
		}
		if rec[0] != record.PartsVersion {
			continue
		}
		u := MustUndo(rec)
		size += u.previousInChunks
		if size <= record.MaxPastBytes {
			continue
		}
		s.unpinPrevious(u)
		u.Complete, u.Previous, u.previousInChunks, u.size = false, nil, 0, 0
		s.rec.Put(UndoKey(n.Name, v), u.Record())
	}
}

// planRestore returns the change that restores the items of an earlier version. It makes a new
// version, so the history stays as it is.
func (s *Store) planRestore(n *record.Namespace, t *record.Task, level uint64) (record.Delta, record.Result) {
	// The body has the version to restore. The version that the client has seen last can follow.
	r := wire.NewReader(t.Body)
	to, expected := r.Uint(), n.Version
	if level >= since.GuardedRestores && len(r.Rest()) > 0 {
		expected = r.Uint()
	}
	switch {
	case r.Done() != nil || to == 0:
		return record.Delta{}, record.Refuse(record.Invalid, "this is no version to restore")
	case !n.Exists():
		return record.Delta{}, record.Refuse(record.NotFound, "there is no namespace %s", n.Name)
	case expected != n.Version:
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s has changed since version %d", n.Name, expected)
	case to > n.Version:
		return record.Delta{}, record.Refuse(record.NotFound, "namespace %s is at version %d, there is no version %d", n.Name, n.Version, to)
	case s.rec.Get(UndoKey(n.Name, to)) == nil:
		return record.Delta{}, record.Refuse(record.NotFound, "version %d of namespace %s is no longer kept, only the last %d are", to, n.Name, record.HistoryVersions)
	}
	wanted := map[string]record.Item{}
	for v := n.Version; v > to; v-- {
		u := s.UndoOf(n.Name, v)
		if u != nil && u.skipped {
			return record.Delta{}, record.Refuse(record.Limit, "version %d cannot be undone: the nodes had too little memory to keep all values that transaction %s replaced", v, u.Task)
		}
		if u == nil || !u.Complete {
			return record.Delta{}, record.Refuse(record.Limit, "version %d changed more than the %d bytes that are kept, or the %d in large values, it cannot be undone", v, record.MaxUndoBytes, record.MaxPastBytes)
		}
		// An item can occur twice in a version. The first entry has its previous state.
		for _, it := range slices.Backward(u.Previous) {
			wanted[it.Key] = it
		}
	}
	return s.Difference(n, wanted), record.Result{Code: record.OK}
}

// Difference returns the change that gives items the wanted values. It removes items whose
// wanted value is nil.
func (s *Store) Difference(n *record.Namespace, want map[string]record.Item) (c record.Delta) {
	for key, it := range want { // sorted below
		is, _, there := s.Item(n.Name, key)
		switch absent := it.Value == nil && it.Manifest == nil; {
		case absent && there:
			c.Delete = append(c.Delete, key)
		case !absent && (!there || !is.Same(&it)):
			c.Put = append(c.Put, it)
		}
	}
	c.Sort()
	return c
}

// VersionItems lists the items that one version changed.
type VersionItems struct {
	record.Version
	Items []record.ChangedItem
	// Partial reports that the version has more items than the limit, or cannot be undone. In the
	// second case, Items has only the items that no later version has changed.
	Partial bool
}

// ChangedItems returns up to limit items for each kept version.
func (s *Store) ChangedItems(ns string, limit int) []VersionItems {
	var out []VersionItems
	var current map[uint64][]record.ChangedItem
	absent := map[string]bool{} // for items that later versions changed: whether they were absent before
	for _, version := range s.History(ns) {
		u, v := s.UndoOf(ns, version.Number), VersionItems{Version: version}
		if !u.Complete {
			if current == nil {
				current = s.itemsByVersion(ns, version.Number-min(version.Number, record.HistoryVersions))
			}
			v.Items = current[version.Number]
			v.Partial = len(v.Items) < u.changed
		}
		seen := map[string]bool{}
		for _, it := range u.Previous {
			if seen[it.Key] { // the first entry has the previous state
				continue
			}
			seen[it.Key] = true
			removed, known := absent[it.Key]
			absent[it.Key] = it.Value == nil && it.Manifest == nil
			if len(v.Items) <= limit {
				removed = removed || (!known && s.rec.Get(ItemKey(ns, it.Key)) == nil)
				v.Items = append(v.Items, record.ChangedItem{Key: it.Key, Added: absent[it.Key], Removed: removed && version.Restorable})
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
func (s *Store) itemsByVersion(ns string, since uint64) map[uint64][]record.ChangedItem {
	out := map[uint64][]record.ChangedItem{}
	s.EachItem(ns, since, func(it record.Item, v uint64) { out[v] = append(out[v], record.ChangedItem{Key: it.Key}) })
	return out
}
