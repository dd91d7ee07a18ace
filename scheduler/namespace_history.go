package scheduler

import (
	"cmp"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Limits of the history of a namespace, and of forks.
const (
	HistoryVersions = 10       // versions that are kept, including the current one
	MaxUndoBytes    = 1 << 20  // bytes of the undo record of one version; see also MaxPastBytes for values in chunks
	MaxForkBytes    = 32 << 20 // bytes of a namespace that can be forked, without values in chunks
)

// RestoreBody returns the Body of a Restore task that restores a version. From the level guardedRestores on, a second result
// can follow, for the version that the namespace must have.
func RestoreBody(version uint64) []byte { return wire.AppendUint(nil, version) }

// ForkBody returns the Body of a Fork task that copies the namespace from.
func ForkBody(from string) []byte { return wire.AppendString(nil, from) }

// Version is one version of a namespace.
type Version struct {
	Number     uint64
	Made       int64  // unix nanoseconds
	Task       string // task that made the version
	Changed    int    // number of items that it put or removed
	Restorable bool   // a Restore can return to this version
}

// history returns the kept versions of a namespace, the newest first.
func (d *namespaceStore) history(ns string) []Version {
	n := d.byName[ns]
	if n == nil {
		return nil
	}
	var out []Version
	restorable := true
	for v := n.Version; v > 0 && len(out) < HistoryVersions; v-- {
		u := d.undoOf(ns, v)
		if u == nil {
			break
		}
		out = append(out, Version{Number: v, Made: u.made, Task: u.task, Changed: u.changed, Restorable: restorable})
		restorable = restorable && u.complete
	}
	return out
}

// undo is the record u/<namespace>/<version>. It contains the items that turn this version into
// the previous one.
type undo struct {
	made             int64
	task             string
	changed          int
	complete         bool   // false: the items were too large, and previous is empty
	skipped          bool   // it is incomplete because of its transaction, see historyFits
	previous         []Item // previous items; an item without Value and Parts did not exist
	size             int    // bytes of previous in the record
	previousInChunks uint64 // bytes of the previous values in chunks
}

// addPrevious adds the previous state of an item.
func (u *undo) addPrevious(old Item) {
	u.changed++
	u.size += len(old.Key) + len(old.Value)
	if old.Manifest != nil {
		u.size += chunk.HashBytes * len(old.Manifest.Chunks)
		u.previousInChunks += old.Manifest.Size
	}
	u.complete = u.complete && u.size <= MaxUndoBytes && u.previousInChunks <= MaxPastBytes
	if !u.complete {
		u.previous, u.previousInChunks = nil, 0
		return
	}
	u.previous = append(u.previous, old)
}

// Kinds of previous items in an undo record.
const (
	wasAbsent = 0
	wasWhole  = 1
	wasParts  = 2 // only in records with partsVersion
)

func (u *undo) record() []byte {
	b := make([]byte, 0, 64+u.size+4*len(u.previous))
	version := byte(recordVersion)
	if u.previousInChunks > 0 {
		version = partsVersion
	}
	b = wire.AppendInt(append(b, version), u.made)
	b = wire.AppendString(b, u.task)
	b = wire.AppendUint(b, uint64(u.changed))
	b = wire.AppendBool(b, u.complete)
	if u.skipped {
		return wire.AppendBool(b, true)
	}
	for _, it := range u.previous {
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

// decodeUndo decodes the result of record. The values refer to b.
func decodeUndo(b []byte) (*undo, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion && v != partsVersion {
		return nil, &VersionError{What: "undo record", Got: v, Want: partsVersion}
	}
	u := &undo{made: r.Int(), task: r.String(), changed: int(r.Uint()), complete: r.Bool()}
	if !u.complete && len(r.Rest()) > 0 {
		u.skipped = r.Bool()
	}
	for len(r.Rest()) > 0 {
		it := Item{Key: r.String()}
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
		u.previous = append(u.previous, it)
	}
	return u, r.Done()
}

// undoOf returns the undo record of a version, or nil if it is not kept. It panics if the
// record is damaged.
func (d *namespaceStore) undoOf(ns string, version uint64) *undo {
	rec := d.rec.Get(undoKey(ns, version))
	if rec == nil {
		return nil
	}
	return mustUndo(rec)
}

func mustUndo(rec []byte) *undo {
	u, err := decodeUndo(rec)
	if err != nil {
		panic("scheduler: undo record: " + err.Error())
	}
	return u
}

func undoKey(ns string, version uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("u/"+ns+"/"), version))
}

// addUndo stores the undo record of the newest version and removes the oldest one.
func (d *namespaceStore) addUndo(n *NamespaceRecord, u *undo) {
	for i := range u.previous {
		d.chunks.pin(u.previous[i].Manifest)
	}
	d.rec.Put(undoKey(n.Name, n.Version), u.record())
	if n.Version > HistoryVersions {
		oldest := undoKey(n.Name, n.Version-HistoryVersions)
		if rec := d.rec.Get(oldest); rec != nil && rec[0] == partsVersion {
			d.unpinPrevious(mustUndo(rec))
		}
		d.rec.Delete(oldest)
	}
	if u.previousInChunks > 0 {
		d.trimHistory(n, u.previousInChunks)
	}
}

func (d *namespaceStore) unpinPrevious(u *undo) {
	for i := range u.previous {
		d.chunks.unpin(u.previous[i].Manifest)
	}
}

// trimHistory removes the oldest previous values in chunks until the history has at most
// MaxPastBytes of them. size is the size of those in the newest undo record. A version whose
// undo record loses its values cannot be undone.
func (d *namespaceStore) trimHistory(n *NamespaceRecord, size uint64) {
	for v := n.Version - 1; v > 0 && v+HistoryVersions > n.Version; v-- {
		rec := d.rec.Get(undoKey(n.Name, v))
		if rec == nil {
			return
		}
		if rec[0] != partsVersion {
			continue
		}
		u := mustUndo(rec)
		size += u.previousInChunks
		if size <= MaxPastBytes {
			continue
		}
		d.unpinPrevious(u)
		u.complete, u.previous, u.previousInChunks, u.size = false, nil, 0, 0
		d.rec.Put(undoKey(n.Name, v), u.record())
	}
}

// planRestore returns the change that restores the items of an earlier version. It makes a new version,
// so the history stays as it is.
func (d *namespaceStore) planRestore(n *NamespaceRecord, t *TaskRecord, level uint64) (Delta, Result) {
	r := wire.NewReader(t.Body)
	to, expected := r.Uint(), n.Version
	if level >= guardedRestores && len(r.Rest()) > 0 {
		expected = r.Uint()
	}
	switch {
	case r.Done() != nil || to == 0:
		return Delta{}, refuse(Invalid, "this is no version to restore")
	case !n.Exists():
		return Delta{}, refuse(NotFound, "there is no namespace %s", n.Name)
	case expected != n.Version:
		return Delta{}, refuse(Conflict, "namespace %s has changed since version %d", n.Name, expected)
	case to > n.Version:
		return Delta{}, refuse(NotFound, "namespace %s is at version %d, there is no version %d", n.Name, n.Version, to)
	case d.rec.Get(undoKey(n.Name, to)) == nil:
		return Delta{}, refuse(NotFound, "version %d of namespace %s is no longer kept, only the last %d are", to, n.Name, HistoryVersions)
	}
	wanted := map[string]Item{}
	for v := n.Version; v > to; v-- {
		u := d.undoOf(n.Name, v)
		if u != nil && u.skipped {
			return Delta{}, refuse(Limit, "version %d cannot be undone: the nodes had too little memory to keep all values that transaction %s replaced", v, u.task)
		}
		if u == nil || !u.complete {
			return Delta{}, refuse(Limit, "version %d changed more than the %d bytes that are kept, or the %d in large values, it cannot be undone", v, MaxUndoBytes, MaxPastBytes)
		}
		// An item can occur twice in a version. The first entry has its previous state.
		for _, it := range slices.Backward(u.previous) {
			wanted[it.Key] = it
		}
	}
	return d.difference(n, wanted), Result{Code: OK}
}

// difference returns the change that gives items the wanted values. It removes items whose
// wanted value is nil.
func (d *namespaceStore) difference(n *NamespaceRecord, want map[string]Item) (c Delta) {
	for key, it := range want { // sorted below
		is, _, there := d.item(n.Name, key)
		switch absent := it.Value == nil && it.Manifest == nil; {
		case absent && there:
			c.Delete = append(c.Delete, key)
		case !absent && (!there || !is.same(&it)):
			c.Put = append(c.Put, it)
		}
	}
	c.Sort()
	return c
}

// planFork returns the change that copies another namespace, as its readers see it, to a namespace that
// does not exist yet.
func (d *namespaceStore) planFork(n *NamespaceRecord, t *TaskRecord, gate *groupGate) (Delta, Result) {
	r := wire.NewReader(t.Body)
	name := r.String()
	source := cmp.Or(d.shown([]string{name}, gate.exposes), d)
	from := source.byName[name]
	switch {
	case r.Done() != nil || !ValidName(name):
		return Delta{}, refuse(Invalid, "this is no namespace to fork")
	case n.Exists():
		return Delta{}, refuse(Conflict, "namespace %s exists", n.Name)
	case from == nil || !from.Exists():
		return Delta{}, refuse(NotFound, "there is no namespace %s", name)
	case from.Bytes-from.ChunkedBytes > MaxForkBytes:
		return Delta{}, refuse(Limit, "namespace %s holds %d bytes besides its large values, the limit of a fork is %d", name, from.Bytes-from.ChunkedBytes, MaxForkBytes)
	}
	c := Delta{Put: make([]Item, 0, from.Items)}
	source.eachItem(name, 0, func(it Item, _ uint64) { c.Put = append(c.Put, it) })
	if c.Empty() {
		return Delta{}, refuse(Conflict, "namespace %s is empty", name)
	}
	return c, Result{Code: OK}
}
