package attempts

// This file has what the worker's memory budget (package agent) needs to know about the cache, and
// to free it.

// LoadedBytes returns the memory of the namespace in the worker's own process.
func (ns *CachedNamespace) LoadedBytes() int64 { return ns.loadedBytes }

// ChangedBytes returns the most bytes that one task or store of a loop has changed in the
// namespace.
func (ns *CachedNamespace) ChangedBytes() int64 { return ns.changedBytes }

// absentBytes returns the size of the large variables that the worker has not downloaded.
func (ns *CachedNamespace) absentBytes() (bytes int64) {
	for _, x := range ns.Large {
		if x.Chunks() == nil {
			bytes += int64(x.Size() - len(x.beginning))
		}
	}
	return bytes
}

// Recount updates the counted memory of a namespace after a download of large variables.
func (t *Tracker) Recount(ns *CachedNamespace) { t.updateMemory(ns) }

// IsApart reports whether the worker's own process has a memory limit of its own, apart from the
// memory that the worker offers to tasks.
func (l *WorkingCopyLimits) IsApart() bool { return l.isApart }

// TakenFromOffer returns the part of the worker's --memory that the namespaces in the worker's own
// process use.
func (t *Tracker) TakenFromOffer() int64 {
	if t.Limits.isApart {
		return t.Loan() // only the borrowed memory comes from the offer
	}
	return t.LoadedBytes
}

// PinnedShare returns the part of TakenFromOffer that only a store can free.
func (t *Tracker) PinnedShare() int64 {
	if t.Limits.isApart {
		return t.Loan()
	}
	return t.workingCopies.pinned
}

// Shed tries to free the given number of bytes by dropping chunks of the namespaces in loops. It
// drops only chunks that the farm has too.
func (t *Tracker) Shed(bytes int64) {
	limit := t.LoadedBytes - bytes
	for e := t.workingCopies.members.Back(); e != nil && t.LoadedBytes > limit; e = e.Prev() {
		t.shed(e.Value.(*CachedNamespace))
	}
}

// ShedRunning frees the old variables of an attempt that has begun to store.
func (t *Tracker) ShedRunning(a *Attempt) {
	if !a.IsRead() {
		t.dropChunks(a.Namespace)
	}
}

// Shrink tries to free the given number of bytes, beginning with the namespace that was unused for
// the longest time. A namespace with large variables only loses their chunks, so its process stays
// valid.
func (t *Tracker) Shrink(bytes int64) {
	limit := t.LoadedBytes - bytes
	for e := t.recent.Back(); e != nil && t.LoadedBytes > limit; {
		ns := e.Value.(*CachedNamespace)
		e = e.Prev()
		switch {
		// Large variables take most of the namespace's memory.
		case ns.loadedBytes > 2*ns.SmallBytes && len(ns.Large) > 0:
			t.shed(ns)
		case !ns.inStoreIntervals():
			t.evictIfUnused(ns)
		}
	}
}

// bytes returns the size of the changed items.
func (d *ItemDelta) bytes() (bytes int64) {
	for key, item := range d.Put {
		if x := d.Large[key]; x != nil {
			bytes += int64(x.Size())
		} else {
			bytes += int64(len(item))
		}
	}
	return bytes
}
