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

// This file has the worker's cache of namespaces. In order, it loads a namespace from an
// assignment, applies and undoes the changes of attempts, counts and evicts its memory, and lists
// the large values that the agent must fetch. A report is unsettled until the leader answers it.

// Prefixes of the keys of items. All other items are declarations.
const (
	variablePrefix = "v/"
	headerPrefix   = "h/"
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
	Content          uint64  // identifies the present items; unique among all namespaces of the tracker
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
	intervalElement    *list.Element // in workingCopyMemory.namespaces, or nil
	memory             statefulProcessMemory
	changedBytes       int64            // the most that one task or store of a loop has changed
	countedWorkingCopy workingCopyBytes // as counted in Tracker.workingCopies

	queue       []*Attempt // waiting attempts, in the leader's order
	running     *Attempt
	unsettled   []*Attempt // reported attempts without an answer, in the order in which they ran
	blockedBy   *Attempt   // attempt that has failed or removes the namespace; the others wait for the leader's answer
	waitsIn     *slotQueue // nil unless it waits for a slot
	queuedAt    time.Time  // time when it entered the slot queue
	lentToReads bool       // reads use the process of the calls, so no call can start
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
	return len(ns.queue) > 0 && ns.running == nil && ns.blockedBy == nil && len(ns.missing) == 0 && !ns.lentToReads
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
// worker lacks the version of the namespace on which the attempt builds, or cannot read the items
// that the leader has sent.
func (t *Tracker) placeInNamespace(a *Attempt) bool {
	assign := a.Assign
	ns := t.namespaces[assign.Namespace]
	isInChunks := func(item *api.Item) bool { return item.Parts != nil }
	if t.NoChunks && slices.ContainsFunc(assign.GetLoad().GetItems(), isInChunks) {
		return false
	}
	if ns != nil && ns.workingCopy != nil && !t.checkWorkingCopyOnArrival(ns, a) {
		ns = nil // the check has removed the namespace
	}
	switch {
	case assign.Load == nil: // the leader assumes that the worker has the namespace
		if ns == nil || ns.Epoch != assign.Epoch {
			return false
		}
	case ns == nil:
		ns = &CachedNamespace{Name: assign.Namespace, lentToReads: t.reads.haveTurn(assign.Namespace)}
		if !t.load(ns, assign) {
			return false
		}
		t.namespaces[ns.Name] = ns
		ns.recent = t.recent.PushFront(ns)
	case ns.Epoch == assign.Epoch && (ns.inUse() || ns.workingCopy != nil):
		// The worker already has the namespace. A new leader sends it again, because it
		// does not know that.
	default:
		t.discardAttempts(ns) // the attempts of the earlier epoch are void
		if !t.load(ns, assign) {
			t.removeNamespace(ns)
			return false
		}
	}
	ns.Epoch = assign.Epoch
	t.recent.MoveToFront(ns.recent)
	t.updateMemory(ns)
	if ns.blockedBy != nil && ns.blockedBy.Task == a.Task {
		ns.blockedBy = nil // the retry shows that the leader accepted the failure
	}
	a.Namespace = ns
	ns.insert(a)
	if len(ns.missing) > 0 && !ns.fetching {
		ns.fetching = true
		t.pendingFetches = append(t.pendingFetches, ns)
	}
	return true
}

// load sets the content of a namespace to the one that the leader sent. It returns false if
// the leader sent only a delta and the worker lacks the version on which it builds, or if the
// manifest of an item is invalid.
func (t *Tracker) load(ns *CachedNamespace, assign *api.Assign) bool {
	load := assign.Load
	delta := ItemDelta{Put: make(map[string][]byte, len(load.Items))}
	missing := map[string]*chunk.Manifest{}
	for _, item := range load.Items {
		delta.Put[item.Key] = item.Value
		manifest, err := transfer.DecodeManifest(item.Parts)
		if err != nil {
			return false
		}
		if manifest != nil {
			delta.Put[item.Key] = nil // until SetFetched
			missing[item.Key] = manifest
		}
	}
	if !t.NoChunks {
		delta.SplitLarge()
	}
	var update *Update
	if load.Since == 0 { // the leader has sent all items
		ns.Items = make(map[string][]byte, len(load.Items))
		ns.Large = map[string]*LargeItem{}
		ns.ItemBytes, ns.SmallBytes, ns.DeclarationsHash = 0, 0, 0
		ns.missing = missing
	} else {
		if ns.Items == nil || ns.Version < load.Since || ns.Version > load.Version {
			return false
		}
		update = &Update{From: ns.Content, Delta: delta}
		for key := range delta.Put {
			delete(ns.missing, key)
		}
		maps.Copy(ns.missing, missing)
	}
	ns.apply(delta)
	ns.recordArrival(load, assign.Epoch)
	ns.Version = load.Version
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
func (ns *CachedNamespace) apply(delta ItemDelta) ItemDelta {
	undo := ItemDelta{Put: map[string][]byte{}}
	// saveOld puts the present item of a key into undo, stops counting it, and reports whether it
	// exists.
	saveOld := func(key string) bool {
		old, exists := ns.Items[key]
		if exists {
			undo.Put[key] = old
			ns.countItem(key, old, -1)
		}
		if large := ns.Large[key]; large != nil {
			undo.PutLarge(key, large)
			delete(ns.Large, key)
		}
		return exists
	}
	for key, value := range delta.Put {
		if !saveOld(key) {
			undo.Delete = append(undo.Delete, key)
		}
		ns.Items[key] = value
		if large := delta.Large[key]; large != nil {
			ns.Large[key] = large
		}
		ns.countItem(key, value, 1)
	}
	for _, key := range delta.Delete {
		saveOld(key)
		delete(ns.loads, key)
		delete(ns.Items, key)
	}
	slices.Sort(undo.Delete)
	return undo
}

// countItem adds an item to the sizes and the hash of the declarations, or removes it if
// sign is -1. The hash ignores headers like the name of the engine, because the first cell
// writes them: the namespace must have the same hash before and after.
func (ns *CachedNamespace) countItem(key string, value []byte, sign int) {
	size := len(value)
	if large := ns.Large[key]; large != nil {
		size = large.Size()
	}
	ns.ItemBytes += int64(sign * (len(key) + size))
	if size < chunk.LargeBytes {
		ns.SmallBytes += int64(sign * (len(key) + len(value)))
	}
	if strings.HasPrefix(key, headerPrefix) {
		return
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	if !strings.HasPrefix(key, variablePrefix) { // of a variable, only the name counts
		_, _ = h.Write(value)
	}
	ns.DeclarationsHash += uint64(sign) * h.Sum64() // a sum does not depend on the order of the items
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
	// The running attempt builds on the undone changes, so it must stop. It also goes back to the
	// leader, which may still expect it: a new stream voids even a report that is committed.
	if next := ns.running; next != nil && next.State == Running {
		t.discard(next)
		t.Return(next)
		t.out.Forgot(ns.Name)
	}
	later := slices.Clone(ns.unsettled[i+1:])
	t.undoFrom(ns, i)
	for _, undone := range later {
		if !undone.sent {
			t.returnUndone(undone)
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
	ns.countedBytes, ns.loadedBytes = 0, 0
	t.workingCopies.add(ns.countedWorkingCopy, -1)
	t.workingCopies.removeNamespace(ns)
	ns.Items, ns.Large, ns.LastUpdate = nil, nil, nil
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
	t.workingCopies.recount(ns)

	const bytesPerItem = 64 // estimated overhead
	total := ns.ItemBytes + NamespaceBytes + int64(len(ns.Items))*bytesPerItem
	loaded := total - ns.absentBytes()
	t.LoadedBytes += loaded - ns.loadedBytes
	ns.loadedBytes = loaded

	// Outside store intervals, a namespace also counts with the chunks that are not downloaded.
	counted := total
	if ns.inStoreIntervals() {
		counted = loaded
	}
	t.MemoryBytes += counted - ns.countedBytes
	ns.countedBytes = counted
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
		for _, large := range ns.Large {
			if large.Chunks() != nil {
				bytes += int64(large.Size())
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
	t.loseIntervalIfOverfull()
	t.updateLoan()
	t.MakeRoom(cacheBytes)
	t.updateLoan()
}

// MakeRoom frees chunks and namespaces like Evict, but does not record cacheBytes as the size of
// the cache.
func (t *Tracker) MakeRoom(cacheBytes int64) {
	mem := &t.workingCopies
	limit := cacheBytes + mem.pinned // open working copies cannot be evicted, so they come on top
	if t.Limits.Own > 0 {
		forStores := 2 * mem.storeBytes // a store arrives in a frame, which is then copied
		limit = min(limit, max(t.Limits.Own, cacheBytes)+mem.borrowed-forStores)
	}
	t.trimIntervalNamespaces(limit)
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
	list := t.pendingFetches
	t.pendingFetches = nil
	return list
}

// NextMissing returns the next large value of a namespace to fetch. If no value is missing,
// it returns nil and lets the namespace start. If no attempt needs the namespace any more,
// it removes the namespace and also returns nil.
func (t *Tracker) NextMissing(ns *CachedNamespace, now time.Time) (key string, manifest *chunk.Manifest) {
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
func (ns *CachedNamespace) WaitingFor(key string, manifest *chunk.Manifest) *Attempt {
	if ns.missing[key] != manifest || len(ns.queue) == 0 || ns.running != nil || ns.blockedBy != nil {
		return nil
	}
	return ns.queue[0]
}

// SetFetched sets a large value that the worker has fetched, unless the namespace has
// another one meanwhile. For a large variable, value is only the first chunk.
func (t *Tracker) SetFetched(ns *CachedNamespace, key string, manifest *chunk.Manifest, value []byte) {
	if ns.missing[key] != manifest || ns.Items == nil {
		return
	}
	delete(ns.missing, key)
	delta := ItemDelta{Put: map[string][]byte{key: value}}
	if IsLarge(key, int(manifest.Size)) {
		delta.PutLarge(key, StoredItem(*manifest, value))
	}
	ns.apply(delta)
	if ns.LastUpdate != nil {
		if _, ok := ns.LastUpdate.Delta.Put[key]; ok {
			ns.LastUpdate.Delta.Put[key] = delta.Put[key]
		}
	}
	t.updateMemory(ns)
}
