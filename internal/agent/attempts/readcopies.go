package attempts

import (
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
)

// copyTime is the time for which a copy without reads stays.
const copyTime = time.Minute

// readCopy is a committed version of a namespace. A read runs on the version that the copy has at
// its start. That can be a later version than the leader has sent for this read, which is just as
// linearizable: the later version was the present one at some moment while the caller waited.
type readCopy struct {
	CachedNamespace
	readTurn
	waiting []*Attempt
	active  int  // running reads
	spare   int  // the running reads that are abandoned and in spare slots
	inLine  bool // it waits in the queue of its deployment
	used    time.Time
	changed time.Time // arrival of its version

	// leeways has the methods whose last read was abandoned by its caller, and then stopped in
	// favour of other reads. The value is the time that the next such read may run on.
	leeways map[string]time.Duration
}

// updateCopy applies the items that the leader has sent with a read to the copy of its namespace.
// It returns nil if the worker lacks the version on which the read builds.
func (t *Tracker) updateCopy(in *api.Assign) *readCopy {
	r := &t.reads
	c := r.copies[in.Namespace]
	if c == nil {
		if in.Load == nil {
			return nil
		}
		c = &readCopy{CachedNamespace: CachedNamespace{Name: in.Namespace}}
		c.recent = r.recent.PushFront(c)
		r.copies[c.Name] = c
	}
	c.used = t.now
	r.recent.MoveToFront(c.recent)
	if in.Load == nil { // the leader assumes that the copy is up to date
		return c
	}
	earlier := maps.Clone(c.Large)
	c.changed = t.now
	if !t.load(&c.CachedNamespace, in) {
		t.DropCopy(&c.CachedNamespace, "its copy of the object is outdated")
		return nil
	}
	if ns := t.namespaces[c.Name]; ns != nil {
		c.borrow(ns.Large)
		for _, a := range ns.unsettled { // the calls can be ahead of the committed version
			if a.undo != nil {
				c.borrow(a.undo.Large)
			}
		}
	}
	c.borrow(earlier)
	if len(c.missing) > 0 && !c.fetching {
		c.fetching = true
		r.fetches = append(r.fetches, &c.CachedNamespace)
	}
	r.count(c)
	return c
}

// borrow takes missing variables from another version that the worker has, if their chunks are
// equal. Their chunks never change.
func (c *readCopy) borrow(large map[string]*LargeItem) {
	for key, m := range c.missing { // the order does not matter
		if x := large[key]; x != nil && slices.Equal(x.manifest.Chunks, m.Chunks) {
			d := ItemDelta{Put: map[string][]byte{}}
			d.PutLarge(key, x)
			c.apply(d)
			delete(c.missing, key)
		}
	}
}

// size returns the bytes of the items, including the missing ones.
func (c *readCopy) size() int64 {
	bytes := c.ItemBytes
	for _, m := range c.missing { // the order does not matter
		bytes += int64(m.Size)
	}
	return bytes
}

// count updates the estimated memory of the copies.
func (r *reads) count(c *readCopy) {
	bytes := c.ItemBytes + NamespaceBytes
	r.bytes += bytes - c.countedBytes
	c.countedBytes = bytes
}

// copyOf returns the copy with the given content, or nil if it has been dropped.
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
func (t *Tracker) NextMissingInCopy(ns *CachedNamespace) (key string, m *chunk.Manifest) {
	if c := t.reads.copyOf(ns); c != nil {
		t.reads.count(c)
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
	r := &t.reads
	c := r.copyOf(ns)
	if c == nil {
		return
	}
	for _, a := range c.waiting {
		t.returnRead(a, cause)
	}
	delete(r.copies, c.Name)
	r.recent.Remove(c.recent)
	r.bytes -= c.countedBytes
	c.waiting, c.recent = nil, nil
	c.Items, c.Large, c.missing, c.LastUpdate = nil, nil, nil, nil
	if c.OnRemove != nil {
		c.OnRemove(ns)
	}
}

// EvictCopies removes the copies that are old, or that exceed a number of bytes. The newest copy
// can have any size. The leader learns of the removal with its next read.
func (t *Tracker) EvictCopies(limit int64, now time.Time) {
	r := &t.reads
	for e := r.recent.Back(); e != nil; {
		c := e.Value.(*readCopy)
		e = e.Prev()
		fits := r.bytes <= limit || e == nil // e is nil for the newest copy
		if fits && now.Sub(c.used) < copyTime {
			return
		}
		if c.active+len(c.waiting) == 0 {
			t.DropCopy(&c.CachedNamespace, "")
		}
	}
}
