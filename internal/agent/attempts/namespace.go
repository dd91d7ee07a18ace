package attempts

import (
	"container/list"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// CachedNamespace is a namespace in the memory of the worker. Items is its content after the last
// attempt that ran here.
type CachedNamespace struct {
	Name             string
	Epoch            uint64
	Version          uint64
	Items            map[string][]byte     // nil after the worker has removed the namespace
	Large            map[string]*LargeItem // large variables, of which Items has only the beginning
	ItemBytes        int64
	SmallBytes       int64   // bytes of the items that are too small for chunks
	DeclarationsHash uint64  // the same for namespaces whose declarations are probably equal
	Content          uint64  // changes with the items, and is unique among all namespaces
	LastUpdate       *Update // leads from the previous content to this one; nil if unknown
	LastUse          uint64  // for an executor that numbers its attempts; 0 before the first one
	// OnRemove is for an executor that keeps something for the namespace. The tracker calls it
	// after the removal. It can be nil.
	OnRemove func(*CachedNamespace)
	// ReadsApart is set by the executor if the reads of a small object must not use the fields of
	// its calls.
	ReadsApart bool

	missing        map[string]*chunk.Manifest // values in chunks that are still being fetched, or their beginnings; attempts wait for them
	loads          map[string]variableLoad    // by the keys of large variables
	fetching       bool
	countedBytes   int64         // estimated memory in bytes, as counted in Tracker.MemoryBytes
	loadedBytes    int64         // likewise for Tracker.LoadedBytes
	recent         *list.Element // its place in Tracker.recent
	workingCopy    *workingCopy  // nil unless a store interval has changed the namespace
	fastPathMember *member       // nil unless the working copy is on the fast path

	// These fields count the memory of a namespace in store intervals.
	member             *list.Element // in workingCopyMemory.members, or nil
	memory             statefulProcessMemory
	changedBytes       int64            // the most that one task or store of a loop has changed
	countedWorkingCopy workingCopyBytes // as counted in Tracker.workingCopies

	queue     []*Attempt // waiting attempts, in the leader's order
	running   *Attempt
	unsettled []*Attempt // reported attempts without an answer, in the order in which they ran
	blockedBy *Attempt   // attempt that has failed or removes the namespace; the others wait for the leader's answer
	waitsIn   *slotQueue // nil unless it waits for a slot
	queuedAt  time.Time  // time when it entered the slot queue
	lent      bool       // reads use the process of the calls, so no call can start
}

// ItemDelta contains the changed and the deleted items of a namespace. Delete is sorted.
type ItemDelta struct {
	Put    map[string][]byte
	Delete []string
	Large  map[string]*LargeItem // large variables, of which Put has only the beginning

	// SplitLarge uses these fields.
	Cutting chunk.Cutting
	Bases   map[string]*LargeItem // the large variables before the delta; can be nil
}

// Update is a delta that changes the content From into the next one.
type Update struct {
	From  uint64
	Delta ItemDelta // its large variables are in CachedNamespace.Large
}

// inUse reports whether the namespace has attempts that the leader can still ask about.
func (ns *CachedNamespace) inUse() bool {
	return len(ns.queue) > 0 || ns.running != nil || len(ns.unsettled) > 0
}

// canStart reports whether the first waiting attempt can start.
func (ns *CachedNamespace) canStart() bool {
	return len(ns.queue) > 0 && ns.running == nil && ns.blockedBy == nil && len(ns.missing) == 0 && !ns.lent
}

// insert adds an attempt to the queue at the position that the leader's order demands.
func (ns *CachedNamespace) insert(a *Attempt) {
	i := len(ns.queue)
	for i > 0 && ns.queue[i-1].Assign.Order > a.Assign.Order {
		i--
	}
	ns.queue = slices.Insert(ns.queue, i, a)
}

// placeInNamespace adds an attempt to the queue of its namespace. It returns false if the
// worker lacks the version of the namespace on which the attempt builds.
func (t *Tracker) placeInNamespace(a *Attempt) bool {
	in := a.Assign
	ns := t.namespaces[in.Namespace]
	if t.NoChunks && slices.ContainsFunc(in.GetLoad().GetItems(), func(it *api.Item) bool { return it.Parts != nil }) {
		return false
	}
	if ns != nil && ns.workingCopy != nil && !t.leaveWorkingCopy(ns, a) {
		ns = nil
	}
	switch {
	case in.Load == nil: // the leader assumes that the worker has the namespace
		if ns == nil || ns.Epoch != in.Epoch {
			return false
		}
	case ns == nil:
		ns = &CachedNamespace{Name: in.Namespace, lent: t.reads.haveTurn(in.Namespace)}
		if !t.load(ns, in) {
			return false
		}
		t.namespaces[ns.Name] = ns
		ns.recent = t.recent.PushFront(ns)
	case ns.Epoch == in.Epoch && (ns.inUse() || ns.workingCopy != nil):
		// The worker already has the namespace. A new leader sends it again, because it
		// does not know that.
	default:
		t.discardAttempts(ns) // the attempts of the earlier epoch are void
		if !t.load(ns, in) {
			t.removeNamespace(ns)
			return false
		}
	}
	ns.Epoch = in.Epoch
	t.recent.MoveToFront(ns.recent)
	t.updateMemory(ns)
	if ns.blockedBy != nil && ns.blockedBy.Task == a.Task {
		ns.blockedBy = nil // the retry shows that the leader accepted the failure
	}
	a.Namespace = ns
	ns.insert(a)
	if len(ns.missing) > 0 && !ns.fetching {
		ns.fetching = true
		t.fetches = append(t.fetches, ns)
	}
	return true
}

// load sets the content of a namespace to the one that the leader sent. It returns false if
// the leader sent only a delta and the worker lacks the version on which it builds.
func (t *Tracker) load(ns *CachedNamespace, in *api.Assign) bool {
	l := in.Load
	d := ItemDelta{Put: make(map[string][]byte, len(l.Items))}
	missing := map[string]*chunk.Manifest{}
	for _, it := range l.Items {
		d.Put[it.Key] = it.Value
		m, err := transfer.DecodeManifest(it.Parts)
		if err != nil {
			return false
		}
		if m != nil {
			d.Put[it.Key], missing[it.Key] = nil, m
		}
	}
	if !t.NoChunks {
		d.SplitLarge()
	}
	var update *Update
	if l.Since == 0 { // the leader has sent all items
		ns.Items, ns.ItemBytes, ns.SmallBytes, ns.DeclarationsHash = make(map[string][]byte, len(l.Items)), 0, 0, 0
		ns.Large, ns.missing = map[string]*LargeItem{}, missing
	} else {
		if ns.Items == nil || ns.Version < l.Since || ns.Version > l.Version {
			return false
		}
		update = &Update{From: ns.Content, Delta: d}
		for k := range d.Put {
			delete(ns.missing, k)
		}
		maps.Copy(ns.missing, missing)
	}
	ns.apply(d)
	ns.recordArrival(l, in.Epoch)
	ns.Version = l.Version
	t.contentChanged(ns)
	ns.LastUpdate = update
	return true
}

// contentChanged records that a namespace has a new content.
func (t *Tracker) contentChanged(ns *CachedNamespace) {
	t.lastContent++
	ns.Content, ns.LastUpdate = t.lastContent, nil
	t.updateMemory(ns)
}

// apply applies a delta and returns the delta that undoes it.
func (ns *CachedNamespace) apply(d ItemDelta) ItemDelta {
	undo := ItemDelta{Put: map[string][]byte{}}
	release := func(k string) bool {
		old, ok := ns.Items[k]
		if ok {
			undo.Put[k] = old
			ns.countItem(k, old, -1)
		}
		if x := ns.Large[k]; x != nil {
			undo.PutLarge(k, x)
			delete(ns.Large, k)
		}
		return ok
	}
	for k, v := range d.Put {
		if !release(k) {
			undo.Delete = append(undo.Delete, k)
		}
		ns.Items[k] = v
		if x := d.Large[k]; x != nil {
			ns.Large[k] = x
		}
		ns.countItem(k, v, 1)
	}
	for _, k := range d.Delete {
		release(k)
		delete(ns.loads, k)
		delete(ns.Items, k)
	}
	slices.Sort(undo.Delete)
	return undo
}

// countItem adds an item to the sizes and the hash of the declarations, or removes it if
// sign is -1. The hash ignores headers like the name of the engine, because the first cell
// writes them: the namespace must have the same hash before and after.
func (ns *CachedNamespace) countItem(k string, v []byte, sign int) {
	size := len(v)
	if x := ns.Large[k]; x != nil {
		size = x.Size()
	}
	ns.ItemBytes += int64(sign * (len(k) + size))
	if size < chunk.LargeBytes {
		ns.SmallBytes += int64(sign * (len(k) + len(v)))
	}
	// The keys of headers begin with "h/", and those of variables with "v/". Of a variable, only
	// the name counts.
	if strings.HasPrefix(k, "h/") {
		return
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(k))
	if !strings.HasPrefix(k, "v/") {
		_, _ = h.Write(v)
	}
	ns.DeclarationsHash += uint64(sign) * h.Sum64()
}

// returnUndone gives back an attempt that was undone together with an earlier one, and whose report
// was never sent. The leader still waits for the attempt if the earlier report was committed.
func (t *Tracker) returnUndone(a *Attempt) {
	t.Return(a)
	// The worker's content is behind, so the leader must send the namespace again.
	t.out.Forgot(a.Namespace.Name)
}

// undoReported restores the namespace to its content before a reported attempt.
func (t *Tracker) undoReported(a *Attempt) {
	ns := a.Namespace
	i := slices.Index(ns.unsettled, a)
	if i < 0 {
		return // already undone together with an earlier attempt
	}
	// A new stream also voids a report that is committed. The leader then still expects the running
	// attempt.
	if next := ns.running; next != nil && next.State == Running {
		t.discard(next)
		t.Return(next)
		t.out.Forgot(ns.Name)
	}
	later := slices.Clone(ns.unsettled[i+1:])
	t.undoFrom(ns, i)
	for _, b := range later {
		if !b.sent {
			t.returnUndone(b)
		}
	}
	t.enqueue(ns)
}

// undoFrom undoes the unsettled attempts of a namespace from the i-th one on.
func (t *Tracker) undoFrom(ns *CachedNamespace, i int) {
	ns.loseWorkingCopy("the worker has undone a task before the stretch")
	t.updateMemory(ns)
	for _, a := range slices.Backward(ns.unsettled[i:]) {
		if a.undo != nil {
			ns.apply(*a.undo)
			ns.Version, a.undo = a.Base, nil
			t.contentChanged(ns)
		}
		if ns.blockedBy == a {
			ns.blockedBy = nil
		}
	}
	ns.unsettled = slices.Delete(ns.unsettled, i, len(ns.unsettled))
}

// discardAttempts discards all attempts in a namespace and undoes the changes that are not
// settled.
func (t *Tracker) discardAttempts(ns *CachedNamespace) {
	t.discard(ns.running)
	for _, a := range slices.Concat(ns.queue, ns.unsettled) {
		t.remove(a)
	}
	t.undoFrom(ns, 0)
	ns.blockedBy = nil
}

// removeNamespace removes a namespace from memory.
func (t *Tracker) removeNamespace(ns *CachedNamespace) {
	if t.namespaces[ns.Name] != ns {
		return
	}
	if ns.fastPathMember != nil {
		t.loseMember(ns.fastPathMember, "namespace "+ns.Name+" has left the worker")
	}
	delete(t.namespaces, ns.Name)
	t.recent.Remove(ns.recent)
	t.MemoryBytes -= ns.countedBytes
	t.LoadedBytes -= ns.loadedBytes
	ns.loadedBytes = 0
	t.workingCopies.add(ns.countedWorkingCopy, -1)
	t.workingCopies.removeMember(ns)
	ns.Items, ns.Large, ns.LastUpdate, ns.countedBytes = nil, nil, nil, 0
	ns.loseWorkingCopy("the namespace has left the worker") // for WorkingCopyRef.IsDropped
	ns.workingCopy = nil
	if ns.OnRemove != nil {
		ns.OnRemove(ns)
	}
}

// NamespaceBytes is the estimated memory of a namespace without its items, in bytes.
const NamespaceBytes = 1 << 10

// updateMemory updates the estimated memory of a namespace and of all namespaces.
func (t *Tracker) updateMemory(ns *CachedNamespace) {
	if t.namespaces[ns.Name] != ns {
		return
	}
	uncommitted, absent := ns.measureWorkingCopy(), ns.absentBytes()
	t.workingCopies.add(ns.countedWorkingCopy, -1)
	t.workingCopies.add(uncommitted, 1)
	t.workingCopies.mostPinned = max(t.workingCopies.mostPinned, uncommitted.pinned)
	ns.countedWorkingCopy = uncommitted
	t.workingCopies.mostChanging = max(t.workingCopies.mostChanging, ns.changingBytes())
	if t.workingCopies.open == 0 {
		t.workingCopies.mostChanging = 0
	}
	// 64 bytes estimate the overhead of an item.
	n := ns.ItemBytes + NamespaceBytes + int64(len(ns.Items))*64
	t.LoadedBytes += n - absent - ns.loadedBytes
	ns.loadedBytes = n - absent
	// Other namespaces count in full, also with the chunks that are not downloaded.
	if ns.inStoreIntervals() {
		n -= absent
	}
	t.MemoryBytes += n - ns.countedBytes
	ns.countedBytes = n
}

// CountNamespaces returns the number of namespaces in memory.
func (t *Tracker) CountNamespaces() int { return len(t.namespaces) }

// BusyBytes returns the size of the loaded variables in all namespaces but one, as far as running
// or unsettled attempts keep them in memory. Attempts that lack memory do not count.
func (t *Tracker) BusyBytes(except *CachedNamespace) (bytes int64) {
	proceeds := func(a *Attempt) bool { return a != nil && !a.LacksMemory }
	for _, ns := range t.namespaces {
		isBusy := proceeds(ns.running) || slices.ContainsFunc(ns.unsettled, proceeds)
		if ns == except || !isBusy {
			continue
		}
		bytes += ns.SmallBytes
		for _, x := range ns.Large {
			if x.Chunks() != nil {
				bytes += int64(x.Size())
			}
		}
	}
	return bytes
}

// Evict fits the namespaces into a cache of so many bytes. It first frees the chunks that the farm
// has too, and then removes the least recently used namespaces without attempts. Open working
// copies stay.
func (t *Tracker) Evict(cacheBytes int64) {
	t.workingCopies.cacheBytes = cacheBytes
	t.relieve() // gives up a store interval if the working copies cannot wait for a store
	t.updateLoan()
	t.MakeRoom(cacheBytes)
	t.updateLoan()
}

// MakeRoom frees chunks and namespaces like Evict, but does not record cacheBytes as the size of
// the cache.
func (t *Tracker) MakeRoom(cacheBytes int64) {
	d := &t.workingCopies
	limit := cacheBytes + d.pinned // open working copies cannot be evicted, so they come on top
	if t.Limits.Own > 0 {          // a store arrives in a frame, which is then copied
		limit = min(limit, max(t.Limits.Own, cacheBytes)+d.borrowed-2*d.storeBytes)
	}
	t.limitMembers(limit)
	for e := t.recent.Back(); e != nil && t.MemoryBytes > limit; {
		ns := e.Value.(*CachedNamespace)
		e = e.Prev()
		// Removing a namespace whose chunks are mostly freed would gain little.
		if isShed := ns.countedBytes < ns.ItemBytes/2; !isShed {
			t.evictIfUnused(ns)
		}
	}
}

func (t *Tracker) evictIfUnused(ns *CachedNamespace) {
	if !ns.inUse() && !ns.hasUnreportedRounds() {
		t.removeNamespace(ns)
		t.out.Forgot(ns.Name)
	}
}

// TakeFetches returns the namespaces that have started to wait for large values since the
// last call. The worker must fetch the values that NextMissing returns for them.
func (t *Tracker) TakeFetches() []*CachedNamespace {
	list := t.fetches
	t.fetches = nil
	return list
}

// NextMissing returns the next large value of a namespace to fetch. If no value is missing,
// it returns nil and lets the namespace start. If no attempt needs the namespace any more,
// it removes the namespace and also returns nil.
func (t *Tracker) NextMissing(ns *CachedNamespace, now time.Time) (key string, m *chunk.Manifest) {
	t.now = now
	if len(ns.missing) > 0 && t.namespaces[ns.Name] == ns {
		if ns.inUse() {
			key := slices.Min(slices.Collect(maps.Keys(ns.missing)))
			return key, ns.missing[key]
		}
		t.removeNamespace(ns)
		t.out.Forgot(ns.Name)
	}
	ns.fetching = false
	if t.namespaces[ns.Name] == ns {
		t.enqueue(ns)
	}
	return "", nil
}

// WaitingFor returns the attempt whose turn it is, if the namespace still lacks a value from
// NextMissing. Otherwise it returns nil.
func (ns *CachedNamespace) WaitingFor(key string, m *chunk.Manifest) *Attempt {
	if ns.missing[key] != m || len(ns.queue) == 0 || ns.running != nil || ns.blockedBy != nil {
		return nil
	}
	return ns.queue[0]
}

// SetFetched sets a large value that the worker has fetched, unless the namespace has
// another one meanwhile. For a large variable, value is only the first chunk.
func (t *Tracker) SetFetched(ns *CachedNamespace, key string, m *chunk.Manifest, value []byte) {
	if ns.missing[key] != m || ns.Items == nil {
		return
	}
	delete(ns.missing, key)
	d := ItemDelta{Put: map[string][]byte{key: value}}
	if IsLarge(key, int(m.Size)) {
		d.PutLarge(key, StoredItem(*m, value))
	}
	ns.apply(d)
	if ns.LastUpdate != nil {
		if _, ok := ns.LastUpdate.Delta.Put[key]; ok {
			ns.LastUpdate.Delta.Put[key] = d.Put[key]
		}
	}
	t.updateMemory(ns)
}
