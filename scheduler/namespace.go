package scheduler

import (
	"slices"

	"farm/internal/wire"
)

// NamespaceRecord is a durable dictionary of items. Its tasks change it one at a time.
type NamespaceRecord struct {
	Name         string
	Version      uint64 // number of committed changes
	Epoch        uint64 // of the current placement; no other placement has the same
	Worker       string // holder, or empty
	Incarnation  uint64
	Items        uint64
	Bytes        uint64 // of keys and values
	ChunkedBytes uint64 // of values in chunks, included in Bytes
	Cleared      uint64 // version in which an item was last removed
	Created      int64  // unix nanoseconds, also Changed
	Changed      int64

	tasks   []*TaskRecord // the line, see line.go
	running int           // tasks that run on the holder, which excludes transactions
	delayed int           // tasks that wait for their time or for other tasks; they are not in tasks
	dirty   bool
	gone    bool
}

// Exists reports whether a task has changed the namespace. Before that, the namespace only
// holds its waiting tasks.
func (n *NamespaceRecord) Exists() bool { return n.Version > 0 }

// Queue returns the number of tasks of the namespace that wait or run.
func (n *NamespaceRecord) Queue() int { return len(n.tasks) }

func (s *State) loadNamespace(b []byte) error {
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
	s.namespaces[n.Name] = n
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

func (s *State) touchNamespace(n *NamespaceRecord) {
	if !n.dirty {
		n.dirty = true
		s.dirtyNamespaces = append(s.dirtyNamespaces, n)
	}
}

func (s *State) changeFits(n *NamespaceRecord, c *Delta) Result {
	if n.Items+uint64(len(c.Put)) > MaxItems && n.Items+s.newItems(n, c) > MaxItems {
		return refuse(Limit, "namespace %s has %d items, the limit is %d", n.Name, n.Items, MaxItems)
	}
	after, whole := n.Bytes+c.Total(), n.Bytes-n.ChunkedBytes+uint64(c.Size())
	if after <= MaxNamespaceBytes && whole <= MaxWholeBytes {
		return Result{Code: OK}
	}
	less, lessWhole := s.replaced(n, c)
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
func (s *State) replaced(n *NamespaceRecord, c *Delta) (bytes, whole uint64) {
	count := func(key string) {
		if it, _, there := s.item(n.Name, key); there {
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
func (s *State) newItems(n *NamespaceRecord, c *Delta) (count uint64) {
	for _, it := range c.Put {
		if s.rec.Get(itemKey(n.Name, it.Key)) == nil {
			count++
		}
	}
	return count
}

// change applies the delta of a task to a namespace. An empty delta makes no new version.
func (s *State) change(n *NamespaceRecord, task string, c *Delta) {
	if c.Empty() {
		return
	}
	n.Version++
	n.Changed = s.changeTime()
	s.blocked.noteChange(n.Name)
	u := &undo{made: s.Clock, task: task, complete: true}
	for _, k := range c.Delete {
		if old, _, there := s.item(n.Name, k); there {
			u.addPrevious(old)
			s.rec.Delete(itemKey(n.Name, k))
			s.countItem(n, &old, -1)
			s.blobs.chunks.unpin(old.Manifest)
			n.Cleared = n.Version
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		s.blobs.chunks.pin(it.Manifest)
		old, _, there := s.item(n.Name, it.Key)
		if there {
			s.countItem(n, &old, -1)
			s.blobs.chunks.unpin(old.Manifest)
		} else {
			old = Item{Key: it.Key}
		}
		u.addPrevious(old)
		s.countItem(n, it, 1)
		s.rec.Put(itemKey(n.Name, it.Key), it.record(n.Version))
	}
	s.addUndo(n, u)
	s.touchNamespace(n)
}

// countItem adds an item to the sizes of a namespace (sign 1) or subtracts it (-1).
func (s *State) countItem(n *NamespaceRecord, it *Item, sign int64) {
	n.Items += uint64(sign)
	n.Bytes += uint64(sign * int64(uint64(len(it.Key))+it.size()))
	if it.Manifest != nil {
		n.ChunkedBytes += uint64(sign * int64(it.Manifest.Size))
	}
}

// ---- tasks that Step carries out ----

// carryOut executes a task that needs no worker. n is its namespace, or nil for a Commit.
func (s *State) carryOut(n *NamespaceRecord, t *TaskRecord) {
	t.Attempt, t.Started = 1, s.Clock
	r := Result{Code: OK}
	switch t.Kind {
	case Drop:
		s.clearNamespace(n)
	case Restore:
		r = s.restore(n, t)
	case Commit:
		r = s.commit(t)
	case Fork:
		r = s.fork(n, t)
	default:
		r = s.patch(n, t)
	}
	if r.Code == OK {
		s.finish(t, Succeeded, nil)
		return
	}
	t.Failures++
	t.addCause(r.Code.String() + refusalMark + r.Detail)
	s.finish(t, Failed, nil)
}

// patch applies the encoded change of a task if its conditions hold.
func (s *State) patch(n *NamespaceRecord, t *TaskRecord) Result {
	c, err := DecodeDelta(t.Body)
	if err != nil || c.HasChunks() != (t.Kind == PatchChunks) {
		return refuse(Invalid, "the patch is malformed")
	}
	if r := c.check(MaxImportBytes); r.Code != OK {
		return r
	}
	if r := s.changeFits(n, &c); r.Code != OK {
		return r
	}
	if c.At == 1 && n.Exists() {
		return refuse(Conflict, "namespace %s exists", n.Name)
	}
	if !s.conditionsHold(n, &c) {
		return refuse(Conflict, "the namespace was changed meanwhile")
	}
	s.change(n, t.ID, &c)
	return Result{Code: OK}
}

// conditionsHold reports whether a namespace is as a delta requires it.
func (s *State) conditionsHold(n *NamespaceRecord, c *Delta) bool {
	for _, it := range c.Require {
		is, _, there := s.item(n.Name, it.Key)
		if there != (it.Value != nil) || there && !s.hasPrefix(&is, it.Value) {
			return false
		}
	}
	return c.At == 0 || c.At == n.Version+1
}

// clearNamespace removes the items and the history of a namespace. The namespace itself is
// removed when its last task ends.
func (s *State) clearNamespace(n *NamespaceRecord) {
	if n.Exists() {
		s.noteDrop(n)
		s.blocked.noteChange(n.Name)
	}
	var keys []string
	var held []Item
	s.rec.Scan(itemKey(n.Name, ""), "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		if rec[0] == partsVersion {
			it, _ := readItem(rec)
			held = append(held, it)
		}
		return true
	})
	s.rec.Scan("u/"+n.Name+"/", "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		if rec[0] == partsVersion {
			held = append(held, mustUndo(rec).previous...)
		}
		return true
	})
	for _, k := range keys {
		s.rec.Delete(k)
	}
	for i := range held {
		s.blobs.chunks.unpin(held[i].Manifest)
	}
	n.Version, n.Items, n.Bytes, n.ChunkedBytes, n.Cleared = 0, 0, 0, 0, 0
	n.Worker, n.Incarnation = "", 0
	s.touchNamespace(n)
	s.emit(Effect{Kind: NamespaceRemoved, Namespace: n.Name})
}

// removeIfUnused removes a namespace that no task has changed and for which none waits.
func (s *State) removeIfUnused(n *NamespaceRecord) {
	if len(n.tasks) > 0 || n.delayed > 0 || n.Exists() || n.gone {
		return
	}
	n.gone = true
	delete(s.namespaces, n.Name)
	s.rec.Delete("n/" + n.Name)
	s.emit(Effect{Kind: NamespaceRemoved, Namespace: n.Name})
}
