package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/sorted"
)

// namespaceStore holds the namespaces with their items and their history:
//
//	n/<namespace>             the NamespaceRecord, which is in memory too
//	i/<namespace>/<item>      an item
//	u/<namespace>/<version>   the undo record of a version
//	fv/<namespace>/<variable> the last changes of a variable by jobs, see job_foldguard.go
//	X                         see droppedKey
//
// Only apply and clear change items. They keep the sizes in the NamespaceRecord, the undo records and the
// references to chunks in step with them. Neither can fail, so a command checks all its changes first.
//
// A NamespaceRecord also has the line of its tasks and its holder. Those belong to the life of a task (see
// TaskState), which decides when a change has its turn.
//
// There can be a million namespaces, and the log waits for each command and query. So only Load may visit all of them,
// the loss of a worker below the level lastingHolders, and the raise to the level smallerStays.
type namespaceStore struct {
	rec        Records
	chunks     *chunkStore
	byName     map[string]*NamespaceRecord
	nameBytes  int // of the keys of byName
	dirty      []*NamespaceRecord
	dropped    int64               // see droppedKey
	largeOn    map[holderKey]int64 // number of large namespaces by their holder, see namespace_holder.go
	largeBytes uint64              // size from which a namespace is large

	// changedBytes grows with each record that a change writes or deletes. It begins at 0 after
	// Load, so rules use only differences. See portion_bytes.go.
	changedBytes uint64
	skipsUndo    bool // the current change keeps no replaced values, see historyFits

	// Only queries read these indexes.
	existing sorted.Map[string, struct{}] // names of the namespaces that exist
	usage    namespaceUsage
}

func newNamespaceStore(rec Records, chunks *chunkStore) namespaceStore {
	return namespaceStore{rec: rec, chunks: chunks, byName: map[string]*NamespaceRecord{}, largeOn: map[holderKey]int64{},
		largeBytes: resources.CostlyMoveBytes, usage: newNamespaceUsage()}
}

// NamespaceRecord is a durable dictionary of items. Its tasks change it one at a time.
type NamespaceRecord struct {
	Name         string
	Version      uint64 // number of committed changes
	Epoch        uint64 // of the current placement; no other placement has the same
	Worker       string // last holder, or empty; that incarnation may have been lost since
	Incarnation  uint64
	Items        uint64
	Bytes        uint64 // of keys and values
	ChunkedBytes uint64 // of values in chunks, included in Bytes
	Cleared      uint64 // version in which an item was last removed
	Created      int64  // unix nanoseconds, also Changed
	Changed      int64

	tasks   []*TaskRecord // the line, see task_line.go
	running int           // tasks that run on the holder, which excludes transactions
	delayed int32         // tasks that wait for their time or for other tasks; they are not in tasks
	awaited int32         // calls in the line for which a client waits, see deployment_turns.go

	countedOn    *holderKey // its key in namespaceStore.largeOn, or nil
	countedTasks int32      // length of the line in namespaceStore.usage
	dirty        bool
	gone         bool
	hasTrail     bool // see steps_trail.go
}

// Exists reports whether a task has changed the namespace. Before that, the namespace only
// holds its waiting tasks.
func (n *NamespaceRecord) Exists() bool { return n.Version > 0 }

// Queue returns the number of tasks of the namespace that wait or run.
func (n *NamespaceRecord) Queue() int { return len(n.tasks) }

// get returns a namespace, or nil.
func (d *namespaceStore) get(name string) *NamespaceRecord { return d.byName[name] }

func (d *namespaceStore) lacks(name string) bool { return d.byName[name] == nil }

// count returns the number of namespaces, including those that only have waiting tasks.
func (d *namespaceStore) count() int { return len(d.byName) }

// getOrEmpty returns a namespace, or an empty one that is not in the store.
func (d *namespaceStore) getOrEmpty(name string) *NamespaceRecord {
	if n := d.byName[name]; n != nil {
		return n
	}
	return &NamespaceRecord{Name: name}
}

// open returns a namespace, and creates it if necessary.
func (d *namespaceStore) open(name string, now int64) *NamespaceRecord {
	n := d.byName[name]
	if n == nil {
		n = &NamespaceRecord{Name: name, Created: now}
		d.byName[name] = n
		d.nameBytes += len(name)
		d.touch(n)
	}
	return n
}

// remove removes a namespace that has neither items nor tasks.
func (d *namespaceStore) remove(n *NamespaceRecord) {
	n.gone = true
	delete(d.byName, n.Name)
	d.nameBytes -= len(n.Name)
	d.rec.Delete("n/" + n.Name)
}

// head returns the first task in the line of a namespace, or nil.
func (d *namespaceStore) head(ns string) *TaskRecord {
	if n := d.byName[ns]; n != nil && len(n.tasks) > 0 {
		return n.tasks[0]
	}
	return nil
}

func (d *namespaceStore) touch(n *NamespaceRecord) {
	d.countLarge(n)
	if !n.dirty {
		n.dirty = true
		d.dirty = append(d.dirty, n)
	}
}

// settle writes the changed namespaces to the records.
func (d *namespaceStore) settle() {
	for _, n := range d.dirty {
		n.dirty = false
		if !n.gone {
			d.rec.Put("n/"+n.Name, n.append(nil))
		}
	}
	d.dirty = emptied(d.dirty)
}

func (d *namespaceStore) load(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != partsVersion {
		return &VersionError{"namespace record", v, partsVersion}
	}
	n := &NamespaceRecord{Name: r.String(), Version: r.Uint(), Epoch: r.Uint(), Worker: r.String(), Incarnation: r.Uint(),
		Items: r.Uint(), Bytes: r.Uint(), Cleared: r.Uint(), Created: r.Int(), Changed: r.Int()}
	if v == partsVersion {
		n.ChunkedBytes = r.Uint()
	}
	d.byName[n.Name] = n
	d.nameBytes += len(n.Name)
	if n.Exists() {
		sorted.Put(&d.existing, n.Name, struct{}{})
	}
	d.usage.countSize(n, namespaceSize{})
	d.countLarge(n)
	return r.Done()
}

func (n *NamespaceRecord) append(b []byte) []byte {
	if n.ChunkedBytes > 0 {
		b = append(b, partsVersion)
	} else {
		b = append(b, recordVersion)
	}
	b = wire.AppendString(b, n.Name)
	b = wire.AppendUint(b, n.Version)
	b = wire.AppendUint(b, n.Epoch)
	b = wire.AppendString(b, n.Worker)
	b = wire.AppendUint(b, n.Incarnation)
	b = wire.AppendUint(b, n.Items)
	b = wire.AppendUint(b, n.Bytes)
	b = wire.AppendUint(b, n.Cleared)
	b = wire.AppendInt(b, n.Created)
	b = wire.AppendInt(b, n.Changed)
	if n.ChunkedBytes > 0 {
		b = wire.AppendUint(b, n.ChunkedBytes)
	}
	return b
}

func (d *namespaceStore) changeFits(n *NamespaceRecord, c *Delta) Result {
	if n.Items+uint64(len(c.Put)) > MaxItems && n.Items+d.newItems(n, c) > MaxItems {
		return refuse(Limit, "namespace %s has %d items, the limit is %d", n.Name, n.Items, MaxItems)
	}
	after, whole := n.Bytes+c.Total(), n.Bytes-n.ChunkedBytes+uint64(c.Size())
	if after <= MaxNamespaceBytes && whole <= MaxWholeBytes {
		return Result{Code: OK}
	}
	less, lessWhole := d.replaced(n, c)
	after -= less
	if after > MaxNamespaceBytes {
		return refuse(Limit, "namespace %s holds %d bytes and would hold %d, the limit is %d", n.Name, n.Bytes, after, MaxNamespaceBytes)
	}
	whole -= lessWhole
	if whole > MaxWholeBytes && whole > n.Bytes-n.ChunkedBytes {
		return refuse(Limit, "namespace %s would hold %d bytes of values that are not in parts, the limit is %d", n.Name, whole, MaxWholeBytes)
	}
	return Result{Code: OK}
}

// replaced returns the bytes of the items that a change removes or replaces. whole counts only
// items that are not in chunks.
func (d *namespaceStore) replaced(n *NamespaceRecord, c *Delta) (bytes, whole uint64) {
	count := func(key string) {
		if it, _, there := d.item(n.Name, key); there {
			bytes += uint64(len(key)) + it.size()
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

// newItems returns the number of put items that the namespace does not have yet.
func (d *namespaceStore) newItems(n *NamespaceRecord, c *Delta) (count uint64) {
	for _, it := range c.Put {
		if d.rec.Get(itemKey(n.Name, it.Key)) == nil {
			count++
		}
	}
	return count
}

// apply makes the next version of a namespace from the delta of a task. The delta must have been checked.
func (d *namespaceStore) apply(n *NamespaceRecord, task string, c *Delta, now int64) {
	if !n.Exists() {
		sorted.Put(&d.existing, n.Name, struct{}{})
	}
	before := n.size()
	n.Version++
	n.Changed = d.changeTime(now)
	u := &undo{made: now, task: task, complete: !d.skipsUndo, skipped: d.skipsUndo}
	for _, k := range c.Delete {
		if old, _, there := d.item(n.Name, k); there {
			u.addPrevious(old)
			d.rec.Delete(itemKey(n.Name, k))
			n.countItem(&old, -1)
			d.chunks.unpin(old.Manifest)
			n.Cleared = n.Version
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		d.chunks.pin(it.Manifest)
		old, _, there := d.item(n.Name, it.Key)
		if there {
			n.countItem(&old, -1)
			d.chunks.unpin(old.Manifest)
		} else {
			old = Item{Key: it.Key}
		}
		u.addPrevious(old)
		n.countItem(it, 1)
		d.rec.Put(itemKey(n.Name, it.Key), it.record(n.Version))
	}
	d.changedBytes += uint64(c.Size() + u.size + (u.changed+1)*recordBytes)
	d.addUndo(n, u)
	d.usage.countSize(n, before)
	d.touch(n)
}

// countItem adds an item to the sizes of the namespace (sign 1) or subtracts it (-1).
func (n *NamespaceRecord) countItem(it *Item, sign int64) {
	n.Items += uint64(sign)
	n.Bytes += uint64(sign * int64(uint64(len(it.Key))+it.size()))
	if it.Manifest != nil {
		n.ChunkedBytes += uint64(sign * int64(it.Manifest.Size))
	}
}

// plan returns the change that a task of the kind Patch, PatchChunks or Restore asks for.
func (d *namespaceStore) plan(n *NamespaceRecord, t *TaskRecord, level uint64) (Delta, Result) {
	if t.Kind == Restore {
		return d.planRestore(n, t, level)
	}
	return d.planPatch(n, t, level)
}

// planPatch returns the change in the body of a task if its conditions hold.
func (d *namespaceStore) planPatch(n *NamespaceRecord, t *TaskRecord, level uint64) (Delta, Result) {
	c, err := DecodeDelta(t.Body)
	if err != nil || c.HasChunks() != (t.Kind == PatchChunks) {
		return Delta{}, refuse(Invalid, "the patch is malformed")
	}
	if r := c.check(MaxImportBytes, level); r.Code != OK {
		return Delta{}, r
	}
	if r := d.changeFits(n, &c); r.Code != OK {
		return Delta{}, r
	}
	if c.At == 1 && n.Exists() {
		return Delta{}, refuse(Conflict, "namespace %s exists", n.Name)
	}
	if !d.conditionsHold(n, &c) {
		return Delta{}, refuse(Conflict, "the namespace was changed meanwhile")
	}
	return c, Result{Code: OK}
}

// conditionsHold reports whether a namespace is as a delta requires it.
func (d *namespaceStore) conditionsHold(n *NamespaceRecord, c *Delta) bool {
	for _, it := range c.Require {
		is, _, there := d.item(n.Name, it.Key)
		if there != (it.Value != nil) || there && !d.hasPrefix(&is, it.Value) {
			return false
		}
	}
	return c.At == 0 || c.At == n.Version+1
}

// clear removes the items and the history of a namespace, and ends its placement.
func (d *namespaceStore) clear(n *NamespaceRecord, now int64, level uint64) {
	if n.Exists() {
		d.retireStamp(n, now, level)
		sorted.Delete(&d.existing, n.Name)
		if watcher, ok := d.rec.(removalWatcher); ok {
			watcher.NamespaceRemoved(n.Name)
		}
	}
	d.removeTrail(n)
	keys := d.variableUseKeys(n.Name, level)
	var held []Item
	d.rec.Scan(itemKey(n.Name, ""), "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		d.changedBytes += uint64(len(rec) + recordBytes)
		if rec[0] == partsVersion {
			it, _ := readItem(rec)
			held = append(held, it)
		}
		return true
	})
	d.rec.Scan("u/"+n.Name+"/", "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		d.changedBytes += uint64(len(rec) + recordBytes)
		if rec[0] == partsVersion {
			held = append(held, mustUndo(rec).previous...)
		}
		return true
	})
	for _, k := range keys {
		d.rec.Delete(k)
	}
	for i := range held {
		d.chunks.unpin(held[i].Manifest)
	}
	before := n.size()
	n.Version, n.Items, n.Bytes, n.ChunkedBytes, n.Cleared = 0, 0, 0, 0, 0
	d.usage.countSize(n, before)
	n.Worker, n.Incarnation = "", 0
	d.touch(n)
}
