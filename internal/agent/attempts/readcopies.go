package attempts

import (
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
)

// A read calls a method of a deployed object, and must see only committed changes. The cached
// namespace on which the object's calls run can be ahead of those, so reads have their own copy.

// copyLifetime is the time for which a copy without reads stays.
const copyLifetime = time.Minute

// readCopy is a committed version of a namespace. A read runs on the version that the copy has at
// its start. That can be a later version than the leader has sent for this read, which is just as
// linearizable: the later version was the present one at some moment while the caller waited.
type readCopy struct {
	CachedNamespace
	readTurn
	waiting      []*Attempt
	running      int  // running reads
	inSpareSlots int  // the running reads that are abandoned and in spare slots
	isQueued     bool // it waits in the queue of its deployment
	lastUsed     time.Time
	changedAt    time.Time // arrival of its version

	// gracePeriods has, for some methods, the time for which an abandoned read may run on although
	// it delays other reads (readsabandoned.go).
	gracePeriods map[string]time.Duration
}

// updateCopy applies the items that the leader has sent with a read to the copy of its namespace.
// It returns nil if the worker lacks the version on which the read builds.
func (t *Tracker) updateCopy(assign *api.Assign) *readCopy {
	reads := &t.reads
	c := reads.copies[assign.Namespace]
	if c == nil {
		if assign.Load == nil {
			return nil
		}
		c = &readCopy{CachedNamespace: CachedNamespace{Name: assign.Namespace}}
		c.recent = reads.recent.PushFront(c)
		reads.copies[c.Name] = c
	}
	c.lastUsed = t.now
	reads.recent.MoveToFront(c.recent)
	if assign.Load == nil { // the leader assumes that the copy is up to date
		return c
	}
	earlier := maps.Clone(c.Large) // the load replaces items that may still be of use
	c.changedAt = t.now
	if !t.load(&c.CachedNamespace, assign) {
		t.DropCopy(&c.CachedNamespace, "its copy of the object is outdated")
		return nil
	}
	if ns := t.namespaces[c.Name]; ns != nil {
		c.fillMissingFrom(ns.Large)
		for _, a := range ns.unsettled { // the calls can be ahead of the committed version
			if a.undo != nil {
				c.fillMissingFrom(a.undo.Large)
			}
		}
	}
	c.fillMissingFrom(earlier)
	if len(c.missing) > 0 && !c.fetching {
		c.fetching = true
		reads.fetches = append(reads.fetches, &c.CachedNamespace)
	}
	reads.recount(c)
	return c
}

// fillMissingFrom takes missing variables from another version that the worker has, if their chunks
// are equal. Their chunks never change.
func (c *readCopy) fillMissingFrom(large map[string]*LargeItem) {
	for key, manifest := range c.missing { // the order does not matter
		if large := large[key]; large != nil && slices.Equal(large.manifest.Chunks, manifest.Chunks) {
			delta := ItemDelta{Put: map[string][]byte{}}
			delta.PutLarge(key, large)
			c.apply(delta)
			delete(c.missing, key)
		}
	}
}

// size returns the bytes of the items, including the missing ones.
func (c *readCopy) size() int64 {
	bytes := c.ItemBytes
	for _, manifest := range c.missing { // the order does not matter
		bytes += int64(manifest.Size)
	}
	return bytes
}

// recount updates the estimated memory of the copies.
func (r *reads) recount(c *readCopy) {
	bytes := c.ItemBytes + NamespaceBytes
	r.bytes += bytes - c.countedBytes
	c.countedBytes = bytes
}

// copyOf returns the copy in which a CachedNamespace is embedded, or nil if it has been dropped.
func (r *reads) copyOf(ns *CachedNamespace) *readCopy {
	if ns.recent == nil { // DropCopy has cleared it
		return nil
	}
	return r.copies[ns.Name]
}

// TakeCopyFetches is TakeFetches for the copies of reads.
func (t *Tracker) TakeCopyFetches() []*CachedNamespace {
	list := t.reads.fetches
	t.reads.fetches = nil
	return list
}

// NextMissingInCopy is NextMissing for a copy from TakeCopyFetches.
func (t *Tracker) NextMissingInCopy(ns *CachedNamespace) (key string, manifest *chunk.Manifest) {
	if c := t.reads.copyOf(ns); c != nil {
		t.reads.recount(c)
	}
	if len(ns.missing) == 0 {
		ns.fetching = false
		return "", nil
	}
	key = slices.Min(slices.Collect(maps.Keys(ns.missing)))
	return key, ns.missing[key]
}

// DropCopy removes a copy, and returns its waiting reads to the leader with the given cause.
func (t *Tracker) DropCopy(ns *CachedNamespace, cause string) {
	reads := &t.reads
	c := reads.copyOf(ns)
	if c == nil {
		return
	}
	for _, a := range c.waiting {
		t.returnRead(a, cause)
	}
	delete(reads.copies, c.Name)
	reads.recent.Remove(c.recent)
	reads.bytes -= c.countedBytes
	c.waiting, c.recent = nil, nil
	c.Items, c.Large, c.missing, c.LastUpdate = nil, nil, nil, nil
	if c.OnRemove != nil {
		c.OnRemove(ns)
	}
}

// EvictCopies removes the copies that are old, or that exceed a number of bytes. The newest copy
// can have any size, and a copy with running or waiting reads always stays. The leader learns of
// the removal with its next read.
func (t *Tracker) EvictCopies(limit int64, now time.Time) {
	reads := &t.reads
	for e := reads.recent.Back(); e != nil; {
		c := e.Value.(*readCopy)
		e = e.Prev()
		fits := reads.bytes <= limit || e == nil // e is nil for the newest copy
		if fits && now.Sub(c.lastUsed) < copyLifetime {
			return
		}
		if c.running+len(c.waiting) == 0 {
			t.DropCopy(&c.CachedNamespace, "")
		}
	}
}
