package attempts

// The worker's memory budget (package agent) limits all memory of namespaces to the offer, which is
// the worker's --memory. This file tells it how much the cache takes in the worker's own process,
// and frees that memory. The cheapest way is to shed chunks: to drop those of a large variable that
// the farm has too.

// LoadedBytes returns the memory of the namespace in the worker's own process.
func (ns *CachedNamespace) LoadedBytes() int64 { return ns.loadedBytes }

// ChangedBytes returns the most bytes that one task or store of a loop has changed in the
// namespace.
func (ns *CachedNamespace) ChangedBytes() int64 { return ns.changedBytes }

// absentBytes returns the size of the large variables that the worker has not downloaded.
func (ns *CachedNamespace) absentBytes() (bytes int64) {
	for _, large := range ns.Large {
		if large.Chunks() == nil {
			bytes += int64(large.Size() - len(large.beginning))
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

// PinnedShare returns the part of TakenFromOffer that only the store of a loop can free.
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
	for e := t.workingCopies.namespaces.Back(); e != nil && t.LoadedBytes > limit; e = e.Prev() {
		t.dropChunksIfIdle(e.Value.(*CachedNamespace))
	}
}

// ShedRunning drops the chunks of the namespace of an attempt that has begun to store its changes,
// although that attempt still runs. It does nothing for a read.
func (t *Tracker) ShedRunning(a *Attempt) {
	if !a.IsRead() {
		t.dropChunks(a.Namespace)
	}
}

// Shrink tries to free the given number of bytes, beginning with the namespace that was unused for
// the longest time. A namespace that consists mostly of large variables only loses their chunks, so
// its process stays valid. Any other one is evicted, unless it is in use or in store intervals.
func (t *Tracker) Shrink(bytes int64) {
	limit := t.LoadedBytes - bytes
	for e := t.recent.Back(); e != nil && t.LoadedBytes > limit; {
		ns := e.Value.(*CachedNamespace)
		e = e.Prev()
		switch {
		// Large variables take most of the namespace's memory.
		case ns.loadedBytes > 2*ns.SmallBytes && len(ns.Large) > 0:
			t.dropChunksIfIdle(ns)
		case !ns.inStoreIntervals():
			t.evictIfUnused(ns)
		}
	}
}

// bytes returns the size of the changed items.
func (d *ItemDelta) bytes() (bytes int64) {
	for key, item := range d.Put {
		if large := d.Large[key]; large != nil {
			bytes += int64(large.Size())
		} else {
			bytes += int64(len(item))
		}
	}
	return bytes
}
